//! Errors as one record, from which Java builds its exceptions.

use quorate::{Error, ErrorCode, Refusal};

use crate::arguments::nanos;

pub(crate) type Result<T, E = NativeError> = std::result::Result<T, E>;

#[derive(Debug, uniffi::Record)]
pub(crate) struct RawFailure {
    pub(crate) code: String,
    pub(crate) number: i32,
    pub(crate) message: String,
    pub(crate) retryable: bool,
    pub(crate) next_step: String,
    /// The nanoseconds to wait before retrying a call that a limit has rejected.
    pub(crate) retry_after: Option<i64>,
    /// The value for the header `quorate-refused`.
    pub(crate) refused: Option<String>,
}

impl From<Error> for RawFailure {
    fn from(error: Error) -> Self {
        let code = error.code();
        Self {
            code: code.name().to_owned(),
            number: code.number().into(),
            message: error.message().to_owned(),
            retryable: error.is_retryable(),
            next_step: code.next_step().to_owned(),
            retry_after: None,
            refused: None,
        }
    }
}

impl From<Refusal> for RawFailure {
    fn from(refusal: Refusal) -> Self {
        Self {
            retry_after: refusal.retry_after().map(nanos),
            refused: refusal.refused().map(str::to_owned),
            ..Error::from(refusal).into()
        }
    }
}

/// `NativeException` in Java. UniFFI needs an enum.
#[derive(Debug, thiserror::Error, uniffi::Error)]
pub(crate) enum NativeError {
    #[error("{}", failure.message)]
    Failed { failure: RawFailure },
}

impl From<Error> for NativeError {
    fn from(error: Error) -> Self {
        let failure = error.into();
        Self::Failed { failure }
    }
}

pub(crate) fn invalid(message: impl Into<String>) -> Error {
    Error::new(ErrorCode::InvalidArgument, message)
}

pub(crate) fn code_named(name: &str) -> Option<ErrorCode> {
    let code = ErrorCode::ALL.iter().find(|code| code.name() == name);
    code.copied()
}

/// The record for an error that Java detects itself.
#[uniffi::export]
fn failure(code: String, message: String) -> RawFailure {
    Error::new(code_named(&code).unwrap_or(ErrorCode::Internal), message).into()
}
