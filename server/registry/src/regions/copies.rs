//! The instances of other regions. The leader of a slot is the owner node of its copies, and they replicate like any
//! other instance. They have limits of their own, so a link cannot keep a local instance from registering.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use quorate_proto::{convert, v1};
use quorate_types::origin::{self, DRAINED_METADATA, STALE_METADATA};
use quorate_types::{Error, ErrorCode, Instance, RemovalReason, SLOTS, ServiceKey, Ttl};

use super::Failover;
use crate::fact::Fact;
use crate::owner::Owner;
use crate::plane::{Plane, publish};
use crate::record::{Draft, Record};
use crate::replication::Telling;
use crate::service::{Remover, Service};
use crate::{Registry, Requester};

/// The TTL of copies. If their owner node dies, the slot's next leader takes the copies over long before this has
/// passed.
const TTL_MS: u32 = 60_000;

/// The totals of a service's copies.
#[derive(Debug, Default)]
pub(crate) struct Copies {
    pub(crate) count: usize,
    pub(crate) up: usize,
    pub(crate) bytes: usize,
    by_region: Vec<(Box<[u8]>, usize)>,
    /// A digest of the copies' records and ownership versions.
    pub(crate) digest: u64,
    /// The value that `digest` would have if only this node's imports had changed the copies.
    imported: u64,
    pub(crate) failover: Failover,
}

impl Copies {
    /// `change` is 1 or -1.
    pub(crate) fn count(&mut self, record: &Record, region: &[u8], change: isize) {
        let add = |total: &mut usize, amount: usize| {
            *total = total.wrapping_add_signed(change * amount.cast_signed());
        };
        add(&mut self.count, 1);
        add(&mut self.up, record.is_up().into());
        add(&mut self.bytes, record.size());
        match self.by_region.iter_mut().find(|(it, _)| **it == *region) {
            Some((_, count)) => add(count, 1),
            None => self.by_region.push((region.into(), 1)),
        }
        self.by_region.retain(|(_, count)| *count > 0);
    }

    fn of_region(&self, region: &str) -> usize {
        let found = (self.by_region.iter()).find(|(it, _)| **it == *region.as_bytes());
        found.map_or(0, |(_, count)| *count)
    }
}

/// The state of the source region, as marked on its copies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Marks {
    pub(super) is_stale: bool,
    pub(super) is_drained: bool,
}

impl Marks {
    fn put_on(self, mut instance: Instance) -> Draft {
        for (key, is_set) in [
            (STALE_METADATA, self.is_stale),
            (DRAINED_METADATA, self.is_drained),
        ] {
            if is_set {
                instance.metadata.insert(key.to_owned(), "true".to_owned());
            } else {
                instance.metadata.remove(key);
            }
        }
        Draft::new(instance)
    }
}

/// A change of the copies of one service from one region.
#[derive(Default)]
struct Change {
    put: Vec<Draft>,
    remove: Vec<(Box<[u8]>, RemovalReason)>,
}

/// The names of imported services count against their region.
struct Link<'a>(&'a str);

impl Requester for Link<'_> {
    fn user(&self) -> Option<&str> {
        Some(self.0)
    }

    fn is_root(&self) -> bool {
        false
    }
}

fn from_region<'a>(service: &'a Service, region: &'a str) -> impl Iterator<Item = &'a Record> {
    let all = service.entries().map(|(record, _)| &**record);
    let all = all.take_while(|_| service.copy_count() > 0);
    all.filter(|record| record.region() == Some(region.as_bytes()))
}

impl Plane {
    pub(crate) fn copy_count(&self) -> usize {
        self.regions.copies.load(Relaxed)
    }

    /// Applies the home cluster's update of one service. Returns why some instances were not copied.
    pub(super) fn import(
        &self,
        region: &str,
        key: &ServiceKey,
        update: v1::ExportedService,
        marks: Marks,
    ) -> Vec<Error> {
        let origin = format!("{}{region}", origin::REGION);
        let (mut change, mut errors) = (Change::default(), Vec::new());
        for gone in update.removed {
            let reason = match convert::removal_reason(gone.reason) {
                // An expired lease means a lost link.
                Some(reason) if reason.is_silence() => RemovalReason::SessionLost,
                Some(RemovalReason::Operator) => RemovalReason::Operator,
                _ => RemovalReason::Deregistered,
            };
            let id = origin::copy_id(&gone.id, &origin);
            change.remove.push((id.into_bytes().into(), reason));
        }
        for wire in update.instances {
            let id = origin::copy_id(&wire.id, &origin);
            let copy = convert::instance(Some(wire)).and_then(|it| it.into_copy(&origin));
            let with_ttl = |copy| Ttl::from_millis(TTL_MS).map(|ttl| Instance { ttl, ..copy });
            match copy.and_then(with_ttl) {
                Ok(copy) => change.put.push(marks.put_on(copy)),
                Err(error) => {
                    errors.push(error);
                    let reason = RemovalReason::Deregistered;
                    change.remove.push((id.into_bytes().into(), reason));
                }
            }
        }
        let plan = |service: &Service| {
            if update.is_snapshot && service.copy_count() > 0 {
                let ids = change.put.iter().map(|draft| draft.id().as_bytes());
                let listed = std::collections::HashSet::<&[u8]>::from_iter(ids);
                let unlisted = from_region(service, region).filter(|it| !listed.contains(it.id()));
                let unlisted = unlisted.map(|it| (it.id().into(), RemovalReason::Deregistered));
                change.remove.extend(unlisted);
            }
            change
        };
        errors.extend(self.change_copies(&origin, key, plan));
        errors
    }

