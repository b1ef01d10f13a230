//! The pick under a policy: route, lane, split, zone, balancer.
//!
//! [`update`] compiles a policy for one caller and one set of instances into a [`Table`], and stores it in the balancer
//! together with the groups of endpoints that it refers to. [`pick`] reads both with one atomic load, and neither
//! allocates nor locks. [`Preview`] runs the same decision for `policy explain` and `--dry-run`.
//!
//! | module | its job |
//! |---|---|
//! | `backlog` | the changes of a large service that the balancer's tables do not have yet |
//! | `membership` | the subsets and the lane of an instance |
//! | `table` | the compiled policy |
//! | `decision` | route, lane and split, and the fallbacks from an empty subset |
//! | `zones`, `regions` | failover between zones and regions within one subset |
//! | `facts`, `rules` | the result: names, timeouts and the retry decision |
//! | `preview`, `steps` | shares and explanations for operators |
//! | `capacity` | the instances that can take calls, for alerts, rollouts and operators |

mod backlog;
mod capacity;
mod decision;
mod facts;
mod membership;
mod preview;
pub mod regions;
mod rules;
mod steps;
mod table;
#[cfg(test)]
mod tests;
mod zones;

use std::sync::Arc;

use fastrand::Rng;
use quorate_balance::{
    Balancer, BalancerConfig, Endpoint, EndpointSpec, Group, Moment, PanicRule, PickContext,
    Picked, Routed,
};
use quorate_types::{Instance, InstanceStatus, ServiceKey, worker};

use self::decision::{Draw, Request};
use self::table::{Leaf, Route};
use self::zones::Mode;
use crate::{Call, Policy};

pub use backlog::Backlog;
pub use capacity::{Availability, Capacity, RouteCapacity};
pub use facts::{Fallback, RouteFacts};
pub use membership::stratum;
pub use preview::{Destination, Explanation, Preview, RouteShares};
pub use rules::CallRules;
pub use steps::Step;
pub use table::Table;

/// A balancer that holds a service's compiled policy, if it has one. `T` is the user's tag for a route and subset.
pub type RoutedBalancer<T> = Balancer<Arc<Instance>, Option<Arc<Table<T>>>>;

/// The program that makes the calls.
#[derive(Clone, Copy, Debug, Default)]
pub struct Origin<'a> {
    /// The caller's service, as `namespace/name`.
    pub caller: Option<&'a str>,
    /// The caller's zone.
    pub zone: Option<&'a str>,
}

/// Everything that picks from a service depend on, apart from the health of its instances.
#[derive(Clone, Copy, Debug)]
pub struct Inputs<'a> {
    /// The called service.
    pub service: &'a ServiceKey,
    /// The service's instances, including those that take no calls.
    pub instances: &'a [Arc<Instance>],
    /// The service's policy.
    pub policy: Option<&'a Policy>,
    /// The caller.
    pub origin: Origin<'a>,
}

/// Replaces the balancer's instances, settings and routes in one step. `tag` gets the names of a route and a subset,
/// either of which can be empty; picks return its result.
pub fn update<T: Copy>(
    balancer: &RoutedBalancer<T>,
    inputs: Inputs<'_>,
    tag: impl Fn(&str, &str) -> T,
    now: Moment,
) {
    let endpoints = worker::endpoints(inputs.instances)
        .iter()
        .filter_map(spec)
        .collect();
    let config = inputs.config(balancer.config());
    balancer.update_routed(endpoints, config, now, |up| inputs.compile(up, tag));
}

/// `None` if the instance takes no calls.
fn spec(instance: &Arc<Instance>) -> Option<EndpointSpec<Arc<Instance>>> {
    let (id, address) = (instance.endpoint_id(), instance.address.as_str());
    regions::is_endpoint(instance)
        .then(|| EndpointSpec::new(id, address, instance.weight, Arc::clone(instance)))
}

fn is_remote(instance: &Instance) -> bool {
    regions::priority(instance, Some(0)) != Some(0)
}

impl Inputs<'_> {
    /// The program's settings under the policy.
    fn config(&self, own: &BalancerConfig) -> BalancerConfig {
        match self.policy {
            Some(policy) => policy.balancer.apply(own),
            None => own.clone(),
        }
    }

    fn compile<T: Copy>(
        &self,
        up: &[&Endpoint<Arc<Instance>>],
        tag: impl Fn(&str, &str) -> T,
    ) -> (Option<Arc<Table<T>>>, Vec<Group>) {
        let has_regions = || up.iter().any(|one| is_remote(&one.payload));
        let default = (self.policy.is_none() && has_regions()).then(Policy::default);
        let Some(policy) = self.policy.or(default.as_ref()) else {
            return (None, Vec::new());
        };
        let up = up.iter().map(|endpoint| &*endpoint.payload);
        let has_down = self
            .instances
            .iter()
            .any(|one| one.status == InstanceStatus::Down);
        let all = worker::endpoints(if has_down { self.instances } else { &[] });
        let down = (all.iter().map(Arc::as_ref))
            .filter(|instance| instance.status == InstanceStatus::Down && instance.weight > 0);
        let instances: Vec<&Instance> = up.chain(down).collect();
        let (table, groups) = Table::compile(self.service, policy, self.origin, &instances, tag);
        (Some(Arc::new(table)), groups)
    }
}

