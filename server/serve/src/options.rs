//! The options of a server's parts, derived from its configuration.

use std::sync::Arc;

use quorate_raft::Suffrage;
use quorate_registry::{NodeOptions, RegistryOptions};
use quorate_server_api::FrontEnd;
use quorate_server_base::extensions::Extensions;
use quorate_server_base::version::ClusterVersion;
use quorate_server_base::{address, probe};
use quorate_server_config::{Config, Duty, Role};
use quorate_server_data_dir::DataDir;
use quorate_server_node::member::limits::Limits;
use quorate_server_node::member::{EtcdBehaviour, MemberOptions};

use super::advertised;
use crate::listener::Listeners;
use crate::listener::client_threads::ClientLimits;

pub(super) fn member_options(
    config: &Config,
    listeners: &Listeners,
    front_ends: &[Box<dyn FrontEnd>],
    data_dir: &DataDir,
) -> MemberOptions {
    let addresses = &listeners.addresses;
    let mut extensions = Extensions::default();
    for front_end in front_ends {
        front_end.extend(&mut extensions);
    }
    MemberOptions {
        extensions,
        cluster_id: data_dir.identity().cluster_id.0,
        member_id: data_dir.identity().member_id.0,
        name: config.name.clone(),
        client_urls: advertised::client_urls(config, addresses),
        peer_urls: advertised::peer_urls(config, addresses),
        tls: Arc::clone(&listeners.tls),
        data_dir: data_dir.path().to_owned(),
        quota_bytes: config.quota_bytes as u64,
        suffrage: match config.role {
            Role::Voter => Suffrage::OnceInSync,
            Role::Learner => Suffrage::OnPromotion,
            Role::Proxy | Role::ReadOnlyProxy => Suffrage::Never,
        },
        auto_promote: config.auto_promote,
        auto_compaction: config.auto_compaction.is_some(),
        lease_reads: config.lease_reads,
        timing: config.timing.clone(),
        watch_progress_interval: config.watch_progress_interval,
        read_only: config.role == Role::ReadOnlyProxy,
        limits: member_limits(config),
        max_request_bytes: config.max_request_bytes,
        max_txn_ops: config.max_txn_ops,
        receivers: config.receivers.clone(),
        trace_url: config.trace_url.clone(),
        secret_keys: config.secret_keys.clone(),
        etcd: EtcdBehaviour {
            strict_reconfig_check: config.etcd.strict_reconfig_check,
            max_learners: config.etcd.max_learners,
            lists_future_voters: config.from_etcd,
            awaits_publication: config.from_etcd,
            awaits_disarm: config.from_etcd,
            quota_omits_index: config.from_etcd,
            sends_etcd_snapshots: config.from_etcd,
        },
        max_answer_bytes: config.max_answer_bytes,
        cluster_version: ClusterVersion::new(data_dir.identity().cluster_version()),
        max_cluster_version: config.max_cluster_version,
    }
}

/// Probes get the file descriptors that `max_connections` leaves.
fn member_limits(config: &Config) -> Limits {
    let (set, default) = (&config.limits, Limits::default());
    Limits {
        leases: default.leases.set_to(set.leases),
        waiters: default.waiters.set_to(set.waiters),
        watches: default.watches.set_to(set.watches),
        persistent_instances: set
            .persistent_instances
            .unwrap_or(default.persistent_instances),
        probes: probe::max_in_flight(config.max_connections),
        ..default
    }
}

pub(super) fn registry_options(
    config: &Config,
    member: &MemberOptions,
    data_dir: &DataDir,
    is_alone: bool,
) -> RegistryOptions {
    let identity = data_dir.identity();
    let mut options = session_options(config, &member.client_urls);
    (options.cluster_id, options.member_id) = (identity.cluster_id.0, identity.member_id.0);
    let warm_up = config.registry_warm_up;
    options.first_run = !data_dir.used_before();
    // Alone on a fresh directory, there is nobody to come back.
    let is_needed = !(is_alone && options.first_run);
    options.warm_up = (is_needed && !warm_up.is_zero()).then_some(warm_up);
    // Clients that are sent here write keys here, too.
    if member.read_only {
        options.node.addresses.clear();
    }
    options
}

/// The options that members and edge nodes share, without any id.
pub(super) fn session_options(config: &Config, client_urls: &[String]) -> RegistryOptions {
    let epoch = quorate_server_base::authority::now().as_micros() as u64;
    let mut options = RegistryOptions::new(epoch, 0, 0);
    let addresses = client_urls.iter().map(|url| address::bare(url));
    let is_reachable = |url: &&str| address::defect(url, false).is_none() && !address::is_unix(url);
    options.node = NodeOptions {
        zone: config.zone.clone(),
        capacity: if config.has_duty(Duty::Data) {
            config.capacity
        } else {
            0
        },
        takes_sessions: config.has_duty(Duty::Session),
        addresses: addresses.filter(is_reachable).map(str::to_owned).collect(),
    };
    options.limits = config.limits.for_registry();
    options.push_interval = config.push_interval;
    options.paces_by_cost = config.is_push_interval_default;
    options.eviction_budget = config.eviction_budget;
    options
}

pub(super) fn client_limits(config: &Config) -> ClientLimits {
    ClientLimits {
        threads: config.client_threads,
        streams_per_connection: config.max_streams_per_connection,
        ping_interval: config.etcd.keepalive.interval(),
        ping_timeout: config.etcd.keepalive.timeout,
        drain_timeout: config.drain_timeout,
    }
}
