//! Tells a silent server from a slow one, for the SDK and for edge nodes.
//!
//! The probe is `Edges/DescribeCluster`, because it needs no credentials and no quorum, and etcd closes connections
//! that ping often. Any response shows life, also a rejection. A server is *silent* if it responds neither on its
//! connection nor on a new one, while another server does.

use std::collections::VecDeque;
use std::error::Error as _;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep};
use tonic::Status;
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;

use crate::succession::edge_identity;
use crate::v1::edges_client::EdgesClient;
use crate::v1::{ClusterIdentity, DescribeClusterRequest};

/// The shortest interval between the probes of a quiet connection.
pub const MIN_INTERVAL: Duration = Duration::from_millis(300);
/// The longest one that a server may advise.
pub const MAX_INTERVAL: Duration = Duration::from_secs(10);
/// The shortest time that a probe is awaited before its server is suspected.
pub const MIN_TIMEOUT: Duration = Duration::from_millis(250);
/// The least and the most that a suspect may respond later than another server, as after an outage of the caller's own network.
const MARGIN: (Duration, Duration) = (Duration::from_millis(150), Duration::from_secs(1));
const MAX_CONNECTIONS: usize = 5;
const MAX_SAMPLES: usize = 32;
const ADVICE: &str = "quorate-probe";

/// The part of a probe's response that is about probing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Advice {
    /// A random number that identifies the server's process, since one address can lead to several.
    pub process: u64,
    /// The time without a byte from the server after which a waiting caller probes again.
    pub interval: Duration,
}

impl Advice {
    /// Adds it to the metadata of a response or a rejection.
    pub fn write(self, metadata: &mut MetadataMap) {
        let text = format!("{} {}", self.process, self.interval.as_millis());
        if let Ok(value) = text.parse() {
            metadata.insert(ADVICE, value);
        }
    }

    fn read(metadata: &MetadataMap) -> Option<Self> {
        let (process, millis) = metadata.get(ADVICE)?.to_str().ok()?.split_once(' ')?;
        Some(Self {
            process: process.parse().ok()?,
            interval: Duration::from_millis(millis.parse().ok()?).clamp(MIN_INTERVAL, MAX_INTERVAL),
        })
    }
}

/// A probe's response. etcd's has neither field.
#[derive(Clone, Copy, Debug, Default)]
pub struct Description {
    /// The server's cluster.
    pub cluster: Option<ClusterIdentity>,
    /// Without it, quiet connections are not probed.
    pub advice: Option<Advice>,
}

impl Description {
    /// Whether two responses come from one process. If one does not say, its address decides.
    #[must_use]
    pub fn is_same_server(&self, other: &Self, has_same_address: bool) -> bool {
        let both = self.advice.zip(other.advice);
        both.map_or(has_same_address, |(one, other)| {
            one.process == other.process
        })
    }
}

/// Sends a probe.
///
/// # Errors
/// The connection has failed.
pub async fn send(channel: Channel) -> Result<Description, Status> {
    let mut server = EdgesClient::new(channel);
    match server.describe_cluster(DescribeClusterRequest {}).await {
        Ok(response) => Ok(Description {
            advice: Advice::read(response.metadata()),
            cluster: Some(response.into_inner()),
        }),
        Err(status) if status.source().is_none() => Ok(Description {
            advice: Advice::read(status.metadata()),
            cluster: edge_identity(&status),
        }),
        Err(status) => Err(status),
    }
}

/// The response times of the latest probes, also of a voter's probes of its leader.
#[derive(Debug, Default)]
pub struct ResponseTimes(VecDeque<Duration>);

impl ResponseTimes {
    /// Adds one, and forgets the oldest.
    pub fn record(&mut self, time: Duration) {
        self.0.truncate(MAX_SAMPLES - 1);
        self.0.push_front(time);
    }

    /// The time to wait for a response: four round trips, twice the longest delay that ended well, and at least `floor`.
    #[must_use]
    pub fn timeout(&self, floor: Duration) -> Duration {
        // Only the latest responses show the round trip, which changes with the route or the leader.
        let (shortest, longest) = (self.0.iter().take(2).min(), self.0.iter().max());
        let both = shortest.zip(longest);
        both.map_or(floor, |(shortest, longest)| {
            floor.max(4 * *shortest).max(2 * *longest)
        })
    }
}

