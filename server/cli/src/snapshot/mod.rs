//! `quorate snapshot save`, `status`, `list`, `restore` and `rehearse`.

mod bootstrap;
mod encryption;
mod location;
mod rehearse;
mod replay;
mod restore;
mod save;
mod staging;
mod target;
mod work;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use quorate_server_archive::{FaultKind, is_encrypted};
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_store::snapshot::{HashCheck, SnapshotError, SnapshotSummary};
use quorate_types::ErrorCode;

use self::encryption::IdentityFlag;
use self::replay::Reached;
use self::work::Cancellation;
use super::output::{Output, Printer};
use super::{Connection, Ending, Required};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate snapshot save backup.db
      Save a snapshot from the first server that has a quorum
  quorate snapshot save for-etcd.db --format etcd
      Save a snapshot that etcd 3.5 to 3.7 can restore, too
  quorate snapshot status backup.db
  quorate snapshot restore backup.db --data-dir /var/lib/quorate
      Create the data directory of a new single-member cluster
  quorate snapshot restore backup.db --data-dir a --name a \\
      --initial-cluster a=10.0.0.1:2380,b=10.0.0.2:2380,c=10.0.0.3:2380
      Restore to three members: run this on each, with its own name
  quorate snapshot restore backup.db --staging --data-dir copy
      Make a copy that is safe to run beside the original
  quorate snapshot list s3://ops/quorate/
      Show the revisions and times that scheduled backups can restore
  quorate snapshot restore /mnt/backups --to-time '10m ago' --data-dir restored
      Restore the state of ten minutes ago, from a backup and the archived log
  quorate snapshot rehearse s3://ops/quorate/ --identity backup.key
      Prove that encrypted backups restore, and show how far and how fast

A snapshot contains the keys with their history, leases, overrides, policies and persistent instances. It does not \
contain instances registered by clients. Status and restore also take the snapshots of etcd 3.4 to 3.7.

A save or restore that is interrupted by a signal, such as Ctrl-C, removes what it has written, and exits with 128 plus \
the signal's number.";

#[derive(Debug, Subcommand)]
pub enum SnapshotCommand {
    /// Save a snapshot of a running server to a file
    Save(SaveArguments),
    /// Verify a snapshot file and print a summary
    Status(StatusArguments),
    /// List the revisions and times that a location of scheduled backups can restore
    List(location::ListArguments),
    /// Create the data directory of a new cluster from a snapshot file, or from scheduled backups
    Restore(Box<restore::RestoreArguments>),
    /// Restore into a scratch directory, print the newest point reached and the time taken, and remove the directory
    Rehearse(rehearse::RehearseArguments),
}

