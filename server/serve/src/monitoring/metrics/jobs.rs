//! The metrics of queues, scheduled jobs and partition groups. Only the leader has them, so that a sum over the members
//! is right.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use quorate_server_api::sheet::Sheet;
use quorate_server_service::User;
use quorate_server_service::browse::partitions::PartitionGroup;
use quorate_server_service::browse::queues::Queue;
use quorate_server_service::browse::survey::{Entries, Figures, MAX_NAMES, MAX_WORKERS, Surveyor};

use crate::monitoring::Watched;

/// Prometheus' examples use `group` as a label of targets.
const GROUP: &str = "partition_group";
/// Scrapes within this time share a survey.
const SHARED_FOR: Duration = Duration::from_secs(5);
/// A slow disk must not hide the other metrics.
const MAX_WAIT: Duration = Duration::from_millis(250);

pub(in crate::monitoring) fn surveyor() -> Surveyor {
    Surveyor::new(SHARED_FOR, MAX_WAIT)
}

impl Watched {
    pub(super) async fn jobs(&self, user: Option<&User>) -> Figures {
        if !self.member.node().is_leader() {
            return Figures::default();
        }
        let figures = self
            .surveyor
            .figures(self.member.store(), &self.auth, user)
            .await;
        figures.unwrap_or_else(|| Figures {
            incomplete: true,
            ..Figures::default()
        })
    }
}

/// A series for each name. The hidden entries have one without a name, so that alerts work for a scraper without rights on
/// keys; `join` makes its value.
fn series<'a, T>(
    label: &'static str,
    entries: &'a Entries<T>,
    join: fn(u64, u64) -> u64,
    figure: impl Fn(&T) -> u64,
) -> BTreeMap<[(&'static str, &'a str); 1], u64> {
    let mut series = BTreeMap::new();
    for (name, entry) in entries.all() {
        let value = series.entry([(label, name)]).or_default();
        *value = join(*value, figure(entry));
    }
    series
}

pub(super) fn write(figures: &Figures, to: &mut Sheet<'_>) -> fmt::Result {
    let mut problems = BTreeMap::<_, u64>::new();
    for (kind, name, problem) in figures.problems() {
        let labels = [
            ("recipe", kind.name()),
            ("name", name),
            ("problem", &*problem.code),
        ];
        *problems.entry(labels).or_default() += 1;
    }
    to.gauges(
        "quorate_job_problems",
        &format!("1 for each problem of a queue, a schedule or a group of partitions, for at most {MAX_NAMES} of each; only on the leader. Here and below, those whose keys the scraper may not read are joined under an empty name"),
        problems,
    )?;
    queues(&figures.queues, to)?;
    to.gauges(
        "quorate_schedule_replicas",
        "Number of a scheduled job's live replicas",
        series("schedule", &figures.jobs, u64::saturating_add, |job| {
            job.replicas
        }),
    )?;
    to.gauges(
        "quorate_schedule_running_seconds",
        "Time for which the job's oldest run in progress has lasted, or 0",
        series("schedule", &figures.jobs, u64::max, |job| {
            job.running_ms / 1_000
        }),
    )?;
    partitions(figures, to)
}

fn queues(queues: &Entries<Queue>, to: &mut Sheet<'_>) -> fmt::Result {
    let sum = |figure: fn(&Queue) -> u64| series("queue", queues, u64::saturating_add, figure);
    let states = [
        ("ready", sum(|queue| queue.ready)),
        ("claimed", sum(|queue| queue.claimed)),
        ("delayed", sum(|queue| queue.delayed)),
        ("dead", sum(|queue| queue.dead)),
    ];
    let items = states.into_iter().flat_map(|(state, series)| {
        series
            .into_iter()
            .map(move |([queue], count)| ([queue, ("state", state)], count))
    });
    to.gauges(
        "quorate_queue_items",
        "Number of a queue's items that are ready, claimed, delayed or dead",
        items,
    )?;
    to.gauges(
        "quorate_queue_waiting_consumers",
        "Number of the queue's consumers that wait for an item",
        sum(|queue| queue.waiting),
    )?;
    to.gauges(
        "quorate_queue_oldest_ready_seconds",
        "Longest wait of a ready item since its put or its return, or 0",
        series("queue", queues, u64::max, |queue| {
            queue.oldest_ready_ms / 1_000
        }),
    )?;
    to.gauges(
        "quorate_queue_oldest_claim_seconds",
        "Age of the queue's oldest claim, or 0",
        series("queue", queues, u64::max, |queue| {
            queue.oldest_claim_ms / 1_000
        }),
    )
}

fn partitions(figures: &Figures, to: &mut Sheet<'_>) -> fmt::Result {
    let series = |figure: fn(&PartitionGroup) -> usize| {
        series(GROUP, &figures.groups, u64::saturating_add, |group| {
            figure(&group.summary) as u64
        })
    };
    to.gauges(
        "quorate_partition_group_partitions",
        "Number of a group's partitions",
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
        "1 if these metrics may lack queues, schedules, groups or workers, because a bound was reached or the store was not read in time; 0 on every member but the leader",
        u64::from(figures.incomplete),
    )
}
