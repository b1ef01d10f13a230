//! A service as somebody sees it who does not see it as it is: through a selector, with overrides, or with the copies
//! from other regions that its failover uses.
//!
//! The order of a service's changes does not tell what has changed for such a subscriber. So it holds on to the *cut* it
//! was sent last, a pointer for each instance, and its delta is the difference to the next. Subscribers with the same
//! selector share their cuts, and the deltas between them.
//!
//! A cut costs time and memory by the size of its service, and counts so toward a shared limit. The room is reserved
//! before the work: beyond its share a new selector is rejected, and a subscription whose service has grown is ended. Subscribers
//! without a selector then share one cut that they do not keep, and get snapshots.

use crate::holders::{Charge, Holder, Pool};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::Bound::Unbounded;
use std::sync::{Arc, Weak};

use quorate_proto::v1::ServiceCapacity;
use quorate_types::origin::ORIGIN_METADATA;
use quorate_types::{ContentHash, Error, ErrorCode, InstanceStatus, RemovalReason, Selector};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::Service;
use crate::capacity::Routing;
use crate::lease_clock::Moment;
use crate::overrides::Rules;
use crate::policies::ServicePolicy;
use crate::push::Push;
use crate::record::{ById, Record};
use crate::view::{Freshness, Position, Tombstone, View};

/// Some instances of a service at one version.
#[derive(Debug)]
pub(crate) struct Cut {
    /// Without one, no reader keeps it.
    charge: Option<Charge>,
    position: Position,
    /// If it is not complete: a hash of the overridden instances. Its readers keep what they knew before, so they need a
    /// snapshot when one turns out to be out of service, though it never was in a cut.
    caveat: Option<u64>,
    records: HashSet<ById>,
}

/// A capacity, with the routing that it was counted by.
type Counted = Option<Box<(Routing, ServiceCapacity)>>;

/// What readers must have in common to share a cut: the selector, and whether they get standby instances.
type Kind = (Option<Arc<Selector>>, bool);

/// What was worked out for a service's newest version.
#[derive(Default)]
pub(super) struct Cuts {
    order: u64,
    is_overridden: Option<bool>,
    counts: Option<Counts>,
    capacity: Counted,
    shared: HashMap<Kind, Weak<Cut>>,
    /// The cuts without a selector, if no reader keeps them; by whether they have standby instances.
    uncharged: [Option<Arc<Cut>>; 2],
}

/// The numbers of a service's local endpoints.
#[derive(Clone, Copy, Default)]
pub(crate) struct Counts {
    pub(crate) all: usize,
    /// In service, with status `Up`.
    pub(crate) up: usize,
    pub(crate) out_of_service: usize,
}

/// What a reader wants, and has.
#[derive(Debug, Default)]
pub(crate) struct Reading {
    selector: Option<Arc<Selector>>,
    /// What it was sent last, or said it has.
    position: Option<Position>,
    cut: Option<Arc<Cut>>,
    /// Where the cuts that it makes count. A single read has none.
    account: Option<(Pool, Holder)>,
    /// The room for its next cut.
    reserved: Option<Charge>,
    obeys_policy: bool,
    knows_standby: bool,
    /// It may know newer instances from another node, which a stale snapshot must not remove.
    may_know_more: bool,
    /// The policy by whose subsets, lanes and zones its `subset=` is applied.
    policy: Option<Arc<ServicePolicy>>,
}

/// What a reading needs from outside of the service.
pub(crate) struct Conditions<'a> {
    pub(crate) epoch: u64,
    pub(crate) freshness: Freshness,
    pub(crate) rules: Rules<'a>,
    pub(crate) moment: Moment,
}

impl Reading {
    /// # Errors
    /// `InvalidArgument` if the selector is wrong.
    pub(crate) fn new(selector: &str, known: Option<Position>) -> Result<Self, Error> {
        let selector: Selector = selector.parse()?;
        if selector.subset.is_some() && selector.consumer.is_none() {
            return Err(Error::new(
                ErrorCode::InvalidArgument,
                "a selector with subset= also needs consumer=NAME; otherwise all clients would \
                 get the same subset",
            ));
        }
        let selector = (selector != Selector::default()).then(|| selector.into());
        Ok(Self {
            selector,
            position: known,
            may_know_more: known.is_some(),
            ..Self::default()
        })
    }

    /// The same for a client that uses standby instances only when no other can take a call.
    pub(crate) fn knowing_standby(self, knows_standby: bool) -> Self {
        Self {
            knows_standby,
            ..self
        }
    }

