//! The route that a cluster's calls took.
//!
//! A load report counts calls by cluster, and a rollout judges the calls of one route. So a subset that several routes
//! name gets one cluster for each of them.

use quorate_policy::{Policy, Route};

use crate::Dialect;
use crate::name::Group;

/// The maximum number of clusters that belong to one route each. Each repeats the endpoints of its subset.
pub const MAX_ROUTE_CLUSTERS: usize = 64;

/// The indices of the subsets that a route can send calls to, whatever its weights are now.
fn subsets(route: &Route) -> impl Iterator<Item = usize> {
    let targets = route.to.iter().map(|target| target.subset);
    let otherwise = route
        .otherwise
        .filter(|it| !targets.clone().any(|to| to == *it));
    targets.chain(otherwise)
}

fn routes_to(policy: &Policy, subset: usize) -> impl Iterator<Item = &Route> {
    let routes = policy.routes.iter();
    routes.filter(move |route| subsets(route).any(|other| other == subset))
}

/// Each route with each subset that it shares. The first [`MAX_ROUTE_CLUSTERS`] get a cluster, so the route of the
/// rollout plan comes first, and then the other splits.
pub(crate) fn shared_subsets(policy: &Policy) -> Vec<(&Route, usize)> {
    let is_shared = |subset| routes_to(policy, subset).nth(1).is_some();
    let is_shared: Vec<_> = (0..policy.subsets.len()).map(is_shared).collect();
    let pairs = (policy.routes.iter()).flat_map(|route| subsets(route).map(move |it| (route, it)));
    let mut pairs: Vec<_> = pairs.filter(|(_, subset)| is_shared[*subset]).collect();
    let planned = policy.rollout.as_ref().map(|plan| plan.route.as_str());
    pairs.sort_by_key(|(route, _)| (planned != Some(&route.name), route.to.len() < 2));
    pairs
}

/// The route and the subset of a cluster's calls. Either is empty if there is none, or if it is unknown.
#[must_use]
pub fn route_and_subset<'a>(policy: &'a Policy, group: &'a Group) -> (&'a str, &'a str) {
    match group {
        Group::Base | Group::Lane(_) => ("", ""),
        Group::RouteSubset { route, subset } => (route, subset),
        Group::Subset(subset) => {
            let index = policy.subsets.iter().position(|it| *it.name == **subset);
            let mut routes = index.into_iter().flat_map(|it| routes_to(policy, it));
            match (routes.next(), routes.next()) {
                (Some(only), None) => (&only.name, subset),
                _ => ("", subset),
            }
        }
    }
}

/// Whether a client's errors may include refusals of its caller, of one key or by a fleet limit. gRPC reports every status
/// but `OK` as an error, and not every provider marks a rejection with a metric.
#[must_use]
pub fn hides_refusals(policy: &Policy, dialect: Dialect, caller: Option<&str>) -> bool {
    let is_denied =
        !policy.callers.audit && (policy.callers.verified || !policy.callers.permits(caller));
    let mut limits = policy.limits.iter();
    dialect == Dialect::Grpc
        && (is_denied
            || limits.any(|it| !it.shows_overload() && it.condition.matches_caller(caller)))
}
