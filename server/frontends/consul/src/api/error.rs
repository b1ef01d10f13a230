//! Errors as Consul's clients expect them: a status and one line of text.

use axum::Extension;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
pub(super) use quorate_mapping::invalid;
use quorate_server_api::caller::FORWARDED_BY_EDGE;
use quorate_server_api::http::retry_after;
use quorate_server_base::printable::printable;
use quorate_server_service::consul::reports_health;
use quorate_types::{Error, ErrorCode};

const MAX_MESSAGE: usize = 1_024;

/// Applies [`replace_503`] unless an edge node has forwarded the request. The edge node applies it, because 503 makes it try
/// another member.
pub(super) async fn replace_503_if_direct(request: Request, next: Next) -> Response {
    let is_direct = !request.headers().contains_key(FORWARDED_BY_EDGE);
    let uri = request.uri().clone();
    let response = next.run(request).await;
    match is_direct {
        true => replace_503(uri.path(), response),
        false => response,
    }
}

/// Gives a temporary failure Consul's status 500, after which Patroni and Go's locks try again.
pub(super) fn replace_503(path: &str, mut response: Response) -> Response {
    if response.status() == StatusCode::SERVICE_UNAVAILABLE && !reports_health(path) {
        *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
    }
    response
}

pub(super) struct Rejection {
    error: Error,
    /// Consul's own words for the error, which its clients search the text for.
    words: String,
}

impl Rejection {
    /// The failure of a request that names a service's ID.
    pub(super) fn of_service(error: Error, id: &str) -> Self {
        Self::if_unknown(error, format!("Unknown service ID {id:?}"))
    }

    /// The failure of a request that names a check. Clients register again upon the words of Consul 1.11, or earlier ones.
    pub(super) fn of_check(error: Error, id: &str) -> Self {
        let words = format!("Unknown check ID {id:?}; CheckID {id:?} does not have associated TTL");
        Self::if_unknown(error, words)
    }

    fn if_unknown(error: Error, words: String) -> Self {
        match error.code() {
            ErrorCode::NotFound => Self { error, words },
            _ => error.into(),
        }
    }
}

impl From<Error> for Rejection {
    fn from(error: Error) -> Self {
        let says = |cause: &str| error.message().contains(cause);
        let words = String::from(match error.code() {
            ErrorCode::PermissionDenied => "Permission denied",
            ErrorCode::Unauthenticated => "Permission denied; ACL not found",
            // Not after a timeout, because the request may have taken effect.
            ErrorCode::Unavailable if says("no leader") || says("no quorum") => "No cluster leader",
            _ => "",
        });
        Self { error, words }
    }
}

impl IntoResponse for Rejection {
    fn into_response(self) -> Response {
        let code = self.error.code();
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
        let message = printable(self.error.message(), MAX_MESSAGE);
        let words = match self.words.as_str() {
            "" => String::new(),
            words => format!(" ({})", printable(words, MAX_MESSAGE)),
        };
        (
            status,
            Extension(code),
            retry_after(&self.error),
            format!("{}: {message}{words}\n", code.name()),
        )
            .into_response()
    }
}
