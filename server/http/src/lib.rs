//! All outgoing HTTP/1.1 requests of the server and the command line: reqwest, with our TLS settings and bounds.
//!
//! - `client`: sends a `request` to its `target`, and returns the `response` or an `error`;
//! - `route`: chooses the proxy; `lookup`: resolves host names;
//! - `backoff`: the pauses between attempts, here and in the server's other retry loops.

#![allow(missing_docs, reason = "only the server's own crates use this one")]

mod backoff;
mod client;
mod error;
mod lookup;
mod request;
mod response;
mod route;
mod target;
#[cfg(test)]
mod tests;

pub use self::backoff::Backoff;
pub use self::client::Client;
pub use self::error::{Error, is_transient};
pub use self::lookup::{connect, resolve};
pub use self::request::Request;
pub use self::response::{Body, Response};
pub use self::route::{Proxy, Route};
pub use self::target::{Target, basic};
