//! Runs a request beside its hedged copy.

use std::pin::pin;
use std::time::Duration;

/// The result of a request and its retries, and whether it is good enough to cancel the other.
pub(super) type Finished<T> = (T, bool);

/// Runs `first` and, after `delay`, the future that `copy` may return. The first good result wins, or else the last.
pub(super) async fn race<T, F: Future<Output = Finished<T>>>(
    first: F,
    delay: Duration,
    copy: impl FnOnce() -> Option<F>,
) -> T {
    let mut first = pin!(first);
    if let Ok((result, _)) = tokio::time::timeout(delay, &mut first).await {
        return result;
    }
    let Some(mut copy) = copy().map(Box::pin) else {
        return first.await.0;
    };
    let is_first_left = tokio::select! {
        biased;
        (result, is_good) = &mut first => if is_good { return result } else { false },
        (result, is_good) = &mut copy => if is_good { return result } else { true },
    };
    if is_first_left { first } else { copy.as_mut() }.await.0
}
