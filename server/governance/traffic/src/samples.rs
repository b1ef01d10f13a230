//! The bounded details of a series: its counts by status, and its sampled traces.

use std::cmp::Reverse;

use quorate_proto::v1::{TraceSample, TrafficCounts};
use quorate_types::status;

const MAX_STATUSES: usize = 24;
/// Maximum number of traces of failed attempts, and separately of slow ones.
const MAX_TRACES: usize = 3;
const TRACE_ID_BYTES: usize = 16;

/// Adds the valid statuses and traces of `newer`.
pub(crate) fn add(sum: &mut TrafficCounts, newer: &TrafficCounts) {
    for (&code, &count) in &newer.statuses {
        let has_room = sum.statuses.len() < MAX_STATUSES || sum.statuses.contains_key(&code);
        if has_room && count > 0 && status::is_error(code) {
            let total = sum.statuses.entry(code).or_default();
            *total = total.saturating_add(count);
        }
    }
    if newer.traces.is_empty() {
        return;
    }
    let is_valid = |trace: &&TraceSample| trace.trace_id.len() == TRACE_ID_BYTES;
    let added = newer.traces.iter().filter(is_valid).take(2 * MAX_TRACES);
    let mut all: Vec<_> = added.cloned().chain(sum.traces.drain(..)).collect();
    // The sort is stable, so failed attempts stay in the order of their reports, the newest first.
    all.sort_by_key(|trace| (!trace.failed).then_some(Reverse(trace.latency_us)));
    for trace in all {
        let kept = || sum.traces.iter();
        if kept().filter(|one| one.failed == trace.failed).count() < MAX_TRACES
            && kept().all(|one| one.trace_id != trace.trace_id)
        {
            sum.traces.push(trace);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn traces(traces: &[(u8, bool, u64)]) -> TrafficCounts {
        let trace = |&(id, failed, latency_us): &(u8, bool, u64)| TraceSample {
            trace_id: vec![id; TRACE_ID_BYTES],
            failed,
            latency_us,
        };
        TrafficCounts {
            traces: traces.iter().map(trace).collect(),
            ..TrafficCounts::default()
        }
    }

    #[test]
    fn the_latest_failures_and_the_slowest_calls_stay_once_each() {
        let mut sum = TrafficCounts::default();
        add(
            &mut sum,
            &traces(&[(1, true, 9), (2, true, 9), (3, false, 50), (4, false, 10)]),
        );
        add(
            &mut sum,
            &traces(&[
                (5, true, 1),
                (5, true, 2),
                (6, true, 1),
                (7, false, 20),
                (8, false, 70),
            ]),
        );
        let ids: Vec<_> = sum.traces.iter().map(|trace| trace.trace_id[0]).collect();
        assert_eq!(ids, [5, 6, 1, 8, 3, 7]);
    }

    #[test]
    fn invalid_and_surplus_details_are_left_out() {
        let mut newer = traces(&[(1, true, 1)]);
        newer.traces[0].trace_id = vec![1; 1000];
        newer.statuses = (0..1000).map(|code| (code, 1)).collect();
        let mut sum = TrafficCounts::default();
        add(&mut sum, &newer);
        add(&mut sum, &newer);
        assert!(sum.traces.is_empty());
        assert_eq!(sum.statuses.len(), MAX_STATUSES);
        assert_eq!(
            [0, 5, 200, 404].map(|code| sum.statuses.get(&code)),
            [None, Some(&2), None, Some(&2)]
        );
    }
}