    /// The same for an SDK, which keeps its instances when it changes nodes.
    /// One that routes by the service's policy `obeys_policy`. Any other would only get more instances from that.
    pub(crate) fn of_session(self, obeys_policy: bool) -> Self {
        Self {
            may_know_more: true,
            obeys_policy,
            ..self
        }
    }

    /// Makes it a subscriber's, which keeps its cuts as far as its holder's share of `pool` goes.
    pub(crate) fn charge_to(&mut self, pool: &Pool, holder: Holder) {
        self.account = Some((pool.clone(), holder));
    }

    /// Looks the policy up, if it matters to this reading.
    pub(crate) fn update_policy(&mut self, current: impl FnOnce() -> Option<Arc<ServicePolicy>>) {
        if self.obeys_policy && has_subset(self) {
            self.policy = current();
        }
    }
}

impl Service {
    /// The instances that some rules are about.
    pub(crate) fn touched_by(&self, rules: &Rules<'_>) -> impl Iterator<Item = &Arc<Record>> {
        let all = self.by_order.values().take_while(|_| !rules.is_empty());
        all.filter(|record| rules.update(record).is_some() || rules.about(record).next().is_some())
    }

    /// Counts the endpoints under the overrides in force, once per version of the service.
    pub(crate) fn counts(&mut self, rules: &Rules<'_>) -> Counts {
        if rules.is_empty() && self.workers.is_empty() {
            return Counts {
                all: self.len() - self.copy_count(),
                up: self.up(),
                out_of_service: 0,
            };
        }
        if let Some(counts) = self.cuts().counts {
            return counts;
        }
        // Whether each is up; `None` if it is out of service.
        let mut endpoints = HashMap::new();
        for record in self.by_order.values().filter(|one| one.region().is_none()) {
            let best = endpoints.entry(record.endpoint_id()).or_default();
            *best = (!rules.hides(record))
                .then(|| rules.status(record) == InstanceStatus::Up)
                .max(*best);
        }
        let count = |state| endpoints.values().filter(|one| **one == state).count();
        let counts = Counts {
            all: endpoints.len(),
            up: count(Some(true)),
            out_of_service: count(None),
        };
        *self.cuts.counts.insert(counts)
    }

    /// The capacity of this version of the service, if it was counted.
    pub(crate) fn counted(&mut self) -> &mut Counted {
        &mut self.cuts().capacity
    }

    /// Reserves the room for a subscriber's next cut, unless it needs none of its own. Returns whether there is room.
    pub(crate) fn reserve_cut(&mut self, reading: &mut Reading) -> bool {
        let (Some(_), Some((pool, holder))) = (&reading.selector, &reading.account) else {
            return true;
        };
        let kind = self.kind(reading);
        let shared = self.cuts().shared.get(&kind);
        if shared.is_some_and(|cut| cut.strong_count() > 0) {
            return true;
        }
        reading.reserved = None;
        // The next cut replaces one that nobody else has.
        if let Some(own) = reading.cut.as_mut().and_then(Arc::get_mut) {
            own.charge = None;
        }
        reading.reserved = pool.take(*holder, self.len());
        reading.reserved.is_some()
    }

    /// The revision at which a reader stands, if there is nothing to tell it.
    pub(crate) fn has_no_news(
        &mut self,
        reading: &mut Reading,
        conditions: &Conditions<'_>,
    ) -> Option<u64> {
        let known = reading.position?;
        if reading.cut.is_none() && self.is_seen_as_it_is(reading, conditions) {
            return (known == self.position(conditions.epoch)).then_some(known.revision);
        }
        let cut = self.cut(reading, conditions);
        let has_seen = self.has_seen(reading, cut.clone());
        // The room stays reserved for the cut that it is about to be sent.
        reading.reserved = Arc::into_inner(cut).and_then(|cut| cut.charge);
        has_seen.then_some(known.revision)
    }

