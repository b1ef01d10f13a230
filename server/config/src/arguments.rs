//! The settings of `quorate serve` as they are written: as flags, in the environment, in a file.
//!
//! One struct for all three, so that a setting cannot exist in one and be missing in another.
//! Nothing here has a default: absence is how the layers know what to take from the next.

use std::net::SocketAddr;
use std::num::NonZeroU16;
use std::path::PathBuf;

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use quorate_types::input;

use super::FrontEndSettings;
use super::alerts::SecretUrl;
use super::cluster::{Duty, InitialClusterState, InitialMember, PeerUrl, Role};
use super::discovery::{Fallback, Password};
use super::etcd::EtcdOptions;
use super::listen::ListenAddress;
use super::retention::CompactionMode;
use super::secure::{JoinTarget, host_name};
use super::staging::OutsideSetting;
use super::tls::TlsArguments;
use super::trace_url::TraceUrl;
use super::values::{
    AllowedHost, ByteSize, Count, LogFormat, LogLevel, OptionalBool, Origin, Percent, Period,
    cluster_version, positive,
};

/// Declares the settings under one heading of the help, as a part of [`ServeArguments`].
macro_rules! section {
    ($section:ident, $heading:literal; $($(#[$meta:meta])* $name:ident: $kind:ty,)*) => {
        #[derive(clap::Args, Clone, Debug, Default, PartialEq, Eq)]
        pub struct $section {
            $($(#[$meta])* #[arg(long, help_heading = $heading, hide_env_values = true)] pub(crate) $name: Option<$kind>,)*
        }

        impl $section {
            /// Merges two layers of settings: `below` supplies the values that are unset here.
            pub(crate) fn over(self, below: Self) -> Self {
                Self { $($name: self.$name.or(below.$name),)* }
            }
        }
    };
}
pub(crate) use section;

macro_rules! settings {
    ($($(#[$meta:meta])* $name:ident: $kind:ty,)*) => {
        /// Run a server
        #[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
        pub struct ServeArguments {
            /// TOML configuration file. Its keys are the names of these flags, without the leading dashes
            #[arg(long, env = "QUORATE_CONFIG", value_name = "FILE", hide_env_values = true)]
            pub config: Option<PathBuf>,
            /// Disaster recovery: turn this member's data into a new single-member cluster after the other members
            /// are permanently lost. Use it for one start only
            // Neither in the environment nor in a file, where it would be forgotten.
            #[arg(long, help_heading = "Cluster")]
            pub force_new_cluster: bool,
            $($(#[$meta])* #[arg(long, hide_env_values = true)] pub $name: Option<$kind>,)*
            #[command(flatten)]
            pub tls: TlsArguments,
            #[command(flatten)]
            pub sso: super::sso::SsoArguments,
            #[arg(skip)]
            pub front_ends: FrontEndSettings,
            #[arg(skip)]
            pub from_etcd: bool,
            #[arg(skip)]
            pub etcd: EtcdOptions,
            // Only etcd has a flag for it.
            #[arg(skip)]
            pub discovery_password: Password,
        }

        impl ServeArguments {
            /// Merges two layers of settings: `below` supplies the values that are unset here.
            pub(super) fn over(self, below: Self) -> Self {
                Self {
                    config: self.config,
                    force_new_cluster: self.force_new_cluster,
                    $($name: self.$name.or(below.$name),)*
                    tls: self.tls.over(below.tls),
                    sso: self.sso.over(below.sso),
                    front_ends: self.front_ends.over(below.front_ends),
                    from_etcd: self.from_etcd,
                    etcd: self.etcd,
                    discovery_password: self.discovery_password,
                }
            }
        }
    };
}

settings! {
    /// Directory for the write-ahead log, the store and the member's identity [default: ./quorate.data]
    #[arg(env = "QUORATE_DATA_DIR", value_name = "DIR")]
    data_dir: PathBuf,

    /// Name of this member, as shown in the member list and used in --initial-cluster [default: default]
    #[arg(env = "QUORATE_NAME", value_name = "NAME")]
    name: String,

    /// Comma-separated addresses to listen on for clients (gRPC and HTTP). Port 0 picks a free port, and
    /// unix://PATH is a Unix socket [default: 127.0.0.1:2379]
    #[arg(env = "QUORATE_LISTEN_CLIENT", value_name = "HOST:PORT", value_delimiter = ',', help_heading = "Addresses")]
    listen_client: Vec<ListenAddress>,

    /// Comma-separated addresses to listen on for other members. Port 0 picks a free port [default: 127.0.0.1:2380]
    #[arg(env = "QUORATE_LISTEN_PEER", value_name = "HOST:PORT", value_delimiter = ',', help_heading = "Addresses")]
    listen_peer: Vec<ListenAddress>,

    /// Comma-separated further addresses that serve only /metrics and the health endpoints. One that begins with
    /// https:// has the client port's TLS settings [default: none]
    #[arg(env = "QUORATE_LISTEN_METRICS_URLS", value_name = "URL", value_delimiter = ',', help_heading = "Addresses")]
    listen_metrics_urls: Vec<ListenAddress>,

    /// Comma-separated client URLs to publish in the member list. Set this when listening on 0.0.0.0 or behind NAT
    /// [default: derived from --listen-client]
    #[arg(env = "QUORATE_ADVERTISE_CLIENT", value_name = "URL", value_delimiter = ',', help_heading = "Addresses")]
    advertise_client: Vec<String>,

    /// Comma-separated URLs at which other members reach this one. Set this when listening on 0.0.0.0 or behind NAT
    /// [default: this member's entry in --initial-cluster, or derived from --listen-peer]
    #[arg(env = "QUORATE_ADVERTISE_PEER", value_name = "URL", value_delimiter = ',', help_heading = "Addresses")]
    advertise_peer: Vec<PeerUrl>,

    /// Comma-separated origins allowed to use the HTTP API from a browser, such as https://ui.example.com, or * for
    /// any [default: none]
    #[arg(env = "QUORATE_CORS", value_name = "ORIGIN", value_delimiter = ',', help_heading = "Addresses")]
    cors: Vec<Origin>,

    /// Comma-separated host names that HTTP requests may address; others get 421. IP addresses, localhost and the
    /// advertised names are always allowed, and gRPC is not affected [default: only browsers, the console's routes and an open server on loopback are checked]
    #[arg(env = "QUORATE_HOST_WHITELIST", value_name = "HOST", value_delimiter = ',', help_heading = "Addresses")]
    host_whitelist: Vec<AllowedHost>,

    /// Serve etcd's v2 keys API under /v2 [default: false]
    #[arg(env = "QUORATE_ENABLE_V2", optional_bool(), help_heading = "Addresses")]
    enable_v2: bool,

    /// Serve etcd's JSON gateway under /v3 [default: true]
    #[arg(env = "QUORATE_ENABLE_GRPC_GATEWAY", optional_bool(), help_heading = "Addresses")]
    enable_grpc_gateway: bool,

    /// Serve the web console under /ui/ [default: true]
    #[arg(env = "QUORATE_ENABLE_CONSOLE", optional_bool(), help_heading = "Addresses")]
    enable_console: bool,

    /// Write the listen addresses to this file as JSON once the server is ready. The file is removed at shutdown
    #[arg(env = "QUORATE_READY_FILE", value_name = "FILE", help_heading = "Addresses")]
    ready_file: PathBuf,

    /// Join an existing cluster through these comma-separated peer addresses; one is enough. For a secure cluster,
    /// give a token from 'quorate token create' instead, preferably in the variable. Needed only until the member has
    /// joined
    #[arg(env = "QUORATE_JOIN", value_name = "HOST:PORT", value_delimiter = ',', help_heading = "Cluster")]
    join: Vec<JoinTarget>,

    /// Use TLS and authentication, with a CA that a new cluster creates for itself, and write a credential for root to
    /// DATA_DIR/root.pem. The data directory remembers this setting [default: false]
    #[arg(env = "QUORATE_SECURE", optional_bool(), help_heading = "Secure cluster")]
    secure: bool,

    /// Use --secure for a new data directory, unless --insecure or a certificate file is set. An existing directory stays
    /// as it is. The packages and the image set this [default: false]
    #[arg(env = "QUORATE_SECURE_IF_NEW", optional_bool(), help_heading = "Secure cluster")]
    secure_if_new: bool,

    /// Listen beyond loopback without authentication, or with a peer port that needs no member's certificate. Whoever
    /// reaches such a port can read and change everything [default: false]
    #[arg(env = "QUORATE_INSECURE", optional_bool(), help_heading = "Addresses")]
    insecure: bool,

    /// Join a secure cluster with the token in this file, from 'quorate token create'. Implies --secure. Needed only
    /// until the member has joined
    #[arg(env = "QUORATE_JOIN_TOKEN_FILE", value_name = "FILE", help_heading = "Secure cluster")]
    join_token_file: PathBuf,

    /// PEM certificates of the CAs to use instead of a new one, for members that start together. Implies --secure. It
    /// is read again when it changes
    #[arg(env = "QUORATE_CA_CERT_FILE", value_name = "FILE", help_heading = "Secure cluster")]
    ca_cert_file: PathBuf,

    /// PEM key of the CA in --ca-cert-file that signs. It is copied to every member and snapshot
    #[arg(env = "QUORATE_CA_KEY_FILE", value_name = "FILE", help_heading = "Secure cluster")]
    ca_key_file: PathBuf,

    /// Comma-separated DNS names and IP addresses for this member's certificate, beside its own addresses and localhost
    #[arg(env = "QUORATE_TLS_SAN", value_name = "NAME", value_delimiter = ',', value_parser = host_name,
          help_heading = "Secure cluster")]
    tls_san: Vec<String>,

    /// Lifetime of this member's certificate, which it renews after two thirds, from 3s to 3650d [default: 90d]
    #[arg(env = "QUORATE_CERT_LIFETIME", value_name = "DURATION", help_heading = "Secure cluster")]
    cert_lifetime: Period,

    /// Comma-separated advertised peer addresses of all servers, in the same order on each. A server without data,
    /// or whose member was removed, waits and joins the others. The first one bootstraps a cluster only if all are
    /// running and empty
    #[arg(env = "QUORATE_JOIN_OR_BOOTSTRAP", value_name = "HOST:PORT", value_delimiter = ',', help_heading = "Cluster")]
    join_or_bootstrap: Vec<PeerUrl>,

    /// Raft role of this member in the cluster it joins [default: voter, or proxy if --roles omits voter]
    #[arg(env = "QUORATE_ROLE", value_name = "ROLE", value_enum, help_heading = "Cluster")]
    role: Role,

    /// Comma-separated functions that this member performs [default: all, or session for a proxy]
    #[arg(env = "QUORATE_ROLES", value_name = "ROLE", value_enum, value_delimiter = ',', help_heading = "Cluster")]
    roles: Vec<Duty>,

    /// Comma-separated settings that take effect although the data is from 'quorate snapshot restore --staging'. Name
    /// those that are the copy's own [default: none]
    #[arg(env = "QUORATE_STAGING_ALLOW", value_name = "SETTING", value_delimiter = ',', help_heading = "Cluster")]
    staging_allow: Vec<OutsideSetting>,

    /// Failure domain of this member, such as a rack or availability zone, up to 128 bytes. The replicas of a
    /// registry slot are spread across zones [default: none]
    #[arg(env = "QUORATE_ZONE", value_name = "NAME", help_heading = "Cluster")]
    zone: String,

    /// Relative weight of this data node when registry slots are assigned, from 1 to 1000 [default: 100]
    #[arg(env = "QUORATE_CAPACITY", value_name = "N", value_parser = input::count::<u32>, help_heading = "Cluster")]
    capacity: u32,

    /// Maximum number of the 1024 registry slots that move between data nodes at once. Only the leader's value is
    /// used, so set it on every member [default: 128]
    #[arg(env = "QUORATE_SLOT_MOVES", value_name = "N", value_parser = positive::<NonZeroU16>, help_heading = "Limits")]
    slot_moves: NonZeroU16,

    /// How long a data node may be down before its slots are reassigned. Only the leader's value is used, so set it
    /// on every member [default: 60s]
    #[arg(env = "QUORATE_DATA_NODE_PATIENCE", value_name = "DURATION", help_heading = "Timing")]
    data_node_patience: Period,

    /// Also promote members that were explicitly added as learners once they have caught up, without 'quorate
    /// member promote'. Only the leader's value is used, so set it on every member [default: false]
    #[arg(env = "QUORATE_AUTO_PROMOTE", optional_bool(), help_heading = "Cluster")]
    auto_promote: bool,

    /// If this member's data is damaged or gone, set its files aside and rejoin the cluster under a new member ID. The
    /// server waits until the other members have a quorum [default: false]
    #[arg(env = "QUORATE_AUTO_REPAIR", optional_bool(), help_heading = "Cluster")]
    auto_repair: bool,

    /// Hold the cluster version at this number during a rolling upgrade, so that members can go back to the previous
    /// release. One member with this setting holds the whole cluster. It cannot lower a version that has risen
    /// [default: the newest that all members support]
    #[arg(env = "QUORATE_MAX_CLUSTER_VERSION", value_name = "N", value_parser = cluster_version,
          help_heading = "Cluster")]
    max_cluster_version: u32,

    /// While this member is the leader, serve linearizable reads under a leader lease instead of confirming each
    /// with a quorum. Faster, but a read can be stale if the machine is suspended or its clock runs 30% slower than
    /// the other voters' clocks. Requires an --election-timeout of at least 500ms [default: false]
    #[arg(env = "QUORATE_LEASE_READS", optional_bool(), help_heading = "Cluster")]
    lease_reads: bool,

    /// Comma-separated names and peer addresses of all initial members, including this one. Must be the same on
    /// every member. Needed only for the first start [default: a single-member cluster]
    #[arg(env = "QUORATE_INITIAL_CLUSTER", value_name = "NAME=HOST:PORT", value_delimiter = ',',
          help_heading = "Cluster")]
    initial_cluster: Vec<InitialMember>,

    /// Bootstrap from the DNS SRV records _quorate-server._tcp.DOMAIN or, if there are none,
    /// _etcd-server._tcp.DOMAIN, instead of --initial-cluster. With peer TLS, the records of _quorate-server-ssl and
    /// _etcd-server-ssl come first
    #[arg(env = "QUORATE_DISCOVERY_SRV", value_name = "DOMAIN", help_heading = "Cluster")]
    discovery_srv: String,

    /// Suffix for the SRV service name, for several clusters in one domain: the records become _quorate-server-NAME
    /// and _etcd-server-NAME
    #[arg(env = "QUORATE_DISCOVERY_SRV_NAME", value_name = "NAME", help_heading = "Cluster")]
    discovery_srv_name: String,

    /// DNS server to query for --discovery-srv [default: the system resolver]
    #[arg(env = "QUORATE_DISCOVERY_DNS", value_name = "IP:PORT", help_heading = "Cluster")]
    discovery_dns: SocketAddr,

    /// Bootstrap through a discovery service: comma-separated client addresses of another Quorate or etcd cluster.
    /// Requires --discovery-token
    #[arg(env = "QUORATE_DISCOVERY_ENDPOINTS", value_name = "HOST:PORT", value_delimiter = ',',
          help_heading = "Cluster")]
    discovery_endpoints: Vec<PeerUrl>,

    /// Token under which members register with the discovery service. The first N to register form the cluster,
    /// where N is the value of the key /_etcd/registry/TOKEN/_config/size
    #[arg(env = "QUORATE_DISCOVERY_TOKEN", value_name = "TOKEN", help_heading = "Cluster")]
    discovery_token: String,

    /// Bootstrap through the v2 keys API of another Quorate or etcd cluster: the URL of a directory whose key
    /// _config/size holds the number of initial members
    #[arg(env = "QUORATE_DISCOVERY", value_name = "URL", help_heading = "Cluster")]
    discovery: String,

    /// User to log in as at --discovery-endpoints
    #[arg(env = "QUORATE_DISCOVERY_USER", value_name = "NAME", help_heading = "Cluster")]
    discovery_user: String,

    /// File with the password of --discovery-user
    #[arg(env = "QUORATE_DISCOVERY_PASSWORD_FILE", value_name = "FILE", help_heading = "Cluster")]
    discovery_password_file: PathBuf,

    /// Action to take if all initial members have already registered under --discovery-token or --discovery. Keep the
    /// flag on later starts, because it sets the member's role [default: exit]
    #[arg(env = "QUORATE_DISCOVERY_FALLBACK", value_name = "ACTION", value_enum, help_heading = "Cluster")]
    discovery_fallback: Fallback,

    /// Whether --initial-cluster describes a new cluster or an existing one [default: new]
    #[arg(env = "QUORATE_INITIAL_CLUSTER_STATE", value_name = "STATE", value_enum, help_heading = "Cluster")]
    initial_cluster_state: InitialClusterState,

    /// Token from which the cluster and member IDs are derived at bootstrap. Use a different one for each cluster
    /// that reuses the same addresses [default: quorate-cluster]
    #[arg(env = "QUORATE_INITIAL_CLUSTER_TOKEN", value_name = "TOKEN", help_heading = "Cluster")]
    initial_cluster_token: String,

    /// How --auto-compaction-retention is interpreted [default: periodic]
    #[arg(env = "QUORATE_AUTO_COMPACTION_MODE", value_name = "MODE", value_enum, help_heading = "Compaction")]
    auto_compaction_mode: CompactionMode,

    /// How much key-value history automatic compaction keeps. In periodic mode, a number of hours or a duration
    /// such as 30m or 1h30m; in revision mode, a number of revisions. 'quota' keeps as much as fits. The oldest history
    /// also goes when the store reaches 90% of --quota, unless this is 0, which keeps everything [default: quota]
    #[arg(env = "QUORATE_AUTO_COMPACTION_RETENTION", value_name = "RETENTION", help_heading = "Compaction")]
    auto_compaction_retention: String,

    /// Defragment this member once a third of its store's file has stayed free for this long. Members take turns, and
    /// keep serving. 0 disables it [default: 2h]
    #[arg(env = "QUORATE_AUTO_DEFRAG_AFTER", value_name = "DURATION", help_heading = "Compaction")]
    auto_defrag_after: Period,

    /// Interval between the leader's Raft heartbeats, at least 1ms [default: 100ms]
    #[arg(env = "QUORATE_HEARTBEAT_INTERVAL", value_name = "DURATION", help_heading = "Timing")]
    heartbeat_interval: Period,

    /// How long a follower waits without a heartbeat before it starts an election, from five heartbeat intervals to
    /// 50s. A leader that responds to nothing may be replaced after a quarter of it. Use the same value on every member,
    /// ideally at least ten times the round-trip time between members [default: 1s]
    #[arg(env = "QUORATE_ELECTION_TIMEOUT", value_name = "DURATION", help_heading = "Timing")]
    election_timeout: Period,

    /// Interval between progress notifications on idle watches that request them, from 100ms to 24h [default: 10m]
    #[arg(env = "QUORATE_WATCH_PROGRESS_INTERVAL", value_name = "DURATION", help_heading = "Timing")]
    watch_progress_interval: Period,

    /// Interval at which the leader compares the key-value hashes of all members. It also compares them after a
    /// member reconnects. 0 disables both [default: 12h]
    #[arg(env = "QUORATE_CORRUPTION_CHECK_INTERVAL", value_name = "DURATION", help_heading = "Timing")]
    corruption_check_interval: Period,

    /// Grace period after a restart in which clients keep cached instances that have not registered again. It is
    /// extended while clients are still reconnecting, and ends early once the data is fetched from another replica
    /// [default: 15s, or 40s with --listen-nacos or --listen-eureka]
    #[arg(env = "QUORATE_REGISTRY_WARM_UP", value_name = "DURATION", help_heading = "Timing")]
    registry_warm_up: Period,

    /// Minimum interval between updates pushed to a service's subscribers, at most 10s. The first change is sent
    /// immediately and later ones are batched; under continuous change the interval doubles, up to 1s. 0 disables
    /// batching. Unless this is set, a service with few subscribers has shorter intervals [default: 50ms]
    #[arg(env = "QUORATE_PUSH_INTERVAL", value_name = "DURATION", help_heading = "Timing")]
    push_interval: Period,

    /// How often SDKs report their calls, from 100ms to 1m. It is the resolution of recent traffic statistics; set the
    /// same value on every member [default: 10s]
    #[arg(env = "QUORATE_TRAFFIC_INTERVAL", value_name = "DURATION", help_heading = "Timing")]
    traffic_interval: Period,

    /// Percentage of instances, per service and in total, that can be evicted for missed heartbeats at once; always
    /// at least 5 per service and 100 in total. Other expired instances stay listed until they return or the budget
    /// refills. 100% disables the limit [default: 15%]
    #[arg(env = "QUORATE_EVICTION_BUDGET", value_name = "PERCENT", help_heading = "Limits")]
    eviction_budget: Percent,

    /// Time in which a spent --eviction-budget refills, at a steady rate, from 1s to 1h [default: 60s]
    #[arg(env = "QUORATE_EVICTION_REFILL", value_name = "DURATION", help_heading = "Timing")]
    eviction_refill: Period,

    /// How long in-flight requests may take to finish at shutdown [default: 5s]
    #[arg(env = "QUORATE_DRAIN_TIMEOUT", value_name = "DURATION", help_heading = "Timing")]
    drain_timeout: Period,

    /// Quota for keys, values and their history, on disk and in memory; 0 disables it. Writes that
    /// add data are rejected while the quota is reached or the disk has less than 256MiB free [default: 8GiB]
    #[arg(env = "QUORATE_QUOTA", value_name = "SIZE", help_heading = "Limits")]
    quota: ByteSize,

    /// Maximum size of a request, from 4KiB to 64MiB. The gRPC message limit is 512KiB higher [default: 1536KiB]
    #[arg(env = "QUORATE_MAX_REQUEST_SIZE", value_name = "SIZE", help_heading = "Limits")]
    max_request_size: ByteSize,

    /// Maximum size of a response, from 1MiB to 2047MiB. A larger read or write is rejected, and a range with a
    /// limit returns a shorter page [default: 256MiB]
    #[arg(env = "QUORATE_MAX_ANSWER_SIZE", value_name = "SIZE", help_heading = "Limits")]
    max_answer_size: ByteSize,

    /// Maximum number of comparisons, or of operations in one branch, of a transaction [default: 128]
    #[arg(env = "QUORATE_MAX_TXN_OPS", value_name = "N", help_heading = "Limits")]
    max_txn_ops: Count,

    /// Maximum number of client connections. Further connections are closed immediately [default: 10000]
    #[arg(env = "QUORATE_MAX_CONNECTIONS", value_name = "N", value_parser = input::count::<usize>,
          help_heading = "Limits")]
    max_connections: usize,

    /// Maximum number of concurrent requests and streams on one client connection. The client queues any others
    /// [default: 10000]
    #[arg(env = "QUORATE_MAX_STREAMS_PER_CONNECTION", value_name = "N", value_parser = input::count::<u32>,
          help_heading = "Limits")]
    max_streams_per_connection: u32,

    /// Maximum number of namespaces that have a service on this node [default: 100000]
    #[arg(env = "QUORATE_MAX_NAMESPACES", value_name = "N", help_heading = "Limits")]
    max_namespaces: Count,

    /// Maximum number of services of one namespace on this node [default: 100000]
    #[arg(env = "QUORATE_MAX_SERVICES_PER_NAMESPACE", value_name = "N", help_heading = "Limits")]
    max_services_per_namespace: Count,

    /// Maximum number of service instances on this node, including replicas and mirrors [default: 5000000]
    #[arg(env = "QUORATE_MAX_INSTANCES", value_name = "N", help_heading = "Limits")]
    max_instances: Count,

    /// Maximum number of instances of one service. Their names, addresses and metadata must also fit in 16MiB
    /// [default: 100000]
    #[arg(env = "QUORATE_MAX_INSTANCES_PER_SERVICE", value_name = "N", help_heading = "Limits")]
    max_instances_per_service: Count,

    /// Maximum number of persistent instances in the cluster. Their definitions must also fit in 32MiB
    /// [default: 100000]
    #[arg(env = "QUORATE_MAX_PERSISTENT_INSTANCES", value_name = "N", help_heading = "Limits")]
    max_persistent_instances: Count,

    /// Maximum number of registry sessions on this node [default: 100000]
    #[arg(env = "QUORATE_MAX_SESSIONS", value_name = "N", help_heading = "Limits")]
    max_sessions: Count,

    /// Maximum number of leases in the cluster [default: 5000000]
    #[arg(env = "QUORATE_MAX_LEASES", value_name = "N", help_heading = "Limits")]
    max_leases: Count,

    /// Maximum number of clients that hold or wait for one lock or election [default: 100000]
    #[arg(env = "QUORATE_MAX_WAITERS", value_name = "N", help_heading = "Limits")]
    max_waiters: Count,

    /// Maximum number of watches of keys on this member [default: 5000000]
    #[arg(env = "QUORATE_MAX_WATCHES", value_name = "N", help_heading = "Limits")]
    max_watches: Count,

    /// Directory, or s3://BUCKET/PREFIX, in which the leader stores a verified snapshot at each --backup-interval. S3
    /// takes its credentials, region and endpoint from the AWS_ variables. Use the same value on every voter [default: none]
    #[arg(env = "QUORATE_BACKUP_TO", value_name = "LOCATION", help_heading = "Backups")]
    backup_to: String,

    /// Comma-separated public keys from age-keygen, to which backups and the log archive are encrypted. A restore needs
    /// the private key of one of them [default: none]
    #[arg(env = "QUORATE_BACKUP_ENCRYPT_TO", value_name = "KEY", value_delimiter = ',', help_heading = "Backups")]
    backup_encrypt_to: Vec<String>,

    /// Write backups without encryption although authentication is enabled. Whoever reads one can then act as root of
    /// the running cluster [default: false]
    #[arg(env = "QUORATE_BACKUP_UNENCRYPTED", optional_bool(), help_heading = "Backups")]
    backup_unencrypted: bool,

    /// Time between two backups [default: 1h]
    #[arg(env = "QUORATE_BACKUP_INTERVAL", value_name = "DURATION", help_heading = "Backups")]
    backup_interval: Period,

    /// Number of backups to keep; older ones are deleted after each new one [default: 48]
    #[arg(env = "QUORATE_BACKUP_KEEP", value_name = "N", help_heading = "Backups")]
    backup_keep: Count,

    /// Longest time for which a write waits to be archived beside the backups, so that 'snapshot restore' can stop at
    /// any revision or time. 0 archives no log [default: 10s]
    #[arg(env = "QUORATE_BACKUP_LOG_INTERVAL", value_name = "DURATION", help_heading = "Backups")]
    backup_log_interval: Period,

    /// Comma-separated URLs that alerts are posted to, in the format of Alertmanager's webhooks. Use the same value on
    /// every voter, and put a URL with a secret in the variable or the configuration file [default: none]
    #[arg(env = "QUORATE_ALERT_WEBHOOK", value_name = "URL", value_delimiter = ',', help_heading = "Alerts")]
    alert_webhook: Vec<SecretUrl>,

    /// Comma-separated URLs of Alertmanagers, such as http://alertmanager:9093. Each gets every alert. Use the same
    /// value on every voter [default: none]
    #[arg(env = "QUORATE_ALERTMANAGER", value_name = "URL", value_delimiter = ',', help_heading = "Alerts")]
    alertmanager: Vec<SecretUrl>,

    /// How often a webhook is reminded of an alert that is still firing; 0 means never [default: 4h]
    #[arg(env = "QUORATE_ALERT_REPEAT", value_name = "DURATION", help_heading = "Alerts")]
    alert_repeat: Period,

    /// PEM file with the CAs that verify https:// receivers of alerts [default: the system's CAs]
    #[arg(env = "QUORATE_ALERT_CA_FILE", value_name = "FILE", help_heading = "Alerts")]
    alert_ca_file: PathBuf,

    /// Link to a trace in your trace store, such as https://jaeger.example.com/trace/{trace_id}. The console and
    /// 'quorate top' show it for failed and slow calls. Use the same value on every member [default: none]
    #[arg(env = "QUORATE_TRACE_URL", value_name = "URL", help_heading = "Alerts")]
    trace_url: TraceUrl,

    /// File with the key that encrypts the secrets of configuration documents, from 'openssl rand -hex 32'. Further lines
    /// are former keys. Use the same file on every member and on a standby, and keep it out of the backups [default: none]
    #[arg(env = "QUORATE_SECRETS_KEY_FILE", value_name = "FILE", help_heading = "Authentication")]
    secrets_key_file: PathBuf,

    /// Kind of tokens that logins return: `simple`, or `jwt,sign-method=RS256,priv-key=FILE[,pub-key=FILE][,ttl=5m]`.
    /// With only pub-key, tokens come from another issuer. Use the same value on every member [default: simple]
    #[arg(env = "QUORATE_AUTH_TOKEN", value_name = "KIND", help_heading = "Authentication")]
    auth_token: super::auth::TokenKind,

    /// How long a simple token stays valid while it is not used; a number alone counts seconds [default: 5m]
    #[arg(env = "QUORATE_AUTH_TOKEN_TTL", value_name = "DURATION", value_parser = super::auth::token_ttl,
          help_heading = "Authentication")]
    auth_token_ttl: std::time::Duration,

    /// Cost of the bcrypt hashes of new passwords, from 4 to 31. Each step doubles the time of a login [default: 10]
    #[arg(env = "QUORATE_BCRYPT_COST", value_name = "N", value_parser = super::auth::bcrypt_cost,
          help_heading = "Authentication")]
    bcrypt_cost: u32,

    /// On an empty data directory, reject clients until a quorum confirms whether authentication is enabled. A member
    /// with TLS always does [default: false]
    #[arg(env = "QUORATE_EXPECT_AUTH", optional_bool(), help_heading = "Authentication")]
    expect_auth: bool,

    /// Number of threads that serve client connections, from 1 to 1024 [default: one per CPU core]
    #[arg(env = "QUORATE_CLIENT_THREADS", value_name = "N", value_parser = input::count::<usize>,
          help_heading = "Limits")]
    client_threads: usize,

    /// Format of the log, which is written to stderr [default: text]
    #[arg(env = "QUORATE_LOG_FORMAT", value_name = "FORMAT", value_enum, help_heading = "Logging")]
    log_format: LogFormat,

    /// Log level: off, error, warn, info, debug or trace, or comma-separated directives such as info,openraft=debug
    /// [default: info]
    #[arg(env = "QUORATE_LOG_LEVEL", value_name = "LEVEL", help_heading = "Logging")]
    log_level: LogLevel,
}

impl ServeArguments {
    /// `quorate serve` with the flags of its front ends, for a line that does not start with the program's name.
    pub fn command(front_ends: &[Arg]) -> Command {
        Self::augment_args(Command::new("serve").no_binary_name(true)).args(front_ends)
    }

    /// The settings in a line that such a [`command`](Self::command) has parsed.
    pub fn read(front_ends: &[Arg], matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self {
            front_ends: FrontEndSettings::read(front_ends, matches),
            ..Self::from_arg_matches(matches)?
        })
    }

    /// The names a configuration file may use: those of the flags that are also read from the environment, but for
    /// `--config` itself.
    pub fn setting_names(front_ends: &[Arg]) -> Vec<String> {
        Self::command(front_ends)
            .get_arguments()
            .filter(|argument| argument.get_env().is_some())
            .filter_map(|argument| argument.get_long())
            .filter(|name| *name != "config")
            .map(str::to_owned)
            .collect()
    }
}
