//! Applies the given values and etcd's defaults, and collects the warnings.
//!
//! Whatever etcd starts with must start. A value in Quorate's own forms, which etcd rejects, gets a warning.

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::Duration;

use quorate_server_base::address;

use super::flag::{Flag, Given, Meaning};
use super::options::{EtcdOptions, Keepalive};
use super::spelling::Spelling;
use crate::{
    InitialClusterState, LogFormat, REQUEST_SIZES, ServeArguments, WATCH_PROGRESS_INTERVALS, fixed,
};

/// etcd's settings, translated into those of `quorate serve`.
#[derive(Debug)]
pub struct EtcdSettings {
    pub arguments: ServeArguments,
    /// Warnings about the given values, one sentence each.
    pub warnings: Vec<String>,
}

impl EtcdSettings {
    /// Builds the settings from the given values and etcd's defaults. If a flag is repeated, the last value wins.
    pub(super) fn of(
        given: &[Given],
        from_file: bool,
        mut warnings: Vec<String>,
    ) -> Result<Self, String> {
        let mut arguments = ServeArguments {
            from_etcd: true,
            etcd: EtcdOptions {
                strict_reconfig_check: true,
                max_learners: Some(1),
                slow_request: Some(Duration::from_millis(300)),
                keepalive: Keepalive {
                    interval: Duration::from_secs(2 * 3600),
                    timeout: Duration::from_secs(20),
                },
                spelling: Spelling::of(given, from_file),
                ..EtcdOptions::default()
            },
            ..ServeArguments::default()
        };
        apply(&mut arguments, given, &mut warnings)?;
        warn_where_etcd_refuses(&mut arguments, from_file);
        add_http_addresses(&mut arguments);
        clamp(&mut arguments);
        check_bootstrap(&mut arguments);
        set_defaults(&mut arguments);
        let own = std::mem::take(&mut arguments.etcd.warnings);
        warnings.extend(
            own.iter()
                .map(|warning| arguments.etcd.spelling.apply(warning)),
        );
        Ok(Self {
            arguments,
            warnings,
        })
    }
}

fn apply(
    to: &mut ServeArguments,
    given: &[Given],
    warnings: &mut Vec<String>,
) -> Result<(), String> {
    for flag in Flag::all() {
        let all: Vec<&Given> = given
            .iter()
            .filter(|given| given.flag.name == flag.name)
            .collect();
        let Some(last) = all.last() else { continue };
        let value = match flag.name {
            // The only flag whose values add up.
            "feature-gates" => all
                .iter()
                .map(|one| one.text.as_str())
                .collect::<Vec<_>>()
                .join(","),
            _ => last.value()?,
        };
        match flag.meaning {
            Meaning::Sets(_, set) | Meaning::Does(_, set) => {
                set(to, &value).map_err(|cause| last.invalid(&cause))?;
            }
            Meaning::Absent(instead) if value != flag.default => {
                warnings.push(format!("{} has no effect: {instead}", last.source));
            }
            Meaning::Absent(_) | Meaning::Moot(_) => {}
        }
        if last.decoded.is_none() {
            warnings.push(format!(
                "etcd would reject the value of {}: it expects {}",
                last.source,
                flag.kind.expected()
            ));
        }
    }
    Ok(())
}

fn warn_where_etcd_refuses(to: &mut ServeArguments, from_file: bool) {
    let discovers = discovers(to);
    let mut warn = |why: &str| {
        to.etcd
            .warnings
            .push(format!("etcd would not start: {why}"))
    };
    if to.listen_client.is_some()
        && to.advertise_client.is_none()
        && !from_file
        && to.etcd.proxy.is_none()
    {
        warn(
            "--listen-client-urls requires --advertise-client-urls; advertising the listen addresses",
        );
    }
    let lists = [&to.listen_client, &to.listen_peer, &to.listen_metrics_urls];
    for listen in lists.into_iter().flatten().flatten() {
        if listen.socket_path().is_none() && listen.as_str().parse::<SocketAddr>().is_err() {
            warn(&format!(
                "the listen address {} has a host name; use an IP address",
                listen.as_str()
            ));
        }
    }
    let is_named = to.name.as_ref().is_some_and(|name| name != "default");
    let mut advertised = to.advertise_peer.iter().flatten();
    let is_moved =
        advertised.any(|url| !["localhost:2380", "127.0.0.1:2380"].contains(&url.address()));
    let lacks_members = to
        .initial_cluster
        .as_ref()
        .map_or(is_moved && !is_named, Vec::is_empty);
    if lacks_members && !discovers && to.etcd.proxy.is_none() {
        warn(
            "a new member requires its name and peer URLs in --initial-cluster; without them, it bootstraps alone",
        );
    }
}

