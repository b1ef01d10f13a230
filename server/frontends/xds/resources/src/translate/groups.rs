//! The instances of each subset and lane that a caller may use.

use super::routes::Rules;
use crate::cost::{MAX_ENDPOINTS, MAX_SERVICE_ROUTE_BYTES};
use std::collections::BTreeMap;
use std::net::IpAddr;

use quorate_policy::router::regions::{self, REMOTE};
use quorate_policy::{MissingLane, Subset};
use quorate_types::{Instance, InstanceStatus};

use super::Context;
use crate::Dialect;
use crate::attribution::{MAX_ROUTE_CLUSTERS, shared_subsets};
use crate::name::Group;

/// The maximum number of lanes of one service. Each lane repeats all routes.
pub const MAX_LANES: usize = 32;

/// The cluster, always empty, for gRPC's calls whose lane is missing. Node's client rejects a direct response.
pub(super) const NO_LANE: Group = Group::Lane(String::new());

/// The members of each cluster, sorted by address.
pub(super) type Groups<'a> = BTreeMap<Group, Vec<Member<'a>>>;

/// An instance that is up or standby, or one that is down and only lowers the health of its zone.
#[derive(Clone)]
pub(super) struct Member<'a> {
    pub(super) instance: &'a Instance,
    /// An IP address in its canonical form, or a host name in lower case.
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) has_host_name: bool,
    /// The rank of its zone or region for this caller; 0 is the best.
    pub(super) priority: usize,
}

impl<'a> Member<'a> {
    /// `None` if the client would reject the address, and with it all endpoints of the cluster.
    fn new(instance: &'a Instance, priority: usize, dialect: Dialect) -> Option<Self> {
        let (host, port) = instance.address.rsplit_once(':')?;
        let port = port.parse().ok().filter(|&port| port > 0)?;
        let bare = host.trim_start_matches('[').trim_end_matches(']');
        let ip = bare.parse::<IpAddr>().ok();
        let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        let host = match ip {
            Some(ip) => ip.to_canonical().to_string(),
            None if dialect == Dialect::Envoy && host.bytes().all(is_name) => {
                host.to_ascii_lowercase()
            }
            None => return None,
        };
        Some(Self {
            instance,
            host,
            port,
            has_host_name: ip.is_none(),
            priority,
        })
    }

    pub(super) fn is_up(&self) -> bool {
        self.instance.status != InstanceStatus::Down
    }

    pub(super) fn is_standby(&self) -> bool {
        self.priority > REMOTE
    }

    fn is_in(&self, subset: &Subset) -> bool {
        let Instance { zone, version, .. } = self.instance;
        let has_label = |key: &str, value: &str| self.label(key) == Some(value);
        (subset.selector).admits(zone.as_bytes(), version.as_bytes(), has_label)
    }

    pub(super) fn label(&self, key: &str) -> Option<&'a str> {
        self.instance.metadata.get(key).map(String::as_str)
    }
}

