//! The time that each sender has used, and the round in which the parked tasks of the heavy ones run.

use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use slab::Slab;
use tokio::sync::Semaphore;

/// A sender is heavy while it has used more than one part in so many of the thread's time.
const LIGHT_PART: u32 = 8;
/// The time that it may use at once beyond that.
const BURST: Duration = Duration::from_micros(500);
/// A sender is light again at most this long after its last task has run.
const MAX_DEBT: Duration = Duration::from_millis(250);
/// A sender is overloaded if the thread has worked for this long while one of its tasks has waited.
const MAX_WAIT: Duration = Duration::from_secs(1);
/// A longer poll counts as this long, so that a stall of the process overloads nobody.
const MAX_CHARGE: Duration = Duration::from_millis(50);
/// Half of the threads that each serving thread has for long work.
const BLOCKING_THREADS: usize = 2;

/// Whose requests a connection carries.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Sender {
    /// The only user that it has carried requests of, and whether that is root.
    User(Arc<str>, bool),
    /// The client's address, for a connection that has carried requests of no user or of several.
    Address(IpAddr),
}

/// A sender's two queues. Each has its own turn in a round, so a backlog of calls delays no heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// Connections, and the streams that carry heartbeats and lease renewals.
    Streams,
    /// All other requests.
    Calls,
}

/// One lane of one sender.
pub(crate) type Queue = (usize, Lane);

/// `T` is a parked task. A sender is known by the number that [`join`](Self::join) returns.
pub(crate) struct Rounds<T> {
    shares: Slab<Share<T>>,
    by_sender: HashMap<Sender, usize>,
    /// Each queue at most once, and every queue that has tasks.
    round: VecDeque<Queue>,
    /// The time that all senders have used.
    used: Duration,
}

struct Share<T> {
    sender: Sender,
    clients: usize,
    used: Duration,
    /// When the time that it has used will be no more than its part.
    paid_until: Instant,
    lanes: [VecDeque<Parked<T>>; 2],
    is_in_round: [bool; 2],
    blocking: Arc<Semaphore>,
}

/// A parked task, with the time that had been used when it was parked: by all, and by the other senders.
struct Parked<T> {
    task: T,
    used: Duration,
    used_by_others: Duration,
}

impl<T> Default for Rounds<T> {
    fn default() -> Self {
        Self {
            shares: Slab::new(),
            by_sender: HashMap::new(),
            round: VecDeque::new(),
            used: Duration::ZERO,
        }
    }
}

impl<T> Rounds<T> {
    pub(crate) fn senders(&self) -> usize {
        self.shares.len()
    }

    pub(crate) fn sender(&self, share: usize) -> &Sender {
        &self.shares[share].sender
    }

    pub(crate) fn blocking(&self, share: usize) -> Arc<Semaphore> {
        Arc::clone(&self.shares[share].blocking)
    }

    /// Adds a connection.
    pub(crate) fn join(&mut self, sender: Sender, now: Instant) -> usize {
        let share = *self.by_sender.entry(sender).or_insert_with_key(|sender| {
            self.shares.insert(Share {
                sender: sender.clone(),
                clients: 0,
                used: Duration::ZERO,
                paid_until: now,
                lanes: Default::default(),
                is_in_round: [false; 2],
                blocking: Arc::new(Semaphore::new(BLOCKING_THREADS)),
            })
        });
        self.shares[share].clients += 1;
        share
    }

    pub(crate) fn leave(&mut self, share: usize) {
        self.shares[share].clients -= 1;
        self.remove_if_unused(share);
    }

    fn remove_if_unused(&mut self, share: usize) {
        if self.shares[share].clients == 0 && self.shares[share].is_in_round == [false; 2] {
            self.by_sender.remove(&self.shares.remove(share).sender);
        }
    }

    pub(crate) fn charge(&mut self, share: usize, began: Instant, now: Instant) {
        let (share, time) = (&mut self.shares[share], (now - began).min(MAX_CHARGE));
        share.paid_until = (share.paid_until.max(began) + time * LIGHT_PART).min(now + MAX_DEBT);
        share.used += time;
        self.used += time;
    }

    /// Whether a task of this queue must wait for its turn.
    pub(crate) fn must_park(&self, (share, lane): Queue, now: Instant) -> bool {
        let share = &self.shares[share];
        share.paid_until > now + BURST * LIGHT_PART || !share.lanes[lane as usize].is_empty()
    }

    pub(crate) fn park(&mut self, queue: Queue, task: T) {
        let (share, lane) = (&mut self.shares[queue.0], queue.1 as usize);
        share.lanes[lane].push_back(Parked {
            task,
            used: self.used,
            used_by_others: self.used - share.used,
        });
        if !std::mem::replace(&mut share.is_in_round[lane], true) {
            self.round.push_back(queue);
        }
    }

    /// The queue whose turn is next, and its oldest task.
    pub(crate) fn next_turn(&mut self) -> Option<(Queue, T)> {
        loop {
            let queue = self.round.pop_front()?;
            if let Some(task) = self.next_of(queue) {
                self.round.push_back(queue);
                return Some((queue, task));
            }
            self.shares[queue.0].is_in_round[queue.1 as usize] = false;
            self.remove_if_unused(queue.0);
        }
    }

    /// The oldest task of the queue whose turn it is.
    pub(crate) fn next_of(&mut self, (share, lane): Queue) -> Option<T> {
        let parked = self.shares[share].lanes[lane as usize].pop_front()?;
        Some(parked.task)
    }

    /// Whether a sender's tasks wait too long. One that has the thread to itself is only slowed down.
    pub(crate) fn is_overloaded(&self, share: usize) -> bool {
        let share = &self.shares[share];
        let mut oldest = share.lanes.iter().filter_map(VecDeque::front);
        oldest
            .any(|it| self.used - it.used > MAX_WAIT && self.used - share.used > it.used_by_others)
    }
}
