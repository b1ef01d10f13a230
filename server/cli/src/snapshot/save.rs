//! Saving: through the same call that `etcdctl snapshot save` makes.

use std::cell::Cell;
use std::fs::{self, File, OpenOptions};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate::ErrorCode;
use quorate_proto::etcdserverpb::{SnapshotRequest, SnapshotResponse};
use quorate_server_admin::{Admin, Responses};
use quorate_server_archive::Recipients;
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_base::replacement;
use quorate_server_base::service_error::ServiceError;
use quorate_store::snapshot::{
    HashCheck, Progress, SnapshotSummary, convert_to_etcd, is_etcd_snapshot,
};
use tonic::Request;
use tonic::metadata::MetadataValue;

use super::super::progress;
use super::super::reach::{Unanswered, exact_members, try_each};
use super::{FileFormat, SaveArguments, encryption, failure, io_failure, work};
use crate::usage;

/// How long the next piece may take, once there was a first one.
const STALLED: Duration = Duration::from_secs(60);

/// Saves the state of the first server that is current, or with `is_stale` of the first that responds. The file is there
/// whole, and checked, or not at all.
pub(super) async fn save(arguments: &SaveArguments) -> Result<SnapshotSummary, Failure> {
    let (connection, file) = (&arguments.connection, &arguments.file);
    let recipients = Recipients::parse(&arguments.encrypt_to)
        .map_err(|why| usage(format!("invalid --encrypt-to: {why}")))?;
    let begin = |server| begin(server, arguments.stale);
    let pieces = try_each(connection, connection.request_timeout, begin).await;
    let pieces = pieces.map_err(
        |Unanswered {
             failure,
             leaderless,
         }| match leaderless {
            Some(_) => Failure::new(
                failure.exit(),
                format!("{failure}. --stale saves a state that may lack writes"),
            ),
            None => failure,
        },
    )?;
    if file.is_dir() {
        return Err(io_failure("write", file, &ErrorKind::IsADirectory.into()));
    }
    let file = &replacement::target_of(file).map_err(|error| io_failure("write", file, &error))?;
    // The unencrypted file never reaches the target's directory.
    let scratch = recipients
        .as_ref()
        .map(|_| encryption::scratch(None))
        .transpose()?;
    let plain = scratch
        .as_ref()
        .map(|scratch| scratch.path().join("snapshot"));
    let mut unfinished = Unfinished::create(plain.as_ref().unwrap_or(file))?;
    let latest = Cell::new(None);
    let receiving = receive(pieces, &mut unfinished, &latest);
    progress::during(|| work::describe("saving", latest.get()), receiving).await?;
    if arguments.format == FileFormat::Etcd && !is_etcd_snapshot(&unfinished.path) {
        unfinished = unfinished.converted().await?;
    }
    let summary = work::verify(&unfinished.path, HashCheck::Require).await?;
    if let Some(recipients) = recipients {
        unfinished = unfinished.encrypted(recipients, file).await?;
    }
    unfinished.finish(file).await?;
    Ok(summary)
}

async fn begin(
    channel: Admin,
    is_stale: bool,
) -> Result<Responses<SnapshotResponse>, ServiceError> {
    let mut request = Request::new(SnapshotRequest {});
    let native = MetadataValue::from_static("native");
    request.metadata_mut().insert("quorate-snapshot", native);
    if is_stale {
        request
            .metadata_mut()
            .insert("quorate-stale", MetadataValue::from_static("true"));
    } else {
        // etcd does not catch up for a snapshot.
        channel.member_list(exact_members(true)).await?;
    }
    channel.snapshot(request).await
}

async fn receive(
    mut pieces: Responses<SnapshotResponse>,
    to: &mut Unfinished,
    latest: &Cell<Option<Progress>>,
) -> Result<(), Failure> {
    let mut done = 0;
    loop {
        let next = tokio::time::timeout(STALLED, pieces.message()).await;
        let next = next.unwrap_or_else(|_| {
            let why = format!("no data received for {STALLED:?}");
            Err(ServiceError::deadline_exceeded(why))
        });
        let piece = next.map_err(|status| interrupted(&status))?;
        let Some(piece) = piece else {
            return Ok(());
        };
        to.write(&piece.blob)?;
        done += piece.blob.len() as u64;
        let total = done.saturating_add(piece.remaining_bytes);
        latest.set(Some(Progress { done, total }));
        // A fast server keeps this loop ready, which would hold back the progress line and signals.
        tokio::task::yield_now().await;
    }
}

/// Exit code 5 is for the file. Whatever the server's trouble, a script gets 7 and can try another one.
fn interrupted(status: &ServiceError) -> Failure {
    let advice = match status.code() {
        ErrorCode::Corrupt => "this member's store is damaged, so save from another member",
        _ => "try again",
    };
    let message = format!("snapshot transfer failed: {}; {advice}", status.message());
    Failure::new(Exit::Unavailable, message)
}

/// A file beside the one that is wanted; removed unless it is finished.
struct Unfinished {
    path: PathBuf,
    file: File,
}

impl Unfinished {
    fn create(wanted: &Path) -> Result<Self, Failure> {
        let mut path = wanted.as_os_str().to_owned();
        path.push(format!(".{}.part", std::process::id()));
        let path = PathBuf::from(path);
        // It holds everyone's values.
        let created = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&path);
        match created {
            Ok(file) => Ok(Self { path, file }),
            Err(error) => Err(io_failure("create", &path, &error)),
        }
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        let written = self.file.write_all(bytes);
        written.map_err(|error| io_failure("write", &self.path, &error))
    }

    /// A second file with the same snapshot in etcd's format.
    async fn converted(self) -> Result<Self, Failure> {
        let converted = Self::create(&self.path)?;
        let (from, to) = (self.path.clone(), converted.file.try_clone());
        let mut to = to.map_err(|error| io_failure("write", &converted.path, &error))?;
        let done = work::blocking("converting", move |report| {
            convert_to_etcd(&from, &mut to, report)
        });
        done.await.map_err(|error| failure(&error))?;
        Ok(converted)
    }

    /// Its encrypted form, beside `wanted`.
    async fn encrypted(self, recipients: Recipients, wanted: &Path) -> Result<Self, Failure> {
        let encrypted = Self::create(wanted)?;
        let (from, to) = (File::open(&self.path), encrypted.file.try_clone());
        let done = work::blocking("encrypting", move |_| {
            recipients.encrypt(None, &mut from?, &mut to?)
        });
        done.await
            .map_err(|error| io_failure("write", &encrypted.path, &error))?;
        Ok(encrypted)
    }

    /// Puts it where it is wanted.
    async fn finish(self, wanted: &Path) -> Result<(), Failure> {
        let file = self.file.try_clone();
        let synced = work::blocking("flushing to disk", |_| file?.sync_all()).await;
        synced.map_err(|error| io_failure("write", &self.path, &error))?;
        replacement::put_in_place(&self.file, &self.path, wanted, 0o600)
            .map_err(|error| io_failure("write", wanted, &error))
    }
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        // Gone already if it was finished; else there is nothing more to be done about it.
        let _ = fs::remove_file(&self.path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_member_counts_as_unavailable() {
        let failure = interrupted(&ServiceError::corrupt("checksum mismatch"));
        assert_eq!(failure.exit(), Exit::Unavailable);
        assert!(failure.to_string().contains("save from another member"));
    }
}
