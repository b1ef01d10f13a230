//! A rollout as the HTTP API and `quorate rollout --output json` show it. The comments on the types are their
//! descriptions in OpenAPI.

use quorate_proto::v1::{Rollout, RolloutAction, RolloutCalls, RolloutState, TrafficSuccess};
use serde::Serialize;
use serde_json::{Value, json};
use utoipa::ToSchema;
use utoipa::openapi::{Object, Type};

use crate::{ROLLBACK_SCORE, bound_name, check_state_name};

/// A service's latest rollout.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Rollout)]
pub struct RolloutDocument {
    namespace: String,
    service: String,
    /// Counts the service's rollouts, from 1.
    number: u64,
    #[schema(schema_with = state_schema)]
    state: &'static str,
    /// The current step, counted from 1.
    step: u32,
    /// The canary's share of the route's calls; null once the policy's own weights apply again.
    #[schema(required)]
    percent: Option<u32>,
    /// For people: why it is in this state, or what it waits for.
    reason: String,
    plan: Plan,
    evidence: Evidence,
    started: Start,
    /// The last 50 events, oldest first.
    events: Vec<Event>,
    /// From a read: for each action that would now move calls to a subset without instances, or to a canary that has
    /// failed. From a change: for that action.
    warnings: Vec<Warning>,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = RolloutWarning)]
struct Warning {
    /// `promote`, `promote_full` or `abort`.
    action: String,
    /// For people.
    text: String,
}

/// The policy's `rollout` section when the rollout started.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = RolloutPlan)]
struct Plan {
    route: String,
    subset: String,
    /// Percentages, ascending.
    steps: Vec<u32>,
    hold_ms: u64,
    min_calls: u64,
    worse: f64,
    /// Null if latency is not judged.
    #[schema(required)]
    slow_ms: Option<f64>,
    max_wait_ms: u64,
    slow_start_ms: u64,
    /// The absolute bounds.
    bounds: Vec<PlanBound>,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = RolloutPlanBound)]
struct PlanBound {
    /// For people: the calls that count against it.
    name: String,
    /// The highest acceptable fraction of such calls.
    max_rate: f64,
}

/// The route's calls in one step.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = RolloutEvidence)]
struct Evidence {
    canary: Calls,
    stable: Calls,
    failure_score: f64,
    slow_score: f64,
    /// A score that reaches this rolls the canary back.
    rollback_score: f64,
    /// Calls of both sides that are left out, because both were failing at the time.
    outage_calls: u64,
    /// The plan's absolute bounds.
    bounds: Vec<Bound>,
    /// The result of each check, including those that could not be made. Absent until the step has been judged.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    checks: Vec<Check>,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = RolloutCheck)]
struct Check {
    /// `acceptance`, `health`, `exits`, `served_calls`, `latency` or `made_calls`.
    name: String,
    /// `passed`, `pending`, `failed` or `not_checked`.
    state: String,
    /// For people: the figures, or why there are none.
    detail: String,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = RolloutBound)]
struct Bound {
    /// For people: the calls that count against it.
    name: String,
    /// The highest acceptable fraction of such calls.
    max_rate: f64,
    /// The canary's calls that it applies to.
    calls: u64,
    /// The calls that count against the bound.
    bad: u64,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = RolloutCalls)]
struct Calls {
    calls: u64,
    failures: u64,
    slow: u64,
    /// Absent if the step has not been judged, or was stored before cluster version 8.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    success: Option<Success>,
}

/// The calls whose success was compared.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = RolloutSuccess)]
struct Success {
    calls: u64,
    /// The calls without a response, or with an error status of any kind, such as 401.
    unsuccessful: u64,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = RolloutStart)]
struct Start {
    /// Unix time.
    at_ms: u64,
    /// The authenticated user.
    user: String,
    by: String,
    why: String,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = RolloutEvent)]
struct Event {
    /// Unix time.
    at_ms: u64,
    #[schema(schema_with = state_schema)]
    state: &'static str,
    /// The rollout's `percent` after this event.
    #[schema(required)]
    percent: Option<u32>,
    reason: String,
}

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

/// The stable name of an action, such as `promote_full`.
pub fn action_name(action: RolloutAction) -> String {
    action
        .as_str_name()
        .trim_start_matches("ROLLOUT_ACTION_")
        .to_lowercase()
}

fn state_schema() -> Object {
    use RolloutState::{Aborted, Paused, RolledBack, Running, Succeeded};
    let names = [Running, Paused, Succeeded, RolledBack, Aborted].map(state_name);
    let schema = Object::builder().schema_type(Type::String);
    schema.enum_values(Some(names)).build()
}

/// The [`RolloutDocument`] as a value.
pub fn to_json(rollout: &Rollout) -> Value {
    json!(RolloutDocument::from(rollout.clone()))
}

impl From<Rollout> for RolloutDocument {
    fn from(rollout: Rollout) -> Self {
        let state = state_name(rollout.state());
        let service = rollout.service.unwrap_or_default();
        let plan = rollout.plan.unwrap_or_default();
        let started = rollout.started.unwrap_or_default();
        let evidence = rollout.evidence.unwrap_or_default();
        let calls = |side: RolloutCalls, success: Option<TrafficSuccess>| Calls {
            calls: side.calls,
            failures: side.failures,
            slow: side.slow,
            success: success.map(|success| Success {
                calls: success.calls,
                unsuccessful: success.unsuccessful,
            }),
        };
        let counts = evidence
            .bounds
            .into_iter()
            .chain(std::iter::repeat(RolloutCalls::default()));
        let bounds = plan.bounds.iter().zip(counts).map(|(bound, counts)| Bound {
            name: bound_name(bound),
            max_rate: bound.max_rate,
            calls: counts.calls,
            bad: counts.failures,
        });
        let warnings = rollout.warnings.into_iter().map(|warning| Warning {
            action: action_name(warning.action()),
            text: warning.text,
        });
        let events = rollout.events.into_iter().map(|event| Event {
            at_ms: event.at_ms,
            state: state_name(event.state()),
            percent: event.percent,
            reason: event.reason,
        });
        Self {
            namespace: service.namespace,
            service: service.name,
            number: rollout.number,
            state,
            step: rollout.step + 1,
            percent: rollout.percent,
            reason: rollout.reason,
            plan: Plan {
                route: plan.route,
                subset: plan.subset,
                steps: plan.steps,
                hold_ms: plan.hold_ms,
                min_calls: plan.min_calls,
                worse: plan.worse,
                slow_ms: (plan.slow_micros > 0).then_some(plan.slow_micros as f64 / 1e3),
                max_wait_ms: plan.max_wait_ms,
                slow_start_ms: plan.slow_start_ms,
                bounds: Vec::from_iter(plan.bounds.iter().map(|bound| PlanBound {
                    name: bound_name(bound),
                    max_rate: bound.max_rate,
                })),
            },
            evidence: Evidence {
                canary: calls(evidence.canary.unwrap_or_default(), evidence.canary_success),
                stable: calls(evidence.stable.unwrap_or_default(), evidence.stable_success),
                failure_score: evidence.failure_score,
                slow_score: evidence.slow_score,
                rollback_score: ROLLBACK_SCORE,
                outage_calls: evidence.outage_calls,
                bounds: bounds.collect(),
                checks: Vec::from_iter(evidence.checks.into_iter().map(|check| Check {
                    state: check_state_name(check.state()),
                    name: check.name,
                    detail: check.detail,
                })),
            },
            started: Start {
                at_ms: started.at_ms,
                user: started.user,
                by: started.by,
                why: started.why,
            },
            events: events.collect(),
            warnings: warnings.collect(),
        }
    }
}
