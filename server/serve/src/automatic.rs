//! Opens the data directory under `--join-or-bootstrap` or `--auto-repair`, which may wait for the other servers without
//! a time limit.

use std::time::Duration;

use futures::future::LocalBoxFuture;
use quorate_server_api::FrontEnd;
use quorate_server_base::failure::{Exit, Failure, no_resources};
use quorate_server_config::Config;
use quorate_server_data_dir::{DataDir, Identity, InitialCluster};
use tokio::runtime::Runtime;

use super::signals::StopSignals;
use super::{advertised, repair};
use crate::bootstrap::{self, automatic, joining, replacing};
use crate::listener::{Listeners, waiting};

/// Opens the directory, and sets `config.join` to the other servers of `--join-or-bootstrap`. Also returns the signal
/// handlers, so that no signal is lost before the server handles them.
///
/// # Errors
/// When the directory is unusable, or this server can never be a member.
pub(super) fn open(
    config: &mut Config,
    initial: Option<&InitialCluster>,
    listeners: &Listeners,
    front_ends: &[Box<dyn FrontEnd>],
    runtime: &Runtime,
) -> Result<(DataDir, StopSignals), Failure> {
    let own = advertised::peer_urls(config, &listeners.addresses);
    if !config.join_or_bootstrap.is_empty() {
        config.join.clone_from(&config.join_or_bootstrap);
        config.join.retain(|url| {
            !own.iter()
                .any(|own| quorate_server_base::address::same(own, url.as_str()))
        });
    }
    let (config, path) = (&*config, &config.data_dir);
    // The first process of a container ignores the signals that it has no handler for.
    let signals = runtime.block_on(async { StopSignals::catch() });
    let mut signals = signals.map_err(no_resources)?;
    let mut wait = |empty_at: &[String], deciding: LocalBoxFuture<'_, Result<Identity, String>>| {
        joining::refuse_local(&config.join, &own)?;
        runtime.block_on(async {
            let describe = |error| no_resources(error).to_string();
            let peers = listeners.share_peers().map_err(describe)?;
            let probed = listeners.share_probed(config).map_err(describe)?;
            tokio::select! {
                identity = deciding => identity,
                never = automatic::respond(peers, empty_at) => match never {},
                never = waiting::serve_probes(probed, Duration::ZERO) => match never {},
                (name, _) = signals.next() => {
                    tracing::info!("{name}, stopping without having joined a cluster");
                    std::process::exit(0)
                }
            }
        })
    };
    let data_dir = if let Some(damage) = repair::pending().filter(|_| config.auto_repair) {
        DataDir::repair(path, |old| {
            let contacts = replacing::contacts(config, initial, Some(&old.identity), &own);
            if contacts.is_empty() {
                tracing::error!("--auto-repair knows no other member to get the data from");
                return Err(damage);
            }
            tracing::error!(%damage, "this member's data is unusable; --auto-repair replaces the member, so the manual steps are not needed");
            let identity = async { Ok(replacing::identity(&contacts, &own, Some(old)).await) };
            wait(&[], Box::pin(identity)).map_err(|why| Failure::new(Exit::DataDirectory, why))
        })?
    } else if config.join_or_bootstrap.is_empty() {
        runtime.block_on(repair::check_successor(config, initial, &own))?;
        DataDir::open(path, || {
            wait(&[], Box::pin(bootstrap::identity(config, initial, &own)))
        })?
    } else {
        let directories: Vec<_> = front_ends
            .iter()
            .flat_map(|one| one.directories().iter().copied())
            .collect();
        // A removed member's directory is evidence of a cluster, so it does not count as empty.
        let renewed = DataDir::renew_if_removed(path, &directories, |old| {
            wait(&[], Box::pin(automatic::identity(config, &own, Some(old))))
        });
        match renewed? {
            Some(renewed) => renewed,
            None => DataDir::open(path, || {
                wait(&own, Box::pin(automatic::identity(config, &own, None)))
            })?,
        }
    };
    Ok((data_dir, signals))
}
