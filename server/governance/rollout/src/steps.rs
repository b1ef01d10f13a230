//! What the server does with a rollout after a look at its traffic: wait, step on, pause or roll back.
//!
//! A look depends only on the stored rollout and on the traffic since its step began, so a new leader needs nothing
//! from the old one.

use std::time::Duration;

use quorate_proto::v1::{Rollout, RolloutCalls, RolloutEvent, RolloutPlan, RolloutState};

use crate::judge::{CallerCalls, Judgement, ROLLBACK_SCORE};

const MAX_EVENTS: usize = 50;
/// Fewer diverted calls than this can come from callers that had not yet heard of the canary.
const MIN_DIVERTED: u64 = 20;

/// The state of the canary's instances.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Canary {
    /// At least one is up.
    Up,
    /// The registry is warming up, or cut off.
    Unknown,
    /// None is up, but one may be restarting.
    Missing,
    /// None has been up for some time.
    Vanished,
    /// The instance with this id is ejected for all callers.
    Ejected(String),
}

/// The facts for one look.
#[derive(Clone, Debug)]
pub struct Observation {
    /// The calls since the rollout's `judged_from_ms`.
    pub callers: Vec<CallerCalls>,
    /// Further calls to the service, which are no evidence.
    pub untrusted_calls: u64,
    /// The canary's instances.
    pub canary: Canary,
    /// Since when this leader has been looking. An outage of the servers does not use up `max_wait`.
    pub looking_since_ms: u64,
}

/// The result of a look.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// The rollout with its current evidence and what it waits for. There is nothing to store.
    Waiting(Rollout),
    /// The rollout after a transition.
    Changed(Rollout),
}

/// Whether a rollout is running or paused.
pub fn is_active(rollout: &Rollout) -> bool {
    matches!(
        rollout.state(),
        RolloutState::Running | RolloutState::Paused
    )
}

/// Judges an active rollout.
pub fn look(rollout: &Rollout, observation: &Observation, now_ms: u64) -> Outcome {
    let mut rollout = rollout.clone();
    let plan = rollout.plan.clone().unwrap_or_default();
    let judgement = Judgement::of(&observation.callers, plan.worse);
    rollout.evidence = Some(judgement.evidence());
    if let Some(reason) = failure(&plan, &judgement, &observation.canary) {
        rollout.percent = Some(0);
        enter(&mut rollout, RolloutState::RolledBack, reason, now_ms);
        return Outcome::Changed(rollout);
    }
    if rollout.state() == RolloutState::Paused {
        return Outcome::Waiting(rollout);
    }
    let held_until = rollout.held_from_ms.saturating_add(plan.hold_ms);
    let waiting_since = held_until.max(observation.looking_since_ms);
    let remaining = |until: u64| time(until.saturating_sub(now_ms).div_ceil(1_000) * 1_000);
    let percent = rollout.percent();
    let doubt = doubt(&plan, percent, &judgement, &observation.canary);
    let doubt = doubt.map(|doubt| match observation.untrusted_calls {
        0 => doubt,
        calls => format!(
            "{doubt}; {calls} calls from untrusted callers do not count (a caller's user needs the right to register \
             the caller's name, and the policy's caller lists must permit that name)"
        ),
    });
    rollout.reason = match doubt {
        _ if now_ms < rollout.judged_from_ms => {
            format!("slow start ends in {}", remaining(rollout.judged_from_ms))
        }
        _ if now_ms < held_until => format!("holding for another {}", remaining(held_until)),
        Some(doubt) if now_ms < waiting_since.saturating_add(plan.max_wait_ms) => {
            format!("waiting: {doubt}")
        }
        Some(doubt) => {
            let reason = format!("no verdict within {}: {doubt}", time(plan.max_wait_ms));
            enter(&mut rollout, RolloutState::Paused, reason, now_ms);
            return Outcome::Changed(rollout);
        }
        None => {
            let failures = comparison(&judgement, |side| side.failures);
            let reason = format!("passed at {percent}%; failed calls: {failures}");
            let next = rollout.step as usize + 1;
            go_to(&mut rollout, next, reason, now_ms);
            return Outcome::Changed(rollout);
        }
    };
    Outcome::Waiting(rollout)
}

/// Records that the policy's own weights apply again, because its route changed. An active rollout is aborted.
pub fn release(rollout: &Rollout, now_ms: u64) -> Rollout {
    let mut rollout = rollout.clone();
    rollout.percent = None;
    let reason =
        "the route's targets, weights or subsets changed, or the policy was deleted or forced; see 'quorate policy history'".to_owned();
    if is_active(&rollout) {
        enter(&mut rollout, RolloutState::Aborted, reason, now_ms);
    } else {
        record(&mut rollout, reason, now_ms);
    }
    rollout
}

