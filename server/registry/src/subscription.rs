//! Who wants to know of a service, and the mailbox that wakes them.
//!
//! A push is never queued. A change only marks the subscription and wakes its mailbox; what to
//! send is worked out when the receiver is ready to send it, from the version it was sent last.
//! So a slow receiver costs one flag per service, and always gets the newest.

use crate::holders::Charge;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use parking_lot::Mutex;
use prost::bytes::Bytes;
use quorate_proto::v1;
use quorate_types::{Error, ServiceKey};
use tokio::sync::Notify;

use crate::service::Reading;
use crate::session::SessionEnd;

/// The subscribers of a service that has news.
pub(crate) struct Wake {
    pub(crate) subscribers: Arc<Vec<Arc<Subscription>>>,
    /// The time of the oldest change of an instance in the news, in microseconds of this process.
    pub(crate) changed_at: Option<u64>,
}

impl From<Arc<Vec<Arc<Subscription>>>> for Wake {
    fn from(subscribers: Arc<Vec<Arc<Subscription>>>) -> Self {
        Self {
            subscribers,
            changed_at: None,
        }
    }
}

/// One receiver's interest in one service.
#[derive(Debug)]
pub(crate) struct Subscription {
    pub(crate) key: Arc<ServiceKey>,
    mailbox: Arc<Mailbox>,
    /// Whether the mailbox has it among the changed ones.
    queued: AtomicBool,
    /// The earliest [`Wake::changed_at`] since it was last sent anything, or `u64::MAX`.
    changed_at: AtomicU64,
    /// Cleared by unsubscribing: nothing is sent any more.
    active: AtomicBool,
    /// A front end sends the whole service to an unknown number of clients at each push.
    pub(crate) is_feed: AtomicBool,
    /// Its index among the service's subscribers. Used only under the slot's lock.
    pub(crate) index: AtomicUsize,
    /// Locked before a slot.
    pub(crate) reading: Mutex<Reading>,
    _charge: Charge,
}

/// What waits for one receiver: a session's connection, or a watch.
#[derive(Debug, Default)]
pub(crate) struct Mailbox {
    state: Mutex<Waiting>,
    /// There is something to take. One receiver waits.
    wake: Notify,
    /// Something was taken, or it has ended. One sender waits.
    taken: Notify,
}

#[derive(Debug, Default)]
struct Waiting {
    events: VecDeque<v1::SessionEvent>,
    /// A heartbeat to be answered, with the interval to tell if it is news.
    heartbeat_ack: Option<u32>,
    /// Whether `events` holds a service's first policy, which no view may overtake.
    has_first_policy: bool,
    notices: BTreeMap<Arc<ServiceKey>, Notices>,
    changed: VecDeque<Arc<Subscription>>,
    /// Subscriptions that ended while in `changed`, since it was last purged.
    inactive: usize,
    ended: Option<SessionEnd>,
}

/// A kind of event about a service that makes an earlier one of its kind obsolete.
#[derive(Clone, Copy)]
pub(crate) enum Notice {
    Policy,
    Ejections,
    Quotas,
}

/// The newest unsent event of each kind of [`Notice`], encoded. Receivers share the bytes.
pub(crate) type Notices = [Option<Bytes>; 3];

/// What [`Mailbox::take`] found.
pub(crate) enum Taken {
    /// These events.
    Events(Vec<v1::SessionEvent>),
    /// Nothing will come any more.
    Ended(SessionEnd),
}

// === impl Subscription ===

impl Subscription {
    pub(crate) fn new(
        key: Arc<ServiceKey>,
        mailbox: Arc<Mailbox>,
        reading: Reading,
        charge: Charge,
    ) -> Arc<Self> {
        Arc::new(Self {
            key,
            mailbox,
            queued: AtomicBool::new(false),
            changed_at: AtomicU64::new(u64::MAX),
            active: AtomicBool::new(true),
            is_feed: AtomicBool::new(false),
            index: AtomicUsize::new(0),
            reading: Mutex::new(reading),
            _charge: charge,
        })
    }

    /// Its service may have news. Cheap if it was marked already.
    pub(crate) fn mark(self: &Arc<Self>) {
        if !self.queued.swap(true, Ordering::AcqRel) {
            self.mailbox.push_changed(self.clone());
        }
    }

    /// Notes the time of a change, unless an earlier one is still unsent.
    pub(crate) fn changed_at(&self, micros: u64) {
        self.changed_at.fetch_min(micros, Ordering::Relaxed);
    }

    /// Takes the time of the oldest unsent change.
    pub(crate) fn take_changed_at(&self) -> Option<u64> {
        let micros = self.changed_at.swap(u64::MAX, Ordering::Relaxed);
        (micros != u64::MAX).then_some(micros)
    }

    /// Ends its receiver's connection.
    pub(crate) fn refuse(&self, error: Error) {
        self.mailbox.end(SessionEnd::Refused(error));
    }

    pub(crate) fn is_active(&self) -> bool {
        self.active.load(Ordering::Acquire)
    }

    pub(crate) fn deactivate(&self) {
        self.active.store(false, Ordering::Release);
        if self.queued.load(Ordering::Acquire) {
            self.mailbox.count_inactive();
        }
    }
}

// === impl Mailbox ===

impl Mailbox {
    pub(crate) fn push(&self, events: impl IntoIterator<Item = v1::SessionEvent>) {
        self.add(events);
        self.wake();
    }

