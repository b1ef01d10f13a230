//! Gives a request over the message size limit grpc-go's error. tonic's is `OutOfRange`, which etcd's clients take for a
//! compacted revision.

use http::header::USER_AGENT;
use http::{HeaderMap, Response};
use tonic::body::Body;
use tonic::{Code, Status};

/// Whether the request is from a Quorate SDK. Those recognize tonic's error, and would retry `ResourceExhausted`. They
/// put their client name before tonic's.
pub(super) fn is_from_sdk(headers: &HeaderMap) -> bool {
    let agent = headers.get(USER_AGENT).map(|agent| agent.as_bytes());
    let last_word =
        agent.and_then(|agent| Some(&agent[agent.iter().rposition(|&byte| byte == b' ')?..]));
    last_word.is_some_and(|word| word.starts_with(b" tonic/"))
}

/// Replaces the error of a call that failed before its response began.
pub fn in_response(response: Response<Body>) -> Response<Body> {
    match response.extensions().get().and_then(translate) {
        Some(status) => status.into_http(),
        None => response,
    }
}

/// `None` for any other error.
pub(super) fn translate(status: &Status) -> Option<Status> {
    if status.code() != Code::OutOfRange {
        return None;
    }
    let (size, limit) = status
        .message()
        .strip_prefix("Error, decoded message length too large: found ")?
        .strip_suffix(" bytes")?
        .split_once(" bytes, the limit is: ")?;
    Some(Status::resource_exhausted(format!(
        "grpc: received message larger than max ({size} vs. {limit})"
    )))
}
