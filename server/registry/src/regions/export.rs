//! The home cluster's side of one stream: the exported services of the slots that another region's member has requested.
//!
//! As for any subscriber, nothing is queued but the names of the services that have changed.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, RwLock};
use prost::Message as _;
use quorate_proto::v1;
use quorate_proto::v1::export_update::Body;
use quorate_types::origin::{self, ORIGIN_METADATA};
use quorate_types::{RemovalReason, SLOTS, ServiceKey};
use tokio::sync::Notify;

use crate::Registry;
use crate::overrides::Rules;
use crate::plane::Plane;
use crate::service::Service;
use crate::view::Position;

/// A response ends with the service that takes it beyond this size.
const FULL_BYTES: usize = 256 << 10;
/// Maximum number of services read for one response, including unchanged ones.
const MAX_READS: usize = 1_024;
/// At every so many pings, all services are compared with what was sent. That finds the changes that wake nobody.
const PINGS_PER_SCAN: u64 = 5;

/// The open streams of this node.
#[derive(Default)]
pub(crate) struct Exports {
    is_used: AtomicBool,
    inboxes: RwLock<Vec<Arc<Inbox>>>,
}

/// The changes that one stream has yet to read.
struct Inbox {
    region: String,
    is_exported: Box<dyn Fn(&ServiceKey) -> bool + Send + Sync>,
    changed: Mutex<HashSet<Arc<ServiceKey>>>,
    wake: Notify,
}

impl Exports {
    pub(crate) fn note_change(&self, key: &Arc<ServiceKey>) {
        if !self.is_used.load(Ordering::Acquire) {
            return;
        }
        for inbox in self.inboxes.read().iter() {
            if (inbox.is_exported)(key) && inbox.changed.lock().insert(Arc::clone(key)) {
                inbox.wake.notify_one();
            }
        }
    }

    pub(super) fn regions(&self) -> Vec<String> {
        let inboxes = self.inboxes.read();
        inboxes.iter().map(|inbox| inbox.region.clone()).collect()
    }
}

enum Work {
    Begin(u16),
    Read(Arc<ServiceKey>),
    Synced(u16),
    Heartbeat(u64),
}

/// One stream. Dropping it ends the stream.
pub struct Export {
    plane: Arc<Plane>,
    inbox: Arc<Inbox>,
    /// For each requested slot, the position up to which each of its services was sent.
    slots: HashMap<u16, HashMap<Arc<ServiceKey>, Position>>,
    /// The slots to begin, and a ping. They wait until `work` is empty, which bounds that.
    requested: (Vec<u16>, Option<u64>),
    work: VecDeque<Work>,
    pings: u64,
}

impl Registry {
    /// Opens a stream for a member of another region.
    pub fn export(
        &self,
        region: &str,
        is_exported: impl Fn(&ServiceKey) -> bool + Send + Sync + 'static,
    ) -> Export {
        let inbox = Arc::new(Inbox {
            region: region.to_owned(),
            is_exported: Box::new(is_exported),
            changed: Mutex::default(),
            wake: Notify::new(),
        });
        let exports = &self.plane.regions.exports;
        exports.inboxes.write().push(Arc::clone(&inbox));
        exports.is_used.store(true, Ordering::Release);
        Export {
            plane: Arc::clone(&self.plane),
            inbox,
            slots: HashMap::new(),
            requested: Default::default(),
            work: VecDeque::new(),
            pings: 0,
        }
    }
}

impl Export {
    /// Takes a request of the other member.
    pub fn take(&mut self, request: &v1::ExportRequest) {
        let numbers = |list: &[u32]| {
            let valid = list.iter().filter(|number| **number < SLOTS.into());
            Vec::from_iter(valid.map(|number| *number as u16))
        };
        let (requested, ping) = &mut self.requested;
        for number in numbers(&request.unsubscribe) {
            self.slots.remove(&number);
            requested.retain(|other| *other != number);
        }
        requested.extend(numbers(&request.subscribe));
        requested.sort_unstable();
        requested.dedup();
        *ping = request.ping.or(*ping);
    }

    /// Resolves when [`next_response`](Self::next_response) may have something.
    pub async fn changed(&self) {
        self.inbox.wake.notified().await;
    }

    /// The next response, which may be empty; `None` when there is nothing left to do. Heartbeats lack their addresses.
    pub fn next_response(&mut self) -> Option<v1::ExportResponse> {
        if self.work.is_empty() {
            self.plan()?;
        }
        let (mut updates, mut bytes) = (Vec::new(), 0);
        for _ in 0..MAX_READS {
            let Some(work) = self.work.pop_front() else {
                break;
            };
            let body = match work {
                Work::Begin(number) => Some(self.begin(number)),
                Work::Read(key) => self.read(key),
                Work::Synced(number) => {
                    (self.slots.contains_key(&number)).then_some(Body::Synced(number.into()))
                }
                Work::Heartbeat(ping) => Some(Body::Heartbeat(self.heartbeat(ping))),
            };
            let update = v1::ExportUpdate { body };
            bytes += update.encoded_len();
            updates.extend(update.body.is_some().then_some(update));
            if bytes >= FULL_BYTES {
                break;
            }
        }
        Some(v1::ExportResponse { updates })
    }

