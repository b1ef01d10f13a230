//! What this node does with what others tell.

use std::sync::Arc;

use quorate_proto::{convert, v1};
use quorate_types::{RemovalReason, SLOTS, ServiceKey};
use xxhash_rust::xxh3::xxh3_64;

use super::wire::{self, Parcel};
use super::{Run, Telling};
use crate::fact::Fact;
use crate::owner::Owner;
use crate::plane::{Plane, publish};
use crate::service::{Hearing, Merged};
use crate::sweep::Due;
use crate::view::Tombstone;

/// A slot's number, if it is one.
pub(super) fn slot_number(wire: u32) -> Option<u16> {
    u16::try_from(wire).ok().filter(|number| *number < SLOTS)
}

/// Whether an instance belongs to one of so many parts of its slot.
pub(super) fn is_in_part(id: &[u8], part: u32, parts: u32) -> bool {
    parts <= 1 || xxh3_64(id) % u64::from(parts) == u64::from(part)
}

/// The node that sent some updates. If it is an edge, it may have missed replicas.
#[derive(Default)]
pub(super) struct Sender {
    pub(super) id: u64,
    /// It has an old slot table. A joining replica waits for the members to have the new one, but not for the edges.
    pub(super) is_behind: bool,
    /// Members that this node reaches, and the sender does not.
    pub(super) unreachable: Vec<u64>,
}

fn doubt(key: &ServiceKey, told: &Fact, deregistered: bool) -> v1::RegistryDoubt {
    v1::RegistryDoubt {
        service: Some(key.into()),
        id: told.id().to_vec(),
        revision: told.stamp().revision,
        deregistered,
    }
}

impl Plane {
    /// Takes facts in, and returns what was not taken.
    pub(super) fn take_in(&self, from: u64, facts: v1::RegistryFacts) -> v1::RegistryObjections {
        let sender = Sender {
            id: from,
            ..Sender::default()
        };
        self.take_in_from(&sender, facts)
    }

    /// The same, and passes them on to the replicas that the sender has missed.
    pub(super) fn take_in_from(
        &self,
        sender: &Sender,
        facts: v1::RegistryFacts,
    ) -> v1::RegistryObjections {
        let mut objections = v1::RegistryObjections::default();
        let now = self.lease.now();
        let runs = self.read_runs(&facts.runs, now);
        let users = Vec::from_iter(facts.users.iter().map(|name| self.pools.user(name)));
        let mut newer = Parcel::new(now);
        for service in facts.services {
            let Ok(key) = convert::service_key(service.service.as_ref()) else {
                continue;
            };
            let facts = wire::read(service, &runs, &users, self.lease.moment());
            // Read before the slot is locked.
            let facts: Vec<_> = facts
                .filter_map(|fact| {
                    fact.inspect_err(|error| tracing::warn!(service = %key, %error, "skipped"))
                        .ok()
                })
                .collect();
            self.merge(sender, key, facts, &mut newer, &mut objections);
        }
        objections.newer = Some(newer.into_facts());
        objections.foreign_slots.sort_unstable();
        objections.foreign_slots.dedup();
        objections
    }

    pub(super) fn read_runs(&self, runs: &[v1::RegistryRun], now: u64) -> Vec<Arc<Run>> {
        let read = |wire: &v1::RegistryRun| {
            let heard = now as i64 - i64::from(wire.silent_ms);
            let (run, is_new) = self.runs.find(wire.member_id, wire.epoch, heard);
            if is_new {
                self.deadlines.add(now, Due::Run(Arc::downgrade(&run)));
            }
            run
        };
        runs.iter().map(read).collect()
    }

