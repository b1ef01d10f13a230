//! What may be sent twice, and what an answer says of the instance that gave it.

use std::error::Error as StdError;

use http::header::RETRY_AFTER;
use http::{HeaderMap, Method, StatusCode};
use quorate_balance::Outcome;
use quorate_policy::REFUSED_HEADER;

use super::failure;
use super::outgoing::RequestHead;
use crate::exchange::is_idempotent;

/// Says what to make of requests `Q` and answers `A`. Both directions matter: an outcome that blames
/// the instance for the caller's errors takes a good instance out.
pub trait Policy<Q, A> {
    /// A copy, to be sent elsewhere if this attempt fails; `None` if there can be none.
    fn copy(&self, request: &Q) -> Option<Q>;

    /// Whether to send the copy, if this is how the attempt went.
    fn repeats(&self, copy: &Q, outcome: Outcome) -> bool;

    /// What an answer, or the lack of one, says of the instance.
    fn outcome(&self, result: Result<&A, &(dyn StdError + 'static)>) -> Outcome;

    /// The request's head, if it is an HTTP request: `Some(request.into())`. Without it, routes cannot match the
    /// method or path, and the caller's name, baggage and trace context are not sent.
    fn head<'a>(&self, _request: &'a mut Q) -> Option<RequestHead<'a>> {
        None
    }

    /// The HTTP status of an answer, for its span and for traffic reports.
    fn status(&self, _answer: &A) -> Option<u16> {
        None
    }

    /// Whether a response has the header [`REFUSED_HEADER`]. Such a rejection is not retried, and says nothing about
    /// the instance.
    fn is_refused(&self, _answer: &A) -> bool {
        false
    }
}

/// HTTP's own rules: what never left is sent again; what failed, or was asked to come later, if its
/// method is idempotent (RFC 9110, 9.2.2) and its body is in memory. Statuses count as
/// [`Outcome::of_http`] says.
#[derive(Clone, Copy, Debug, Default)]
pub struct HttpPolicy;

impl HttpPolicy {
    fn repeats_method(method: &Method, outcome: Outcome) -> bool {
        match outcome {
            Outcome::ConnectFail => true,
            Outcome::Fail | Outcome::Timeout | Outcome::Overloaded { .. } => {
                is_idempotent(method.as_str())
            }
            Outcome::Ok | Outcome::Cancelled => false,
        }
    }

    fn outcome_of_head(status: StatusCode, headers: &HeaderMap) -> Outcome {
        // One that is not text asks to come later all the same.
        let retry_after = headers.get(RETRY_AFTER);
        let retry_after = retry_after.map(|value| value.to_str().unwrap_or_default());
        Outcome::of_http(status.as_u16(), retry_after)
    }
}

impl<B: Clone, A> Policy<http::Request<B>, http::Response<A>> for HttpPolicy {
    fn copy(&self, request: &http::Request<B>) -> Option<http::Request<B>> {
        Some(request.clone())
    }

    fn head<'a>(&self, request: &'a mut http::Request<B>) -> Option<RequestHead<'a>> {
        Some(request.into())
    }

    fn is_refused(&self, answer: &http::Response<A>) -> bool {
        answer.headers().contains_key(REFUSED_HEADER)
    }

    fn status(&self, answer: &http::Response<A>) -> Option<u16> {
        Some(answer.status().as_u16())
    }

    fn repeats(&self, copy: &http::Request<B>, outcome: Outcome) -> bool {
        Self::repeats_method(copy.method(), outcome)
    }

    fn outcome(&self, result: Result<&http::Response<A>, &(dyn StdError + 'static)>) -> Outcome {
        match result {
            Ok(answer) => Self::outcome_of_head(answer.status(), answer.headers()),
            Err(error) => failure::outcome_of(error),
        }
    }
}

#[cfg(feature = "reqwest")]
impl Policy<reqwest::Request, reqwest::Response> for HttpPolicy {
    fn copy(&self, request: &reqwest::Request) -> Option<reqwest::Request> {
        request.try_clone()
    }

    fn head<'a>(&self, request: &'a mut reqwest::Request) -> Option<RequestHead<'a>> {
        Some(request.into())
    }

    fn is_refused(&self, answer: &reqwest::Response) -> bool {
        answer.headers().contains_key(REFUSED_HEADER)
    }

    fn status(&self, answer: &reqwest::Response) -> Option<u16> {
        Some(answer.status().as_u16())
    }

    fn repeats(&self, copy: &reqwest::Request, outcome: Outcome) -> bool {
        Self::repeats_method(copy.method(), outcome)
    }

    fn outcome(&self, result: Result<&reqwest::Response, &(dyn StdError + 'static)>) -> Outcome {
        match result {
            Ok(answer) => Self::outcome_of_head(answer.status(), answer.headers()),
            Err(error) => failure::outcome_of(error),
        }
    }
}
