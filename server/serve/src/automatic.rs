//! Opens the data directory under `--join-or-bootstrap`, which may wait for the other servers without a time limit.

use quorate_server_api::FrontEnd;
use quorate_server_base::failure::{Failure, no_resources};
use quorate_server_config::Config;
use quorate_server_data_dir::{DataDir, Identity};
use tokio::runtime::Runtime;

use super::advertised;
use super::signals::StopSignals;
use crate::bootstrap::{automatic, joining};
use crate::listener::Listeners;

/// Sets `config.join` to the other servers of the list, and opens the directory. Also returns the signal handlers, so
/// that no signal is lost before the server handles them.
///
/// # Errors
/// When the directory is unusable, or this server can never be a member.
pub(super) fn open(
    config: &mut Config,
    listeners: &Listeners,
    front_ends: &[Box<dyn FrontEnd>],
    runtime: &Runtime,
) -> Result<(DataDir, StopSignals), Failure> {
    let own = advertised::peer_urls(config, &listeners.addresses);
    config.join.clone_from(&config.join_or_bootstrap);
    config.join.retain(|url| {
        !own.iter()
            .any(|own| quorate_server_base::address::same(own, url.as_str()))
    });
    // The first process of a container ignores the signals that it has no handler for.
    let signals = runtime.block_on(async { StopSignals::catch() });
    let mut signals = signals.map_err(no_resources)?;
    let mut identity = |removed: Option<&Identity>| {
        joining::refuse_local(&config.join, &own)?;
        runtime.block_on(async {
            let peers = listeners.share_peers();
            let peers = peers.map_err(|error| no_resources(error).to_string())?;
            tokio::select! {
                identity = automatic::identity(config, &own, removed, peers) => identity,
                (name, _) = signals.next() => {
                    tracing::info!("{name}, stopping without having joined a cluster");
                    std::process::exit(0)
                }
            }
        })
    };
    let directories: Vec<_> = front_ends
        .iter()
        .filter_map(|one| one.directory())
        .collect();
    let data_dir =
        match DataDir::renew_if_removed(&config.data_dir, &directories, |old| identity(Some(old)))?
        {
            Some(renewed) => renewed,
            None => DataDir::open(&config.data_dir, || identity(None))?,
        };
    Ok((data_dir, signals))
}
