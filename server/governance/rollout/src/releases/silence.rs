//! Detects a version whose requests hang, where only middleware reports the calls. Middleware reports a request at its
//! end, so such instances fall silent while their siblings keep responding.

use quorate_proto::v1::{RolloutCheckState as State, TrafficPoint};

use super::listeners::Group;
use super::sources::Subject;
use crate::checks::Checks;

/// The report intervals before a silence that give each side's share of the calls.
pub(super) const SHARE_INTERVALS: u64 = 6;
/// A silence with a lower chance keeps a step from passing.
const SUSPICIOUS_CHANCE: f64 = 0.01;
/// A lasting silence with a lower chance rolls back. It is low because one connection's calls are not independent.
const ROLLBACK_CHANCE: f64 = 1e-5;

impl Subject<'_> {
    pub(super) fn judge_silence(&self, checks: &mut Checks) {
        let interval_ms = self.step.observation.interval_ms;
        let points = |is_fresh: bool| {
            let side = self
                .sources
                .iter()
                .filter(move |one| (one.group == Group::Fresh) == is_fresh);
            side.flat_map(|one| &one.recent)
                .filter(|point| point.calls > 0)
        };
        let Some(last_ms) = points(true).map(|point| point.to_ms).max() else {
            return;
        };
        let calls = |is_fresh: bool, is_wanted: &dyn Fn(&TrafficPoint) -> bool| {
            let wanted = points(is_fresh).filter(|point| is_wanted(point));
            wanted.fold(0, |sum, point| point.calls.saturating_add(sum))
        };
        let is_earlier = |point: &TrafficPoint| {
            point.to_ms <= last_ms && point.to_ms + SHARE_INTERVALS * interval_ms > last_ms
        };
        let (own, theirs) = (
            calls(true, &is_earlier) as f64,
            calls(false, &is_earlier) as f64,
        );
        // Reports of the same time can arrive in different intervals.
        let later = calls(false, &|point| point.from_ms >= last_ms + 2 * interval_ms);
        // The chance that all of the canary's calls fall into the earlier time. Its last call only defines that time.
        let chance = ((own + theirs) / (own + theirs + later as f64)).powf(own - 1.0);
        let silent_ms = self.step.observation.now_ms.saturating_sub(last_ms);
        let is_lasting = silent_ms.min(self.step.step_ms) >= self.step.lasting_ms;
        let state = match chance {
            ..ROLLBACK_CHANCE if is_lasting => State::Failed,
            ..SUSPICIOUS_CHANCE => State::Pending,
            _ => return,
        };
        let why = format!(
            "the chosen instances have stopped responding, while the others have served {later} {}",
            self.name
        );
        checks.note(self.check, state, why);
    }
}
