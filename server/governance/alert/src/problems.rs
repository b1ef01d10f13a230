//! Why calls to a service find no instance, or fewer than they should. Alerts, `quorate services`, `quorate doctor` and
//! the console all show these texts.

use quorate_proto::v1::{RouteGap, ServiceCapacity};
use serde::Serialize;
use utoipa::ToSchema;

/// Something that keeps calls from a service's instances.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[schema(as = ServiceProblem)]
pub struct Problem {
    /// Stable, unlike the texts: `no_callable_instance`, `route_without_instances`, `subset_without_instances` or
    /// `instances_lost`.
    pub code: &'static str,
    /// Whether calls find no instance because of it.
    pub outage: bool,
    /// The problem, with its cause.
    pub text: String,
    /// The next step.
    pub advice: &'static str,
}

const CHECK_INSTANCES: &str = "start instances, or see with 'quorate why' what happened to them";
const CHECK_ROUTES: &str = "start instances of the subset, check their weights and overrides, or change the route; 'quorate policy explain' shows where calls go";

/// A service's problems, the most serious first. `out_of_service` is the number of instances that overrides hide.
pub fn problems(capacity: &ServiceCapacity, out_of_service: u32) -> Vec<Problem> {
    let mut problems = Vec::new();
    let mut add = |code, outage, text, advice| {
        problems.push(Problem {
            code,
            outage,
            text,
            advice,
        })
    };
    let empty = capacity.gaps.iter().find(|gap| gap.callable == 0);
    let partial = capacity.gaps.iter().find(|gap| gap.callable > 0);
    if capacity.callable == 0 {
        let reasons = [
            (out_of_service, "out of service"),
            (capacity.not_up, "not up"),
            (capacity.no_weight, "with weight 0"),
            (capacity.ejected, "ejected"),
            (capacity.in_lane, "in a lane"),
            (capacity.unrouted, "that no route reaches"),
        ];
        let reasons = reasons.into_iter().filter(|(count, _)| *count > 0);
        let reasons = Vec::from_iter(reasons.map(|(count, why)| format!("{count} {why}")));
        let mut text = match reasons[..] {
            [] => "no instance is registered".to_owned(),
            _ => format!("no instance can take calls ({})", reasons.join(", ")),
        };
        let mut advice = CHECK_INSTANCES;
        if let Some(gap) = empty.filter(|_| capacity.unrouted > 0) {
            (text, advice) = (format!("{text}; {}", empty_route(gap)), CHECK_ROUTES);
        }
        add("no_callable_instance", true, text, advice);
    } else if let Some(gap) = empty {
        let text = empty_route(gap) + &more(gap);
        add("route_without_instances", true, text, CHECK_ROUTES);
    }
    if let Some(gap) = partial {
        let (route, subsets) = (&gap.route, gap.empty_subsets.join(" or "));
        let text =
            format!("route {route} has no instance in subset {subsets}, so others take its calls");
        add(
            "subset_without_instances",
            false,
            text + &more(gap),
            CHECK_ROUTES,
        );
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
        add("instances_lost", false, text, CHECK_INSTANCES);
    }
    problems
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
