//! How a service changes: by clients of this node, by time, and by what other nodes say (`merge`).

use std::mem;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use quorate_types::origin;
use quorate_types::{Error, ErrorCode, RemovalReason};

use super::{Entry, Service, What};
use crate::fact::Fact;
use crate::lease_clock::Moment;
use crate::options::Limits;
use crate::owner::{Keeper, Owner};
use crate::record::{ById, Draft, Record};
use crate::replication::{Run, fingerprint};
use crate::revisions::Revisions;
use crate::view::Tombstone;

/// What a change needs from outside of the service.
#[derive(Clone, Copy)]
pub(crate) struct Context<'a> {
    pub(crate) moment: Moment,
    pub(crate) me: &'a Arc<Run>,
    pub(crate) revisions: &'a Revisions,
    pub(crate) limits: &'a Limits,
    /// The node's count of copies from other regions.
    pub(crate) copies: &'a AtomicUsize,
    /// The node's count of workers beyond the first at each address.
    pub(crate) extra_workers: &'a AtomicUsize,
}

/// Who removes an instance.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Remover {
    /// Its owner, or the owner's missed heartbeats.
    Owner,
    /// A `Deregister` call. For a leased instance, that is usually its owner too.
    Anyone,
}

/// What a registration did.
pub(crate) struct Registered {
    pub(crate) record: Arc<Record>,
    pub(crate) keeper: Keeper,
    /// Who kept the instance before.
    pub(crate) previous: Option<Owner>,
    /// False: identical to what was there.
    pub(crate) changed: bool,
    /// When this owner took it.
    pub(crate) claim: u64,
    /// Whether it is news to other nodes.
    pub(crate) is_news: bool,
}

impl Registered {
    /// The update for other nodes.
    pub(crate) fn fact(&self) -> Fact {
        Fact::Instance {
            record: self.record.clone(),
            claim: self.claim,
            keeper: self.keeper.clone(),
        }
    }
}

// === impl Context ===

impl<'a> Context<'a> {
    /// The revision of a record, claim or removal that follows `previous`.
    pub(super) fn revision_after(&self, previous: u64) -> u64 {
        self.revisions.next(previous, self.moment.unix)
    }

    fn run_of<'b>(&'b self, owner: &'b Owner) -> &'b Run {
        owner.elsewhere().map_or(self.me, |keeper| &keeper.run)
    }
}

// === impl Service ===

impl Service {
    /// Puts an instance in or replaces it, unless it is there as it is; either way it belongs to
    /// `owner` now.
    ///
    /// # Errors
    /// `ResourceExhausted` if the service would grow over a limit; nothing has changed then.
    pub(crate) fn register(
        &mut self,
        draft: Draft,
        owner: Owner,
        context: Context<'_>,
    ) -> Result<Registered, Error> {
        if draft.is_copy() != owner.is_importer() {
            let why = format!(
                "instance {} has the id and the metadata of a copy from another region; register it with another id",
                draft.id()
            );
            return Err(Error::new(ErrorCode::InvalidArgument, why));
        }
        let id = draft.id().as_bytes();
        let existing = self.get(id).map(|(record, _)| record.clone());
        let newest = self.newest(draft.id());
        let former = self.live.get(id).map(|entry| &entry.owner);
        let is_same_owner = former.is_some_and(|former| former.is_same(&owner));
        let is_known = is_same_owner && former.is_some_and(|former| former.has_user_of(&owner));
        let keeper = owner.keeper(context.me);
        let what = match former {
            _ if is_same_owner => None,
            Some(former) if owner.is_another_client(former) => Some(What::Replaced),
            _ => Some(What::Registered),
        };
        if let Some(record) = &existing
            && draft.same_content(record)
        {
            let claim = (!is_known).then(|| context.revision_after(newest));
            self.note(draft.id(), what, context);
            return Ok(Registered {
                record: record.clone(),
                keeper,
                previous: self.hand_over(id, owner, claim, context),
                changed: false,
                is_news: claim.is_some(),
                claim: self.live.get(id).map_or(0, |entry| entry.claim),
            });
        }
        self.check_room(&draft, existing.as_deref(), context.limits)?;
        let previous = self.take(id, context).map(|(_, entry)| entry.owner);
        self.removed.take(draft.id());
        self.note(draft.id(), what, context);
        let claim = context.revision_after(newest);
        let revision = draft
            .resumes
            .filter(|revision| newest == 0 && *revision < claim)
            .unwrap_or(claim);
        let record = Arc::new(draft.into_record(revision));
        if previous.is_none() {
            self.replace_loss(&record);
        }
        self.put(record.clone(), owner, claim, context);
        Ok(Registered {
            record,
            keeper,
            previous,
            changed: true,
            claim,
            is_news: true,
        })
    }

