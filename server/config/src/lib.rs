//! What `quorate serve` runs with: flag over environment over file over default.

#![allow(missing_docs, reason = "only the server's own crates use this one")]

mod alerts;
mod arguments;
mod auth;
mod backups;
mod cluster;
mod discovery;
mod etcd;
mod file;
mod front_ends;
mod limits;
mod listen;
mod retention;
mod secure;
pub mod sso;
mod staging;
mod tls;
mod trace_url;
pub mod values;
mod variables;

use std::net::SocketAddr;
use std::num::{NonZeroU16, NonZeroUsize};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

pub use arguments::ServeArguments;
pub use auth::{AuthOptions, JwtOptions};
pub use backups::BackupSettings;
pub use cluster::{Duty, InitialClusterState, InitialMember, PeerUrl, Role};
pub use discovery::{SrvDiscovery, TokenDiscovery, V2Discovery};
pub use etcd::{
    EtcdOptions, EtcdRequest, Flag as EtcdFlag, GATES as ETCD_GATES, LogRotation, LogTarget,
    Meaning as EtcdMeaning, help as etcd_help, key_of as etcd_key_of,
};
pub use file::{near_misses, open, parse as parse_file};
pub use front_ends::{FrontEndPort, FrontEndSettings};
pub use listen::{ListenAddress, Transport};
use quorate_raft::Timing;
use quorate_registry::{DEFAULT_CAPACITY, EvictionBudget, MAX_CAPACITY};
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_base::receivers::Receivers;
use quorate_server_base::secret_keys::SecretKeys;
pub use quorate_types::input::text::decode;
pub use retention::Retention;
pub use secure::CaFiles;
pub use staging::OutsideSetting;
pub use tls::{CipherSuite, Issued, PortTls, TlsSettings, TlsVersion};
pub use values::{LogFormat, LogLevel, Origin, Period, canonical};
pub use variables::misspelt_variables;

use self::limits::CountLimits;
use self::secure::JoinTarget;
pub use self::secure::SecureSettings;
use self::values::period_or;

const REQUEST_SIZES: RangeInclusive<usize> = 4 << 10..=64 << 20;
const WATCH_PROGRESS_INTERVALS: RangeInclusive<Duration> =
    Duration::from_millis(100)..=Duration::from_secs(24 * 3600);

fn secret_keys(file: Option<PathBuf>) -> Result<SecretKeys, Failure> {
    let Some(file) = file.filter(|path| !path.as_os_str().is_empty()) else {
        return Ok(SecretKeys::default());
    };
    let keys = open(&file)
        .and_then(|source| quorate_types::input::text::document(source, 64 << 10)?.parse());
    let why = match keys {
        Ok(keys) if keys != SecretKeys::default() => return Ok(keys),
        Ok(_) => "it has no key; make one with 'openssl rand -hex 32'".to_owned(),
        Err(why) => why,
    };
    Err(Failure::new(
        Exit::Usage,
        format!("cannot use 'secrets-key-file' {}: {why}", file.display()),
    ))
}

