//! What a registry is told at its start: who it is, how patient it is, and its limits.

use std::time::Duration;

use crate::limit::Limit;

/// Identity, patience and limits of a registry.
#[derive(Clone, Debug)]
pub struct RegistryOptions {
    /// Another with every start, and on every server: the start time as Unix microseconds. View
    /// versions of different epochs do not compare.
    pub epoch: u64,
    /// Told to clients when they open a session.
    pub cluster_id: u64,
    /// Told to clients when they open a session.
    pub member_id: u64,
    /// How long after its start the registry does not trust absence, unless another node tells it
    /// what there is: clients of the server that ran before are still coming back. It is prolonged
    /// while they do. `None` where there cannot be any.
    pub warm_up: Option<Duration>,
    /// Whether this node has never run before. If that is true of all, the warm-up ends at once.
    pub first_run: bool,
    /// How long a session without registrations, or with shorter ones, can be resumed.
    pub min_session_ttl: Duration,
    /// How long a removal is remembered with its reason.
    pub tombstone_retention: Duration,
    /// How long subscribers are not told of further changes of a service they have just been told of.
    /// Doubles while it changes without pause, up to a second. Zero: they are told of each change
    /// at once.
    pub push_interval: Duration,
    /// Whether a push to few subscribers is followed by a shorter interval.
    pub paces_by_cost: bool,
    /// How many instances may go for their silence at a time; `None`: all.
    pub eviction_budget: Option<EvictionBudget>,
    /// What this node is to the others.
    pub node: NodeOptions,
    /// Whether this node is an edge: no member of the cluster, and never a replica.
    pub is_edge: bool,
    /// Whether an edge shares clients with other nodes. Otherwise it serves its own host, and sends no client away.
    pub takes_referrals: bool,
    /// What is refused rather than held.
    pub limits: Limits,
}

/// What a node is in its cluster.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    /// Replicas of a slot are in different ones, where they can be.
    pub zone: String,
    /// Its share of the slots, relative to the others'; 0 if it is no data node.
    pub capacity: u32,
    /// Whether clients may open sessions here.
    pub takes_sessions: bool,
    /// Where clients reach it, as `host:port`. Without any, none are sent here.
    pub addresses: Vec<String>,
}

impl NodeOptions {
    pub(crate) fn session_addresses(&self) -> &[String] {
        if self.takes_sessions {
            &self.addresses
        } else {
            &[]
        }
    }
}

/// How much silence takes at a time, of each service and of all together, so that a broken network
/// does not empty services whose instances are well. What is over it stays until it is back, or the
/// budget has grown back. A few may always go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EvictionBudget {
    /// The share of the instances, 1 to 100.
    pub percent: u8,
    /// In which time it grows back, steadily.
    pub refill: Duration,
}

/// Bounds. What would exceed one is refused with `ResourceExhausted` and the limit in the
/// message.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Namespaces with a registered service in this node's memory.
    pub namespaces: Limit,
    /// Instances in this node's memory, replicas and mirrors included.
    pub instances: Limit,
    /// Instances of one service.
    pub instances_per_service: usize,
    /// Bytes of names, addresses and metadata of one service's instances; bounds the size of a
    /// snapshot, which is never split.
    pub bytes_per_service: usize,
    /// Removals of one service remembered; the oldest go first.
    pub tombstones_per_service: usize,
    /// Instances registered by one session.
    pub instances_per_session: usize,
    /// Services one session subscribes to.
    pub subscriptions_per_session: usize,
    /// Subscriptions of all sessions, and the policies that they watch.
    pub subscriptions: usize,
    /// Services that are in memory only because they are read.
    pub unregistered_services: usize,
    /// The instances that subscribers' filtered views are made from: views × the sizes of their services.
    pub filtered_instances: usize,
    /// Registered services of one namespace.
    pub services_per_namespace: usize,
    /// Sessions, attached or waiting to be resumed.
    pub sessions: usize,
    /// Services followed at other nodes.
    pub mirrors: usize,
    /// Open `WatchService` calls.
    pub watches: usize,
    /// Answers one session may leave unread; also the most commands in one message.
    pub queued_acks: usize,
    /// Bytes, about, after which a message to a session is sent and the rest follows.
    pub message_bytes: usize,
    /// Services after which a message to a session is sent and the rest follows.
    pub services_per_message: usize,
}

// === impl RegistryOptions ===

impl RegistryOptions {
    /// Defaults for this identity: no warm-up, sessions resumable for at least 10 s, removals
    /// remembered for 10 min, each change told at once, whatever is silent goes.
    #[must_use]
    pub fn new(epoch: u64, cluster_id: u64, member_id: u64) -> Self {
        Self {
            epoch,
            cluster_id,
            member_id,
            warm_up: None,
            first_run: false,
            min_session_ttl: Duration::from_secs(10),
            tombstone_retention: Duration::from_secs(600),
            push_interval: Duration::ZERO,
            paces_by_cost: false,
            eviction_budget: None,
            node: NodeOptions {
                zone: String::new(),
                capacity: crate::DEFAULT_CAPACITY,
                takes_sessions: true,
                addresses: Vec::new(),
            },
            is_edge: false,
            takes_referrals: true,
            limits: Limits::default(),
        }
    }
}

// === impl Limits ===

impl Default for Limits {
    fn default() -> Self {
        Self {
            namespaces: Limit::new("--max-namespaces", 100_000),
            instances: Limit::new("--max-instances", 5_000_000),
            instances_per_service: 100_000,
            bytes_per_service: 16 << 20,
            tombstones_per_service: 1_024,
            instances_per_session: 10_000,
            subscriptions_per_session: 10_000,
            subscriptions: 10_000_000,
            unregistered_services: 200_000,
            filtered_instances: 50_000_000,
            services_per_namespace: 100_000,
            sessions: 100_000,
            mirrors: 200_000,
            watches: 100_000,
            queued_acks: 16_384,
            message_bytes: 1 << 20,
            services_per_message: 256,
        }
    }
}
