//! One service: its instances, its tombstones, and what changed since any moment.
//!
//! Two numbers that are easily taken for one:
//! - a record's *revision* is given once, by the node that took the registration, and is the same on
//!   every node: the newer one wins, removals too;
//! - the *order* is this node's own: it learnt of the changes one after the other, and tells its
//!   subscribers of them so.
//!
//! Records and tombstones by order are the log of changes with all superseded ones already gone:
//! what happened since `o` is whatever stands above `o`, each id once. Only forgetting tombstones
//! loses history; `floor` is where that begins.
//!
//! `changes` is what clients of this node and time do, `merge` what other nodes say, `cut` what readers are told.

mod changes;
mod cut;
mod losses;
mod merge;
mod removed;
mod timeline;
mod workers;

use crate::holders::{Charge, InstanceCount};
use crate::lease_clock::Moment;
use crate::regions::{Copies, Failover};
use std::collections::{BTreeMap, HashMap};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use quorate_types::{ContentHash, ServiceKey, input};

use self::cut::Cuts;
use self::losses::Losses;
use self::removed::Removed;
use self::timeline::Timeline;
use self::workers::Workers;
use crate::fact::Fact;
use crate::kept::KeptCount;
use crate::owner::{Keeper, Lease, Owner};
use crate::pace::Pace;
use crate::preservation::Allowance;
use crate::push::Pushes;
use crate::record::{ById, Record};
use crate::replication::{Mirror, Run};
use crate::subscription::Subscription;
use crate::view::{Position, Tombstone};

pub(crate) use self::changes::{Context, Remover};
pub(crate) use self::cut::{Conditions, Reading};
pub(crate) use self::merge::{Hearing, Merged};
pub(crate) use self::timeline::{Event, What};

/// The instances of one service.
pub(crate) struct Service {
    key: Arc<ServiceKey>,
    stable_hash: u64,
    slot: u16,
    /// The newest change's.
    order: u64,
    /// A delta can start here or later.
    floor: u64,
    hash: ContentHash,
    /// Of records and claims: what a mirror is compared by.
    digest: u64,
    /// Instances with status `Up`.
    up: usize,
    /// Bytes of all records' texts.
    bytes: usize,
    live: HashMap<ById, Entry>,
    by_order: BTreeMap<u64, Arc<Record>>,
    removed: Removed,
    namespace_instances: InstanceCount,
    /// Against whom its name counts, while it [is registered](Self::is_registered).
    pub(crate) holder: Option<u64>,
    /// The charge of the reader that has brought it into memory, until it is registered.
    pub(crate) first_reader: Option<Charge>,
    was_registered: bool,
    /// If it has ever had an instance of another region.
    pub(crate) copies: Option<Box<Copies>>,
    /// If it is followed at another node.
    pub(crate) mirror: Option<Box<Mirror>>,
    /// When subscribers are told.
    pub(crate) pace: Pace,
    pub(crate) pushes: Pushes,
    cuts: Cuts,
    /// How many more may go for their silence.
    pub(crate) allowance: Allowance,
    pub(crate) timeline: Timeline,
    pub(crate) losses: Losses,
    pub(crate) workers: Workers,
    /// Of its namespace.
    pub(crate) kept: KeptCount,
    /// Whether the sweeper will come to trim the tombstones.
    pub(crate) trim_scheduled: bool,
    /// Copied on write, so that a publisher walks it without the slot's lock.
    subscribers: Arc<Vec<Arc<Subscription>>>,
}

/// What this node knows of an instance beside its record.
struct Entry {
    owner: Owner,
    /// When its owner took it: a revision.
    claim: u64,
    /// When this node learnt of the record.
    order: u64,
}

// === impl Entry ===

impl Entry {
    fn fact(&self, record: &Arc<Record>, context: Context<'_>) -> Fact {
        Fact::Instance {
            record: record.clone(),
            claim: self.claim,
            keeper: self.owner.keeper(context.me),
        }
    }
}

// === impl Service ===

impl Service {
    /// An empty service whose changes come above `order`.
    pub(crate) fn new(
        key: Arc<ServiceKey>,
        order: u64,
        namespace_instances: InstanceCount,
    ) -> Self {
        Self {
            stable_hash: key.stable_hash(),
            slot: key.slot().number(),
            key,
            order,
            floor: order,
            hash: ContentHash::default(),
            digest: 0,
            namespace_instances,
            holder: None,
            first_reader: None,
            was_registered: false,
            copies: None,
            mirror: None,
            up: 0,
            bytes: 0,
            live: HashMap::new(),
            by_order: BTreeMap::new(),
            removed: Removed::default(),
            pace: Pace::default(),
            pushes: Pushes::default(),
            cuts: Cuts::default(),
            allowance: Allowance::default(),
            timeline: Timeline::default(),
            losses: Losses::default(),
            workers: Workers::default(),
            kept: KeptCount::default(),
            trim_scheduled: false,
            subscribers: Arc::default(),
        }
    }

    pub(crate) fn key(&self) -> &Arc<ServiceKey> {
        &self.key
    }

