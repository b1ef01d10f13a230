//! Judges a version by the processes that start with it. A value that is read only at the start harms no running program,
//! so witnesses say nothing about it, and one restart that fails says much.

use quorate_proto::v1::RolloutCheckState as State;

use super::BASELINE_MS;
use super::listeners::{Listener, Step};
use crate::checks::{Checks, EXITS};
use crate::incidents::times;

/// `own` are the listeners of the program `name`.
pub(super) fn judge(step: &Step<'_>, name: &str, own: &[&Listener<'_>], checks: &mut Checks) {
    let is_short = |one: &Listener<'_>| one.life_ms() < step.plan.hold_ms.max(step.grace_ms);
    let replaced =
        Vec::from_iter(own.iter().filter(|one| {
            !one.is_present() && (!is_short(one) || one.state.age_ms > step.release_ms)
        }));
    if replaced.is_empty() {
        return;
    }
    // A process may end before it registers, and is then not known to be the program's.
    let unregistered = step.listeners.iter().filter(|one| {
        one.state.instances.is_empty() && one.state.document == own[0].state.document
    });
    let registered = own
        .iter()
        .copied()
        .filter(|one| !one.state.instances.is_empty());
    let ended = Vec::from_iter(
        registered
            .chain(unregistered)
            .filter(|one| !one.is_present() && is_short(one)),
    );
    // Scripts and recycled workers end soon whatever their version.
    let earlier = step.release_ms..step.release_ms + BASELINE_MS;
    if ended
        .iter()
        .any(|one| earlier.contains(&one.history.end_ago_ms))
    {
        return;
    }
    let is_restart = |one: &Listener<'_>| {
        let mut on_host = replaced
            .iter()
            .filter(|old| old.state.host == one.state.host);
        on_host.any(|old| old.history.end_ago_ms >= one.state.age_ms)
    };
    let (failed, others): (Vec<&Listener<'_>>, Vec<_>) = ended
        .into_iter()
        .filter(|one| one.history.end_ago_ms <= step.step_ms && is_restart(one))
        .partition(|one| one.has_version);
    let started = || own.iter().filter(|one| one.has_version && !one.is_older);
    let failed = Vec::from_iter(failed.into_iter().filter(|one| !one.is_older));
    if failed.is_empty() || started().any(|one| !is_short(one)) {
        return;
    }
    let ends = failed
        .iter()
        .map(|one| (&one.state.host, one.history.end_ago_ms));
    let count = |min_ago_ms| {
        step.separate(ends.clone().filter(|(_, ago)| *ago >= min_ago_ms))
            .len() as u64
    };
    let is_certain = count(step.grace_ms) >= 2
        && others.is_empty()
        && !started().any(|one| one.is_present() && one.life_ms() >= step.grace_ms);
    let why = format!(
        "{name} was restarted with the version and ended soon, {}; no such start has lasted",
        times(count(0))
    );
    checks.note(
        EXITS,
        if is_certain {
            State::Failed
        } else {
            State::Pending
        },
        why,
    );
}