    /// Takes an instance out and leaves a tombstone.
    pub(crate) fn remove(
        &mut self,
        id: &[u8],
        reason: RemovalReason,
        remover: Remover,
        context: Context<'_>,
    ) -> Option<(Tombstone, Owner)> {
        let (record, entry) = self.take(id, context)?;
        let revision = context.revision_after(entry.claim.max(record.revision()));
        // An owner that removes its own undoes what it did, and nothing that came later elsewhere.
        let claim = match entry.owner {
            Owner::Lease(_) => entry.claim,
            Owner::Session(_) if remover == Remover::Owner => entry.claim,
            Owner::Session(_) | Owner::Elsewhere(_) | Owner::Taken(_) => revision,
        };
        let id = String::from_utf8_lossy(record.id());
        let tombstone = Tombstone {
            claim,
            member: context.me.member,
            ..Tombstone::notice(&id, reason, revision, context.moment)
        };
        self.bury(tombstone.clone(), Some(&record), None, context);
        Some((tombstone, entry.owner))
    }

    /// Removes an instance whose node is silent. Every node does this by itself, and comes to the
    /// same tombstone.
    pub(crate) fn expire(&mut self, id: &[u8], context: Context<'_>) -> Option<(Tombstone, Owner)> {
        let (record, entry) = self.take(id, context)?;
        let keeper = entry.owner.keeper(context.me);
        let reason = if keeper.leased {
            RemovalReason::LeaseExpired
        } else {
            RemovalReason::SessionLost
        };
        let id = String::from_utf8_lossy(record.id());
        let tombstone = Tombstone {
            claim: entry.claim,
            member: keeper.run.member,
            presumed: true,
            ..Tombstone::notice(&id, reason, record.revision() + 1, context.moment)
        };
        self.bury(tombstone.clone(), Some(&record), None, context);
        Some((tombstone, entry.owner))
    }

    /// An instance that its node seems to have given up: nobody keeps it now.
    pub(crate) fn give_up(&mut self, id: &[u8], nobody: &Arc<Run>, context: Context<'_>) {
        if let Some((_, owner)) = self.get(id) {
            let keeper = Keeper {
                run: nobody.clone(),
                ..owner.keeper(context.me)
            };
            self.hand_over(id, Owner::Elsewhere(keeper), None, context);
        }
    }

    /// Takes an instance out and leaves no tombstone.
    pub(crate) fn forget(&mut self, id: &[u8], context: Context<'_>) -> Option<Owner> {
        let (_, entry) = self.take(id, context)?;
        self.restart_history(context.moment);
        Some(entry.owner)
    }

    /// Gives an instance a new claim, if its client is here.
    pub(crate) fn claim_again(&mut self, id: &[u8], context: Context<'_>) {
        if let Some((_, owner)) = self
            .get(id)
            .filter(|(record, owner)| owner.is_present(context.moment.lease, record.ttl_ms()))
        {
            self.hand_over(id, owner.clone(), Some(context.revision_after(0)), context);
        }
    }

