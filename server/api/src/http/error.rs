//! How a refusal looks: a status for HTTP, and in JSON the stable code, what happened, and what to do next.

use axum::Json;
use axum::response::{IntoResponse, Response};
use http::{StatusCode, header};
use quorate_server_base::service_error::{ServiceError, to_error};
use quorate_types::{Error, ErrorCode};
use serde::Serialize;
use utoipa::ToSchema;

const LOGIN_ADVICE: &str =
    "get a token with POST /v1/login, and send it as 'Authorization: Bearer TOKEN'";
const BASIC_ADVICE: &str =
    "send a user and password with Basic authentication (basic_auth in Prometheus)";

/// One of our own errors, on its way to an HTTP client.
#[derive(Debug)]
pub struct HttpError {
    status: StatusCode,
    error: Error,
    accepts_basic: bool,
}

/// An error.
#[derive(Serialize, ToSchema)]
#[schema(as = Error)]
pub struct ErrorDocument {
    /// Stable, machine-readable error code.
    #[schema(examples("not_found"))]
    code: &'static str,
    /// Human-readable description of the error.
    message: String,
    /// Suggested next step.
    next_step: &'static str,
    /// Whether the same request may succeed later.
    retryable: bool,
}

impl HttpError {
    /// An error of this kind; `message` is one line, without a full stop.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Error::new(code, message).into()
    }

    /// What was asked for can't be read.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::InvalidArgument, message)
    }

    /// For a route that accepts Basic authentication.
    pub fn accepting_basic(mut self) -> Self {
        self.accepts_basic = true;
        self
    }

    pub fn message(&self) -> &str {
        self.error.message()
    }

    /// The same error with a more specific status than its code gives.
    pub(super) fn with_status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    /// The response's body.
    pub fn document(&self) -> ErrorDocument {
        let code = self.error.code();
        ErrorDocument {
            code: code.name(),
            message: self.error.message().to_owned(),
            next_step: match code {
                ErrorCode::Unauthenticated if self.accepts_basic => BASIC_ADVICE,
                ErrorCode::Unauthenticated => LOGIN_ADVICE,
                _ => code.next_step(),
            },
            retryable: code.is_retryable(),
        }
    }
}

impl From<Error> for HttpError {
    fn from(error: Error) -> Self {
        let status = status(error.code());
        Self {
            status,
            error,
            accepts_basic: false,
        }
    }
}

impl From<ServiceError> for HttpError {
    fn from(error: ServiceError) -> Self {
        to_error(&error).into()
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        // Not `Basic`, for which a browser would prompt, and then send the password unasked.
        let challenge = [(header::WWW_AUTHENTICATE, "Bearer realm=\"quorate\"")];
        let challenge = (self.status == StatusCode::UNAUTHORIZED).then_some(challenge);
        let pause = retry_after(&self.error);
        (self.status, challenge, pause, Json(self.document())).into_response()
    }
}

/// The header of a request that was shed.
pub fn retry_after(error: &Error) -> Option<[(header::HeaderName, &'static str); 1]> {
    error
        .has_retry_hint()
        .then_some([(header::RETRY_AFTER, "1")])
}

pub fn status(code: ErrorCode) -> StatusCode {
    match code {
        ErrorCode::InvalidArgument => StatusCode::BAD_REQUEST,
        ErrorCode::Unauthenticated => StatusCode::UNAUTHORIZED,
        ErrorCode::PermissionDenied => StatusCode::FORBIDDEN,
        ErrorCode::NotFound => StatusCode::NOT_FOUND,
        ErrorCode::Conflict | ErrorCode::FailedPrecondition => StatusCode::CONFLICT,
        ErrorCode::OutOfRange => StatusCode::GONE,
        ErrorCode::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        ErrorCode::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        ErrorCode::Unavailable | ErrorCode::Closed => StatusCode::SERVICE_UNAVAILABLE,
        ErrorCode::Timeout => StatusCode::GATEWAY_TIMEOUT,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}
