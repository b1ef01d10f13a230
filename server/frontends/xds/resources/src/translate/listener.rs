//! LDS for gRPC: the listener that a channel's target names.

use crate::name::with_slashes;
use crate::proto::hcm::HttpConnectionManager;
use crate::proto::listener::{ApiListener, Listener};
use crate::proto::pack;
use crate::proxy::http::{rds, router};
use crate::{Kind, Resource};

/// The listener for the target `xds:///NAME`. It refers to the route configuration of the same name, with `/` for `~`.
#[must_use]
pub fn api_listener(name: &str) -> Resource {
    let manager = HttpConnectionManager {
        route_specifier: Some(rds(with_slashes(name))),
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