/// Appends `--listen-client-http-urls` to the client addresses.
fn add_http_addresses(to: &mut ServeArguments) {
    let has_certificate = to.tls.cert_file.is_some() || to.tls.auto_tls == Some(true);
    for http in std::mem::take(&mut to.etcd.listen_http) {
        let clients = to
            .listen_client
            .get_or_insert_with(|| vec![fixed("127.0.0.1:2379")]);
        let defect = if clients
            .iter()
            .any(|grpc| !grpc.is_http_only() && grpc.collides_with(&http))
        {
            "is also in --listen-client-urls"
        } else if http.is_tls() && !has_certificate {
            "requires --cert-file and --key-file"
        } else {
            clients.push(http.for_http_only());
            continue;
        };
        to.etcd.warnings.push(format!(
            "etcd would not start: {} of --listen-client-http-urls {defect}; ignoring it",
            http.url()
        ));
    }
}

/// Clamps the settings that have bounds here and none in etcd.
fn clamp(to: &mut ServeArguments) {
    fn within<T: Copy + Ord + std::fmt::Debug>(
        value: &mut T,
        range: RangeInclusive<T>,
        flag: &str,
    ) -> Option<String> {
        let (given, (least, most)) = (*value, range.into_inner());
        *value = given.clamp(least, most);
        (*value != given).then(|| {
            format!("{flag} is limited to the range from {least:?} to {most:?}; using {value:?}")
        })
    }
    let warnings = &mut to.etcd.warnings;
    if let Some(size) = &mut to.max_request_size {
        warnings.extend(within(&mut size.0, REQUEST_SIZES, "--max-request-bytes"));
    }
    if let Some(period) = &mut to.watch_progress_interval {
        warnings.extend(within(
            &mut period.0,
            WATCH_PROGRESS_INTERVALS,
            "--watch-progress-notify-interval",
        ));
    }
    if let Some(period) = &mut to.corruption_check_interval {
        let range = Duration::from_millis(1)..=Duration::from_secs(10 * 365 * 86_400);
        warnings.extend(within(&mut period.0, range, "--corrupt-check-time"));
    }
}

/// Finds the settings that refer to a cluster without saying where it is.
fn check_bootstrap(to: &mut ServeArguments) {
    let discovers = discovers(to);
    let members = to.initial_cluster.as_deref().unwrap_or_default();
    // etcd's sample file has its default, which discovery replaces.
    if discovers
        && matches!(members, [one] if one.name == "default" && one.url.as_str() == "http://localhost:2380")
    {
        to.initial_cluster = None;
    } else if !discovers && members.is_empty() {
        let why = if to.initial_cluster_state == Some(InitialClusterState::Existing) {
            "--initial-cluster-state is 'existing', but no members are given; set --initial-cluster as 'etcdctl member add' printed it"
        } else if to.discovery_srv_name.is_some() {
            "--discovery-srv-name requires --discovery-srv; set it, or remove both to bootstrap a cluster of one"
        } else {
            return;
        };
        to.etcd.bootstrap_error.get_or_insert(why.to_owned());
    }
}

fn set_defaults(to: &mut ServeArguments) {
    let name = to.name.get_or_insert_with(|| "default".to_owned());
    to.data_dir.get_or_insert(format!("{name}.etcd").into());
    to.initial_cluster_token
        .get_or_insert_with(|| "etcd-cluster".to_owned());
    to.log_format.get_or_insert(LogFormat::Json);
    to.max_streams_per_connection.get_or_insert(u32::MAX);
    // etcd advertises these wherever it listens. With other listen addresses they would be wrong, so those are used.
    if to.listen_client.is_none() {
        to.advertise_client
            .get_or_insert_with(|| vec!["http://localhost:2379".to_owned()]);
    }
    let finds_others =
        to.initial_cluster.is_some() || to.discovery_srv.is_some() || to.etcd.proxy.is_some();
    if to.listen_peer.is_none() && !finds_others {
        to.advertise_peer
            .get_or_insert_with(|| vec![fixed("http://localhost:2380")]);
    }
    if to.etcd.binds_peer_source {
        let advertised = to.advertise_peer.iter().flatten().map(|url| url.as_str());
        to.etcd.peer_source = advertised
            .filter(|url| !address::is_local(url))
            .find_map(address::ip);
    }
}

fn discovers(to: &ServeArguments) -> bool {
    to.discovery_srv.is_some() || to.discovery_token.is_some() || to.discovery.is_some()
}
