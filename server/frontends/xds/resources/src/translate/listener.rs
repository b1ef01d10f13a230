//! LDS for gRPC: the listener that a channel's target names.

use crate::name::with_slashes;
use crate::proto::envoy::extensions::filters::http::router::v3::Router;
use crate::proto::hcm::http_connection_manager::RouteSpecifier;
use crate::proto::hcm::{HttpConnectionManager, HttpFilter, Rds, http_filter};
use crate::proto::listener::{ApiListener, Listener};
use crate::proto::{ads, pack};
use crate::{Kind, Resource};

/// The listener for the target `xds:///NAME`. It refers to the route configuration of the same name, with `/` for `~`.
#[must_use]
pub fn api_listener(name: &str) -> Resource {
    let manager = HttpConnectionManager {
        route_specifier: Some(RouteSpecifier::Rds(Rds {
            config_source: Some(ads()),
            route_config_name: with_slashes(name),
        })),
        http_filters: vec![router()],
        ..HttpConnectionManager::default()
    };
    let listener = Listener {
        name: name.to_owned(),
        api_listener: Some(ApiListener {
            api_listener: Some(pack(&manager)),
        }),
        ..Listener::default()
    };
    Resource::new(Kind::Listener, name, &listener)
}

/// The filter that must come last in a connection manager.
pub(crate) fn router() -> HttpFilter {
    HttpFilter {
        name: "envoy.filters.http.router".to_owned(),
        config_type: Some(http_filter::ConfigType::TypedConfig(pack(&Router {}))),
    }
}
