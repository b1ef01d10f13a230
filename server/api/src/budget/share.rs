//! The room that all connections of one sender take. While a pool is full, those who hold little of it still get some.

use std::collections::HashMap;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Weak};

use quorate_scheduler::Sender;
use quorate_share::Usage;
use tokio::sync::Mutex;

#[derive(Default)]
pub(super) struct Share {
    is_root: bool,
    pub(super) reserved: AtomicUsize,
    /// Bytes buffered beyond each connection's allowance.
    pub(super) buffered: AtomicUsize,
    /// Only the holder of one of these waits in the server's queue, so senders take turns there.
    pub(super) read_queue: Mutex<()>,
    /// The queues of the sender's streams, indexed by `StreamKind`.
    pub(super) stream_queues: [Mutex<()>; 2],
}

impl Share {
    /// Whether the sender may buffer more, in a pool with this `total`.
    pub(super) fn may_buffer(&self, total: usize, limit: usize) -> bool {
        self.usage(total, &self.buffered).admits(1, limit)
    }

    pub(super) fn may_reserve(&self, bytes: usize, total: usize, limit: usize) -> bool {
        self.usage(total, &self.reserved).admits(bytes, limit)
    }

    fn usage(&self, total: usize, held: &AtomicUsize) -> Usage {
        Usage {
            total,
            held: held.load(SeqCst),
            is_root: self.is_root,
        }
    }
}

/// The shares that connections have. `None` stands for those without a scheduler.
#[derive(Default)]
pub(super) struct Shares(HashMap<Option<Sender>, Weak<Share>>);

impl Shares {
    pub(super) fn of(&mut self, sender: Option<Sender>) -> Arc<Share> {
        let is_root = matches!(sender, Some(Sender::User(_, true)));
        let known = self.0.entry(sender).or_default();
        known.upgrade().unwrap_or_else(|| {
            let share = Arc::new(Share {
                is_root,
                ..Share::default()
            });
            *known = Arc::downgrade(&share);
            share
        })
    }

    /// Forgets the senders without a connection. Returns the mean of the bytes that each of the others has reserved, and
    /// has buffered, among those that have any.
    pub(super) fn means(&mut self) -> [usize; 2] {
        let mut sums = [(0, 0); 2];
        self.0.retain(|_, share| {
            let Some(share) = share.upgrade() else {
                return false;
            };
            for ((sum, count), held) in sums.iter_mut().zip([&share.reserved, &share.buffered]) {
                let held = held.load(SeqCst);
                (*sum, *count) = (*sum + held, *count + usize::from(held > 0));
            }
            true
        });
        sums.map(|(sum, count)| sum / count.max(1))
    }
}
