//! Which listeners get a version in release.
//!
//! Each listener has a *bucket*, which orders it by a hash of its host. A step stores a *cut* in that order, so every
//! member chooses the same listeners, a restarted program stays on its side, and a later step only adds some.
//! A cut moves back only if it was placed while listeners were disconnected.
//!
//! A cut also covers listeners that the census has missed. If those take the step over its share by half or more, the
//! judge places the cut anew, but not below the previous step's.

use std::collections::BTreeSet;

use quorate_proto::v1::{ConfigHealth, ConfigListenerState, ConfigRelease, Rollout, RolloutState};

use super::ends;
use super::listeners::{START_MS, Step, idle_parents, program};
use crate::steps::is_active;

/// The bits of a bucket that order the listeners of one host.
pub const WITHIN_HOST: u64 = u32::MAX as u64;
/// The bits of a bucket that order the workers at one address.
pub const WITHIN_ADDRESS: u64 = u16::MAX as u64;
/// Maximum number of events that a release keeps. Its record is rewritten with each of them.
const MAX_EVENTS: usize = 20;
const MAX_PROGRAMS: usize = 64;
/// A younger listener may be a script that reads the document once.
const MIN_PROGRAM_AGE_MS: u64 = 60_000;

/// The direction in which a transition may move the cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    /// The chosen listeners stay chosen.
    Forward,
    /// The step's listeners are chosen anew.
    Back,
}

pub(super) fn is_chosen(release: &ConfigRelease, listener: &ConfigListenerState) -> bool {
    listener.is_targeted || listener.bucket < release.cut
}

fn has_target(release: &ConfigRelease) -> bool {
    release
        .target
        .as_ref()
        .is_some_and(|it| !it.selector.trim().is_empty() || !it.addresses.is_empty())
}

/// The listeners that could show that a version works.
fn fit(listeners: &[ConfigListenerState]) -> impl Iterator<Item = &ConfigListenerState> {
    let is_idle = idle_parents(listeners);
    listeners.iter().filter(move |one| {
        let health = one.history.as_ref().map(|history| history.health());
        !one.is_gone
            && one.rejection.is_none()
            && health != Some(ConfigHealth::Down)
            && !is_idle(one)
    })
}

/// Chooses the first step's listeners: only the target's, if `is_targeted`.
pub fn begin_release(
    release: &mut ConfigRelease,
    rollout: Rollout,
    is_targeted: bool,
    listeners: &[ConfigListenerState],
) {
    let percent = rollout.percent.filter(|_| !is_targeted);
    release.rollout = Some(rollout);
    let wanted = percent.map(|percent| share(percent, listeners));
    choose(release, wanted, listeners);
}

/// Gives an active release its next state. `listeners` are needed unless it pauses or ends.
pub fn transition(
    release: &mut ConfigRelease,
    (mut next, cut): (Rollout, Cut),
    listeners: &[ConfigListenerState],
) {
    let old = release.rollout.take().unwrap_or_default();
    let is_new = next.events.last() != old.events.last()
        && is_active(&next)
        && next.state() == RolloutState::Running;
    next.events
        .drain(..next.events.len().saturating_sub(MAX_EVENTS));
    let (step, percent) = (next.step, next.percent());
    release.rollout = Some(next);
    if !is_new {
        return;
    }
    if cut == Cut::Back {
        return narrow(release, percent, listeners);
    }
    let wanted = if step != old.step {
        release.previous_cut = release.cut;
        if percent >= 100 {
            release.cut = u64::MAX;
        }
        Some(share(percent, listeners))
    } else {
        // Unless it was resumed, the judge lacks listeners.
        let chosen = fit(listeners).filter(|one| is_chosen(release, one)).count();
        (old.state() == RolloutState::Running).then(|| share(percent, listeners).max(chosen + 1))
    };
    choose(release, wanted, listeners);
}

/// Chooses a step's listeners anew. Those of the earlier steps stay.
fn narrow(release: &mut ConfigRelease, percent: u32, listeners: &[ConfigListenerState]) {
    release.cut = release.previous_cut;
    choose(release, Some(share(percent, listeners)), listeners);
}

/// Whether the judge may move the cut within this step. An operator's target stays as it is.
fn is_adjustable(step: &Step<'_>) -> bool {
    step.rollout.step > 0 || !has_target(step.release)
}

