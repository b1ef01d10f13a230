//! What both ends of a call agree on beside its messages: the bounds of `Calls` and `Holders`, and how a failure says
//! that nothing was done.

use tonic::Status;
use tonic::metadata::MetadataValue;

use crate::v1::CallFailure;

/// The maximum number of holders in one request of `quorate.v1.Holders`.
pub const MAX_ANNOUNCED_HOLDERS: usize = 256;

/// Most calls of a stream that have no answer yet.
pub const MOST_UNANSWERED: usize = 1024;
/// Largest message of requests, in bytes.
pub const LARGEST_MESSAGE: usize = 2 << 20;

const DONE: &str = "quorate-done";
const NOTHING: &str = "nothing";
/// gRFC A6's pushback.
const PUSHBACK: &str = "grpc-retry-pushback-ms";
const SIZE_LIMIT: &str = "quorate-max-request-bytes";

/// Adds to an error that its request has done nothing, and never will: it can be sent again, here or
/// elsewhere. etcd's clients can't know that, and ours would not of etcd.
#[must_use]
pub fn nothing_done(mut status: Status) -> Status {
    status
        .metadata_mut()
        .insert(DONE, MetadataValue::from_static(NOTHING));
    status
}

/// Whether an error says [so](nothing_done).
#[must_use]
pub fn has_done_nothing(status: &Status) -> bool {
    status
        .metadata()
        .get(DONE)
        .is_some_and(|done| done == NOTHING)
}

/// Adds to an error after how many milliseconds its request should be sent again.
#[must_use]
pub fn retry_after(mut status: Status, milliseconds: u32) -> Status {
    status.metadata_mut().insert(PUSHBACK, milliseconds.into());
    status
}

/// The milliseconds that an error [names](retry_after).
#[must_use]
pub fn pushback_ms(status: &Status) -> Option<u64> {
    status.metadata().get(PUSHBACK)?.to_str().ok()?.parse().ok()
}

/// Adds to an error the size limit that its request exceeds, since etcd's text for that error cannot change.
#[must_use]
pub fn over_size_limit(mut status: Status, bytes: u32) -> Status {
    status.metadata_mut().insert(SIZE_LIMIT, bytes.into());
    status
}

/// The bytes that an error [names](over_size_limit).
#[must_use]
pub fn size_limit(status: &Status) -> Option<u32> {
    status
        .metadata()
        .get(SIZE_LIMIT)?
        .to_str()
        .ok()?
        .parse()
        .ok()
}

impl From<Status> for CallFailure {
    fn from(status: Status) -> Self {
        Self {
            code: status.code().into(),
            message: status.message().to_owned(),
            has_done_nothing: has_done_nothing(&status),
            retry_after_ms: pushback_ms(&status).map_or(0, |ms| ms.try_into().unwrap_or(u32::MAX)),
            max_request_bytes: size_limit(&status).unwrap_or(0),
        }
    }
}

impl From<CallFailure> for Status {
    fn from(failure: CallFailure) -> Self {
        let mut status = Self::new(failure.code.into(), failure.message);
        if failure.retry_after_ms > 0 {
            status = retry_after(status, failure.retry_after_ms);
        }
        if failure.max_request_bytes > 0 {
            status = over_size_limit(status, failure.max_request_bytes);
        }
        if failure.has_done_nothing {
            nothing_done(status)
        } else {
            status
        }
    }
}
