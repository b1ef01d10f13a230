//! `quorate snapshot save`, `status`, `list` and `restore`.

mod location;
mod replay;
mod restore;
mod save;
mod target;
mod work;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand, ValueEnum};
use quorate_server_base::failure::{Exit, Failure};
use quorate_store::snapshot::{HashCheck, SnapshotError, SnapshotSummary};
use quorate_types::ErrorCode;

use self::replay::Reached;
use self::work::Cancellation;
use super::output::{Output, Printer};
use super::{Connection, Ending};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate snapshot save backup.db
      Save a snapshot from the first reachable server
  quorate snapshot save for-etcd.db --format etcd
      Save a snapshot that etcd 3.5 to 3.7 can restore, too
  quorate snapshot status backup.db
  quorate snapshot restore backup.db --data-dir /var/lib/quorate \\
      --bump-revision 1000000000 --mark-compacted
      Create the data directory of a new single-member cluster
  quorate snapshot restore backup.db --data-dir a --name a \\
      --initial-cluster a=10.0.0.1:2380,b=10.0.0.2:2380,c=10.0.0.3:2380
      Restore to three members: run this on each, with its own name
  quorate snapshot list s3://ops/quorate/
      Show the revisions and times that scheduled backups can restore
  quorate snapshot restore /mnt/backups --to-time '10m ago' --data-dir restored
      Restore the state of ten minutes ago, from a backup and the archived log

A snapshot contains the keys with their history, leases, overrides, policies and persistent instances. It does not \
contain instances registered by clients. Status and restore also take the snapshots of etcd 3.4 to 3.7.

A save or restore that is interrupted by a signal, such as Ctrl-C, removes what it has written, and exits with 128 plus \
the signal's number.";

#[derive(Args, Debug)]
pub struct SnapshotArguments {
    #[command(subcommand)]
    command: SnapshotCommand,
}

#[derive(Debug, Subcommand)]
enum SnapshotCommand {
    /// Save a snapshot of a running server to a file
    Save(SaveArguments),
    /// Verify a snapshot file and print a summary
    Status(StatusArguments),
    /// List the revisions and times that a location of scheduled backups can restore
    List(location::ListArguments),
    /// Create the data directory of a new cluster from a snapshot file, or from scheduled backups
    Restore(Box<restore::RestoreArguments>),
}

#[derive(Args, Debug)]
struct SaveArguments {
    /// File to write. An existing file is replaced only after the snapshot is complete and verified
    file: PathBuf,
    /// Format of the file
    #[arg(long, value_enum, default_value_t = FileFormat::Native)]
    format: FileFormat,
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

#[derive(Args, Clone, Copy, Debug)]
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
struct StatusArguments {
    /// Snapshot file, of Quorate or of etcd 3.4 to 3.7
    file: PathBuf,
    #[command(flatten)]
    hash: HashFlag,
    #[command(flatten)]
    output: Output,
}

pub(super) async fn run(arguments: SnapshotArguments) -> Ending {
    let mut cancellation = Cancellation::new()?;
    let (format, summary) = match arguments.command {
        SnapshotCommand::Save(SaveArguments {
            file,
            format,
            connection,
        }) => {
            let saving = save::save(&connection, &file, format);
            (connection.output, cancellation.run(saving).await)
        }
        SnapshotCommand::Status(StatusArguments { file, hash, output }) => (
            output,
            cancellation.run(work::verify(&file, hash.check())).await,
        ),
        SnapshotCommand::List(arguments) => {
            let ending = cancellation.run(location::list(arguments)).await;
            return cancellation.ending(ending);
        }
        SnapshotCommand::Restore(arguments) => {
            let printer = Printer::new(arguments.output());
            let restored = restore::restore(*arguments, &mut cancellation).await;
            return cancellation
                .ending(restored.and_then(|(summary, reached)| tell(&printer, &summary, reached)));
        }
    };
    cancellation.ending(summary.and_then(|summary| tell(&Printer::new(format), &summary, None)))
}

fn tell(printer: &Printer, summary: &SnapshotSummary, reached: Option<Reached>) -> Ending {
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
    let (columns, row): (Vec<_>, Vec<_>) = cells.into_iter().unzip();
    printer.rows(&columns, vec![row])?;
    Ok(0.into())
}

fn failure(error: &SnapshotError) -> Failure {
    let exit = match error.error_code() {
        ErrorCode::InvalidArgument => Exit::Usage,
        _ => Exit::Storage,
    };
    Failure::new(exit, error)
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