    fn merge(
        &self,
        sender: &Sender,
        key: ServiceKey,
        mut facts: Vec<Fact>,
        newer: &mut Parcel,
        objections: &mut v1::RegistryObjections,
    ) {
        let context = self.context(self.lease.moment());
        let mut slot = self.slots.lock(&key);
        let from = sender.id;
        let hearing = Hearing {
            from,
            is_whole: slot.is_whole(),
        };
        let is_kept = slot.is_kept();
        let is_followed = is_kept
            || slot
                .get(&key)
                .is_some_and(|service| service.mirror.is_some());
        if !is_kept {
            objections.foreign_slots.push(key.slot().number().into());
        }
        if !is_followed {
            // Only what happens to its own clients' instances is this node's business.
            let Some(service) = slot.get(&key) else {
                return;
            };
            facts.retain(|fact| service.get(fact.id()).is_some());
        }
        let (service, made) = self.slots.open(&mut slot, key);
        let key = service.key().clone();
        let routes = self.nodes.routes();
        let replicas = routes.of(key.slot().number()).replicas.iter();
        let missed = replicas
            .filter(|node| is_kept && (sender.is_behind || sender.unreachable.contains(node)));
        let before = service.len();
        let (mut bereft, mut left, mut changes) = (Vec::new(), Vec::new(), 0);
        for fact in facts {
            // Or nodes would give each other back for ever what each forgets.
            let is_history = |gone: &Tombstone| {
                context.moment.unix.saturating_sub(gone.at) > self.options.tombstone_retention
            };
            if matches!(&fact, Fact::Removal(gone) if is_history(gone))
                && service.get(fact.id()).is_none()
            {
                continue;
            }
            if matches!(&fact, Fact::Removal(gone) if !is_kept && !self.believes(from, service, gone))
            {
                continue;
            }
            let stamp = fact.stamp();
            self.revisions.observe(stamp.claim.max(stamp.revision));
            let merged = service.merge(fact.clone(), hearing, context);
            if matches!(merged, Merged::Known | Merged::Taken { .. }) {
                for node in missed.clone() {
                    self.relay.tell(*node, &key, fact.clone());
                }
            }
            match merged {
                Merged::Known => {}
                Merged::Outdated(known) => {
                    newer.add(&key, &known);
                    // Only its keeper can undo a removal that was a mistake, or carry out one that was meant.
                    if let Fact::Removal(gone) = &known {
                        let is_meant = !gone.presumed;
                        self.object(from, &key, &fact, known, is_meant);
                    }
                }
                Merged::Doubted(known) => {
                    let deregistered = matches!(&known, Some(Fact::Removal(gone)) if gone.is_deregistration_since(stamp.revision));
                    if let Some(known) = known {
                        self.object(from, &key, &fact, known, false);
                    }
                    objections.doubts.push(doubt(&key, &fact, deregistered));
                }
                Merged::Defended(fact) => {
                    changes += 1;
                    self.tell(&key, &fact, Telling::default());
                }
                Merged::Taken { changed, former } => {
                    changes += u64::from(changed);
                    if is_kept {
                        let mut telling =
                            Telling::after(former.as_ref().and_then(Owner::other_node));
                        telling.from = Some(from);
                        self.tell(&key, &fact, telling);
                    }
                    match (fact, former) {
                        (Fact::Removal(tombstone), Some(owner)) => bereft.push((tombstone, owner)),
                        (Fact::Instance { record, .. }, Some(owner)) if !is_followed => {
                            left.push((record, owner))
                        }
                        _ => {}
                    }
                }
            }
        }
        let counters = &self.counters;
        counters
            .instances
            .add(service.len().saturating_sub(before) as u64);
        counters
            .instances
            .subtract(before.saturating_sub(service.len()) as u64);
        for (record, owner) in left {
            if owner.session().is_some_and(|session| session.is_attached()) {
                // Its client is still here, and wants to know what becomes of it.
                self.mirror(service, false);
            } else {
                self.forget(service, record.id());
            }
        }
        let subscribers = (changes > 0).then(|| self.changed(service)).flatten();
        self.schedule_trim(service, context.moment);
        self.slots.count_replicated(service);
        let reaped = self.slots.reap(&mut slot, &key);
        drop(slot);

        publish(subscribers);
        counters.services.add(u64::from(made));
        counters.services.subtract(u64::from(reaped));
        counters.changes_elsewhere.add(changes);
        for (tombstone, owner) in bereft {
            self.bereave(&key, tombstone, &owner);
        }
    }

    /// Tells the owner node of an instance what this node knows instead. An edge, and a mirror of an edge's instance, go
    /// through the sender: with the update itself if it `outranks` the instance, and otherwise with a doubt.
    fn object(&self, from: u64, key: &Arc<ServiceKey>, told: &Fact, known: Fact, outranks: bool) {
        let Some(keeper) = told.keeper() else {
            return;
        };
        let routes = self.nodes.routes();
        if routes.of(key.slot().number()).is_kept || self.hears(&routes, keeper) {
            self.relay.tell(keeper, key, known);
        } else if outranks {
            self.relay.tell(from, key, known);
        } else {
            self.relay.doubt(from, doubt(key, told, false));
        }
    }