    /// The newest change's.
    pub(crate) fn order(&self) -> u64 {
        self.order
    }

    pub(crate) fn len(&self) -> usize {
        self.live.len()
    }

    /// The instances of this region with status `Up`.
    pub(crate) fn up(&self) -> usize {
        self.up - self.copies.as_ref().map_or(0, |copies| copies.up)
    }

    /// The instances of other regions.
    pub(crate) fn copy_count(&self) -> usize {
        self.copies.as_ref().map_or(0, |copies| copies.count)
    }

    /// Readers get the result as a new version.
    pub(crate) fn set_failover(&mut self, failover: Failover, moment: Moment) {
        if let Some(copies) = self.copies.as_mut().filter(|it| it.failover != failover) {
            copies.failover = failover;
            self.restart_history(moment);
        }
    }

    pub(crate) fn has_tombstones(&self) -> bool {
        self.removed.len() > 0
    }

    /// Whether it has instances, or remembers the removal of one.
    pub(crate) fn is_registered(&self) -> bool {
        !self.live.is_empty() || self.has_tombstones()
    }

    /// Whether it has been registered since it came into memory. If not, it is only a name that somebody reads.
    pub(crate) fn was_registered(&self) -> bool {
        self.was_registered
    }

    pub(crate) fn set_holder(&mut self, holder: u64) {
        (self.holder, self.first_reader) = (Some(holder), None);
    }

    /// Whether nothing is lost by forgetting it, but its order.
    pub(crate) fn is_idle(&self) -> bool {
        !self.is_registered()
            && self.subscribers.is_empty()
            && !self.trim_scheduled
            && self.mirror.is_none()
    }

    /// Whether clients here want to know what happens to it: subscribers, or those whose instance another has taken.
    pub(crate) fn is_wanted(&self) -> bool {
        let taken = self
            .live
            .values()
            .filter(|entry| entry.owner.elsewhere().is_some());
        let mut bereft = taken.filter_map(|entry| entry.owner.session());
        !self.subscribers.is_empty() || bereft.any(|session| session.is_attached())
    }

    /// Whether readers should wait: a replica is about to say what there is.
    pub(crate) fn is_awaited(&self) -> bool {
        self.mirror.as_ref().is_some_and(|mirror| mirror.is_awaited)
    }

    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    /// The instances that other nodes keep.
    pub(crate) fn of_others(&self) -> Vec<Arc<Record>> {
        let theirs = self
            .entries()
            .filter(|(_, owner)| owner.elsewhere().is_some());
        theirs.map(|(record, _)| record.clone()).collect()
    }

    pub(crate) fn get(&self, id: &[u8]) -> Option<(&Arc<Record>, &Owner)> {
        self.live
            .get_key_value(id)
            .map(|(record, entry)| (&record.0, &entry.owner))
    }

