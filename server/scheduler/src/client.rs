//! One thread's scheduler, and a connection's place in it.

use std::net::IpAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, OnceLock};
use std::task::Waker;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::Yielder;
use crate::rounds::{Lane, Queue, Rounds, Sender};

/// The length of a turn. A light sender's request waits for one or two; between two, the thread polls its sockets.
pub(crate) const TURN: Duration = Duration::from_micros(100);
const LAG_INTERVAL: Duration = Duration::from_millis(500);
/// A thread whose timer is this late has fallen behind.
const MAX_LAG: Duration = Duration::from_millis(250);
/// The number of intervals for which the thread then counts as behind.
const LAG_INTERVALS: u32 = 20;

/// The scheduler of one single-threaded runtime.
#[derive(Clone)]
pub struct Scheduler(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    /// Whether time is measured and tasks are parked.
    is_active: AtomicBool,
    has_parked: Notify,
    /// The number of [`Handoff`]s.
    handoffs: AtomicUsize,
}

#[derive(Default)]
struct State {
    rounds: Rounds<Arc<Ticket>>,
    turn: Option<Turn>,
    turns: u64,
    is_behind: bool,
}

#[derive(Clone, Copy)]
pub(crate) struct Turn {
    number: u64,
    queue: Queue,
    /// Set when its first task runs.
    end: Option<Instant>,
}

/// A task's place in a queue.
pub(crate) struct Ticket {
    waker: Waker,
    /// `IDLE`, `PARKED`, or the number of the turn for which it was released.
    state: AtomicU64,
}

const IDLE: u64 = 0;
const PARKED: u64 = u64::MAX;

impl Ticket {
    fn release(&self, turn: u64) {
        self.state.store(turn, Relaxed);
        self.waker.wake_by_ref();
    }
}

/// A task's permission to be polled once.
pub(crate) struct Poll {
    began: Instant,
    /// When it should yield.
    pub(crate) deadline: Instant,
    /// `None` if its sender is light.
    pub(crate) turn: Option<u64>,
}

impl Scheduler {
    /// Spawns the scheduler's tasks on the current runtime.
    #[must_use]
    pub fn start() -> Self {
        let scheduler = Self(Arc::default());
        tokio::spawn(scheduler.clone().give_turns());
        tokio::spawn(scheduler.clone().measure_lag());
        scheduler
    }

    /// Adds a connection from this address.
    #[must_use]
    pub fn connect(&self, address: IpAddr) -> Client {
        let share = self.change(|it| it.rounds.join(Sender::Address(address), Instant::now()));
        Client(Arc::new(Connection {
            scheduler: self.clone(),
            address,
            share: AtomicUsize::new(share),
            user: OnceLock::new(),
            has_other_users: AtomicBool::new(false),
        }))
    }

    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.0.state.lock();
        let result = change(&mut state);
        let is_active = state.is_behind || state.rounds.senders() > 1;
        self.0.is_active.store(is_active, Relaxed);
        result
    }

    /// Releases the first task of each turn. A task that ends before its turn does releases the next.
    async fn give_turns(self) {
        let mut yielder = Yielder::default();
        loop {
            let has_begun = self.change(|state| {
                let next = state.rounds.next_turn();
                state.turns += 1;
                state.turn = next.map(|(queue, ticket)| {
                    ticket.release(state.turns);
                    Turn {
                        number: state.turns,
                        queue,
                        end: None,
                    }
                });
                state.turn.is_some()
            });
            if has_begun {
                if self.has_handoffs() {
                    yielder.step();
                }
                // tokio resumes this after it has run the other ready tasks, or 61 of them, and polled the sockets.
                tokio::task::yield_now().await;
            } else {
                self.0.has_parked.notified().await;
            }
        }
    }

    pub(crate) fn has_handoffs(&self) -> bool {
        self.0.handoffs.load(Relaxed) > 0
    }

    async fn measure_lag(self) {
        let mut intervals_left = 0_u32;
        loop {
            let due = tokio::time::Instant::now() + LAG_INTERVAL;
            tokio::time::sleep_until(due).await;
            intervals_left = match due.elapsed() > MAX_LAG {
                true => LAG_INTERVALS,
                false => intervals_left.saturating_sub(1),
            };
            self.change(|state| state.is_behind = intervals_left > 0);
        }
    }
}

/// A light sender's request that waits for other threads. While there is one, they get the core between turns.
pub struct Handoff(Scheduler);

impl Drop for Handoff {
    fn drop(&mut self) {
        self.0.0.handoffs.fetch_sub(1, Relaxed);
    }
}