/// All settings, decided. [`ServeArguments`] says what each is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    pub data_dir: PathBuf,
    pub name: String,
    pub listen_client: Vec<ListenAddress>,
    pub listen_peer: Vec<ListenAddress>,
    pub listen_metrics: Vec<ListenAddress>,
    /// The front ends fill this in before the ports are bound.
    pub front_end_ports: Vec<FrontEndPort>,
    /// The sockets that front ends have bound themselves.
    pub front_end_sockets: Vec<SocketAddr>,
    /// Whether ports beyond loopback may be unprotected.
    pub insecure: bool,
    pub tls: TlsSettings,
    pub front_ends: FrontEndSettings,
    /// Whether the settings came from `quorate etcd`.
    pub from_etcd: bool,
    pub etcd: EtcdOptions,
    pub enable_v2: bool,
    pub enable_grpc_gateway: bool,
    pub enable_console: bool,
    /// Empty: made of the addresses actually listened on.
    pub advertise_client: Vec<String>,
    /// Empty: those of the initial cluster, or made of the address actually listened on.
    pub advertise_peer: Vec<PeerUrl>,
    pub cors: Vec<Origin>,
    pub host_whitelist: Vec<String>,
    pub ready_file: Option<PathBuf>,
    /// Empty: this member alone.
    pub initial_cluster: Vec<InitialMember>,
    /// Who founds the cluster, if that is for DNS to say.
    pub discovery_srv: Option<SrvDiscovery>,
    /// Who founds the cluster, if that is for a list in another one to say.
    pub discovery: Option<TokenDiscovery>,
    pub discovery_v2: Option<V2Discovery>,
    pub initial_cluster_state: InitialClusterState,
    pub initial_cluster_token: String,
    /// Members of the cluster to join; empty: none.
    pub join: Vec<PeerUrl>,
    /// All servers, this one included. At startup, the others become `join`.
    pub join_or_bootstrap: Vec<PeerUrl>,
    pub role: Role,
    /// `None`: as `role` suggests.
    pub(crate) duties: Option<Vec<Duty>>,
    pub zone: String,
    pub capacity: u32,
    pub slot_moves: NonZeroU16,
    pub data_node_patience: Duration,
    /// Whether it promotes learners by itself while it leads.
    pub auto_promote: bool,
    /// Off under `--force-new-cluster`, which wants this member's own data.
    pub auto_repair: bool,
    pub lease_reads: bool,
    pub force_new_cluster: bool,
    /// Set at the start, from the data directory.
    pub is_staging: bool,
    pub staging_allow: Vec<OutsideSetting>,
    pub max_cluster_version: u32,
    /// How much history is kept; `None`: no compaction on a schedule.
    pub auto_compaction: Option<Retention>,
    /// Whether history stays even if it fills the quota or the disk.
    pub keeps_all_history: bool,
    /// Zero: never.
    pub auto_defrag_after: Duration,
    pub timing: Timing,
    pub watch_progress_interval: Duration,
    /// `None`: never.
    pub corruption_check_interval: Option<Duration>,
    pub registry_warm_up: Duration,
    /// A front end whose clients take longer to register again may then lengthen it.
    pub is_warm_up_default: bool,
    /// Zero: every change is told at once.
    pub push_interval: Duration,
    /// The interval is then shorter for a service with few subscribers.
    pub is_push_interval_default: bool,
    pub traffic_interval: Duration,
    /// `None`: whatever is silent goes.
    pub eviction_budget: Option<EvictionBudget>,
    pub drain_timeout: Duration,
    /// 0: none.
    pub quota_bytes: usize,
    pub max_request_bytes: usize,
    pub max_answer_bytes: usize,
    pub max_txn_ops: usize,
    pub max_connections: usize,
    pub max_streams_per_connection: u32,
    pub limits: CountLimits,
    pub secure: SecureSettings,
    pub auth: AuthOptions,
    pub receivers: Receivers,
    pub backups: Option<BackupSettings>,
    /// Empty: none.
    pub trace_url: String,
    pub secret_keys: SecretKeys,
    /// Files that a start needs, by flag, and that no other field names.
    pub startup_files: Vec<(&'static str, Option<PathBuf>)>,
    pub client_threads: usize,
    pub log_format: LogFormat,
    pub log_level: LogLevel,
}

