//! Builds the [`Caller`] of a request from its headers and its connection, for gRPC and HTTP alike.

use std::convert::Infallible;

use axum::extract::FromRequestParts;
use http::HeaderMap;
use http::header::FORWARDED;
use http::request::Parts;

use super::Scope;
use crate::service::Caller;

/// Splits a gRPC request into its caller and its message.
pub(super) fn split<T>(request: tonic::Request<T>) -> (Caller, T) {
    (
        from_headers(request.metadata().as_ref()),
        request.into_inner(),
    )
}

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, Infallible> {
        Ok(from_headers(&parts.headers))
    }
}

fn from_headers(headers: &HeaderMap) -> Caller {
    let is_forwarded = headers.contains_key(FORWARDED) || headers.contains_key("x-forwarded-for");
    Caller {
        source: Scope::source().filter(|_| !is_forwarded),
        requires_leader: headers
            .get("hasleader")
            .is_some_and(|value| value == "true"),
        wants_compaction_progress: headers
            .get("quorate-progress")
            .is_some_and(|value| value == "compaction"),
    }
}
