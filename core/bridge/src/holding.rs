//! What is held until it is given up: a lock, leadership, a lease, a registration.

use std::fmt;
use std::future::{Future, poll_fn};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use antidote::Mutex;
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::{BoxFuture, Shared};
use quorate::lock::LockGuard;
use quorate_types::{Error, ErrorCode};
use tokio::sync::RwLock;
use tokio_util::sync::CancellationToken;

use crate::fork::Inherited;

/// Something of the client that is consumed when it is given up, and given up in the background
/// when it is dropped; except in a forked child, where it is neither used nor dropped.
///
/// Every method answers [`Forked`](quorate_types::ErrorCode::Forked) there.
pub struct Holding<T> {
    inner: Inherited<Inner<T>>,
}

struct Inner<T> {
    /// `None` from the call that releases it. The future of that call then owns it, together with
    /// the calls in flight, so that dropping that future releases it too.
    held: Mutex<Option<Held<T>>>,
    lost: Shared<BoxFuture<'static, ()>>,
    /// Held while `lost` is polled. A poll checks the lease's deadline, and `Shared` would report
    /// "pending" to one thread while another is polling.
    polling: Arc<Mutex<()>>,
    /// Given up: nobody needs to wait for the loss any more.
    given_up: CancellationToken,
    /// The result of the first [`Holding::finish`], for the calls that repeat it.
    finished: OnceLock<Shared<oneshot::Receiver<Result<(), Error>>>>,
}

/// Read by the calls that use it, written by the one that releases it.
type Held<T> = Arc<RwLock<Option<T>>>;

impl<T> Drop for Inner<T> {
    fn drop(&mut self) {
        self.given_up.cancel();
    }
}

impl<T> Inner<T> {
    fn lost(&self) -> impl Future<Output = ()> + Send + use<T> {
        let (mut lost, polling) = (self.lost.clone(), Arc::clone(&self.polling));
        poll_fn(move |context| {
            let _polling = polling.lock();
            lost.poll_unpin(context)
        })
    }

    /// Takes the value, for the first caller only. The future waits for the calls that use it.
    fn take(&self) -> impl Future<Output = Option<T>> + use<T> {
        let held = self.held.lock().take();
        self.given_up.cancel();
        async move {
            let held = held?;
            held.write().await.take()
        }
    }
}

