//! A backup location on the command line, and `quorate snapshot list`.

use std::path::{Path, PathBuf};

use clap::Args;
use quorate_proto::snapshot::ArchiveFile;
use quorate_server_archive::{Destination, Identities, LogName, Name, Range};
use quorate_server_base::failure::{Exit, Failure, warn};
use serde_json::Value;

use super::work;
use crate::output::{Field, Output, Printer};
use crate::{Ending, progress, usage};

#[derive(Args, Clone, Copy, Debug, Default)]
pub(super) struct ClusterFlag {
    /// ID of the cluster whose backups to use, in hexadecimal, if the location has those of several
    #[arg(long, value_name = "ID", value_parser = parse_id)]
    pub(super) cluster_id: Option<u64>,
}

fn parse_id(text: &str) -> Result<u64, &'static str> {
    let digits = text.trim().trim_start_matches("0x");
    u64::from_str_radix(digits, 16)
        .map_err(|_| "expected an ID as 'quorate snapshot list' prints it")
}

#[derive(Args, Debug)]
pub struct ListArguments {
    /// Directory or s3://BUCKET/PREFIX, as in the servers' --backup-to
    location: PathBuf,
    /// List each backup instead of the ranges
    #[arg(long)]
    backups: bool,
    #[command(flatten)]
    cluster: ClusterFlag,
    #[command(flatten)]
    output: Output,
}

/// A directory or a prefix in S3, or one backup in it.
pub(super) struct Location {
    pub(super) destination: Destination,
    pub(super) identities: Identities,
    pub(super) backup: Option<Name>,
    cluster_id: Option<u64>,
}

/// Whether the path is more than a local file.
pub(super) fn is_location(path: &Path) -> bool {
    path.is_dir() || (!path.exists() && path.to_string_lossy().contains("://"))
}

/// Warns if the path is a scheduled backup, and its location has later changes. It may be one that cannot be listed.
pub(super) async fn warn_of_later_changes(path: &Path) {
    let later = async {
        let all = ClusterFlag { cluster_id: None };
        let mut location = Location::new(path, all, Identities::default()).ok()?;
        let backup = location.backup.take()?;
        location.cluster_id = Some(backup.cluster_id);
        let ranges = location.ranges(true).await.ok()?;
        let later = ranges.iter().filter(|it| it.last_index() > backup.index);
        Some((location.destination, later.map(Range::last_revision).max()?))
    };
    if let Some((location, revision)) = Box::pin(later).await {
        warn(format_args!(
            "this backup lacks later changes that are stored beside it, up to revision {revision}; to restore them too, give {location} instead of the file"
        ));
    }
}

impl Location {
    pub(super) fn new(
        path: &Path,
        cluster: ClusterFlag,
        identities: Identities,
    ) -> Result<Self, Failure> {
        let backup = path
            .file_name()
            .and_then(|name| Name::parse(name.to_str()?));
        let folder = path.parent().filter(|_| backup.is_some()).unwrap_or(path);
        let destination = if folder.is_file() {
            Err("only a scheduled backup under its own name has a log archive; give the location of --backup-to".to_owned())
        } else if folder.as_os_str().is_empty() {
            Ok(Destination::directory(Path::new(".")))
        } else if folder.is_dir() {
            Ok(Destination::directory(folder))
        } else {
            Destination::new(&folder.to_string_lossy())
        };
        let destination =
            destination.map_err(|why| usage(format!("invalid backup location: {why}")))?;
        Ok(Self {
            destination,
            identities,
            backup,
            cluster_id: cluster.cluster_id,
        })
    }

    /// The ranges that the location can restore; never empty.
    pub(super) async fn ranges(&self, with_log: bool) -> Result<Vec<Range>, Failure> {
        let listing = async {
            let mut backups = self.destination.backups(self.cluster_id).await?;
            backups.retain(|name| self.backup.is_none_or(|own| own == *name));
            let mut logs = Vec::new();
            for cluster in backups
                .chunk_by(|one, other| one.cluster_id == other.cluster_id)
                .filter(|_| with_log)
            {
                let paths = self.destination.archive(cluster[0].cluster_id).await?;
                logs.extend(paths.iter().filter_map(|path| LogName::parse(path)));
            }
            Ok(Range::all(&backups, &logs))
        };
        let ranges = progress::during(|| work::describe("listing", None), Box::pin(listing)).await;
        let ranges = ranges.map_err(|error| self.failure(&error))?;
        if ranges.is_empty() {
            let lack = match (&self.backup, self.cluster_id) {
                (None, None) => "scheduled backup; compare it with the servers' --backup-to",
                _ => {
                    "such backup; 'quorate snapshot list' shows the ids of its clusters, and with --backups the names"
                }
            };
            let message = format!("{} has no {lack}", self.destination);
            return Err(Failure::new(Exit::Storage, message));
        }
        Ok(ranges)
    }

    pub(super) async fn read(&self, name: &str) -> anyhow::Result<ArchiveFile> {
        self.destination.read(name, &self.identities).await
    }

    fn failure(&self, error: &anyhow::Error) -> Failure {
        Failure::new(
            Exit::Storage,
            format!(
                "{}: {error:#}; check the location, and your access to it",
                self.destination
            ),
        )
    }
}

pub(super) async fn list(arguments: ListArguments) -> Ending<()> {
    let identities = Identities::default();
    let location = Location::new(&arguments.location, arguments.cluster, identities)?;
    let (ranges, printer) = (location.ranges(true).await?, Printer::new(arguments.output));
    if arguments.backups {
        let backups = ranges.iter().flat_map(|range| &range.backups);
        return printer.list(&BACKUP_FIELDS, backups);
    }
    printer.list(&RANGE_FIELDS, &ranges)
}

const BACKUP_FIELDS: [Field<Name>; 5] = [
    ("cluster", cluster),
    ("history", history),
    ("revision", |name| name.revision.into()),
    ("at_ms", |name| name.unix_ms.into()),
    ("backup", |name| name.to_string().into()),
];

const RANGE_FIELDS: [Field<Range>; 8] = [
    ("cluster", |range| cluster(range.first())),
    ("history", |range| history(range.first())),
    ("first_revision", |range| range.first().revision.into()),
    ("last_revision", |range| range.last_revision().into()),
    ("first_at_ms", |range| range.first().unix_ms.into()),
    ("last_at_ms", |range| range.until_ms().into()),
    ("backups", |range| range.backups.len().into()),
    ("ends_at_gap", |range| range.ends_at_gap.into()),
];

fn cluster(name: &Name) -> Value {
    format!("{:x}", name.cluster_id).into()
}

fn history(name: &Name) -> Value {
    format!("{:016x}", name.history).into()
}
