//! The list of a service's instances, each with its state and the reasons for it.

use std::collections::{BTreeMap, HashMap};

use quorate_alert::Problem;
use quorate_proto::v1;
use quorate_server_api::http::extract::{Asked, Names};
use quorate_server_api::http::routing::Routes;
use quorate_server_service::{
    InstanceDetails, InstanceListing, InstanceQuery, InstanceState, Service, ServiceCounts,
    ServiceHealth,
};
use quorate_traffic::RemoteCalls;
use quorate_traffic::view::{Ejection, Figures};
use quorate_types::origin::{DRAINED_METADATA, STALE_METADATA, region_in_id};
use quorate_types::{ServiceKey, worker};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use super::given;
use super::overrides::Override;
use super::persistent::Probe;
use crate::http::call::{Call, RawReply};
use crate::http::json::Instance;
use crate::http::{fields, page};

pub(super) fn routes() -> Routes<Service> {
    vec![routes!(list_instance_states)]
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Parameters {
    /// Namespace of the service.
    #[param(default = "default")]
    namespace: String,
    /// Up to 16 words that must all occur, in any ASCII case, in the ID, the address, or a label written as
    /// `name=value`: the zone, the version or a metadata entry.
    search: String,
    /// Lists only the instance with this ID.
    instance: String,
    /// Lists only the instances in this state.
    #[param(inline)]
    state: Option<InstanceState>,
    /// Lists only the instances in this zone.
    zone: String,
    /// Lists only the instances of this version.
    version: String,
    /// Size of the page, at most 200.
    #[serde(deserialize_with = "fields::count")]
    #[param(default = 50)]
    limit: u32,
    /// The `next` of the previous page.
    after: String,
}

/// One page of a service's instances, in the order of their IDs. Health and counts are those of the whole service.
#[derive(Serialize, ToSchema)]
struct InventoryInstances {
    instances: Vec<InventoryInstance>,
    /// Number of instances that pass the filters, on all pages.
    matching: usize,
    health: ServiceHealth,
    counts: ServiceCounts,
    /// The service's problems, outages first.
    problems: Vec<Problem>,
    /// Number of instances in each state that occurs, including those of other regions.
    #[schema(value_type = BTreeMap<String, u32>)]
    states: BTreeMap<InstanceState, u32>,
    /// The first 100 zones that occur, by name.
    zones: Vec<String>,
    /// The first 100 versions that occur, by name.
    versions: Vec<String>,
    /// The calls of the last six report intervals that went to other regions. Omitted without any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    remote: Vec<RemoteCalls>,
    /// False while instances may be missing: after a server start, or while no replica can be reached.
    complete: bool,
    /// Pass it as `after` to get the next page. Omitted on the last one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    next: Option<String>,
}

/// An instance as it is registered, with what callers make of it.
#[derive(Serialize, ToSchema)]
struct InventoryInstance {
    #[serde(flatten)]
    instance: Instance,
    state: InstanceState,
    /// `callable` if it can take calls. Otherwise the reason: `not_up`, which includes out of service, `no_weight`,
    /// `ejected`, `in_lane` or `unrouted`.
    availability: &'static str,
    /// The weight after overrides.
    effective_weight: u16,
    #[schema(inline)]
    owner: Owner,
    /// Present if it is an instance of another region. Its `owner` and `ttl_ms` are then those of the copy, which the
    /// servers keep.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    copy: Option<InstanceCopy>,
    /// The overrides that apply to it, the oldest first.
    overrides: Vec<Override>,
    /// Present while it is ejected for all callers.
    #[schema(required)]
    ejection: Option<Ejection>,
    /// The probe of a persistent instance.
    #[schema(required)]
    probe: Option<Probe>,
    #[schema(required)]
    probe_failure: Option<ProbeFailure>,
    /// The calls of the last six report intervals, without latency percentiles. Omitted if there were none, or the
    /// statistics are unavailable.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    traffic: Option<Figures>,
}

/// The mechanism that keeps the instance registered: an SDK's session, its own heartbeats, or a persistent
/// definition.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum Owner {
    Session,
    Heartbeats,
    Persistent,
}

