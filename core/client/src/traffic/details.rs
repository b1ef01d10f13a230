//! The statuses and sampled traces of one series, between two reports.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use quorate_balance::Outcome;
use quorate_proto::v1::{TraceSample, TrafficCounts};
use quorate_types::status;

/// The maximum number of distinct statuses in a series. Servers have the same limit.
const MAX_STATUSES: usize = 24;
/// The maximum number of traces kept of failed attempts, and separately of slow ones.
const MAX_TRACES: usize = 3;

/// The error status and sampled trace of one attempt.
pub(crate) struct Detail {
    status: Option<u32>,
    trace: Option<Trace>,
}

#[derive(Clone, Copy)]
struct Trace {
    id: u128,
    has_failed: bool,
    latency: Duration,
}

impl Detail {
    /// `None` for the usual attempt, which has neither an error status nor a sampled trace, and so takes no lock.
    pub(crate) fn of(
        outcome: Outcome,
        status: Option<u16>,
        latency: Duration,
        traceparent: &str,
    ) -> Option<Self> {
        let status = status.map(u32::from).filter(|code| status::is_error(*code));
        let has_failed = matches!(
            outcome,
            Outcome::Fail | Outcome::Timeout | Outcome::ConnectFail
        );
        let id = sampled_trace_id(traceparent).filter(|_| has_failed || outcome == Outcome::Ok);
        let trace = id.map(|id| Trace {
            id,
            has_failed,
            latency,
        });
        (status.is_some() || trace.is_some()).then_some(Self { status, trace })
    }
}

/// The trace id in a W3C `traceparent`, if it is valid and its trace is recorded.
fn sampled_trace_id(traceparent: &str) -> Option<u128> {
    let mut fields = traceparent.trim_ascii().split('-');
    let mut field = |digits: usize| {
        let is_hex =
            |text: &&str| text.len() == digits && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        u128::from_str_radix(fields.next().filter(is_hex)?, 16).ok()
    };
    let (version, id, parent, flags) = (field(2)?, field(32)?, field(16)?, field(2)?);
    (version != 0xff && id != 0 && parent != 0 && flags & 1 == 1).then_some(id)
}

/// Counts responses with an error status, unless there are too many different ones.
pub(super) fn add_status(statuses: &mut BTreeMap<u32, u64>, code: u32, count: u64) {
    if statuses.len() < MAX_STATUSES || statuses.contains_key(&code) {
        *statuses.entry(code).or_default() += count;
    }
}

#[derive(Default)]
pub(super) struct Details {
    statuses: BTreeMap<u32, u64>,
    /// Traces of failed attempts, the latest first.
    failed: Vec<Trace>,
    /// Traces of slow attempts, the slowest first.
    slow: Vec<Trace>,
}

impl Details {
    pub(super) fn add(&mut self, detail: Detail) {
        if let Some(code) = detail.status {
            add_status(&mut self.statuses, code, 1);
        }
        let Some(trace) = detail.trace else { return };
        let kept = if trace.has_failed {
            &mut self.failed
        } else {
            &mut self.slow
        };
        kept.insert(0, trace);
        if !trace.has_failed {
            kept.sort_by_key(|one| Reverse(one.latency));
        }
        // One trace can have many calls, and must not fill the list.
        let repeated = (0..kept.len()).filter(|at| kept[*at].id == trace.id).nth(1);
        if let Some(at) = repeated {
            kept.remove(at);
        }
        kept.truncate(MAX_TRACES);
    }

    pub(super) fn write(self, counts: &mut TrafficCounts) {
        let sample = |trace: &Trace| TraceSample {
            trace_id: trace.id.to_be_bytes().to_vec(),
            failed: trace.has_failed,
            latency_us: u64::try_from(trace.latency.as_micros()).unwrap_or(u64::MAX),
        };
        counts.traces = self.failed.iter().chain(&self.slow).map(sample).collect();
        counts.statuses = self.statuses;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn traceparent(id: u8) -> String {
        format!("00-{id:032x}-00f067aa0ba902b7-01")
    }

    #[test]
    fn only_a_valid_and_sampled_traceparent_has_an_id() {
        let valid = traceparent(7);
        assert_eq!(sampled_trace_id(&valid), Some(7));
        let (unsampled, signed) = (valid.replace("-01", "-00"), valid.replace("00-0", "00-+"));
        for wrong in ["", "é", &valid[..54], &unsampled, &signed, &traceparent(0)] {
            assert_eq!(sampled_trace_id(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn the_latest_failures_and_the_slowest_successes_stay_once_each() {
        let mut details = Details::default();
        let failed = [1, 2, 3, 4, 4].map(|id| (id, Outcome::Fail, 1));
        let slow = [(5, 90), (6, 10), (5, 95), (7, 30), (8, 20)]
            .map(|(id, millis)| (id, Outcome::Ok, millis));
        for (id, outcome, millis) in [failed, slow].concat() {
            let latency = Duration::from_millis(millis);
            details.add(Detail::of(outcome, None, latency, &traceparent(id)).unwrap());
        }
        for status in 400..600 {
            details.add(Detail::of(Outcome::Ok, Some(status), Duration::ZERO, "").unwrap());
        }
        let mut counts = TrafficCounts::default();
        details.write(&mut counts);
        let ids: Vec<_> = counts
            .traces
            .iter()
            .map(|trace| trace.trace_id[15])
            .collect();
        assert_eq!(ids, [4, 3, 2, 5, 7, 8]);
        assert_eq!(counts.statuses.len(), MAX_STATUSES);
        assert!(Detail::of(Outcome::Ok, Some(200), Duration::ZERO, "").is_none());
        assert!(Detail::of(Outcome::Cancelled, None, Duration::ZERO, &traceparent(1)).is_none());
    }
}
