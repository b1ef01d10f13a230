//! `quorate partitions status`: a group's summary, its workers and its partitions.

use quorate::partitions::{PartitionState, PartitionStatus, WorkerStatus};
use quorate_server_base::failure::Failure;
use serde_json::json;

use super::{Context, Group};
use crate::output::{Field, Format, object, objects};

/// The number of partitions in the table without `--all`. A group that has no workers has thousands of unowned ones.
const MAX_LISTED: usize = 20;

const GROUP_COLUMNS: [&str; 6] = [
    "name",
    "set",
    "total",
    "unowned",
    "paused",
    "slow_handovers",
];
const WORKER_FIELDS: [Field<WorkerStatus>; 7] = [
    ("worker", |worker| json!(worker.id)),
    ("state", |worker| worker.state.name().into()),
    ("host", |worker| json!(worker.host)),
    ("pid", |worker| worker.pid.into()),
    ("weight", |worker| worker.weight.into()),
    ("assigned", |worker| worker.assigned.into()),
    ("owned", |worker| worker.owned.into()),
];
const PARTITION_FIELDS: [Field<PartitionStatus>; 6] = [
    ("partition", |partition| json!(partition.name)),
    ("state", |partition| partition.state.name().into()),
    ("owner", |partition| json!(partition.owner)),
    ("token", |partition| partition.token.into()),
    ("assigned_to", |partition| json!(partition.assigned)),
    ("error", |partition| json!(partition.error)),
];

pub(super) async fn run(context: &Context, group: &Group, all: bool) -> Result<(), Failure> {
    let printer = &context.printer;
    let status = context.call(group.open(context).status()).await?;
    let partitions = || status.partitions.iter();
    let paused = partitions().filter(|partition| partition.state == PartitionState::Paused);
    let summary = vec![
        group.name.clone().into(),
        status.count.map_or("names", |_| "count").into(),
        status.partitions.len().into(),
        status.unowned().into(),
        paused.count().into(),
        status.slow_handovers().into(),
    ];
    if printer.format() == Format::Json {
        let mut json = object(&GROUP_COLUMNS, summary);
        json["workers"] = objects(&WORKER_FIELDS, &status.workers);
        json["partitions"] = objects(&PARTITION_FIELDS, &status.partitions);
        return printer.json(&json);
    }

    let mut listed = partitions().filter(|partition| {
        all || partition.state != PartitionState::Owned || partition.error.is_some()
    });
    let limit = if all { usize::MAX } else { MAX_LISTED };
    let rows: Vec<_> = listed.by_ref().take(limit).cloned().collect();
    printer.rows(&GROUP_COLUMNS, vec![summary])?;
    printer.section(&WORKER_FIELDS, &status.workers)?;
    printer.section(&PARTITION_FIELDS, &rows)?;
    match listed.count() {
        0 => Ok(()),
        more => printer.raw(format!("and {more} more; --all lists them").as_bytes()),
    }
}
