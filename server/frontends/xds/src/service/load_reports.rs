//! Load reports (LRS): the calls of xDS clients, added to the call graph as an SDK's are. They have no latencies.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_auth::ServiceRight::Discover;
use quorate_proto::v1::{
    EdgeTraffic, InstanceTraffic, ServiceTraffic, TrafficCounts, TrafficReport,
};
use quorate_server_base::service_error::{from_error, server_stopped};
use quorate_server_service::{Caller, Permitted, Requests};
use quorate_traffic::traffic_name;
use quorate_types::ServiceKey;
use quorate_xds::name::ClusterName;
use quorate_xds::proto::core::{Address, address, socket_address};
use quorate_xds::proto::duration;
use quorate_xds::proto::endpoint::ClusterStats;
use quorate_xds::proto::load_stats::{LoadStatsRequest, LoadStatsResponse};
use quorate_xds::{Profile, attribution, responses};
use tonic::Status;

use super::feed::Feed;
use super::metrics::METRICS;
use super::state::State;
use super::{Password, Responses, XdsService, caller_of, first_request, identify};

/// The most services whose instances one stream can report on.
const MAX_FEEDS: usize = 10_000;

/// The feeds of the services in a stream's last report. The client's ADS stream may be at another member.
type Feeds = HashMap<ServiceKey, Arc<Feed>>;

/// The client of a stream.
struct Reporter {
    profile: Profile,
    /// Whether the client counts ORCA metrics in its load reports; see [`responses::counts_metrics`].
    counts_metrics: bool,
}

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
            let counts_metrics = first.node.as_ref().is_some_and(responses::counts_metrics);
            let (_, profile) = identify(first.node.take()).map_err(from_error)?;
            let reporter = Reporter {
                profile,
                counts_metrics,
            };
            let user = server.service.permit(&caller).map_err(from_error)?;
            let settings = LoadStatsResponse {
                send_all_clusters: true,
                load_reporting_interval: Some(duration(user.traffic_interval())),
                report_endpoint_granularity: true,
            };
            let requests = stream::iter([Ok(first)]).chain(requests);
            let receiving = async move {
                server.receive_reports(&caller, &reporter, requests).await?;
                Err(Status::ok(""))
            };
            Ok::<_, Status>(stream::iter([Ok(settings)]).chain(stream::once(receiving)))
        };
        stream::once(opening).try_flatten().boxed()
    }

    async fn receive_reports(
        &self,
        caller: &Caller,
        reporter: &Reporter,
        mut requests: impl Requests<LoadStatsRequest>,
    ) -> Result<(), Status> {
        self.service.require_leader(caller)?;
        let permit = || self.service.permit(caller).map_err(from_error);
        let stopping = permit()?.stopping();
        // Node ids are often not unique, so each stream is a client of its own.
        let client_id = format!("xds {:x}", fastrand::u128(..));
        let (name, mut feeds) = (caller_of(&reporter.profile), Feeds::new());
        for number in 1.. {
            let next = stopping.run_until_cancelled(requests.try_next()).await;
            let Some(request) = next.ok_or_else(server_stopped)?? else {
                break;
            };
            let user = permit()?;
            let _previous = std::mem::take(&mut feeds);
            let mut services = Vec::new();
            for stats in &request.cluster_stats {
                // Envoy also reports its static clusters. Those of a service have a namespace.
                let cluster = ClusterName::parse(&stats.cluster_name).ok();
                let Some(cluster) = cluster.filter(|_| stats.cluster_name.contains('/')) else {
                    continue;
                };
                let state = self.state_of(&user, &cluster.service, &mut feeds);
                let Some(edge) = edge(&user, reporter, &cluster, stats, state.as_deref()) else {
                    continue;
                };
                services.push(ServiceTraffic {
                    service: Some(traffic_name(&cluster.service)),
                    edges: vec![edge],
                    instances: state.map(|it| instances(&it, stats)).unwrap_or_default(),
                    ..ServiceTraffic::default()
                });
            }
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

    /// Keeps a service's feed in `feeds`, and returns its state if it has one yet.
    fn state_of(
        &self,
        user: &Permitted,
        service: &ServiceKey,
        feeds: &mut Feeds,
    ) -> Option<Arc<State>> {
        if !feeds.contains_key(service) && feeds.len() < MAX_FEEDS {
            user.require(service, Discover).ok()?;
            let open = || Feed::open(user, service);
            let feed = self.shared.feeds.get_or_make(service.clone(), open).ok()?;
            feeds.insert(service.clone(), feed);
        }
        feeds.get(service)?.state()
    }
}

/// `None` for a cluster that had no calls.
fn edge(
    user: &Permitted,
    reporter: &Reporter,
    cluster: &ClusterName,
    stats: &ClusterStats,
    state: Option<&State>,
) -> Option<EdgeTraffic> {
    let localities = || stats.upstream_locality_stats.iter();
    let mut counts = responses::counts(
        sum(localities().map(|it| it.total_successful_requests)),
        sum(localities().map(|it| it.total_error_requests)),
        localities().flat_map(|it| &it.load_metric_stats),
    );
    // The only drop with a category is that of a cluster without endpoints.
    counts.no_endpoints = sum(stats.dropped_requests.iter().map(|it| it.dropped_count));
    let overflowed = (stats.total_dropped_requests).saturating_sub(counts.no_endpoints);
    counts.overloaded = counts.overloaded.saturating_add(overflowed);
    if counts == TrafficCounts::default() {
        return None;
    }
    let policy = &user.policy(&cluster.service).unwrap_or_default().policy;
    let (route, subset) = attribution::route_and_subset(policy, &cluster.group);
    let Profile {
        dialect, caller, ..
    } = &reporter.profile;
    let may_be_rejected = attribution::hides_refusals(policy, *dialect, caller.as_deref());
    counts.maybe_rejected = if may_be_rejected { counts.fail } else { 0 };
    // The judge checks such errors against the providers' counts of rejections. A sidecar reports no counts; it marks
    // each rejection with a metric. Calls without a route count in no rollout.
    let is_checked = state.is_some_and(|state| reporter.counts_metrics || !state.has_sidecar);
    let is_unfit = may_be_rejected && !is_checked;
    Some(EdgeTraffic {
        route: if is_unfit { "" } else { route }.to_owned(),
        subset: subset.to_owned(),
        counts: Some(counts),
        ..EdgeTraffic::default()
    })
}

fn instances(state: &State, stats: &ClusterStats) -> Vec<InstanceTraffic> {
    let localities = stats.upstream_locality_stats.iter();
    let endpoints = localities.flat_map(|it| &it.upstream_endpoint_stats);
    let instances = endpoints.filter_map(|endpoint| {
        let id = state.id_at(socket_address(endpoint.address.as_ref()?)?)?;
        let counts = responses::counts(
            endpoint.total_successful_requests,
            endpoint.total_error_requests,
            &endpoint.load_metric_stats,
        );
        Some(InstanceTraffic {
            untrusted: false,
            id: id.to_owned(),
            counts: Some(counts),
        })
    });
    instances.collect()
}

fn sum(numbers: impl Iterator<Item = u64>) -> u64 {
    numbers.fold(0, u64::saturating_add)
}

fn socket_address(address: &Address) -> Option<SocketAddr> {
    let address::Address::SocketAddress(socket) = address.address.as_ref()?;
    let socket_address::PortSpecifier::PortValue(port) = socket.port_specifier?;
    Some(SocketAddr::new(
        socket.address.parse().ok()?,
        port.try_into().ok()?,
    ))
}
