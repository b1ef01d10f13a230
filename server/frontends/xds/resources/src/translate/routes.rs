//! RDS: a policy's routes, with their lanes, splits and fallbacks.
//!
//! Both clients fail the share of a cluster that has no endpoints, so a split lists only the subsets that have some.

use crate::cost::MAX_SERVICE_ROUTE_BYTES;
use prost::Message;
use std::collections::BTreeMap;

use quorate_balance::Algorithm;
use quorate_policy::{self as policy, CALLER_HEADER, CallSettings, Condition};

use super::groups::{Groups, MAX_LANES, Member, NO_LANE, fails_missing_lanes};
use super::{Context, endpoints, matching, retries};
use crate::name::Group;
use crate::proto::duration;
use crate::proto::route::route::Action;
use crate::proto::route::route_action::hash_policy::{Header, PolicySpecifier};
use crate::proto::route::route_action::{ClusterSpecifier, HashPolicy, MaxStreamDuration};
use crate::proto::route::weighted_cluster::{ClusterWeight, RandomValueSpecifier};
use crate::proto::route::{
    DirectResponseAction, HeaderMatcher, RetryPolicy, Route, RouteAction, RouteConfiguration,
    RouteMatch, WeightedCluster,
};
use crate::proxy::http;
use crate::{Dialect, Kind, Resource, responses};

/// The request header whose value `maglev` hashes.
pub const HASH_HEADER: &str = "quorate-hash";
/// The maximum number of routes that lanes add.
const MAX_LANE_ROUTES: usize = 4096;
/// The most bytes that a target adds to a route, beside the name of its service.
const TARGET_BYTES: usize = 320;
/// The most bytes that a byte of a lane's name adds to a route, in its pattern and in its cluster's name.
const LANE_EXPANSION: usize = 20;
/// The sum of a split's weights. Envoy takes a hash modulo the sum, so with a constant one, raising the first
/// target's share moves no key away from it.
const BUCKETS: u64 = 10_000;

/// The number of endpoints at each priority of each cluster.
type Sizes<'a> = BTreeMap<&'a Group, Vec<u32>>;

/// A route configuration that applies `routes` to every host.
#[must_use]
pub fn route_configuration(name: &str, routes: Vec<Route>) -> Resource {
    let configuration = RouteConfiguration {
        name: name.to_owned(),
        virtual_hosts: vec![http::any_host(name, routes)],
        ..RouteConfiguration::default()
    };
    Resource::new(Kind::Routes, name, &configuration)
}

/// The policy's routes that can match this client's calls. They do not depend on the instances.
pub(super) struct Rules<'a> {
    context: &'a Context<'a>,
    rules: Vec<Rule<'a>>,
    /// An estimate of one route for each rule. Beyond the limit, `rules` is incomplete.
    bytes: usize,
}

/// One path of a route, for the calls that have the same retry policy.
struct Rule<'a> {
    /// `None` for the calls that match no route.
    route: Option<&'a policy::Route>,
    matcher: RouteMatch,
    retry_policy: Option<RetryPolicy>,
    hedges: bool,
}

impl<'a> Rules<'a> {
    pub(super) fn new(context: &'a Context<'a>) -> Self {
        let mut rules = Self {
            context,
            rules: Vec::new(),
            bytes: 0,
        };
        let caller = context.profile.caller.as_deref();
        for route in &context.policy.routes {
            let condition = &route.condition;
            if condition.matches_caller(caller) {
                rules.add(Some(route), condition);
                if condition.methods.is_empty()
                    && condition.paths.is_empty()
                    && condition.values.is_empty()
                {
                    return rules;
                }
            }
        }
        rules.add(None, &Condition::default());
        rules
    }

    fn add(&mut self, route: Option<&'a policy::Route>, condition: &Condition) {
        let dialect = self.context.profile.dialect;
        let Some(headers) = matching::headers(condition, dialect) else {
            return;
        };
        let call = self.call(route);
        let any = retries::policy(call, route.is_some_and(retries::is_declared_safe), dialect);
        let idempotent = retries::policy(call, true, dialect);
        let mut variants = Vec::new();
        let only = |methods: &[&str]| {
            [headers.as_slice(), &[matching::one_of(":method", methods)]].concat()
        };
        if dialect == Dialect::Envoy && retries::hedges(call, idempotent.as_ref()) {
            variants.push((only(&policy::READ_METHODS), idempotent.clone(), true));
        }
        if dialect == Dialect::Envoy && idempotent != any {
            variants.push((only(&retries::IDEMPOTENT), idempotent, false));
        }
        variants.push((headers, any, false));
        let Context {
            service, profile, ..
        } = self.context;
        let target = TARGET_BYTES + service.namespace().len() + service.name().len();
        let action = size_of::<Route>()
            + profile.caller.as_ref().map_or(0, String::len)
            + target * route.map_or(1, |route| route.to.len().max(1));
        let variant_bytes = variants.iter().map(|(headers, retry_policy, _)| {
            let conditions = headers
                .iter()
                .map(|one| size_of::<HeaderMatcher>() + one.encoded_len());
            action
                + conditions.sum::<usize>()
                + retry_policy.as_ref().map_or(0, Message::encoded_len)
        });
        let variant_bytes: usize = variant_bytes.sum();
        for path in matching::paths(condition, dialect) {
            self.bytes += variant_bytes + variants.len() * path.encoded_len();
            if self.is_too_costly() {
                return;
            }
            let rules = variants.iter().map(|(headers, retry_policy, hedges)| Rule {
                route,
                matcher: RouteMatch {
                    path_specifier: Some(path.clone()),
                    headers: headers.clone(),
                },
                retry_policy: retry_policy.clone(),
                hedges: *hedges,
            });
            self.rules.extend(rules);
        }
    }

