//! Restoring: a data directory for a new cluster, which begins with what the snapshot holds.

use std::path::PathBuf;

use clap::Args;
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_config::{Config, InitialMember, PeerUrl, ServeArguments};
use quorate_server_data_dir as data_dir;
use quorate_server_data_dir::{Identity, InitialCluster};
use quorate_store::Store;
use quorate_store::snapshot::{RevisionBump, SnapshotError, SnapshotSummary, restore_snapshot};
use tokio::runtime::Handle;
use tokio::task::block_in_place;

use super::super::output::Output;
use super::work::{self, Cancellation};
use super::{HashFlag, failure};

/// Keeps revisions well below 2^53, the largest integer that JSON and JavaScript hold exactly.
const MAX_BUMP: f64 = 1e15;

#[derive(Args, Debug)]
pub(super) struct RestoreArguments {
    /// Snapshot file, of Quorate or of etcd 3.4 to 3.7
    file: PathBuf,
    /// Data directory to fill. It must be new or empty; lost+found and dot files may be in it
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Name of this member in --initial-cluster
    #[arg(long, value_name = "NAME", requires = "initial_cluster")]
    name: Option<String>,
    /// Comma-separated names and peer addresses of all members of the new cluster. Must be the same on every member
    /// [default: a single-member cluster]
    #[arg(
        long,
        value_name = "NAME=HOST:PORT",
        value_delimiter = ',',
        requires = "name"
    )]
    initial_cluster: Option<Vec<InitialMember>>,
    /// Token from which the new cluster and member IDs are derived. Must be the same on every member,
    /// and new if this snapshot was restored before [default: derived from the snapshot]
    #[arg(long, value_name = "TOKEN", requires = "initial_cluster")]
    initial_cluster_token: Option<String>,
    /// Comma-separated peer URLs of this member. If given, they must match its entry in --initial-cluster
    #[arg(
        long,
        alias = "initial-advertise-peer-urls",
        value_name = "URL",
        value_delimiter = ',',
        requires = "initial_cluster"
    )]
    advertise_peer: Option<Vec<PeerUrl>>,
    /// Add N to the snapshot's revision, so that revisions and fencing tokens stay above those that the old cluster
    /// issued after the snapshot. Must be the same on every member
    #[arg(long, value_name = "N", value_parser = parse_bump, allow_negative_numbers = true)]
    bump_revision: Option<i64>,
    /// Compact the history up to the bumped revision, so that watches of the old cluster fail and their clients read
    /// again. Requires --bump-revision. Must be the same on every member
    #[arg(long, requires = "bump_revision")]
    mark_compacted: bool,
    /// Make the new cluster a standby, which rejects writes and which 'quorate mirror' brings up to date from the
    /// snapshot's revision. Must be the same on every member
    #[arg(long, conflicts_with = "bump_revision")]
    standby: bool,
    #[command(flatten)]
    hash: HashFlag,
    #[command(flatten)]
    output: Output,
}

/// Reads a large count as people write it: `1000000000`, `1_000_000_000` or `1e9`.
fn parse_bump(text: &str) -> Result<i64, String> {
    // A float is exact up to the maximum.
    let number = text.trim().replace('_', "").parse::<f64>().ok();
    let number = number.filter(|number| number.fract() == 0.0 && (0.0..=MAX_BUMP).contains(number));
    number.map(|number| number as i64).ok_or_else(|| {
        format!("expected a whole number from 0 to {MAX_BUMP:e}, such as 1000000000 or 1e9")
    })
}

impl RestoreArguments {
    pub(super) fn output(&self) -> Output {
        self.output
    }
}

/// Fills the directory: whole, or not at all.
pub(super) async fn restore(
    arguments: RestoreArguments,
    cancellation: &mut Cancellation,
) -> Result<SnapshotSummary, Failure> {
    let (file, path) = (arguments.file.clone(), arguments.data_dir.clone());
    let bump = RevisionBump {
        amount: arguments.bump_revision.unwrap_or(0),
        mark_compacted: arguments.mark_compacted,
    };
    let (check, is_standby) = (arguments.hash.check(), arguments.standby);
    data_dir::restore::require_empty(&path)?;
    // Checked before anything is made; and the new cluster's token is made of what it is.
    let summary = cancellation.run(work::verify(&file, check)).await?;
    let identity = cancellation
        .run(identity(arguments, &summary, bump))
        .await?;
    // A signal fails the filling, after which `create` removes what was written.
    data_dir::restore::create(&path, identity, |store| {
        let store = store.to_owned();
        let restoring = cancellation.run(async {
            let restored = work::blocking("restoring", move |report| {
                let summary = restore_snapshot(&file, &store, bump, check, report)?;
                if is_standby {
                    Store::demote_in(&store)?;
                }
                Ok::<_, SnapshotError>(summary)
            });
            restored.await.map_err(|error| failure(&error))
        });
        block_in_place(|| Handle::current().block_on(restoring))
    })
}

/// Ids that no other cluster has: the one the snapshot is from may still run.
async fn identity(
    arguments: RestoreArguments,
    summary: &SnapshotSummary,
    bump: RevisionBump,
) -> Result<Identity, Failure> {
    if arguments.initial_cluster.is_none() {
        return Ok(Identity::random());
    }
    let mut token = arguments
        .initial_cluster_token
        .unwrap_or_else(|| format!("restored {} {:016x}", summary.revision, summary.hash));
    // Members that were restored to different revisions must not form one cluster.
    if bump != RevisionBump::default() {
        token += &format!(" bumped {} {}", bump.amount, bump.mark_compacted);
    }
    if arguments.standby {
        token += " standby";
    }
    let config = Config::resolve(ServeArguments {
        name: arguments.name,
        initial_cluster: arguments.initial_cluster,
        initial_cluster_token: Some(token),
        advertise_peer: arguments.advertise_peer,
        ..ServeArguments::default()
    })?;
    let usage = |message: String| Failure::new(Exit::Usage, message);
    let initial = InitialCluster::of(&config).map_err(usage)?;
    match initial {
        Some(initial) => initial.restored().await.map_err(usage),
        None => Ok(Identity::random()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bump_is_a_whole_number_in_any_usual_notation() {
        for text in ["1000000000", "1_000_000_000", "1e9", " 1E9 "] {
            assert_eq!(parse_bump(text), Ok(1_000_000_000), "{text}");
        }
        for text in ["", "-5", "1.5", "1e16", "inf", "nan", "many"] {
            assert!(parse_bump(text).is_err(), "{text}");
        }
    }
}
