//! The error of a proposal or a linearizable read that got no response.

use quorate_raft::ProposeError;
use quorate_server_base::service_error::{self, ServiceError, nothing_done, server_stopped};
use quorate_types::ErrorCode;

/// The error in etcd's words.
pub(crate) fn unanswered(error: ProposeError) -> ServiceError {
    let may_take_effect = error.may_take_effect();
    let failure = match error {
        ProposeError::Etcd(error) => service_error::refused(error),
        ProposeError::NoLeader { .. } => service_error::no_leader(),
        ProposeError::LeaderChanged => service_error::leader_changed(),
        ProposeError::Timeout | ProposeError::NotProposed => service_error::timed_out(),
        ProposeError::TooManyRequests => nothing_done(service_error::too_many_requests()),
        ProposeError::TooLarge { .. } => service_error::too_large(),
        ProposeError::Stopped => server_stopped(),
        // The process is about to end with the whole story in its log.
        _ => server_stopped().with_message(format!("{}: {error}", server_stopped())),
    };
    if failure.code() == ErrorCode::Unavailable && !may_take_effect {
        return nothing_done(failure);
    }
    failure
}
