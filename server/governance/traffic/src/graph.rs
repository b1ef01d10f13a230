//! The call graph of the services in a node's slots, and how complete it is.

use crate::pool::{Holder, Names, Pool};
use quorate_share::divide;
use std::collections::{BTreeMap, HashMap};
use std::ops::Bound;

use quorate_proto::v1::{
    ServiceTraffic, TrafficFetch, TrafficFetched, TrafficHistory, TrafficName, TrafficSubscribers,
};
use quorate_types::{SLOTS, ServiceKey};

use crate::history::{Frame, History};
use crate::name::{service_key, traffic_name};
use crate::sums::{MAX_SERIES, MAX_SERVICES, Sums};
use crate::timing::Timing;

/// Maximum size of the history of one service, and of all.
const MAX_SERVICE_BYTES: usize = 16 << 20;
const MAX_BYTES: usize = 256 << 20;
/// A response takes no further service once its frames have this size.
pub(crate) const PAGE_BYTES: usize = 4 << 20;
/// In place of a time or a duration: the slot is not kept.
pub(crate) const NOT_KEPT: u64 = u64::MAX;

pub(crate) struct Graph {
    timing: Timing,
    /// The start of the open frame. Everything before it is history.
    pub(crate) closed: u64,
    services: BTreeMap<ServiceKey, Service>,
    /// The slots by number; `None` for one that this node does not keep.
    slots: Vec<Option<Slot>>,
    pub(crate) names: Names,
    service_pool: Pool<MAX_SERVICES>,
    series_pool: Pool<MAX_SERIES>,
    pub(crate) bytes: usize,
}

#[derive(Default)]
pub(crate) struct Service {
    holder: Holder,
    open: Sums,
    pub(crate) history: History,
    /// Each session node's subscribers by caller, with the time at which it listed them.
    subscribers: HashMap<u64, (u64, Vec<Subscribers>)>,
}

/// A caller, and its sessions.
pub(crate) type Subscribers = (Option<TrafficName>, u32);

