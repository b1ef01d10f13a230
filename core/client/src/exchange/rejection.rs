//! The response to a request that was not admitted.

use std::time::Duration;

use quorate_policy::{REFUSED_HEADER, orca};
use quorate_types::ErrorCode;

use super::PUSHBACK_TRAILER;
use crate::Refusal;

/// The error of an admission, as a binding has it.
#[derive(Clone, Copy, Debug)]
pub struct Rejected<'a> {
    /// The name of its [`ErrorCode`].
    pub code: &'a str,
    /// The error's message.
    pub message: &'a str,
    /// The time to wait before a retry; see [`Refusal::retry_after`].
    pub retry_after: Option<Duration>,
    /// The value of the header `quorate-refused`; see [`Refusal::refused`].
    pub refused: Option<&'a str>,
}

impl<'a> From<&'a Refusal> for Rejected<'a> {
    fn from(refusal: &'a Refusal) -> Self {
        Self {
            code: refusal.code().name(),
            message: refusal.error().message(),
            retry_after: refusal.retry_after(),
            refused: refusal.refused(),
        }
    }
}

/// The response that a middleware sends for a rejected request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The HTTP status or gRPC code.
    pub status: u16,
    /// The HTTP headers or gRPC trailers. A trailer whose name ends in `-bin` has its bytes, before base64.
    pub headers: Vec<(&'static str, String)>,
    /// The HTTP body or gRPC message.
    pub body: String,
}

impl Rejected<'_> {
    /// The response to an HTTP request or a gRPC call.
    #[must_use]
    pub fn response(&self, is_grpc: bool) -> Rejection {
        let (http, grpc) = match self.code {
            code if code == ErrorCode::PermissionDenied.name() => (403, 7),
            code if code == ErrorCode::ResourceExhausted.name() => (429, 8),
            _ => (503, 14),
        };
        let message = self.public_message();
        let wait = |unit: Duration| {
            let units = self.retry_after?.as_nanos().div_ceil(unit.as_nanos());
            Some(units.max(1).to_string())
        };
        let mut headers = Vec::from_iter(self.refused.map(|why| (REFUSED_HEADER, why.to_owned())));
        let (status, body) = if is_grpc {
            headers.extend(wait(Duration::from_millis(1)).map(|wait| (PUSHBACK_TRAILER, wait)));
            if http != 503 {
                headers.push((orca::TRAILER, orca::report(self.refused.is_some())));
            }
            (grpc, message.to_owned())
        } else {
            headers.extend(wait(Duration::from_secs(1)).map(|wait| ("retry-after", wait)));
            headers.push(("content-type", "application/json".to_owned()));
            let body = serde_json::json!({"code": self.code, "message": message});
            (http, body.to_string())
        };
        Rejection {
            status,
            headers,
            body,
        }
    }

    /// Only a policy's decision concerns the caller. Any other error may name the registry's address or the
    /// provider's login, so it goes to the log.
    fn public_message(&self) -> &str {
        if self.refused.is_some() || self.retry_after.is_some() {
            return self.message;
        }
        if self.code != ErrorCode::Cancelled.name() {
            tracing::warn!(
                "cannot check a request against its policy: {}",
                self.message
            );
        }
        "the service cannot check its policy; try again later"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_error_but_a_decision_of_the_policy_is_shown() {
        for code in ErrorCode::ALL {
            let rejected = Rejected {
                code: code.name(),
                message: "user shop at 10.0.0.1:2379",
                retry_after: None,
                refused: None,
            };
            for is_grpc in [false, true] {
                assert!(!format!("{:?}", rejected.response(is_grpc)).contains("10.0.0.1"));
            }
        }
    }

    #[test]
    fn a_wait_is_rounded_up_and_never_zero() {
        for (micros, seconds, millis) in [(0, "1", "1"), (1_000_001, "2", "1001")] {
            let rejected = Rejected {
                code: "resource_exhausted",
                message: "",
                retry_after: Some(Duration::from_micros(micros)),
                refused: None,
            };
            assert_eq!(
                rejected.response(false).headers[0],
                ("retry-after", seconds.to_owned())
            );
            assert_eq!(
                rejected.response(true).headers[0],
                (PUSHBACK_TRAILER, millis.to_owned())
            );
        }
    }
}
