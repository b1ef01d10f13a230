//! Closes the connections that hold room in the budget and do not read.
//!
//! A slow reader is left alone while the pools have room: not reading is how a client slows a watch down. So is one
//! whose sender holds less than the others do on average.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::{Account, Budget};

/// Two of these are shorter than the time after which an SDK gives up a silent session.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// A reader is slow if, at its rate, its backlog takes more than this many intervals.
const DRAIN_INTERVALS: u64 = 30;
/// A connection that receives nothing of a large read for this many intervals is closed even if there is room.
const STALL_INTERVALS: u32 = 15;

/// A connection as the previous check saw it.
#[derive(Default)]
pub(super) struct Reader {
    account: Weak<Account>,
    sent: u64,
    backlog: u64,
    stalled_intervals: u32,
}

impl Reader {
    pub(super) fn new(account: &Arc<Account>) -> Self {
        Self {
            account: Arc::downgrade(account),
            ..Self::default()
        }
    }
}

impl Budget {
    /// Runs for the life of the server.
    pub async fn close_slow_readers(self: Arc<Self>) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let closed = self.check_readers();
            if closed > 0 {
                tracing::warn!(
                    connections = closed,
                    "closed client connections that do not read their responses"
                );
            }
        }
    }

    /// Ends an interval. Returns how many connections it closed.
    pub(super) fn check_readers(&self) -> usize {
        // Waiters take all permits that are left.
        let reads_are_full = self.reads.available_permits() == 0;
        let buffers_are_full = !self.subscriptions.is_open(&self.buffered);
        let [mean_reserved, mean_buffered] = self.shares.lock().means();
        let mut closed = 0;
        self.readers.lock().retain_mut(|reader| {
            let Some(account) = reader.account.upgrade() else {
                return false;
            };
            let sent = account.sent.load(Relaxed);
            let progress = sent - reader.sent;
            let is_slow = progress * DRAIN_INTERVALS < reader.backlog;
            let has_reservations = account.has_reservations();
            reader.stalled_intervals = match progress {
                0 if is_slow && has_reservations => reader.stalled_intervals + 1,
                _ => 0,
            };
            reader.sent = sent;
            reader.backlog = account.queued.load(Relaxed).saturating_sub(sent);

            let delays_others = (reads_are_full
                && has_reservations
                && account.share().reserved.load(Relaxed) >= mean_reserved)
                || (buffers_are_full
                    && account.exceeds_allowance()
                    && account.share().buffered.load(Relaxed) >= mean_buffered);
            let closes = (is_slow && delays_others) || reader.stalled_intervals >= STALL_INTERVALS;
            if closes {
                account.close();
                closed += 1;
            }
            !closes
        });
        closed
    }
}
