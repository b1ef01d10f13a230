//! Errors as plain data, for a language to make an exception of; and panics as errors.

use std::any::Any;
use std::future::Future;
use std::panic::AssertUnwindSafe;

use futures::FutureExt;
use quorate_types::{Error, ErrorCode};

/// What a binding needs of an error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The stable number; never 0.
    pub code: u16,
    /// The stable name, in `snake_case`.
    pub name: &'static str,
    /// One line for a person: what, and where.
    pub message: String,
    /// Whether the same call may succeed later.
    pub retryable: bool,
    /// What the caller can do next.
    pub next_step: &'static str,
}

impl From<&Error> for Failure {
    fn from(error: &Error) -> Self {
        let code = error.code();
        Self {
            code: code.number(),
            name: code.name(),
            message: error.message().to_owned(),
            retryable: error.is_retryable(),
            next_step: code.next_step(),
        }
    }
}

impl From<ErrorCode> for Failure {
    fn from(code: ErrorCode) -> Self {
        Self::from(&Error::new(code, code.name()))
    }
}

/// The error for a defect's panic.
#[must_use]
pub fn defect(panic: Box<dyn Any + Send>) -> Error {
    Error::new(ErrorCode::Internal, quorate::runner::panic_message(&*panic))
}

/// Runs work on one of the client's threads so that it has an end in any case: a panic there would
/// leave the host waiting for ever.
///
/// # Errors
/// Those of the work; [`ErrorCode::Internal`] if it panics.
pub async fn ending<T>(work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    let ended = AssertUnwindSafe(work).catch_unwind().await;
    ended.unwrap_or_else(|panic| Err(defect(panic)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn work_that_panics_has_an_end() {
        let number = 7;
        let panics = ending::<()>(async move { panic!("at {number}") });
        let error = panics.await.unwrap_err();
        assert_eq!(error.code(), ErrorCode::Internal);
        assert_eq!(error.message(), "panic: at 7");
        assert_eq!(ending(async { Ok(number) }).await, Ok(7));
    }

    #[test]
    fn nothing_is_lost_on_the_way() {
        let failure = Failure::from(&Error::new(ErrorCode::LockLost, "lock \"a\" is gone"));
        assert_eq!(failure.code, ErrorCode::LockLost.number());
        assert_eq!(failure.name, "lock_lost");
        assert_eq!(failure.message, "lock \"a\" is gone");
        assert!(!failure.retryable);
        assert!(!failure.next_step.is_empty());
    }
}
