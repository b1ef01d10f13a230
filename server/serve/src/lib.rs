//! Runs a server, from startup to shutdown.
//!
//! Order of startup: addresses (nothing is touched if one is taken), data directory, state and log, client threads, the
//! comparison with the other members' histories, joining the cluster, and last the ready file. Shutdown is in reverse
//! order. A ready member serves requests, but its cluster may have no leader yet.

#![allow(missing_docs, reason = "only the server's own crates use this one")]

mod advertised;
mod automatic;
mod banner;
mod bootstrap;
pub mod edge;
mod etcd_import;
mod etcd_start;
mod history_check;
mod listener;
pub mod log_output;
pub mod logging;
mod monitoring;
mod options;
mod ready_file;
mod rebuild;
pub mod repair;
mod secure;
mod server;
mod service_manager;
mod signals;
mod staging;
mod state;

use std::sync::Arc;
use std::time::Duration;

use quorate_server_api::{FrontEnd, Methods, request_metrics};
use quorate_server_base::failure::{Failure, no_resources, usage};
use quorate_server_config::{Config, InitialClusterState};
use quorate_server_data_dir::{DataDir, Identity, InitialCluster};
use quorate_server_node::auth::{Exposure, Jwt};

use self::ready_file::ReadyFile;
use self::server::Server;
use self::signals::StopSignals;
use crate::bootstrap::{joining, restart};
use crate::listener::Listeners;

/// How long shutdown waits for detached tasks, such as the release of abandoned lock waits and background disk work.
const CHORES_WITHIN: Duration = Duration::from_secs(2);
/// How long an orderly stop waits for the front ends' last work.
const LEAVE_WITHIN: Duration = Duration::from_secs(3);

async fn let_leave(front_ends: &mut [Box<dyn FrontEnd>]) {
    let all = futures::future::join_all(front_ends.iter_mut().map(|front_end| front_end.leave()));
    drop(tokio::time::timeout(LEAVE_WITHIN, all).await);
}

/// Sets the labels of the request metrics. A server does so at its start.
pub fn label_requests(front_ends: &[Box<dyn FrontEnd>]) {
    let methods = front_ends.iter().map(|one| one.methods());
    let methods: Vec<Methods> = methods.chain([monitoring::METHODS]).collect();
    request_metrics::label(methods);
}