impl<T: Send + Sync + 'static> Holding<T> {
    /// Holds `held`; `lost` is done when it is lost without having been given up.
    pub fn new(held: T, lost: impl Future<Output = ()> + Send + 'static) -> Self {
        Self {
            inner: Inherited::new(Inner {
                held: Mutex::new(Some(Arc::new(RwLock::new(Some(held))))),
                polling: Arc::new(Mutex::new(())),
                lost: lost.boxed().shared(),
                given_up: CancellationToken::new(),
                finished: OnceLock::new(),
            }),
        }
    }

    /// Looks at it without waiting; `None` once it was given up, or while it is being.
    ///
    /// # Errors
    /// `Forked` in a child process.
    pub fn ask<R>(&self, question: impl FnOnce(&T) -> R) -> Result<Option<R>, Error> {
        let slot = self.inner.get()?.held.lock();
        let held = slot.as_ref().and_then(|held| held.try_read().ok());
        Ok(held.as_deref().and_then(Option::as_ref).map(question))
    }

    /// Uses it; it is not given up meanwhile. Once it was, the answer is `gone`.
    ///
    /// # Errors
    /// `Forked` in a child process; inside what `call` and `gone` give.
    pub fn using<R, C>(
        &self,
        call: C,
        gone: impl FnOnce() -> Error + Send + 'static,
    ) -> Result<impl Future<Output = Result<R, Error>> + Send + 'static, Error>
    where
        R: Send + 'static,
        C: for<'a> FnOnce(&'a T) -> BoxFuture<'a, Result<R, Error>> + Send + 'static,
    {
        let held = self.inner.get()?.held.lock().clone();
        Ok(async move {
            let Some(held) = held else {
                return Err(gone());
            };
            match &*held.read().await {
                Some(held) => call(held).await,
                None => Err(gone()),
            }
        })
    }

    /// Whether it was lost before it was given up.
    ///
    /// # Errors
    /// `Forked` in a child process.
    pub fn is_lost(&self) -> Result<bool, Error> {
        Ok(self.inner.get()?.lost().now_or_never().is_some())
    }

    /// Waits until it is lost, and answers `true`; `false` when the time is up or it was given
    /// up.
    ///
    /// # Errors
    /// `Forked` in a child process.
    pub fn wait_lost(
        &self,
        timeout: Option<Duration>,
    ) -> Result<impl Future<Output = bool> + Send + use<T>, Error> {
        let inner = self.inner.get()?;
        let (lost, given_up) = (inner.lost(), inner.given_up.clone());
        Ok(async move {
            let end = async {
                tokio::select! {
                    biased;
                    () = lost => true,
                    () = given_up.cancelled() => false,
                }
            };
            match timeout {
                Some(timeout) => tokio::time::timeout(timeout, end).await.unwrap_or(false),
                None => end.await,
            }
        })
    }

    /// Gives it up with `how`, when nobody uses it; does nothing the second time. If the future is
    /// dropped, even before its first poll, the value is dropped, which releases it in the background.
    ///
    /// # Errors
    /// `Forked` in a child process; inside what `how` gives.
    pub fn give_up<F>(
        &self,
        how: impl FnOnce(T) -> F + Send + 'static,
    ) -> Result<impl Future<Output = Result<(), Error>> + Send + 'static, Error>
    where
        F: Future<Output = Result<(), Error>> + Send + 'static,
    {
        let held = self.inner.get()?.take();
        Ok(async move {
            let Some(held) = held.await else {
                return Ok(());
            };
            how(held).await
        })
    }

    /// Takes the value, as [`Holding::give_up`] does. The future gives `None` the second time.
    pub(crate) fn take(&self) -> Result<impl Future<Output = Option<T>> + use<T>, Error> {
        Ok(self.inner.get()?.take())
    }

    /// [`Holding::finish`], for any value.
    fn finish_with<F>(
        &self,
        how: impl FnOnce(T) -> F + Send + 'static,
    ) -> Result<impl Future<Output = Result<(), Error>> + Send + 'static, Error>
    where
        F: Future<Output = Result<(), Error>> + Send + 'static,
    {
        let inner = self.inner.get()?;
        let mut first = None;
        let finished = inner.finished.get_or_init(|| {
            let (sender, receiver) = oneshot::channel();
            first = Some((inner.take(), sender));
            receiver.shared()
        });
        let finished = finished.clone();
        Ok(async move {
            if let Some((held, sender)) = first {
                let result = match held.await {
                    Some(held) => how(held).await,
                    None => Err(Error::new(
                        ErrorCode::LockLost,
                        "the claim, run or participant was already released",
                    )),
                };
                // `finished` is the receiver, so this succeeds.
                let _ = sender.send(result);
            }
            finished.await.unwrap_or_else(|_| {
                Err(Error::new(
                    ErrorCode::Cancelled,
                    "an earlier call was cancelled, and may or may not have taken effect",
                ))
            })
        })
    }
}

impl Holding<LockGuard> {
    /// Acknowledges a claim, records a run as done, or leaves a double barrier. Unlike
    /// [`Holding::give_up`], a repeated call returns the result of the first one, so it never
    /// reports a completion that did not happen.
    ///
    /// # Errors
    /// `Forked` in a child process. The future has the errors of the completion; `LockLost` after a
    /// release; `Cancelled` if the first call's future was dropped.
    pub fn finish(
        &self,
        timeout: Option<Duration>,
    ) -> Result<impl Future<Output = Result<(), Error>> + Send + 'static, Error> {
        self.finish_with(move |guard| guard.finish(timeout))
    }
}

