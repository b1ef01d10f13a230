//! The metrics of partition groups, which only the leader reports.

use std::fmt;

use quorate_server_api::sheet::Sheet;
use quorate_server_service::browse::partitions::PartitionGroup;
use quorate_server_service::browse::partitions::survey::{Figures, MAX_GROUPS, MAX_WORKERS};

/// Prometheus' examples use `group` as a label of targets.
const GROUP: &str = "partition_group";

pub(super) fn write(figures: &Figures, to: &mut Sheet<'_>) -> fmt::Result {
    // The hidden groups have one series without a name, so that alerts work for a scraper without rights on keys.
    let series = |figure: fn(&PartitionGroup) -> usize| {
        let named = figures.named.iter().map(|group| &group.summary);
        let named = named.map(move |group| ([(GROUP, group.name.as_str())], figure(group)));
        let hidden = figures.hidden.iter().map(|group| figure(&group.summary));
        let hidden = hidden.reduce(usize::saturating_add);
        named.chain(hidden.map(|sum| ([(GROUP, "")], sum)))
    };
    to.gauges(
        "quorate_partition_group_partitions",
        &format!("Number of a group's partitions, for at most {MAX_GROUPS} groups; only on the leader. The groups whose keys the scraper may not read are added up under an empty name"),
        series(|group| group.partitions),
    )?;
    to.gauges(
        "quorate_partition_group_workers",
        "Number of the group's workers, without those that are away",
        series(|group| group.workers),
    )?;
    to.gauges(
        "quorate_partition_group_unowned_partitions",
        "Number of the group's partitions that have no owner and are not paused",
        series(|group| group.unowned),
    )?;
    to.gauges(
        "quorate_partition_group_slow_handovers",
        "Number of the group's partitions whose owner was asked to hand them over more than 5 s ago",
        series(|group| group.slow_handovers),
    )?;
    let workers = figures.workers();
    to.gauges(
        "quorate_partition_worker_owned_partitions",
        &format!("Number of partitions that a worker owns, for at most {MAX_WORKERS} workers of the named groups"),
        workers.map(|(group, worker, owned)| ([(GROUP, group), ("worker", worker)], owned)),
    )?;
    to.gauge(
        "quorate_partition_metrics_incomplete",
        "1 if these metrics may lack groups or workers, because a bound was reached or the store was not read in time; 0 on every member but the leader",
        u64::from(figures.incomplete),
    )
}