/// The base, all subsets, their copies for single routes, and the first lanes that have an instance up.
///
/// # Errors
/// The cause, if the service is too costly to translate.
pub(super) fn groups<'a>(
    context: &Context<'_>,
    instances: &[&'a Instance],
    rules: &Rules<'_>,
    omitted: &mut Vec<String>,
) -> Result<Groups<'a>, String> {
    if rules.is_too_costly() {
        return Err(format!(
            "routes: they would take more than {} MiB, so all calls fail; each path of a route repeats its labels and targets, so use fewer",
            MAX_SERVICE_ROUTE_BYTES >> 20
        ));
    }
    let mut base = Vec::new();
    let mut lanes: BTreeMap<&str, Vec<Member<'a>>> = BTreeMap::new();
    for member in members(context, instances, omitted) {
        let lane = (context.policy.lanes.as_ref()).and_then(|lanes| member.label(&lanes.label));
        match lane.filter(|lane| !lane.is_empty()) {
            Some(lane) => lanes.entry(lane).or_default().push(member),
            None => base.push(member),
        }
    }
    let local_percent = regions::local_share(instances.iter().copied(), 100);
    let counts = |member: &Member<'_>| regions::fills_subset(member.instance, local_percent);
    lanes.retain(|_, members| members.iter().any(|one| one.is_up() && counts(one)));
    let max_lanes = rules.max_lanes(lanes.keys().copied());
    if let Some(first) = lanes.keys().nth(max_lanes) {
        omitted.push(format!(
            "lanes: {} of {} count as missing, from {first:?} on: this policy's routes leave room for {max_lanes}",
            lanes.len() - max_lanes,
            lanes.len()
        ));
    }
    let lanes = lanes.into_iter().take(max_lanes);
    let mut groups: Groups<'a> = lanes
        .map(|(lane, members)| (Group::Lane(lane.to_owned()), members))
        .collect();
    let mut endpoints = base.len() + groups.values().map(Vec::len).sum::<usize>();
    for subset in &context.policy.subsets {
        let mut members = Vec::from_iter(base.iter().filter(|member| member.is_in(subset)));
        if !members.iter().any(|member| counts(member)) {
            members.clear();
        }
        endpoints += members.len();
        if endpoints > MAX_ENDPOINTS {
            return Err(format!(
                "subsets: they would have more than {MAX_ENDPOINTS} endpoints, so all calls fail; use fewer subsets that overlap"
            ));
        }
        groups.insert(
            Group::Subset(subset.name.to_string()),
            members.into_iter().cloned().collect(),
        );
    }
    for (count, (route, subset)) in shared_subsets(context.policy).into_iter().enumerate() {
        let subset = context.policy.subsets[subset].name.to_string();
        let members = &groups[&Group::Subset(subset.clone())];
        endpoints += members.len();
        if count == MAX_ROUTE_CLUSTERS || endpoints > MAX_ENDPOINTS {
            omitted.push(format!(
                "routes: they share subsets in more than {count} places, so rollouts do not see the calls of some, such as {:?}",
                route.name
            ));
            break;
        }
        if (route.condition).matches_caller(context.profile.caller.as_deref()) {
            let (route, members) = (route.name.to_string(), members.clone());
            groups.insert(Group::RouteSubset { route, subset }, members);
        }
    }
    if fails_missing_lanes(context) && context.profile.dialect == Dialect::Grpc {
        groups.insert(NO_LANE, Vec::new());
    }
    groups.insert(Group::Base, base);
    Ok(groups)
}

pub(super) fn fails_missing_lanes(context: &Context<'_>) -> bool {
    let lanes = context.policy.lanes.as_ref();
    lanes.is_some_and(|lanes| lanes.missing == MissingLane::Fail)
}

fn members<'a>(
    context: &Context<'_>,
    instances: &[&'a Instance],
    omitted: &mut Vec<String>,
) -> Vec<Member<'a>> {
    let dialect = context.profile.dialect;
    let (mut members, mut unusable) = (Vec::new(), Vec::new());
    for &instance in instances {
        let counts = regions::is_endpoint(instance) || instance.status == InstanceStatus::Down;
        let priority = regions::priority(instance, priority(context, &instance.zone));
        let priority = priority.filter(|_| counts && instance.weight > 0);
        let Some(priority) = priority else { continue };
        match Member::new(instance, priority, dialect) {
            Some(member) => members.push(member),
            None => unusable.push(instance.address.as_str()),
        }
    }
    if let Some(first) = unusable.iter().min() {
        let host = match dialect {
            Dialect::Envoy => "Envoy needs an IP address or a DNS name",
            Dialect::Grpc => "gRPC needs an IP address",
        };
        let count = unusable.len();
        omitted.push(format!(
            "instances: {count} left out, such as {first:?}; {host}, and a port above 0"
        ));
    }
    members
        .sort_by(|a, b| (&a.host, a.port, &a.instance.id).cmp(&(&b.host, b.port, &b.instance.id)));
    members
}

/// The rank of a zone by the SDK's rules; `None` for a zone that gets no calls.
fn priority(context: &Context<'_>, zone: &str) -> Option<usize> {
    let Some(zones) = &context.policy.zones else {
        return Some(0);
    };
    let own = (context.profile.zone.as_ref()).filter(|_| zones.prefer_local);
    // A caller without a zone has no preference at all.
    if own.is_none() && (zones.prefer_local || zones.then.is_empty()) {
        return Some(0);
    }
    let mut listed = own.into_iter().chain(&zones.then);
    let last = zones.others.then_some(zones.then.len() + 1);
    listed.position(|listed| listed == zone).or(last)
}
