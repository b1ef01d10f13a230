//! A service's instances as an operator sees them: those out of service included, each with one state, searched and paged.

use crate::holders::Anonymous;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use quorate_policy::router::Availability;
use quorate_proto::{convert, v1};
use quorate_types::{Error, InstanceStatus, ServiceKey};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Registry;
use crate::overrides::Rules;
use crate::record::{Draft, Record};

/// The most zones, and the most versions, that a page lists.
const MAX_FACETS: usize = 100;

/// Whether an instance receives calls, and if not, why. The first state that applies counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum InstanceState {
    /// Persistent, and not registered until its first probe ends.
    Pending,
    /// An override hides it from callers.
    OutOfService,
    /// The instance reports itself unhealthy, or its probe fails.
    Down,
    /// The instance is not ready yet.
    Starting,
    /// The instance is finishing its calls in flight, and takes no new ones.
    Draining,
    /// The instance has missed its heartbeats, and is evicted unless they resume.
    Suspect,
    /// All callers avoid it for a while, because it fails more often than the others.
    Ejected,
    /// The instance is up, but its weight is 0.
    ZeroWeight,
    /// The instance is up and receives calls.
    Up,
}

/// Which instances to list, and what the registry of this node does not know about them.
#[derive(Debug, Default)]
pub struct InstanceQuery {
    /// Words that must all occur in the id, the address or a `name=value` label, in any ASCII case.
    pub search: String,
    /// Only the instance with this id.
    pub id: Option<String>,
    /// Only instances in this state.
    pub state: Option<InstanceState>,
    /// Only instances in this zone.
    pub zone: Option<String>,
    /// Only instances of this version.
    pub version: Option<String>,
    /// Only instances with a greater id.
    pub after: String,
    /// The size of the page.
    pub limit: usize,
    /// The ids of the instances whose owner nodes miss their heartbeats.
    pub suspects: HashSet<Vec<u8>>,
    /// The ids of the instances that are ejected for all callers.
    pub ejected: HashSet<Vec<u8>>,
}

/// One page of a service's instances. The counts are those of the whole service.
#[derive(Debug, Default)]
pub struct InstancePage {
    /// In the order of their ids.
    pub instances: Vec<InstanceDetails>,
    /// Whether another page follows.
    pub more: bool,
    /// The instances that pass the filters, on all pages.
    pub matching: usize,
    /// The number of instances in each state that occurs. The workers at an address count once, in their best state.
    pub states: BTreeMap<InstanceState, u32>,
    /// The first zones, by name.
    pub zones: Vec<String>,
    /// The first versions, by name.
    pub versions: Vec<String>,
    /// False while instances may be missing, as after a restart.
    pub complete: bool,
    /// Which instances can take calls.
    pub capacity: v1::ServiceCapacity,
}

/// One instance of a page.
#[derive(Debug)]
pub struct InstanceDetails {
    /// The instance as registered, before overrides.
    pub instance: v1::Instance,
    /// Whether it receives calls.
    pub state: InstanceState,
    /// Whether it can take calls under the policy.
    pub availability: Availability,
    /// The instance's weight after overrides.
    pub weight: u16,
    /// The kind of owner that keeps the instance registered.
    pub owner: v1::InstanceOwner,
    /// The member that receives its heartbeats or probes it; 0 while it is pending.
    pub owner_member_id: u64,
    /// The overrides that apply to the instance, oldest first.
    pub overrides: Vec<v1::Override>,
    /// The health probe, if the instance is persistent and has one.
    pub probe: Option<v1::Probe>,
}

/// An instance, with what had to be read under its slot's lock.
struct Candidate {
    record: Arc<Record>,
    /// `None` while it is pending.
    owner: Option<(u64, v1::InstanceOwner)>,
    is_silent: bool,
}

impl Registry {
    /// The members that own a service's instances. Makes this node mirror the service if it is no replica, so call it
    /// before [`instances`](Self::instances).
    ///
    /// # Errors
    /// `ResourceExhausted` if this node mirrors too many services.
    pub async fn owners(&self, key: &ServiceKey) -> Result<BTreeSet<u64>, Error> {
        self.plane.learn(key, &Anonymous).await?;
        let slot = self.plane.slots.lock(key);
        let entries = slot.get(key).into_iter().flat_map(|one| one.entries());
        let me = self.plane.options.member_id;
        Ok(entries
            .map(|(_, owner)| owner.other_node().unwrap_or(me))
            .collect())
    }

