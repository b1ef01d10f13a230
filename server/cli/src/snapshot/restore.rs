//! `quorate snapshot restore`: creates the data directory of a new cluster from a snapshot.

use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;
use quorate_proto::log::Document;
use quorate_server_archive::is_encrypted;
use quorate_server_base::failure::{Failure, warn};
use quorate_server_catalog::staging::{MARK, SECRETS_WARNING};
use quorate_server_config::{Config, InitialMember, PeerUrl, ServeArguments};
use quorate_server_data_dir as data_dir;
use quorate_server_data_dir::{Identity, InitialCluster};
use quorate_store::Store;
use quorate_store::kinds::RECOVERED;
use quorate_store::snapshot::{
    RevisionBump, SnapshotError, SnapshotSummary, restore_edited_snapshot,
};
use tokio::runtime::Handle;
use tokio::task::block_in_place;

use super::super::output::Output;
use super::bootstrap::BootstrapFlags;
use super::encryption::{IdentityFlag, decrypted};
use super::location::{ClusterFlag, Location, is_location};
use super::replay::{self, Reached};
use super::staging::StagingFlags;
use super::target::TargetFlags;
use super::work::{self, Cancellation};
use super::{HashFlag, INTACT_COPY, failure, io_failure, unusable};
use crate::usage;

/// Keeps revisions well below 2^53, the largest integer that JSON and JavaScript hold exactly.
const MAX_BUMP: f64 = 1e15;

#[derive(Args, Debug, Default)]
pub(super) struct Source {
    /// Snapshot file, of Quorate or of etcd 3.4 to 3.7; or the directory or s3://BUCKET/PREFIX of scheduled backups, or
    /// one backup in it. S3 takes its credentials, region and endpoint from the AWS_ variables
    file: PathBuf,
    #[command(flatten)]
    target: TargetFlags,
    #[command(flatten)]
    cluster: ClusterFlag,
    #[command(flatten)]
    identity: IdentityFlag,
}

#[derive(Args, Debug, Default)]
pub struct RestoreArguments {
    #[command(flatten)]
    source: Source,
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
    /// Add exactly N to the snapshot's revision; 0 makes an exact copy, which issues fencing tokens again. Must be the same
    /// on every member [default: the first leader raises the revision to the time in microseconds, and compacts there]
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
    staging: StagingFlags,
    #[command(flatten)]
    bootstrap: BootstrapFlags,
    #[command(flatten)]
    hash: HashFlag,
    #[command(flatten)]
    pub(super) output: Output,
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
    /// For a cluster of one, with no other option.
    pub(super) fn single(source: Source, data_dir: PathBuf) -> Self {
        Self {
            source,
            data_dir,
            ..Self::default()
        }
    }

    pub(super) async fn reason_to_skip(&self) -> Result<Option<String>, Failure> {
        self.bootstrap.reason_to_skip(&self.data_dir).await
    }
}

/// Fills the directory: whole, or not at all.
pub(super) async fn restore(
    arguments: RestoreArguments,
    cancellation: &mut Cancellation,
) -> Result<(SnapshotSummary, Option<Reached>), Failure> {
    data_dir::restore::require_empty(&arguments.data_dir)?;
    let source = &arguments.source;
    let (file, target) = (&source.file, source.target.target());
    let identities = source.identity.read()?;
    if target.is_none() {
        super::location::warn_of_later_changes(file).await;
    }
    let is_file = !is_location(file) && target.is_none() && source.cluster.cluster_id.is_none();
    if is_file && !is_encrypted(file) {
        // The file is checked before anything is made.
        let identity = cancellation.run(arguments.identity(file, None)).await?;
        let summary = data_dir::restore::create(&arguments.data_dir, |store| {
            complete(cancellation, arguments.fill(file, store, identity))
        });
        return Ok((summary?, None));
    }
    let location = (!is_file)
        .then(|| Location::new(file, source.cluster, identities.clone()))
        .transpose()?;
    // The flags are checked before the long work.
    arguments.initial_cluster(String::from("unknown"))?;
    if !arguments.is_alone() {
        source.target.require_fixed()?;
    }
    let mut reached = None;
    let summary = data_dir::restore::create(&arguments.data_dir, |store| {
        complete(cancellation, async {
            let scratch = store.join("replay");
            fs::create_dir(&scratch).map_err(|error| io_failure("create", &scratch, &error))?;
            let (file, index) = match &location {
                Some(location) => {
                    let (file, point) =
                        Box::pin(replay::snapshot(location, target, &scratch)).await?;
                    reached = Some(point);
                    // One backup without a target is the same as its downloaded file.
                    (
                        file,
                        Some(point.index).filter(|_| location.backup.is_none() || target.is_some()),
                    )
                }
                None => {
                    let plain = decrypted(file, &identities, &scratch).await;
                    (plain.map_err(|error| unusable(&error, INTACT_COPY))?, None)
                }
            };
            let identity = arguments.identity(&file, index).await?;
            let filled = arguments.fill(&file, store, identity).await?;
            fs::remove_dir_all(&scratch).map_err(|error| io_failure("remove", &scratch, &error))?;
            Ok(filled)
        })
    })?;
    Ok((summary, reached))
}