/// An endpoint, and how the policy led to it.
#[derive(Debug)]
pub struct RoutedPick<T> {
    /// The balancer's pick.
    pub picked: Picked<Arc<Instance>>,
    /// The route and subset, with their tag; `None` without a policy.
    pub route: Option<(Arc<RouteFacts>, T)>,
    /// Why the call left its target.
    pub fallback: Option<Fallback>,
}

/// No endpoint can take the call.
#[derive(Debug)]
pub struct Unrouted<T> {
    /// The tag of the call's route, and a description of what is empty; `None` without a policy.
    pub route: Option<(T, String)>,
}

/// Picks an endpoint for a call.
///
/// # Errors
/// [`Unrouted`] if the call's lane or targets have no instance. Bad health alone never causes it.
#[inline(always)]
pub fn pick<T: Copy>(
    balancer: &RoutedBalancer<T>,
    call: &Call<'_>,
    context: &PickContext<'_>,
    rng: &mut Rng,
) -> Result<RoutedPick<T>, Unrouted<T>> {
    let routed = balancer.routed();
    let Some(table) = routed.routes() else {
        let picked = routed.pick(routed.all(), PanicRule::Allowed, context, rng);
        return Ok(RoutedPick {
            picked: picked.ok_or(Unrouted { route: None })?,
            route: None,
            fallback: None,
        });
    };
    let keyed = table.keyed(call, context);
    let context = keyed.as_ref().unwrap_or(context);
    let route = table.route(call);
    let lane = table.lane(call);
    let split = table.split(route, call, context.hash, rng);
    // Most calls need only the split.
    if lane.is_none()
        && context.exclude.is_empty()
        && let Some(target) = route.target_of(Draw::new(split, 0).bucket)
        && let Some(pool) = target.leaf.place.only_pool(routed.groups())
        && let Some(picked) = routed.pick(pool, PanicRule::Allowed, context, rng)
    {
        return Ok(target.leaf.picked(picked, None));
    }
    let request = Request {
        groups: routed.groups(),
        context,
        lane,
        draw: table.draw(split, context.hash, rng),
    };
    decide_and_pick(&routed, route, &request, rng).ok_or_else(|| Unrouted {
        route: Some((route.tag, steps::nothing(table, route, call))),
    })
}

/// The hash of a call's key: the caller's own, or else the one that the policy names.
pub fn key<T: Copy>(
    balancer: &RoutedBalancer<T>,
    call: &Call<'_>,
    context: &PickContext<'_>,
) -> Option<u64> {
    let routed = balancer.routed();
    (context.hash).or_else(|| routed.routes().as_ref()?.keyed(call, context)?.hash)
}

/// Picks the endpoint with this id. The call has its route's timeouts and retries, but no subset, lane or zone.
pub fn pick_only<T: Copy>(
    balancer: &RoutedBalancer<T>,
    call: &Call<'_>,
    context: &PickContext<'_>,
    id: &str,
) -> Option<RoutedPick<T>> {
    let routed = balancer.routed();
    let route = routed.routes().as_ref().map(|table| table.route(call));
    Some(RoutedPick {
        picked: routed.pick_only(id, context)?,
        route: route.map(|route| (Arc::clone(&route.facts), route.tag)),
        fallback: None,
    })
}

#[inline(never)]
fn decide_and_pick<T: Copy>(
    routed: &Routed<'_, Arc<Instance>, Option<Arc<Table<T>>>>,
    route: &Route<T>,
    request: &Request<'_, Arc<Instance>>,
    rng: &mut Rng,
) -> Option<RoutedPick<T>> {
    // A second round is needed only if another thread took the probe or shut the last endpoint in the meantime.
    for mode in [Mode::Probing, Mode::Closed] {
        let decision = route.decide(request, mode)?;
        let rule = match mode {
            Mode::Probing => decision.zone.rule,
            _ => PanicRule::Allowed,
        };
        let pool = &request.groups[decision.zone.group];
        if let Some(picked) = routed.pick(pool, rule, request.context, rng) {
            return Some(decision.leaf.picked(picked, decision.fallback));
        }
    }
    None
}

impl<T: Copy> Leaf<T> {
    #[inline]
    fn picked(&self, picked: Picked<Arc<Instance>>, fallback: Option<Fallback>) -> RoutedPick<T> {
        RoutedPick {
            picked,
            route: Some((Arc::clone(&self.facts), self.tag)),
            fallback,
        }
    }
}
