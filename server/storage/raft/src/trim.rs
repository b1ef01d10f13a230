//! Keeps the log from growing: after each checkpoint, what is in the state for good may go, but for a tail that
//! saves slower members a snapshot.
//!
//! Who gets a snapshot goes on from the log where that ends. Sending a large one takes so long that the tail would
//! have moved on meanwhile, and the next one would be as late. So more stays for a [`Receivers`]' sake, within bounds.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::encoding::AppliedState;
use crate::log::LogStore;
use crate::types::Raft;

/// How long openraft may take to note a checkpoint. If it takes longer, the next one will do.
const NOTED_WITHIN: Duration = Duration::from_secs(10);
/// How much more than usual stays for members that get a snapshot.
const TIMES_FOR_RECEIVERS: usize = 16;

/// Follows the checkpoints, until consensus stops.
pub(crate) async fn follow(
    raft: Raft,
    log: LogStore,
    receivers: Receivers,
    mut durable: watch::Receiver<AppliedState>,
) {
    let mut snapshots = raft.watch_snapshot_progress();
    while durable.changed().await.is_ok() {
        let last = durable.borrow_and_update().last_applied;
        let Some(last) = last else { continue };
        // openraft purges only what a snapshot has; ours is the checkpoint.
        if raft.trigger().snapshot().await.is_err() {
            return;
        }
        let target = Some(last);
        let noted = tokio::time::timeout(NOTED_WITHIN, snapshots.wait_until_ge(&target));
        if noted.await.is_err() {
            continue;
        }
        let Some(point) = log.purge_point(last.index, 1) else {
            continue;
        };
        let at_least = log.purge_point(last.index, TIMES_FOR_RECEIVERS);
        let upto = receivers.spare(point, at_least, |id| matched(&raft, id));
        let is_purged = log.purged().is_some_and(|id| id.index >= upto);
        if !is_purged && raft.trigger().purge_log(upto).await.is_err() {
            return;
        }
    }
}

/// Up to where a member is known to have the log, if this one leads.
fn matched(raft: &Raft, id: u64) -> Option<u64> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let matched = metrics.replication.as_ref()?.get(&id)?.as_ref()?;
    Some(matched.index)
}

/// Members that this one sends a snapshot, or has sent one, and which need the log behind it.
#[derive(Clone, Default)]
pub(crate) struct Receivers(Arc<Mutex<BTreeMap<u64, Receiver>>>);

struct Receiver {
    /// The last entry in the snapshot, at least.
    last: u64,
    arrived: bool,
}

/// A snapshot on its way. Dropped before it [arrived](Self::arrived), its receiver needs nothing.
pub(crate) struct Sending {
    receivers: Receivers,
    to: u64,
}

impl Receivers {
    /// A snapshot up to this entry is being sent to this member.
    pub(crate) fn send(&self, to: u64, last: u64) -> Sending {
        let arrived = false;
        self.0.lock().insert(to, Receiver { last, arrived });
        Sending {
            receivers: self.clone(),
            to,
        }
    }

    /// Up to where the log may go, if it may go up to `point` but for them, and goes up to `at_least` in any case.
    /// `matched` tells up to where a member has the log.
    fn spare(
        &self,
        point: u64,
        at_least: Option<u64>,
        matched: impl Fn(u64) -> Option<u64>,
    ) -> u64 {
        let mut upto = point;
        self.0.lock().retain(|&id, receiver| {
            if receiver.arrived {
                receiver.last = receiver.last.max(matched(id).unwrap_or(0));
            }
            let caught_up = receiver.arrived && receiver.last >= point;
            let is_too_late = at_least > Some(receiver.last);
            if is_too_late {
                tracing::warn!(
                    to = format_args!("{id:x}"),
                    "a member is too slow to catch up from a snapshot; truncating the log anyway, \
                     so it will need another snapshot"
                );
            }
            let needs = !caught_up && !is_too_late;
            if needs {
                upto = upto.min(receiver.last);
            }
            needs
        });
        upto
    }
}

impl Sending {
    /// It arrived: the receiver goes on from the log.
    pub(crate) fn arrived(self) {
        if let Some(receiver) = self.receivers.0.lock().get_mut(&self.to) {
            receiver.arrived = true;
        }
    }
}

impl Drop for Sending {
    fn drop(&mut self) {
        let mut receivers = self.receivers.0.lock();
        if receivers.get(&self.to).is_some_and(|one| !one.arrived) {
            receivers.remove(&self.to);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_waits_for_a_receiver_until_it_has_caught_up() {
        let receivers = Receivers::default();
        let spare = |point, matched| receivers.spare(point, None, |_| matched);
        assert_eq!(spare(100, None), 100);
        let sending = receivers.send(7, 40);
        assert_eq!(spare(100, None), 40);
        assert_eq!(spare(30, None), 30);
        sending.arrived();
        assert_eq!(spare(100, None), 40);
        assert_eq!(spare(110, Some(80)), 80);
        assert_eq!(spare(120, Some(125)), 120);
        // From here on it is as any other.
        assert_eq!(spare(200, Some(130)), 200);
    }

    #[test]
    fn it_does_not_wait_for_one_that_is_lost_or_takes_too_long() {
        let receivers = Receivers::default();
        drop(receivers.send(7, 40));
        assert_eq!(receivers.spare(100, None, |_| None), 100);
        receivers.send(8, 50).arrived();
        assert_eq!(receivers.spare(100, Some(50), |_| None), 50);
        assert_eq!(receivers.spare(100, Some(51), |_| None), 100);
        assert_eq!(receivers.spare(90, Some(10), |_| None), 90);
    }
}