    fn call(&self, route: Option<&'a policy::Route>) -> &'a CallSettings {
        route.map_or(&self.context.policy.call, |route| &route.call)
    }

    pub(super) fn is_too_costly(&self) -> bool {
        self.bytes > MAX_SERVICE_ROUTE_BYTES
    }

    /// How many of these lanes, from the first on, have room for their copies of the routes.
    pub(super) fn max_lanes<'l>(&self, lanes: impl Iterator<Item = &'l str>) -> usize {
        let mut bytes = self.bytes;
        let lanes = lanes.take(MAX_LANES.min(MAX_LANE_ROUTES / self.rules.len()));
        let fitting = lanes.take_while(|lane| {
            bytes += self.bytes + self.rules.len() * LANE_EXPANSION * lane.len();
            bytes <= MAX_SERVICE_ROUTE_BYTES
        });
        fitting.count()
    }

    /// The routes of each lane, and then those of the calls without one.
    pub(super) fn routes(&self, groups: &Groups<'_>) -> Vec<Route> {
        let sizes = groups.iter();
        let sizes = &sizes
            .map(|(group, members)| (group, endpoints::priority_sizes(members)))
            .collect();
        let mut routes = Vec::new();
        for group in groups.keys().filter(|group| **group != NO_LANE) {
            if let Group::Lane(lane) = group {
                let (lane, to) = (matching::lane(Some(lane)), [(group.clone(), 1)]);
                routes.extend(
                    self.rules
                        .iter()
                        .map(|it| self.route(it, Some(&lane), &to, sizes)),
                );
            }
        }
        if fails_missing_lanes(self.context) {
            routes.push(self.missing_lane());
        }
        let route = |rule| self.route(rule, None, &self.targets(rule.route, groups), sizes);
        routes.extend(self.rules.iter().map(route));
        routes
    }

    /// The targets that have instances, or else the route's `else`. If that has none either, the calls fail.
    fn targets(&self, route: Option<&policy::Route>, groups: &Groups<'_>) -> Vec<(Group, u32)> {
        let subset = |at: usize| {
            let subset = self.context.policy.subsets[at].name.to_string();
            let own = route.map(|route| Group::RouteSubset {
                route: route.name.to_string(),
                subset: subset.clone(),
            });
            (own.filter(|own| groups.contains_key(own))).unwrap_or(Group::Subset(subset))
        };
        let to = route.iter().flat_map(|route| &route.to);
        let to = to.filter(|target| target.weight > 0);
        let mut targets: Vec<_> = to.map(|it| (subset(it.subset), it.weight)).collect();
        if targets.is_empty() {
            targets.push((Group::Base, 1));
        }
        let is_up = |(group, _): &(Group, u32)| groups[group].iter().any(Member::is_up);
        if targets.iter().any(is_up) {
            targets.retain(is_up);
            return targets;
        }
        let otherwise = route.and_then(|route| Some((subset(route.otherwise?), 1)));
        otherwise.filter(is_up).map_or(targets, |it| vec![it])
    }

    fn route(
        &self,
        rule: &Rule<'a>,
        lane: Option<&HeaderMatcher>,
        to: &[(Group, u32)],
        sizes: &Sizes<'_>,
    ) -> Route {
        let profile = self.context.profile;
        let timeout = self.call(rule.route).timeout;
        let hash_policy = self.hash_policy(rule.route);
        let mut action = RouteAction {
            cluster_specifier: Some(self.split(to, !hash_policy.is_empty())),
            retry_policy: rule.retry_policy.clone(),
            hash_policy,
            ..RouteAction::default()
        };
        let (mut request_headers_to_add, mut response_headers_to_remove) = (Vec::new(), Vec::new());
        if profile.dialect == Dialect::Envoy {
            // 0 disables Envoy's default of 15 s.
            action.timeout = Some(duration(timeout.unwrap_or_default()));
            // Envoy reads the value as a format string.
            let caller = profile.caller.as_ref().map(|it| it.replace('%', "%%"));
            request_headers_to_add.extend(caller.map(|it| http::header(CALLER_HEADER, it)));
            response_headers_to_remove.push(responses::METRICS_HEADER.to_owned());
            let sizes: Vec<_> = to.iter().map(|(group, _)| &*sizes[group]).collect();
            action.hedge_policy = rule.hedges.then_some(retries::HEDGE);
            fit_retries(&mut action, &sizes);
        } else {
            action.max_stream_duration = timeout.map(|timeout| MaxStreamDuration {
                max_stream_duration: Some(duration(timeout)),
            });
        }
        let mut matcher = rule.matcher.clone();
        matcher.headers.extend(lane.cloned());
        Route {
            name: rule.route.map(|it| it.name.to_string()).unwrap_or_default(),
            r#match: Some(matcher),
            action: Some(Action::Route(action)),
            request_headers_to_add,
            response_headers_to_remove,
            ..Route::default()
        }
    }

