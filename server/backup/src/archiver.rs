//! Copies the applied log entries to the archive.
//!
//! Raft's log is the queue, so the archiver holds one file in memory and nothing waits for it. If the log drops entries
//! before they are archived, a new history begins.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use anyhow::{anyhow, ensure};
use quorate_server_archive::{
    FaultKind, LogFile, LogName, NO_HISTORY, Name, Range, Recipients, blocking,
};
use quorate_server_base::clock::now_ms;
use quorate_server_node::member::Member;

use crate::leader::{Leader, RETRY_PAUSE, TICK};

/// A write that takes longer counts as failed until it ends.
const SLOW_WRITE: Duration = Duration::from_secs(30);
/// A new history begins after so many attempts to read the end of the old one, in case only that file is unreadable.
const MAX_READ_FAILURES: u32 = 3;

/// Adds the applied entries to the file until it is full. Returns false if the log no longer has the next one. Blocks for the
/// disk.
fn fill(member: &Member, file: &mut LogFile) -> bool {
    let (applied, revision) = member.store().applied_revision();
    while file.last() < applied && !file.is_full() {
        match member.node().history().committed(file.last() + 1, applied) {
            None => return false,
            Some(entries) if entries.is_empty() => break,
            Some(entries) => entries.into_iter().for_each(|entry| file.push(entry)),
        }
    }
    if file.last() == applied {
        file.set_revision(revision);
    }
    true
}

/// Identifies the log up to `index`, for files with this encryption. May block for the disk.
pub(crate) fn fingerprint(
    member: &Member,
    recipients: Option<&Recipients>,
    index: u64,
) -> Option<u64> {
    let log = member.node().history();
    match recipients {
        Some(recipients) => Some(recipients.fingerprint(&log.newest_commands(index)?)),
        None => log.fingerprint(index),
    }
}

impl Leader<'_> {
    /// Continues the history of the newest backup if possible, and otherwise begins a new one.
    pub(crate) async fn first_log_file(
        &self,
        newest: Option<&Name>,
        failures: &mut u32,
    ) -> anyhow::Result<LogFile> {
        let Some(newest) = newest.filter(|newest| newest.history != NO_HISTORY) else {
            return Ok(self.begin_history());
        };
        self.continue_history(newest).await.or_else(|why| {
            *failures += 1;
            match FaultKind::of(&why) {
                FaultKind::Transient if *failures < MAX_READ_FAILURES => Err(why),
                _ => Ok(self.begin_after_gap(&why)),
            }
        })
    }

    async fn continue_history(&self, newest: &Name) -> anyhow::Result<LogFile> {
        let paths = self.destination.archive(newest.cluster_id).await?;
        let logs = Vec::from_iter(paths.iter().filter_map(|path| LogName::parse(path)));
        let range = Range::all(&[*newest], &logs).remove(0);
        let last = range
            .logs
            .last()
            .map_or_else(|| newest.start(), LogName::to_string);
        let (stored, index) = (
            self.destination.fingerprint(&last).await?,
            range.last_index(),
        );
        let own = self.fingerprint(index).await?;
        ensure!(
            own == Some(stored),
            "this member's log does not have its last entry, {index}, or --backup-encrypt-to has changed"
        );
        self.history.store(newest.history, Ordering::Relaxed);
        Ok(LogFile::after(
            newest.cluster_id,
            newest.history,
            index,
            range.last_revision(),
        ))
    }

    fn begin_history(&self) -> LogFile {
        let history = fastrand::u64(NO_HISTORY + 1..);
        let (index, revision) = self.member.store().applied_revision();
        // After the index is read, so that the history's first backup is not before its log.
        self.history.store(history, Ordering::Relaxed);
        LogFile::after(self.member.options().cluster_id, history, index, revision)
    }

    fn begin_after_gap(&self, why: &anyhow::Error) -> LogFile {
        self.logged(&anyhow!(
            "the log archive has a gap, and goes on from a new backup: {why:#}"
        ));
        self.member.backups().lock().log_gaps += 1;
        self.begin_history()
    }

    async fn fingerprint(&self, index: u64) -> anyhow::Result<Option<u64>> {
        let (member, recipients) = (self.member.clone(), self.destination.recipients().cloned());
        blocking(move || Ok(fingerprint(&member, recipients.as_ref(), index))).await
    }

    /// Returns when the term has ended, after a last write: there may be no next leader.
    pub(crate) async fn archive(&self, mut file: LogFile, interval: Duration) {
        let (mut due, mut retry) = (Instant::now(), Instant::now());
        loop {
            let (is_last, now, unix_ms) = (self.has_ended(), Instant::now(), now_ms());
            let member = self.member.clone();
            let filled = blocking(move || Ok((fill(&member, &mut file), file))).await;
            // It fails only if the process is ending.
            let Ok((has_next, filled)) = filled else {
                return;
            };
            file = filled;
            let has_more = file.is_full() || !has_next;
            let is_due = is_last || (now >= retry && (has_more || now >= due));
            if is_due && !file.is_empty() {
                if self.write(&file, unix_ms).await {
                    (file, due) = (file.next(), now + interval);
                    if has_more {
                        continue;
                    }
                } else {
                    retry = Instant::now() + interval.min(RETRY_PAUSE);
                }
            }
            if is_last {
                return;
            }
            if file.is_empty() && has_next {
                self.member.backups().lock().archived_at_ms = Some(unix_ms);
            } else if file.is_empty() {
                file = self.begin_after_gap(&anyhow!(
                    "Raft's log no longer has entry {}",
                    file.last() + 1
                ));
            }
            self.member
                .stopping()
                .run_until_cancelled(tokio::time::sleep(TICK))
                .await;
        }
    }

    /// Returns whether the file is stored.
    async fn write(&self, file: &LogFile, unix_ms: u64) -> bool {
        let mut writing = Box::pin(async {
            let fingerprint = self.fingerprint(file.last()).await?.unwrap_or(0);
            self.destination
                .write(
                    file.content(fingerprint, unix_ms),
                    self.member.options().member_id,
                )
                .await
        });
        let written = match tokio::time::timeout(SLOW_WRITE, &mut writing).await {
            Ok(written) => written,
            Err(_) => {
                self.record_write(Err(anyhow!(
                    "a write to the log archive has taken more than {SLOW_WRITE:?}"
                )));
                writing.await
            }
        };
        self.record_write(written)
    }

    fn record_write(&self, result: anyhow::Result<()>) -> bool {
        let failure = result.err().map(|error| self.logged(&error));
        let mut state = self.member.backups().lock();
        state.log_failures += u64::from(failure.is_some());
        state.log_failure = failure;
        state.log_failure.is_none()
    }
}
