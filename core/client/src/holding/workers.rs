//! The threads and tasks that work under a guard, so that closing a client can tell the closer's guards from others.

use std::sync::{Arc, Weak};

/// A guard with more workers than this has no single owner, so they are not listed.
const MAX_WORKERS: usize = 8;

/// A thread or a tokio task.
#[derive(Clone, Debug)]
pub struct Worker(Kind);

#[derive(Clone, Debug)]
enum Kind {
    Task(tokio::task::Id),
    /// Dangles once the thread has ended.
    Thread(Weak<()>),
}

impl Worker {
    /// The calling task, or else the calling thread. A thread that has lost its local storage counts as ended.
    #[must_use]
    pub fn current() -> Self {
        thread_local!(static ALIVE: Arc<()> = Arc::new(()));
        Self(match tokio::task::try_id() {
            Some(id) => Kind::Task(id),
            None => Kind::Thread(ALIVE.try_with(Arc::downgrade).unwrap_or_default()),
        })
    }

    /// Whether this worker may be running beside `other`. The end of a task cannot be observed.
    fn runs_beside(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Kind::Thread(alive), _) if alive.strong_count() == 0 => false,
            (Kind::Thread(this), Kind::Thread(other)) => !this.ptr_eq(other),
            (Kind::Task(this), Kind::Task(other)) => this != other,
            _ => true,
        }
    }
}

/// The workers that have acquired or used one guard.
#[derive(Debug)]
pub(super) struct Workers {
    /// `None` if they are unknown.
    list: Option<Vec<Worker>>,
    /// A binding names them, because its calls do not run on the program's threads.
    are_named: bool,
}

impl Workers {
    pub(super) fn observed() -> Self {
        Self {
            list: Some(vec![Worker::current()]),
            are_named: false,
        }
    }

    pub(super) fn named(first: Option<Worker>) -> Self {
        Self {
            list: first.map(|first| vec![first]),
            are_named: true,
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

    /// Whether all but `worker` have ended.
    pub(super) fn are_only(&self, worker: &Worker) -> bool {
        let list = self.list.as_ref();
        list.is_some_and(|list| !list.iter().any(|other| other.runs_beside(worker)))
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
            assert!(workers.are_only(&first) && !workers.are_only(&Worker::current()));
            workers.observe();
            assert!(!workers.are_only(&first));
            workers
        });
        assert!(second.join().unwrap().are_only(&Worker::current()));
    }

    #[tokio::test]
    async fn tasks_on_one_thread_are_different_workers() {
        let workers = tokio::spawn(async { Workers::observed() }).await.unwrap();
        assert!(!workers.are_only(&Worker::current()));
        assert!(!Workers::named(None).are_only(&Worker::current()));
    }
}
