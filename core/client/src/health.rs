//! An instance's own health checks: the client asks the program now and then, and tells the servers when that changes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, Stream, StreamExt};
use quorate_types::Error;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;

use crate::Registered;
use crate::notice::notice;

/// How long a check may take, unless the interval is longer.
const PATIENCE: Duration = Duration::from_secs(2);
/// How much longer a check that has timed out may run before another starts beside it.
const HUNG_PAUSE: Duration = Duration::from_secs(10);

/// The question whether an instance is healthy. Dropping it means no.
#[derive(Debug)]
pub struct Check {
    answer: oneshot::Sender<bool>,
    patience: Duration,
}

impl Check {
    /// How long the answer may take.
    #[must_use]
    pub fn patience(&self) -> Duration {
        self.patience
    }

    /// Answers it.
    pub fn report(self, healthy: bool) {
        // Nobody listens if the instance is gone.
        let _ = self.answer.send(healthy);
    }

    /// For languages in which a function can return nothing. That counts as `false`, and is usually a mistake.
    #[doc(hidden)]
    pub fn report_result(self, healthy: Option<bool>) {
        static HAS_WARNED: AtomicBool = AtomicBool::new(false);
        if healthy.is_none() && !HAS_WARNED.swap(true, Ordering::Relaxed) {
            notice!(
                "a health check returned nothing, which counts as a failure; return true when the program is healthy"
            );
        }
        self.report(healthy == Some(true));
    }
}

impl Registered {
    /// Calls `check` now, and `interval` after each answer, for as long as the instance is registered, in the place of
    /// any check before. `true` makes the instance up. `false`, a panic, or no answer within the interval (at least 2 s)
    /// make one down that is up. One that is draining stays so. Servers are told of changes only.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`](crate::ErrorCode) unless the interval is 10 ms to 1 h.
    pub fn check<F>(
        &self,
        interval: Duration,
        check: impl Fn() -> F + Send + Sync + 'static,
    ) -> Result<(), Error>
    where
        F: Future<Output = bool> + Send,
    {
        let checks = self.checks(interval)?;
        self.client.runtime.spawn(answer(checks, Arc::new(check)));
        Ok(())
    }

    /// The same, for who answers on a thread of their own choice. Dropping the stream ends the checks, and leaves the
    /// status as it is. The next question waits at least 10 s for one that is overdue.
    ///
    /// # Errors
    /// As [`check`](Self::check).
    pub fn checks(
        &self,
        interval: Duration,
    ) -> Result<impl Stream<Item = Check> + Send + Unpin + use<>, Error> {
        check_interval(interval)?;
        let (questions, stream) = mpsc::channel(1);
        let (session, closing) = (self.client.session.clone(), self.client.closing.clone());
        let standing = Arc::downgrade(&self.standing);
        let (keeping, ended) = oneshot::channel();
        *self.standing.checking.lock() = Some(keeping);
        if self.standing.has_ended.load(Ordering::Relaxed) {
            self.standing.checking.lock().take();
        }
        self.client.runtime.spawn(async move {
            let checking = ask(&questions, interval, |healthy| {
                if let Some(standing) = standing.upgrade() {
                    session.set_health(&standing, healthy);
                }
            });
            tokio::select! {
                biased;
                () = closing.cancelled() => {}
                () = questions.closed() => {}
                _ = ended => {}
                () = checking => {}
            }
        });
        Ok(ReceiverStream::new(stream))
    }
}

pub(crate) fn check_interval(interval: Duration) -> Result<(), Error> {
    if !(Duration::from_millis(10)..=Duration::from_secs(3600)).contains(&interval) {
        return Err(Error::invalid(
            "the health check interval must be between 10 ms and 1 h",
        ));
    }
    Ok(())
}

/// Runs `check` for each of `checks`, in a task of its own so that a panic only fails that one.
pub(crate) fn answer<F: Future<Output = bool> + Send>(
    checks: impl Stream<Item = Check> + Send + 'static,
    check: Arc<impl Fn() -> F + Send + Sync + 'static>,
) -> BoxFuture<'static, ()> {
    Box::pin(checks.for_each(move |question| {
        let check = Arc::clone(&check);
        tokio::spawn(async move {
            let answer = timeout(question.patience(), check()).await;
            question.report(answer == Ok(true));
        });
        std::future::ready(())
    }))
}

/// Asks again and again. A question without a response holds up the next for [`HUNG_PAUSE`], doubled for each other
/// such question, so that checks that hang for good take few of the program's threads.
pub(crate) async fn ask(
    questions: &mpsc::Sender<Check>,
    interval: Duration,
    mut found: impl FnMut(bool),
) {
    let patience = interval.max(PATIENCE);
    let mut hung = FuturesUnordered::new();
    loop {
        let (question, mut answer) = oneshot::channel();
        let check = Check {
            answer: question,
            patience,
        };
        if questions.send(check).await.is_err() {
            return;
        }
        let in_time = timeout(patience, &mut answer).await;
        found(in_time == Ok(Ok(true)));
        // A late response is about the past.
        while let Some(Some(_)) = hung.next().now_or_never() {}
        if in_time.is_err() {
            let pause = HUNG_PAUSE * (1 << hung.len().min(16));
            hung.push(answer);
            if timeout(pause, hung.next()).await.is_err() {
                notice!(
                    "a health check has not returned for {:?}; starting another",
                    patience + pause
                );
            }
        }
        sleep(interval).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_check_that_hangs_has_failed_and_others_start_ever_more_rarely() {
        let (questions, mut asked) = mpsc::channel::<Check>(1);
        let mut found = Vec::new();
        let answering = async move {
            asked.recv().await.unwrap().report(true);
            let slow = asked.recv().await.unwrap();
            assert!(timeout(HUNG_PAUSE, asked.recv()).await.is_err());
            let _hung = asked.recv().await.unwrap();
            assert!(timeout(2 * HUNG_PAUSE, asked.recv()).await.is_err());
            slow.report(true);
            drop(timeout(2 * PATIENCE, asked.recv()).await.unwrap());
            asked.recv().await.unwrap().report(true);
        };
        tokio::join!(
            ask(&questions, PATIENCE, |healthy| found.push(healthy)),
            answering
        );
        assert_eq!(found, [true, false, false, false, true]);
    }
}
