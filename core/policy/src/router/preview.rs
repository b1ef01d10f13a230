//! Where calls would go, for `policy explain` and `--dry-run`: the pick's own decision, run once for each bucket.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_balance::{BalancerConfig, Moment, PickContext, Pool};
use quorate_types::{Instance, ServiceKey};

use super::decision::{Decision, Draw, Lane, Request};
use super::steps::{self, Step};
use super::table::{BUCKETS, Route};
use super::zones::Mode;
use super::{CallRules, Fallback, Inputs, Origin, RoutedBalancer, update};
use crate::{Call, Policy};

/// 2³² times the fractional parts of the golden ratio and of √2. Their multiples spread evenly and independently.
const SPILL_STEP: u32 = 0x9E37_79B9;
const ZONE_STEP: u32 = 0x6A09_E667;

/// The router of a caller that has seen no failures yet.
#[derive(Debug)]
pub struct Preview {
    policy: Policy,
    caller: Option<String>,
    zone: Option<String>,
    balancer: RoutedBalancer<()>,
}

/// The routing decisions for one call.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Explanation {
    /// Each decision, in order.
    pub steps: Vec<Step>,
    /// The route that matches.
    pub route: Option<String>,
    /// The call's timeouts and retries.
    pub rules: CallRules,
    /// Where it can end up; empty if it fails with `no_endpoints`.
    pub destinations: Vec<Destination>,
}

/// Instances that a call can end up at.
#[derive(Clone, Debug, PartialEq)]
pub struct Destination {
    /// The instances' subset.
    pub subset: Option<String>,
    /// The instances' lane.
    pub lane: Option<String>,
    /// Why the call left its target.
    pub fallback: Option<Fallback>,
    /// The probability, from 0 to 1.
    pub share: f64,
    /// The instances' ids.
    pub instances: Vec<String>,
}

/// How a route divides calls that have no lane.
#[derive(Clone, Debug, PartialEq)]
pub struct RouteShares {
    /// `None` for the calls that match no route.
    pub route: Option<String>,
    /// The share of each subset, from 0 to 1; empty if the calls fail with `no_endpoints`.
    pub shares: Vec<(Option<String>, f64)>,
    /// The targets that have a weight but no available instance.
    pub empty_subsets: Vec<String>,
}

impl Preview {
    /// `instances` includes those that take no calls; `ejected` has the ids that are ejected for the whole fleet.
    #[must_use]
    pub fn new(
        service: &ServiceKey,
        policy: &Policy,
        origin: Origin<'_>,
        instances: &[Instance],
        ejected: &[String],
    ) -> Self {
        let balancer = RoutedBalancer::with_routes(BalancerConfig::default(), None);
        let instances: Vec<_> = instances.iter().cloned().map(Arc::new).collect();
        let inputs = Inputs {
            service,
            instances: &instances,
            policy: Some(policy),
            origin,
        };
        update(&balancer, inputs, |_, _| (), Moment::default());
        balancer.eject(ejected, Moment::from_millis(1), Moment::default());
        Self {
            policy: policy.clone(),
            caller: origin.caller.map(str::to_owned),
            zone: origin.zone.map(str::to_owned),
            balancer,
        }
    }

    /// Explains how one call is routed, step by step.
    #[must_use]
    pub fn explain(&self, call: &Call<'_>) -> Explanation {
        let routed = self.balancer.routed();
        let Some(table) = routed.routes() else {
            return Explanation::default();
        };
        let (route, groups) = (table.route(call), routed.groups());
        let swept = sweep(route, groups, table.lane(call), table.sticky(route, call));
        let destinations = swept.into_iter().map(|(decision, share)| {
            let (facts, zone) = (&decision.leaf.facts, decision.zone);
            let ids = groups[zone.group].candidates(zone.rule);
            Destination {
                subset: facts.subset().map(str::to_owned),
                lane: facts.lane().map(str::to_owned),
                fallback: decision.fallback,
                share,
                instances: ids.map(str::to_owned).collect(),
            }
        });
        let destinations: Vec<_> = destinations.collect();
        let way = steps::Way {
            policy: &self.policy,
            origin: Origin {
                caller: self.caller.as_deref(),
                zone: self.zone.as_deref(),
            },
            call,
            table,
            route,
            empty_subsets: &empty_subsets(route, groups),
            destinations: &destinations,
        };
        Explanation {
            steps: way.steps(),
            route: route.name.as_deref().map(str::to_owned),
            rules: route.rules,
            destinations,
        }
    }

    /// The shares of each route that this caller can reach, in order.
    #[must_use]
    pub fn routes(&self) -> Vec<RouteShares> {
        let routed = self.balancer.routed();
        let tables = routed.routes().iter();
        let routes = tables.flat_map(|table| table.routes.iter().chain([&table.last]));
        let shares = routes.map(|route| {
            let mut shares: Vec<(Option<String>, f64)> = Vec::new();
            for (decision, share) in sweep(route, routed.groups(), None, None) {
                let subset = decision.leaf.facts.subset().map(str::to_owned);
                match shares.iter_mut().find(|(known, _)| *known == subset) {
                    Some((_, sum)) => *sum += share,
                    None => shares.push((subset, share)),
                }
            }
            RouteShares {
                route: route.name.as_deref().map(str::to_owned),
                shares,
                empty_subsets: empty_subsets(route, routed.groups()),
            }
        });
        shares.collect()
    }
}

/// The distinct decisions for a call, with their probabilities.
fn sweep<'a, P>(
    route: &'a Route<()>,
    groups: &[Pool<P>],
    lane: Option<Lane>,
    sticky: Option<u64>,
) -> Vec<(Decision<'a, ()>, f64)> {
    let context = &PickContext::at(Moment::default());
    let mut counts = BTreeMap::new();
    for bucket in 0..BUCKETS {
        let spill = bucket.wrapping_mul(SPILL_STEP);
        let zone = bucket.wrapping_mul(ZONE_STEP);
        let draw = sticky.map_or(
            Draw {
                bucket,
                spill,
                zone,
            },
            |key| Draw::new(key, zone),
        );
        let request = Request {
            groups,
            context,
            lane,
            draw,
        };
        if let Some(decision) = route.decide(&request, Mode::Closed) {
            let key = (decision.zone.group, decision.fallback);
            counts.entry(key).or_insert((decision, 0)).1 += 1;
        }
    }
    let share = |(decision, count): (_, u32)| (decision, f64::from(count) / f64::from(BUCKETS));
    counts.into_values().map(share).collect()
}

fn empty_subsets<P>(route: &Route<()>, groups: &[Pool<P>]) -> Vec<String> {
    let leaves = route.targets.iter().map(|target| &target.leaf);
    let empty = leaves.filter(|leaf| groups[leaf.place.whole.group].available(&[]) == 0);
    empty
        .filter_map(|leaf| Some(leaf.facts.subset()?.to_owned()))
        .collect()
}
