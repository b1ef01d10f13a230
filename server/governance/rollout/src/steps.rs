//! Evaluates a rollout's traffic, and decides whether to wait, advance, pause or roll back.
//!
//! An evaluation depends on the stored rollout, the traffic since its step began, and what this leader has seen of the
//! instances, so a new leader needs nothing from the old one.

use std::time::Duration;

use quorate_policy::Policy;
use quorate_proto::v1::{
    Rollout, RolloutCheckState as State, RolloutEvent, RolloutEvidence, RolloutPlan, RolloutState,
    ServiceStatistics,
};

use crate::checks::{Checks, LATENCY, MADE_CALLS, SERVED_CALLS};
use crate::evidence::{Evidence, served};
use crate::instances::{History, MAX_ABSENCES};
use crate::judge::Sides;
use crate::stopwatch::Elapsed;
use crate::targets::{Side, Targets};
use crate::verdict;

const MAX_EVENTS: usize = 50;

/// The inputs of one evaluation.
#[derive(Clone, Debug)]
pub struct Observation {
    /// The service's policy.
    pub policy: Policy,
    /// The trusted calls of the time that is [`judged`](Elapsed::judged), by caller, route and subset, with series.
    pub statistics: ServiceStatistics,
    /// Whether far fewer of the service's calls succeed than before the step.
    pub has_dropped: bool,
    /// The instances.
    pub targets: Targets,
    /// The times of the step.
    pub elapsed: Elapsed,
    /// For how long this leader has been evaluating the rollout. An outage of the servers does not use up `max_wait`.
    pub looking_ms: u64,
    /// Empty unless the leader has called [`remember`](Self::remember).
    pub history: History,
}

impl Observation {
    /// Adds this evaluation's instances to the leader's history.
    pub fn remember(&mut self, mut history: History) {
        let is_missing = self.targets.canary == Side::Missing;
        history.absences = if is_missing { history.absences + 1 } else { 0 };
        if history.absences >= MAX_ABSENCES {
            self.targets.canary = Side::Vanished;
        }
        if let Some(instances) = &self.targets.instances {
            history.update(instances, self.looking_ms);
        }
        self.history = history;
    }
}

/// The result of an evaluation.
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

/// Judges an active rollout. `now_ms` is the Unix time for its history, and decides nothing.
pub fn look(rollout: &Rollout, observation: &Observation, now_ms: u64) -> Outcome {
    let (policy, statistics) = (&observation.policy, &observation.statistics);
    let (targets, elapsed) = (&observation.targets, &observation.elapsed);
    let plan = rollout.plan.clone().unwrap_or_default();
    let instances = targets.instances.as_deref().unwrap_or_default();
    let served = served(&plan, statistics, instances);
    let evidence = Evidence::of(&plan, policy, served.as_ref().unwrap_or(statistics));
    let doubt = match targets.canary {
        Side::Up => verdict::doubt(&plan, rollout.percent(), &evidence)
            .or_else(|| verdict::collapse(&evidence).filter(|_| observation.has_dropped)),
        _ => Some(no_instance(&plan)),
    };
    let doubt = doubt.map(|doubt| match statistics.untrusted_calls {
        0 => doubt,
        calls => format!(
            "{doubt}; {calls} calls from untrusted callers do not count (a caller's user needs the right to register \
             the caller's name, and the policy's caller lists must permit that name)"
        ),
    });
    let doubt = doubt.map(|doubt| match evidence.unfit {
        0 => doubt,
        calls => format!(
            "{doubt}; {calls} calls do not count, because providers have rejected calls that gRPC's xDS clients may \
             have reported as errors"
        ),
    });
    let mut checks = Checks::default();
    let proof = format!("failed calls: {}", evidence.failures.all);
    match (failure(&plan, &evidence, targets), doubt) {
        (Some(failure), _) => checks.note(SERVED_CALLS, State::Failed, failure),
        (None, Some(doubt)) => checks.note(SERVED_CALLS, State::Pending, doubt),
        (None, None) => checks.note(SERVED_CALLS, State::Passed, &proof),
    }
    observation.history.judge(instances, &mut checks);
    if plan.slow_micros == 0 && plan.bounds.iter().all(|bound| bound.latency_micros == 0) {
        let why = "the plan has neither slow nor max_latency";
        checks.note(LATENCY, State::NotChecked, why);
    }
    let why = "calls are reported by the caller's name, which both sides share";
    checks.note(MADE_CALLS, State::NotChecked, why);
    let findings = Findings {
        evidence: evidence.summary(),
        checks,
        proof,
        // Instances that have crashed stay registered for a while.
        stable: match &targets.stable {
            Side::Up if evidence.is_in_outage => Side::Unknown,
            side => side.clone(),
        },
    };
    decide(rollout, findings, elapsed, observation.looking_ms, now_ms)
}

/// The findings of one evaluation.
pub(crate) struct Findings {
    pub(crate) evidence: RolloutEvidence,
    pub(crate) checks: Checks,
    /// The evidence for a pass, as text for the event's reason.
    pub(crate) proof: String,
    /// Whether there is anything to roll back to.
    pub(crate) stable: Side,
}