#[derive(Args, Debug)]
pub struct SaveArguments {
    /// File to write. An existing file is replaced only after the snapshot is complete and verified
    file: PathBuf,
    /// Format of the file
    #[arg(long, value_enum, default_value_t = FileFormat::Native)]
    format: FileFormat,
    /// Comma-separated public keys from age-keygen, to which the file is encrypted. It is verified in TMPDIR first
    #[arg(long, value_name = "KEY")]
    encrypt_to: Vec<String>,
    /// Save the state of the first server that responds, also without a quorum. It may lack acknowledged writes
    #[arg(long)]
    stale: bool,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum FileFormat {
    /// The server's own format
    Native,
    /// etcd's format, which both etcd and Quorate restore. The conversion needs space for the snapshot twice
    Etcd,
}

#[derive(Args, Clone, Copy, Debug, Default)]
struct HashFlag {
    /// Accept an etcd database without a valid hash at its end, such as a copy of member/snap/db. Damaged values
    /// then go unnoticed
    #[arg(long)]
    skip_hash_check: bool,
}

impl HashFlag {
    fn check(self) -> HashCheck {
        if self.skip_hash_check {
            HashCheck::Skip
        } else {
            HashCheck::Require
        }
    }
}

#[derive(Args, Debug)]
pub struct StatusArguments {
    /// Snapshot file, of Quorate or of etcd 3.4 to 3.7
    file: PathBuf,
    #[command(flatten)]
    hash: HashFlag,
    #[command(flatten)]
    identity: IdentityFlag,
    #[command(flatten)]
    output: Output,
}

pub(super) async fn run(arguments: Required<SnapshotCommand>) -> Ending {
    let mut cancellation = Cancellation::new()?;
    let outcome = perform(arguments.action, &mut cancellation).await;
    cancellation.ending(outcome)
}

async fn perform(command: SnapshotCommand, cancellation: &mut Cancellation) -> Result<(), Failure> {
    match command {
        SnapshotCommand::Save(arguments) => {
            let summary = cancellation.run(save::save(&arguments)).await?;
            tell(arguments.connection.output, &summary, None, None)
        }
        SnapshotCommand::Status(arguments) => {
            let summary = cancellation.run(status(&arguments)).await?;
            tell(arguments.output, &summary, None, None)
        }
        SnapshotCommand::Rehearse(arguments) => rehearse::rehearse(arguments, cancellation).await,
        SnapshotCommand::List(arguments) => cancellation.run(location::list(arguments)).await,
        SnapshotCommand::Restore(arguments) => {
            if let Some(why) = cancellation.run(arguments.reason_to_skip()).await? {
                warn(format_args!("not restoring: {why}"));
                return Ok(());
            }
            let output = arguments.output;
            let (summary, reached) = restore::restore(*arguments, cancellation).await?;
            tell(output, &summary, reached, None)
        }
    }
}

async fn status(arguments: &StatusArguments) -> Result<SnapshotSummary, Failure> {
    let (file, check) = (&arguments.file, arguments.hash.check());
    if !is_encrypted(file) {
        return work::verify(file, check).await;
    }
    let scratch = encryption::scratch(None)?;
    let plain = encryption::decrypted(file, &arguments.identity.read()?, scratch.path()).await;
    let plain = plain.map_err(|error| unusable(&error, INTACT_COPY))?;
    work::verify(&plain, check).await
}

fn tell(
    output: Output,
    summary: &SnapshotSummary,
    reached: Option<Reached>,
    duration: Option<Duration>,
) -> Ending<()> {
    let mut cells: Vec<(&str, serde_json::Value)> = vec![
        ("revision", summary.revision.into()),
        ("compacted_revision", summary.compacted_revision.into()),
        ("keys", summary.keys.into()),
        ("leases", summary.leases.into()),
        ("bytes", summary.bytes.into()),
        // As `etcdctl endpoint hashkv` has it.
        ("hash", summary.short_hash().into()),
        ("written_by", summary.written_by.as_str().into()),
    ];
    if let Some(reached) = reached {
        cells.push(("reached_revision", reached.revision.into()));
        cells.push(("reached_at_ms", reached.unix_ms.into()));
        cells.push(("backup_number", reached.backup.number.into()));
    }
    cells.extend(duration.map(|time| ("duration_ms", (time.as_millis() as u64).into())));
    let (columns, row): (Vec<_>, Vec<_>) = cells.into_iter().unzip();
    Printer::new(output).rows(&columns, vec![row])
}

fn failure(error: &SnapshotError) -> Failure {
    let exit = match error.error_code() {
        ErrorCode::InvalidArgument => Exit::Usage,
        _ => Exit::Storage,
    };
    Failure::new(exit, error)
}

const INTACT_COPY: &str = "use an intact copy of it";

/// `if_lost` is the next step if the file is damaged or missing. It may lose data, so no other cause gets that advice.
fn unusable(error: &anyhow::Error, if_lost: &str) -> Failure {
    let next_step = match FaultKind::of(error) {
        FaultKind::Damaged | FaultKind::Missing => if_lost,
        FaultKind::Encrypted => "give the file with its private key in --identity",
        FaultKind::Transient => {
            "the file may be intact, so run the same command again when that has passed"
        }
        FaultKind::Refused | FaultKind::Locked => {
            "the file may be intact, so check your access to it, and run the same command again"
        }
    };
    Failure::new(Exit::Storage, format!("{error:#}; {next_step}"))
}

fn io_failure(action: &str, path: &Path, error: &std::io::Error) -> Failure {
    Failure::new(
        Exit::Storage,
        format!(
            "cannot {action} {}: {error}; check the path, its permissions and the free space",
            path.display()
        ),
    )
}
