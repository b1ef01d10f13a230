//! From what went wrong inside to what a gRPC client is told. The only place that knows both.

use quorate_auth::AuthError;
use quorate_proto::calls::nothing_done;
use quorate_raft::ProposeError;
use quorate_store::EtcdError;
use quorate_types::{Error, ErrorCode};
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

/// A refusal, with etcd's code and exact text.
pub(crate) fn refused(error: EtcdError) -> Status {
    Status::new(Code::from(error.code() as i32), error.message())
}

/// A rejected login or a missing right, with etcd's code and exact text.
pub(crate) fn denied(error: AuthError) -> Status {
    let status = refused(EtcdError::Auth(error));
    if error == AuthError::NotReady {
        return nothing_done(status);
    }
    status
}

/// A proposal or a linearizable read without an answer, in etcd's words.
pub(crate) fn unanswered(error: ProposeError) -> Status {
    let may_take_effect = error.may_take_effect();
    let status = match error {
        ProposeError::Etcd(error) => refused(error),
        ProposeError::NoLeader { .. } => no_leader(),
        ProposeError::LeaderChanged => Status::unavailable("etcdserver: leader changed"),
        ProposeError::Timeout | ProposeError::NotProposed => {
            Status::unavailable("etcdserver: request timed out")
        }
        ProposeError::TooManyRequests => {
            Status::resource_exhausted("etcdserver: too many requests")
        }
        ProposeError::TooLarge { .. } => too_large(),
        ProposeError::Stopped => server_stopped(),
        // The process is about to end with the whole story in its log.
        _ => Status::unavailable(format!("etcdserver: server stopped: {error}")),
    };
    if status.code() == Code::Unavailable && !may_take_effect {
        return nothing_done(status);
    }
    status
}

/// This member is on its way down; another, or this one later, will answer.
pub(crate) fn server_stopped() -> Status {
    Status::unavailable("etcdserver: server stopped")
}

/// The time that the client has given is over.
pub(crate) fn too_late() -> Status {
    Status::deadline_exceeded("context deadline exceeded")
}

/// This member takes no writes.
pub(crate) fn read_only() -> Status {
    Status::failed_precondition("this member is a read-only proxy; send writes to another member")
}

/// Nobody leads, as far as this member knows.
pub(crate) fn no_leader() -> Status {
    Status::unavailable("etcdserver: no leader")
}

/// Larger than `max_request_bytes`, or than the log takes.
pub(crate) fn too_large() -> Status {
    Status::invalid_argument("etcdserver: request is too large")
}

/// An operation that this version does not have.
pub(crate) fn unimplemented(name: &str) -> Status {
    Status::unimplemented(format!(
        "quorate {} does not implement {name}",
        env!("CARGO_PKG_VERSION")
    ))
}

/// The metadata that carries the name of one of our own error codes: some share a gRPC code.
const CODE: &str = "quorate-code";

/// One of our own errors.
pub(crate) fn from_code(code: ErrorCode, message: &str) -> Status {
    let grpc = match code {
        ErrorCode::InvalidArgument => Code::InvalidArgument,
        ErrorCode::Unavailable | ErrorCode::NoEndpoints | ErrorCode::Closed => Code::Unavailable,
        ErrorCode::Timeout => Code::DeadlineExceeded,
        ErrorCode::Conflict => Code::AlreadyExists,
        ErrorCode::NotFound => Code::NotFound,
        ErrorCode::Unauthenticated => Code::Unauthenticated,
        ErrorCode::PermissionDenied => Code::PermissionDenied,
        ErrorCode::LockLost | ErrorCode::SessionExpired | ErrorCode::FailedPrecondition => {
            Code::FailedPrecondition
        }
        ErrorCode::Cancelled => Code::Cancelled,
        ErrorCode::ResourceExhausted => Code::ResourceExhausted,
        ErrorCode::OutOfRange => Code::OutOfRange,
        ErrorCode::Unimplemented => Code::Unimplemented,
        ErrorCode::Corrupt => Code::DataLoss,
        _ => Code::Internal,
    };
    let mut status = Status::new(grpc, message);
    let name = MetadataValue::from_static(code.name());
    status.metadata_mut().insert(CODE, name);
    status
}

/// One of our own errors, with its code in the metadata.
pub(crate) fn from_error(error: Error) -> Status {
    from_code(error.code(), error.message())
}

/// A status as one of our own errors, for APIs without gRPC's codes.
pub(crate) fn to_error(status: &Status) -> Error {
    let code = match status.code() {
        Code::InvalidArgument => ErrorCode::InvalidArgument,
        Code::Unavailable => ErrorCode::Unavailable,
        Code::DeadlineExceeded => ErrorCode::Timeout,
        Code::AlreadyExists => ErrorCode::Conflict,
        Code::NotFound => ErrorCode::NotFound,
        Code::Unauthenticated => ErrorCode::Unauthenticated,
        Code::PermissionDenied => ErrorCode::PermissionDenied,
        Code::FailedPrecondition => ErrorCode::FailedPrecondition,
        Code::ResourceExhausted => ErrorCode::ResourceExhausted,
        Code::OutOfRange => ErrorCode::OutOfRange,
        Code::Unimplemented => ErrorCode::Unimplemented,
        _ => ErrorCode::Internal,
    };
    Error::new(code, status.message().trim_start_matches("etcdserver: "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_carry_etcds_code_and_text() {
        for error in EtcdError::all() {
            let status = refused(error);
            assert_eq!(status.message(), error.message());
            assert_eq!(status.code() as i32, error.code() as i32);
            assert_ne!(status.code(), Code::Unknown);
        }
    }

    #[test]
    fn unanswered_proposals_speak_etcds_words() {
        for (error, code, text) in [
            (
                ProposeError::NoLeader { leader: None },
                Code::Unavailable,
                "etcdserver: no leader",
            ),
            (
                ProposeError::Timeout,
                Code::Unavailable,
                "etcdserver: request timed out",
            ),
            (
                ProposeError::TooManyRequests,
                Code::ResourceExhausted,
                "etcdserver: too many requests",
            ),
            (
                ProposeError::TooLarge { bytes: 2, limit: 1 },
                Code::InvalidArgument,
                "etcdserver: request is too large",
            ),
            (
                ProposeError::Stopped,
                Code::Unavailable,
                "etcdserver: server stopped",
            ),
            (
                ProposeError::Etcd(EtcdError::Compacted),
                Code::OutOfRange,
                "etcdserver: mvcc: required revision has been compacted",
            ),
        ] {
            let status = unanswered(error);
            assert_eq!((status.code(), status.message()), (code, text));
        }
    }

    #[test]
    fn every_code_of_ours_has_a_grpc_code() {
        for &code in ErrorCode::ALL {
            let status = from_code(code, "what happened");
            assert_eq!(status.message(), "what happened");
            assert_eq!(status.metadata().get(CODE).unwrap(), code.name());
            let internal = matches!(
                code,
                ErrorCode::Internal | ErrorCode::Io | ErrorCode::Forked
            );
            assert_eq!(status.code() == Code::Internal, internal, "{code}");
        }
    }
}
