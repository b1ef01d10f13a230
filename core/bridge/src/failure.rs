//! Panics as errors.

use std::any::Any;
use std::future::Future;
use std::panic::AssertUnwindSafe;

use futures::FutureExt;
use quorate_types::{Error, ErrorCode};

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
}
