//! HTTP listeners on sockets.
//!
//! Everything that a policy or a route can change is in the route configuration. Envoy applies that to open
//! connections at once, while a changed listener leaves them on the old one until they are drained.

use std::net::SocketAddr;
use std::time::Duration;

use prost::Name;

use crate::proto::core::data_source::Specifier;
use crate::proto::core::header_value_option::HeaderAppendAction;
use crate::proto::core::{
    DataSource, HeaderValue, HeaderValueOption, Http1ProtocolOptions, TransportSocket,
};
use crate::proto::envoy::config::accesslog::v3::access_log_filter::FilterSpecifier;
use crate::proto::envoy::config::accesslog::v3::{AccessLogFilter, ResponseFlagFilter};
use crate::proto::envoy::extensions::filters::http::router::v3::Router;
use crate::proto::envoy::extensions::filters::listener::tls_inspector::v3::TlsInspector;
use crate::proto::hcm::http_connection_manager::{RouteSpecifier, UpgradeConfig};
use crate::proto::hcm::{
    HttpConnectionManager, HttpFilter, LocalReplyConfig, Rds, ResponseMapper, http_filter,
};
use crate::proto::listener::{
    Filter, FilterChain, Listener, ListenerFilter, filter, listener_filter,
};
use crate::proto::route::route::Action;
use crate::proto::route::route_match::PathSpecifier;
use crate::proto::route::{
    DirectResponseAction, Route, RouteConfiguration, RouteMatch, VirtualHost,
};
use crate::proto::{ads, duration, pack};
use crate::translate::endpoints;
use crate::{Kind, Resource};

/// Timeout for a TLS handshake, and for the headers of a request.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) fn listener(name: &str, address: SocketAddr, chains: Vec<FilterChain>) -> Resource {
    let reads_sni = chains.iter().any(|one| one.filter_chain_match.is_some());
    let inspector = reads_sni.then(|| ListenerFilter {
        name: "envoy.filters.listener.tls_inspector".to_owned(),
        config_type: Some(listener_filter::ConfigType::TypedConfig(pack(
            &TlsInspector {},
        ))),
    });
    let listener = Listener {
        name: name.to_owned(),
        address: Some(endpoints::address(
            &address.ip().to_string(),
            address.port(),
        )),
        filter_chains: chains,
        listener_filters: inspector.into_iter().collect(),
        // Otherwise a second proxy on the same port would silently get half of the connections.
        enable_reuse_port: Some(false),
        ..Listener::default()
    };
    Resource::new(Kind::Listener, name, &listener)
}

pub(crate) fn chain(manager: &HttpConnectionManager, tls: Option<TransportSocket>) -> FilterChain {
    FilterChain {
        filters: vec![Filter {
            name: "envoy.filters.network.http_connection_manager".to_owned(),
            config_type: Some(filter::ConfigType::TypedConfig(pack(manager))),
        }],
        transport_socket_connect_timeout: tls.as_ref().map(|_| duration(CLIENT_TIMEOUT)),
        transport_socket: tls,
        filter_chain_match: None,
    }
}

/// A connection manager for the route configuration `name`, which leaves requests as they are.
pub(crate) fn manager(name: &str, mut filters: Vec<HttpFilter>) -> HttpConnectionManager {
    filters.push(router());
    HttpConnectionManager {
        stat_prefix: name.trim_start_matches('@').to_owned(),
        route_specifier: Some(rds(name.to_owned())),
        http_filters: filters,
        http_protocol_options: Some(Http1ProtocolOptions {
            accept_http_10: true,
        }),
        upgrade_configs: vec![UpgradeConfig {
            upgrade_type: "websocket".to_owned(),
        }],
        request_headers_timeout: Some(duration(CLIENT_TIMEOUT)),
        stream_idle_timeout: Some(duration(Duration::ZERO)),
        // A cluster without endpoints drops its calls, for which Envoy's own text blames an overload.
        local_reply_config: Some(local_reply(
            &["DO", "UDO"],
            503,
            Some("no healthy upstream"),
        )),
        ..HttpConnectionManager::default()
    }
}

/// Rewrites the responses that Envoy makes itself with one of these response flags.
pub(crate) fn local_reply(flags: &[&str], status: u32, body: Option<&str>) -> LocalReplyConfig {
    let flags = flags.iter().map(|&flag| flag.to_owned()).collect();
    let filter = FilterSpecifier::ResponseFlagFilter(ResponseFlagFilter { flags });
    LocalReplyConfig {
        mappers: vec![ResponseMapper {
            filter: Some(AccessLogFilter {
                filter_specifier: Some(filter),
            }),
            status_code: Some(status),
            body: body.map(inline),
            headers_to_add: Vec::new(),
        }],
    }
}

/// Sets a header. Envoy reads `value` as a format string.
pub(crate) fn header(name: &str, value: impl Into<String>) -> HeaderValueOption {
    HeaderValueOption {
        header: Some(HeaderValue {
            key: name.to_owned(),
            value: value.into(),
        }),
        append_action: HeaderAppendAction::OverwriteIfExistsOrAdd.into(),
    }
}

pub(crate) fn filter(name: &str, config: &impl Name) -> HttpFilter {
    HttpFilter {
        name: name.to_owned(),
        config_type: Some(http_filter::ConfigType::TypedConfig(pack(config))),
    }
}

pub(crate) fn routes(name: &str, virtual_hosts: Vec<VirtualHost>) -> Resource {
    let configuration = RouteConfiguration {
        name: name.to_owned(),
        virtual_hosts,
        ignore_port_in_host_matching: true,
        ..RouteConfiguration::default()
    };
    Resource::new(Kind::Routes, name, &configuration)
}

pub(crate) fn catch_all(action: Action) -> Route {
    Route {
        r#match: Some(RouteMatch {
            path_specifier: Some(PathSpecifier::Prefix("/".to_owned())),
            ..RouteMatch::default()
        }),
        action: Some(action),
        ..Route::default()
    }
}

pub(crate) fn unavailable(body: &str) -> Route {
    catch_all(Action::DirectResponse(DirectResponseAction {
        status: 503,
        body: Some(inline(body)),
    }))
}

pub(crate) fn inline(text: &str) -> DataSource {
    let specifier = Some(Specifier::InlineString(text.to_owned()));
    DataSource { specifier }
}

/// The filter that must come last in a connection manager.
pub(crate) fn router() -> HttpFilter {
    filter("envoy.filters.http.router", &Router {})
}

/// Refers to a route configuration on the same ADS stream.
pub(crate) fn rds(route_config_name: String) -> RouteSpecifier {
    RouteSpecifier::Rds(Rds {
        config_source: Some(ads()),
        route_config_name,
    })
}

/// A virtual host for every domain.
pub(crate) fn any_host(name: &str, routes: Vec<Route>) -> VirtualHost {
    VirtualHost {
        name: name.to_owned(),
        domains: vec!["*".to_owned()],
        routes,
        ..VirtualHost::default()
    }
}
