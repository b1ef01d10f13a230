//! Load reports (LRS): the calls of xDS clients, added to the call graph as an SDK's are. They have no latencies.

use std::net::SocketAddr;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_proto::v1::{
    EdgeTraffic, InstanceTraffic, ServiceTraffic, TrafficCounts, TrafficReport,
};
use quorate_server_base::service_error::{from_error, server_stopped};
use quorate_server_service::{Caller, Requests};
use quorate_traffic::traffic_name;
use quorate_types::ServiceKey;
use quorate_xds::name::{ClusterName, Group};
use quorate_xds::proto::core::{Address, address, socket_address};
use quorate_xds::proto::duration;
use quorate_xds::proto::endpoint::ClusterStats;
use quorate_xds::proto::load_stats::{LoadStatsRequest, LoadStatsResponse};
use tonic::Status;

use super::metrics::METRICS;
use super::{Password, Responses, XdsService, caller_of, first_request, identify};

impl XdsService {
    /// Serves `LoadReportingService`.
    pub(crate) fn load_reports(
        &self,
        (caller, password): (Caller, Password),
        mut requests: impl Requests<LoadStatsRequest>,
    ) -> Responses<LoadStatsResponse> {
        let server = self.clone();
        let opening = async move {
            let caller = server.open_xds(caller, password).await?;
            let mut first = first_request(&mut requests).await?;
            let (_, profile) = identify(first.node.take()).map_err(from_error)?;
            let user = server.service.permit(&caller).map_err(from_error)?;
            let settings = LoadStatsResponse {
                send_all_clusters: true,
                load_reporting_interval: Some(duration(user.traffic_interval())),
                report_endpoint_granularity: true,
            };
            let requests = stream::iter([Ok(first)]).chain(requests);
            let receiving = async move {
                server
                    .receive_reports(&caller, caller_of(&profile), requests)
                    .await?;
                Err(Status::ok(""))
            };
            Ok::<_, Status>(stream::iter([Ok(settings)]).chain(stream::once(receiving)))
        };
        stream::once(opening).try_flatten().boxed()
    }

    async fn receive_reports(
        &self,
        caller: &Caller,
        name: Option<ServiceKey>,
        mut requests: impl Requests<LoadStatsRequest>,
    ) -> Result<(), Status> {
        self.service.require_leader(caller)?;
        let permit = || self.service.permit(caller).map_err(from_error);
        let stopping = permit()?.stopping();
        // Node ids are often not unique, so each stream is a client of its own.
        let client_id = format!("xds {:x}", fastrand::u128(..));
        for number in 1.. {
            let next = stopping.run_until_cancelled(requests.try_next()).await;
            let Some(request) = next.ok_or_else(server_stopped)?? else {
                break;
            };
            let user = permit()?;
            let clusters = request.cluster_stats.iter();
            let services: Vec<_> = clusters
                .filter_map(|stats| self.traffic_of(stats))
                .collect();
            if services.is_empty() {
                continue;
            }
            METRICS.load_reports.inc();
            user.report_calls(
                &client_id,
                name.as_ref(),
                TrafficReport { number, services },
            );
        }
        Ok(())
    }

    /// `None` for a cluster that is not a service's, or that had no calls.
    fn traffic_of(&self, stats: &ClusterStats) -> Option<ServiceTraffic> {
        // Envoy also reports its static clusters. Those of a service have a namespace.
        if !stats.cluster_name.contains('/') {
            return None;
        }
        let ClusterName { service, group } = ClusterName::parse(&stats.cluster_name).ok()?;
        let state = self
            .shared
            .feeds
            .get(&service)
            .and_then(|feed| feed.state());
        // The only drop with a category is that of a cluster without endpoints.
        let dropped = stats.dropped_requests.iter().map(|it| it.dropped_count);
        let no_endpoints = dropped.fold(0, u64::saturating_add);
        let mut total = TrafficCounts {
            no_endpoints,
            overloaded: stats.total_dropped_requests.saturating_sub(no_endpoints),
            ..TrafficCounts::default()
        };
        let mut instances = Vec::new();
        for locality in &stats.upstream_locality_stats {
            total.ok = total.ok.saturating_add(locality.total_successful_requests);
            total.fail = total.fail.saturating_add(locality.total_error_requests);
            instances.extend(
                locality
                    .upstream_endpoint_stats
                    .iter()
                    .filter_map(|endpoint| {
                        let id = state
                            .as_ref()?
                            .id_at(socket_address(endpoint.address.as_ref()?)?)?;
                        Some(InstanceTraffic {
                            id: id.to_owned(),
                            counts: Some(TrafficCounts {
                                ok: endpoint.total_successful_requests,
                                fail: endpoint.total_error_requests,
                                ..TrafficCounts::default()
                            }),
                        })
                    }),
            );
        }
        let edge = EdgeTraffic {
            subset: match group {
                Group::Subset(subset) => subset,
                Group::Base | Group::Lane(_) => String::new(),
            },
            counts: Some(Some(total).filter(|total| *total != TrafficCounts::default())?),
            ..EdgeTraffic::default()
        };
        Some(ServiceTraffic {
            service: Some(traffic_name(&service)),
            edges: vec![edge],
            instances,
            ..ServiceTraffic::default()
        })
    }
}

fn socket_address(address: &Address) -> Option<SocketAddr> {
    let address::Address::SocketAddress(socket) = address.address.as_ref()?;
    let socket_address::PortSpecifier::PortValue(port) = socket.port_specifier?;
    Some(SocketAddr::new(
        socket.address.parse().ok()?,
        port.try_into().ok()?,
    ))
}
