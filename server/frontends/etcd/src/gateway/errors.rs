//! Turns a gRPC status into the JSON and the HTTP status of etcd's gateway.

use bytes::Bytes;
use http::header::{CONTENT_TYPE, WWW_AUTHENTICATE};
use http::{HeaderValue, Response, StatusCode};
use http_body_util::{Full, StreamBody};
use hyper::body::Frame;
use quorate_gateway::Route;
use serde_json::{Value, json};
use tonic::body::Body;
use tonic::{Code, Status};

use super::responses::json_response;

/// The response to a call that failed, unless it failed as a stream.
pub(super) fn unary(status: &Status) -> Response<Body> {
    let mut response = failure(status, Body::new(document(status).to_string()));
    if status.code() == Code::Unauthenticated
        && let Ok(challenge) = HeaderValue::from_str(status.message())
    {
        response.headers_mut().insert(WWW_AUTHENTICATE, challenge);
    }
    response
}

/// The response to a stream that failed before its first message. It is chunked too, as clients of a stream expect.
pub(super) fn stream(status: &Status) -> Response<Body> {
    let frames = futures::stream::iter([Ok::<_, Status>(Frame::data(line(status)))]);
    failure(status, Body::new(StreamBody::new(frames)))
}

/// The last line of a stream that fails.
pub(super) fn line(status: &Status) -> Bytes {
    format!("{}\n", json!({ "error": document(status) })).into()
}

/// etcd's lock and election services lose the code of an error, and keep its text. Over gRPC, the SDKs need the code.
pub(super) fn as_in_etcd(route: &Route, status: Status) -> Status {
    let is_recipe = !route.rpc.starts_with("/etcdserverpb.");
    match status.code() {
        // These come from outside those services.
        Code::DeadlineExceeded | Code::Unavailable | Code::ResourceExhausted => status,
        _ if is_recipe => Status::unknown(status.message()),
        _ => status,
    }
}

/// etcd's response, which is not JSON.
pub(super) fn certificate_has_a_user() -> Response<Body> {
    const TEXT: &[u8] =
        b"CommonName of client sending a request against gateway will be ignored and not used as expected\n";
    let mut response = failure(
        &Status::invalid_argument(""),
        Body::new(Full::new(Bytes::from_static(TEXT))),
    );
    let plain = HeaderValue::from_static("text/plain; charset=utf-8");
    response.headers_mut().insert(CONTENT_TYPE, plain);
    response
}

fn document(status: &Status) -> Value {
    json!({ "code": status.code() as i32, "message": status.message() })
}

fn failure(status: &Status, body: Body) -> Response<Body> {
    let mut response = json_response(body);
    *response.status_mut() = http_status(status.code());
    // For the request metrics.
    response.extensions_mut().insert(status.code());
    response
}

/// The mapping in `google/rpc/code.proto`.
fn http_status(code: Code) -> StatusCode {
    match code {
        Code::Ok => StatusCode::OK,
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => {
            StatusCode::BAD_REQUEST
        }
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Cancelled => StatusCode::from_u16(499).expect("a status has three digits"),
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
    }
}
