//! All services, divided into slots: each slot has a lock of its own, held only for as long as
//! one service takes.
//!
//! Order of locks: a session's registrations or what is known of nodes, then a slot, then anything else.

use crate::holders::{Anonymous, Requester};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use quorate_types::{Error, SLOTS, ServiceKey};

use crate::directory::Directory;
use crate::kept::Kept;
use crate::lease_clock::Moment;
use crate::options::Limits;
use crate::overrides::Overrides;
use crate::service::Service;
use crate::view::Freshness;

/// The slots and the directory of what is in them.
pub(crate) struct Slots {
    slots: Box<[Mutex<Slot>]>,
    directory: Mutex<Directory>,
    limits: Limits,
    /// How the slots are held, once more: so that nobody has to lock them all to know.
    overview: Mutex<Overview>,
    pub(crate) kept: Kept,
}

struct Overview {
    /// A bit for each.
    whole: [u8; SLOTS as usize / 8],
    filling: BTreeSet<u16>,
}

/// What this node has of a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Holding {
    /// Others keep it. Here is only what clients of this node registered, and mirrors.
    Foreign,
    /// It keeps it since then on the lease clock, and may not have heard of everything yet.
    Filling { since: u64 },
    /// Everything: absence means something.
    Whole,
}

/// The services of one slot.
pub(crate) struct Slot {
    services: HashMap<Arc<ServiceKey>, Service>,
    /// No service that was ever forgotten had a later change: new ones start here.
    floor: u64,
    number: u16,
    holding: Holding,
    /// The same in all slots: here they change together with the versions of the services.
    pub(crate) overrides: Arc<Overrides>,
    /// How often an audit has found that another node had changed its copies.
    pub(crate) drifts: u32,
}

// === impl Slots ===

impl Slots {
    /// Empty slots, whose services' versions start above `floor`.
    pub(crate) fn new(floor: u64, holding: Holding, limits: Limits) -> Self {
        let overrides = Arc::new(Overrides::default());
        let slot = |number| {
            Mutex::new(Slot {
                services: HashMap::new(),
                floor,
                overrides: overrides.clone(),
                drifts: 0,
                number,
                holding,
            })
        };
        Self {
            slots: (0..SLOTS).map(slot).collect(),
            directory: Mutex::default(),
            limits,
            kept: Kept::default(),
            overview: Mutex::new(Overview {
                whole: [if holding == Holding::Whole {
                    u8::MAX
                } else {
                    0
                }; _],
                filling: (0..SLOTS)
                    .filter(|_| matches!(holding, Holding::Filling { .. }))
                    .collect(),
            }),
        }
    }

    pub(crate) fn hold(&self, slot: &mut Slot, holding: Holding) {
        slot.holding = holding;
        let mut overview = self.overview.lock();
        let (byte, bit) = (usize::from(slot.number / 8), 1 << (slot.number % 8));
        overview.whole[byte] &= !bit;
        overview.filling.remove(&slot.number);
        match holding {
            Holding::Foreign => {}
            Holding::Filling { .. } => drop(overview.filling.insert(slot.number)),
            Holding::Whole => overview.whole[byte] |= bit,
        }
    }

    /// A bit for each slot, set if it is whole.
    pub(crate) fn whole(&self) -> Vec<u8> {
        self.overview.lock().whole.to_vec()
    }

    /// The slots that are not whole.
    pub(crate) fn incomplete(&self) -> impl Iterator<Item = u16> {
        let whole = self.overview.lock().whole;
        (0..SLOTS).filter(move |slot| whole[usize::from(slot / 8)] & (1 << (slot % 8)) == 0)
    }

    pub(crate) fn filling(&self) -> Vec<u16> {
        self.overview.lock().filling.iter().copied().collect()
    }