impl<T> fmt::Debug for Holding<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let given_up = self.inner.get().map(|inner| inner.given_up.is_cancelled());
        f.debug_struct("Holding")
            .field("given_up", &given_up)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::pin::pin;

    use futures::poll;

    use super::*;

    fn gone() -> Error {
        Error::new(ErrorCode::LockLost, "it was given up before")
    }

    #[tokio::test]
    async fn it_is_used_until_it_is_given_up_and_that_once() {
        let value = Arc::new(7);
        let holding = Holding::new(value.clone(), pending());
        assert_eq!(holding.ask(|held| **held), Ok(Some(7)));
        let used = holding.using(|held| async { Ok(**held) }.boxed(), gone);
        assert_eq!(used.unwrap().await, Ok(7));
        let how = |held: Arc<i32>| async move {
            drop(held);
            Err(Error::new(ErrorCode::LockLost, "too late"))
        };
        let first = holding.give_up(how).unwrap().await.unwrap_err();
        assert_eq!(first.message(), "too late");
        assert_eq!(Arc::strong_count(&value), 1);
        assert_eq!(holding.give_up(how).unwrap().await, Ok(()));
        assert_eq!(holding.ask(|held| **held), Ok(None));
        let used = holding.using(|held| async { Ok(**held) }.boxed(), gone);
        assert_eq!(used.unwrap().await, Err(gone()));
    }

    #[tokio::test]
    async fn it_is_not_given_up_under_whom_uses_it() {
        let (done, wait) = oneshot::channel();
        let holding = Holding::new(Arc::new(7), pending());
        let mut using = pin!(
            holding
                .using(
                    |held| {
                        async {
                            wait.await.unwrap();
                            Ok(Arc::strong_count(held))
                        }
                        .boxed()
                    },
                    gone
                )
                .unwrap()
        );
        assert!(poll!(&mut using).is_pending());
        let mut giving_up = pin!(holding.give_up(|_| async { Ok(()) }).unwrap());
        assert!(poll!(&mut giving_up).is_pending());
        assert_eq!(holding.ask(|_| ()), Ok(None), "it is being given up");
        done.send(()).unwrap();
        assert_eq!(using.await, Ok(1));
        assert_eq!(giving_up.await, Ok(()));
    }

    #[tokio::test]
    async fn a_cancelled_release_drops_the_value_after_the_calls_in_flight() {
        let value = Arc::new(7);
        let holding = Holding::new(value.clone(), pending());
        let using = holding.using(|_| pending::<Result<(), Error>>().boxed(), gone);
        let mut using = Box::pin(using.unwrap());
        assert!(poll!(&mut using).is_pending());
        drop(holding.give_up(|_| async { Ok(()) }).unwrap());
        assert_eq!(Arc::strong_count(&value), 2);
        drop(using);
        assert_eq!(Arc::strong_count(&value), 1);
    }

    #[tokio::test]
    async fn a_repeated_finish_returns_the_result_of_the_first() {
        let unknown = Error::new(ErrorCode::Unavailable, "no server");
        for result in [Ok(()), Err(unknown)] {
            let (respond, response) = oneshot::channel();
            let holding = Holding::new((), pending());
            let first = holding.finish_with(|()| response.map(Result::unwrap));
            let mut second = pin!(holding.finish_with(|()| pending()).unwrap());
            assert!(poll!(&mut second).is_pending());
            respond.send(result.clone()).unwrap();
            assert_eq!(first.unwrap().await, result);
            assert_eq!(second.await, result);
        }
    }

    #[tokio::test]
    async fn a_finish_fails_after_a_release_or_a_cancelled_finish() {
        let succeed = |()| async { Ok(()) };
        let released = Holding::new((), pending());
        released.give_up(succeed).unwrap().await.unwrap();
        let cancelled = Holding::new((), pending());
        drop(cancelled.finish_with(succeed).unwrap());
        for (holding, code) in [
            (released, ErrorCode::LockLost),
            (cancelled, ErrorCode::Cancelled),
        ] {
            let error = holding.finish_with(succeed).unwrap().await.unwrap_err();
            assert_eq!(error.code(), code);
        }
    }

    #[tokio::test]
    async fn a_loss_is_told_to_all_who_ask_or_wait() {
        let (lose, lost) = oneshot::channel::<()>();
        let holding = Holding::new((), lost.map(drop));
        assert_eq!(holding.is_lost(), Ok(false));
        assert!(!holding.wait_lost(Some(Duration::ZERO)).unwrap().await);
        let mut waiting = pin!(holding.wait_lost(None).unwrap());
        assert!(poll!(&mut waiting).is_pending());
        drop(lose);
        assert!(waiting.await);
        assert_eq!(holding.is_lost(), Ok(true));
        assert!(holding.wait_lost(Some(Duration::ZERO)).unwrap().await);
    }

    #[tokio::test]
    async fn giving_it_up_ends_the_wait_for_its_loss() {
        let holding = Holding::new((), pending());
        let mut waiting = pin!(holding.wait_lost(None).unwrap());
        assert!(poll!(&mut waiting).is_pending());
        let given_up = holding.give_up(|()| async { Ok(()) }).unwrap();
        given_up.await.unwrap();
        assert!(!waiting.await);
        assert_eq!(holding.is_lost(), Ok(false));
    }

    #[test]
    fn dropping_it_ends_the_wait_for_its_loss() {
        let waiting = Holding::new((), pending()).wait_lost(None).unwrap();
        assert_eq!(waiting.now_or_never(), Some(false));
    }
}