    /// Like [`push`](Self::push), for one of many: the last is followed by [`wake`](Self::wake).
    pub(crate) fn add(&self, events: impl IntoIterator<Item = v1::SessionEvent>) {
        let mut state = self.state.lock();
        if state.ended.is_none() {
            state.events.extend(events);
        }
    }

    /// Like [`add`](Self::add), and holds all views back until the event is taken.
    pub(crate) fn add_first_policy(&self, event: v1::SessionEvent) {
        let mut state = self.state.lock();
        if state.ended.is_none() {
            state.events.push_back(event);
            state.has_first_policy = true;
        }
    }

    /// Sends a notice, in the place of an unsent one of its kind.
    pub(crate) fn notify(&self, key: &Arc<ServiceKey>, kind: Notice, encoded: &Bytes) {
        let mut state = self.state.lock();
        if state.ended.is_none() {
            state.notices.entry(key.clone()).or_default()[kind as usize] = Some(encoded.clone());
            drop(state);
            self.wake.notify_one();
        }
    }

    pub(crate) fn forget_notices(&self, key: &ServiceKey) {
        self.state.lock().notices.remove(key);
    }

    pub(crate) fn take_notices(&self) -> Option<(Arc<ServiceKey>, Notices)> {
        let mut state = self.state.lock();
        let first = state.notices.pop_first();
        if state.notices.is_empty() {
            // An emptied map keeps its last node, which is large.
            state.notices = BTreeMap::new();
        }
        first
    }

    pub(crate) fn wake(&self) {
        self.wake.notify_one();
    }

    /// Answers a heartbeat, or tells a new interval; several unsent ones become one.
    pub(crate) fn push_heartbeat_ack(&self, interval_ms: Option<u32>) {
        let mut state = self.state.lock();
        if state.ended.is_none() {
            let ack = state.heartbeat_ack.get_or_insert(0);
            *ack = interval_ms.unwrap_or(*ack);
            drop(state);
            self.wake.notify_one();
        }
    }

    fn push_changed(&self, subscription: Arc<Subscription>) {
        let mut state = self.state.lock();
        if state.ended.is_none() {
            state.changed.push_back(subscription);
            drop(state);
            self.wake.notify_one();
        }
    }

    /// A client that subscribes and unsubscribes without reading must not fill the queue. It is purged when half of it
    /// may be inactive, so each removal takes amortized constant time.
    fn count_inactive(&self) {
        let mut state = self.state.lock();
        state.inactive += 1;
        if state.inactive * 2 > state.changed.len() {
            state.inactive = 0;
            state
                .changed
                .retain(|subscription| subscription.is_active());
        }
    }

    #[cfg(test)]
    pub(crate) fn changed(&self) -> usize {
        self.state.lock().changed.len()
    }

    /// Lets the receiver take what is here, and then learn why it ended. The first reason counts.
    pub(crate) fn end(&self, why: SessionEnd) {
        let mut state = self.state.lock();
        if state.ended.is_none() {
            state.ended = Some(why);
            // They point back here: without this neither would ever be freed.
            state.changed.clear();
            state.notices.clear();
        }
        drop(state);
        self.wake.notify_one();
        self.taken.notify_one();
    }

    pub(crate) fn ended(&self) -> Option<SessionEnd> {
        self.state.lock().ended.clone()
    }

    /// How many events wait.
    pub(crate) fn waiting(&self) -> usize {
        self.state.lock().events.len()
    }

    /// Takes at most `limit` events, and no more once their policies have `policy_bytes`; `None` if there are none
    /// and more may come.
    pub(crate) fn take(&self, limit: usize, policy_bytes: usize) -> Option<Taken> {
        let mut state = self.state.lock();
        let mut bytes = 0;
        let fitting = state.events.iter().take(limit).take_while(|event| {
            let has_room = bytes < policy_bytes;
            if let Some(v1::session_event::Body::Policy(policy)) = &event.body {
                bytes += policy.document.len();
            }
            has_room
        });
        let count = fitting.count();
        let mut events: Vec<_> = state.events.drain(..count).collect();
        if state.events.is_empty() {
            state.events.shrink_to(64);
            state.has_first_policy = false;
            if let Some(heartbeat_interval_ms) = state.heartbeat_ack.take() {
                let ack = v1::SessionHeartbeatAck {
                    heartbeat_interval_ms,
                };
                events.push(v1::SessionEvent {
                    body: Some(v1::session_event::Body::HeartbeatAck(ack)),
                });
            }
        }
        let ended = state.ended.clone();
        let has_changed = !state.changed.is_empty() || !state.notices.is_empty();
        drop(state);
        if !events.is_empty() {
            self.taken.notify_one();
        }
        match ended {
            Some(why) if events.is_empty() => Some(Taken::Ended(why)),
            None if events.is_empty() && !has_changed => None,
            _ => Some(Taken::Events(events)),
        }
    }

    /// Takes one subscription that may have news, in the order they were marked.
    pub(crate) fn take_changed(&self) -> Option<Arc<Subscription>> {
        let mut state = self.state.lock();
        if state.has_first_policy {
            return None;
        }
        let subscription = state.changed.pop_front()?;
        drop(state);
        // Before the service is read: a change that still finds the flag set is seen by reading,
        // since both go through the slot's lock.
        subscription.queued.store(false, Ordering::Release);
        Some(subscription)
    }

    /// Resolves when there may be something to take.
    pub(crate) async fn woken(&self) {
        self.wake.notified().await;
    }

    /// Resolves when something may have been taken.
    pub(crate) async fn drained(&self) {
        self.taken.notified().await;
    }
}
