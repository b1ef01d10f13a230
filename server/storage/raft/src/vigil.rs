//! Keeps time between a leader and the others: sends heartbeats, stands for election when there are none, and says
//! when this member is cut off.
//!
//! openraft has timers for the first two, but each of its settings has a second meaning. It gives a heartbeat up after
//! one interval, so members further apart than that would never have a leader that writes. And a follower first waits
//! out the longest election timeout, as the leader's lease, and then its own: twice what was asked for. So its
//! settings are chosen for their second meanings, and its timers only stand behind these.

mod evidence;
mod failover;
mod silence;

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::{Instant as _, ServerState};
use parking_lot::Mutex;
use quorate_wal::DiskTimer;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

pub(crate) use self::evidence::Evidence;
pub(crate) use self::failover::Failover;
pub(crate) use self::silence::Silence;
use crate::config::Timing;
use crate::leadership::is_sole_voter;
use crate::types::Raft;

/// When a leader was last heard, or a candidate given the vote. A cheap handle.
#[derive(Clone, Debug)]
pub(crate) struct Contact {
    last: Arc<Mutex<Instant>>,
    /// Whether that was about three election timeouts ago.
    cut_off: watch::Sender<bool>,
}

impl Contact {
    pub(crate) fn new() -> Self {
        Self {
            last: Arc::new(Mutex::new(Instant::now())),
            cut_off: watch::Sender::new(false),
        }
    }

    pub(crate) fn heard(&self) {
        *self.last.lock() = Instant::now();
        self.cut_off.send_if_modified(std::mem::take);
    }

    pub(crate) fn is_cut_off(&self) -> bool {
        *self.cut_off.borrow()
    }

    pub(crate) async fn until_cut_off(&self) {
        // The sender lives as long as self.
        let _ = self.cut_off.subscribe().wait_for(|is| *is).await;
    }

    fn last_heard(&self) -> Instant {
        *self.last.lock()
    }

    fn silence(&self) -> Duration {
        self.last_heard().elapsed()
    }

    /// Returns when nothing was heard for so long.
    pub(crate) async fn lost(&self, patience: Duration) {
        while self.silence() < patience {
            sleep(patience.saturating_sub(self.silence())).await;
        }
    }
}

/// Asks for votes once whenever the leader falls silent, until consensus stops. Further attempts are openraft's.
pub(crate) async fn campaign(raft: Raft, contact: Contact, timing: Timing) {
    // Who starts and hears nobody need not wait that long: a leader that lives is not disturbed by a pre-vote.
    let patience = timing.heartbeat.mul_f64(2.0 + 2.0 * fastrand::f64());
    sleep(patience).await;
    if contact.silence() >= patience && raft.trigger().elect(true).await.is_err() {
        return;
    }
    loop {
        // The others may have heard the leader a little later, and refuse for an election timeout from then.
        let patience = timing.election.mul_f64(1.1 + fastrand::f64() / 5.0);
        contact.lost(patience).await;
        // With a pre-vote first. It does nothing for a leader, or a member without a vote.
        if raft.trigger().elect(true).await.is_err() {
            return;
        }
        while contact.silence() >= patience {
            sleep(timing.heartbeat).await;
        }
    }
}

/// Sends heartbeats while a majority follows this member, until consensus stops. Notices when it is cut off.
pub(crate) async fn beat(raft: Raft, contact: Contact, timing: Timing, disks: [DiskTimer; 2]) {
    // Counted in beats, not by the clock: a process that stood still has yet to read what it was sent.
    let mut overdue = Duration::ZERO;
    loop {
        sleep(timing.heartbeat).await;
        if is_followed(&raft, timing.election) {
            contact.heard();
            if raft.trigger().heartbeat().await.is_err() {
                return;
            }
        }
        overdue = if contact.silence() < timing.election {
            Duration::ZERO
        } else {
            overdue + timing.heartbeat
        };
        let is_cut_off = overdue >= 2 * timing.election;
        if contact
            .cut_off
            .send_if_modified(|was| std::mem::replace(was, is_cut_off) != is_cut_off)
            && is_cut_off
        {
            if disks
                .iter()
                .any(|disk| disk.read().pending >= timing.election)
            {
                tracing::warn!("no leader: this member waits for its own disk");
            } else {
                tracing::warn!("no leader: a majority of the voters is unreachable");
            }
        }
    }
}

/// Whether this member leads, and a majority has answered it within this time.
pub(crate) fn is_followed(raft: &Raft, within: Duration) -> bool {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let answered = metrics
        .last_quorum_acked
        .is_some_and(|at| at.elapsed() < within);
    metrics.state == ServerState::Leader
        && (answered || is_sole_voter(metrics.membership_config.membership(), metrics.id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn silence_counts_from_the_last_word() {
        let (contact, begin) = (Contact::new(), Instant::now());
        let speaks = async {
            sleep(Duration::from_secs(40)).await;
            contact.heard();
        };
        tokio::join!(speaks, contact.lost(Duration::from_secs(60)));
        assert_eq!(begin.elapsed(), Duration::from_secs(100));
    }
}