    /// What a reader has to be told, which it counts as having then; and whether somebody has to forget that in a while.
    pub(crate) fn read(
        &mut self,
        reading: &mut Reading,
        conditions: &Conditions<'_>,
    ) -> Option<(Arc<Push>, bool)> {
        let is_plain = self.is_seen_as_it_is(reading, conditions);
        let (from, to, cuts) = if is_plain && reading.cut.is_none() {
            let to =
                Some(self.position(conditions.epoch)).filter(|to| reading.position != Some(*to))?;
            let from = self.delta_from(reading.position, conditions.epoch);
            (from, to, None)
        } else {
            let cut = self.cut(reading, conditions);
            if self.has_seen(reading, cut.clone()) {
                return None;
            }
            let before = reading
                .cut
                .take()
                .filter(|before| before.caveat == cut.caveat)
                .filter(|before| before.position.epoch == cut.position.epoch);
            reading.cut = (!is_plain && cut.charge.is_some()).then(|| cut.clone());
            let from = reading.position.filter(|_| before.is_some());
            let from = from.map(|from| from.revision);
            (from, cut.position, Some((before, cut)))
        };
        reading.position = Some(to);
        let mut freshness = conditions.freshness;
        freshness.complete &= !(freshness.is_stale && reading.may_know_more);
        let is_shared = self.subscribers.len() > 1
            && !has_subset(reading)
            && (from.is_some() || !freshness.is_stale);
        if is_shared && let Some(push) = self.pushes.find(from, to) {
            return Some((push.clone(), false));
        }
        let (instances, removed) = match cuts {
            None => self.since(from),
            Some((before, cut)) => self.between(before.as_deref(), &cut, conditions),
        };
        // Clients mistrust it when many go for this reason, but a subset may change as a whole.
        let absent = if has_subset(reading) {
            RemovalReason::Unselected
        } else {
            RemovalReason::SessionLost
        };
        let view = View {
            key: self.key.clone(),
            position: to,
            from,
            instances,
            removed,
            freshness,
            absent,
        };
        let push = Arc::new(Push::new(view));
        let must_forget = is_shared && self.pushes.keep(&push);
        Some((push, must_forget))
    }

    fn kind(&self, reading: &Reading) -> Kind {
        let has_standby = reading.knows_standby && self.copy_count() > 0;
        (reading.selector.clone(), has_standby)
    }

    fn cuts(&mut self) -> &mut Cuts {
        if self.cuts.order != self.order {
            self.cuts = Cuts {
                order: self.order,
                ..Cuts::default()
            };
        }
        &mut self.cuts
    }

    fn is_seen_as_it_is(&mut self, reading: &Reading, conditions: &Conditions<'_>) -> bool {
        if self.cuts().is_overridden.is_none() {
            let is_overridden = self.touched_by(&conditions.rules).next().is_some();
            self.cuts.is_overridden = Some(is_overridden);
        }
        reading.selector.is_none()
            && self.cuts.is_overridden == Some(false)
            && self.copy_count() == 0
    }

    /// Whether a reader has what is in a cut; it holds on to this one then.
    fn has_seen(&self, reading: &mut Reading, cut: Arc<Cut>) -> bool {
        let has_seen = reading.position.is_some_and(|known| {
            let is_as_complete = match &reading.cut {
                Some(before) => before.caveat == cut.caveat,
                None if cut.caveat.is_some() => known.revision == self.order,
                None => (self.floor..=self.order).contains(&known.revision),
            };
            is_as_complete
                && known.epoch == cut.position.epoch
                && known.content_hash == cut.position.content_hash
        });
        if has_seen {
            reading.cut = cut.charge.is_some().then_some(cut);
        }
        has_seen
    }

    fn cut(&mut self, reading: &mut Reading, conditions: &Conditions<'_>) -> Arc<Cut> {
        let reserved = reading.reserved.take();
        let kind = self.kind(reading);
        let shared = self.cuts().shared.get(&kind);
        if let Some(cut) = shared.and_then(Weak::upgrade) {
            return cut;
        }
        #[cfg(test)]
        crate::tests::CUTS_MADE.with(|made| made.update(|made| made + 1));
        let selector = reading.selector.as_deref();
        let policy = reading.policy.as_deref();
        let show = |record| conditions.rules.show(record);
        // A reader that names an origin gets the instances as they are.
        let names_origin = selector.is_some_and(|it| it.metadata.contains_key(ORIGIN_METADATA));
        let copies = self
            .copies
            .as_ref()
            .filter(|it| it.count > 0 && !names_origin);
        let shares = copies.map(|it| {
            let all = Vec::from_iter(self.by_order.values().filter_map(show));
            it.failover.decide(&all, conditions.freshness.complete)
        });
        let passed = (self.by_order.values()).filter(|record| {
            selector.is_none_or(|selector| match conditions.rules.update(record) {
                Some(_) => conditions.rules.updated(record).passes(selector),
                None => record.passes(selector),
            })
        });
        let mut records = Vec::from_iter(passed.filter_map(show));
        if let Some(shares) = &shares {
            records.retain(|record| shares.includes(record, kind.1));
        }
        if let Some((size, consumer)) = selector.and_then(|it| it.subset.zip(it.consumer.as_ref()))
            && records.len() > size.get()
        {
            records = choose(records, size.get(), consumer, policy);
        }
        if let Some(shares) = &shares {
            shares.apply(&mut records, kind.1);
        }
        let mut hash = ContentHash::default();
        records.iter().for_each(|record| hash += record.hash());
        // Versions under different selectors do not compare. Nor do those of a subset under different policies.
        let mark = selector.map_or(0, |selector| {
            let policy = policy.map(|policy| policy.changed_at_ms);
            BuildHasherDefault::<DefaultHasher>::new().hash_one((selector, policy)) >> 16
        });
        let account = reading.account.as_ref();
        let cut = Arc::new(Cut {
            charge: reserved
                .or_else(|| account.and_then(|(pool, holder)| pool.take(*holder, self.len()))),
            position: Position {
                epoch: conditions.epoch ^ mark ^ u64::from(kind.1),
                revision: self.order,
                content_hash: hash.value(),
            },
            caveat: (!conditions.freshness.complete || conditions.freshness.is_stale).then(|| {
                self.touched_by(&conditions.rules)
                    .fold(0, |all, record| all ^ record.hash().value())
            }),
            records: records.into_iter().map(ById).collect(),
        });
        let is_left_here = cut.charge.is_none() && account.is_some() && selector.is_none();
        if is_left_here {
            self.cuts.uncharged[usize::from(kind.1)] = Some(cut.clone());
        }
        if (cut.charge.is_some() || is_left_here) && !has_subset(reading) {
            let shared = &mut self.cuts.shared;
            if shared.len() == shared.capacity() {
                shared.retain(|_, cut| cut.strong_count() > 0);
                // Room for as many again, so that purging takes amortized constant time.
                shared.reserve(shared.len());
            }
            shared.insert(kind, Arc::downgrade(&cut));
        }
        cut
    }

