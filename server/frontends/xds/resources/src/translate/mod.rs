//! Translates one service's instances and policy into xDS resources for one kind of client.
//!
//! An SDK decides at each pick. An xDS client cannot, so conditions on the caller, its zone and empty subsets are
//! resolved here. Equal input gives equal bytes.
//!
//! | Module | Job |
//! |---|---|
//! | `groups` | the instances of each subset and lane |
//! | `endpoints`, `cluster` | EDS: weights and zones; CDS: balancing and ejection |
//! | `routes`, `matching`, `retries` | RDS: lanes and splits; conditions; retry policies |
//! | `listener` | gRPC's LDS |

pub(crate) mod cluster;
pub(crate) mod endpoints;
mod groups;
mod listener;
pub(crate) mod matching;
pub(crate) mod retries;
mod routes;

use quorate_balance::BalancerConfig;
use quorate_policy::Policy;
use quorate_types::{Instance, ServiceKey};

use crate::name::{ClusterName, Group};
use crate::proto::cluster::Cluster;
use crate::proto::endpoint::ClusterLoadAssignment;
use crate::proto::route::Route;
use crate::{Dialect, Profile};

pub use groups::MAX_LANES;
pub use listener::api_listener;
pub use routes::{HASH_HEADER, route_configuration};

/// A service as one kind of client gets it.
#[derive(Clone, Debug, PartialEq)]
pub struct Translation {
    /// One for the instances outside all lanes, one for each subset and for each route that shares it, and one
    /// for each lane that has instances.
    pub clusters: Vec<Cluster>,
    /// The endpoints of the clusters. A cluster with a host name among its endpoints has them inline instead.
    pub endpoints: Vec<ClusterLoadAssignment>,
    /// In order. The last one matches every call.
    pub routes: Vec<Route>,
    /// Describes the instances, lanes and protocols that this client cannot be given, in at most four sentences.
    pub omitted: Vec<String>,
}

/// The inputs that all parts of a translation read.
struct Context<'a> {
    service: &'a ServiceKey,
    policy: &'a Policy,
    profile: &'a Profile,
    /// The SDK's defaults under the policy.
    balancer: BalancerConfig,
}

impl Context<'_> {
    fn cluster_name(&self, group: &Group) -> String {
        let (service, group) = (self.service.clone(), group.clone());
        ClusterName { service, group }.to_string()
    }
}

/// Translates a service. `instances` may have any status and order.
///
/// The calls of a service that is too costly fail, because without its routes they would reach instances that the policy
/// keeps them from. [`Translation::omitted`] has the cause.
#[must_use]
pub fn translate(
    service: &ServiceKey,
    policy: &Policy,
    instances: &[&Instance],
    profile: &Profile,
) -> Translation {
    let context = Context {
        service,
        policy,
        profile,
        // Envoy keeps its own default: it lacks the SDK's rules for the end of an outage.
        balancer: policy.balancer.apply(&BalancerConfig {
            panic_threshold: 0.5,
            ..BalancerConfig::default()
        }),
    };
    let rules = routes::Rules::new(&context);
    let mut omitted = Vec::new();
    let (groups, routes) = match groups::groups(&context, instances, &rules, &mut omitted) {
        Ok(groups) => {
            let routes = rules.routes(&groups);
            (groups, routes)
        }
        Err(cause) => {
            let route = routes::fail_all(&context, &cause);
            omitted.insert(0, cause);
            ([(groups::NO_LANE, Vec::new())].into(), vec![route])
        }
    };
    let is_http2 = profile.dialect == Dialect::Envoy && cluster::is_http2(instances, &mut omitted);
    let (mut clusters, mut endpoints) = (Vec::new(), Vec::new());
    for (group, members) in &groups {
        let assignment = endpoints::assignment(&context, group, members);
        let mut cluster = cluster::cluster(&context, group, is_http2);
        if members.iter().any(|it| it.is_up() && it.has_host_name) {
            cluster::resolve_by_dns(&mut cluster, assignment);
        } else {
            endpoints.push(assignment);
        }
        clusters.push(cluster);
    }
    Translation {
        clusters,
        endpoints,
        routes,
        omitted,
    }
}
