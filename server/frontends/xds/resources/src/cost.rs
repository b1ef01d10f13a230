//! Bounds on the translations that multiply their inputs. Each is checked before the copies are made.
//!
//! Documents are never rejected for their cost, because a gateway's cost changes with other teams' policies, and a
//! service's with its instances. The calls of a service that is too costly fail, because dropping its routes would
//! bypass the policy.

use prost::Message;

use crate::proto::route::Route;

/// The routes of one service: paths × conditions × targets × lanes.
pub(crate) const MAX_SERVICE_ROUTE_BYTES: usize = 16 << 20;
/// The routes of one gateway or sidecar: its own × those of their services.
pub(crate) const MAX_PROXY_ROUTE_BYTES: usize = 32 << 20;
/// The endpoints of one service: instances × subsets.
pub(crate) const MAX_ENDPOINTS: usize = 500_000;

/// The memory of a route, about.
pub(crate) fn route_bytes(route: &Route) -> usize {
    size_of::<Route>() + route.encoded_len()
}
