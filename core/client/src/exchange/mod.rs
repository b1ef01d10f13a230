//! The request handling that the adapters and middlewares of all languages share. A binding only translates to and from
//! its libraries.
//!
//! | side | part | decides |
//! |---|---|---|
//! | caller | [`Attempts`] | where each attempt of a request goes, its time limits, and whether a retry or a hedged copy follows |
//! | caller | [`Verdict`] | what the end of an attempt is evidence of |
//! | caller | [`GrpcStatus`] | a gRPC call's outcome, and whether its server forbids a retry |
//! | caller | [`json_rpc`] | the method of a request, and whether a response is a failure |
//! | provider | [`Incoming`] | who the caller is, and which headers go on to the next hop |
//! | provider | [`Rejection`] | the response to a request that is not admitted |
//! | provider | [`refusal_mark`] | the mark on a response that passes a refusal on |
//! | provider | [`Served`] | what the end of a request counts as |
//! | both | [`header_text`] | the spelling of a header's value, for the policy and for the next hop |

mod attempts;
mod grpc_status;
mod hedge;
mod incoming;
pub mod json_rpc;
mod rejection;
mod served;
mod verdict;

pub use attempts::{Attempts, Retry, is_idempotent};
pub use grpc_status::GrpcStatus;
pub use hedge::{HedgeOffer, SAFE_TO_RACE_LABEL};
pub use incoming::{Begun, Incoming, Received};
pub use quorate_policy::{header_text, latin1_header_text};
pub use rejection::{Rejected, Rejection};
pub use served::Served;
pub use verdict::{Verdict, refusal_mark};

use quorate_policy::Call;

/// The gRPC trailer with the milliseconds after which a rejected call may be retried.
pub const PUSHBACK_TRAILER: &str = "grpc-retry-pushback-ms";

/// A [`Call`] that owns its texts.
#[derive(Clone, Default)]
pub struct OwnedCall {
    /// The HTTP method; see [`Call::method`].
    pub method: String,
    /// The request's path; see [`Call::path`].
    pub path: String,
    /// The W3C `baggage` header; see [`Call::baggage`].
    pub baggage: String,
    /// The calling service; see [`Call::caller`].
    pub caller: String,
    /// Whether a verified certificate names the caller; see [`Call::verified`].
    pub is_verified: bool,
    /// The call's labels; see [`Call::labels`].
    pub labels: Vec<(String, String)>,
    /// The request's headers; see [`Call::headers`].
    pub headers: Vec<(String, String)>,
}

impl OwnedCall {
    /// A [`Call`] that borrows these fields.
    pub fn call(&self) -> Call<'_> {
        Call::new()
            .method(&self.method)
            .path(&self.path)
            .baggage(&self.baggage)
            .caller(&self.caller)
            .verified(self.is_verified)
            .labels(&self.labels)
            .headers(&self.headers)
    }
}
