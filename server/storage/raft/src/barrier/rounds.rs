//! One answer for all who wait for it: a question is asked until it is answered, or nobody waits any more.
//!
//! An answer counts for whoever came before its question was asked. So one attempt is under way at a time, and those
//! who come meanwhile wait for the next, together. An attempt that takes too long is given up, and the next one counts
//! for everybody who waits then: how long one waits never depends on who came before.

use std::future::Future;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::answering;
use crate::error::ProposeError;

/// How long the first attempt may take. Each may take twice as long as the one before: an answer that is slow for good
/// must arrive at last.
const FIRST_ATTEMPT: Duration = Duration::from_millis(500);
/// How long any attempt may take. Nobody waits for longer, and who comes meanwhile waits for its end.
const LONGEST_ATTEMPT: Duration = Duration::from_secs(8);

/// An index in the log, or why there will be none.
pub(super) type Answer = Result<u64, ProposeError>;

/// What is asked.
pub(super) trait Question: Send + Sync + 'static {
    /// One attempt; `None` when another may go better. Dropping it gives it up.
    fn ask(&self) -> impl Future<Output = Option<Answer>> + Send;

    /// Returns the answer when it can be used here. The next attempts don't wait for that.
    fn settle(&self, index: u64) -> impl Future<Output = Answer> + Send + 'static;
}

/// Asks for all who wait. A cheap handle.
pub(super) struct Rounds<Q> {
    shared: Arc<Shared<Q>>,
}

struct Shared<Q> {
    question: Q,
    /// Attempts run on it; callers may be on any.
    runtime: Handle,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Whether a task makes attempts.
    running: bool,
    /// In the order they came.
    waiting: Vec<oneshot::Sender<Answer>>,
}

impl<Q> Clone for Rounds<Q> {
    fn clone(&self) -> Self {
        Self {
            shared: Arc::clone(&self.shared),
        }
    }
}

impl<Q: Question> Rounds<Q> {
    pub(super) fn new(question: Q, runtime: Handle) -> Self {
        let shared = Shared {
            question,
            runtime,
            state: Mutex::default(),
        };
        Self {
            shared: Arc::new(shared),
        }
    }

    pub(super) fn question(&self) -> &Q {
        &self.shared.question
    }

    /// Waits for an answer to a question that is asked after this call, for as long as it takes; `None` if there will
    /// be none, because the runtime has ended. Dropping the future ends the wait.
    pub(super) async fn wait(&self) -> Option<Answer> {
        let (answer, answered) = oneshot::channel();
        let begins = {
            let mut state = self.shared.state.lock();
            state.waiting.push(answer);
            !std::mem::replace(&mut state.running, true)
        };
        if begins {
            let attempts = Attempts {
                shared: Arc::clone(&self.shared),
                finished: false,
            };
            self.shared.runtime.spawn(attempts.run());
        }
        answered.await.ok()
    }
}

/// The task that asks while anyone waits.
struct Attempts<Q> {
    shared: Arc<Shared<Q>>,
    finished: bool,
}

impl<Q: Question> Attempts<Q> {
    async fn run(mut self) {
        let mut within = FIRST_ATTEMPT;
        while let Some(asking) = self.begin() {
            let asked = self.shared.question.ask();
            match tokio::time::timeout(within, asked).await {
                Ok(Some(answer)) => {
                    within = FIRST_ATTEMPT;
                    let answered = {
                        let mut state = self.shared.state.lock();
                        // Who came meanwhile stands behind them.
                        let rest = state.waiting.split_off(asking);
                        std::mem::replace(&mut state.waiting, rest)
                    };
                    self.give(answer, answered).await;
                }
                Ok(None) => {}
                Err(_) => within = (2 * within).min(LONGEST_ATTEMPT),
            }
        }
        self.finished = true;
    }

    /// For how many the next attempt is; none if nobody waits, and then the next to come begins anew.
    fn begin(&self) -> Option<usize> {
        let mut state = self.shared.state.lock();
        // Those who gave up are gone.
        state.waiting.retain(|reader| !reader.is_closed());
        state.running = !state.waiting.is_empty();
        state.running.then_some(state.waiting.len())
    }

    async fn give(&self, answer: Answer, readers: Vec<oneshot::Sender<Answer>>) {
        let index = match answer {
            Ok(index) => index,
            Err(error) => return give(&Err(error), readers),
        };
        let mut settled = Box::pin(self.shared.question.settle(index));
        match futures::poll!(&mut settled) {
            Poll::Ready(answer) => give(&answer, readers),
            Poll::Pending => {
                tokio::spawn(async move { give(&settled.await, readers) });
            }
        }
    }
}

