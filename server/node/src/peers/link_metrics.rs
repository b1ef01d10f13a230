//! The health of the link to one member, its traffic and its round-trip times.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use prost::Message;
use quorate_histogram::{Distribution, Histogram, Scale};
use quorate_raft::PeerRequest;

/// Requests by what their round trip includes.
#[derive(Clone, Copy, Debug)]
pub enum RequestKind {
    /// Raft entries and heartbeats. Entries wait for the peer's fsync.
    Append,
    /// Writes sent to the leader, which wait for their commit.
    Forward,
    /// Registry replication and pings. The peer responds from memory, so these are closest to the network's latency.
    Registry,
    Other,
}

impl RequestKind {
    pub const ALL: [Self; 4] = [Self::Append, Self::Forward, Self::Registry, Self::Other];

    pub(super) fn of(request: &PeerRequest) -> Self {
        match request {
            PeerRequest::Append(_) => Self::Append,
            PeerRequest::Forward(_) => Self::Forward,
            PeerRequest::Registry(_) => Self::Registry,
            _ => Self::Other,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Append => "append",
            Self::Forward => "forward",
            Self::Registry => "registry",
            Self::Other => "other",
        }
    }
}

/// Written by the link's task and by the peer's own stream to this member, read by a scrape.
pub struct LinkMetrics {
    up_since: parking_lot::Mutex<Option<std::time::Instant>>,
    disconnects: AtomicU64,
    round_trips: [Histogram; RequestKind::ALL.len()],
    network_round_trips: Histogram,
    sent_bytes: AtomicU64,
    received_bytes: AtomicU64,
    failures: AtomicU64,
}

impl Default for LinkMetrics {
    fn default() -> Self {
        Self {
            up_since: parking_lot::Mutex::new(None),
            disconnects: AtomicU64::new(0),
            round_trips: Default::default(),
            network_round_trips: Histogram::new(Scale::EtcdNetwork),
            sent_bytes: AtomicU64::new(0),
            received_bytes: AtomicU64::new(0),
            failures: AtomicU64::new(0),
        }
    }
}

impl LinkMetrics {
    pub(super) fn connected(&self) {
        *self.up_since.lock() = Some(std::time::Instant::now());
    }

    pub(super) fn disconnected(&self) {
        self.disconnects.fetch_add(1, Relaxed);
        *self.up_since.lock() = None;
    }

    pub(super) fn responded(&self, kind: RequestKind, after: Duration) {
        self.round_trips[kind as usize].observe(after);
        if matches!(kind, RequestKind::Registry) {
            self.network_round_trips.observe(after);
        }
    }

    pub(super) fn sent(&self, message: &impl Message) {
        self.sent_bytes
            .fetch_add(message.encoded_len() as u64, Relaxed);
    }

    pub(super) fn received(&self, message: &impl Message) {
        self.received_bytes
            .fetch_add(message.encoded_len() as u64, Relaxed);
    }

    pub(super) fn failed(&self, requests: usize) {
        self.failures.fetch_add(requests as u64, Relaxed);
    }

    pub fn sent_bytes(&self) -> u64 {
        self.sent_bytes.load(Relaxed)
    }

    pub fn received_bytes(&self) -> u64 {
        self.received_bytes.load(Relaxed)
    }

    /// The requests that could not be sent, or whose connection broke.
    pub fn failures(&self) -> u64 {
        self.failures.load(Relaxed)
    }

    /// The round trips of [`RequestKind::Registry`], in etcd's buckets.
    pub fn network_round_trips(&self) -> Distribution {
        self.network_round_trips.read()
    }

    /// Whether the stream is open. The registry's pings keep it in use, and keepalives end it if the peer hangs.
    pub fn is_up(&self) -> bool {
        self.connected_for().is_some()
    }

    pub(super) fn connected_for(&self) -> Option<Duration> {
        self.up_since.lock().map(|since| since.elapsed())
    }

    pub fn disconnects(&self) -> u64 {
        self.disconnects.load(Relaxed)
    }

    pub fn round_trips(&self, kind: RequestKind) -> Distribution {
        self.round_trips[kind as usize].read()
    }
}
