//! The meaning of a gRPC status's message and trailers, beyond its code.

use std::time::Duration;

use quorate_balance::Outcome;

const RESOURCE_EXHAUSTED: i32 = 8;
/// The words of the gRPC libraries of C, Go, Node.js and Java for a message over a size limit, sent or received.
const OVERSIZED: [&str; 2] = ["larger than", "exceeds maximum size"];

/// The status and the trailer `grpc-retry-pushback-ms` with which a call has ended.
#[derive(Clone, Copy, Debug)]
pub struct GrpcStatus<'a> {
    /// The status code.
    pub code: i32,
    /// The status message.
    pub message: &'a str,
    /// The trailer, if there is one.
    pub pushback: Option<&'a str>,
}

impl GrpcStatus<'_> {
    /// As [`Outcome::of_grpc`]. A message over a size limit is the caller's error, and no overload.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        let is_oversized = self.code == RESOURCE_EXHAUSTED
            && self.message.contains("message")
            && OVERSIZED.iter().any(|words| self.message.contains(words));
        match is_oversized {
            true => Outcome::Ok,
            false => Outcome::of_grpc(self.code, self.pause()),
        }
    }

    /// Whether the server forbids a retry, by a pushback that is negative or no number (gRFC A6).
    #[must_use]
    pub fn forbids_retry(&self) -> bool {
        self.pushback.is_some_and(|text| !text.is_empty()) && self.pause().is_none()
    }

    fn pause(&self) -> Option<Duration> {
        self.pushback?.parse().ok().map(Duration::from_millis)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_oversized_message_is_no_overload() {
        for (message, is_oversized) in [
            (
                "CLIENT: Received message larger than max (5000000 vs. 4194304)",
                true,
            ),
            (
                "grpc: trying to send message larger than max (9 vs. 8)",
                true,
            ),
            ("Attempted to send message with a size larger than 8", true),
            ("gRPC message exceeds maximum size 4194304: 5000000", true),
            ("the queue is larger than its limit", false),
            ("", false),
        ] {
            let status = GrpcStatus {
                code: RESOURCE_EXHAUSTED,
                message,
                pushback: None,
            };
            assert_eq!(status.outcome() == Outcome::Ok, is_oversized, "{message}");
        }
    }

    #[test]
    fn a_pushback_that_is_no_pause_forbids_a_retry() {
        for (pushback, forbids) in [
            (None, false),
            (Some(""), false),
            (Some("0"), false),
            (Some("-1"), true),
            (Some("never"), true),
        ] {
            let status = GrpcStatus {
                code: 14,
                message: "",
                pushback,
            };
            assert_eq!(status.forbids_retry(), forbids, "{pushback:?}");
        }
    }
}
