//! `quorate snapshot save`, `status` and `restore`.

mod restore;
mod save;
mod work;

use std::fs::File;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use quorate_store::snapshot::{SnapshotError, SnapshotSummary};
use quorate_types::ErrorCode;

use self::work::Cancellation;
use super::output::{Output, Printer};
use super::{Connection, Ending};
use crate::failure::{Exit, Failure};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate snapshot save backup.db
      Save a snapshot from the first reachable server
  quorate snapshot status backup.db
  quorate snapshot restore backup.db --data-dir /var/lib/quorate \\
      --bump-revision 1000000000 --mark-compacted
      Create the data directory of a new single-member cluster
  quorate snapshot restore backup.db --data-dir a --name a \\
      --initial-cluster a=10.0.0.1:2380,b=10.0.0.2:2380,c=10.0.0.3:2380
      Restore to three members: run this on each, with its own name

A snapshot contains the keys with their history, leases, overrides and persistent instances. It does not \
contain instances registered by clients.

A save or restore that is interrupted by a signal, such as Ctrl-C, removes what it has written, and exits with 128 plus \
the signal's number.";

#[derive(Args, Debug)]
pub(crate) struct SnapshotArguments {
    #[command(subcommand)]
    command: SnapshotCommand,
}

#[derive(Debug, Subcommand)]
enum SnapshotCommand {
    /// Save a snapshot of a running server to a file
    Save(SaveArguments),
    /// Verify a snapshot file and print a summary
    Status(StatusArguments),
    /// Create the data directory of a new cluster from a snapshot file
    Restore(Box<restore::RestoreArguments>),
}

#[derive(Args, Debug)]
struct SaveArguments {
    /// File to write. An existing file is replaced only after the snapshot is complete and verified
    file: PathBuf,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Args, Debug)]
struct StatusArguments {
    /// Snapshot file
    file: PathBuf,
    #[command(flatten)]
    output: Output,
}

pub(super) async fn run(arguments: SnapshotArguments) -> Ending {
    let mut cancellation = Cancellation::new()?;
    let (format, summary) = match arguments.command {
        SnapshotCommand::Save(SaveArguments { file, connection }) => {
            let saving = save::save(&connection, &file);
            (connection.output, cancellation.run(saving).await)
        }
        SnapshotCommand::Status(StatusArguments { file, output }) => {
            (output, cancellation.run(work::verify(&file)).await)
        }
        SnapshotCommand::Restore(arguments) => (
            arguments.output(),
            restore::restore(*arguments, &mut cancellation).await,
        ),
    };
    cancellation.ending(summary.and_then(|summary| tell(&Printer::new(format), &summary)))
}

fn tell(printer: &Printer, summary: &SnapshotSummary) -> Ending {
    printer.rows(
        &[
            "revision",
            "compacted_revision",
            "keys",
            "leases",
            "bytes",
            "hash",
            "written_by",
        ],
        vec![vec![
            summary.revision.into(),
            summary.compacted_revision.into(),
            summary.keys.into(),
            summary.leases.into(),
            summary.bytes.into(),
            // As `etcdctl endpoint hashkv` has it.
            summary.short_hash().into(),
            summary.written_by.as_str().into(),
        ]],
    )?;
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

/// Makes the name of a file or directory that was just made survive a crash.
fn sync_parent(path: &Path) -> std::io::Result<()> {
    match path.canonicalize()?.parent() {
        Some(parent) => File::open(parent)?.sync_all(),
        None => Ok(()),
    }
}