    /// The slot of a service.
    pub(crate) fn lock(&self, key: &ServiceKey) -> MutexGuard<'_, Slot> {
        self.lock_number(key.slot().number())
    }

    /// A slot by its number, which is below [`SLOTS`].
    pub(crate) fn lock_number(&self, number: u16) -> MutexGuard<'_, Slot> {
        self.slots[usize::from(number)].lock()
    }

    /// The service, made if there is none; `true` if it was made. It is listed, but counts toward no limit on names.
    pub(crate) fn open<'a>(&self, slot: &'a mut Slot, key: ServiceKey) -> (&'a mut Service, bool) {
        let (key, floor, mut made) = (Arc::new(key), slot.floor, false);
        let service = slot.services.entry(key.clone()).or_insert_with(|| {
            made = true;
            let namespace_instances = self.directory.lock().enter(&key);
            Service::new(key, floor, namespace_instances)
        });
        if made {
            service.kept = self.kept.count_of(service.key().namespace());
        }
        (service, made)
    }

    /// Counts a service that is about to get an instance toward the limits on names.
    ///
    /// # Errors
    /// `ResourceExhausted` if the namespace is full, or would be one too many.
    pub(crate) fn admit(
        &self,
        service: &mut Service,
        requester: &dyn Requester,
    ) -> Result<(), Error> {
        if service.holder.is_none() {
            let mut directory = self.directory.lock();
            directory.check_room(service.key(), requester, &self.limits)?;
            service.set_holder(directory.count(service.key(), requester));
        }
        Ok(())
    }

    /// Whether [`admit`](Self::admit) would take a new name.
    pub(crate) fn has_room_for(&self, key: &ServiceKey, requester: &dyn Requester) -> bool {
        let room = self
            .directory
            .lock()
            .check_room(key, requester, &self.limits);
        room.is_ok()
    }

    /// As [`admit`](Self::admit), after a merge: the other node has checked the limits.
    pub(crate) fn count_replicated(&self, service: &mut Service) {
        if service.holder.is_none() && service.is_registered() {
            let user = service.entries().find_map(|(_, owner)| owner.user());
            let requester = user.map_or::<&dyn Requester, _>(&Anonymous, |user| &**user);
            let holder = self.directory.lock().count(service.key(), requester);
            service.set_holder(holder);
        }
    }

    /// The instances of a namespace in this node's memory.
    pub(crate) fn instances(&self, namespace: &str) -> usize {
        self.directory.lock().instances(namespace)
    }

    /// Stops counting a service that is no longer registered, and forgets it if it is idle; `true` if it did that.
    pub(crate) fn reap(&self, slot: &mut Slot, key: &ServiceKey) -> bool {
        let Some(service) = slot.get_mut(key).filter(|one| !one.is_registered()) else {
            return false;
        };
        if let Some(holder) = service.holder.take() {
            self.directory.lock().uncount(key, holder);
        }
        if !service.is_idle() {
            return false;
        }
        if let Some(service) = slot.services.remove(key) {
            slot.floor = slot.floor.max(service.order());
            self.directory.lock().leave(key);
            // Services are large, and each slot would keep room for the most that it ever had.
            if slot.services.len() <= slot.services.capacity() / 4 {
                slot.services.shrink_to(slot.services.len() * 2);
            }
        }
        true
    }

    pub(crate) fn page(
        &self,
        namespace: Option<&str>,
        after: Option<&ServiceKey>,
        limit: usize,
    ) -> (Vec<Arc<ServiceKey>>, bool) {
        self.directory.lock().page(namespace, after, limit)
    }
}

// === impl Slot ===

impl Slot {
    pub(crate) fn get(&self, key: &ServiceKey) -> Option<&Service> {
        self.services.get(key)
    }

    pub(crate) fn get_mut(&mut self, key: &ServiceKey) -> Option<&mut Service> {
        self.services.get_mut(key)
    }

    pub(crate) fn services(&self) -> impl Iterator<Item = &Service> {
        self.services.values()
    }

    pub(crate) fn services_mut(&mut self) -> impl Iterator<Item = &mut Service> {
        self.services.values_mut()
    }

    /// Bytes of the texts of all instances.
    pub(crate) fn bytes(&self) -> usize {
        self.services().map(Service::bytes).sum()
    }

    /// Where any service stands that is not here.
    pub(crate) fn floor(&self) -> u64 {
        self.floor
    }

    /// For those who come back to a service that is not here, every version is a newer one from now on.
    pub(crate) fn raise_floor(&mut self, moment: Moment) {
        self.floor = (self.floor + 1).max(moment.unix.as_micros() as u64);
    }

    pub(crate) fn holding(&self) -> Holding {
        self.holding
    }

    pub(crate) fn is_kept(&self) -> bool {
        self.holding != Holding::Foreign
    }

    pub(crate) fn is_whole(&self) -> bool {
        self.holding == Holding::Whole
    }

    /// How well a service is known; `now` on the lease clock.
    pub(crate) fn freshness(&self, key: &ServiceKey, now: u64) -> Freshness {
        let mirror = self.get(key).and_then(|service| service.mirror.as_ref());
        Freshness {
            complete: self.is_whole() || mirror.is_some_and(|mirror| mirror.complete),
            is_stale: mirror.is_some_and(|mirror| mirror.is_stale),
            mirror_age: (!self.is_kept() || mirror.is_some_and(|mirror| mirror.complete))
                .then(|| now.saturating_sub(mirror.map_or(0, |mirror| mirror.confirmed))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_frees_the_room_of_forgotten_services() {
        let slots = Slots::new(0, Holding::Whole, Limits::default());
        let slot = &mut *slots.lock_number(0);
        let keys = (0..100).map(|n| ServiceKey::new("shop", &format!("s{n}")).unwrap());
        for key in keys.clone() {
            slots.open(slot, key);
        }
        for key in keys {
            assert!(slots.reap(slot, &key));
        }
        assert_eq!(slot.services.capacity(), 0);
    }
}
