//! etcd's two kinds of v2 errors: with an `errorCode` for keys, and with only a message for everything else.

use axum::response::{IntoResponse, Response};
use http::StatusCode;
use quorate_server_base::service_error::{EtcdError, Kind, ServiceError};
use quorate_server_service::V2Failure;
use quorate_types::ErrorCode;
use quorate_v2::{Code, V2Error};
use serde::Serialize;
use serde_json::json;

use super::json;

/// An error of `/v2/keys`.
pub(super) struct KeyError(StatusCode, V2Error);

/// An error of the other paths.
pub(super) struct ClusterError(pub(super) StatusCode, pub(super) String);

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Document<'a> {
    error_code: u32,
    message: &'static str,
    #[serde(skip_serializing_if = "str::is_empty")]
    cause: &'a str,
    index: u64,
}

impl From<V2Error> for KeyError {
    fn from(error: V2Error) -> Self {
        let status = StatusCode::from_u16(Code::of(&error).status());
        Self(status.unwrap_or(StatusCode::BAD_REQUEST), error)
    }
}

impl From<ServiceError> for KeyError {
    fn from(status: ServiceError) -> Self {
        let ClusterError(status, cause) = status.into();
        match status {
            StatusCode::UNAUTHORIZED => Code::denied().into(),
            StatusCode::BAD_REQUEST => Code::InvalidForm.at(cause, 0).into(),
            StatusCode::NOT_IMPLEMENTED => Self(status, Code::Internal.at(cause, 0)),
            _ => Code::Internal.at(cause, 0).into(),
        }
    }
}

impl From<V2Failure> for KeyError {
    fn from(failure: V2Failure) -> Self {
        match failure {
            V2Failure::Rejected(error) => error.into(),
            V2Failure::Failed(status) => status.into(),
        }
    }
}

impl IntoResponse for KeyError {
    fn into_response(self) -> Response {
        let Self(status, error) = self;
        let body = json::line(&Document {
            error_code: error.code,
            message: Code::of(&error).message(),
            cause: &error.cause,
            index: error.index,
        });
        let mut response = json::respond(status, body);
        let headers = response.headers_mut();
        headers.insert("x-etcd-index", error.index.into());
        response
    }
}

impl From<ServiceError> for ClusterError {
    fn from(status: ServiceError) -> Self {
        let message = status.message();
        let is_denied = matches!(status.kind(), Kind::Rejected(EtcdError::Auth(error))
            if matches!(error.error_code(), ErrorCode::Unauthenticated | ErrorCode::PermissionDenied));
        if is_denied {
            return Self(StatusCode::UNAUTHORIZED, Code::denied().cause);
        }
        let code = match status.code() {
            _ if status.kind() == Kind::ReadOnly => StatusCode::NOT_IMPLEMENTED,
            ErrorCode::InvalidArgument => StatusCode::BAD_REQUEST,
            ErrorCode::NotFound => StatusCode::NOT_FOUND,
            ErrorCode::FailedPrecondition | ErrorCode::Conflict => StatusCode::CONFLICT,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self(code, message.to_owned())
    }
}

impl IntoResponse for ClusterError {
    fn into_response(self) -> Response {
        json::respond(self.0, json::line(&json!({"message": self.1})))
    }
}