/// Why the canary has failed, if it has.
fn failure(plan: &RolloutPlan, judgement: &Judgement, canary: &Canary) -> Option<String> {
    let failures = || comparison(judgement, |side| side.failures);
    Some(match canary {
        _ if judgement.failures.total >= ROLLBACK_SCORE => {
            format!("too many failed calls: {}", failures())
        }
        _ if judgement.slow.total >= ROLLBACK_SCORE => format!(
            "too many calls slower than {:?}: {}",
            Duration::from_micros(plan.slow_micros),
            comparison(judgement, |side| side.slow)
        ),
        Canary::Ejected(id) => format!("the canary instance {id} was ejected for all callers"),
        Canary::Vanished => format!("no instance of the subset {} is up", plan.subset),
        Canary::Up if is_shut_out(&judgement.all) => format!(
            "circuit breakers kept {} calls from the canary; failed calls: {}",
            judgement.all.diverted,
            failures()
        ),
        Canary::Up | Canary::Unknown | Canary::Missing => return None,
    })
}

/// Whether the callers have ejected the canary themselves. Open breakers let only their probes through, so the score
/// would take minutes to grow: most of its calls are diverted, the rest mostly fail, and stable is well.
fn is_shut_out(all: &CallerCalls) -> bool {
    let (canary, stable) = (all.canary, all.stable);
    all.diverted >= canary.calls.max(MIN_DIVERTED)
        && canary.failures >= canary.calls.div_ceil(2).max(2)
        && stable.failures <= stable.calls / 10
}

/// Why the canary has not passed, if it has not.
fn doubt(
    plan: &RolloutPlan,
    percent: u32,
    judgement: &Judgement,
    state: &Canary,
) -> Option<String> {
    let CallerCalls { canary, stable, .. } = judgement.all;
    // Half of what stable gets beside `min_calls` at this split, and no more than half of `min_calls`.
    let stable_share = u64::from(100u32.saturating_sub(percent).min(percent));
    let min_stable = plan.min_calls.saturating_mul(stable_share) / u64::from(percent.max(1)) / 2;
    if *state != Canary::Up {
        return Some(format!("no instance of the subset {} is up", plan.subset));
    }
    if canary.calls < plan.min_calls {
        let (calls, min) = (canary.calls, plan.min_calls);
        return Some(format!("the canary has had {calls} of {min} calls"));
    }
    if stable.calls < min_stable.max(1) {
        let calls = stable.calls;
        return Some(format!("stable has had {calls} calls, too few to compare"));
    }
    let failures = comparison(judgement, |side| side.failures);
    let slow = comparison(judgement, |side| side.slow);
    [
        ("failed", judgement.failures, failures),
        ("slow", judgement.slow, slow),
    ]
    .into_iter()
    .find_map(|(kind, score, counts)| {
        if score.highest >= ROLLBACK_SCORE {
            Some(format!("one caller has too many {kind} calls: {counts}"))
        } else {
            (score.total > 0.0).then(|| format!("{kind} calls are inconclusive: {counts}"))
        }
    })
}

fn comparison(judgement: &Judgement, bad: fn(&RolloutCalls) -> u64) -> String {
    let [canary, stable] = [judgement.all.canary, judgement.all.stable]
        .map(|side| format!("{} of {}", bad(&side), side.calls));
    format!("canary {canary}, stable {stable}")
}

/// Begins a step. The rollout has succeeded after the last one, and at 100%, where nothing is left to compare with.
pub(crate) fn go_to(rollout: &mut Rollout, step: usize, reason: String, now_ms: u64) {
    let plan = rollout.plan.clone().unwrap_or_default();
    let reached = step.min(plan.steps.len().saturating_sub(1));
    rollout.step = reached as u32;
    rollout.percent = plan.steps.get(reached).copied();
    if step > reached || rollout.percent() >= 100 {
        return enter(rollout, RolloutState::Succeeded, reason, now_ms);
    }
    // A promotion does not cut slow start short.
    rollout.judged_from_ms = rollout.judged_from_ms.max(now_ms);
    rollout.held_from_ms = rollout.judged_from_ms;
    rollout.evidence = None;
    enter(rollout, RolloutState::Running, reason, now_ms);
}

pub(crate) fn enter(rollout: &mut Rollout, state: RolloutState, reason: String, now_ms: u64) {
    rollout.set_state(state);
    rollout.reason.clone_from(&reason);
    record(rollout, reason, now_ms);
}

fn record(rollout: &mut Rollout, reason: String, at_ms: u64) {
    let excess = (rollout.events.len() + 1).saturating_sub(MAX_EVENTS);
    rollout.events.drain(..excess);
    rollout.events.push(RolloutEvent {
        at_ms,
        state: rollout.state,
        percent: rollout.percent,
        reason,
    });
}

fn time(ms: u64) -> String {
    match (ms / 60_000, ms % 60_000) {
        (0, ms) => format!("{:?}", Duration::from_millis(ms)),
        (minutes, 0) => format!("{minutes}m"),
        (minutes, ms) => format!("{minutes}m{}s", ms / 1_000),
    }
}
