//! Closing the clients that are still open when the process, or one environment in it, ends.
//!
//! Closing deregisters instances and releases locks at once; otherwise they last until their TTL.
//! The list of open clients is part of the process's runtime, so a forked child starts with an
//! empty list and a lock of its own. A binding only supplies its host's exit hook.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::join_all;
use quorate::{Client, WeakClient};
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

#[derive(Debug)]
enum Entry {
    Tracked(WeakClient),
    Kept { environment: u64, client: Client },
}

impl ClientId {
    fn next() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Self(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

impl Entry {
    fn client(&self) -> Option<Client> {
        match self {
            Self::Tracked(client) => client.upgrade(),
            Self::Kept { client, .. } => Some(client.clone()),
        }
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
            open.entries.retain(|_, entry| match entry {
                Entry::Tracked(client) => client.upgrade().is_some(),
                Entry::Kept { .. } => true,
            });
            let entry = Entry::Tracked(client.downgrade());
            open.entries.insert(ClientId::next(), entry);
        });
    }

    /// Keeps this client alive until [`forget`](Self::forget), or until
    /// [`close_environment`](Self::close_environment) or [`close_all`](Self::close_all) closes it.
    ///
    /// For hosts with a garbage collector and several environments in a process (Node's workers).
    pub fn keep(&self, environment: u64, client: Client) -> ClientId {
        let id = ClientId::next();
        let entry = Entry::Kept {
            environment,
            client,
        };
        self.if_running(|_, open| open.entries.insert(id, entry));
        id
    }

    /// Stops keeping a client that the program has closed itself.
    pub fn forget(&self, id: ClientId) {
        self.if_running(|_, open| open.entries.remove(&id));
    }

    /// Closes the clients kept for an environment that ends. Blocks for at most a second.
    pub fn close_environment(&self, ended: u64) {
        let mut clients = Vec::new();
        let runtime = self.if_running(|runtime, open| {
            open.entries.retain(|_, entry| match entry {
                Entry::Kept {
                    environment,
                    client,
                } if *environment == ended => {
                    clients.push(client.clone());
                    false
                }
                _ => true,
            });
            Arc::clone(runtime)
        });
        if let Some(runtime) = runtime {
            runtime.block_on(close(&clients, TaskTracker::new()));
        }
    }

    /// Closes every open client of this process. Blocks for at most a second. New clients can be
    /// opened afterwards, until [`shut_down`](Self::shut_down).
    pub fn close_all(&self) {
        let taken = self.if_running(|runtime, open| {
            let entries = std::mem::take(&mut open.entries);
            (Arc::clone(runtime), entries, open.background.clone())
        });
        if let Some((runtime, entries, background)) = taken {
            let clients: Vec<_> = entries.values().filter_map(Entry::client).collect();
            runtime.block_on(close(&clients, background));
        }
    }
}

/// Closes `clients` concurrently, then waits for `background`, all within [`CLOSE_TIMEOUT`].
async fn close(clients: &[Client], background: TaskTracker) {
    // Only a closed tracker can be awaited. It still accepts new tasks.
    background.close();
    let closing = async {
        join_all(clients.iter().map(Client::close)).await;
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
