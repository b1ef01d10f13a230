//! Errors as Consul's clients expect them: a status and one line of text.

use axum::response::{IntoResponse, Response};
use http::StatusCode;
pub(super) use quorate_mapping::invalid;
use quorate_server_api::http::retry_after;
use quorate_server_base::printable::printable;
use quorate_types::{Error, ErrorCode};

const MAX_MESSAGE: usize = 1_024;

pub(super) struct Rejection(Error);

impl From<Error> for Rejection {
    fn from(error: Error) -> Self {
        Self(error)
    }
}

impl IntoResponse for Rejection {
    fn into_response(self) -> Response {
        let code = self.0.code();
        let status = match code {
            ErrorCode::InvalidArgument | ErrorCode::FailedPrecondition => StatusCode::BAD_REQUEST,
            // Consul has no 401.
            ErrorCode::Unauthenticated | ErrorCode::PermissionDenied => StatusCode::FORBIDDEN,
            ErrorCode::NotFound => StatusCode::NOT_FOUND,
            ErrorCode::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
            ErrorCode::Unimplemented => StatusCode::NOT_IMPLEMENTED,
            ErrorCode::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        let message = printable(self.0.message(), MAX_MESSAGE);
        (
            status,
            retry_after(&self.0),
            format!("{}: {message}\n", code.name()),
        )
            .into_response()
    }
}
