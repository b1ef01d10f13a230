//! What both ends of a call agree on beside its messages: the bounds of `quorate.v1.Calls`, and how a failure says
//! that nothing was done.

use tonic::Status;
use tonic::metadata::MetadataValue;

use crate::v1::CallFailure;

/// Most calls of a stream that have no answer yet.
pub const MOST_UNANSWERED: usize = 1024;
/// Largest message of requests, in bytes.
pub const LARGEST_MESSAGE: usize = 2 << 20;

const DONE: &str = "quorate-done";
const NOTHING: &str = "nothing";

/// Adds to an error `UNAVAILABLE` that its request has done nothing, and never will: it can be sent again, here or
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

impl From<Status> for CallFailure {
    fn from(status: Status) -> Self {
        Self {
            code: status.code().into(),
            message: status.message().to_owned(),
            has_done_nothing: has_done_nothing(&status),
        }
    }
}

impl From<CallFailure> for Status {
    fn from(failure: CallFailure) -> Self {
        let status = Self::new(failure.code.into(), failure.message);
        if failure.has_done_nothing {
            nothing_done(status)
        } else {
            status
        }
    }
}
