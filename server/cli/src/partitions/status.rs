//! `quorate partitions status`: a group's summary, its workers and its partitions.

use quorate::partitions::{PartitionState, PartitionStatus, WorkerStatus};
use quorate_server_base::failure::Failure;
use serde_json::Value;

use super::{Context, Group};
use crate::output::{Format, object};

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
const WORKER_COLUMNS: [&str; 7] = [
    "worker", "state", "host", "pid", "weight", "assigned", "owned",
];
const PARTITION_COLUMNS: [&str; 6] = [
    "partition",
    "state",
    "owner",
    "token",
    "assigned_to",
    "error",
];

fn worker_row(worker: &WorkerStatus) -> Vec<Value> {
    vec![
        worker.id.clone().into(),
        worker.state.name().into(),
        worker.host.clone().into(),
        worker.pid.into(),
        worker.weight.into(),
        worker.assigned.into(),
        worker.owned.into(),
    ]
}

fn partition_row(partition: &PartitionStatus) -> Vec<Value> {
    vec![
        partition.name.clone().into(),
        partition.state.name().into(),
        partition.owner.clone().into(),
        partition.token.into(),
        partition.assigned.clone().into(),
        partition.error.clone().into(),
    ]
}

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
    let workers = status.workers.iter().map(worker_row);
    if printer.format() == Format::Json {
        let mut json = object(&GROUP_COLUMNS, summary);
        json["workers"] = workers.map(|row| object(&WORKER_COLUMNS, row)).collect();
        let rows = partitions().map(partition_row);
        json["partitions"] = rows.map(|row| object(&PARTITION_COLUMNS, row)).collect();
        return printer.json(&json);
    }

    let mut listed = partitions().filter(|partition| {
        all || partition.state != PartitionState::Owned || partition.error.is_some()
    });
    let limit = if all { usize::MAX } else { MAX_LISTED };
    let rows: Vec<_> = listed.by_ref().take(limit).map(partition_row).collect();
    printer.rows(&GROUP_COLUMNS, vec![summary])?;
    for (columns, rows) in [
        (&WORKER_COLUMNS[..], workers.collect()),
        (&PARTITION_COLUMNS[..], rows),
    ] {
        if !rows.is_empty() {
            printer.raw(b"")?;
            printer.rows(columns, rows)?;
        }
    }
    match listed.count() {
        0 => Ok(()),
        more => printer.raw(format!("and {more} more; --all lists them").as_bytes()),
    }
}