fn give(answer: &Answer, readers: Vec<oneshot::Sender<Answer>>) {
    answering::together(|| {
        for reader in readers {
            // Those who gave up are gone.
            let _ = reader.send(answer.clone());
        }
    });
}

impl<Q> Drop for Attempts<Q> {
    fn drop(&mut self) {
        if self.finished {
            return;
        }
        let mut state = self.shared.state.lock();
        state.running = false;
        // Dropped unanswered: they learn why by themselves.
        state.waiting.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use tokio::sync::Semaphore;
    use tokio::time::{Instant, sleep, timeout};

    use super::*;

    /// Counts the attempts, and answers each with its number once it may.
    #[derive(Default)]
    struct Scripted {
        attempts: AtomicU64,
        /// Attempts before this one are never answered.
        lost: u64,
        /// One for each answer that may be given.
        may_answer: Option<Arc<Semaphore>>,
    }

    impl Question for Arc<Scripted> {
        async fn ask(&self) -> Option<Answer> {
            let number = self.attempts.fetch_add(1, Ordering::SeqCst) + 1;
            if number <= self.lost {
                std::future::pending::<()>().await;
            }
            if let Some(may_answer) = &self.may_answer {
                may_answer.acquire().await.unwrap().forget();
            }
            Some(Ok(number))
        }

        fn settle(&self, index: u64) -> impl Future<Output = Answer> + Send + 'static {
            std::future::ready(Ok(index))
        }
    }

    fn rounds(scripted: Scripted) -> (Rounds<Arc<Scripted>>, Arc<Scripted>) {
        let question = Arc::new(scripted);
        let rounds = Rounds::new(Arc::clone(&question), Handle::current());
        (rounds, question)
    }

    #[tokio::test(start_paused = true)]
    async fn who_comes_during_an_attempt_shares_the_next_one() {
        let may_answer = Arc::new(Semaphore::new(0));
        let (rounds, question) = rounds(Scripted {
            may_answer: Some(Arc::clone(&may_answer)),
            ..Scripted::default()
        });
        let wait = || {
            let rounds = rounds.clone();
            tokio::spawn(async move { rounds.wait().await.unwrap().unwrap() })
        };
        let first = wait();
        while question.attempts.load(Ordering::SeqCst) == 0 {
            tokio::task::yield_now().await;
        }
        let later: Vec<_> = (0..3).map(|_| wait()).collect();
        sleep(Duration::from_millis(1)).await;
        may_answer.add_permits(2);
        assert_eq!(first.await.unwrap(), 1);
        for reader in later {
            assert_eq!(reader.await.unwrap(), 2);
        }
        assert_eq!(question.attempts.load(Ordering::SeqCst), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn nobody_waits_longer_for_who_came_before() {
        let (rounds, _) = rounds(Scripted {
            lost: 3,
            ..Scripted::default()
        });
        let begin = Instant::now();
        let first = tokio::spawn({
            let rounds = rounds.clone();
            async move { rounds.wait().await.unwrap().unwrap() }
        });
        sleep(Duration::from_millis(3_400)).await;
        // The fourth attempt begins after 0.5, 1 and 2 s, and counts for both.
        let second = rounds.wait().await.unwrap().unwrap();
        assert_eq!((first.await.unwrap(), second), (4, 4));
        assert_eq!(begin.elapsed(), Duration::from_millis(3_500));
    }

    #[tokio::test(start_paused = true)]
    async fn attempts_do_not_grow_for_ever() {
        let (rounds, _) = rounds(Scripted {
            lost: 10,
            ..Scripted::default()
        });
        let begin = Instant::now();
        assert_eq!(rounds.wait().await.unwrap().unwrap(), 11);
        // 0.5, 1, 2 and 4 s, and then 8 s each.
        assert_eq!(begin.elapsed(), Duration::from_millis(7_500 + 6 * 8_000));
    }

    #[tokio::test(start_paused = true)]
    async fn it_stops_asking_when_nobody_waits_and_begins_again() {
        let (rounds, question) = rounds(Scripted {
            lost: 1,
            ..Scripted::default()
        });
        let gave_up = timeout(Duration::from_millis(100), rounds.wait()).await;
        assert!(gave_up.is_err());
        sleep(Duration::from_secs(60)).await;
        assert_eq!(question.attempts.load(Ordering::SeqCst), 1);
        assert_eq!(rounds.wait().await.unwrap().unwrap(), 2);
    }
}
