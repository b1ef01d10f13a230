//! EDS: the endpoints of one cluster, with their weights and the priorities of their zones.
//!
//! Only instances that are up are sent, because Envoy calls unhealthy endpoints in panic mode. The clients therefore
//! cannot see that a zone has lost instances, and its spill to the next zones is expressed in weights instead.

use std::collections::BTreeMap;

use quorate_balance::Algorithm;
use quorate_policy::router::regions::{self, REMOTE};

use super::Context;
use super::groups::Member;
use crate::Dialect;
use crate::name::Group;
use crate::proto::core::{self, Address, Locality, Metadata, SocketAddress, socket_address};
use crate::proto::endpoint::cluster_load_assignment::{Policy, policy::DropOverload};
use crate::proto::endpoint::lb_endpoint::HostIdentifier;
use crate::proto::endpoint::{ClusterLoadAssignment, Endpoint, LbEndpoint, LocalityLbEndpoints};
use crate::proto::envoy::r#type::v3::FractionalPercent;
use crate::proto::{Struct, Value, value};
use crate::sidecar::MTLS_METADATA;

/// All calls, as the sum of the weights of zones that share them.
const ALL_CALLS: u64 = 10_000_000;
/// The calls that a zone can take if all its instances are up: the SDK's and Envoy's overprovisioning factor of 1.4.
const CAPACITY: u64 = ALL_CALLS * 14 / 10;

/// The instances of the zones that have one rank.
#[derive(Default)]
struct Tier<'a> {
    /// One for each address, with the sum of its weights. Clients reject an address that is listed twice.
    up: Vec<(&'a Member<'a>, u64)>,
    down: u64,
    /// The tier's part of [`ALL_CALLS`].
    share: u64,
}

