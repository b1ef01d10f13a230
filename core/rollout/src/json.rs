//! A rollout as the HTTP API and `quorate rollout --output json` show it.

use quorate_proto::v1::{Rollout, RolloutCalls, RolloutState};
use serde_json::{Value, json};

use crate::ROLLBACK_SCORE;

/// The stable name of a state.
pub fn state_name(state: RolloutState) -> &'static str {
    match state {
        RolloutState::Unspecified => "unknown",
        RolloutState::Running => "running",
        RolloutState::Paused => "paused",
        RolloutState::Succeeded => "succeeded",
        RolloutState::RolledBack => "rolled_back",
        RolloutState::Aborted => "aborted",
    }
}

/// The schema `Rollout` of the HTTP API. Steps count from 1.
pub fn to_json(rollout: &Rollout) -> Value {
    let service = rollout.service.clone().unwrap_or_default();
    let plan = rollout.plan.clone().unwrap_or_default();
    let started = rollout.started.clone().unwrap_or_default();
    let evidence = rollout.evidence.unwrap_or_default();
    let side = |side: Option<RolloutCalls>| {
        let side = side.unwrap_or_default();
        json!({"calls": side.calls, "failures": side.failures, "slow": side.slow})
    };
    let events = rollout.events.iter().map(|event| {
        json!({
            "at_ms": event.at_ms,
            "state": state_name(event.state()),
            "percent": event.percent,
            "reason": event.reason,
        })
    });
    json!({
        "namespace": service.namespace,
        "service": service.name,
        "number": rollout.number,
        "state": state_name(rollout.state()),
        "step": rollout.step + 1,
        "percent": rollout.percent,
        "reason": rollout.reason,
        "plan": {
            "route": plan.route,
            "subset": plan.subset,
            "steps": plan.steps,
            "hold_ms": plan.hold_ms,
            "min_calls": plan.min_calls,
            "worse": plan.worse,
            "slow_ms": (plan.slow_micros > 0).then_some(plan.slow_micros as f64 / 1e3),
            "max_wait_ms": plan.max_wait_ms,
            "slow_start_ms": plan.slow_start_ms,
        },
        "evidence": {
            "canary": side(evidence.canary),
            "stable": side(evidence.stable),
            "failure_score": evidence.failure_score,
            "slow_score": evidence.slow_score,
            "rollback_score": ROLLBACK_SCORE,
        },
        "started": {"at_ms": started.at_ms, "user": started.user, "by": started.by, "why": started.why},
        "events": events.collect::<Vec<_>>(),
    })
}
