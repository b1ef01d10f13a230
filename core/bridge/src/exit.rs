//! Closing the clients that are still open when the process, or one environment in it, ends.
//!
//! Closing deregisters instances at once, and [`Closing`] decides about guards. An exit usually has two steps:
//! [`Runtimes::begin_exit`] while the program's code can still run, and [`Runtimes::finish_exit`] after it.
//! The list of open clients is part of the process's runtime, so a forked child starts with an
//! empty list and a lock of its own. A binding only supplies its host's exit hook.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::join_all;
use quorate::{Client, Closing, WeakClient};
use tokio_util::task::TaskTracker;

use crate::runtime::Runtimes;

/// Time for all clients together to close. Whatever they still hold then expires at its TTL.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The open clients of one process.
#[derive(Debug, Default)]
pub(crate) struct OpenClients {
    entries: BTreeMap<ClientId, Entry>,
    /// One task per tracked client, which ends with the client's background work.
    background: TaskTracker,
}

/// Identifies a client given to [`Runtimes::keep`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientId(u64);

/// A closed client stays listed for as long as it exists, because an exit may release more of its guards.
#[derive(Debug)]
struct Entry {
    client: WeakClient,
    environment: Option<u64>,
    kept: Option<Client>,
}

impl ClientId {
    fn next() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Self(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

impl OpenClients {
    fn insert(&mut self, id: ClientId, client: &Client, environment: Option<u64>) {
        self.entries.retain(|_, it| it.client.upgrade().is_some());
        let entry = Entry {
            client: client.downgrade(),
            environment,
            kept: environment.map(|_| client.clone()),
        };
        self.entries.insert(id, entry);
    }

    /// Returns the clients of one environment or of all, and stops keeping them.
    fn take(&mut self, environment: Option<u64>) -> Vec<Client> {
        self.entries
            .values_mut()
            .filter(|entry| environment.is_none() || entry.environment == environment)
            .filter_map(|entry| entry.kept.take().or_else(|| entry.client.upgrade()))
            .collect()
    }
}

impl Runtimes {
    /// Has [`close_all`](Self::close_all) close this client, without keeping it alive. If it and
    /// all its handles were dropped, `close_all` still waits until it has released what it held.
    ///
    /// For hosts that free objects at a predictable time (C, Python).
    pub fn track(&self, client: &Client) {
        self.if_running(|runtime, open| {
            open.background.spawn_on(client.ended(), runtime.handle());
            open.insert(ClientId::next(), client, None);
        });
    }

    /// Keeps this client alive until [`forget`](Self::forget), or until
    /// [`close_environment`](Self::close_environment) or [`close_all`](Self::close_all) closes it.
    ///
    /// For hosts with a garbage collector and several environments in a process (Node's workers).
    pub fn keep(&self, environment: u64, client: Client) -> ClientId {
        let id = ClientId::next();
        self.if_running(|_, open| open.insert(id, &client, Some(environment)));
        id
    }

    /// Stops keeping a client that the program has closed itself.
    pub fn forget(&self, id: ClientId) {
        self.if_running(|_, open| open.entries.get_mut(&id)?.kept.take());
    }

    /// Closes the clients of an environment whose code can no longer run. Blocks for at most a second.
    pub fn close_environment(&self, ended: u64) {
        let taken = self.if_running(|runtime, open| (Arc::clone(runtime), open.take(Some(ended))));
        if let Some((runtime, clients)) = taken {
            runtime.block_on(close(&clients, Closing::Ended, TaskTracker::new()));
        }
    }

    /// The clients of this process that still exist, closed or not.
    #[must_use]
    pub fn clients(&self) -> Vec<Client> {
        let clients = self.if_running(|_, open| {
            Vec::from_iter(
                open.entries
                    .values()
                    .filter_map(|entry| entry.client.upgrade()),
            )
        });
        clients.unwrap_or_default()
    }

    /// Tells every client of this process its exit code, before they are closed.
    pub fn note_exit_code(&self, code: i32) {
        for client in self.clients() {
            client.note_exit_code(code);
        }
    }

    /// Closes every client of this process, and returns whether a guard is left. Blocks for at most a second. New
    /// clients can be opened afterwards, until [`shut_down`](Self::shut_down).
    pub fn close_all(&self, how: Closing) -> bool {
        let taken = self.if_running(|runtime, open| {
            (
                Arc::clone(runtime),
                open.take(None),
                open.background.clone(),
            )
        });
        taken.is_some_and(|(runtime, clients, background)| {
            runtime.block_on(close(&clients, how, background));
            clients.iter().any(Client::has_guards)
        })
    }

    /// For an exit hook after which other hooks or threads may still work. Closes all clients, but keeps their guards
    /// renewed until [`finish_exit`](Self::finish_exit).
    pub fn begin_exit(&self) {
        if !self.close_all(Closing::Stopping) {
            self.shut_down();
        }
    }

    /// For the last exit hook. Releases the guards that `how` allows, and stops the runtime.
    pub fn finish_exit(&self, how: Closing) {
        self.close_all(how);
        self.shut_down();
    }
}

/// Closes `clients` concurrently, then waits for `background`, all within [`CLOSE_TIMEOUT`].
async fn close(clients: &[Client], how: Closing, background: TaskTracker) {
    // Only a closed tracker can be awaited. It still accepts new tasks.
    background.close();
    let closing = async {
        join_all(clients.iter().map(|client| client.close_as(how))).await;
        background.wait().await;
    };
    let _ = tokio::time::timeout(test_timeout().unwrap_or(CLOSE_TIMEOUT), closing).await;
}

/// A longer timeout for the tests of what an exit releases, so that they do not depend on the machine's speed.
fn test_timeout() -> Option<Duration> {
    let seconds = std::env::var("QUORATE_TEST_CLOSE_TIMEOUT_SECONDS").ok()?;
    seconds.parse().ok().map(Duration::from_secs)
}

#[cfg(test)]
mod tests;