impl Service {
    pub(crate) fn subscribers(&self) -> impl Iterator<Item = &Subscribers> {
        self.subscribers.values().flat_map(|(_, callers)| callers)
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Slot {
    pub(crate) taken: u64,
    /// No batch has been missed since then.
    pub(crate) complete_since: u64,
    /// Another replica may have what is missing.
    wants_history: bool,
}

impl Graph {
    pub(crate) fn new(timing: Timing, now: u64) -> Self {
        Self {
            timing,
            closed: timing.floor(now),
            services: BTreeMap::new(),
            slots: vec![None; usize::from(SLOTS)],
            names: Names::default(),
            service_pool: Pool::default(),
            series_pool: Pool::default(),
            bytes: 0,
        }
    }

    pub(crate) fn slot(&self, number: u32) -> Option<Slot> {
        self.slots.get(number as usize).copied().flatten()
    }

    pub(crate) fn slot_of(&self, key: &ServiceKey) -> Option<Slot> {
        self.slots[index(key)]
    }

    /// Takes on the slots that `is_kept`, and forgets the others.
    pub(crate) fn keep(&mut self, now: u64, is_kept: impl Fn(u16) -> bool) {
        let taken = Slot {
            taken: now,
            // Session nodes may learn of it a tick later.
            complete_since: self.timing.next(now + self.timing.tick),
            wants_history: true,
        };
        let mut has_lost = false;
        for (number, slot) in (0..).zip(&mut self.slots) {
            if is_kept(number) {
                slot.get_or_insert(taken);
            } else {
                has_lost |= slot.take().is_some();
            }
        }
        if has_lost {
            let slots = &self.slots;
            self.services.retain(|key, _| slots[index(key)].is_some());
        }
    }

    /// Notes that a batch was lost, of which any slot may have been a part.
    pub(crate) fn missed(&mut self, now: u64) {
        for slot in self.slots.iter_mut().flatten() {
            slot.complete_since = slot.complete_since.max(self.timing.next(now));
            slot.wants_history = true;
        }
    }

    /// A service to write to; `None` if its slot is not kept, or there are too many.
    fn service(&mut self, now: u64, name: Option<&TrafficName>) -> Option<&mut Service> {
        let key = service_key(name)?;
        let slot = self.slots[index(&key)].as_mut()?;
        let mut holder = Holder::default();
        if !self.services.contains_key(&key) {
            holder = self.names.holder(&key);
            if !self.service_pool.take(holder, 1) {
                if holder != Holder::READERS {
                    slot.complete_since = slot.complete_since.max(self.timing.next(now));
                }
                return None;
            }
        }
        let new = || Service {
            holder,
            ..Service::default()
        };
        Some(self.services.entry(key).or_insert_with(new))
    }

    pub(crate) fn add(&mut self, now: u64, traffic: ServiceTraffic) {
        let mut pool = std::mem::take(&mut self.series_pool);
        if let Some(service) = self.service(now, traffic.service.as_ref()) {
            service.open.add_for(service.holder, traffic, &mut pool);
        }
        self.series_pool = pool;
    }

    /// Replaces a node's subscribers of the services that it lists.
    pub(crate) fn subscribe(&mut self, now: u64, node: u64, all: Vec<TrafficSubscribers>) {
        let mut by_service: HashMap<_, Vec<_>> = HashMap::new();
        for one in all {
            let callers = by_service.entry(one.service).or_default();
            callers.push((one.caller, one.sessions));
        }
        for (name, callers) in by_service {
            if let Some(service) = self.service(now, name.as_ref()) {
                service.subscribers.insert(node, (now, callers));
            }
        }
    }

    /// Closes the open frame if its interval has ended.
    pub(crate) fn close(&mut self, now: u64) {
        let (from, to, timing) = (self.closed, self.timing.floor(now), self.timing);
        if to <= from {
            return;
        }
        self.closed = to;
        let ttl = (2 * timing.interval).max(2_000);
        self.services.retain(|key, service| {
            if service.holder == Holder::READERS {
                service.holder = self.names.holder(key);
            }
            service.history.push(from, to, &service.open.take());
            service.history.compact(to, timing);
            service.subscribers.retain(|_, (seen, _)| now < *seen + ttl);
            !service.history.frames.is_empty() || !service.subscribers.is_empty()
        });
        let services = || self.services.values();
        self.service_pool = services().map(|one| (one.holder, 1)).collect();
        self.series_pool = services()
            .map(|one| (one.holder, one.open.series()))
            .collect();
        self.trim(MAX_BYTES);
    }

    /// Shortens the largest histories of the largest holders first, so that nobody can cost the others theirs.
    pub(crate) fn trim(&mut self, max_bytes: usize) {
        let mut by_holder: HashMap<_, (Vec<_>, Vec<usize>)> = HashMap::new();
        for (key, service) in &mut self.services {
            let (services, sizes) = by_holder.entry(service.holder).or_default();
            sizes.push(service.history.bytes().min(MAX_SERVICE_BYTES));
            services.push((key, service));
        }
        let holdings = Vec::from_iter(by_holder.into_values());
        let totals: Vec<usize> = holdings
            .iter()
            .map(|(_, sizes)| sizes.iter().sum())
            .collect();
        self.bytes = 0;
        for ((services, sizes), share) in holdings.into_iter().zip(divide(max_bytes, &totals)) {
            for ((key, service), bytes) in services.into_iter().zip(divide(share, &sizes)) {
                if let Some(end) = service.history.trim(bytes)
                    && service.holder != Holder::READERS
                    && let Some(slot) = &mut self.slots[index(key)]
                {
                    slot.complete_since = slot.complete_since.max(end);
                }
                self.bytes += service.history.bytes();
            }
        }
    }

    /// The services of some slots, by name.
    pub(crate) fn services(
        &self,
        slots: &[u32],
        start: Bound<&ServiceKey>,
        is_in_scope: impl Fn(&ServiceKey) -> bool,
    ) -> impl Iterator<Item = (&ServiceKey, &Service)> {
        let mut is_wanted = vec![false; usize::from(SLOTS)];
        for slot in slots.iter().filter(|slot| **slot < u32::from(SLOTS)) {
            is_wanted[*slot as usize] = true;
        }
        let services = self
            .services
            .range::<ServiceKey, _>((start, Bound::Unbounded));
        let services = services.take_while(move |(key, _)| is_in_scope(key));
        services.filter(move |(key, _)| is_wanted[index(key)])
    }

    /// The slots whose history should be fetched now that other replicas have closed the frames in question. Each is
    /// returned once.
    pub(crate) fn take_incomplete(&mut self, now: u64) -> Vec<u32> {
        let slots = (0..).zip(&mut self.slots).filter_map(|(number, slot)| {
            let slot = slot.as_mut()?;
            let is_due = slot.complete_since + self.timing.tick <= now;
            (is_due && std::mem::take(&mut slot.wants_history)).then_some(number)
        });
        slots.collect()
    }

    pub(crate) fn fetch(&self, request: &TrafficFetch) -> TrafficFetched {
        let since = |slot: &u32| self.slot(*slot).map_or(NOT_KEPT, |one| one.complete_since);
        let mut page = TrafficFetched {
            complete_since_ms: request.slots.iter().map(since).collect(),
            ..TrafficFetched::default()
        };
        let (after, mut bytes) = (service_key(request.after.as_ref()), 0);
        let start = after.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        for (key, service) in self.services(&request.slots, start, |_| true) {
            let wire = |frame: &Frame| frame.wire.clone();
            page.services.push(TrafficHistory {
                service: Some(traffic_name(key)),
                frames: service.history.frames.iter().map(wire).collect(),
            });
            bytes += service.history.bytes();
            if bytes >= PAGE_BYTES {
                page.next = Some(traffic_name(key));
                break;
            }
        }
        page
    }

    /// Installs a page of the slots of which its sender has a longer complete history.
    pub(crate) fn install(&mut self, now: u64, slots: &[u32], page: TrafficFetched) {
        let longer = slots.iter().zip(page.complete_since_ms);
        let longer = longer.filter_map(|(number, theirs)| {
            // Not if a batch was missed after the request: the page may lack the frames up to then.
            let own = self.slot(*number).filter(|slot| !slot.wants_history)?;
            let own = own.complete_since;
            (theirs < own).then_some((*number as usize, (theirs, own)))
        });
        let longer: HashMap<_, _> = longer.collect();
        for history in page.services {
            let key = service_key(history.service.as_ref());
            if let Some((_, own)) = key.and_then(|key| longer.get(&index(&key)))
                && let Some(service) = self.service(now, history.service.as_ref())
            {
                service.history.install(history.frames, *own);
            }
        }
        for (number, (theirs, _)) in longer {
            if let Some(slot) = self.slots[number].as_mut().filter(|_| page.next.is_none()) {
                slot.complete_since = theirs;
            }
        }
    }
}

fn index(key: &ServiceKey) -> usize {
    key.slot().number().into()
}
