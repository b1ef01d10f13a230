//! The problems of queues, scheduled jobs and partition groups.

use std::time::Duration;

use quorate_alert::Problem;
use quorate_partition::{Status, WorkerState};
use quorate_proto::v1::QueueSummary;
use quorate_server_base::readable;
use quorate_timetable::records::{Outcome, Run, RunState, StoredSchedule};

/// A ready item that has waited for longer is an old backlog.
const OLD_BACKLOG: Duration = Duration::from_secs(15 * 60);
/// A job that takes longer counts as hung, unless it usually does.
const LONG_JOB: Duration = Duration::from_secs(3_600);
/// A scheduled time is missed once it is this old. Replicas' clocks differ, and a change of leader delays a start.
const LATE: Duration = Duration::from_secs(30);
/// The completed runs from which a job's usual duration is taken.
pub const USUAL_RUNS: usize = 10;

const CHECK_REPLICAS: &str = "start a replica, or delete the job if it is no longer used";
const CHECK_HUNG: &str = "read its program's log, and restart that program if it hangs; a longest hold ends such jobs by itself";

fn lasting(time: Duration) -> String {
    readable::duration(Duration::from_secs(time.as_secs()))
}

/// `waited` is the longest wait of a ready item, and `worked` the age of the oldest claim.
pub fn queue_problems(queue: &QueueSummary, waited: Duration, worked: Duration) -> Vec<Problem> {
    let mut problems = Vec::new();
    if waited > OLD_BACKLOG && queue.is_open && !queue.is_paused {
        let is_unserved = queue.claimed + queue.waiting == 0;
        let cause = if is_unserved {
            ", and no consumer runs"
        } else {
            ""
        };
        let (ready, waited) = (queue.ready, lasting(waited));
        let text = format!("the oldest of {ready} ready items has waited for {waited}{cause}");
        problems.push(Problem {
            outage: is_unserved,
            ..Problem::warning(
                "old_backlog",
                text,
                "start more consumers, or pause the queue if the wait is intended",
            )
        });
    }
    if worked > LONG_JOB {
        let text = format!("a consumer has had one item for {}", lasting(worked));
        problems.push(Problem::warning("job_hung", text, CHECK_HUNG));
    }
    if queue.dead > 0 {
        let text = format!("items have failed their last delivery: {}", queue.dead);
        let advice = "read their errors, and retry or remove them ('quorate queue dead-letters')";
        problems.push(Problem::warning("dead_letters", text, advice));
    }
    problems
}

/// `runs` has each state's newest first. `schedule` is `None` if another scheduler starts the job.
pub fn schedule_problems(
    schedule: Option<&StoredSchedule>,
    replicas: u64,
    runs: &[Run],
    now_ms: i64,
) -> Vec<Problem> {
    let age =
        |time: i64| Duration::from_millis(now_ms.saturating_sub(time).try_into().unwrap_or(0));
    let in_state = |state| runs.iter().filter(move |run| run.state == state);
    let completed = || {
        runs.iter()
            .filter(|run| matches!(run.state, RunState::Done(_)))
    };
    let begun = runs.iter().filter(|run| run.state != RunState::Requested);
    let last_begun = begun.map(|run| run.scheduled_ms).max().unwrap_or(0);
    let missed = schedule.and_then(|schedule| {
        let after = last_begun.max(schedule.since.saturating_sub(1));
        (schedule.timetable()?.next_after(after)).filter(|next| age(*next) > LATE)
    });
    let usual = completed()
        .take(USUAL_RUNS)
        .filter_map(|run| run.record.duration_ms);
    let usual = Duration::from_millis(usual.max().unwrap_or(0).saturating_mul(2));
    let mut problems = Vec::new();
    if let Some(run) = in_state(RunState::Running).next_back() {
        // A run may outlast the next times, which are then skipped by design.
        let lasted = run.record.started.map_or(Duration::ZERO, age);
        if lasted > usual && (missed.is_some() || lasted > LONG_JOB) {
            let text = format!("{} has lasted for {}", named(run), lasting(lasted));
            problems.push(Problem {
                outage: missed.is_some(),
                ..Problem::warning("job_hung", text, CHECK_HUNG)
            });
        }
    } else if let Some(time) = missed.and_then(readable::time) {
        let (cause, advice) = match replicas {
            0 => (", and no replica is alive", CHECK_REPLICAS),
            _ => (
                "",
                "fire the missed time; a longer grace period lets a replica run it by itself",
            ),
        };
        let text = format!("no run has started since {time} was due{cause}");
        problems.push(Problem::outage("schedule_skipped", text, advice));
    }
    // A live replica takes an unfinished run over.
    if replicas == 0 && schedule.is_some() {
        if let Some(run) = in_state(RunState::Unfinished).next() {
            let text = format!("{} is unfinished, and no replica is alive", named(run));
            problems.push(Problem::outage("run_unfinished", text, CHECK_REPLICAS));
        } else if problems.is_empty() {
            let text = "no replica is alive, so the job does not run".to_owned();
            problems.push(Problem::warning("no_replica", text, CHECK_REPLICAS));
        }
    }
    let is_failure = |run: &&Run| run.state != RunState::Done(Outcome::Succeeded);
    if let Some(run) = completed().next().filter(is_failure) {
        let text = match &run.record.error {
            Some(error) => format!("{} has failed: {error}", named(run)),
            None => format!("{} was interrupted", named(run)),
        };
        let advice = "correct the cause, and wait for the next time or fire the job for the present; no time runs twice";
        problems.push(Problem::outage("run_failed", text, advice));
    }
    problems.sort_by_key(|problem| !problem.outage);
    problems
}

