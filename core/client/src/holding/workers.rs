//! The threads and tasks that work under a guard, so that closing a client can tell the closer's guards from others.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

/// A guard with more workers than this has no single owner, so they are not listed.
const MAX_WORKERS: usize = 8;

/// A thread or a tokio task.
#[derive(Clone, Debug)]
pub struct Worker(Kind);

#[derive(Clone, Debug)]
enum Kind {
    Task(tokio::task::Id),
    /// The thread's number, and a pointer that dangles once it has ended.
    Thread(u64, Weak<()>),
}

impl Worker {
    /// The calling task, or else the calling thread.
    #[must_use]
    pub fn current() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        thread_local! {
            /// Has no destructor, so it still identifies a thread that runs exit handlers.
            static NUMBER: u64 = NEXT.fetch_add(1, Ordering::Relaxed);
            static ALIVE: Arc<()> = Arc::new(());
        }
        Self(match tokio::task::try_id() {
            Some(id) => Kind::Task(id),
            None => Kind::Thread(
                NUMBER.with(|number| *number),
                ALIVE.try_with(Arc::downgrade).unwrap_or_default(),
            ),
        })
    }

    fn is(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Kind::Thread(this, _), Kind::Thread(other, _)) => this == other,
            (Kind::Task(this), Kind::Task(other)) => this == other,
            _ => false,
        }
    }

    /// Whether this worker may be running beside `other`. The end of a task cannot be observed.
    fn runs_beside(&self, other: &Self) -> bool {
        !self.is(other) && !matches!(&self.0, Kind::Thread(_, alive) if alive.strong_count() == 0)
    }
}

/// The workers that have acquired or used one guard.
#[derive(Debug)]
pub(super) struct Workers {
    /// `None` if they are unknown.
    list: Option<Vec<Worker>>,
    /// Whether a binding names the workers, because its calls do not run on the program's threads.
    are_named: bool,
    /// Whether a binding has declared that their work ends before the client is closed.
    pub(super) are_done: bool,
}

impl Workers {
    pub(super) fn observed() -> Self {
        Self {
            are_named: false,
            ..Self::named(Some(Worker::current()))
        }
    }

    pub(super) fn named(first: Option<Worker>) -> Self {
        Self {
            list: first.map(|first| vec![first]),
            are_named: true,
            are_done: false,
        }
    }

    /// Adds the caller, unless a binding names the workers.
    pub(super) fn observe(&mut self) {
        if !self.are_named {
            self.add(Worker::current());
        }
    }

    pub(super) fn add(&mut self, worker: Worker) {
        if let Some(list) = &mut self.list {
            list.retain(|other| other.runs_beside(&worker));
            list.push(worker);
        }
        self.list.take_if(|list| list.len() > MAX_WORKERS);
    }

    /// Whether `worker` is one of them, and all others have ended. The end of all proves nothing: a thread often ends
    /// by passing its work on.
    pub(super) fn are_only(&self, worker: Option<&Worker>) -> bool {
        let all = || self.list.iter().flatten();
        let is_alone = |worker| {
            all().any(|other| other.is(worker)) && !all().any(|other| other.runs_beside(worker))
        };
        self.are_done || worker.is_some_and(is_alone)
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn a_thread_counts_until_it_ends() {
        let (mut workers, first) = (Workers::observed(), Worker::current());
        let second = thread::spawn(move || {
            assert!(workers.are_only(Some(&first)) && !workers.are_only(Some(&Worker::current())));
            workers.observe();
            assert!(!workers.are_only(Some(&first)));
            workers
        });
        assert!(second.join().unwrap().are_only(Some(&Worker::current())));
    }

    #[test]
    fn a_thread_that_ends_leaves_its_guard_to_the_next_user() {
        let mut workers = thread::spawn(Workers::observed).join().unwrap();
        assert!(!workers.are_only(Some(&Worker::current())));
        workers.observe();
        assert!(workers.are_only(Some(&Worker::current())));
    }

    #[tokio::test]
    async fn tasks_on_one_thread_are_different_workers() {
        let workers = tokio::spawn(async { Workers::observed() }).await.unwrap();
        assert!(!workers.are_only(Some(&Worker::current())));
        assert!(!Workers::named(None).are_only(Some(&Worker::current())));
    }
}