/// Runs a server with these front ends until it is asked to stop.
///
/// # Errors
/// When it cannot start, or cannot go on.
pub fn run(mut config: Config, mut front_ends: Vec<Box<dyn FrontEnd>>) -> Result<(), Failure> {
    config.tls.apply_to_process();
    bootstrap::proxy::configure(&mut config);
    if config.auto_repair {
        DataDir::recover_identity(&config.data_dir)?;
    }
    staging::restrict(&mut config)?;
    quorate_server_data_dir::restore::require_whole(&config.data_dir)?;
    secure::decide(&mut config)?;
    let initial = if config.from_etcd {
        etcd_start::check_certificates_as_etcd(&mut config);
        etcd_start::initial_cluster(&mut config)
    } else {
        InitialCluster::of(&config)
    };
    let initial = initial.map_err(usage)?;
    // Before anything is written.
    if let Some(jwt) = &config.auth.jwt {
        Jwt::load(jwt).map_err(usage)?;
    }
    let destination = config
        .backups
        .as_ref()
        .map(|settings| quorate_server_backup::destination(settings, &config.data_dir));
    let destination = destination.transpose().map_err(usage)?;
    label_requests(&front_ends);
    for front_end in &mut front_ends {
        front_end.bind(&mut config)?;
    }
    config.settle_schemes();
    let listeners = Listeners::bind(&config)?;
    advertised::derive_peer_urls(&mut config, &listeners.addresses);
    // Everything that serves neither clients nor members runs here, on this thread.
    let background = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(no_resources)?;
    let prepare = |config| secure::prepare(config, &listeners.addresses, &background);
    let prepared = config.secure.enabled.then(|| prepare(&mut config));
    let (renewal, _undo) = prepared.transpose()?.unzip();
    let listeners = listeners.secure(&config)?;
    let exposure = check_exposure(&config, &listeners).map_err(usage)?;
    if config.from_etcd {
        etcd_import::run(&config, &background)?;
    }
    let found = || {
        if config.force_new_cluster {
            return Err("--force-new-cluster requires existing data, but the directory is new; check --data-dir, or \
                        remove the flag".to_owned());
        }
        let own = advertised::peer_urls(&config, &listeners.addresses);
        joining::refuse_local(&config.join, &own)?;
        background.block_on(bootstrap::identity(&config, initial.as_ref(), &own))
    };
    let (mut data_dir, signals) = if config.from_etcd {
        (DataDir::open_beside_others(&config.data_dir, found)?, None)
    } else if (config.join_or_bootstrap.is_empty() && !config.auto_repair)
        || config.force_new_cluster
    {
        (DataDir::open(&config.data_dir, found)?, None)
    } else {
        let (data_dir, signals) = automatic::open(
            &mut config,
            initial.as_ref(),
            &listeners,
            &front_ends,
            &background,
        )?;
        (data_dir, Some(signals))
    };
    if !config.force_new_cluster {
        data_dir.require_not_rejected()?;
    }
    if data_dir.used_before() {
        background.block_on(check_cluster_flags(&config, initial.as_ref(), &data_dir))?;
    }
    data_dir.place_wal(config.etcd.wal_dir.as_deref())?;
    let saved = listeners.tls.save_self_signed();
    saved.map_err(|error| {
        data_dir.rejected(format!("cannot save a self-signed certificate: {error}"))
    })?;
    let ready_file = ReadyFile::prepare(config.ready_file.clone())?;
    // Last, because it cannot be undone.
    if config.force_new_cluster {
        background.block_on(rebuild::decide(&mut data_dir))?;
        data_dir.clear_rejection()?;
    }
    let data_dir = Arc::new(data_dir);
    let own = advertised::peer_urls(&config, &listeners.addresses);
    config.role = bootstrap::role(&config, data_dir.identity());
    let ended = background.block_on(async {
        let signals = signals.map_or_else(StopSignals::catch, Ok);
        let signals = signals.map_err(no_resources)?;
        let addresses = listeners.addresses.clone();
        let server = Server::start(
            &config,
            listeners,
            front_ends,
            &data_dir,
            renewal,
            destination,
            exposure,
        )
        .await?;
        let opening = server.open(&config, &addresses, &data_dir, &ready_file);
        let end = server.until_end(signals, &data_dir);
        let ended = tokio::select! {
            // First: a member that was removed can't join either, and this says why.
            biased;
            end = end => end,
            failed = opening => failed.map(|never| match never {}),
        };
        ended.inspect_err(|_| server.member.node().abort())?;
        server.drain(config.drain_timeout).await?;
        repair::check_successor(&config, initial.as_ref(), &own).await
    });
    // Dropped, it would wait for whoever still reads everything there is, to hash it.
    background.shutdown_timeout(CHORES_WITHIN);
    ended
}

/// Rejects unsafe settings before the directory gets an identity, if the state of authentication is known by then. A
/// directory that has run without --secure cannot take that flag any more.
fn check_exposure(config: &Config, listeners: &Listeners) -> Result<Exposure, String> {
    let exposure = Exposure::of(config, &listeners.tls)?;
    let bootstraps = Identity::of_directory(&config.data_dir).is_none()
        && config.join.is_empty()
        && config.join_or_bootstrap.is_empty()
        && config.initial_cluster_state == InitialClusterState::New
        && !(config.auto_repair || config.from_etcd);
    if config.secure.enabled || bootstraps {
        exposure.check(config.secure.enabled)?;
    }
    Ok(exposure)
}

/// Rejects a used data directory if the flags name another cluster than its own.
async fn check_cluster_flags(
    config: &Config,
    initial: Option<&InitialCluster>,
    data_dir: &DataDir,
) -> Result<(), Failure> {
    let identity = data_dir.identity();
    // The id is derived from the member's own address and the token, so it survives changes to the rest of the list.
    if let Some(initial) = initial
        && initial.member_id != identity.member_id.0
        && config.initial_cluster_state != InitialClusterState::Existing
    {
        let known = state::recorded_members(data_dir)?;
        match restart::check_initial_cluster(initial, identity, &known) {
            Err(why) if config.from_etcd => etcd_start::ignore(config, &why),
            checked => checked.map_err(|why| data_dir.rejected(why))?,
        }
    }
    if !config.force_new_cluster {
        let checked = restart::check_join(&config.join, identity).await;
        checked.map_err(|why| data_dir.rejected(why))?;
    }
    Ok(())
}