/// Such as `the run of TIME on HOST`.
fn named(run: &Run) -> String {
    let time = readable::time(run.scheduled_ms).unwrap_or_default();
    match &run.record.host {
        Some(host) => format!("the run of {time} on {host}"),
        None => format!("the run of {time}"),
    }
}

/// A partition that is briefly unowned while it moves is no problem.
pub fn partition_problems(group: &Status) -> Vec<Problem> {
    let mut problems = Vec::new();
    let mut failing = group.partitions.iter().filter_map(|partition| {
        Some((
            &partition.name,
            partition.assigned.as_ref()?,
            partition.error.as_ref()?,
        ))
    });
    if let Some((name, worker, error)) = failing.next() {
        let more = match failing.count() {
            0 => String::new(),
            others => format!(" (and {others} more)"),
        };
        let text = format!("partition {name} fails on worker {worker}{more}: {error}");
        let advice = "correct the cause; the worker starts the partition again by itself";
        problems.push(Problem::outage("partition_failing", text, advice));
    }
    let is_away = group
        .workers
        .iter()
        .all(|worker| worker.state == WorkerState::Away);
    if is_away && group.unowned() > 0 {
        let text = format!("no worker runs; unowned partitions: {}", group.unowned());
        let advice = "start a worker, or delete the group if it is no longer used ('quorate partitions delete')";
        problems.push(Problem::outage("no_worker", text, advice));
    }
    if group.slow_handovers() > 0 {
        let text = format!(
            "handovers that have taken over 5s: {}",
            group.slow_handovers()
        );
        let advice = "make the function check more often whether it should stop";
        problems.push(Problem::warning("slow_handover", text, advice));
    }
    problems
}

#[cfg(test)]
mod tests {
    use quorate_timetable::records::RunRecord;

    use super::*;

    const MINUTE: i64 = 60_000;
    const DAY: i64 = 1_440 * MINUTE;
    const OK: RunState = RunState::Done(Outcome::Succeeded);

    /// The codes at a minute of the second day. Each run has a state, a scheduled minute, and a duration in minutes.
    fn codes(when: &str, replicas: u64, runs: &[(RunState, i64, u64)], minute: i64) -> Vec<String> {
        let schedule = StoredSchedule {
            id: String::new(),
            when: when.to_owned(),
            zone: "UTC".to_owned(),
            since: DAY,
        };
        let run = |&(state, minute, minutes): &(RunState, i64, u64)| Run {
            scheduled_ms: DAY + minute * MINUTE,
            state,
            record: RunRecord {
                started: Some(DAY + minute * MINUTE),
                duration_ms: Some(minutes * 60_000),
                ..RunRecord::default()
            },
        };
        let runs = Vec::from_iter(runs.iter().map(run));
        let problems = schedule_problems(Some(&schedule), replicas, &runs, DAY + minute * MINUTE);
        Vec::from_iter(problems.iter().map(|problem| problem.code.to_string()))
    }

    #[test]
    fn a_sound_schedule_has_no_problem() {
        let (running, failed) = (RunState::Running, RunState::Done(Outcome::Failed));
        for (when, runs, minute) in [
            ("0 2 * * *", &[][..], 119),
            ("0 2 * * *", &[], 120),
            ("0 2 * * *", &[(OK, 120, 1)], 1_500),
            // The first run; a long one like the last; one that skips times like the last.
            ("0 2 * * *", &[(running, 120, 0)], 170),
            ("1d", &[(running, 1_440, 0), (OK, 0, 180)], 1_700),
            ("1m", &[(running, 5, 0), (OK, 0, 5)], 12),
            ("1h", &[(OK, 60, 1), (failed, 0, 1)], 70),
            ("1h", &[(RunState::Unfinished, 60, 0), (OK, 0, 1)], 70),
            ("never", &[(OK, 0, 1)], 70),
        ] {
            assert_eq!(codes(when, 1, runs, minute), [""; 0], "{when} {runs:?}");
        }
    }

    #[test]
    fn each_fault_of_a_schedule_has_its_code() {
        let (running, unfinished) = (RunState::Running, RunState::Unfinished);
        for (code, when, replicas, runs, minute) in [
            ("schedule_skipped", "0 2 * * *", 1, &[][..], 121),
            ("schedule_skipped", "1h", 0, &[(OK, 0, 1)], 61),
            (
                "schedule_skipped",
                "1h",
                0,
                &[(RunState::Requested, 61, 0), (OK, 0, 1)],
                62,
            ),
            ("no_replica", "1h", 0, &[(OK, 0, 1)], 59),
            (
                "run_unfinished",
                "1h",
                0,
                &[(unfinished, 60, 0), (OK, 0, 1)],
                62,
            ),
            ("job_hung", "1m", 1, &[(running, 5, 0), (OK, 0, 1)], 8),
            (
                "job_hung",
                "1d",
                1,
                &[(running, 1_440, 0), (OK, 0, 10)],
                1_501,
            ),
            (
                "run_failed",
                "1h",
                1,
                &[(RunState::Done(Outcome::Interrupted), 0, 1)],
                9,
            ),
        ] {
            assert_eq!(
                codes(when, replicas, runs, minute),
                [code],
                "{when} {runs:?}"
            );
        }
    }
}
