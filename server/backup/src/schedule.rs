//! Takes a backup on the leader whenever one is due.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_alert::Backups;
use quorate_server_base::clock::now_ms;
use quorate_server_base::printable::printable;
use quorate_server_config::BackupSettings;
use quorate_server_node::member::Member;

use crate::Destination;
use crate::name::Name;

/// How often a member checks whether it leads, and whether a backup is due.
const TICK: Duration = Duration::from_millis(250);
/// The pause after a failure, unless the interval is shorter.
const RETRY_PAUSE: Duration = Duration::from_secs(60);

/// Of the cause in an alert, in characters. The storage may have written part of it.
const MAX_CAUSE: usize = 400;

struct Leader<'a> {
    member: &'a Member,
    destination: &'a Destination,
    settings: &'a BackupSettings,
    state: &'a Mutex<Backups>,
    /// Whether it has read the age of the newest backup from its name. From then on it needs no wall clock.
    knows_age: bool,
}

/// Runs until this future is dropped. It keeps `state` current for the alerts.
pub async fn run(
    member: Member,
    destination: Destination,
    settings: BackupSettings,
    state: Arc<Mutex<Backups>>,
) {
    if destination.is_inside(&member.options().data_dir) {
        tracing::warn!(
            "--backup-to is inside the data directory, so the backups would be lost with it; choose another disk"
        );
    }
    let term = || member.node().leads_in().filter(|_| member.has_leader());
    loop {
        *state.lock() = Backups::unknown();
        tokio::time::sleep(TICK).await;
        let Some(current) = term() else {
            continue;
        };
        state.lock().late_from = Some(Instant::now() + 2 * settings.interval);
        let mut leader = Leader {
            member: &member,
            destination: &destination,
            settings: &settings,
            state: &state,
            knows_age: false,
        };
        let mut next = Instant::now();
        while term() == Some(current) {
            if Instant::now() >= next {
                next = leader.round().await;
            }
            tokio::time::sleep(TICK).await;
        }
    }
}

impl Leader<'_> {
    /// Returns the time of the next round.
    async fn round(&mut self) -> Instant {
        let interval = self.settings.interval;
        let mut next = None;
        let failure = Box::pin(self.back_up(&mut next)).await.err();
        let failure = failure.map(|error| {
            format!(
                "backup to {}: {}",
                self.destination,
                printable(&format!("{error:#}"), MAX_CAUSE)
            )
        });
        if let Some(failure) = &failure {
            tracing::warn!("{failure}");
        }
        let mut state = self.state.lock();
        (state.failure, state.is_known) = (failure, true);
        next.unwrap_or_else(|| Instant::now() + interval.min(RETRY_PAUSE))
    }

    /// Sets `next` once a recent backup exists, even if deleting old ones fails afterwards.
    async fn back_up(&mut self, next: &mut Option<Instant>) -> anyhow::Result<()> {
        let BackupSettings { interval, keep, .. } = *self.settings;
        let (cluster_id, began) = (self.member.options().cluster_id, Instant::now());
        let unix_seconds = i64::try_from(now_ms() / 1_000)?;
        let stored = self.destination.list(cluster_id).await?;
        // A leader that is cut off would save a stale state.
        self.member.read_barrier().await?;
        let index = self.member.store().applied().index;
        let is_first = !std::mem::replace(&mut self.knows_age, true);
        // A time in the future comes from a wrong clock, and postpones nothing.
        let age = stored
            .last()
            .and_then(|newest| u64::try_from(unix_seconds - newest.unix_seconds).ok());
        if let Some(age) = age.map(Duration::from_secs).filter(|_| is_first) {
            self.state.lock().late_from = Some(began + (2 * interval).saturating_sub(age));
            let is_ahead = stored.iter().any(|old| old.index > index);
            if age < interval && !is_ahead {
                tracing::info!("the newest backup in {} is {age:?} old", self.destination);
                *next = Some(began + interval.saturating_sub(age));
                return Ok(());
            }
        }

        let number = stored
            .last()
            .map_or(1, |newest| newest.number.saturating_add(1));
        let name = Name {
            cluster_id,
            number,
            unix_seconds,
            index,
        };
        let revision = self.destination.store(self.member, name).await?;
        tracing::info!(revision, "stored the backup {name} in {}", self.destination);
        *next = Some(began + interval);
        self.state.lock().late_from = Some(began + 2 * interval);
        // A cluster that starts again with empty disks can have its old id, and must not displace the backups of its data.
        let (own, ahead): (Vec<&Name>, Vec<_>) =
            stored.iter().partition(|old| old.index <= name.index);
        for old in own.into_iter().rev().skip(keep - 1) {
            self.destination.delete(*old).await?;
        }
        match ahead.last() {
            Some(old) => anyhow::bail!(
                "{old} has more history than this cluster, which was emptied or restored; restore that backup, or move the earlier ones away"
            ),
            None => Ok(()),
        }
    }
}
