//! Why a mirror's session ends, and whether another one can help.

use std::fmt;

use quorate::ErrorCode;
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_base::service_error::{Kind, ServiceError};
use quorate_server_cli::failed;
use quorate_store::EtcdError;

#[derive(Debug, thiserror::Error)]
pub(super) enum Stop {
    /// The history that was to be read is gone, or has a gap.
    #[error("a compaction overtook the read")]
    Compacted,
    /// No endpoint of a side responds.
    #[error("{0}")]
    Unreachable(String),
    /// A server rejects the size of a request or its response.
    #[error("{0}")]
    TooLarge(String),
    /// A failure that may pass.
    #[error("{0}")]
    Retry(String),
    #[error("{0}")]
    Fatal(Failure),
}

impl Stop {
    /// The state of a side does not allow mirroring.
    pub(super) fn refused(why: impl fmt::Display) -> Self {
        let message = format!("cannot mirror (failed_precondition): {why}");
        Self::Fatal(failed(message))
    }

    /// The destination has something that the source has never had.
    pub(super) fn diverged(evidence: impl fmt::Display) -> Self {
        Self::refused(format!(
            "the destination does not continue the source's history: {evidence}. The source was restored from a \
             backup, or the destination has writes of its own. Save what you need from the destination, then start it \
             again empty or from a snapshot of the source"
        ))
    }

    pub(super) fn other_source(known: u64, found: u64) -> Self {
        Self::refused(format!(
            "the destination follows cluster {known:x}, but --from is cluster {found:x}; check --from and --to"
        ))
    }

    pub(super) fn other_data() -> Self {
        Self::refused(
            "the destination holds other data; check --to, and use a cluster that is empty or restored from a snapshot \
             of the source",
        )
    }

    pub(super) fn not_standby() -> Self {
        Self::refused(
            "the destination is not a standby: it holds other data, or has been promoted; check --to. After a \
             failover, mirror in the other direction. Only if it is a former primary, run 'quorate standby demote' on it",
        )
    }

    pub(super) fn swapped() -> Self {
        Self::refused(
            "the source is a standby, and the destination takes writes; check whether --from and --to are swapped. To \
             change the direction, run 'quorate standby promote' on the source first",
        )
    }

    pub(super) fn replaced() -> Self {
        let why = "another mirror has taken over the destination, or an operator has detached this one (conflict); \
                   run one mirror at a time";
        Self::Fatal(Failure::new(Exit::NotAcquired, why))
    }

    /// Classifies a server's error. `side` is "source" or "destination".
    pub(super) fn of(side: &str, status: &ServiceError) -> Self {
        let is = |error: EtcdError| status.is(error);
        let text = format!("the {side}: {}", status.message());
        let is_too_large = matches!(status.kind(), Kind::TooLarge | Kind::MessageTooLarge)
            || is(EtcdError::AnswerTooLarge);
        if let Some(denial) = quorate_server_cli::denial(status) {
            return Self::denied(side, &denial);
        }
        match status.code() {
            _ if is(EtcdError::Compacted) => Self::Compacted,
            _ if is(EtcdError::NotStandby) => Self::not_standby(),
            _ if is(EtcdError::MirrorReplaced) => Self::replaced(),
            _ if is(EtcdError::MirrorDiverged) => Self::diverged("it rejects the next change"),
            _ if is(EtcdError::TooManyOps) || is_too_large => Self::TooLarge(text),
            _ if is(EtcdError::StandbyMoved) => Self::Retry(text),
            ErrorCode::InvalidArgument
            | ErrorCode::FailedPrecondition
            | ErrorCode::Unimplemented => Self::Fatal(failed(text)),
            _ if status
                .received()
                .and_then(std::error::Error::source)
                .is_some() =>
            {
                Self::Retry(format!("the connection to the {side} was lost"))
            }
            _ => Self::Retry(text),
        }
    }

    pub(super) fn denied(side: &str, error: &quorate::Error) -> Self {
        let flag = if side == "source" { "from" } else { "to" };
        let message = format!(
            "the {side}: {error} ({}): check --{flag}-credentials, or --{flag}-tls-ca with --{flag}-user or \
             --{flag}-tls-cert; the user needs the role root",
            error.code()
        );
        Self::Fatal(failed(message))
    }

    /// For a command that does not retry.
    pub(super) fn into_failure(self) -> Failure {
        match self {
            Self::Fatal(failure) => failure,
            other => Failure::new(Exit::Unavailable, format!("{other}; try again")),
        }
    }
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Self::Fatal(failure)
    }
}
