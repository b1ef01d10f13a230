//! Runs calls so that those which another thread wakes together are answered together.
//!
//! tokio takes tasks that were woken from outside one at a time, and only when it has none of its own. So after each
//! answer of a batch its connection would write, and each waking costs the other thread a system call, too. Here they
//! are collected, and one task wakes them all from inside: a connection writes when all have had their turn.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};
use std::thread::{self, ThreadId};

use parking_lot::Mutex;
use tokio::sync::Notify;

thread_local! {
    static THREAD: ThreadId = thread::current().id();
}

/// Spawns on the single-threaded runtime it was made on.
#[derive(Clone)]
pub(super) struct Executor(Arc<Relay>);

struct Relay {
    home: ThreadId,
    /// Each task at most once.
    woken: Mutex<Vec<Arc<Relayed>>>,
    has_some: Notify,
}

/// What wakes one task.
struct Relayed {
    task: Waker,
    relay: Arc<Relay>,
    is_woken: AtomicBool,
}

impl Executor {
    pub(super) fn new() -> Self {
        let relay = Arc::new(Relay {
            home: thread::current().id(),
            woken: Mutex::default(),
            has_some: Notify::new(),
        });
        tokio::spawn(Arc::clone(&relay).pass_on());
        Self(relay)
    }
}

impl Relay {
    async fn pass_on(self: Arc<Self>) {
        let mut woken = Vec::new();
        loop {
            self.has_some.notified().await;
            std::mem::swap(&mut woken, &mut self.woken.lock());
            for one in woken.drain(..) {
                // A swap, so that the task sees what was done by whoever found it woken already.
                one.is_woken.swap(false, Ordering::AcqRel);
                one.task.wake_by_ref();
            }
        }
    }
}

impl Wake for Relayed {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if THREAD.with(|thread| *thread == self.relay.home) {
            self.task.wake_by_ref();
        } else if !self.is_woken.swap(true, Ordering::AcqRel) {
            self.relay.woken.lock().push(Arc::clone(self));
            self.relay.has_some.notify_one();
        }
    }
}

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, call: F) {
        let (relay, mut waker) = (Arc::clone(&self.0), None);
        let mut call: Pin<Box<F>> = Box::pin(call);
        tokio::spawn(std::future::poll_fn(move |context| {
            // It is a task by itself, whose waker stays the same.
            let waker: &Waker = waker.get_or_insert_with(|| {
                let (task, relay) = (context.waker().clone(), Arc::clone(&relay));
                Arc::new(Relayed {
                    task,
                    relay,
                    is_woken: AtomicBool::new(false),
                })
                .into()
            });
            call.as_mut().poll(&mut Context::from_waker(waker))
        }));
    }
}

#[cfg(test)]
mod tests {
    use hyper::rt::Executor as _;
    use tokio::sync::{mpsc, watch};

    use super::*;

    #[tokio::test]
    async fn all_that_another_thread_wakes_run_before_what_they_wake() {
        let executor = Executor::new();
        let batches = watch::Sender::new(());
        let (answers, mut connection) = mpsc::unbounded_channel();
        for _ in 0..20 {
            let (mut batches, answers) = (batches.subscribe(), answers.clone());
            executor.execute(async move {
                while answers.send(()).is_ok() && batches.changed().await.is_ok() {}
            });
        }
        let writing = tokio::spawn(async move {
            for _ in 0..3 {
                assert_eq!(connection.recv_many(&mut Vec::new(), 100).await, 20);
                thread::scope(|scope| drop(scope.spawn(|| batches.send_replace(()))));
            }
        });
        writing.await.unwrap();
    }
}
