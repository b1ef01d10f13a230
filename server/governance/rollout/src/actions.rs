//! Operator actions on a rollout: start, pause, resume, promote and abort.

use std::time::Duration;

use quorate_balance::BalancerConfig;
use quorate_policy::Policy;
use quorate_proto::v1::{
    Rollout, RolloutAction, RolloutBound, RolloutPlan, RolloutState, Signature,
};
use quorate_types::{Error, ErrorCode, ServiceKey};

use crate::json::state_name;
use crate::steps::{enter, go_to, is_active};

pub(crate) const DEFAULT_MAX_WAIT: Duration = Duration::from_secs(30 * 60);

/// The rollout that follows `previous`, at its first step.
///
/// # Errors
/// `FailedPrecondition` if the previous one is active or its result would be undone, or if the policy has no `rollout` section.
pub fn start(
    service: &ServiceKey,
    policy: &Policy,
    previous: Option<&Rollout>,
    signature: &Signature,
) -> Result<Rollout, Error> {
    if let Some(active) = previous.filter(|previous| is_active(previous)) {
        return Err(rejected(format!(
            "a rollout of {service} is already {}; wait for it, or end it with 'quorate rollout abort'",
            state_name(active.state())
        )));
    }
    let settings = policy.rollout.as_ref().ok_or_else(|| {
        rejected(format!(
            "the policy of {service} has no 'rollout' section; add one, such as 'rollout: {{route: main, subset: canary}}'"
        ))
    })?;
    // A service has one split, so the new one would silently undo the previous result.
    if let Some((percent, old)) = previous.and_then(|one| one.percent.zip(one.plan.as_ref())) {
        let first = settings.steps.first().copied().map_or(0, u32::from);
        if (&old.route, &old.subset) != (&settings.route, &settings.subset) || first < percent {
            return Err(rejected(format!(
                "the previous rollout of {service} still gives {percent}% of route {} to {}; first write that result \
                 into the policy's subsets or weights, or use the policy's own weights again ('quorate policy apply --force')",
                old.route, old.subset
            )));
        }
    }
    let millis = |time: Duration| time.as_millis() as u64;
    // Only a window that the policy sets counts: the server does not know what programs set in their code.
    let mut balancer = BalancerConfig::default();
    balancer.slow_start.window = Duration::ZERO;
    let plan = RolloutPlan {
        route: settings.route.clone(),
        subset: settings.subset.clone(),
        steps: settings.steps.iter().copied().map(u32::from).collect(),
        hold_ms: millis(settings.hold),
        min_calls: settings.min_calls,
        worse: settings.worse,
        slow_micros: settings.slow.map_or(0, |slow| slow.as_micros() as u64),
        max_wait_ms: millis(settings.max_wait.unwrap_or(DEFAULT_MAX_WAIT)),
        slow_start_ms: millis(policy.balancer.apply(&balancer).slow_start.window),
        bounds: bounds(settings),
        judges_last_step: false,
    };
    let number = previous.map_or(0, |previous| previous.number) + 1;
    Ok(begin(service, number, plan, signature))
}

pub(crate) fn begin(
    service: &ServiceKey,
    number: u64,
    plan: RolloutPlan,
    signature: &Signature,
) -> Rollout {
    let mut rollout = Rollout {
        service: Some(service.into()),
        number,
        plan: Some(plan),
        started: Some(signature.clone()),
        ..Rollout::default()
    };
    let reason = by("started", signature);
    go_to(&mut rollout, (0, false), reason, signature.at_ms);
    rollout
}

fn bounds(settings: &quorate_policy::Rollout) -> Vec<RolloutBound> {
    let bound = |max_rate, status, latency: Duration| RolloutBound {
        max_rate,
        status,
        latency_micros: latency.as_micros() as u64,
    };
    let errors = settings
        .max_error_rate
        .map(|rate| bound(rate, 0, Duration::ZERO));
    let latency = settings
        .max_latency
        .map(|latency| bound(1.0 - settings.percentile, 0, latency));
    let statuses = settings
        .max_status_rates
        .iter()
        .map(|(status, rate)| bound(*rate, *status, Duration::ZERO));
    errors.into_iter().chain(latency).chain(statuses).collect()
}

/// The rollout after any action but a start. Repeating a pause, a resumption or an abort changes nothing.
///
/// # Errors
/// `FailedPrecondition` if the rollout has ended; `InvalidArgument` for another action.
pub fn act(
    rollout: &Rollout,
    action: RolloutAction,
    signature: &Signature,
) -> Result<Rollout, Error> {
    use {RolloutAction as Action, RolloutState as State};
    let (mut next, now_ms) = (rollout.clone(), signature.at_ms);
    match (action, rollout.state()) {
        (Action::Unspecified | Action::Start, _) => {
            let why = "the request names no action that this server knows";
            return Err(Error::new(ErrorCode::InvalidArgument, why));
        }
        (Action::Pause, State::Paused)
        | (Action::Resume, State::Running)
        | (Action::Abort, State::Aborted) => {}
        (Action::Abort, _) if rollout.percent.is_some() => {
            next.percent = Some(0);
            enter(&mut next, State::Aborted, by("aborted", signature), now_ms);
        }
        (Action::Pause, State::Running) => {
            enter(&mut next, State::Paused, by("paused", signature), now_ms);
        }
        (Action::Resume, State::Paused) => {
            enter(&mut next, State::Running, by("resumed", signature), now_ms);
        }
        (Action::Promote | Action::PromoteFull, State::Running | State::Paused) => {
            let step = match action {
                Action::Promote => rollout.step as usize + 1,
                _ => usize::MAX,
            };
            go_to(&mut next, (step, false), by("promoted", signature), now_ms);
        }
        (_, state) => {
            return Err(rejected(format!(
                "the rollout has ended as {}; 'quorate rollout start' begins another",
                state_name(state)
            )));
        }
    }
    Ok(next)
}

/// Such as `paused by ci: change freeze`.
fn by(verb: &str, signature: &Signature) -> String {
    let Signature { user, by, why, .. } = signature;
    let mut text = verb.to_owned();
    if let Some(author) = [user, by].into_iter().find(|name| !name.is_empty()) {
        text = format!("{text} by {author}");
    }
    if why.is_empty() {
        return text;
    }
    format!("{text}: {why}")
}

fn rejected(why: String) -> Error {
    Error::new(ErrorCode::FailedPrecondition, why)
}