impl Config {
    /// Decides every setting; `arguments` hold flags and environment, in clap's order.
    ///
    /// # Errors
    /// A configuration file that cannot be read, or a value that can never work.
    pub fn resolve(arguments: ServeArguments) -> Result<Self, Failure> {
        let usage = |message: String| Failure::new(Exit::Usage, message);
        let file = match &arguments.config {
            Some(path) => file::read(path, &arguments.front_ends.flags).map_err(usage)?,
            None => ServeArguments::default(),
        };
        let config_file = arguments.config.clone();
        let settings = arguments.over(file);
        let limits = CountLimits::of(&settings);
        let secure = SecureSettings::of(&settings).map_err(usage)?;
        let auth = auth::options(&settings).map_err(usage)?;
        let receivers = alerts::receivers(&settings).map_err(usage)?;
        let backups = BackupSettings::of(&settings).map_err(usage)?;
        // etcd's default keeps everything.
        let default = if settings.from_etcd {
            "0"
        } else {
            retention::QUOTA
        };
        let retention = settings
            .auto_compaction_retention
            .as_deref()
            .unwrap_or(default);
        let mode = settings.auto_compaction_mode.unwrap_or_default();
        let auto_compaction = Retention::parse(mode, retention).map_err(usage)?;
        let keeps_all_history = auto_compaction.is_none() && retention != retention::QUOTA;
        let discovery = TokenDiscovery::of(&settings).map_err(usage)?;
        let (discovery_srv, discovery_v2) =
            (SrvDiscovery::of(&settings), V2Discovery::of(&settings));
        let join = settings.join.unwrap_or_default().into_iter();
        let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        let usual = Timing::default();
        let mut config = Self {
            data_dir: settings.data_dir.unwrap_or_else(|| "./quorate.data".into()),
            name: settings.name.unwrap_or_else(|| "default".to_owned()),
            listen_client: settings
                .listen_client
                .unwrap_or_else(|| vec![fixed("127.0.0.1:2379")]),
            listen_peer: settings
                .listen_peer
                .unwrap_or_else(|| vec![fixed("127.0.0.1:2380")]),
            listen_metrics: settings.listen_metrics_urls.unwrap_or_default(),
            front_end_ports: Vec::new(),
            front_end_sockets: Vec::new(),
            insecure: settings.insecure.unwrap_or_default(),
            tls: TlsSettings::of(settings.tls),
            front_ends: settings.front_ends,
            from_etcd: settings.from_etcd,
            etcd: settings.etcd,
            enable_v2: settings.enable_v2.unwrap_or_default(),
            enable_grpc_gateway: settings.enable_grpc_gateway.unwrap_or(true),
            enable_console: settings.enable_console.unwrap_or(true),
            advertise_client: settings.advertise_client.unwrap_or_default(),
            advertise_peer: settings.advertise_peer.unwrap_or_default(),
            cors: settings.cors.unwrap_or_default(),
            host_whitelist: settings
                .host_whitelist
                .into_iter()
                .flatten()
                .map(|host| host.0)
                .collect(),
            ready_file: settings.ready_file,
            initial_cluster: settings.initial_cluster.unwrap_or_default(),
            discovery_srv,
            discovery,
            discovery_v2,
            initial_cluster_state: settings.initial_cluster_state.unwrap_or_default(),
            initial_cluster_token: settings
                .initial_cluster_token
                .unwrap_or_else(|| "quorate-cluster".to_owned()),
            join: join.filter_map(JoinTarget::address).collect(),
            join_or_bootstrap: settings.join_or_bootstrap.unwrap_or_default(),
            role: settings.role.unwrap_or(match &settings.roles {
                Some(duties) if !duties.iter().any(|one| one.includes(Duty::Voter)) => Role::Proxy,
                _ => Role::Voter,
            }),
            duties: settings.roles,
            zone: settings.zone.unwrap_or_default(),
            capacity: settings.capacity.unwrap_or(DEFAULT_CAPACITY),
            slot_moves: settings
                .slot_moves
                .unwrap_or(const { NonZeroU16::new(128).unwrap() }),
            data_node_patience: period_or(settings.data_node_patience, Duration::from_secs(60)),
            auto_promote: settings.auto_promote.unwrap_or_default(),
            auto_repair: settings.auto_repair.unwrap_or_default() && !settings.force_new_cluster,
            lease_reads: settings.lease_reads.unwrap_or_default(),
            force_new_cluster: settings.force_new_cluster,
            is_staging: false,
            staging_allow: settings.staging_allow.unwrap_or_default(),
            auto_compaction,
            keeps_all_history,
            auto_defrag_after: match settings.auto_defrag_after {
                Some(period) => period.0,
                None if settings.from_etcd => Duration::ZERO,
                // Twice the longest interval of automatic compaction.
                None => Duration::from_secs(2 * 3600),
            },
            timing: Timing::new(
                period_or(settings.heartbeat_interval, usual.heartbeat),
                period_or(settings.election_timeout, usual.election),
            ),
            watch_progress_interval: period_or(
                settings.watch_progress_interval,
                Duration::from_secs(600),
            ),
            max_cluster_version: settings.max_cluster_version.unwrap_or(u32::MAX),
            corruption_check_interval: settings
                .corruption_check_interval
                .map_or(Some(Duration::from_secs(12 * 3600)), |period| {
                    (!period.0.is_zero()).then_some(period.0)
                }),
            is_warm_up_default: settings.registry_warm_up.is_none(),
            registry_warm_up: period_or(settings.registry_warm_up, Duration::from_secs(15)),
            is_push_interval_default: settings.push_interval.is_none(),
            push_interval: period_or(settings.push_interval, Duration::from_millis(50)),
            traffic_interval: period_or(settings.traffic_interval, Duration::from_secs(10)),
            eviction_budget: Some(EvictionBudget {
                percent: settings.eviction_budget.map_or(15, |share| share.0),
                refill: period_or(settings.eviction_refill, Duration::from_secs(60)),
            })
            .filter(|budget| budget.percent < 100),
            drain_timeout: period_or(settings.drain_timeout, Duration::from_secs(5)),
            quota_bytes: settings.quota.map_or(8 << 30, |size| size.0),
            max_request_bytes: settings.max_request_size.map_or(1536 << 10, |size| size.0),
            max_answer_bytes: settings.max_answer_size.map_or(256 << 20, |size| size.0),
            max_txn_ops: settings.max_txn_ops.map_or(128, |count| count.0),
            max_connections: settings.max_connections.unwrap_or(10_000),
            max_streams_per_connection: settings.max_streams_per_connection.unwrap_or(10_000),
            limits,
            secure,
            auth,
            receivers,
            backups,
            secret_keys: secret_keys(settings.secrets_key_file.clone())?,
            startup_files: vec![
                ("config", config_file),
                ("secrets-key-file", settings.secrets_key_file),
            ],
            trace_url: settings.trace_url.map_or_else(String::new, |url| url.0),
            client_threads: settings.client_threads.unwrap_or(cores),
            log_format: settings.log_format.unwrap_or(LogFormat::Text),
            log_level: settings.log_level.unwrap_or_else(|| fixed("info")),
        };
        config.settle_schemes();
        config.check().map_err(usage)?;
        Ok(config)
    }

