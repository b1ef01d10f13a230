//! Runs calls so that those which another thread wakes together are answered together.
//!
//! tokio takes tasks that were woken from outside one at a time, and only when it has none of its own. So after each
//! answer of a batch its connection would write, and each waking costs the other thread a system call, too. Here they
//! are collected, and one task wakes them all from inside: a connection writes when all have had their turn.

use std::cell::{Cell, OnceCell, RefCell};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};
use std::thread::{self, ThreadId};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_raft::{Node, answering};
use quorate_scheduler::Lane;
use tokio::runtime::Handle;
use tokio::sync::Notify;

thread_local! {
    static THREAD: ThreadId = thread::current().id();
    /// That of this thread's executor.
    static RUNTIME: OnceCell<Handle> = const { OnceCell::new() };
    static GATHERS: Cell<bool> = const { Cell::new(false) };
    static AFTER_TURN: RefCell<Vec<Box<dyn FnOnce()>>> = const { RefCell::new(Vec::new()) };
}

/// Shorter than most calls' timeouts. tokio makes a system call for each timer that is earlier than all it last slept with.
const TICK: Duration = Duration::from_millis(500);

/// Does something when the calls that have reached this thread have had their turn; at once on a thread without calls.
/// For handing work to another thread, which then finds that of all.
pub(crate) fn after_turn(then: impl FnOnce() + 'static) {
    RUNTIME.with(|runtime| {
        let Some(runtime) = runtime.get() else {
            return then();
        };
        let is_first = AFTER_TURN.with_borrow_mut(|all| {
            all.push(Box::new(then));
            all.len() == 1
        });
        if is_first {
            let turn = Turn;
            runtime.spawn(async move {
                // Also for those that are still in the sockets.
                tokio::task::yield_now().await;
                drop(turn);
            });
        }
    });
}

/// Lets all that this thread proposes during its turn share a batch.
pub(crate) fn gather_this_turn(node: &Node) {
    if !GATHERS.replace(true) {
        let gathering = node.gather();
        after_turn(|| {
            GATHERS.set(false);
            drop(gathering);
        });
    }
}

/// It is over when this is dropped, at the latest with the runtime.
struct Turn;

impl Drop for Turn {
    fn drop(&mut self) {
        for then in AFTER_TURN.take() {
            then();
        }
    }
}

/// Spawns on the single-threaded runtime it was made on.
#[derive(Clone)]
pub struct Executor(Arc<Relay>);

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
    #[expect(
        clippy::new_without_default,
        reason = "it spawns tasks on the current runtime"
    )]
    pub fn new() -> Self {
        let relay = Arc::new(Relay {
            home: thread::current().id(),
            woken: Mutex::default(),
            has_some: Notify::new(),
        });
        tokio::spawn(Arc::clone(&relay).pass_on());
        tokio::spawn(async {
            loop {
                tokio::time::sleep(TICK).await;
            }
        });
        RUNTIME.with(|runtime| {
            runtime.get_or_init(Handle::current);
        });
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
            let is_first = {
                let mut woken = self.relay.woken.lock();
                woken.push(Arc::clone(self));
                woken.len() == 1
            };
            if is_first {
                let relay = Arc::clone(&self.relay);
                answering::afterwards(move || relay.has_some.notify_one());
            }
        }
    }
}

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, call: F) {
        let (relay, mut waker) = (Arc::clone(&self.0), None);
        let mut call = quorate_scheduler::inherit(Lane::Calls, Box::pin(call));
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
            Pin::new(&mut call).poll(&mut Context::from_waker(waker))
        }));
    }
}

#[cfg(test)]
mod tests {
    use hyper::rt::Executor as _;
    use tokio::sync::{mpsc, watch};

    use super::*;

    #[test]
    fn a_turn_ends_after_the_calls_that_are_ready_or_with_the_runtime() {
        let (done, order) = std::sync::mpsc::channel();
        let note = |what| {
            let done = done.clone();
            move || done.send(what).unwrap()
        };
        after_turn(note("at once"));
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build()
            .unwrap();
        runtime.block_on(async {
            let executor = Executor::new();
            let (over, is_over) = tokio::sync::oneshot::channel();
            after_turn(note("turn"));
            after_turn(|| over.send(()).unwrap());
            let call = note("call");
            executor.execute(async move { call() });
            is_over.await.unwrap();
            after_turn(note("end"));
        });
        drop(runtime);
        assert!(order.try_iter().eq(["at once", "call", "turn", "end"]));
    }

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
