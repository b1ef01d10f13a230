//! Takes a backup whenever one is due, and notices when stored files have gone.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use quorate_server_archive::{LogName, NO_HISTORY, Name, Range, Receipt, blocking};
use quorate_server_base::clock::now_ms;

use crate::file::Saved;
use crate::leader::{Leader, TICK};

/// The pause after a failed backup, and between the backups after gaps, unless the interval is shorter.
const PAUSE: Duration = Duration::from_secs(60);

/// The stored files are listed after so many intervals of the log archive, and at least this often.
const CHECK_INTERVALS: u32 = 10;
const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(300);

pub(crate) struct Schedule<'a> {
    leader: &'a Leader<'a>,
    next: Instant,
    newest: Option<Name>,
    /// The history of the newest backup.
    history: u64,
    /// The earliest time of a backup for a new history.
    next_for_history: Instant,
    /// A backup that is stored but could not be read back, and when it began. Until the next is due, only that read is repeated.
    unverified: Option<(Receipt, Instant)>,
}

impl Leader<'_> {
    /// The cluster's backups, oldest first. Afterwards this member has applied all that they hold.
    pub(crate) async fn stored_backups(&self) -> anyhow::Result<Vec<Name>> {
        let cluster_id = self.member.options().cluster_id;
        self.destination
            .prepare(cluster_id, self.settings.log_interval.is_some())
            .await?;
        let stored = self.destination.backups(Some(cluster_id)).await?;
        // A leader that is cut off would save a stale state.
        self.member.read_barrier().await?;
        Ok(stored)
    }

    async fn store_backup(&self, newest: Option<&Name>) -> anyhow::Result<Receipt> {
        let Self {
            member,
            destination,
            ..
        } = *self;
        let (number, history) = (
            newest.map_or(1, |newest| newest.number.saturating_add(1)),
            self.history(),
        );
        let (own, recipients) = (member.clone(), destination.recipients().cloned());
        let directory = destination.staging(&member.options().data_dir).to_owned();
        let saved =
            blocking(move || Saved::new(&own, &directory, recipients.as_ref(), number, history))
                .await?;
        if history != NO_HISTORY {
            destination
                .write(saved.start_file(), member.options().member_id)
                .await?;
        }
        destination.publish(&saved.path, saved.name).await
    }
}

impl<'a> Schedule<'a> {
    /// Reads the age of the newest backup from its name. From then on it needs no wall clock.
    pub(crate) fn resume(leader: &'a Leader<'a>, stored: &[Name]) -> Self {
        let (now, interval) = (Instant::now(), leader.settings.interval);
        let mut schedule = Self {
            leader,
            next: now,
            newest: stored.last().copied(),
            history: leader.history(),
            next_for_history: now,
            unverified: None,
        };
        // A time in the future comes from a wrong clock, and postpones nothing.
        let newest = stored
            .last()
            .and_then(|newest| Some((newest, now_ms().checked_sub(newest.unix_ms)?)));
        let Some((newest, age)) = newest.map(|(newest, age)| (newest, Duration::from_millis(age)))
        else {
            return schedule;
        };
        {
            let mut state = leader.member.backups().lock();
            state.late_from = Some(now + (2 * interval).saturating_sub(age));
            state.stored_at_ms = Some(newest.unix_ms);
        }
        let (index, _) = leader.member.store().applied_revision();
        let is_ahead = stored.iter().any(|old| old.index > index);
        if age < interval && !is_ahead && [NO_HISTORY, newest.history].contains(&schedule.history) {
            tracing::info!("the newest backup in {} is {age:?} old", leader.destination);
            schedule.next = now + interval.saturating_sub(age);
            leader.record_backup(Ok(()));
        }
        schedule
    }

    /// Returns when the term has ended.
    pub(crate) async fn run(mut self) {
        let pause = self.leader.settings.interval.min(PAUSE);
        let check_interval = (self.leader.settings.log_interval).map_or(MAX_CHECK_INTERVAL, |it| {
            (it.min(MAX_CHECK_INTERVAL) * CHECK_INTERVALS).min(MAX_CHECK_INTERVAL)
        });
        let mut next_check = Instant::now() + check_interval;
        while !self.leader.has_ended() {
            if Instant::now() >= next_check {
                // A location that cannot be listed fails the next write.
                if let Ok(Some(lost)) = Box::pin(self.lost_file()).await {
                    self.leader
                        .record_backup(Err(anyhow::anyhow!("{lost} has gone, and is replaced")));
                    return self.leader.has_lost_files.store(true, Ordering::Relaxed);
                }
                next_check = Instant::now() + check_interval;
            }
            let began = Instant::now();
            let is_new = self.history != self.leader.history();
            if began >= self.next || (is_new && began >= self.next_for_history) {
                self.next = began;
                let result = Box::pin(self.back_up(began)).await;
                self.leader.record_backup(result);
                if self.next == began {
                    self.next = Instant::now() + pause;
                }
                if is_new {
                    self.next_for_history = Instant::now() + pause;
                }
            }
            tokio::time::sleep(TICK).await;
        }
    }

    /// Describes a missing file that a restore of the newest state needs, if there is one.
    async fn lost_file(&self) -> anyhow::Result<Option<String>> {
        let (Some(newest), destination) = (self.newest, self.leader.destination) else {
            return Ok(None);
        };
        if !destination
            .backups(Some(newest.cluster_id))
            .await?
            .contains(&newest)
        {
            return Ok(Some(newest.to_string()));
        }
        if newest.history == NO_HISTORY || newest.history != self.leader.history() {
            return Ok(None);
        }
        let paths = destination.archive(newest.cluster_id).await?;
        let logs = paths.iter().filter_map(|path| LogName::parse(path));
        let logs = Vec::from_iter(logs.filter(|log| log.follows(&newest)));
        let range = Range::all(&[newest], &logs).remove(0);
        Ok(range
            .ends_at_gap
            .then(|| format!("the log after index {}", range.last_index())))
    }

    /// Moves `next` once the backup is stored, even if deleting old ones fails afterwards.
    async fn back_up(&mut self, began: Instant) -> anyhow::Result<()> {
        let Leader {
            member,
            destination,
            settings,
            ..
        } = *self.leader;
        let mut stored = self.leader.stored_backups().await?;
        let unverified = self.unverified.filter(|(Receipt { name, .. }, began)| {
            began.elapsed() < settings.interval
                && name.history == self.leader.history()
                && stored.contains(name)
        });
        let (receipt, began) = match unverified {
            Some(unverified) => unverified,
            None => (
                Box::pin(self.leader.store_backup(stored.last())).await?,
                began,
            ),
        };
        self.unverified = Some((receipt, began));
        destination.verify(receipt).await?;
        self.unverified = None;
        let name = receipt.name;
        stored.retain(|old| *old != name);
        tracing::info!(
            revision = name.revision,
            encrypted = destination.recipients().is_some(),
            "stored the backup {name} in {destination}"
        );
        (self.next, self.history) = (began + settings.interval, name.history);
        self.newest = Some(name);
        {
            let mut state = member.backups().lock();
            state.late_from = Some(began + 2 * settings.interval);
            state.stored_at_ms = Some(name.unix_ms);
        }
        crate::retention::apply(destination, stored, name, settings.keep).await
    }
}
