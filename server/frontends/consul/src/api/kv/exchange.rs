//! The parameters, bodies, headers and errors that the handlers share.

use std::future::poll_fn;
use std::pin::Pin;

use axum::body::{Body, Bytes, HttpBody as _};
use axum::response::{IntoResponse, Response};
use http::header::CONTENT_TYPE;
use http::{HeaderValue, StatusCode};
use quorate_server_base::service_error::{Kind, ServiceError, to_error};
use quorate_server_service::consul::{Indexed, ReadOptions};
use quorate_types::{Error, ErrorCode};
use serde::Serialize;

use super::wire::Invalid;
use crate::api::blocking::{encode, wait};
use crate::api::error::{Rejection, invalid};
use crate::api::request::Query;

/// The length up to which a body that is too large is still read, and discarded.
const MAX_DISCARDED: usize = 1 << 30;
/// Terraform and OpenTofu split their state upon `too large`. Vault matches `is too large` and `Value exceeds`.
pub(super) const TOO_LARGE: &str = "(Value exceeds the limit: the request is too large)";

pub(super) type Reply = Result<Response, Failure>;

pub(super) enum Failure {
    Rejected(Error),
    /// An error whose status or text Consul's clients match.
    Exact(StatusCode, String),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Rejected(error)
    }
}

impl From<Invalid> for Failure {
    fn from(error: Invalid) -> Self {
        match error {
            Invalid::Request(why) => invalid(why).into(),
            Invalid::TooLarge(why) => over_limit(&why),
            Invalid::Ttl(why) => Self::Exact(StatusCode::INTERNAL_SERVER_ERROR, why),
        }
    }
}

impl From<ServiceError> for Failure {
    fn from(error: ServiceError) -> Self {
        match error.kind() {
            Kind::TooLarge => over_limit(&format!(
                "the request exceeds the server's --max-request-size; split it {TOO_LARGE}"
            )),
            // etcd reports missing credentials as an invalid argument.
            Kind::Rejected(reason) if reason.error_code() == ErrorCode::Unauthenticated => {
                let why = "the credentials are missing or no longer valid; set the Consul token to USER:PASSWORD";
                Error::new(ErrorCode::Unauthenticated, why).into()
            }
            _ => to_error(&error).into(),
        }
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        match self {
            Self::Rejected(error) => Rejection::from(error).into_response(),
            Self::Exact(status, text) => (status, text).into_response(),
        }
    }
}

fn over_limit(why: &str) -> Failure {
    Failure::Exact(
        StatusCode::PAYLOAD_TOO_LARGE,
        format!("invalid_argument: {why}\n"),
    )
}

/// Reads past the limit before it fails. A client that is still sending would get a broken connection instead of the error.
pub(super) async fn read_body(mut body: Body, limit: usize) -> Result<Bytes, Failure> {
    let (mut kept, mut length) = (Vec::new(), 0);
    while length <= limit.max(MAX_DISCARDED)
        && let Some(frame) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await
    {
        let frame = frame.map_err(|_| over_limit("the body is incomplete; send it again"))?;
        let data = frame.into_data().unwrap_or_default();
        length += data.len();
        if length <= limit {
            kept.extend_from_slice(&data);
        }
    }
    if length > limit {
        let why = format!("the body exceeds {limit} bytes; send less {TOO_LARGE}");
        return Err(over_limit(&why));
    }
    Ok(kept.into())
}

/// Whether a parameter is there, with any value: `recurse=false` recurses in Consul.
pub(super) fn has(query: &Query, name: &str) -> bool {
    !matches!(query.flag(name), Ok(None))
}

pub(super) fn number(query: &Query, name: &'static str) -> Result<u64, Error> {
    let parsed = query.get(name).map_or(Ok(0), str::parse);
    parsed.map_err(|_| invalid(format!("'{name}' must be an unsigned 64-bit number")))
}

/// Rejects a request with more than one of these parameters.
pub(super) fn at_most_one(query: &Query, names: &[&str]) -> Result<(), Error> {
    match Vec::from_iter(names.iter().filter(|name| has(query, name)))[..] {
        [first, second, ..] => Err(invalid(format!(
            "'{first}' conflicts with '{second}'; pass only one"
        ))),
        _ => Ok(()),
    }
}

pub(super) fn read_options(query: &Query) -> Result<ReadOptions, Error> {
    at_most_one(query, &["stale", "consistent"])?;
    Ok(ReadOptions {
        is_stale: has(query, "stale"),
        index: number(query, "index")?,
        wait: wait(query)?,
    })
}

pub(super) fn json(document: &impl Serialize) -> Reply {
    Ok(([(CONTENT_TYPE, "application/json")], encode(document)?).into_response())
}

pub(super) fn with_index<T>(mut response: Response, read: &Indexed<T>) -> Response {
    let has_leader = if read.has_leader { "true" } else { "false" };
    let headers = response.headers_mut();
    headers.insert("x-consul-index", read.index.into());
    headers.insert("x-consul-knownleader", HeaderValue::from_static(has_leader));
    headers.insert("x-consul-lastcontact", HeaderValue::from_static("0"));
    response
}