    /// The services of a slot that have copies from a region, each with their number.
    pub(super) fn copied_services(&self, slot: u16, region: &str) -> Vec<(Arc<ServiceKey>, usize)> {
        let slot = self.slots.lock_number(slot);
        let counted = |service: &Service| {
            let count = service.copies.as_ref()?.of_region(region);
            (count > 0).then(|| (Arc::clone(service.key()), count))
        };
        slot.services().filter_map(counted).collect()
    }

    /// Makes this node the owner of a slot's copies from a region, and gives them the marks that `marks` makes of theirs.
    pub(super) fn mark_copies(&self, slot: u16, region: &str, marks: impl Fn(Marks) -> Marks) {
        let marked = |record: &Record| {
            let before = Marks {
                is_stale: record.label(STALE_METADATA).is_some(),
                is_drained: record.label(DRAINED_METADATA).is_some(),
            };
            marks(before).put_on(record.to_instance())
        };
        for (key, _) in self.copied_services(slot, region) {
            self.change_copies(region, &key, |service| Change {
                put: from_region(service, region).map(marked).collect(),
                ..Change::default()
            });
        }
    }

    pub(super) fn remove_copies(&self, key: &ServiceKey, region: &str, reason: RemovalReason) {
        self.change_copies(region, key, |service| {
            let all = from_region(service, region);
            Change {
                remove: all.map(|record| (record.id().into(), reason)).collect(),
                ..Change::default()
            }
        });
    }

    /// `holder` is charged for a new name.
    fn change_copies(
        &self,
        holder: &str,
        key: &ServiceKey,
        plan: impl FnOnce(&Service) -> Change,
    ) -> Vec<Error> {
        let context = self.context(self.lease.moment());
        let mut slot = self.slots.lock(key);
        let (service, made) = self.slots.open(&mut slot, key.clone());
        let (key, change) = (Arc::clone(service.key()), plan(service));
        let digest = |service: &Service| service.copies.as_ref().map_or(0, |it| it.digest);
        let before = (service.order(), digest(service));
        let (mut facts, mut errors) = (Vec::new(), Vec::new());
        let is_copy = |service: &Service, id: &[u8]| Some(service.get(id)?.0.region().is_some());
        for (id, reason) in change.remove {
            if is_copy(service, &id) == Some(true)
                && let Some((gone, owner)) = service.remove(&id, reason, Remover::Owner, context)
            {
                self.counters.removed(reason);
                facts.push((Fact::Removal(gone), owner.other_node()));
            }
        }
        for draft in change.put {
            let room = match is_copy(service, draft.id().as_bytes()) {
                Some(false) => continue,
                Some(true) => Ok(()),
                None => (self.check_copy_limit())
                    .and_then(|()| self.slots.admit(service, &Link(holder))),
            };
            match room.and_then(|()| service.register(draft, Owner::of_copy(), context)) {
                Ok(registered) if registered.is_news => {
                    let previous = registered.previous.as_ref();
                    self.counters.instances.add(previous.is_none().into());
                    facts.push((registered.fact(), previous.and_then(Owner::other_node)));
                }
                Ok(_) => {}
                Err(error) => errors.push(error),
            }
        }
        if let Some(copies) = &mut service.copies {
            copies.imported ^= before.1 ^ copies.digest;
        }
        let has_changed = service.order() != before.0;
        let subscribers = has_changed.then(|| self.changed(service)).flatten();
        self.schedule_trim(service, context.moment);
        let reaped = self.slots.reap(&mut slot, &key);
        drop(slot);
        publish(subscribers);
        self.counters.services.add(made.into());
        self.counters.services.subtract(reaped.into());
        for (fact, former_owner) in facts {
            self.tell(&key, &fact, Telling::after(former_owner));
        }
        errors
    }

    fn check_copy_limit(&self) -> Result<(), Error> {
        if !self.options.limits.instances.is_reached(self.copy_count()) {
            return Ok(());
        }
        Err(Error::new(
            ErrorCode::ResourceExhausted,
            "this server holds as many copies as --max-instances allows; raise it, or export fewer services",
        ))
    }

    /// Notes if another node has changed a slot's copies. Returns the regions that they are from.
    pub(super) fn audit_slot(&self, number: u16) -> BTreeSet<String> {
        let mut slot = self.slots.lock_number(number);
        let (mut has_drifted, mut regions) = (false, BTreeSet::new());
        for copies in slot.services_mut().filter_map(|it| it.copies.as_mut()) {
            has_drifted |= std::mem::replace(&mut copies.imported, copies.digest) != copies.digest;
            for (region, _) in &copies.by_region {
                regions.insert(String::from_utf8_lossy(region).into_owned());
            }
        }
        slot.drifts += u32::from(has_drifted);
        regions
    }

    fn slots_with_own_copies(&self) -> impl Iterator<Item = u16> {
        let (routes, me) = (self.nodes.routes(), self.options.member_id);
        (0..SLOTS).filter(move |number| routes.of(*number).leader == Some(me))
    }
}

impl Registry {
    /// Has the imports read a slot again if this node leads it and another node has changed its copies. Returns the
    /// regions that have copies in those slots. It looks at every service, but not at its instances.
    pub fn audit_copies(&self) -> BTreeSet<String> {
        let plane = &self.plane;
        if plane.regions.imports.lock().is_empty() && plane.copy_count() == 0 {
            return BTreeSet::new();
        }
        let slots = plane.slots_with_own_copies();
        slots.flat_map(|number| plane.audit_slot(number)).collect()
    }

    /// Removes the copies of a region that is no longer linked, in the slots that this node leads.
    pub fn remove_unlinked(&self, region: &str) {
        let plane = &self.plane;
        for number in plane.slots_with_own_copies() {
            for (key, _) in plane.copied_services(number, region) {
                plane.remove_copies(&key, region, RemovalReason::Operator);
            }
        }
    }
}
