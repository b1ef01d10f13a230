//! Starts with the flags that etcd starts with, where `quorate serve` is stricter. The bootstrap flags count only on a
//! member's first start.

use std::collections::BTreeSet;
use std::net::ToSocketAddrs as _;

use quorate_server_base::address;
use quorate_server_config::{Config, InitialClusterState, PeerUrl, Transport};
use quorate_server_data_dir::InitialCluster;

/// Reads the initial cluster with [`InitialCluster::of`]. As in etcd, a member that has data ignores invalid bootstrap
/// flags.
///
/// # Errors
/// One sentence.
pub(super) fn initial_cluster(config: &mut Config) -> Result<Option<InitialCluster>, String> {
    // Quorate's data, or etcd's, which is imported or rejected.
    let has_data = ["IDENTITY", "member"]
        .iter()
        .any(|name| config.data_dir.join(name).exists());
    if config.force_new_cluster && !has_data {
        tracing::warn!("ignoring --force-new-cluster, because the data directory is new");
        config.force_new_cluster = false;
    }
    adopt_listed_urls(config);
    let initial = match config.etcd.bootstrap_error.take() {
        Some(error) => Err(error),
        None => InitialCluster::of(config),
    };
    match initial {
        Err(why) if has_data => {
            ignore(config, &why);
            config.initial_cluster.clear();
            Ok(None)
        }
        initial => initial,
    }
}

/// Gives the flags that restrict certificates the meaning that they have in etcd.
pub(super) fn check_certificates_as_etcd(config: &mut Config) {
    let (client, peer) = (config.client_transport(), config.peer_transport());
    let ports = [
        (client, &mut config.tls.client, ""),
        (peer, &mut config.tls.peer, "peer-"),
    ];
    for (transport, port, prefix) in ports {
        if transport != Transport::Plaintext
            && let Some(warning) = port.check_as_etcd(prefix)
        {
            tracing::warn!("{}", config.etcd.spelling.apply(&warning));
        }
    }
}

/// Logs a contradiction between the bootstrap flags and a member's data.
pub(super) fn ignore(config: &Config, why: &str) {
    let why = config.etcd.spelling.apply(why);
    tracing::warn!("ignoring the bootstrap flags, because this member already has data: {why}");
}

/// Replaces the advertised peer URLs with this member's in the initial cluster, where etcd accepts a difference: if
/// both resolve to the same addresses, or the member joins.
fn adopt_listed_urls(config: &mut Config) {
    let own = config
        .initial_cluster
        .iter()
        .filter(|one| one.name == config.name);
    let listed: Vec<PeerUrl> = own.map(|one| one.url.clone()).collect();
    let advertised = &config.advertise_peer;
    let covers = |all: &[PeerUrl], others: &[PeerUrl]| {
        others
            .iter()
            .all(|other| all.iter().any(|one| resolve_alike(one, other)))
    };
    if !listed.is_empty()
        && !advertised.is_empty()
        && (config.initial_cluster_state == InitialClusterState::Existing
            || covers(&listed, advertised) && covers(advertised, &listed))
    {
        config.advertise_peer = listed;
    }
}

fn resolve_alike(one: &PeerUrl, other: &PeerUrl) -> bool {
    let resolve = |url: &PeerUrl| -> BTreeSet<_> {
        url.address()
            .to_socket_addrs()
            .into_iter()
            .flatten()
            .collect()
    };
    // etcd does not resolve this name.
    let is_localhost = |url: &PeerUrl| address::split(url.as_str()).0 == "localhost";
    one == other
        || !is_localhost(one)
            && !is_localhost(other)
            && address::is_tls(one.as_str()) == address::is_tls(other.as_str())
            && !resolve(one).is_disjoint(&resolve(other))
}