pub(crate) fn decide(
    rollout: &Rollout,
    findings: Findings,
    elapsed: &Elapsed,
    looking_ms: u64,
    now_ms: u64,
) -> Outcome {
    let mut rollout = rollout.clone();
    let plan = rollout.plan.clone().unwrap_or_default();
    let waited = elapsed.held.saturating_sub(plan.hold_ms).min(looking_ms);
    // A verdict outlasts its evidence, which is in memory.
    let stored = Some(rollout.failure.clone()).filter(|failure| !failure.is_empty());
    let [failure, doubt] =
        [State::Failed, State::Pending].map(|state| findings.checks.first(state));
    if stored.is_none() {
        rollout.evidence = Some(RolloutEvidence {
            checks: findings.checks.0,
            ..findings.evidence
        });
    }
    if let Some(reason) = stored.or(failure) {
        let is_overdue = waited >= plan.max_wait_ms;
        return roll_back(rollout, &findings.stable, reason, is_overdue, now_ms);
    }
    if rollout.state() == RolloutState::Paused {
        return Outcome::Waiting(rollout);
    }

    let in_seconds = |ms: u64| time(ms.div_ceil(1_000) * 1_000);
    rollout.reason = match doubt {
        _ if elapsed.slow_start_left > 0 => {
            format!("slow start ends in {}", in_seconds(elapsed.slow_start_left))
        }
        _ if elapsed.held < plan.hold_ms => format!(
            "holding for another {}",
            in_seconds(plan.hold_ms - elapsed.held)
        ),
        Some(doubt) if waited < plan.max_wait_ms => format!("waiting: {doubt}"),
        Some(doubt) => {
            let reason = format!("no verdict within {}: {doubt}", time(plan.max_wait_ms));
            enter(&mut rollout, RolloutState::Paused, reason, now_ms);
            return Outcome::Changed(rollout);
        }
        None => {
            let reason = format!("passed at {}%; {}", rollout.percent(), findings.proof);
            let next = rollout.step as usize + 1;
            go_to(&mut rollout, (next, plan.judges_last_step), reason, now_ms);
            return Outcome::Changed(rollout);
        }
    };
    Outcome::Waiting(rollout)
}

/// Takes all calls from a canary that has failed, unless no other instance can take them. While that is unknown, the
/// rollout waits until it `is_overdue`, and then pauses.
fn roll_back(
    mut rollout: Rollout,
    stable: &Side,
    failure: String,
    is_overdue: bool,
    now_ms: u64,
) -> Outcome {
    if *stable == Side::Up {
        rollout.percent = Some(0);
        enter(&mut rollout, RolloutState::RolledBack, failure, now_ms);
        return Outcome::Changed(rollout);
    }
    let reason = format!(
        "the rollback waits for an instance of stable that can take calls; the canary has failed: {failure}"
    );
    if (*stable == Side::Unknown && !is_overdue) || !rollout.failure.is_empty() {
        return Outcome::Waiting(Rollout { reason, ..rollout });
    }
    enter(&mut rollout, RolloutState::Paused, reason, now_ms);
    Outcome::Changed(Rollout { failure, ..rollout })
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
fn failure(plan: &RolloutPlan, evidence: &Evidence, targets: &Targets) -> Option<String> {
    // Any instance can be ejected while both sides fail most of their calls.
    let Sides { canary, stable } = evidence.outage;
    let is_shared = canary.is_mostly_bad() && stable.is_mostly_bad();
    let ejected = targets.ejected.as_ref().filter(|_| !is_shared);
    verdict::failure(plan, evidence)
        .or_else(|| {
            ejected.map(|id| format!("the canary instance {id} was ejected for all callers"))
        })
        .or_else(|| (targets.canary == Side::Vanished).then(|| no_instance(plan)))
}

fn no_instance(plan: &RolloutPlan) -> String {
    format!("no instance of the subset {} can take calls", plan.subset)
}

/// Begins a step. The rollout has succeeded after the last one, and at 100% unless that step `is_judged` too.
pub(crate) fn go_to(
    rollout: &mut Rollout,
    (step, is_judged): (usize, bool),
    reason: String,
    now_ms: u64,
) {
    let plan = rollout.plan.clone().unwrap_or_default();
    let reached = step.min(plan.steps.len().saturating_sub(1));
    rollout.step = reached as u32;
    rollout.percent = plan.steps.get(reached).copied();
    if step > reached || (rollout.percent() >= 100 && !is_judged) {
        return enter(rollout, RolloutState::Succeeded, reason, now_ms);
    }
    rollout.evidence = None;
    enter(rollout, RolloutState::Running, reason, now_ms);
}

pub(crate) fn enter(rollout: &mut Rollout, state: RolloutState, reason: String, now_ms: u64) {
    rollout.set_state(state);
    rollout.failure.clear();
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

pub(crate) fn time(ms: u64) -> String {
    match (ms / 60_000, ms % 60_000) {
        (0, ms) => format!("{:?}", Duration::from_millis(ms)),
        (minutes, 0) => format!("{minutes}m"),
        (minutes, ms) => format!("{minutes}m{}s", ms / 1_000),
    }
}
