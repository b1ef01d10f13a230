//! The settings of `quorate serve` as they are written: as flags, in the environment, in a file.
//!
//! One struct for all three, so that a setting cannot exist in one and be missing in another.
//! Nothing here has a default: absence is how the layers know what to take from the next.

use std::net::SocketAddr;
use std::num::NonZeroU16;
use std::path::PathBuf;

use clap::{Args, Command};
use serde::Deserialize;

use super::cluster::{Duty, InitialClusterState, InitialMember, PeerUrl, Role};
use super::discovery::Fallback;
use super::retention::CompactionMode;
use super::values::{ByteSize, ListenAddress, LogFormat, LogLevel, Origin, Percent, Period};

macro_rules! settings {
    ($($(#[$meta:meta])* $name:ident: $kind:ty,)*) => {
        /// Run a server
        #[derive(Args, Clone, Debug, Default, PartialEq, Eq, Deserialize)]
        #[serde(rename_all = "kebab-case", deny_unknown_fields)]
        pub(crate) struct ServeArguments {
            /// TOML file with settings; its keys are these flags without the dashes in front
            #[arg(long, env = "QUORATE_CONFIG", value_name = "FILE", hide_env_values = true)]
            #[serde(skip)]
            pub(crate) config: Option<PathBuf>,
            /// Once, when the other members are lost for good: make what this one has a new cluster of it alone
            // Neither in the environment nor in a file, where it would be forgotten.
            #[arg(long, help_heading = "Cluster")]
            #[serde(skip)]
            pub(crate) force_new_cluster: bool,
            $($(#[$meta])* pub(crate) $name: Option<$kind>,)*
        }

        impl ServeArguments {
            /// These settings, and those of `below` where these say nothing.
            pub(super) fn over(self, below: Self) -> Self {
                Self {
                    config: self.config,
                    force_new_cluster: self.force_new_cluster,
                    $($name: self.$name.or(below.$name),)*
                }
            }
        }
    };
}

settings! {
    /// Directory for everything the server keeps [default: ./quorate.data]
    #[arg(long, env = "QUORATE_DATA_DIR", value_name = "DIR", hide_env_values = true)]
    data_dir: PathBuf,

    /// This member's name, for people, and in --initial-cluster [default: default]
    #[arg(long, env = "QUORATE_NAME", value_name = "NAME", hide_env_values = true)]
    name: String,

    /// Where clients connect; several separated by commas, port 0 for any free one
    /// [default: 127.0.0.1:2379]
    #[arg(long, env = "QUORATE_LISTEN_CLIENT", value_name = "HOST:PORT", value_delimiter = ',',
          help_heading = "Addresses", hide_env_values = true)]
    listen_client: Vec<ListenAddress>,

    /// Where other members connect; several separated by commas [default: 127.0.0.1:2380]
    #[arg(long, env = "QUORATE_LISTEN_PEER", value_name = "HOST:PORT", value_delimiter = ',',
          help_heading = "Addresses", hide_env_values = true)]
    listen_peer: Vec<ListenAddress>,

    /// Client URLs told in the member list [default: http:// and the client addresses]
    #[arg(long, env = "QUORATE_ADVERTISE_CLIENT", value_name = "URL", value_delimiter = ',',
          help_heading = "Addresses", hide_env_values = true)]
    advertise_client: Vec<String>,

    /// Peer URLs told in the member list [default: http:// and the peer address, or those of --initial-cluster]
    #[arg(long, env = "QUORATE_ADVERTISE_PEER", value_name = "URL", value_delimiter = ',',
          help_heading = "Addresses", hide_env_values = true)]
    advertise_peer: Vec<PeerUrl>,

    /// Origins whose web pages may use the HTTP API, such as https://ui.example.com; * for all [default: none]
    #[arg(long, env = "QUORATE_CORS", value_name = "ORIGIN", value_delimiter = ',',
          help_heading = "Addresses", hide_env_values = true)]
    cors: Vec<Origin>,

    /// Write the addresses here, as JSON, once the server answers; removed when it stops
    #[arg(long, env = "QUORATE_READY_FILE", value_name = "FILE",
          help_heading = "Addresses", hide_env_values = true)]
    ready_file: PathBuf,

    /// Join the cluster of these members, by their addresses for other members; one of them is enough. Only
    /// needed until this one has a data directory
    #[arg(long, env = "QUORATE_JOIN", value_name = "HOST:PORT", value_delimiter = ',',
          help_heading = "Cluster", hide_env_values = true)]
    join: Vec<PeerUrl>,

    /// What this member is to consensus in the cluster it joins; a proxy if --roles lacks voter [default: voter]
    #[arg(long, env = "QUORATE_ROLE", value_name = "ROLE", value_enum,
          help_heading = "Cluster", hide_env_values = true)]
    role: Role,

    /// What this member does, separated by commas [default: all; session for a proxy]
    #[arg(long, env = "QUORATE_ROLES", value_name = "ROLE", value_enum, value_delimiter = ',',
          help_heading = "Cluster", hide_env_values = true)]
    roles: Vec<Duty>,

    /// Where this member runs: the replicas of a slot are spread over zones [default: none]
    #[arg(long, env = "QUORATE_ZONE", value_name = "NAME",
          help_heading = "Cluster", hide_env_values = true)]
    zone: String,

    /// This data node's share of the slots, relative to the others', 1 to 1000 [default: 100]
    #[arg(long, env = "QUORATE_CAPACITY", value_name = "N",
          help_heading = "Cluster", hide_env_values = true)]
    capacity: u32,

    /// Slots that are handed over at a time, of 1024. Counts on the member that leads [default: 128]
    #[arg(long, env = "QUORATE_SLOT_MOVES", value_name = "N",
          help_heading = "Limits", hide_env_values = true)]
    slot_moves: NonZeroU16,

    /// How long a data node may be down before others take its slots. Counts on the member that leads [default: 60s]
    #[arg(long, env = "QUORATE_DATA_NODE_PATIENCE", value_name = "TIME",
          help_heading = "Timing", hide_env_values = true)]
    data_node_patience: Period,

    /// Give learners a vote once they have caught up, without waiting for 'quorate member promote'. Counts on the
    /// member that leads: set it on all [default: false]
    #[arg(long, env = "QUORATE_AUTO_PROMOTE", value_name = "BOOL", num_args = 0..=1,
          default_missing_value = "true", help_heading = "Cluster", hide_env_values = true)]
    auto_promote: bool,

    /// While this member leads, answer linearizable reads without asking the voters each time. Faster; but a read may
    /// be stale if this machine is suspended with its clock, or that runs 30% slower than theirs [default: false]
    #[arg(long, env = "QUORATE_LEASE_READS", value_name = "BOOL", num_args = 0..=1,
          default_missing_value = "true", help_heading = "Cluster", hide_env_values = true)]
    lease_reads: bool,

    /// The members that found a cluster, this one among them, the same on all; only needed until this one has
    /// a data directory [default: this one alone]
    #[arg(long, env = "QUORATE_INITIAL_CLUSTER", value_name = "NAME=HOST:PORT", value_delimiter = ',',
          help_heading = "Cluster", hide_env_values = true)]
    initial_cluster: Vec<InitialMember>,

    /// Take the members that found a cluster from the SRV records _quorate-server._tcp.DOMAIN, or else
    /// _etcd-server._tcp.DOMAIN, instead of --initial-cluster
    #[arg(long, env = "QUORATE_DISCOVERY_SRV", value_name = "DOMAIN",
          help_heading = "Cluster", hide_env_values = true)]
    discovery_srv: String,

    /// Take the records of _quorate-server-NAME and _etcd-server-NAME: for several clusters in a domain
    #[arg(long, env = "QUORATE_DISCOVERY_SRV_NAME", value_name = "NAME",
          help_heading = "Cluster", hide_env_values = true)]
    discovery_srv_name: String,

    /// The DNS server that has the SRV records [default: the system's]
    #[arg(long, env = "QUORATE_DISCOVERY_DNS", value_name = "IP:PORT",
          help_heading = "Cluster", hide_env_values = true)]
    discovery_dns: SocketAddr,

    /// Find the members that found a cluster through another one, of Quorate or etcd: where that serves clients
    #[arg(long, env = "QUORATE_DISCOVERY_ENDPOINTS", value_name = "HOST:PORT", value_delimiter = ',',
          help_heading = "Cluster", hide_env_values = true)]
    discovery_endpoints: Vec<PeerUrl>,

    /// The list of members there: the first ones found the cluster, as many as the key
    /// /_etcd/registry/TOKEN/_config/size says
    #[arg(long, env = "QUORATE_DISCOVERY_TOKEN", value_name = "TOKEN",
          help_heading = "Cluster", hide_env_values = true)]
    discovery_token: String,

    /// What a member does that comes later; keep it for as long as the member is there [default: exit]
    #[arg(long, env = "QUORATE_DISCOVERY_FALLBACK", value_name = "ACTION", value_enum,
          help_heading = "Cluster", hide_env_values = true)]
    discovery_fallback: Fallback,

    /// Whether --initial-cluster is founded by this start, or exists, and 'quorate member add' has added this one
    /// to it [default: new]
    #[arg(long, env = "QUORATE_INITIAL_CLUSTER_STATE", value_name = "STATE", value_enum,
          help_heading = "Cluster", hide_env_values = true)]
    initial_cluster_state: InitialClusterState,

    /// Keeps clusters apart that are founded with the same addresses [default: quorate-cluster]
    #[arg(long, env = "QUORATE_INITIAL_CLUSTER_TOKEN", value_name = "TOKEN",
          help_heading = "Cluster", hide_env_values = true)]
    initial_cluster_token: String,

    /// What --auto-compaction-retention counts [default: periodic]
    #[arg(long, env = "QUORATE_AUTO_COMPACTION_MODE", value_name = "MODE", value_enum,
          help_heading = "History", hide_env_values = true)]
    auto_compaction_mode: CompactionMode,

    /// History that is kept; older is compacted by itself. Hours, or a time such as 30m; with the mode
    /// 'revision' a number of revisions; 0 keeps all [default: 0]
    #[arg(long, env = "QUORATE_AUTO_COMPACTION_RETENTION", value_name = "HISTORY",
          help_heading = "History", hide_env_values = true)]
    auto_compaction_retention: String,

    /// From one heartbeat of the leader to the next [default: 100ms]
    #[arg(long, env = "QUORATE_HEARTBEAT_INTERVAL", value_name = "TIME",
          help_heading = "Timing", hide_env_values = true)]
    heartbeat_interval: Period,

    /// How long the leader may be silent before another is elected; the same on all members. At least five
    /// heartbeats, and better ten times the way to another member and back [default: 1s]
    #[arg(long, env = "QUORATE_ELECTION_TIMEOUT", value_name = "TIME",
          help_heading = "Timing", hide_env_values = true)]
    election_timeout: Period,

    /// How often a watch that asked for it is told that nothing has happened [default: 10m]
    #[arg(long, env = "QUORATE_WATCH_PROGRESS_INTERVAL", value_name = "TIME",
          help_heading = "Timing", hide_env_values = true)]
    watch_progress_interval: Period,

    /// How often the leader has all members compare what they hold; 0s never [default: 12h]
    #[arg(long, env = "QUORATE_CORRUPTION_CHECK_INTERVAL", value_name = "TIME",
          help_heading = "Timing", hide_env_values = true)]
    corruption_check_interval: Period,

    /// After a restart, how long absence of an instance means nothing; longer while clients are still coming back.
    /// Another member that knows what there is ends it at once [default: 15s]
    #[arg(long, env = "QUORATE_REGISTRY_WARM_UP", value_name = "TIME",
          help_heading = "Timing", hide_env_values = true)]
    registry_warm_up: Period,

    /// How long subscribers of a service wait for what changes right after a change they were told of at once.
    /// Doubles while the service changes without pause, up to 1s; 0s tells them of each change [default: 50ms]
    #[arg(long, env = "QUORATE_PUSH_INTERVAL", value_name = "TIME",
          help_heading = "Timing", hide_env_values = true)]
    push_interval: Period,

    /// Share of a service's instances, and of all, that may go at a time because nothing is heard of them; five always
    /// may. The others stay until they are back or the share has grown back; 100% lets all go [default: 15%]
    #[arg(long, env = "QUORATE_EVICTION_BUDGET", value_name = "PERCENT",
          help_heading = "Limits", hide_env_values = true)]
    eviction_budget: Percent,

    /// In which time --eviction-budget grows back, steadily [default: 60s]
    #[arg(long, env = "QUORATE_EVICTION_REFILL", value_name = "TIME",
          help_heading = "Timing", hide_env_values = true)]
    eviction_refill: Period,

    /// How long calls in flight may take to finish when the server is asked to stop [default: 5s]
    #[arg(long, env = "QUORATE_DRAIN_TIMEOUT", value_name = "TIME",
          help_heading = "Timing", hide_env_values = true)]
    drain_timeout: Period,

    /// Most that may be stored; beyond, writes that add to it are refused until there is less. Old revisions count
    /// until they are compacted; 0 is no limit. The same happens while the disk has less than 256MiB left
    /// [default: 8GiB]
    #[arg(long, env = "QUORATE_QUOTA", value_name = "SIZE",
          help_heading = "Limits", hide_env_values = true)]
    quota: ByteSize,

    /// Largest request; messages may have 512 KiB on top [default: 1536KiB]
    #[arg(long, env = "QUORATE_MAX_REQUEST_SIZE", value_name = "SIZE",
          help_heading = "Limits", hide_env_values = true)]
    max_request_size: ByteSize,

    /// Largest answer of a read; more is refused, to be read in parts with a limit [default: 256MiB]
    #[arg(long, env = "QUORATE_MAX_ANSWER_SIZE", value_name = "SIZE",
          help_heading = "Limits", hide_env_values = true)]
    max_answer_size: ByteSize,

    /// Client connections at a time; one more is closed at once [default: 10000]
    #[arg(long, env = "QUORATE_MAX_CONNECTIONS", value_name = "N",
          help_heading = "Limits", hide_env_values = true)]
    max_connections: usize,

    /// Calls and streams at a time per connection; one more waits at the client [default: 10000]
    #[arg(long, env = "QUORATE_MAX_STREAMS_PER_CONNECTION", value_name = "N",
          help_heading = "Limits", hide_env_values = true)]
    max_streams_per_connection: u32,

    /// Threads that serve client connections [default: one per core]
    #[arg(long, env = "QUORATE_CLIENT_THREADS", value_name = "N",
          help_heading = "Limits", hide_env_values = true)]
    client_threads: usize,

    /// How log lines on stderr look [default: text]
    #[arg(long, env = "QUORATE_LOG_FORMAT", value_name = "FORMAT", value_enum,
          help_heading = "Logs", hide_env_values = true)]
    log_format: LogFormat,

    /// How much is logged: off, error, warn, info, debug, trace, or target=level directives
    /// [default: info]
    #[arg(long, env = "QUORATE_LOG_LEVEL", value_name = "LEVEL",
          help_heading = "Logs", hide_env_values = true)]
    log_level: LogLevel,
}

impl ServeArguments {
    /// The names a configuration file may use: those of the flags that are also read from the environment, but for
    /// `--config` itself.
    pub(super) fn setting_names() -> Vec<String> {
        Self::augment_args(Command::new("serve"))
            .get_arguments()
            .filter(|argument| argument.get_env().is_some())
            .filter_map(|argument| argument.get_long())
            .filter(|name| *name != "config")
            .map(str::to_owned)
            .collect()
    }
}
