//! Envoy as the sidecar of one program.
//!
//! ```text
//! callers ── mutual TLS ──> @inbound: inbound.lua, `callers`, `limits` ──> program
//! program ── one local port for each upstream ──> @outbound/SERVICE ──> that service's instances
//! ```

mod callers;
mod limits;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_policy::{Policy, orca, qualified_name};
use quorate_types::ServiceKey;

pub use self::limits::unenforced;
use crate::proto::cluster::circuit_breakers::Thresholds;
use crate::proto::cluster::{CircuitBreakers, Cluster};
use crate::proto::duration;
use crate::proto::endpoint::lb_endpoint::HostIdentifier;
use crate::proto::endpoint::{ClusterLoadAssignment, Endpoint, LbEndpoint, LocalityLbEndpoints};
use crate::proto::envoy::extensions::filters::http::lua::v3::Lua;
use crate::proto::hcm::HttpConnectionManager;
use crate::proto::route::route::Action;
use crate::proto::route::route_action::ClusterSpecifier;
use crate::proto::route::{Route, RouteAction};
use crate::proxy::{Inputs, UpstreamRoutes, http, tls};
use crate::translate::{cluster, endpoints};
use crate::{Kind, Resource, cost};

/// The metadata key that is `true` on an instance whose sidecar requires mutual TLS.
pub const MTLS_METADATA: &str = "mtls";
/// The metadata key that is `true` on an instance whose sidecar does not.
pub const PLAIN_METADATA: &str = "plain_sidecar";
/// The metadata key of the protocol that an instance speaks.
pub const PROTOCOL_METADATA: &str = "protocol";
/// The maximum number of a sidecar's upstreams.
pub const MAX_UPSTREAMS: usize = 256;

const INBOUND: &str = "@inbound";
const PROGRAM: &str = "@program";

/// The local address at which the program calls each service.
pub type Upstreams = BTreeMap<ServiceKey, SocketAddr>;

/// The configuration of one sidecar.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Settings {
    /// The program's service.
    pub service: ServiceKey,
    /// The listener for callers.
    pub listen: SocketAddr,
    /// The program's own listener.
    pub program: SocketAddr,
    /// Whether the program speaks HTTP/2, and not HTTP/1.1.
    pub http2: bool,
    /// Whether callers need a certificate.
    pub mtls: bool,
    /// The services that the program calls.
    pub upstreams: Upstreams,
}

/// The bytes of each upstream's routes.
pub(crate) fn route_bytes(settings: &Settings, inputs: &Inputs<'_>) -> Vec<(ServiceKey, usize)> {
    let bytes = |service: &ServiceKey| {
        let routes = (inputs.routes)(service).unwrap_or_default();
        (service.clone(), routes.iter().map(cost::route_bytes).sum())
    };
    settings.upstreams.keys().map(bytes).collect()
}

pub(crate) fn resources(
    settings: &Settings,
    inputs: &Inputs<'_>,
    upstreams: &UpstreamRoutes<'_>,
) -> Vec<Resource> {
    let mut resources = vec![
        program(settings, inputs.policy),
        inbound_listener(settings),
        inbound_routes(settings, inputs),
    ];
    for (service, address) in &settings.upstreams {
        let name = format!("@outbound/{}", qualified_name(service));
        let chain = http::chain(&http::manager(&name, Vec::new()), None);
        let host = http::any_host("any", upstreams.routes_of(Some(service)).into_owned());
        resources.push(http::listener(&name, *address, vec![chain]));
        resources.push(http::routes(&name, vec![host]));
    }
    resources
}

fn inbound_listener(settings: &Settings) -> Resource {
    let [refused, overloaded] = [true, false].map(|it| BASE64_STANDARD.encode(orca::report(it)));
    let script = format!(
        "local REFUSED, OVERLOADED = {refused:?}, {overloaded:?}\n{}",
        include_str!("inbound.lua")
    );
    let script = Lua {
        default_source_code: Some(http::inline(&script)),
    };
    let mut filters = vec![
        http::filter("envoy.filters.http.lua", &script),
        callers::filter(),
    ];
    filters.extend(limits::filters());
    let mut replies = limits::overflow_is_429();
    replies.mappers.push(callers::mark_denials());
    let manager = HttpConnectionManager {
        local_reply_config: Some(replies),
        ..http::manager(INBOUND, filters)
    };
    let tls = settings.mtls.then(|| tls::server(tls::IDENTITY, true));
    http::listener(INBOUND, settings.listen, vec![http::chain(&manager, tls)])
}

fn inbound_routes(settings: &Settings, inputs: &Inputs<'_>) -> Resource {
    let forward = RouteAction {
        cluster_specifier: Some(ClusterSpecifier::Cluster(PROGRAM.to_owned())),
        // Timeouts are the caller's. Envoy's default is 15 s.
        timeout: Some(duration(Duration::ZERO)),
        ..RouteAction::default()
    };
    let rules = callers::rules(&inputs.policy.callers, settings.mtls);
    let rates = limits::rates(&inputs.policy.limits, inputs.instances);
    let route = Route {
        typed_per_filter_config: rates.into_iter().flatten().chain(rules).collect(),
        request_headers_to_remove: limits::HEADERS.map(str::to_owned).into(),
        ..http::catch_all(Action::Route(forward))
    };
    http::routes(INBOUND, vec![http::any_host("any", vec![route])])
}

fn program(settings: &Settings, policy: &Policy) -> Resource {
    let address = endpoints::address(&settings.program.ip().to_string(), settings.program.port());
    let endpoint = LbEndpoint {
        host_identifier: Some(HostIdentifier::Endpoint(Endpoint {
            address: Some(address),
        })),
        ..LbEndpoint::default()
    };
    // Each of these is 1,024 by default.
    let thresholds = Thresholds {
        max_requests: Some(limits::concurrency(&policy.limits).unwrap_or(u32::MAX)),
        max_connections: Some(u32::MAX),
        max_pending_requests: Some(u32::MAX),
        ..Thresholds::default()
    };
    let mut program = Cluster {
        name: PROGRAM.to_owned(),
        load_assignment: Some(ClusterLoadAssignment {
            cluster_name: PROGRAM.to_owned(),
            endpoints: vec![LocalityLbEndpoints {
                lb_endpoints: vec![endpoint],
                ..LocalityLbEndpoints::default()
            }],
            policy: None,
        }),
        circuit_breakers: Some(CircuitBreakers {
            thresholds: vec![thresholds],
        }),
        ..Cluster::default()
    };
    if settings.http2 {
        program.typed_extension_protocol_options = cluster::http_options(true, Vec::new());
    }
    Resource::new(Kind::Cluster, PROGRAM, &program)
}