/// The origin of an instance that a link has copied. It takes calls only in a failover or a drain.
#[derive(Serialize, ToSchema)]
struct InstanceCopy {
    /// The instance's home region.
    region: String,
    /// The link is broken, so the instance may have changed or gone.
    stale: bool,
    /// Whether the instance's home region is drained.
    drained: bool,
}

impl InstanceCopy {
    fn of(instance: &v1::Instance) -> Option<Self> {
        Some(Self {
            region: String::from_utf8_lossy(region_in_id(instance.id.as_bytes())?).into_owned(),
            stale: instance.metadata.contains_key(STALE_METADATA),
            drained: instance.metadata.contains_key(DRAINED_METADATA),
        })
    }
}

/// The latest probe that failed.
#[derive(Serialize, ToSchema)]
struct ProbeFailure {
    /// Milliseconds since the Unix epoch.
    at_ms: u64,
    /// Failures in a row until now; 0 if a later probe has passed.
    consecutive: u32,
    /// The error, and the start of the instance's response.
    output: String,
}

/// Lists a service's instances with their state.
///
/// Includes those that are out of service, and persistent ones that are not registered yet. Needs the right to
/// discover the service, and no quorum.
#[utoipa::path(get, path = "/v1/inventory/services/{service}/instances", params(Parameters),
    responses((status = 200, body = InventoryInstances)))]
async fn list_instance_states(
    Call(service, caller): Call,
    Names(name): Names<String>,
    Asked(parameters): Asked<Parameters>,
) -> RawReply {
    let key = ServiceKey::new(&parameters.namespace, &name)?;
    page::check_search(&parameters.search)?;
    page::read(|| async {
        let query = InstanceQuery {
            search: parameters.search.clone(),
            id: given(parameters.instance.clone()),
            state: parameters.state,
            zone: given(parameters.zone.clone()),
            version: given(parameters.version.clone()),
            after: parameters.after.clone(),
            limit: page::size(parameters.limit),
            ..InstanceQuery::default()
        };
        let listing = service.instance_inventory(&caller, &key, query).await?;
        Ok(InventoryInstances::from(listing))
    })
    .await
}

impl From<InstanceListing> for InventoryInstances {
    fn from(listing: InstanceListing) -> Self {
        let InstanceListing {
            page,
            verdict,
            ejections,
            mut probe_failures,
            traffic,
            remote,
        } = listing;
        let rows = traffic.into_iter().map(|row| (row.instance, row.figures));
        let mut traffic: HashMap<_, _> = rows.collect();
        let last = page.instances.last().filter(|_| page.more);
        let next = last.map(|last| last.instance.id.clone());
        let instance = |one: InstanceDetails| InventoryInstance {
            ejection: ejections
                .get(&*worker::endpoint_id(&one.instance.id))
                .cloned()
                .map(Into::into),
            probe_failure: probe_failures.remove(&one.instance.id).map(Into::into),
            // The first worker of an address shows the calls of all.
            traffic: traffic.remove(&*worker::endpoint_id(&one.instance.id)),
            copy: InstanceCopy::of(&one.instance),
            instance: one.instance.into(),
            state: one.state,
            availability: one.availability.name(),
            effective_weight: one.weight,
            owner: match one.owner {
                v1::InstanceOwner::Persistent => Owner::Persistent,
                v1::InstanceOwner::Lease => Owner::Heartbeats,
                v1::InstanceOwner::Session | v1::InstanceOwner::Unspecified => Owner::Session,
            },
            overrides: one.overrides.into_iter().filter_map(Override::of).collect(),
            probe: one.probe.map(Into::into),
        };
        Self {
            instances: page.instances.into_iter().map(instance).collect(),
            matching: page.matching,
            health: verdict.health,
            counts: verdict.counts,
            problems: verdict.problems,
            states: page.states,
            zones: page.zones,
            versions: page.versions,
            remote,
            complete: page.complete,
            next,
        }
    }
}

impl From<v1::ProbeFailure> for ProbeFailure {
    fn from(wire: v1::ProbeFailure) -> Self {
        Self {
            at_ms: wire.at_ms,
            consecutive: wire.consecutive,
            output: wire.output,
        }
    }
}
