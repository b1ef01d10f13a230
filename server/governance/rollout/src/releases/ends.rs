//! Why a listener has ended. The first row that applies decides.
//!
//! | [`End`] | The listener's process | Incident | Casualty |
//! |---|---|---|---|
//! | `Unaffected` | rejected the version, like the one before | none | no |
//! | `FailedStart` | took the place of a lasting one, and ended within a hold | crash | yes |
//! | `Dismissed` | was healthy, and got a signal to stop or drained | none | no |
//! | `Crashed` | ended abnormally or without notice, unless a new build was replacing its own | crash | yes |
//! | `Stopped` | ended in any other way | none | within its hold |
//!
//! Incidents can roll a version back. A step with a *casualty* chooses no other listeners, so that its share bounds the damage.
//! An orderly end proves nothing, because a program may catch an exception and exit. A version can also cause a signal, as
//! through a liveness probe. So a dismissal is not believed if it repeats within a hold: for a listener that was chosen in place
//! of another, or for a restarted process that is restarted again.

use std::collections::{HashMap, HashSet};

use quorate_proto::v1::ConfigEnd;

use super::BASELINE_MS;
use super::listeners::{Listener, START_MS, Step, first_instance};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    Unaffected,
    FailedStart,
    Dismissed,
    Crashed,
    Stopped,
}

impl End {
    pub(super) fn is_crash(self) -> bool {
        matches!(self, Self::Crashed | Self::FailedStart)
    }
}

/// The end of each of the step's listeners that has one.
pub(super) fn classify(step: &Step<'_>) -> Vec<Option<End>> {
    let mut by_host = HashMap::<_, Vec<_>>::new();
    let mut old_builds = HashSet::new();
    for listener in &step.listeners {
        let key = (&listener.state.host, &listener.state.document);
        by_host.entry(key).or_default().push(listener);
        if listener.state.age_ms > step.release_ms + BASELINE_MS / 2 {
            old_builds.extend(build(listener));
        }
    }
    let builds = step.listeners.iter().filter_map(build);
    let new_builds = builds.filter(|build| !old_builds.contains(build));
    let redeployed = HashSet::<_>::from_iter(new_builds.map(|(program, _)| program));

    let end = |listener: &Listener<'_>| {
        let (state, history) = (listener.state, listener.history);
        let is_brief =
            |own: &Listener<'_>| step.is_short(own) && own.state.age_ms <= step.release_ms;
        // A process may end before it registers.
        let mut neighbours = by_host[&(&state.host, &state.document)]
            .iter()
            .filter(|other| state.instances.is_empty() || other.slot() == listener.slot());
        let has_successor = (neighbours.clone()).any(|new| new.state.age_ms <= history.end_ago_ms);
        let is_failed_start = step.is_short(listener)
            && neighbours.any(|old| old.history.end_ago_ms >= state.age_ms && !is_brief(old));
        let is_substitute = listener.has_version
            && listener.is_older
            && history.sent_ago_ms + step.grace_ms / 2 < step.step_ms
            && !step.has_lasted(listener);
        let is_superseded = build(listener)
            .is_some_and(|build| old_builds.contains(&build) && redeployed.contains(&build.0));

        if listener.has_version && listener.has_rejected_before && state.rejection.is_some() {
            End::Unaffected
        } else if is_failed_start && (has_successor || !history.was_dismissed) {
            End::FailedStart
        } else if history.was_dismissed && !is_substitute {
            End::Dismissed
        } else if history.end() == ConfigEnd::Crash && !is_superseded {
            End::Crashed
        } else {
            End::Stopped
        }
    };
    let all = step.listeners.iter();
    Vec::from_iter(all.map(|listener| (!listener.is_present()).then(|| end(listener))))
}

/// The listener's program, and the version of its first instance.
fn build<'a>(listener: &'a Listener<'_>) -> Option<(&'a str, &'a str)> {
    Some((&listener.program, &first_instance(listener.state)?.version))
}

/// Whether the version may have ended one of these listeners, or taken it down. An operator who resumes the release accepts
/// the earlier ends.
pub(super) fn has_casualty(step: &Step<'_>, listeners: &[&Listener<'_>]) -> bool {
    let is_deployment = is_redeployed(step, listeners);
    let mut with_version = listeners.iter().filter(|listener| listener.has_version);
    with_version.any(|listener| match listener.end {
        None => listener.is_down() && !listener.is_excused(),
        Some(End::Unaffected | End::Dismissed) => false,
        Some(_) if is_deployment || listener.history.end_ago_ms > step.held_ms + START_MS => false,
        Some(end) => end.is_crash() || !step.has_lasted(listener),
    })
}

/// Whether new processes have taken the place of all those without the version, and of the chosen ones. A deployment does that
/// whatever their version, and leaves no listener that the step has spared.
pub(super) fn is_redeployed(step: &Step<'_>, listeners: &[&Listener<'_>]) -> bool {
    let mut old = listeners.to_vec();
    old.retain(|own| own.state.age_ms >= step.held_ms && own.history.end_ago_ms <= step.held_ms);
    let present = listeners.iter().filter(|listener| listener.is_present());
    present.count() >= old.len().max(1)
        && old.iter().all(|own| own.is_canary() || !own.is_present())
}