    /// The registered instances, in no order.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (&Arc<Record>, &Owner)> {
        let live = self.live.iter();
        live.map(|(record, entry)| (&record.0, &entry.owner))
    }

    pub(crate) fn lease_mut(&mut self, id: &[u8]) -> Option<&mut Lease> {
        match &mut self.live.get_mut(id)?.owner {
            Owner::Lease(lease) => Some(lease),
            Owner::Session(_) | Owner::Elsewhere(_) | Owner::Taken(_) => None,
        }
    }

    /// The instances another node keeps, and when it took them.
    pub(crate) fn kept_by(
        &self,
        run: &Arc<Run>,
    ) -> impl Iterator<Item = (&Arc<Record>, &Keeper, u64)> {
        self.live.iter().filter_map(move |(by_id, entry)| {
            let keeper = entry.owner.elsewhere()?;
            Arc::ptr_eq(&keeper.run, run).then_some((&by_id.0, keeper, entry.claim))
        })
    }

    /// How many instances are there in spite of their silence; `now` on the lease clock.
    pub(crate) fn suspects(&self, now: u64) -> usize {
        self.entries()
            .filter(|(record, owner)| owner.is_silent(now, record.ttl_ms()))
            .count()
    }

    /// The id of the instance that has `name` as its id or address. A registered instance comes before a removed one.
    pub(crate) fn resolve<'a>(&'a self, name: &'a str) -> &'a str {
        if self.live.contains_key(name.as_bytes()) {
            return name;
        }
        let address = input::address(name);
        if let Some(id) = self.live_at(address).next() {
            return id;
        }
        let removed = [
            self.removed.get(name),
            self.removed.get(address),
            self.removed.at_address(address.as_bytes()).next(),
        ];
        let newest = removed
            .into_iter()
            .flatten()
            .max_by_key(|removal| removal.at);
        newest.map_or(name, |removal| &removal.id)
    }

    /// The ids of the instances whose id and address are `wanted`: registered ones, then removed ones; newest first.
    pub(crate) fn matching(
        &self,
        wanted: impl Fn(&[u8], &[u8]) -> bool + Copy,
    ) -> impl Iterator<Item = &str> {
        let live = self.by_order.values().rev();
        let live = live.filter(move |record| wanted(record.id(), record.address()));
        let removed = self.removed.with_addresses();
        let removed = removed.filter(move |(gone, address)| wanted(gone.id.as_bytes(), address));
        live.filter_map(|record| str::from_utf8(record.id()).ok())
            .chain(removed.map(|(gone, _)| &*gone.id))
    }

    pub(crate) fn tombstone(&self, id: &str) -> Option<&Tombstone> {
        self.removed.get(id)
    }

    /// The ids of the registered instances at an address, newest first.
    fn live_at<'a>(&'a self, address: &'a str) -> impl Iterator<Item = &'a str> {
        let records = self.by_order.values().rev();
        let found = records.filter(move |record| record.address() == address.as_bytes());
        found.filter_map(|record| str::from_utf8(record.id()).ok())
    }

    /// The events of the instance that `name` [resolves](Self::resolve) to. If `name` is its address, also those of
    /// the latest others at that address, such as the workers of one web server.
    pub(crate) fn events_at(&self, name: &str) -> Vec<Event> {
        const MAX_OTHERS: usize = 32;
        let (id, address) = (self.resolve(name), input::address(name));
        let mut events = self.events_of(id);
        if id != name {
            let removed = self.removed.at_address(address.as_bytes());
            let removed = removed.map(|removal| &*removal.id).take(MAX_OTHERS);
            let others = self.live_at(address).take(MAX_OTHERS).chain(removed);
            let theirs = others
                .filter(|other| *other != id)
                .flat_map(|other| self.events_of(other));
            events.extend(theirs.filter(Event::is_its_own));
            events.sort_by_key(Event::at);
        }
        events
    }

    /// What happened to an instance lately, if anything; the oldest first.
    pub(crate) fn events_of(&self, id: &str) -> Vec<Event> {
        let mut events = self.timeline.of(id);
        // Removals are remembered longer than other events.
        if let Some(removal) = self.removed.get(id)
            && !events.iter().any(Event::is_removal)
        {
            events.push(Event::new(removal.at, id, What::Removed(removal.reason)));
        }
        // What happened to all is no news of one that was never there.
        if !self.live.contains_key(id.as_bytes()) && !events.iter().any(Event::is_its_own) {
            return Vec::new();
        }
        events.sort_by_key(Event::at);
        events
    }

    /// What happened to all instances lately; the oldest first.
    pub(crate) fn events(&self) -> Vec<Event> {
        // Removals are remembered longer than other events.
        let removals = self.removed.above(Unbounded);
        let removals =
            removals.map(|gone| Event::new(gone.at, &gone.id, What::Removed(gone.reason)));
        let mut events: Vec<_> = removals
            .filter(|event| !self.timeline.all().contains(event))
            .collect();
        events.extend(self.timeline.all().iter().cloned());
        events.sort_by_key(Event::at);
        events
    }

    /// Everything other nodes may want to know: instances and removals.
    pub(crate) fn facts(&self, context: Context<'_>) -> impl Iterator<Item = Fact> {
        let live = self.live.iter();
        let live = live.map(move |(by_id, entry)| entry.fact(&by_id.0, context));
        live.chain(self.removed.above(Unbounded).cloned().map(Fact::Removal))
    }

    /// Bytes of all records' texts.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The records and tombstones above a place in the order; all without one.
    pub(crate) fn since(&self, from: Option<u64>) -> (Vec<Arc<Record>>, Vec<Tombstone>) {
        let above = from.map_or(Unbounded, Excluded);
        let newer = self.by_order.range((above, Unbounded));
        (
            newer.map(|(_, record)| record.clone()).collect(),
            self.removed.above(above).cloned().collect(),
        )
    }

    /// Where a delta starts: only for one who stands at a change of this epoch that history still
    /// reaches.
    pub(crate) fn delta_from(&self, known: Option<Position>, epoch: u64) -> Option<u64> {
        let known = known?;
        let reaches = known.epoch == epoch && (self.floor..self.order).contains(&known.revision);
        reaches.then_some(known.revision)
    }

    /// Where one stands who has everything.
    pub(crate) fn position(&self, epoch: u64) -> Position {
        Position {
            epoch,
            revision: self.order,
            content_hash: self.hash.value(),
        }
    }

    pub(crate) fn subscribers(&self) -> Arc<Vec<Arc<Subscription>>> {
        self.subscribers.clone()
    }

    pub(crate) fn subscriber_count(&self) -> usize {
        self.subscribers.len()
    }

    pub(crate) fn subscribe(&mut self, subscription: Arc<Subscription>) {
        subscription.index.store(self.subscribers.len(), Relaxed);
        Arc::make_mut(&mut self.subscribers).push(subscription);
    }

    pub(crate) fn unsubscribe(&mut self, subscription: &Arc<Subscription>) {
        let index = subscription.index.load(Relaxed);
        let found = self.subscribers.get(index);
        if found.is_some_and(|found| Arc::ptr_eq(found, subscription)) {
            let subscribers = Arc::make_mut(&mut self.subscribers);
            subscribers.swap_remove(index);
            if let Some(moved) = subscribers.get(index) {
                moved.index.store(index, Relaxed);
            }
        }
    }
}
