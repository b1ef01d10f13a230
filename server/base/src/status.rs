//! Converts between a [`ServiceError`] and gRPC's status.
//!
//! etcd's protocol and the released servers identify an error only by its text. This file turns those texts, which can
//! no longer change, back into a [`Kind`]; no other code reads a message.

use quorate_proto::calls::{has_done_nothing, nothing_done, over_size_limit, retry_after};
use quorate_store::EtcdError;
use quorate_types::ErrorCode;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

use crate::service_error::{FIXED_TEXTS, Kind, ServiceError};

/// The metadata that carries the name of one of our own error codes: some share a gRPC code.
const CODE: &str = "quorate-code";
/// The metadata of credentials that a member rejected without confirming its copy of the users.
const STALE: &str = "quorate-stale";

/// After how long to repeat a request that was shed: about the time of a few batches of writes.
const RETRY_AFTER_MS: u32 = 100;

/// The kinds whose text varies, each with a part that does not.
const PARTIAL_TEXTS: [(Kind, &str); 4] = [
    (Kind::TimedOut, "etcdserver: request timed out"),
    // The first is in our text and in grpc-go's, the second in tonic's.
    (Kind::MessageTooLarge, "larger than max"),
    (Kind::MessageTooLarge, "message length too large"),
    (Kind::TlsRequired, quorate_tls::TLS_REQUIRED),
];

fn whole_texts() -> impl Iterator<Item = (Kind, &'static str)> {
    let rejections = EtcdError::all().map(|error| (Kind::Rejected(error), error.message()));
    rejections.chain(FIXED_TEXTS.iter().copied())
}

impl Kind {
    /// The kind of the error that another server has sent with this text.
    pub fn of_text(message: &str) -> Self {
        let whole = whole_texts().find(|(_, text)| *text == message);
        let partial = || {
            PARTIAL_TEXTS
                .into_iter()
                .find(|(_, part)| message.contains(part))
        };
        whole.or_else(partial).map_or(Self::Other, |(kind, _)| kind)
    }

    /// Whether a message quotes a server's error of this kind, as the SDK's errors and a watch's last response do.
    pub fn is_quoted_in(self, message: &str) -> bool {
        let mut texts = whole_texts().chain(PARTIAL_TEXTS);
        texts.any(|(kind, text)| {
            kind == self && message.contains(text.trim_start_matches("etcdserver: "))
        })
    }
}

impl ServiceError {
    /// The status that it was received as; `None` if it arose in this process.
    pub fn received(&self) -> Option<&Status> {
        self.0.received.as_ref()
    }
}

impl From<ServiceError> for Status {
    fn from(ServiceError(error): ServiceError) -> Self {
        let mut status = match error.received {
            Some(received) => received,
            None if error.kind == Kind::UnknownMethod => Self::unknown(error.message),
            None => Self::new(grpc_code(error.code), error.message),
        };
        let metadata = status.metadata_mut();
        if error.names_code {
            metadata.insert(CODE, MetadataValue::from_static(error.code.name()));
        }
        if error.is_stale {
            metadata.insert(STALE, MetadataValue::from_static("true"));
        }
        if error.kind == Kind::TooManyRequests {
            status = retry_after(status, RETRY_AFTER_MS);
        }
        if let Some(bytes) = error.size_limit {
            status = over_size_limit(status, bytes);
        }
        if error.has_done_nothing {
            return nothing_done(status);
        }
        status
    }
}

impl From<Status> for ServiceError {
    fn from(status: Status) -> Self {
        let message = status.message();
        let mut error = Self::new(Kind::of_text(message), error_code(status.code()), message);
        error.0.has_done_nothing = has_done_nothing(&status);
        error.0.received = Some(status);
        error
    }
}

/// The codes that have a counterpart in gRPC.
const CODES: [(ErrorCode, Code); 13] = [
    (ErrorCode::InvalidArgument, Code::InvalidArgument),
    (ErrorCode::Unavailable, Code::Unavailable),
    (ErrorCode::Timeout, Code::DeadlineExceeded),
    (ErrorCode::Conflict, Code::AlreadyExists),
    (ErrorCode::NotFound, Code::NotFound),
    (ErrorCode::Unauthenticated, Code::Unauthenticated),
    (ErrorCode::PermissionDenied, Code::PermissionDenied),
    (ErrorCode::FailedPrecondition, Code::FailedPrecondition),
    (ErrorCode::Cancelled, Code::Cancelled),
    (ErrorCode::ResourceExhausted, Code::ResourceExhausted),
    (ErrorCode::OutOfRange, Code::OutOfRange),
    (ErrorCode::Unimplemented, Code::Unimplemented),
    (ErrorCode::Corrupt, Code::DataLoss),
];

pub(crate) fn grpc_code(code: ErrorCode) -> Code {
    let code = match code {
        ErrorCode::NoEndpoints | ErrorCode::Closed => ErrorCode::Unavailable,
        ErrorCode::LockLost | ErrorCode::SessionExpired => ErrorCode::FailedPrecondition,
        code => code,
    };
    let found = CODES.into_iter().find(|(ours, _)| *ours == code);
    found.map_or(Code::Internal, |(_, theirs)| theirs)
}

pub(crate) fn error_code(code: Code) -> ErrorCode {
    let found = CODES.into_iter().find(|(_, theirs)| *theirs == code);
    found.map_or(ErrorCode::Internal, |(ours, _)| ours)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service_error::{self, from_code, refused};

    #[test]
    fn every_rejection_keeps_etcds_code_and_text_and_is_recognized_again() {
        for reason in EtcdError::all() {
            let status = Status::from(refused(reason));
            assert_eq!(status.code() as i32, reason.code() as i32, "{reason:?}");
            assert_eq!(status.message(), reason.message());
            assert!(status.metadata().is_empty());
            assert!(ServiceError::from(status).is(reason), "{reason:?}");
        }
    }

    #[test]
    fn the_texts_of_released_servers_are_recognized() {
        for (text, kind) in [
            ("etcdserver: no leader", Kind::NoLeader),
            ("etcdserver: request is too large", Kind::TooLarge),
            (
                "etcdserver: request timed out, possibly due to connection lost",
                Kind::TimedOut,
            ),
            (
                "grpc: received message larger than max (9 vs. 8)",
                Kind::MessageTooLarge,
            ),
            ("there is no key \"etcdserver: no leader\"", Kind::Other),
        ] {
            assert_eq!(Kind::of_text(text), kind, "{text}");
        }
    }

    #[test]
    fn clients_get_the_metadata_that_they_decide_by() {
        let error = from_code(ErrorCode::LockLost, "lost").stale();
        let status = Status::from(service_error::nothing_done(error));
        assert_eq!(status.code(), Code::FailedPrecondition);
        assert_eq!(status.metadata().get(CODE).unwrap(), "lock_lost");
        assert_eq!(status.metadata().get(STALE).unwrap(), "true");
        assert!(has_done_nothing(&status));
    }

    /// The error of a request stream passes through the service on its way back to the client.
    #[test]
    fn a_received_status_is_returned_unchanged() {
        let returned = Status::from(ServiceError::from(Status::aborted("gone")));
        assert_eq!(
            (returned.code(), returned.message()),
            (Code::Aborted, "gone")
        );
    }
}