    /// Forgets the tombstones and losses made until `until`; returns when the oldest left was made.
    pub(crate) fn trim(&mut self, until: u64) -> Option<u64> {
        self.losses.trim(until);
        while self.removed.oldest().is_some_and(|one| one.made <= until) {
            self.forget_oldest();
        }
        let oldest = self.removed.oldest().map(|one| one.made);
        oldest.into_iter().chain(self.losses.oldest()).min()
    }

    /// Something has changed that no delta can say, such as whether the answer is complete: none starts before here.
    pub(crate) fn restart_history(&mut self, moment: Moment) {
        self.floor = self.next_order(moment);
    }

    fn check_room(
        &self,
        draft: &Draft,
        existing: Option<&Record>,
        limits: &Limits,
    ) -> Result<(), Error> {
        // Copies and local instances each have the whole limits.
        let copies = self
            .copies
            .as_ref()
            .map_or((0, 0), |it| (it.count, it.bytes));
        let (count, bytes) = match draft.is_copy() {
            true => copies,
            false => (self.live.len() - copies.0, self.bytes - copies.1),
        };
        let existing = existing.filter(|record| record.region().is_some() == draft.is_copy());
        if existing.is_none() && count >= limits.instances_per_service {
            return Err(Error::new(
                ErrorCode::ResourceExhausted,
                format!(
                    "instance limit reached for service {} ({} instances); raise the server's \
                     --max-instances-per-service to allow more",
                    self.key, limits.instances_per_service
                ),
            ));
        }
        let bytes = bytes - existing.map_or(0, Record::size) + draft.size();
        if bytes > limits.bytes_per_service {
            return Err(Error::new(
                ErrorCode::ResourceExhausted,
                format!(
                    "the instances of service {} would take {bytes} bytes; the limit is {}",
                    self.key, limits.bytes_per_service
                ),
            ));
        }
        Ok(())
    }

    /// The newest revision known of an instance or its removal, or of the claim to it.
    fn newest(&self, id: &str) -> u64 {
        let live = self.live.get_key_value(id.as_bytes());
        let live = live.map(|(by_id, entry)| entry.claim.max(by_id.0.revision()));
        let removed = self.removed.get(id);
        let removed = removed.map(|tombstone| tombstone.claim.max(tombstone.revision));
        live.or(removed).unwrap_or(0)
    }

    /// Gives an instance to another owner, by a new claim if there is one; returns the one before.
    pub(super) fn hand_over(
        &mut self,
        id: &[u8],
        owner: Owner,
        claim: Option<u64>,
        context: Context<'_>,
    ) -> Option<Owner> {
        let (ById(record), _) = self.live.get_key_value(id)?;
        let (hash, is_copy) = (record.hash(), record.region().is_some());
        let entry = self.live.get_mut(id)?;
        let print = |claim| fingerprint(self.stable_hash, hash, claim);
        let before = context.run_of(&entry.owner);
        before.loses(self.slot, print(entry.claim));
        let old = print(entry.claim);
        entry.claim = claim.unwrap_or(entry.claim);
        let change = old ^ print(entry.claim);
        self.digest ^= change;
        context.run_of(&owner).gains(self.slot, print(entry.claim));
        owner.count_instance();
        entry.owner.uncount_instance();
        if let Some(copies) = self.copies.as_mut().filter(|_| is_copy) {
            copies.digest ^= change;
        } else {
            self.kept.count(&owner, 1);
            self.kept.count(&entry.owner, -1);
        }
        Some(mem::replace(&mut entry.owner, owner))
    }

    pub(super) fn put(
        &mut self,
        record: Arc<Record>,
        owner: Owner,
        claim: u64,
        context: Context<'_>,
    ) {
        let order = self.next_order(context.moment);
        owner.count_instance();
        self.hash += record.hash();
        self.up += usize::from(record.is_up());
        self.bytes += record.size();
        let print = fingerprint(self.stable_hash, record.hash(), claim);
        self.count(&record, &owner, print, 1, context);
        context.run_of(&owner).gains(self.slot, print);
        self.digest ^= print;
        self.by_order.insert(order, record.clone());
        let entry = Entry {
            owner,
            claim,
            order,
        };
        self.live.insert(ById(record), entry);
    }