    /// Fills the empty queue; `None` if there is no work.
    fn plan(&mut self) -> Option<()> {
        let (slots, ping) = std::mem::take(&mut self.requested);
        self.pings += u64::from(ping.is_some());
        let mut changed = std::mem::take(&mut *self.inbox.changed.lock());
        if ping.is_some() && self.pings.is_multiple_of(PINGS_PER_SCAN) {
            for (number, sent) in &self.slots {
                let slot = self.plane.slots.lock_number(*number);
                let order = |key| sent.get(key).map(|position: &Position| position.revision);
                let moved = slot
                    .services()
                    .filter(|it| order(it.key()) != Some(it.order()));
                let moved = moved.map(Service::key);
                let gone = sent.keys().filter(|key| slot.get(key).is_none());
                let exported = moved.filter(|key| (self.inbox.is_exported)(key));
                changed.extend(exported.chain(gone).cloned());
            }
        }
        self.work.extend(changed.into_iter().map(Work::Read));
        self.work.extend(slots.into_iter().map(Work::Begin));
        self.work.extend(ping.map(Work::Heartbeat));
        (!self.work.is_empty()).then_some(())
    }

    fn begin(&mut self, number: u16) -> Body {
        let slot = self.plane.slots.lock_number(number);
        if !slot.is_whole() {
            self.slots.remove(&number);
            return Body::Ended(number.into());
        }
        self.slots.insert(number, HashMap::new());
        self.work.push_front(Work::Synced(number));
        for key in slot.services().map(Service::key) {
            if (self.inbox.is_exported)(key) {
                self.work.push_front(Work::Read(Arc::clone(key)));
            }
        }
        Body::Begun(number.into())
    }

    /// The changes of one service: its own instances, after overrides.
    fn read(&mut self, key: Arc<ServiceKey>) -> Option<Body> {
        let number = key.slot().number();
        let sent = self.slots.get_mut(&number)?;
        let slot = self.plane.slots.lock(&key);
        // What it has forgotten with the slot is not gone.
        if !slot.is_whole() {
            self.slots.remove(&number);
            return Some(Body::Ended(number.into()));
        }
        let mut update = v1::ExportedService {
            service: Some((&*key).into()),
            is_snapshot: true,
            ..Default::default()
        };
        let Some(service) = slot.get(&key) else {
            return sent.remove(&key).map(|_| Body::Service(update));
        };
        let position = service.position(self.plane.options.epoch);
        let known = sent.insert(Arc::clone(&key), position);
        if known == Some(position) {
            return None;
        }
        let from = service.delta_from(known, position.epoch);
        let (records, tombstones) = service.since(from);
        let overrides = Arc::clone(&slot.overrides);
        drop(slot);

        let rules = Rules::of(&overrides, &key);
        update.is_snapshot = from.is_none();
        let own = tombstones
            .iter()
            .filter(|it| origin::region_in_id(it.id.as_bytes()).is_none());
        update.removed.extend(own.map(v1::Removal::from));
        for record in records.iter().filter(|it| it.region().is_none()) {
            match rules.show(record) {
                Some(shown) if record.label(ORIGIN_METADATA).is_none() => {
                    update.instances.push(shown.to_wire());
                }
                _ => update.removed.push(v1::Removal {
                    id: String::from_utf8_lossy(record.id()).into_owned(),
                    reason: v1::RemovalReason::from(RemovalReason::Operator).into(),
                    ..Default::default()
                }),
            }
        }
        let is_empty = update.instances.is_empty() && update.removed.is_empty();
        let replaces = update.is_snapshot && known.is_some();
        (!is_empty || replaces).then_some(Body::Service(update))
    }

    fn heartbeat(&self, ping: u64) -> v1::ExportHeartbeat {
        let (plane, me) = (&self.plane, self.plane.options.member_id);
        let (routes, whole) = (plane.nodes.routes(), plane.slots.whole());
        let others = plane.nodes.others().into_iter();
        let reached = others
            .filter(|(_, other)| other.answers())
            .map(|(id, _)| id);
        let reached = Vec::from_iter(reached.chain([me]));
        let level = |number: u16| match whole[usize::from(number / 8)] >> (number % 8) & 1 {
            0 => 0,
            _ => 1 + u8::from(routes.are_majority(number, &reached)),
        };
        v1::ExportHeartbeat {
            ping,
            slots: (0..SLOTS).map(level).collect(),
            is_drained: plane.regions.drained() > 0,
            ..Default::default()
        }
    }
}

impl Drop for Export {
    fn drop(&mut self) {
        let mut inboxes = self.plane.regions.exports.inboxes.write();
        inboxes.retain(|inbox| !Arc::ptr_eq(inbox, &self.inbox));
    }
}
