//! Builds the [`Caller`] of a request from its headers and its connection, for gRPC and HTTP alike.

use std::convert::Infallible;

use axum::extract::FromRequestParts;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, header};
use quorate_server_base::service_error::{ServiceError, to_error};
use quorate_server_node::auth::{Identity, LoginSource};
use quorate_server_service::Caller;
use quorate_types::{Error, ErrorCode};

use super::{Scope, forwarded};

/// The header of a request that an edge node forwards, with its id. The edge node's certificate then names no user.
pub const FORWARDED_BY_EDGE: &str = "quorate-edge";

/// Splits a gRPC request into its caller and its message.
pub fn split<T>(request: tonic::Request<T>) -> (Caller, T) {
    (
        from_headers(request.metadata().as_ref()),
        request.into_inner(),
    )
}

/// Extracts the caller of an HTTP request.
pub struct Calling(pub Caller);

impl<S: Sync> FromRequestParts<S> for Calling {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, Infallible> {
        Ok(Self(from_headers(&parts.headers)))
    }
}

pub fn from_headers(headers: &HeaderMap) -> Caller {
    let address = Scope::source();
    let known = Scope::certificate().map_or(Identity::Anonymous, Identity::Certificate);
    let mut caller = Caller {
        credentials: known.into(),
        source: address,
        login_source: LoginSource {
            address,
            connection: Scope::connection(),
        },
        ..Caller::default()
    };
    // One pass over a few headers costs less than a lookup of each name.
    let (mut token, mut authorization, mut protocols) = (None, None, None);
    for (name, value) in headers {
        match name.as_str() {
            "token" => token = token.or(Some(value)),
            "authorization" => authorization = authorization.or(Some(value)),
            "sec-websocket-protocol" => protocols = protocols.or(Some(value)),
            "forwarded" | "x-forwarded-for" => caller.source = None,
            FORWARDED_BY_EDGE => {
                caller.credentials.forget_certificate();
                caller.edge = Scope::forwarded().and_then(|_| {
                    // The first one is verified.
                    headers.get(name)?.to_str().ok()?.parse().ok()
                });
                caller.is_source_reported =
                    Scope::forwarded().is_some_and(|client| client.is_remote);
            }
            forwarded::READ_ONLY => caller.is_read_only = true,
            "hasleader" => caller.requires_leader = value == "true",
            "quorate-progress" => caller.wants_compaction_progress = value == "compaction",
            "quorate-roles" => caller.wants_exact_roles = value == "exact",
            "quorate-snapshot" => caller.wants_native_snapshot = value == "native",
            "quorate-stale" => caller.accepts_stale_snapshot = value == "true",
            "quorate-grant" => caller.adds_rights = value == "add",
            "quorate-login" => caller.wants_local_login = value == "local",
            _ => {}
        }
    }
    if let Some(token) = token
        .or(authorization)
        .cloned()
        .or_else(|| protocol_token(protocols?))
    {
        caller.credentials.set_token(token);
    }
    caller
}

/// The error for a failed identification, in a protocol that is not etcd's. There, a wrong password is an invalid argument.
pub fn unidentified(error: &ServiceError, advice: &str) -> Error {
    match error.code() {
        ErrorCode::Unavailable | ErrorCode::ResourceExhausted => to_error(error),
        _ => Error::new(
            ErrorCode::Unauthenticated,
            format!("the credentials are missing or wrong; {advice}"),
        ),
    }
}

/// The value of a cookie, unless it is empty.
pub fn cookie(headers: &HeaderMap, name: &str) -> Option<HeaderValue> {
    let lines = headers.get_all(header::COOKIE).into_iter();
    let value = lines
        .flat_map(|line| line.as_bytes().split(|byte| *byte == b';'))
        .find_map(|pair| {
            let rest = pair.trim_ascii().strip_prefix(name.as_bytes())?;
            rest.strip_prefix(b"=").filter(|value| !value.is_empty())
        });
    HeaderValue::from_bytes(value?).ok()
}

/// A browser cannot add a header to a WebSocket request, so it offers the protocols `Bearer, TOKEN`.
fn protocol_token(protocols: &HeaderValue) -> Option<HeaderValue> {
    let mut offered = protocols.to_str().ok()?.split(',').map(str::trim);
    offered.find(|protocol| protocol.eq_ignore_ascii_case("bearer"))?;
    HeaderValue::from_str(offered.next()?).ok()
}