pub(super) fn assignment(
    context: &Context<'_>,
    group: &Group,
    members: &[Member<'_>],
) -> ClusterLoadAssignment {
    let is_grpc = context.profile.dialect == Dialect::Grpc;
    // gRPC's round robin reads only the weights of localities, so each weight gets a locality of its own. Its ring
    // hash multiplies both weights, in some versions after it has made each a share (gRFC A113). Only with a single
    // locality do all versions agree.
    let by_weight = is_grpc && context.balancer.algorithm != Algorithm::Maglev;
    let has_zones = !is_grpc || by_weight;
    let tiers = tiers(members);
    let sharing = tiers.iter().filter(|tier| tier.share > 0).count();
    let mut localities: BTreeMap<_, (u32, Vec<LbEndpoint>)> = BTreeMap::new();
    for (rank, tier) in tiers.iter().enumerate() {
        let priority = (rank + 1).saturating_sub(sharing) as u32;
        let total: u64 = tier.up.iter().map(|(_, weight)| weight).sum();
        for &(member, own) in &tier.up {
            let is_scaled = sharing > 1 && priority == 0;
            let weight = if is_scaled {
                tier.share * own / total
            } else {
                own
            };
            let weight = u32::try_from(weight.max(1)).unwrap_or(u32::MAX);
            let zone = if has_zones {
                &*member.instance.zone
            } else {
                ""
            };
            let key = (priority, zone, by_weight.then_some(own));
            let (sum, endpoints) = localities.entry(key).or_default();
            *sum = sum.saturating_add(weight);
            endpoints.push(endpoint(context, member, (!by_weight).then_some(weight)));
        }
    }
    let localities = localities.into_iter().map(|(key, (sum, lb_endpoints))| {
        let (priority, zone, weight) = key;
        LocalityLbEndpoints {
            locality: Some(Locality {
                zone: zone.to_owned(),
                sub_zone: weight.map(|it| format!("weight={it}")).unwrap_or_default(),
            }),
            lb_endpoints,
            load_balancing_weight: is_grpc.then_some(if by_weight { sum } else { 1 }),
            priority,
        }
    });
    ClusterLoadAssignment {
        cluster_name: context.cluster_name(group),
        endpoints: localities.collect(),
        policy: (tiers.is_empty() && !is_grpc).then(drop_all),
    }
}

/// The number of endpoints at each priority.
pub(super) fn priority_sizes(members: &[Member<'_>]) -> Vec<u32> {
    let mut sizes = Vec::new();
    for tier in tiers(members) {
        match sizes.first_mut().filter(|_| tier.share > 0) {
            Some(first) => *first += tier.up.len() as u32,
            None => sizes.push(tier.up.len() as u32),
        }
    }
    sizes
}

/// Load reports leave out the calls that find no endpoint, but count those that are dropped. gRPC does not get this,
/// because it would also drop the calls that are meant to wait for an instance.
fn drop_all() -> Policy {
    Policy {
        drop_overloads: vec![DropOverload {
            category: "no_endpoints".to_owned(),
            drop_percentage: Some(FractionalPercent { numerator: 100 }),
        }],
    }
}

/// The tiers that have an instance up, best first. Each takes the calls that those before it cannot, and standby
/// instances only if those take none.
fn tiers<'a>(members: &'a [Member<'a>]) -> Vec<Tier<'a>> {
    let mut tiers: BTreeMap<usize, Tier<'a>> = BTreeMap::new();
    for same in members.chunk_by(|a, b| (&a.host, a.port) == (&b.host, b.port)) {
        let up = same.iter().filter(|member| member.is_up());
        match up.clone().min_by_key(|member| member.priority) {
            Some(best) => {
                let alike = up.filter(|it| it.is_standby() == best.is_standby());
                let weight = alike.map(|it| u64::from(it.instance.weight)).sum();
                (tiers.entry(best.priority).or_default().up).push((best, weight));
            }
            None => tiers.entry(same[0].priority).or_default().down += 1,
        }
    }
    tiers.retain(|_, tier| !tier.up.is_empty());
    let local_share = regions::local_share(members.iter().map(|it| it.instance), ALL_CALLS);
    let mut taken = 0;
    for (&priority, tier) in &mut tiers {
        let limit = match priority {
            ..REMOTE => local_share.unwrap_or(ALL_CALLS),
            _ if priority == REMOTE || taken == 0 => ALL_CALLS,
            _ => taken,
        };
        let up = tier.up.len() as u64;
        tier.share = (CAPACITY * up / (up + tier.down)).max(1).min(limit - taken);
        taken += tier.share;
    }
    let mut tiers = Vec::from_iter(tiers.into_values());
    tiers.sort_by_key(|tier| tier.share == 0);
    tiers
}

fn endpoint(context: &Context<'_>, member: &Member<'_>, weight: Option<u32>) -> LbEndpoint {
    let uses_mtls = context.profile.mtls && member.label(MTLS_METADATA) == Some("true");
    LbEndpoint {
        host_identifier: Some(HostIdentifier::Endpoint(Endpoint {
            address: Some(address(&member.host, member.port)),
        })),
        metadata: uses_mtls.then(|| Metadata {
            filter_metadata: [("envoy.transport_socket_match".to_owned(), mtls_criteria())].into(),
        }),
        load_balancing_weight: weight,
    }
}

/// The metadata by which a cluster's `transport_socket_matches` finds the endpoints that expect mutual TLS.
pub(crate) fn mtls_criteria() -> Struct {
    let kind = Some(value::Kind::BoolValue(true));
    Struct {
        fields: [(MTLS_METADATA.to_owned(), Value { kind })].into(),
    }
}

/// A TCP address. An IPv6 `host` has no brackets.
pub(crate) fn address(host: &str, port: u16) -> Address {
    Address {
        address: Some(core::address::Address::SocketAddress(SocketAddress {
            address: host.to_owned(),
            port_specifier: Some(socket_address::PortSpecifier::PortValue(port.into())),
        })),
    }
}