    /// What is new in a cut, and what is not in it and why.
    fn between(
        &self,
        before: Option<&Cut>,
        cut: &Cut,
        conditions: &Conditions<'_>,
    ) -> (Vec<Arc<Record>>, Vec<Tombstone>) {
        let is_new = |one: &&ById| {
            before
                .and_then(|before| before.records.get(*one))
                .is_none_or(|old| old.0.hash() != one.0.hash())
        };
        let is_out = |record: &Arc<Record>| conditions.rules.hides(record);
        let why = |record: &Arc<Record>| {
            let id = String::from_utf8_lossy(record.id());
            let reason = match self.get(record.id()) {
                Some((now, _)) if is_out(now) => RemovalReason::Operator,
                Some(_) => RemovalReason::Unselected,
                None => RemovalReason::SessionLost,
            };
            self.removed
                .get(&id)
                .cloned()
                .unwrap_or_else(|| Tombstone::notice(&id, reason, 0, conditions.moment))
        };
        let removed = match before {
            Some(before) => before
                .records
                .difference(&cut.records)
                .map(|one| why(&one.0))
                .collect(),
            None => {
                let out = self
                    .touched_by(&conditions.rules)
                    .filter(|record| is_out(record));
                out.map(why)
                    .chain(self.removed.above(Unbounded).cloned())
                    .collect()
            }
        };
        let new = cut.records.iter().filter(is_new);
        (new.map(|one| one.0.clone()).collect(), removed)
    }
}

/// At most `size` endpoints of each region and group that the policy routes to, by rendezvous hashing (Thaler and Ravishankar,
/// 1998). So a small canary, lane or zone cannot drop out.
fn choose(
    records: Vec<Arc<Record>>,
    size: usize,
    consumer: &str,
    policy: Option<&ServicePolicy>,
) -> Vec<Arc<Record>> {
    let seed = xxh3_64(consumer.as_bytes());
    let mut groups: BTreeMap<u64, Vec<_>> = BTreeMap::new();
    for record in records {
        let group = policy.map_or(0, |policy| record.stratum(&policy.policy));
        let group = record
            .region()
            .map_or(group, |region| xxh3_64_with_seed(region, group));
        groups.entry(group).or_default().push(record);
    }
    for group in groups.values_mut().filter(|group| group.len() > size) {
        let rank = |record: &Arc<Record>| {
            let hash = xxh3_64_with_seed(record.endpoint_id().as_bytes(), seed);
            (!record.takes_calls(), hash)
        };
        // The workers at an address have one rank.
        let mut best = BTreeSet::new();
        for rank in group.iter().map(rank) {
            if best.len() < size || best.last() > Some(&rank) {
                best.insert(rank);
            }
            if best.len() > size {
                best.pop_last();
            }
        }
        group.retain(|record| best.last() >= Some(&rank(record)));
    }
    groups.into_values().flatten().collect()
}

fn has_subset(reading: &Reading) -> bool {
    reading
        .selector
        .as_ref()
        .is_some_and(|selector| selector.subset.is_some())
}
