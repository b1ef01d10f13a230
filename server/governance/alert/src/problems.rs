//! A problem of a service or a job, and why calls to a service find no instance, or fewer than they should.

use std::borrow::Cow;

use quorate_proto::v1::{RouteGap, ServiceCapacity};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A problem of a service, a queue, a scheduled job or a partition group.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, ToSchema)]
#[schema(as = ServiceProblem)]
pub struct Problem {
    /// Stable, unlike the texts, such as `no_callable_instance` or `dead_letters`.
    pub code: Cow<'static, str>,
    /// Whether calls find no instance, most calls fail, or a job's work is not done. Otherwise it is a warning.
    pub outage: bool,
    /// The problem, with its cause.
    pub text: String,
    /// The next step.
    pub advice: Cow<'static, str>,
    /// The ID of the instance that has it, if it is one instance's.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub instance: Option<String>,
}

impl Problem {
    /// A problem that is no outage.
    pub fn warning(code: &'static str, text: String, advice: &'static str) -> Self {
        Self {
            code: code.into(),
            outage: false,
            text,
            advice: advice.into(),
            instance: None,
        }
    }

    /// A problem that stops calls or work.
    pub fn outage(code: &'static str, text: String, advice: &'static str) -> Self {
        Self {
            outage: true,
            ..Self::warning(code, text, advice)
        }
    }
}

const CHECK_INSTANCES: &str =
    "start instances, or see in the service's timeline what happened to them ('quorate why')";
const CHECK_STATES: &str = "wait for instances that start or drain, and see in the service's timeline what happened to the others ('quorate why')";
const CHECK_ROUTES: &str = "start instances of the subset, check their weights and overrides, or change the route ('quorate policy explain' shows where calls go)";

/// A service's problems, the most serious first. `out_of_service` is the number of instances that overrides hide.
pub fn problems(capacity: &ServiceCapacity, out_of_service: u32) -> Vec<Problem> {
    let mut problems = Vec::new();
    let empty = capacity.gaps.iter().find(|gap| gap.callable == 0);
    let partial = capacity.gaps.iter().find(|gap| gap.callable > 0);
    if capacity.callable == 0 {
        let reasons = counted(&[
            (out_of_service, "out of service"),
            (capacity.not_up, "not up"),
            (capacity.no_weight, "with weight 0"),
            (capacity.ejected, "ejected"),
            (capacity.in_lane, "in a lane"),
            (capacity.unrouted, "that no route reaches"),
        ]);
        let mut text = match &*reasons {
            "" => "no instance is registered".to_owned(),
            _ => format!("no instance can take calls ({reasons})"),
        };
        let mut advice = CHECK_INSTANCES;
        if let Some(gap) = empty.filter(|_| capacity.unrouted > 0) {
            (text, advice) = (format!("{text}; {}", empty_route(gap)), CHECK_ROUTES);
        }
        problems.push(Problem::outage("no_callable_instance", text, advice));
    } else if let Some(gap) = empty {
        let text = empty_route(gap) + &more(gap);
        problems.push(Problem::outage(
            "route_without_instances",
            text,
            CHECK_ROUTES,
        ));
    }
    if let Some(gap) = partial {
        let (route, subsets) = (&gap.route, gap.empty_subsets.join(" or "));
        let text =
            format!("route {route} has no instance in subset {subsets}, so others take its calls");
        let text = text + &more(gap);
        problems.push(Problem::warning(
            "subset_without_instances",
            text,
            CHECK_ROUTES,
        ));
    }
    if !capacity.lost.is_empty() {
        let count: u64 = capacity.lost.iter().map(|one| u64::from(one.count)).sum();
        let noun = if count == 1 { "instance" } else { "instances" };
        let zones = capacity.lost.iter().filter(|one| !one.zone.is_empty());
        let zones = Vec::from_iter(zones.map(|one| format!("{} in zone {}", one.count, one.zone)));
        let zones = if zones.is_empty() {
            String::new()
        } else {
            format!(" ({})", zones.join(", "))
        };
        let text = format!("recently lost {count} {noun} to missed heartbeats{zones}");
        problems.push(Problem::warning("instances_lost", text, CHECK_INSTANCES));
    }
    let unwell = counted(&[(capacity.not_up, "not up"), (capacity.ejected, "ejected")]);
    if capacity.callable > 0 && !unwell.is_empty() {
        let text = format!("some instances take no calls ({unwell})");
        problems.push(Problem::warning("instances_not_up", text, CHECK_STATES));
    }
    problems
}

/// Such as `2 not up, 1 ejected`.
fn counted(reasons: &[(u32, &str)]) -> String {
    let reasons = reasons.iter().filter(|(count, _)| *count > 0);
    Vec::from_iter(reasons.map(|(count, why)| format!("{count} {why}"))).join(", ")
}

fn empty_route(gap: &RouteGap) -> String {
    match (&*gap.route, gap.empty_subsets.join(" or ")) {
        ("", _) => "calls that match no route have no instance".to_owned(),
        (route, subsets) if subsets.is_empty() => format!("route {route} has no instance"),
        (route, subsets) => format!("route {route} has no instance in subset {subsets}"),
    }
}

fn more(gap: &RouteGap) -> String {
    match gap.similar {
        0 => String::new(),
        1 => " (and 1 more route)".to_owned(),
        others => format!(" (and {others} more routes)"),
    }
}