/// Blocks for `work`. A signal fails it, after which `create` removes what was written.
fn complete<T>(
    cancellation: &mut Cancellation,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    block_in_place(|| Handle::current().block_on(cancellation.run(work)))
}

impl RestoreArguments {
    fn bump(&self) -> RevisionBump {
        RevisionBump {
            amount: self.bump_revision.unwrap_or(0),
            mark_compacted: self.mark_compacted,
        }
    }

    /// Whether the new cluster replaces its original, and chooses its revision itself.
    fn jumps(&self) -> bool {
        self.bump_revision.is_none() && !self.standby && !self.staging.staging
    }

    /// Verifies the snapshot, which the ids derive from. `index` is the log entry at which a replay has stopped.
    async fn identity(&self, file: &Path, index: Option<u64>) -> Result<Identity, Failure> {
        let summary = work::verify(file, self.hash.check()).await?;
        self.identity_from(self.token(&summary, index)).await
    }

    fn is_alone(&self) -> bool {
        self.initial_cluster
            .as_ref()
            .is_none_or(|all| all.len() <= 1)
    }

    async fn identity_from(&self, token: String) -> Result<Identity, Failure> {
        match self.initial_cluster(token)? {
            Some(initial) => initial.restored().await.map_err(usage),
            None => Ok(Identity::random()),
        }
    }

    /// Makes a store of a snapshot file. The identity of a staging copy also depends on its credentials.
    async fn fill(
        &self,
        file: &Path,
        store: &Path,
        mut identity: Identity,
    ) -> Result<(Identity, SnapshotSummary), Failure> {
        let (check, bump, is_standby) = (self.hash.check(), self.bump(), self.standby);
        let (file, store) = (file.to_owned(), store.to_owned());
        let (flags, is_alone, jumps) = (self.staging.clone(), self.is_alone(), self.jumps());
        let restored = work::blocking("restoring", move |report| {
            let (mut staged, mut mark) = (None, None);
            let mut edit = |documents: &mut Vec<Document>| {
                staged = flags.staging.then(|| flags.apply(documents, is_alone));
                documents.retain(|document| document.name != RECOVERED);
                documents.extend(jumps.then(|| Document {
                    name: RECOVERED.to_owned(),
                    content: Vec::new(),
                }));
                // The snapshot of a staging copy has it already.
                mark = documents.iter().find(|one| one.name == MARK).cloned();
            };
            let summary = restore_edited_snapshot(&file, &store, bump, check, report, &mut edit)?;
            if is_standby {
                Store::demote_in(&store)?;
            }
            Ok::<_, SnapshotError>((summary, staged, mark))
        });
        let (summary, staged, mark) = restored.await.map_err(|error| failure(&error))?;
        if let Some(staged) = staged.transpose()? {
            let token = format!("{} staging {}", identity.cluster_id, staged.digest);
            identity = self.identity_from(token).await?;
            for what in staged.turned_off {
                warn(format_args!("turned off {what}"));
            }
            warn(
                "turned off the server's settings for backups, alert receivers, Eureka peers and JWTs; see 'quorate serve --staging-allow'",
            );
            warn(SECRETS_WARNING);
        }
        identity.staging = mark.map(|mark| {
            String::from_utf8_lossy(&mark.content)
                .lines()
                .map(str::to_owned)
                .collect()
        });
        Ok((identity, summary))
    }

    /// The source of ids that no other cluster has: the one the snapshot is from may still run.
    fn token(&self, summary: &SnapshotSummary, index: Option<u64>) -> String {
        let derived = || format!("restored {} {:016x}", summary.revision, summary.hash);
        let mut token = self.initial_cluster_token.clone().unwrap_or_else(derived);
        let bump = self.bump();
        // Members that were restored to different states must not form one cluster.
        if bump != RevisionBump::default() {
            token += &format!(" bumped {} {}", bump.amount, bump.mark_compacted);
        }
        if self.jumps() {
            token += " recovered";
        }
        if self.standby {
            token += " standby";
        }
        if let Some(index) = index {
            token += &format!(" replayed {index} {}", summary.revision);
        }
        token
    }

    fn initial_cluster(&self, token: String) -> Result<Option<InitialCluster>, Failure> {
        if self.initial_cluster.is_none() {
            return Ok(None);
        }
        let config = Config::resolve(ServeArguments {
            name: self.name.clone(),
            initial_cluster: self.initial_cluster.clone(),
            initial_cluster_token: Some(token),
            advertise_peer: self.advertise_peer.clone(),
            ..ServeArguments::default()
        })?;
        InitialCluster::of(&config).map_err(usage)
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
