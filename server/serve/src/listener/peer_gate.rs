//! Admits connections to the peer port, so that unauthenticated clients can neither keep members out nor delay Raft.
//!
//! A connection takes one of the members' places only after its handshake. Until then it is in a pool of its own, in
//! which the source with the most connections makes way for a new one.

use std::collections::HashMap;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use quorate_server_api::connection_limit::ConnectionLimit;
use tokio::runtime::{Builder, Handle};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::{AbortHandle, JoinSet};
use tokio_stream::wrappers::ReceiverStream;

use super::client_threads::Dealer;
use super::connection::Connection;
use super::descriptors::peer_connections;
use super::handshake::{Accepted, Port};

/// Connections at a time that have not finished their handshake.
const MAX_PENDING: usize = 64;
const FULL: &str = "too many peer connections; closed the newest";

struct Pending {
    from: IpAddr,
    port: Arc<Port>,
    task: AbortHandle,
}

/// Returns the connection acceptor for the peer sockets, the connections that are admitted, and the future that passes
/// them on. The sockets belong to the runtime that polls it; the handshakes run on `handshakes`.
pub(super) fn new(
    handshakes: Handle,
) -> (Dealer, ReceiverStream<Connection>, impl Future<Output = ()>) {
    let (way, accepted) = mpsc::channel(1);
    let (opened, admitted) = mpsc::channel(peer_connections());
    // The limits are those of `admit`.
    let dealer = Dealer::new(vec![way], ConnectionLimit::new(usize::MAX), FULL);
    (
        dealer,
        ReceiverStream::new(admitted),
        admit(accepted, opened, handshakes),
    )
}

/// Starts a thread for handshakes: each costs a signature before anything is known about the other side. It runs until
/// the process ends, because connections keep timers on it.
pub(super) fn handshake_thread() -> io::Result<Handle> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    let thread = std::thread::Builder::new().name("peer-tls".to_owned());
    thread.spawn(move || runtime.block_on(std::future::pending::<()>()))?;
    Ok(handle)
}

async fn admit(
    mut accepted: mpsc::Receiver<Accepted>,
    opened: mpsc::Sender<Connection>,
    handshakes: Handle,
) {
    let places = Arc::new(Semaphore::new(peer_connections()));
    let max_pending = super::descriptors::of_reserve(MAX_PENDING);
    // Oldest first.
    let (mut pending, mut tasks) = (Vec::<Pending>::new(), JoinSet::new());
    while let Some(next) = accepted.recv().await {
        while tasks.try_join_next().is_some() {}
        pending.retain(|one| !one.task.is_finished());
        if pending.len() >= max_pending {
            let evicted = pending.remove(to_evict(pending.iter().map(|one| one.from)));
            evicted.task.abort();
            evicted.port.rejected(
                evicted.from,
                "too many connections are waiting for their handshake",
            );
            // Until its socket is closed. A busy handshake thread thus leaves new connections in the kernel's backlog.
            while !evicted.task.is_finished() && tasks.join_next().await.is_some() {}
        }
        let (from, port) = (next.from, Arc::clone(&next.port));
        let (opening, places, opened) = (next.open(None), Arc::clone(&places), opened.clone());
        let admitting = async move {
            let Some(connection) = opening.await else {
                return;
            };
            match places.try_acquire_owned() {
                // It fails only when the server stops.
                Ok(place) => drop(opened.send(connection.holding(place)).await),
                Err(_) => tracing::warn!(%from, "{FULL}"),
            }
        };
        let task = tasks.spawn_on(admitting, &handshakes);
        pending.push(Pending { from, port, task });
    }
    while tasks.join_next().await.is_some() {}
}

/// The position of the first among the sources that occur most often.
fn to_evict(sources: impl Iterator<Item = IpAddr>) -> usize {
    let mut counts: HashMap<IpAddr, (usize, usize)> = HashMap::new();
    for (position, source) in sources.enumerate() {
        counts.entry(source).or_insert((0, position)).0 += 1;
    }
    let busiest = counts
        .into_values()
        .max_by_key(|&(count, first)| (count, std::cmp::Reverse(first)));
    busiest.map_or(0, |(_, first)| first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_busiest_source_loses_its_oldest_connection() {
        let evict =
            |sources: &[u8]| to_evict(sources.iter().map(|&last| IpAddr::from([10, 0, 0, last])));
        assert_eq!(evict(&[1, 2, 3, 2, 2, 3]), 1);
        assert_eq!(evict(&[3, 2, 1]), 0);
    }
}
