//! The chosen listeners that the version may have ended or taken down. A step that has any chooses no others, so that
//! its share bounds the damage.
//!
//! An orderly end proves nothing: a program may catch an exception and exit, and not every SDK can tell that from a stop.

use quorate_proto::v1::ConfigEnd;

use super::listeners::{Listener, START_MS, Step};

/// `own` are the listeners of one program. An operator who resumes the release accepts the earlier ends.
pub(super) fn count(step: &Step<'_>, own: &[&Listener<'_>]) -> usize {
    let held_ms = step.observation.elapsed.held + START_MS;
    let is_deployment = is_redeployed(step, own.iter().copied());
    let is_casualty = |one: &Listener<'_>| match one.history.end() {
        ConfigEnd::None => one.is_down() && !one.is_excused(),
        // This listener never used the version, unlike one that was only down before it.
        _ if one.has_rejected_before && one.state.rejection.is_some() => false,
        ConfigEnd::Stop if is_retired(step, one) => false,
        ConfigEnd::Stop | ConfigEnd::Crash => one.history.end_ago_ms <= held_ms && !is_deployment,
    };
    own.iter()
        .filter(|one| one.has_version && is_casualty(one))
        .count()
}

/// Whether a listener has stopped in good order, after a whole hold on the version.
pub(super) fn is_retired(step: &Step<'_>, listener: &Listener<'_>) -> bool {
    listener.history.end() == ConfigEnd::Stop
        && listener.on_version_ms() >= step.plan.hold_ms.max(step.grace_ms)
}

/// Whether new processes have taken the place of all those without the version, and of the chosen ones. A deployment does that
/// whatever their version, and leaves no listener that the step has spared.
pub(super) fn is_redeployed<'a>(
    step: &Step<'_>,
    listeners: impl Iterator<Item = &'a Listener<'a>> + Clone,
) -> bool {
    let held_ms = step.observation.elapsed.held;
    let mut old = listeners
        .clone()
        .filter(|one| one.state.age_ms >= held_ms && one.history.end_ago_ms <= held_ms);
    listeners.filter(|one| one.is_present()).count() >= old.clone().count().max(1)
        && old.all(|one| one.is_canary() || !one.is_present())
}