/// The result of a new connection in a [`search`].
#[derive(Debug)]
pub enum Found<T> {
    /// The connection has failed.
    Nothing,
    /// The connection leads to the suspect, which therefore is only slow.
    Suspect,
    /// The connection leads to another server.
    Other(T),
}

/// Looks for a server to take the place of a suspect, with new connections to the suspect's address and to `others`. A
/// single address may be a load balancer's, so it is tried repeatedly, each time `pause` later than otherwise. `None`
/// means that the suspect stays.
pub async fn search<A: Clone, T, F: Future<Output = Found<T>>>(
    suspect: A,
    others: impl IntoIterator<Item = A>,
    pause: Duration,
    connect: impl Fn(A) -> F,
) -> Option<T> {
    let addresses = [suspect.clone()].into_iter().chain(others);
    let addresses = addresses.map(|address| (address, Duration::ZERO));
    let addresses = addresses.chain([(suspect.clone(), pause), (suspect, 2 * pause)]);
    let connect = &connect;
    let attempt = |((address, pause), number): ((A, Duration), u32)| async move {
        // The first two start together.
        sleep(pause + MIN_TIMEOUT * number.saturating_sub(1)).await;
        let began = Instant::now();
        let found = connect(address).await;
        if matches!(found, Found::Other(_)) {
            sleep(began.elapsed().clamp(MARGIN.0, MARGIN.1)).await;
        }
        found
    };
    let mut attempts =
        FuturesUnordered::from_iter(addresses.take(MAX_CONNECTIONS).zip(0..).map(attempt));
    loop {
        match attempts.next().await? {
            Found::Nothing => {}
            Found::Suspect => return None,
            Found::Other(other) => return Some(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn the_timeout_follows_round_trips_and_recent_delays() {
        let mut times = ResponseTimes::default();
        assert_eq!(times.timeout(250 * MS), 250 * MS);
        for millis in [1, 160, 160] {
            times.record(millis * MS);
        }
        assert_eq!(times.timeout(250 * MS), 640 * MS);
        times.record(400 * MS);
        for _ in 1..MAX_SAMPLES {
            times.record(MS);
            assert_eq!(times.timeout(250 * MS), 800 * MS);
        }
        times.record(MS);
        assert_eq!(times.timeout(250 * MS), 250 * MS);
    }

    /// An address is a name, and the milliseconds until it responds; 0 if it refuses.
    #[tokio::test(start_paused = true)]
    async fn only_a_suspect_that_is_much_later_than_another_server_is_replaced() {
        const NEVER: u32 = 1_000_000;
        for (suspect, others, expected, millis) in [
            (NEVER, vec![("b", 10)], Some("b"), 160),
            (NEVER, vec![("b", NEVER), ("c", 10)], Some("c"), 410),
            (NEVER, vec![("b", 0), ("c", 300)], Some("c"), 850),
            (140, vec![("b", 10)], None, 140),
            (3_500, vec![("b", 3_000)], None, 3_500),
            (0, vec![("b", 0)], None, 500),
        ] {
            let began = Instant::now();
            let connect = |(name, millis)| async move {
                sleep(millis * MS).await;
                match (name, millis) {
                    (_, 0) => Found::Nothing,
                    ("a", _) => Found::Suspect,
                    _ => Found::Other(name),
                }
            };
            let found = search(("a", suspect), others, Duration::ZERO, connect).await;
            assert_eq!((found, began.elapsed()), (expected, millis * MS));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_delays_only_the_repeated_connections() {
        let (began, starts) = (Instant::now(), std::cell::RefCell::new(Vec::new()));
        let connect = |name| {
            let millis = began.elapsed().as_millis();
            starts.borrow_mut().push((name, millis));
            async { Found::<()>::Nothing }
        };
        search("a", ["b"], 1_000 * MS, connect).await;
        let expected = [("a", 0), ("b", 0), ("a", 1_250), ("a", 2_500)];
        assert_eq!(starts.into_inner(), expected);
    }
}
