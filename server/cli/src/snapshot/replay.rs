//! Makes the snapshot of a restore's target, from a backup and the archived log after it.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context as _, anyhow, ensure};
use quorate_proto::snapshot::{ArchiveFile, ReplayStart};
use quorate_server_archive::{
    FaultKind, LogName, Name, Plan, Stop, Target, batch_of, blocking, create_private,
};
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::readable::size;
use quorate_store::CommandWithTime;
use quorate_store::snapshot::{HashCheck, Progress, Replay, RevisionBump, restore_snapshot};

use super::location::Location;
use super::{INTACT_COPY, encryption, failure, unusable, work};
use crate::progress;

/// The state that a restore from a location has reached.
#[derive(Clone, Copy)]
pub(super) struct Reached {
    pub(super) backup: Name,
    /// The last entry that it has, in full or in part.
    pub(super) index: u64,
    pub(super) revision: i64,
    /// The time of the last entry that it has, or else of the backup.
    pub(super) unix_ms: u64,
}

struct Replaying {
    replay: Replay,
    reached: Reached,
    max_index: u64,
    has_ended: bool,
}

/// Returns a snapshot file, which may be in `scratch`.
pub(super) async fn snapshot(
    location: &Location,
    target: Option<Target>,
    scratch: &Path,
) -> Result<(PathBuf, Reached), Failure> {
    let ranges = location
        .ranges(target.is_some() || location.backup.is_none())
        .await?;
    let target = target.unwrap_or(Target::Latest);
    let distinct = location
        .destination
        .without_duplicates(&ranges, target, &location.identities);
    let ranges = Box::pin(distinct).await.map_err(|error| {
        let advice =
            format!("{INTACT_COPY}, or give one backup instead of the location, with a target");
        unusable(&error, &advice)
    })?;
    let plan = Plan::new(&ranges, target)?;
    if plan.has_clock_stepped {
        warn(
            "the cluster's clock has stepped, and passed this time more than once; check the result, or use --to-revision",
        );
    }
    let (max_index, max_revision) = match plan.stop {
        Stop::Index(index) => (index, i64::MAX),
        Stop::Revision(revision) => (plan.range.last_index(), revision),
        Stop::Time {
            log,
            after,
            unix_ms,
        } => {
            let advice = format!(
                "{INTACT_COPY}, or choose an earlier time, which loses the changes in between"
            );
            let file = location
                .read(&log.to_string())
                .await
                .map_err(|error| unusable(&error, &advice))?;
            let index = last_index_until(file, &log, after, unix_ms);
            (index.map_err(|error| stopped(&error, &advice))?, i64::MAX)
        }
    };
    let last_revision = plan.range.last_revision();
    let earlier = format!(
        "give an earlier backup instead of the location, with your target or --to-revision {last_revision}: without a target, \
         the restore loses all changes after that backup"
    );
    let unusable_backup = |error| unusable(&error, &earlier);
    let chosen = files(location, &plan, max_index, max_revision).await;
    let (backup, logs, start) = chosen.map_err(unusable_backup)?;
    let bytes = AtomicU64::new(0);
    let fetching = location.destination.fetch(&backup, scratch, |done| {
        bytes.store(done, Ordering::Relaxed)
    });
    let downloading = || format!("downloading: {}", size(bytes.load(Ordering::Relaxed)));
    let fetched = progress::during(downloading, Box::pin(fetching)).await;
    let file = fetched.map_err(unusable_backup)?;
    let plain = encryption::decrypted(&file, &location.identities, scratch).await;
    let file = plain.map_err(unusable_backup)?;
    let reached = Reached {
        backup,
        index: backup.index,
        revision: backup.revision,
        unix_ms: backup.unix_ms,
    };
    let Some(start) = start else {
        return Ok((file, reached));
    };

    let store = scratch.join("store");
    let replay = open(start, &backup, file, &store, max_revision, earlier).await?;
    let replaying = Replaying {
        replay,
        reached,
        max_index,
        has_ended: false,
    };
    let replayed = Box::pin(replaying.run(location, &logs, max_revision)).await?;
    let (replay, reached) = (replayed.replay, replayed.reached);
    if matches!(plan.stop, Stop::Revision(_)) && reached.revision != max_revision {
        let message = format!(
            "revision {max_revision} was skipped, or is inside one write of a standby's mirror; the nearest before it is {}",
            reached.revision
        );
        return Err(Failure::new(Exit::NotFound, message));
    }
    let file = scratch.join("replayed.db");
    let path = file.clone();
    let saved = work::blocking("saving", move |report| save(replay, &store, &path, report)).await;
    saved.map_err(|error| stopped(&error, "check the free space in --data-dir"))?;
    Ok((file, reached))
}

/// The backup, the log files after it, and if there are any, its start. If that is lost, an earlier backup leads to the same state.
async fn files(
    location: &Location,
    plan: &Plan<'_>,
    max_index: u64,
    max_revision: i64,
) -> anyhow::Result<(Name, Vec<LogName>, Option<ReplayStart>)> {
    let mut range = plan.range.clone();
    loop {
        let (backup, logs) = Plan {
            range: &range,
            ..*plan
        }
        .files(max_index, max_revision);
        if logs.is_empty() {
            return Ok((backup, logs, None));
        }
        match location.read(&backup.start()).await {
            Err(error)
                if backup != *range.first() && FaultKind::of(&error) == FaultKind::Missing =>
            {
                warn(format_args!(
                    "{error:#}; replaying from an earlier backup, which loses nothing"
                ));
                range.backups.retain(|other| *other != backup);
            }
            file => {
                return Ok((
                    backup,
                    logs,
                    Some(file?.start.context("the backup's start file is empty")?),
                ));
            }
        }
    }
}