    /// Counts a copy among the copies, and any other instance toward the limits and quotas. `change` is 1 or -1.
    fn count(
        &mut self,
        record: &Record,
        owner: &Owner,
        print: u64,
        change: isize,
        context: Context<'_>,
    ) {
        let total = if let Some(region) = record.region() {
            let copies = self.copies.get_or_insert_default();
            copies.count(record, region, change);
            copies.digest ^= print;
            context.copies
        } else {
            self.was_registered = true;
            self.kept.count(owner, change);
            if self.workers.count(record, change) {
                context
                    .extra_workers
                    .fetch_add(change.cast_unsigned(), Relaxed);
            }
            &*self.namespace_instances
        };
        total.fetch_add(change.cast_unsigned(), Relaxed);
    }

    pub(super) fn take(&mut self, id: &[u8], context: Context<'_>) -> Option<(Arc<Record>, Entry)> {
        let (ById(record), entry) = self.live.remove_entry(id)?;
        self.by_order.remove(&entry.order);
        entry.owner.uncount_instance();
        self.hash -= record.hash();
        self.up -= usize::from(record.is_up());
        self.bytes -= record.size();
        let print = fingerprint(self.stable_hash, record.hash(), entry.claim);
        self.count(&record, &entry.owner, print, -1, context);
        context.run_of(&entry.owner).loses(self.slot, print);
        self.digest ^= print;
        // Leave room to grow again, but do not keep that of a fleet that has gone.
        if self.live.capacity() > 64 && self.live.len() < self.live.capacity() / 8 {
            self.live.shrink_to(self.live.len() * 2);
        }
        Some((record, entry))
    }

    /// `record` is the instance if it was registered until now; otherwise its `address` may still be known.
    pub(super) fn bury(
        &mut self,
        tombstone: Tombstone,
        record: Option<&Record>,
        address: Option<&[u8]>,
        context: Context<'_>,
    ) {
        let is_local = origin::region_in_id(tombstone.id.as_bytes()).is_none();
        self.was_registered |= is_local;
        let address = record.map(Record::address).or(address);
        if let Some(record) = record.filter(|_| is_local && tombstone.reason.is_silence()) {
            self.workers.evicted(record, context.moment.lease);
            if record.is_up() && !self.workers.has_address_of(record) {
                self.losses.lose(record.place().1, context.moment.lease);
            }
        }
        let what = What::Removed(tombstone.reason);
        self.timeline.add(tombstone.at, &tombstone.id, what);
        let order = self.next_order(context.moment);
        self.removed.insert(order, tombstone, address);
        while self.removed.len() > context.limits.tombstones_per_service {
            self.forget_oldest();
        }
    }

    /// Call before a new instance is put in.
    pub(super) fn replace_loss(&mut self, record: &Record) {
        if record.region().is_none() && !self.workers.has_address_of(record) {
            self.losses.replace(record.place().1);
        }
    }

    pub(super) fn note(&mut self, id: &str, what: Option<What>, context: Context<'_>) {
        if let Some(what) = what {
            self.timeline.add(context.moment.unix, id, what);
        }
    }

    /// The place of the next change in the order in which this node learns of them. Microseconds
    /// of wall time keep it growing across forgotten services; where the clock lags or jumps
    /// back, it grows by one.
    fn next_order(&mut self, moment: Moment) -> u64 {
        self.order = (self.order + 1).max(moment.unix.as_micros() as u64);
        self.order
    }

    fn forget_oldest(&mut self) {
        if let Some(order) = self.removed.forget_oldest() {
            self.floor = self.floor.max(order);
        }
    }
}
