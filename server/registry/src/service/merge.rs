//! What becomes of a fact that another node tells.

use std::cmp::Ordering;
use std::sync::Arc;

use super::{Context, Service, What};
use crate::fact::{Fact, Stamp};
use crate::lease_clock::WAY_BACK;
use crate::owner::{Keeper, Owner};
use crate::record::{Draft, Record};

/// What a fact from elsewhere did.
#[derive(Debug)]
pub(crate) enum Merged {
    /// Nothing: it was known.
    Known,
    /// Nothing: this is newer, and news to who told the other.
    Outdated(Fact),
    /// A client of this node keeps the instance, whatever others say: its record has a newer
    /// revision now, which is news to all.
    Defended(Fact),
    /// Nothing, until its keeper gives it a new revision: subscribers may know of a later one, and would not believe it.
    /// With what is known instead.
    Doubted(Option<Fact>),
    /// It counts from now on.
    Taken {
        /// False: only the owner is another.
        changed: bool,
        /// Who kept the instance before.
        former: Option<Owner>,
    },
}

/// How a fact is heard.
#[derive(Clone, Copy)]
pub(crate) struct Hearing {
    /// The node that tells it.
    pub(crate) from: u64,
    /// Whether this one knows all of the slot.
    pub(crate) is_whole: bool,
}

// === impl Service ===

impl Service {
    /// What this node knows of an instance.
    pub(crate) fn fact(&self, id: &[u8], context: Context<'_>) -> Option<Fact> {
        if let Some((by_id, entry)) = self.live.get_key_value(id) {
            return Some(entry.fact(&by_id.0, context));
        }
        let removed = self.removed.get(std::str::from_utf8(id).ok()?)?;
        Some(Fact::Removal(removed.clone()))
    }

    /// Takes a fact in if it counts more than what is known here.
    pub(crate) fn merge(&mut self, fact: Fact, hearing: Hearing, context: Context<'_>) -> Merged {
        let told = fact.stamp();

        // A record from before its claim was taken over as it was: then it should be here.
        let should_be_known =
            fact.keeper() == Some(hearing.from) && hearing.is_whole && told.revision < told.claim;
        let Some(here) = self.fact(fact.id(), context) else {
            return if should_be_known {
                Merged::Doubted(None)
            } else {
                self.accept(fact, context)
            };
        };
        let known = here.stamp();
        if self.must_defend(fact.id(), known, told, context) {
            return self
                .defend(fact.id(), told.revision, context)
                .map_or(Merged::Known, Merged::Defended);
        }
        let is_doubtful =
            told.hash != known.hash && (should_be_known || told.revision <= known.revision);
        match told.cmp(&known) {
            Ordering::Less => Merged::Outdated(here),
            Ordering::Equal => self.confirm(&fact, &here, context),
            Ordering::Greater if !told.removed && is_doubtful => Merged::Doubted(Some(here)),
            Ordering::Greater if self.knows_better(&fact, context) => Merged::Known,
            Ordering::Greater => self.accept(fact, context),
        }
    }

    /// Whether an instance is presumed gone with its node, which this one hears: who says so was cut off itself.
    fn knows_better(&self, fact: &Fact, context: Context<'_>) -> bool {
        let keeper = self.get(fact.id()).and_then(|(_, owner)| owner.elsewhere());
        matches!(fact, Fact::Removal(tombstone) if tombstone.presumed)
            && keeper.is_some_and(|keeper| keeper.run.silence(context.moment.lease) < WAY_BACK)
    }

    /// Whether a client of this node keeps the instance, and others were told something that its
    /// record does not answer: a later revision of an older claim, or that its node had gone.
    fn must_defend(&self, id: &[u8], known: Stamp, told: Stamp, context: Context<'_>) -> bool {
        let Some((by_id, entry)) = self.live.get_key_value(id) else {
            return false;
        };
        if entry.owner.elsewhere().is_some() {
            return false;
        }
        if told < known {
            return (told.claim, told.member) < (known.claim, known.member)
                && told.revision >= known.revision
                && told.hash != known.hash;
        }
        let given_up = told.removed && (told.claim, told.member) == (known.claim, known.member);
        let ttl = by_id.0.ttl_ms();
        given_up && entry.owner.is_present(context.moment.lease, ttl)
    }

    /// Gives an instance a revision above `above`, if it is this node's.
    pub(crate) fn defend(&mut self, id: &[u8], above: u64, context: Context<'_>) -> Option<Fact> {
        self.get(id)
            .filter(|(_, owner)| owner.elsewhere().is_none())?;
        let (record, entry) = self.take(id, context)?;
        let revision = context.revision_after(above.max(record.revision()));
        let record = Arc::new(Draft::new(record.to_instance()).into_record(revision));
        let fact = entry.fact(&record, context);
        self.put(record, entry.owner, entry.claim, context);
        Some(fact)
    }

    /// The same is known; but an instance that its owner seemed to have given up may be its again.
    fn confirm(&mut self, fact: &Fact, here: &Fact, context: Context<'_>) -> Merged {
        if let (Fact::Instance { keeper, .. }, Fact::Instance { keeper: before, .. }) = (fact, here)
            && keeper.run.epoch > before.run.epoch
        {
            let owner = self.successor(fact.id(), keeper.clone());
            self.hand_over(fact.id(), owner, None, context);
        }
        Merged::Known
    }

    fn accept(&mut self, fact: Fact, context: Context<'_>) -> Merged {
        match fact {
            // An echo of what this node has forgotten.
            Fact::Instance { keeper, .. } if Arc::ptr_eq(&keeper.run, context.me) => Merged::Known,
            Fact::Instance {
                record,
                claim,
                keeper,
            } => self.accept_instance(record, claim, keeper, context),
            Fact::Removal(tombstone) => {
                let taken = self.take(tombstone.id.as_bytes(), context);
                // A presumed removal may be followed by the real one.
                let earlier = self.removed.take_address(&tombstone.id);
                self.removed.take(&tombstone.id);
                let record = taken.as_ref().map(|(record, _)| &**record);
                self.bury(tombstone, record, earlier.as_deref(), context);
                Merged::Taken {
                    changed: taken.is_some(),
                    former: taken.map(|(_, entry)| entry.owner),
                }
            }
        }
    }

    fn accept_instance(
        &mut self,
        record: Arc<Record>,
        claim: u64,
        keeper: Keeper,
        context: Context<'_>,
    ) -> Merged {
        let id = record.id();
        let owner = self.successor(id, keeper);
        let is_same = |known: &Record| known.hash() == record.hash();
        if self.get(id).is_some_and(|(known, _)| is_same(known)) {
            return Merged::Taken {
                changed: false,
                former: self.hand_over(id, owner, Some(claim), context),
            };
        }
        let former = self.take(id, context).map(|(_, entry)| entry.owner);
        if let Ok(id) = std::str::from_utf8(id) {
            self.removed.take(id);
            self.note(id, former.is_none().then_some(What::Registered), context);
        }
        if former.is_none() {
            self.replace_loss(&record);
        }
        self.put(record, owner, claim, context);
        Merged::Taken {
            changed: true,
            former,
        }
    }

    /// Who keeps an instance when another node takes it.
    fn successor(&self, id: &[u8], keeper: Keeper) -> Owner {
        match self.get(id) {
            Some((_, owner)) => owner.taken_by(keeper),
            None => Owner::Elsewhere(keeper),
        }
    }
}