    /// One page of a service's instances. Looks at all of them, but not under the slot's lock.
    #[must_use]
    pub fn instances(&self, key: &ServiceKey, query: &InstanceQuery) -> InstancePage {
        let (overrides, complete) = {
            let slot = self.plane.slots.lock(key);
            let freshness = slot.freshness(key, self.plane.lease.now());
            (slot.overrides.clone(), freshness.complete)
        };
        let (mut all, rules) = (self.candidates(key), Rules::of(&overrides, key));
        for one in &mut all {
            one.record = rules.updated(&one.record);
        }
        let search = query.search.to_ascii_lowercase();
        let words: Vec<_> = search.split_whitespace().collect();
        let (mut zones, mut versions) = (BTreeSet::new(), BTreeSet::new());
        let (mut page, mut found, mut text) = (InstancePage::default(), Vec::new(), String::new());
        let mut endpoints = HashMap::new();
        for (position, one) in all.iter().enumerate() {
            let (record, state) = (&one.record, one.state(&rules, query));
            let (zone, version) = (record.place().1, record.version());
            let best = endpoints.entry(record.endpoint_id()).or_insert(state);
            *best = state.max(*best);
            zones.insert(zone);
            versions.insert(version);
            let is = |wanted: &Option<String>, actual: &[u8]| {
                wanted.as_ref().is_none_or(|one| one.as_bytes() == actual)
            };
            if query.state.is_none_or(|wanted| wanted == state)
                && is(&query.id, record.id())
                && is(&query.zone, zone)
                && is(&query.version, version)
                && has_words(record, &words, &mut text)
            {
                page.matching += 1;
                found.extend(
                    (record.id() > query.after.as_bytes()).then_some((one, state, position)),
                );
            }
        }
        for state in endpoints.into_values() {
            *page.states.entry(state).or_default() += 1;
        }
        page.more = found.len() > query.limit;
        if page.more {
            found.select_nth_unstable_by_key(query.limit, |&(one, ..)| one.record.id());
            found.truncate(query.limit);
        }
        found.sort_unstable_by_key(|&(one, ..)| one.record.id());
        let registered = all.iter().take_while(|one| one.owner.is_some());
        let records = registered.map(|one| &*one.record);
        let capacity = self.plane.routing(key).capacity(&rules, records);
        let details = |(one, state, position): (_, _, usize)| {
            let availability = capacity.instances.get(position).copied();
            let availability = availability.unwrap_or(Availability::NotUp);
            self.details(key, &rules, one, state, availability)
        };
        InstancePage {
            instances: found.into_iter().map(details).collect(),
            capacity: self.plane.capacity(key),
            zones: facets(zones),
            versions: facets(versions),
            complete,
            ..page
        }
    }

    /// The registered instances, and then the persistent ones that are not registered yet.
    fn candidates(&self, key: &ServiceKey) -> Vec<Candidate> {
        let plane = &self.plane;
        let slot = plane.slots.lock(key);
        let entries = slot.get(key).into_iter().flat_map(|one| one.entries());
        let registered = entries.map(|(record, owner)| {
            let keeper = owner.keeper(&plane.runs.me);
            Candidate {
                record: record.clone(),
                owner: Some((keeper.run.member, keeper.kind())),
                is_silent: plane.is_silent(key, record, owner),
            }
        });
        let mut all: Vec<_> = registered.collect();
        drop(slot);
        let Some(definitions) = plane.persistent.definitions.get() else {
            return all;
        };
        let ids = std::cell::LazyCell::new(|| -> HashSet<&[u8]> {
            all.iter().map(|one| one.record.id()).collect()
        });
        let is_pending = |one: &v1::Instance| !ids.contains(one.id.as_bytes());
        let pending = definitions.find(key.namespace(), Some(key.name()), &is_pending, usize::MAX);
        drop(ids);
        let pending = pending.into_iter().map(|one| one.instance);
        all.extend(pending.flat_map(convert::instance).map(|one| Candidate {
            record: Draft::new(one).into_record(0).into(),
            owner: None,
            is_silent: false,
        }));
        all
    }

    fn details(
        &self,
        key: &ServiceKey,
        rules: &Rules<'_>,
        one: &Candidate,
        state: InstanceState,
        availability: Availability,
    ) -> InstanceDetails {
        let instance = one.record.to_wire();
        let definition = self.plane.persistent.definition(key, &instance.id);
        let (owner_member_id, owner) = one.owner.unwrap_or((0, v1::InstanceOwner::Persistent));
        InstanceDetails {
            instance,
            state,
            availability,
            weight: rules.weight(&one.record),
            owner: match definition {
                Some(_) => v1::InstanceOwner::Persistent,
                None => owner,
            },
            owner_member_id,
            overrides: rules.about(&one.record).cloned().collect(),
            probe: definition.and_then(|definition| definition.probe),
        }
    }
}

impl Candidate {
    fn state(&self, rules: &Rules<'_>, query: &InstanceQuery) -> InstanceState {
        let (record, id) = (&*self.record, self.record.id());
        match record.status() {
            _ if self.owner.is_none() => InstanceState::Pending,
            _ if rules.hides(record) => InstanceState::OutOfService,
            InstanceStatus::Down => InstanceState::Down,
            InstanceStatus::Starting => InstanceState::Starting,
            InstanceStatus::Draining => InstanceState::Draining,
            _ if self.is_silent || query.suspects.contains(id) => InstanceState::Suspect,
            _ if query.ejected.contains(record.endpoint_id().as_bytes()) => InstanceState::Ejected,
            _ if rules.weight(record) == 0 => InstanceState::ZeroWeight,
            InstanceStatus::Up => InstanceState::Up,
        }
    }
}

/// `words` are in lower case; `text` is a buffer.
fn has_words(record: &Record, words: &[&str], text: &mut String) -> bool {
    if words.is_empty() {
        return true;
    }
    text.clear();
    record.write_searchable(text);
    text.make_ascii_lowercase();
    words.iter().all(|word| text.contains(word))
}

fn facets(names: BTreeSet<&[u8]>) -> Vec<String> {
    let names = names.into_iter().filter(|name| !name.is_empty());
    let names = names.map(|name| String::from_utf8_lossy(name).into_owned());
    names.take(MAX_FACETS).collect()
}