/// One connection; cheap to clone.
#[derive(Clone)]
pub struct Client(Arc<Connection>);

/// Only the scheduler's thread changes it.
struct Connection {
    scheduler: Scheduler,
    address: IpAddr,
    share: AtomicUsize,
    /// The first user whose request the connection has carried.
    user: OnceLock<Box<str>>,
    has_other_users: AtomicBool,
}

impl Drop for Connection {
    fn drop(&mut self) {
        let share = *self.share.get_mut();
        self.scheduler.change(|state| state.rounds.leave(share));
    }
}

impl Client {
    /// Whose requests it has carried so far.
    #[must_use]
    pub fn sender(&self) -> Sender {
        self.with(|state, share| state.rounds.sender(share).clone())
    }

    /// Records that it carries a request of this user.
    pub fn identified(&self, user: &str, is_root: impl FnOnce() -> bool) {
        let connection = &*self.0;
        let sender = match connection.user.get() {
            Some(first) if **first == *user => return,
            Some(_) if connection.has_other_users.swap(true, Relaxed) => return,
            Some(_) => Sender::Address(connection.address),
            None => {
                connection.user.get_or_init(|| user.into());
                Sender::User(user.into(), is_root())
            }
        };
        connection.scheduler.change(|state| {
            let share = state.rounds.join(sender, Instant::now());
            state.rounds.leave(connection.share.swap(share, Relaxed));
        });
    }

    pub(crate) fn is_scheduled(&self) -> bool {
        self.0.scheduler.0.is_active.load(Relaxed)
    }

    /// Never for root, nor for a proxy's connection: its quiet users would pay for the others.
    pub(crate) fn is_overloaded(&self) -> bool {
        !self.0.has_other_users.load(Relaxed)
            && self.with(|state, share| {
                state.rounds.is_overloaded(share)
                    && !matches!(state.rounds.sender(share), Sender::User(_, true))
            })
    }

    pub(crate) fn hand_off(&self) -> Handoff {
        let scheduler = self.0.scheduler.clone();
        scheduler.0.handoffs.fetch_add(1, Relaxed);
        Handoff(scheduler)
    }

    pub(crate) fn blocking(&self) -> Arc<tokio::sync::Semaphore> {
        self.with(|state, share| state.rounds.blocking(share))
    }

    /// `None` if the task is parked. `ticket` is the task's own, and `waker` the same each time.
    pub(crate) fn begin_poll(
        &self,
        lane: Lane,
        ticket: &mut Option<Arc<Ticket>>,
        waker: &Waker,
    ) -> Option<Poll> {
        let released_for = ticket.as_ref().map_or(IDLE, |it| it.state.load(Relaxed));
        if released_for == PARKED {
            return None;
        }
        let began = Instant::now();
        let mut poll = Poll {
            began,
            deadline: began + TURN,
            turn: None,
        };
        self.with(|state, share| {
            if let Some(ticket) = ticket.as_ref().filter(|_| released_for != IDLE) {
                ticket.state.store(IDLE, Relaxed);
                poll.turn = Some(released_for);
                if let Some(turn) = state.turn.as_mut().filter(|it| it.number == released_for) {
                    poll.deadline = *turn.end.get_or_insert(poll.deadline);
                }
            } else if state.rounds.must_park((share, lane), began) {
                let ticket = ticket.get_or_insert_with(|| {
                    let (waker, state) = (waker.clone(), AtomicU64::new(IDLE));
                    Arc::new(Ticket { waker, state })
                });
                ticket.state.store(PARKED, Relaxed);
                state.rounds.park((share, lane), Arc::clone(ticket));
                if state.turn.is_none() {
                    self.0.scheduler.0.has_parked.notify_one();
                }
                return None;
            }
            Some(poll)
        })
    }

    pub(crate) fn end_poll(&self, poll: &Poll) {
        let now = Instant::now();
        self.with(|state, share| {
            state.rounds.charge(share, poll.began, now);
            let goes_on = |it: &Turn| Some(it.number) == poll.turn && now < poll.deadline;
            if let Some(turn) = state.turn.filter(goes_on)
                && let Some(next) = state.rounds.next_of(turn.queue)
            {
                next.release(turn.number);
            }
        });
    }

    fn with<T>(&self, work: impl FnOnce(&mut State, usize) -> T) -> T {
        let mut state = self.0.scheduler.0.state.lock();
        work(&mut state, self.0.share.load(Relaxed))
    }
}
