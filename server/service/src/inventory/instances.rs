//! Lists one service's instances and events, with what only other members know of them.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use futures::future::{join_all, join3};
use quorate_auth::ServiceRight::Discover;
use quorate_proto::v1;
use quorate_registry::{InstancePage, InstanceQuery, InstanceState, Registry};
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::{ServiceError, from_error};
use quorate_server_diagnosis::call_problems;
use quorate_traffic::{RemoteCalls, view};
use quorate_types::{Error, ErrorCode, ServiceKey, origin, worker};
use tokio::time::timeout;

use super::health::Evidence;
use super::{ServiceCounts, ServiceVerdict, TRAFFIC_TIMEOUT};
use crate::admin::Admin;
use crate::alerts::firing_by_service;
use crate::{Caller, Service};

/// Timeout for each member's part of a response. Late parts are left out.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(1);

pub struct InstanceListing {
    pub page: InstancePage,
    pub verdict: ServiceVerdict,
    /// Both by instance id.
    pub ejections: HashMap<String, v1::FleetEjection>,
    pub probe_failures: HashMap<String, v1::ProbeFailure>,
    /// The whole service's traffic, grouped by instance.
    pub traffic: Vec<view::Row>,
    pub remote: Vec<RemoteCalls>,
}

impl Service {
    /// One page of a service's instances.
    pub async fn instance_inventory(
        &self,
        caller: &Caller,
        key: &ServiceKey,
        mut query: InstanceQuery,
    ) -> Result<InstanceListing, ServiceError> {
        let admin = self.admit_inspection(caller, key)?;
        let request = || v1::RegistryInspect {
            service: Some(key.into()),
            ..Default::default()
        };
        let owners = admin.registry.owners(key).await?;
        let suspects = v1::RegistryInspect {
            suspects: true,
            ..request()
        };
        let suspects = inspect(admin, owners, &suspects).await.into_iter();
        let suspects = suspects.flat_map(|one| one.suspects);
        query.suspects = suspects.map(String::into_bytes).collect();
        let ejections = admin.member.traffic().ejections(key.clone()).await;
        query.ejected = ejections.iter().map(|one| one.id.clone().into()).collect();

        let (registry, service) = (admin.registry.clone(), key.clone());
        let read = move || {
            let page = registry.instances(&service, &query);
            Ok((page, states_of_copies(&registry, &service, query)))
        };
        let (page, copies) = away(read).await?;
        let (mut probers, mut probes) = (BTreeSet::new(), request());
        for one in page.instances.iter().filter(|one| one.probe.is_some()) {
            probers.insert(one.owner_member_id);
            probes.probed.push(one.instance.id.clone());
        }
        let traffic = async |by_instance| {
            let query = v1::TrafficQuery {
                namespace: key.namespace().to_owned(),
                service: key.name().to_owned(),
                by_instance,
                served: by_instance,
                ..Default::default()
            };
            let response = timeout(
                TRAFFIC_TIMEOUT,
                Box::pin(admin.member.traffic().query(query)),
            )
            .await;
            response.ok().and_then(Result::ok).unwrap_or_default()
        };
        let (failures, total, traffic) = join3(
            inspect(admin, probers, &probes),
            traffic(false),
            traffic(true),
        )
        .await;
        let remote = RemoteCalls::of(&traffic);
        let (total, traffic) = (rows_with_calls(total).pop(), rows_with_calls(traffic));
        let failures = failures.into_iter();
        let ejections = ejections.into_iter().map(|one| (one.id.clone(), one));
        let alerts = firing_by_service(&admin.member.catalog());
        let evidence = Evidence {
            is_wanted: true,
            call_problems: &call_problems(total.as_ref().map(|row| &row.figures), &traffic),
            alert: alerts.get(key),
        };
        let counts = ServiceCounts::of_states(&page.states, &copies);
        Ok(InstanceListing {
            verdict: ServiceVerdict::new(counts, &page.capacity, &evidence),
            page,
            ejections: ejections.collect(),
            probe_failures: failures.flat_map(|one| one.probe_failures).collect(),
            traffic,
            remote,
        })
    }

    /// A service's latest events, the oldest first, from the replica that remembers most.
    pub async fn service_events(
        &self,
        caller: &Caller,
        key: &ServiceKey,
    ) -> Result<Vec<v1::RegistryEvent>, ServiceError> {
        let admin = self.admit_inspection(caller, key)?;
        let request = v1::RegistryInspect {
            service: Some(key.into()),
            events: true,
            ..Default::default()
        };
        let replicas = admin.registry.replicas(key.slot().number());
        let responses = inspect(admin, replicas.into_iter().collect(), &request).await;
        let events = responses.into_iter().map(|one| one.events);
        events.max_by_key(Vec::len).ok_or_else(|| {
            let why = format!(
                "no replica of service {key} responds; check the data nodes with 'quorate status'"
            );
            from_error(Error::new(ErrorCode::Unavailable, why))
        })
    }

    pub(super) fn admit_inspection(
        &self,
        caller: &Caller,
        key: &ServiceKey,
    ) -> Result<&Admin, ServiceError> {
        let (admin, user) = self.admit_at_member(caller)?;
        user.require(key, Discover)?;
        Ok(admin)
    }
}

fn rows_with_calls(response: v1::TrafficResponse) -> Vec<view::Row> {
    let services = view::Traffic::from(response).services.into_iter();
    let rows = services.flat_map(|service| service.rows);
    rows.filter(|row| row.figures.has_calls()).collect()
}

fn states_of_copies(
    registry: &Registry,
    key: &ServiceKey,
    query: InstanceQuery,
) -> Vec<InstanceState> {
    if registry.links_report().is_none() {
        return Vec::new();
    }
    let query = InstanceQuery {
        search: format!("@{}", origin::REGION),
        limit: usize::MAX,
        suspects: query.suspects,
        ejected: query.ejected,
        ..InstanceQuery::default()
    };
    let found = registry.instances(key, &query).instances.into_iter();
    let copies = found.filter(|one| origin::region_in_id(one.instance.id.as_bytes()).is_some());
    let mut endpoints = HashMap::new();
    for one in copies {
        let id = worker::endpoint_id(&one.instance.id).into_owned();
        let best = endpoints.entry(id).or_insert(one.state);
        *best = one.state.max(*best);
    }
    endpoints.into_values().collect()
}

/// The responses that arrive in time, in the order of the members' ids.
async fn inspect(
    admin: &Admin,
    members: BTreeSet<u64>,
    request: &v1::RegistryInspect,
) -> Vec<v1::RegistryInspected> {
    let call = |id| timeout(MEMBER_TIMEOUT, admin.registry.inspect(id, request.clone()));
    let calls: Vec<_> = members.into_iter().map(call).collect();
    let responses = join_all(calls).await.into_iter();
    responses.flatten().flatten().collect()
}
