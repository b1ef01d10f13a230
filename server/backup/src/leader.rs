//! Takes the backups and archives the log while this member leads.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use quorate_server_archive::{Destination, LogFile, NO_HISTORY, Recipients};
use quorate_server_base::printable::printable;
use quorate_server_config::BackupSettings;
use quorate_server_node::member::Member;

use crate::schedule::Schedule;

/// How often a member checks whether it leads, and whether something is due.
pub(crate) const TICK: Duration = Duration::from_millis(250);
/// The pause after a failure of anything but a backup, unless an interval is shorter.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_secs(10);
/// Maximum length of the cause in an alert, in characters. The storage may have written part of it.
const MAX_CAUSE: usize = 600;

/// One term of a leader.
pub(crate) struct Leader<'a> {
    pub(crate) member: &'a Member,
    pub(crate) destination: &'a Destination,
    pub(crate) settings: &'a BackupSettings,
    term: u64,
    /// The history that the log is archived in. A new one needs a backup.
    pub(crate) history: AtomicU64,
    /// Stored files have gone, so it must start again from those that are left.
    pub(crate) has_lost_files: AtomicBool,
}

fn term(member: &Member) -> Option<u64> {
    let is_able = member.has_leader() && !member.stopping().is_cancelled();
    member.node().leads_in().filter(|_| is_able)
}

/// Checks the settings, and contacts nothing.
///
/// # Errors
/// The flag that is wrong, and the next step.
pub fn destination(
    settings: &BackupSettings,
    data_dir: &std::path::Path,
) -> Result<Destination, String> {
    let recipients = Recipients::parse(&settings.encrypt_to)
        .map_err(|why| format!("invalid --backup-encrypt-to: {why}"))?;
    let destination =
        Destination::new(&settings.to).map_err(|why| format!("invalid --backup-to: {why}"))?;
    if destination.is_inside(data_dir) {
        return Err("--backup-to is inside the data directory, so the backups would be lost with it; choose another disk".to_owned());
    }
    Ok(destination.encrypted_to(recipients))
}

/// Keeps [`Member::backups`] current. When the member stops, it archives the rest of the log and returns.
pub async fn run(member: Member, destination: Destination, settings: BackupSettings) {
    member.backups().lock().keys_id = destination.recipients().map(Recipients::id);
    while !member.stopping().is_cancelled() {
        member.backups().lock().stand_by();
        let Some(term) = term(&member) else {
            member
                .stopping()
                .run_until_cancelled(tokio::time::sleep(TICK))
                .await;
            continue;
        };
        let leader = Leader {
            member: &member,
            destination: &destination,
            settings: &settings,
            term,
            history: AtomicU64::new(NO_HISTORY),
            has_lost_files: AtomicBool::new(false),
        };
        Box::pin(leader.lead()).await;
    }
}

impl Leader<'_> {
    async fn lead(&self) {
        let stopping = self.member.stopping();
        self.member.backups().lock().late_from = Some(Instant::now() + 2 * self.settings.interval);
        let resuming = stopping.run_until_cancelled(Box::pin(self.until_resumed()));
        let Some((schedule, log)) = resuming.await.flatten() else {
            return;
        };
        let archiving = async {
            if let Some((file, interval)) = log.zip(self.settings.log_interval) {
                Box::pin(self.archive(file, interval)).await;
            }
        };
        tokio::join!(
            stopping.run_until_cancelled(Box::pin(schedule.run())),
            archiving
        );
    }

    /// `None` if the term ends first.
    async fn until_resumed(&self) -> Option<(Schedule<'_>, Option<LogFile>)> {
        let (mut next, mut read_failures) = (Instant::now(), 0);
        while !self.has_ended() {
            if Instant::now() >= next {
                match Box::pin(self.resume(&mut read_failures)).await {
                    Ok(resumed) => return Some(resumed),
                    Err(error) => self.record_backup(Err(error)),
                }
                next = Instant::now() + self.settings.interval.min(RETRY_PAUSE);
            }
            tokio::time::sleep(TICK).await;
        }
        None
    }

    /// Finds out from the stored files where the backups and the log archive go on.
    async fn resume(
        &self,
        read_failures: &mut u32,
    ) -> anyhow::Result<(Schedule<'_>, Option<LogFile>)> {
        let stored = self.stored_backups().await?;
        let mut log = None;
        if self.settings.log_interval.is_some() {
            log = Some(self.first_log_file(stored.last(), read_failures).await?);
        }
        Ok((Schedule::resume(self, &stored), log))
    }

    pub(crate) fn has_ended(&self) -> bool {
        term(self.member) != Some(self.term) || self.has_lost_files.load(Ordering::Relaxed)
    }

    pub(crate) fn history(&self) -> u64 {
        self.history.load(Ordering::Relaxed)
    }

    pub(crate) fn record_backup(&self, result: anyhow::Result<()>) {
        let failure = result.err().map(|error| self.logged(&error));
        let mut state = self.member.backups().lock();
        state.failures += u64::from(failure.is_some());
        (state.failure, state.is_known) = (failure, true);
    }

    /// Logs a failure, and returns its text.
    pub(crate) fn logged(&self, error: &anyhow::Error) -> String {
        let cause = format!("{error:#}");
        let failure = format!(
            "backup to {}: {}",
            self.destination,
            printable(&cause, MAX_CAUSE)
        );
        tracing::warn!("{failure}");
        failure
    }
}