    /// The first of these headers that a request has decides both its subset and, with `maglev`, its instance.
    fn hash_policy(&self, route: Option<&policy::Route>) -> Vec<HashPolicy> {
        let dialect = self.context.profile.dialect;
        let sticky = route.and_then(|route| route.sticky.as_ref());
        let sticky = sticky.filter(|_| dialect == Dialect::Envoy);
        let sticky = sticky.and_then(|key| matching::header_name(key, dialect));
        let is_maglev = self.context.balancer.algorithm == Algorithm::Maglev;
        let key = self.context.policy.hash.as_ref();
        let key = key.and_then(|key| matching::header_name(key, dialect));
        let hash = ([HASH_HEADER.to_owned()].into_iter().chain(key)).filter(|_| is_maglev);
        let policy = |header_name| HashPolicy {
            policy_specifier: Some(PolicySpecifier::Header(Header { header_name })),
            terminal: true,
        };
        sticky.into_iter().chain(hash).map(policy).collect()
    }

    fn split(&self, to: &[(Group, u32)], by_hash: bool) -> ClusterSpecifier {
        if let [(group, _)] = to {
            return ClusterSpecifier::Cluster(self.context.cluster_name(group));
        }
        let total: u64 = to.iter().map(|&(_, weight)| u64::from(weight)).sum();
        let (mut sum, mut end) = (0, 0);
        // Each target gets at least one bucket, however small its weight.
        let clusters = to.iter().zip((0..to.len() as u64).rev());
        let clusters = clusters.map(|((group, weight), later)| {
            let start = end;
            sum += u64::from(*weight);
            end = (sum * BUCKETS / total).max(start + 1).min(BUCKETS - later);
            ClusterWeight {
                name: self.context.cluster_name(group),
                weight: Some((end - start) as u32),
                request_headers_to_add: Vec::new(),
            }
        });
        ClusterSpecifier::WeightedClusters(WeightedCluster {
            clusters: clusters.collect(),
            random_value_specifier: by_hash.then_some(RandomValueSpecifier::UseHashPolicy(true)),
        })
    }

    /// Fails the calls that have a lane, after the routes of those that exist.
    fn missing_lane(&self) -> Route {
        let dialect = self.context.profile.dialect;
        let action = match dialect {
            Dialect::Envoy => Action::DirectResponse(DirectResponseAction {
                status: 503,
                ..DirectResponseAction::default()
            }),
            Dialect::Grpc => Action::Route(RouteAction {
                cluster_specifier: Some(self.split(&[(NO_LANE, 1)], false)),
                ..RouteAction::default()
            }),
        };
        Route {
            r#match: Some(RouteMatch {
                path_specifier: matching::paths(&Condition::default(), dialect).pop(),
                headers: vec![matching::lane(None)],
            }),
            action: Some(action),
            ..Route::default()
        }
    }
}

/// Fails every call. Node's client rejects a direct response, so gRPC's calls go to the empty cluster [`NO_LANE`].
pub(super) fn fail_all(context: &Context<'_>, cause: &str) -> Route {
    match context.profile.dialect {
        Dialect::Envoy => http::unavailable(&format!("{cause}\n")),
        Dialect::Grpc => http::catch_all(Action::Route(RouteAction {
            cluster_specifier: Some(ClusterSpecifier::Cluster(context.cluster_name(&NO_LANE))),
            ..RouteAction::default()
        })),
    }
}

/// A retry policy belongs to the whole route, so the smaller clusters of a split lower it with a header.
fn fit_retries(action: &mut RouteAction, sizes: &[&[u32]]) {
    let Some(policy) = &mut action.retry_policy else {
        return;
    };
    let retries = retries::fit(policy, sizes);
    if let Some(ClusterSpecifier::WeightedClusters(split)) = &mut action.cluster_specifier {
        let clusters = split.clusters.iter_mut().zip(retries);
        for (cluster, retries) in clusters.filter(|(_, it)| Some(*it) < policy.num_retries) {
            let header = http::header(retries::MAX_RETRIES_HEADER, retries.to_string());
            cluster.request_headers_to_add.push(header);
        }
    }
}