/// Whether a file's storage has failed, and not just the file. A disk reports both alike.
fn is_outage(error: &anyhow::Error) -> bool {
    FaultKind::of(error) == FaultKind::Transient && !error.is::<std::io::Error>()
}

fn stopped(error: &anyhow::Error, next_step: &str) -> Failure {
    Failure::new(Exit::Storage, format!("{error:#}; {next_step}"))
}

fn last_index_until(
    file: ArchiveFile,
    log: &LogName,
    after: u64,
    unix_ms: u64,
) -> anyhow::Result<u64> {
    for entry in file.entries {
        let (index, batch) = batch_of(entry)?;
        if index > after && batch.proposed_at_ms > unix_ms {
            return Ok(index - 1);
        }
    }
    Ok(log.last)
}

/// Restores the backup in `file` into the scratch store. `earlier` is the advice if it is damaged.
async fn open(
    start: ReplayStart,
    backup: &Name,
    file: PathBuf,
    store: &Path,
    max_revision: i64,
    earlier: String,
) -> Result<Replay, Failure> {
    let (store, backup) = (store.to_owned(), *backup);
    work::blocking("loading the backup", move |report| {
        let summary = restore_snapshot(
            &file,
            &store,
            RevisionBump::default(),
            HashCheck::Require,
            report,
        );
        let summary = summary.map_err(|error| stopped(&anyhow!("{error}"), &earlier))?;
        if summary.revision != backup.revision {
            return Err(stopped(
                &anyhow!("{backup} has the content of another file"),
                &earlier,
            ));
        }
        if file.parent() == store.parent() {
            // A download. It also goes with the scratch directory.
            let _ = fs::remove_file(file);
        }
        Replay::open(&store, start, max_revision).map_err(|fault| failure(&fault.into()))
    })
    .await
}

/// Writes the snapshot, and removes the scratch store.
fn save(
    replay: Replay,
    store: &Path,
    path: &Path,
    report: &mut dyn FnMut(Progress),
) -> anyhow::Result<()> {
    let (mut source, mut file, mut done) = (replay.finish()?, create_private(path, 0)?, 0);
    while let Some(piece) = source.next_piece()? {
        file.write_all(&piece)?;
        done += piece.len() as u64;
        report(Progress {
            done,
            total: done + source.remaining(),
        });
    }
    drop(source);
    Ok(fs::remove_dir_all(store)?)
}

impl Replaying {
    async fn run(
        mut self,
        location: &Location,
        logs: &[LogName],
        max_revision: i64,
    ) -> Result<Self, Failure> {
        let (done, total) = (AtomicU64::new(0), logs.len() as u64);
        let whole = format!("{total} log files");
        let describe = || {
            format!(
                "replaying: {}",
                progress::share(done.load(Ordering::Relaxed), total, &whole)
            )
        };
        let replaying = async {
            for log in logs {
                let revision = self.reached.revision;
                let intact = format!(
                    "{INTACT_COPY}, or stop before it with --to-revision {revision}, which loses all later changes"
                );
                let file = match location.read(&log.to_string()).await {
                    Ok(file) => file,
                    Err(error) if revision == max_revision && !is_outage(&error) => {
                        warn(format_args!(
                            "{error:#}; stopping before it, at revision {revision}, which loses any later changes of users, leases and policies"
                        ));
                        break;
                    }
                    Err(error) => return Err(unusable(&error, &intact)),
                };
                let last = log.last;
                let applied = blocking(move || self.apply(file, last).map(|()| self)).await;
                self = applied.map_err(|error| {
                    Failure::new(Exit::Storage, format!("cannot replay {log}: {error:#}"))
                })?;
                if self.has_ended {
                    break;
                }
                done.fetch_add(1, Ordering::Relaxed);
            }
            Ok(self)
        };
        progress::during(describe, Box::pin(replaying)).await
    }

    /// Applies the entries of a file that ends at index `last`, but for those that it has already.
    fn apply(&mut self, file: ArchiveFile, last: u64) -> anyhow::Result<()> {
        for entry in file.entries {
            let (entry, batch) = batch_of(entry)?;
            if entry <= self.reached.index || entry > self.max_index {
                continue;
            }
            self.reached.index = entry;
            let proposed_at_ms = batch.proposed_at_ms;
            for command in batch.commands {
                let command = CommandWithTime {
                    command,
                    proposed_at_ms,
                    entry,
                    is_awaited: false,
                };
                if !self.replay.apply(command)? {
                    self.has_ended = true;
                    return Ok(());
                }
                (self.reached.revision, self.reached.unix_ms) =
                    (self.replay.revision(), proposed_at_ms);
            }
        }
        self.reached.index = last.min(self.max_index);
        let revision = self.reached.revision;
        ensure!(
            last > self.max_index || [0, revision].contains(&file.revision),
            "it leads to revision {revision}, but the cluster was at {}; restore with the release that wrote it",
            file.revision
        );
        Ok(())
    }
}
