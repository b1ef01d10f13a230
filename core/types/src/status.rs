//! The statuses of responses in one range of numbers: gRPC's codes from 0 to 16, and HTTP's from 100 to 599.

use crate::input;

/// The names of gRPC's codes, by number.
pub const GRPC_NAMES: [&str; 17] = [
    "OK",
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
];

/// Whether a status reports an error of either side. Traffic reports count only these.
#[must_use]
pub const fn is_error(status: u32) -> bool {
    matches!(status, 1..=16 | 400..=599)
}

/// An error status from an HTTP number or a gRPC name, such as `404` or `not_found`.
#[must_use]
pub fn parse(text: &str) -> Option<u32> {
    let grpc = || {
        (0..)
            .zip(GRPC_NAMES)
            .find(|(_, name)| input::is_name(text, &name.to_lowercase()))
    };
    let http = text.parse().ok().filter(|status| *status >= 400);
    http.or_else(|| Some(grpc()?.0))
        .filter(|status| is_error(*status))
}

/// The inverse of [`parse`].
#[must_use]
pub fn name(status: u32) -> String {
    (GRPC_NAMES.get(status as usize)).map_or_else(|| status.to_string(), |name| (*name).to_owned())
}