    /// Renews a doubted record if this node owns it. A replica passes the doubt on to the owner node.
    pub(super) fn resolve(&self, from: u64, doubt: v1::RegistryDoubt) -> Option<()> {
        let key = convert::service_key(doubt.service.as_ref()).ok()?;
        let slot = self.slots.lock(&key);
        let (record, owner) = slot.get(&key)?.get(&doubt.id)?;
        let passes_on = slot.is_kept() && record.revision() == doubt.revision;
        let owner = owner.other_node();
        drop(slot);
        match owner {
            None => self.renew(&key, &doubt.id, doubt.revision),
            Some(node) if passes_on && node != from => self.relay.doubt(node, doubt),
            Some(_) => {}
        }
        Some(())
    }

    /// Gives an instance of this node's a new revision, if it still has this one.
    pub(super) fn renew(&self, key: &ServiceKey, id: &[u8], revision: u64) {
        let mut slot = self.slots.lock(key);
        let Some(service) = slot.get_mut(key) else {
            return;
        };
        let is_it = service
            .get(id)
            .is_some_and(|(record, _)| record.revision() == revision);
        if is_it && let Some(fact) = service.defend(id, revision, self.context(self.lease.moment()))
        {
            self.tell(service.key(), &fact, Telling::default());
            let subscribers = self.changed(service);
            drop(slot);
            publish(subscribers);
        }
    }

    /// Gives an instance of this node's a claim above all that it has heard of.
    pub(super) fn claim_again(&self, key: &ServiceKey, id: &[u8]) {
        if let Some(service) = self.slots.lock(key).get_mut(key) {
            service.claim_again(id, self.context(self.lease.moment()));
        }
    }

    /// The same for all of an edge's, which it claimed before it knew the cluster's clock.
    pub(super) fn claim_all_again(&self) {
        let context = self.context(self.lease.moment());
        for (slot, _) in self.runs.me.digests() {
            for service in self.slots.lock_number(slot).services_mut() {
                let own = service
                    .entries()
                    .filter(|(_, owner)| owner.elsewhere().is_none());
                for record in Vec::from_iter(own.map(|(record, _)| record.clone())) {
                    service.claim_again(record.id(), context);
                }
            }
        }
    }

    /// Tells a session here that an instance it registered has gone, or, where another client had
    /// taken it before, that.
    pub(super) fn bereave(&self, key: &Arc<ServiceKey>, mut tombstone: Tombstone, owner: &Owner) {
        let Some(session) = owner.session() else {
            return;
        };
        if !tombstone.reason.is_silence() && owner.elsewhere().is_some() {
            tombstone.reason = RemovalReason::Replaced;
        }
        self.displace(&session, key, tombstone);
    }

    /// Takes in all that a node keeps of a part of a slot. What it had there before and does not
    /// name is nobody's: perhaps another node is about to say that it is there now, so it goes at
    /// its TTL only.
    pub(super) fn take_in_part(
        &self,
        run: &Arc<Run>,
        sender: &Sender,
        part: v1::RegistryPart,
    ) -> v1::RegistryObjections {
        let facts = part.facts.unwrap_or_default();
        let named = wire::names(&facts, false);
        let objections = self.take_in_from(sender, facts);
        let Some(slot) = slot_number(part.slot) else {
            return objections;
        };
        let now = self.lease.now();
        let nobody = Run::new(run.member, 0, now as i64);
        let context = self.context(self.lease.moment());
        let mut slot = self.slots.lock_number(slot);
        for service in slot.services_mut() {
            let key = service.key().clone();
            let lost: Vec<_> = service
                .kept_by(run)
                .filter(|(record, _, claim)| {
                    is_in_part(record.id(), part.part, part.parts)
                        && record.revision().max(*claim) <= part.as_of
                        && !named.contains(&(key.clone(), record.id().to_vec()))
                })
                .map(|(record, ..)| record.clone())
                .collect();
            for record in lost {
                service.give_up(record.id(), &nobody, context);
            }
        }
        drop(slot);
        if nobody.instances() > 0 {
            self.deadlines.add(now, Due::Run(Arc::downgrade(&nobody)));
        }
        objections
    }
}