/// Whether listeners that were disconnected at the step's choice have taken it over its share, by half or more.
pub(super) fn should_narrow(step: &Step<'_>) -> bool {
    let (release, percent) = (step.release, step.rollout.percent());
    let old = step.chosen().filter(|own| own.state.age_ms > step.held_ms);
    let old = old.count() as u32;
    // A new choice would count the version's casualties among the siblings, or accept their ends.
    if old <= release.expected_canary
        || percent >= 100
        || !is_adjustable(step)
        || ends::has_casualty(step, &Vec::from_iter(&step.listeners))
    {
        return false;
    }
    let mut narrowed = release.clone();
    narrow(&mut narrowed, percent, &step.observation.census.listeners);
    2 * old >= 3 * narrowed.expected_canary
}

/// Whether the judge may have one more listener chosen.
pub(super) fn can_replace(step: &Step<'_>) -> bool {
    let release = step.release;
    let fit = fit(&step.observation.census.listeners);
    let (chosen, others): (Vec<_>, Vec<_>) = fit.partition(|one| is_chosen(release, one));
    // The last listener is spared after an early end, unless it has itself replaced a chosen one or an operator has resumed.
    let mut early = step.listeners.iter().filter(|own| !step.has_lasted(own));
    let has_early_end =
        early.any(|own| own.has_version && own.history.end_ago_ms <= step.held_ms + START_MS);
    let is_free = |last: &&ConfigListenerState| !has_early_end || last.age_ms < step.release_ms;
    is_adjustable(step) && (others.len() >= 2 || (chosen.is_empty() && others.iter().any(is_free)))
}

/// The number of listeners that make up `percent` of the fit ones; at least one.
fn share(percent: u32, listeners: &[ConfigListenerState]) -> usize {
    ((fit(listeners).count() * percent as usize + 50) / 100).max(1)
}

/// Moves the cut until `wanted` fit listeners are chosen, and all only if there is no other. If none is fit, the version may
/// be meant to repair them, and all count.
fn choose(release: &mut ConfigRelease, wanted: Option<usize>, listeners: &[ConfigListenerState]) {
    let present = Vec::from_iter(listeners.iter().filter(|one| !one.is_gone));
    let mut fit = Vec::from_iter(fit(listeners));
    if fit.is_empty() {
        fit.clone_from(&present);
    }
    let others = fit.iter().filter(|one| !one.is_targeted);
    let mut buckets = Vec::from_iter(others.map(|one| one.bucket));
    buckets.sort_unstable();
    if let Some(wanted) = wanted {
        let wanted = wanted.min(fit.len().saturating_sub(1)).max(1);
        let more = wanted.saturating_sub(fit.len() - buckets.len());
        if let Some(&last) = more.checked_sub(1).and_then(|index| buckets.get(index)) {
            // A whole host is chosen also for the programs that start there later.
            let splits_host = buckets
                .get(more)
                .is_some_and(|next| next ^ last <= WITHIN_HOST);
            // Workers share their calls and change their ids, so they stay together unless no other listener is left.
            let spares_one = buckets.last() > Some(&(last | WITHIN_ADDRESS));
            release.cut = release.cut.max(match (splits_host, spares_one) {
                (false, _) => last | WITHIN_HOST,
                (true, true) => (last | WITHIN_ADDRESS).max(last + 1),
                (true, false) => last + 1,
            });
        }
    }
    let chosen = present.iter().filter(|one| is_chosen(release, one)).count();
    (release.expected_canary, release.expected_stable) =
        (chosen as u32, (present.len() - chosen) as u32);

    if let Some(plan) = release.rollout.iter().find_map(|own| own.plan.as_ref()) {
        let settled = present
            .iter()
            .filter(|one| one.age_ms >= plan.hold_ms.min(MIN_PROGRAM_AGE_MS));
        let mut programs = BTreeSet::from_iter(settled.map(|one| program(one)));
        // Without `wanted`, an operator has accepted the loss of the others.
        programs.extend(release.programs.drain(..).filter(|_| wanted.is_some()));
        release.programs = programs.into_iter().take(MAX_PROGRAMS).collect();
    }
}