    pub fn has_duty(&self, duty: Duty) -> bool {
        match &self.duties {
            Some(duties) => duties.iter().any(|one| one.includes(duty)),
            None => duty == Duty::Session || self.role.may_vote(),
        }
    }

    /// What no single value shows: settings that parse but cannot work.
    fn check(&self) -> Result<(), String> {
        let at_least_one = [
            ("listen-client", self.listen_client.len()),
            ("listen-peer", self.listen_peer.len()),
            ("max-connections", self.max_connections),
            (
                "max-streams-per-connection",
                self.max_streams_per_connection as usize,
            ),
            ("client-threads", self.client_threads),
        ];
        if let Some((name, _)) = at_least_one.iter().find(|(_, value)| *value == 0) {
            return Err(format!("'{name}' must not be 0 or empty"));
        }
        if self.has_duty(Duty::Voter) != self.role.may_vote() {
            return Err(
                "'role' and 'roles' disagree on whether this member can vote; remove one of them"
                    .to_owned(),
            );
        }
        if !(1..=MAX_CAPACITY).contains(&self.capacity) {
            return Err(format!("'capacity' must be from 1 to {MAX_CAPACITY}"));
        }
        if self.zone.len() > 128 {
            return Err("'zone' must be at most 128 bytes long".to_owned());
        }
        let ways = [
            ("'join'", !self.join.is_empty() || self.secure.has_token()),
            ("'join-or-bootstrap'", !self.join_or_bootstrap.is_empty()),
            ("'initial-cluster'", !self.initial_cluster.is_empty()),
            ("'discovery-srv'", self.discovery_srv.is_some()),
            ("'discovery-token'", self.discovery.is_some()),
            ("--discovery", self.discovery_v2.is_some()),
        ];
        let chosen = ways.iter().filter(|(_, is_chosen)| *is_chosen);
        let chosen = Vec::from_iter(chosen.map(|(way, _)| *way));
        if chosen.len() > 1 {
            return Err(format!(
                "{} are mutually exclusive; set only one. A new or replaced member of a running cluster needs only --join",
                chosen.join(" and ")
            ));
        }
        if !REQUEST_SIZES.contains(&self.max_request_bytes) {
            return Err("'max-request-size' must be from 4KiB to 64MiB".to_owned());
        }
        // A message of gRPC's has 2 GiB at most.
        let (least, most) = (1 << 20, 2047 << 20);
        if !(least..=most).contains(&self.max_answer_bytes) {
            return Err("'max-answer-size' must be from 1MiB to 2047MiB".to_owned());
        }
        if self.timing.heartbeat.is_zero() {
            return Err("'heartbeat-interval' must be at least 1ms".to_owned());
        }
        let least = self.timing.heartbeat.saturating_mul(5);
        let most = Duration::from_secs(50);
        if !(least..=most).contains(&self.timing.election) {
            return Err(
                "'election-timeout' must be at least five times 'heartbeat-interval' and at most 50s".to_owned(),
            );
        }
        // A vote may have to wait for a promise to end.
        if self.lease_reads && self.timing.election < Duration::from_millis(500) {
            return Err(
                "'lease-reads' requires an 'election-timeout' of at least 500ms".to_owned(),
            );
        }
        if !WATCH_PROGRESS_INTERVALS.contains(&self.watch_progress_interval) {
            return Err("'watch-progress-interval' must be from 100ms to 24h".to_owned());
        }
        if !quorate_traffic::Timing::INTERVALS.contains(&self.traffic_interval) {
            return Err("'traffic-interval' must be from 100ms to 1m".to_owned());
        }
        if self.push_interval > Duration::from_secs(10) {
            return Err("'push-interval' must be at most 10s".to_owned());
        }
        let refill = self.eviction_budget.map(|budget| budget.refill);
        let (least, most) = (Duration::from_secs(1), Duration::from_secs(3600));
        if refill.is_some_and(|refill| !(least..=most).contains(&refill)) {
            return Err("'eviction-refill' must be from 1s to 1h".to_owned());
        }
        if self.client_threads > 1024 {
            return Err("'client-threads' must be at most 1024".to_owned());
        }
        Ok(())
    }
}

/// Reads a default, which is always valid.
fn fixed<T: std::str::FromStr<Err = String>>(text: &str) -> T {
    text.parse().expect("defaults are valid, and tested")
}

#[cfg(test)]
mod tests;
