//! The interface of a front end, and the parts of gRPC and HTTP that front ends share.
//!
//! A handler decodes a request, builds its `Caller`, calls the service, and encodes the result.
//!
//! - `front_end`: what a front end brings, and what it gets; `router`: which handler gets a request;
//! - `caller`: the sender of a request; `forwarded`: what an edge node adds to one;
//! - `budget`: the bound on unsent responses;
//! - `grpc*`, `gzip`, `request_body`, `websocket`, `http`: shared parts of the protocols;
//! - `listening`, `connection_limit`: sockets; `probes`: how often clients check theirs; `request_metrics`, `sheet`: metrics.

#![allow(missing_docs, reason = "only the server's own crates use this one")]

pub mod budget;
pub mod caller;
pub mod connection_limit;
pub mod forwarded;
mod front_end;
mod grpc;
pub mod grpc_size;
pub mod grpc_stream;
pub mod grpc_timeout;
mod gzip;
pub mod http;
pub mod listening;
pub mod probes;
pub mod request_body;
pub mod request_metrics;
mod router;
pub mod sheet;
mod tasks;
pub mod websocket;

pub use self::budget::{Budget, Scope};
pub use self::front_end::{ConsulNames, FrontEnd, Host, IsLocal, WriteMetrics};
pub use self::grpc::always;
pub use self::http::{BrowserPolicy, Origins};
pub use self::request_metrics::Methods;
pub use self::router::{Answer, Router};
pub use self::tasks::Tasks;
