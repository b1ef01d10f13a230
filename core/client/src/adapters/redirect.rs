//! Whether a request may have been redirected before it failed.
//!
//! A redirect to a dead address fails with the same connect error, for the same URL, as a dead
//! instance, although the instance has run the request. reqwest has no per-request redirect hook.
//! The one observable difference is that tower-http's `FollowRedirect`, which reqwest uses, wakes
//! its own task before it starts the next request. A connection attempt is woken by I/O instead.
//! A future that wakes itself for another reason only loses the retry of a non-idempotent request.
//! `tests/adapters/reqwest.rs` fails if either assumption stops holding.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};
use std::thread::{self, ThreadId};

/// The output of `request`, and whether it may have followed a redirect.
pub(super) async fn observe<F: Future>(request: F) -> (F::Output, bool) {
    let mut request = pin!(request);
    let mut redirected = false;
    let output = poll_fn(|context| {
        let observer = Arc::new(Observer {
            task: context.waker().clone(),
            polling: thread::current().id(),
            woken: AtomicBool::new(false),
        });
        let waker = Waker::from(Arc::clone(&observer));
        let poll = request.as_mut().poll(&mut Context::from_waker(&waker));
        redirected |= observer.woken.load(Ordering::Relaxed);
        poll
    })
    .await;
    (output, redirected)
}

/// The waker of one poll.
struct Observer {
    task: Waker,
    polling: ThreadId,
    /// Read right after the poll, when only the polled future can have set it.
    woken: AtomicBool,
}

impl Wake for Observer {
    fn wake(self: Arc<Self>) {
        if thread::current().id() == self.polling {
            self.woken.store(true, Ordering::Relaxed);
        }
        self.task.wake_by_ref();
    }
}
