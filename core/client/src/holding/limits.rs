//! Replacing a holder that hangs: a health check and a maximum hold time.

use std::fmt;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures::Stream;
use quorate_types::{Error, ErrorCode};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;

use super::Hold;
use crate::client::Inner;
use crate::driver::call::closed;
use crate::engine::hold::{Event, OVERDUE};
use crate::error::Operation;
use crate::health::{Check, answer, ask, check_interval};
use crate::notice::notice;

/// Returns the channel for one guard's health checks.
type Checker = Arc<dyn Fn() -> mpsc::Sender<Check> + Send + Sync>;

/// Limits that end a guard although its process is alive. There are none by default.
///
/// A guard that exceeds one signals its loss. The next holder starts when the guard is released or dropped, and at the
/// latest a TTL after the signal.
#[derive(Clone, Default)]
#[must_use]
pub struct HoldLimits {
    pub(crate) max_hold: Option<Duration>,
    check: Option<(Duration, Checker)>,
    pub(crate) stopped: CancellationToken,
}

impl HoldLimits {
    /// No limits.
    pub fn new() -> Self {
        Self::default()
    }

    /// Ends the guard this long after it was granted. It must not be zero.
    pub fn max_hold(mut self, max_hold: Duration) -> Self {
        self.max_hold = Some(max_hold);
        self
    }

    /// Calls `check` before waiting, and `interval` (10 ms to 1 h) after each result. `false`, a panic, or no result
    /// within the interval (at least 2 s) end the guard. A waiter leaves the wait queue until the check passes again,
    /// and a call that does not wait fails with [`ErrorCode::FailedPrecondition`].
    pub fn check<F>(
        mut self,
        interval: Duration,
        check: impl Fn() -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = bool> + Send + 'static,
    {
        let check = Arc::new(check);
        let checker = move || {
            let (sender, checks) = mpsc::channel(1);
            tokio::spawn(answer(ReceiverStream::new(checks), Arc::clone(&check)));
            sender
        };
        self.check = Some((interval, Arc::new(checker)));
        self
    }

    /// For the bindings: as [`check`](Self::check), for a thread of the host. The stream ends when these limits, their
    /// clones and their guards are gone. Dropping it fails the check.
    #[doc(hidden)]
    pub fn checks(
        &mut self,
        interval: Duration,
    ) -> impl Stream<Item = Check> + Send + Unpin + use<> {
        let (sender, checks) = mpsc::channel(1);
        self.check = Some((interval, Arc::new(move || sender.clone())));
        ReceiverStream::new(checks)
    }

    /// For the bindings: cancels the waits with these limits or their clones, and signals the loss to their holders. A
    /// guard stays renewed until its work ends.
    #[doc(hidden)]
    pub fn stop(&self) {
        self.stopped.cancel();
    }

    /// Validates the limits, and starts the health checks of one acquisition.
    pub(crate) fn start(&self) -> Result<Supervision, Error> {
        if self.max_hold == Some(Duration::ZERO) {
            let message = "the longest hold must not be zero; leave it out for no limit";
            return Err(Error::invalid(message));
        }
        let mut health = None;
        if let Some((interval, checker)) = self.check.clone() {
            check_interval(interval)?;
            let (results, receiver) = watch::channel(None);
            health = Some(receiver);
            tokio::spawn(async move {
                let checks = checker();
                let report = |is_healthy| _ = results.send(Some(is_healthy));
                tokio::select! {
                    () = results.closed() => {}
                    () = ask(&checks, interval, report) => report(false),
                }
            });
        }
        Ok(Supervision {
            max_hold: self.max_hold,
            health,
            stop: self.stopped.clone(),
        })
    }
}

impl fmt::Debug for HoldLimits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HoldLimits")
            .field("max_hold", &self.max_hold)
            .field("check", &self.check.as_ref().map(|(interval, _)| interval))
            .finish_non_exhaustive()
    }
}

/// The limits of one acquisition and its guard. The health checks end with its last clone.
#[derive(Clone)]
pub(crate) struct Supervision {
    max_hold: Option<Duration>,
    /// The latest result.
    health: Option<watch::Receiver<Option<bool>>>,
    stop: CancellationToken,
}

impl Supervision {
    /// Returns when the health check passes. Unless the caller `waits`, the first result decides.
    pub(crate) async fn healthy(
        &self,
        inner: &Inner,
        operation: Operation<'_>,
        waits: bool,
    ) -> Result<(), Error> {
        let Some(mut health) = self.health.clone() else {
            return Ok(());
        };
        let passes = async {
            let _ = health.wait_for(Option::is_some).await;
            if waits && *health.borrow() != Some(true) {
                notice!("{operation}: the health check failed; waiting until it passes");
                return health.wait_for(|it| *it == Some(true)).await.is_ok();
            }
            *health.borrow() == Some(true)
        };
        match inner.closing.run_until_cancelled(passes).await {
            Some(true) => Ok(()),
            Some(false) => {
                let message = format!("{operation}: the health check failed; retry when it passes");
                Err(Error::new(ErrorCode::FailedPrecondition, message))
            }
            None => Err(closed(operation)),
        }
    }

    /// Resolves when the health check fails.
    pub(crate) async fn unhealthy(&self) {
        match self.health.clone() {
            Some(mut health) => _ = health.wait_for(|it| *it == Some(false)).await,
            None => pending().await,
        }
    }

    /// Resolves when the program has asked to stop.
    pub(crate) async fn stopped(&self) {
        self.stop.cancelled().await;
    }

    /// Applies a stop and the limits to a new hold, and returns when that exceeds one.
    pub(super) async fn enforce(self, hold: &Hold) {
        let interrupt = async {
            self.stopped().await;
            hold.apply(Event::Stopped("it was cancelled"));
            pending().await
        };
        let too_long = tokio::time::sleep(self.max_hold.unwrap_or_default());
        let cause = tokio::select! {
            () = too_long, if self.max_hold.is_some() => OVERDUE,
            () = self.unhealthy() => "its health check failed",
            never = interrupt => never,
        };
        hold.apply(Event::Abandoned(cause));
        notice!("{hold} was lost: {cause}");
    }
}
