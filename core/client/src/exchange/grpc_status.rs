//! The meaning of a gRPC status's message and trailers, beyond its code.

use std::time::Duration;

use quorate_balance::Outcome;

const RESOURCE_EXHAUSTED: i32 = 8;
const INTERNAL: i32 = 13;
/// The codes and words of the official gRPC libraries for a call that would fail at every instance: a message or its
/// metadata is over a size limit, or the request cannot be serialized. A status has all the words of a row.
const CALLERS_FAULTS: [(i32, &[&str]); 9] = [
    // C, with C++, Python, Ruby and PHP; Go; Node.js
    (RESOURCE_EXHAUSTED, &["message", "larger than"]),
    (RESOURCE_EXHAUSTED, &["metadata size exceeds"]),
    // Go, Java
    (RESOURCE_EXHAUSTED, &["message too large"]),
    (INTERNAL, &["header list size to send violates"]),
    (RESOURCE_EXHAUSTED, &["message exceeds maximum size"]),
    (INTERNAL, &["Header size exceeded max allowed size"]),
    // .NET
    (
        RESOURCE_EXHAUSTED,
        &["exceeds the maximum configured message size"],
    ),
    // Swift
    (
        RESOURCE_EXHAUSTED,
        &["exceeded the configured maximum payload size"],
    ),
    // Node.js
    (INTERNAL, &["Request message serialization failure"]),
];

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
        let matches = |(code, words): &(i32, &[&str])| {
            self.code == *code && words.iter().all(|word| self.message.contains(word))
        };
        match CALLERS_FAULTS.iter().any(matches) {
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
            (
                "Received message exceeds the maximum configured message size.",
                true,
            ),
            ("message too large 5000000 > 4194304", true),
            (
                "received metadata size exceeds hard limit (18013 vs. 16384)",
                true,
            ),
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
