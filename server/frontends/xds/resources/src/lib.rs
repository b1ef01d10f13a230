//! Envoy's xDS API: its messages, and the translation of services and policies into them.
//!
//! The crate is pure: it has no thread, socket or clock.
//!
//! | Module | Job |
//! |---|---|
//! | [`proto`], `resource` | the messages; an encoded resource and its type |
//! | [`node`], [`name`] | a client's description of itself; the names of resources |
//! | `translate` | a service's instances and policy as clusters, endpoints and routes |
//! | [`attribution`], [`responses`] | the route of the calls in a load report; their statuses and refusals |
//! | `cost` | the bounds on routes and endpoints |
//! | `gaps` | the parts of a policy that a kind of client cannot express |
//! | [`clients`] | the listing of connected clients |
//! | [`stream`] | the state of one ADS stream |
//! | [`gateway`], [`sidecar`], [`proxy`] | the listeners of Envoy in these roles; what both share |

pub mod attribution;
pub mod clients;
mod cost;
mod gaps;
pub mod gateway;
pub mod name;
pub mod node;
pub mod proto;
pub mod proxy;
mod resource;
pub mod responses;
pub mod sidecar;
pub mod stream;
mod translate;

pub use gaps::{Gap, gaps, ignored_by_caller};
pub use node::{Dialect, Profile};
pub use resource::{Kind, Resource};
pub use translate::{
    HASH_HEADER, MAX_LANES, Translation, api_listener, route_configuration, translate,
};
