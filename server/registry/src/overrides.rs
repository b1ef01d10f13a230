//! Operator overrides of instances. An override changes what consumers see, never the stored or replicated record. It
//! therefore outlasts any registration, and clearing it restores the state that the instance reports.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use quorate_proto::v1::r#override::Effect;
use quorate_proto::v1::{AddressUpdate, Override, OverrideTarget, RegistryPreview};
use quorate_types::{InstanceStatus, SLOTS, ServiceKey, input, origin};

use crate::Registry;
use crate::plane::publish;
use crate::record::Record;
use crate::service::What;
use crate::updates::{self, ServiceUpdates, Updates};

/// The overrides in force, indexed so that a lookup visits only those that can match.
#[derive(Default)]
pub(crate) struct Overrides {
    /// The oldest first.
    all: Vec<Override>,
    /// The overrides indexed by the service's name in the target; the empty name matches every service.
    by_service: HashMap<String, Matches>,
    /// Nacos's updates of instances, which apply before the overrides.
    pub(crate) updates: Updates,
}

/// Indexes into [`Overrides::all`], in ascending order.
#[derive(Default)]
struct Matches {
    budgets: Vec<usize>,
    /// The others, by the first of instance (id or address), host and zone that the target names.
    by_instance: HashMap<Vec<u8>, Vec<usize>>,
}

/// The overrides for the instances of one service.
pub(crate) struct Rules<'a> {
    all: &'a [Override],
    namespace: &'a str,
    matches: [Option<&'a Matches>; 2],
    updates: Option<&'a ServiceUpdates>,
}

fn fits(wanted: &str, found: &[u8]) -> bool {
    wanted.is_empty() || wanted.as_bytes() == found
}

/// Splits `NAME@region:REGION`.
fn split_region(text: &str) -> (&str, Option<&[u8]>) {
    match (text.rsplit_once('@'), origin::region_in_id(text.as_bytes())) {
        (Some((name, _)), Some(region)) if !name.is_empty() => (name, Some(region)),
        _ => (text, None),
    }
}

/// Whether an instance has a target's host and zone. Those repeat between regions, so they are this region's unless
/// the target names another.
fn is_at(target: &OverrideTarget, record: &Record) -> bool {
    let (host, zone) = record.place();
    let Some(region) = record.region() else {
        return fits(&target.host, host) && fits(&target.zone, zone);
    };
    let parts = [&target.id, &target.host, &target.zone].map(|text| split_region(text));
    let [_, (wanted_host, _), (wanted_zone, _)] = parts;
    let mut named = parts.iter().filter_map(|(_, region)| *region).peekable();
    (named.peek().is_some() || (wanted_host.is_empty() && wanted_zone.is_empty()))
        && named.all(|name| name.eq_ignore_ascii_case(region))
        && fits(wanted_host, host)
        && fits(wanted_zone, zone)
}

impl Overrides {
    pub(crate) fn new(all: Vec<Override>) -> Self {
        let mut by_service: HashMap<String, Matches> = HashMap::new();
        for (index, one) in all.iter().enumerate() {
            let Some(target) = &one.target else { continue };
            let matches = by_service.entry(target.service.clone()).or_default();
            if matches!(one.effect, Some(Effect::EvictionPercent(_))) {
                matches.budgets.push(index);
            } else {
                let mut names = [&target.id, &target.host, &target.zone].into_iter();
                let name = names
                    .find(|name| !name.is_empty())
                    .map_or("", String::as_str);
                matches
                    .by_instance
                    .entry(name.into())
                    .or_default()
                    .push(index);
                if let (place, Some(_)) = split_region(name) {
                    matches
                        .by_instance
                        .entry(place.into())
                        .or_default()
                        .push(index);
                }
                let address = input::address(&target.id);
                if address != target.id {
                    let indexes = matches.by_instance.entry(address.into()).or_default();
                    indexes.push(index);
                }
            }
        }
        Self {
            all,
            by_service,
            updates: Updates::default(),
        }
    }

    fn with_updates(self, updates: Updates) -> Self {
        Self { updates, ..self }
    }

    /// One override with this target, to find the instances that it matches.
    pub(crate) fn of_target(target: OverrideTarget) -> Self {
        Self::new(vec![Override {
            target: Some(target),
            ..Override::default()
        }])
    }

    /// The overrides as they would be after a change.
    pub(crate) fn changed(&self, change: &RegistryPreview) -> Self {
        let kept = self.all.iter().filter(|one| !change.remove.contains(one));
        Self::new(kept.chain(&change.add).cloned().collect()).with_updates(self.updates.clone())
    }

    fn without(&self, others: &Self) -> Self {
        let others: HashSet<&Override> = others.all.iter().collect();
        let rest = self.all.iter().filter(|one| !others.contains(one));
        Self::new(rest.cloned().collect())
    }
}

/// The eviction budget of a service, in percent, if an operator has given one.
pub(crate) fn eviction_percent(overrides: &Overrides, key: &ServiceKey) -> Option<u8> {
    let rules = Rules::of(overrides, key);
    let budgets = rules.matches().flat_map(|matches| &matches.budgets);
    let newest = budgets
        .filter(|index| rules.target(**index).is_some())
        .max()?;
    match overrides.all[*newest].effect? {
        Effect::EvictionPercent(percent) => Some(percent.min(100) as u8),
        Effect::OutOfService(_) | Effect::Weight(_) => None,
    }
}

impl<'a> Rules<'a> {
    pub(crate) fn of(overrides: &'a Overrides, key: &'a ServiceKey) -> Self {
        Self {
            all: &overrides.all,
            namespace: key.namespace(),
            matches: ["", key.name()].map(|name| overrides.by_service.get(name)),
            updates: overrides.updates.get(key),
        }
    }

    fn matches(&self) -> impl Iterator<Item = &'a Matches> + use<'a> {
        self.matches.into_iter().flatten()
    }

    /// The target of an override, unless it is in another namespace.
    fn target(&self, index: usize) -> Option<&'a OverrideTarget> {
        let target = self.all[index].target.as_ref();
        target.filter(|target| fits(&target.namespace, self.namespace.as_bytes()))
    }

    /// Whether it is certain that none applies to any instance.
    pub(crate) fn is_empty(&self) -> bool {
        self.updates.is_none() && self.matches().all(|matches| matches.by_instance.is_empty())
    }

    pub(crate) fn update(&self, record: &Record) -> Option<&'a AddressUpdate> {
        self.updates?.of(record)
    }

    /// An instance after its update, and before overrides.
    pub(crate) fn updated(&self, record: &Arc<Record>) -> Arc<Record> {
        self.update(record).map_or_else(
            || record.clone(),
            |update| updates::apply(update, record).into(),
        )
    }

    /// An instance's status after its update.
    pub(crate) fn status(&self, record: &Record) -> InstanceStatus {
        self.update(record)
            .map_or(record.status(), |update| updates::status(update, record))
    }

    /// The overrides that match an instance, oldest first.
    pub(crate) fn about(&self, record: &Record) -> impl Iterator<Item = &'a Override> + use<'a> {
        let (id, address, (host, zone)) = (record.id(), record.address(), record.place());
        // The id that a Nacos client's instance had before it became a worker.
        let former = record
            .worker()
            .filter(|_| !zone.is_empty() && record.region().is_none())
            .map(|_| [address, b"#", zone].concat());
        let applies = |target: &OverrideTarget| {
            (fits(&target.id, id)
                || former.as_deref() == Some(target.id.as_bytes())
                || input::address(&target.id).as_bytes() == address)
                && is_at(target, record)
        };
        let mut found: Vec<usize> = Vec::new();
        for matches in self.matches() {
            for name in [id, address, host, zone, &[]]
                .into_iter()
                .chain(former.as_deref())
            {
                let candidates = matches.by_instance.get(name).into_iter().flatten();
                found.extend(candidates.filter(|index| self.target(**index).is_some_and(applies)));
            }
        }
        found.sort_unstable();
        found.dedup();
        let all = self.all;
        found.into_iter().map(move |index| &all[index])
    }

    /// Whether an instance is out of service.
    pub(crate) fn hides(&self, record: &Record) -> bool {
        self.about(record)
            .any(|one| one.effect == Some(Effect::OutOfService(true)))
    }

    /// An instance's weight after overrides.
    pub(crate) fn weight(&self, record: &Record) -> u16 {
        let given = self.about(record).filter_map(|one| match one.effect {
            Some(Effect::Weight(given)) => u16::try_from(given).ok(),
            _ => None,
        });
        given.last().unwrap_or(record.weight())
    }

    /// An instance as consumers see it; `None` if it is out of service.
    pub(crate) fn show(&self, record: &Arc<Record>) -> Option<Arc<Record>> {
        let mut weight = None;
        for one in self.about(record) {
            match one.effect {
                Some(Effect::OutOfService(true)) => return None,
                Some(Effect::Weight(given)) => weight = u16::try_from(given).ok(),
                _ => {}
            }
        }
        let record = self.updated(record);
        Some(match weight {
            Some(weight) => record.weighing(weight).into(),
            None => record,
        })
    }
}

impl Registry {
    /// Replaces the updates in force, which differ in these services.
    pub(crate) fn set_updates(&self, updates: Updates, services: &HashSet<ServiceKey>) {
        let before = self.plane.slots.lock_number(0).overrides.clone();
        let now = Arc::new(Overrides::new(before.all.clone()).with_updates(updates));
        let mut changed: HashMap<u16, Vec<&ServiceKey>> = HashMap::new();
        for key in services {
            changed.entry(key.slot().number()).or_default().push(key);
        }
        let moment = self.plane.lease.moment();
        for number in 0..SLOTS {
            let mut slot = self.plane.slots.lock_number(number);
            slot.overrides = now.clone();
            let mut subscribers = Vec::new();
            for key in changed.remove(&number).into_iter().flatten() {
                if let Some(service) = slot.get_mut(key) {
                    service.restart_history(moment);
                    self.plane.regions.exports.note_change(service.key());
                    subscribers.push(service.subscribers());
                }
            }
            drop(slot);
            publish(subscribers);
        }
    }

    /// Replaces all overrides in force, the oldest first. Looks at every instance that a change may be about, so call it
    /// where that may take a moment, and one at a time.
    pub fn set_overrides(&self, all: Vec<Override>) {
        let before = self.plane.slots.lock_number(0).overrides.clone();
        if before.all == all {
            return;
        }
        let all = Arc::new(Overrides::new(all).with_updates(before.updates.clone()));
        let changes = [
            (before.without(&all), What::Restored),
            (all.without(&before), What::Overridden),
        ];
        let moment = self.plane.lease.moment();
        for number in 0..SLOTS {
            let mut slot = self.plane.slots.lock_number(number);
            slot.overrides = all.clone();
            let mut subscribers = Vec::new();
            for service in slot.services_mut() {
                for (changed, what) in &changes {
                    let touched: Vec<_> = service
                        .touched_by(&Rules::of(changed, service.key()))
                        .cloned()
                        .collect();
                    for record in &touched {
                        let id = String::from_utf8_lossy(record.id());
                        service.timeline.add(moment.unix, &id, *what);
                    }
                    if !touched.is_empty() {
                        service.restart_history(moment);
                        self.plane.regions.exports.note_change(service.key());
                        subscribers.push(service.subscribers());
                    }
                }
            }
            drop(slot);
            publish(subscribers);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use quorate_types::Instance;

    use super::*;
    use crate::record::Draft;

    /// All fields draw from the same names, so that an id can equal a host or a zone.
    fn any_override() -> impl Strategy<Value = Override> {
        let name = prop::sample::select(vec!["", "", "", "a", "b", "a:1"]).prop_map(str::to_owned);
        let effect = prop_oneof![
            (0..100u32).prop_map(Effect::Weight),
            (0..100u32).prop_map(Effect::EvictionPercent)
        ];
        (prop::array::uniform5(name), effect).prop_map(
            |([namespace, service, id, host, zone], effect)| Override {
                target: Some(OverrideTarget {
                    namespace,
                    service,
                    id,
                    host,
                    zone,
                }),
                effect: Some(effect),
                signature: None,
            },
        )
    }

    #[test]
    fn a_host_or_zone_is_this_regions_unless_the_target_names_another() {
        let key = ServiceKey::new("a", "b").unwrap();
        let local = Instance {
            zone: "z".to_owned(),
            ..Instance::new("h:1")
        };
        let [eu, ap] = ["region:eu", "region:ap"].map(|it| local.clone().into_copy(it).unwrap());
        let records = [local, eu, ap].map(|it| Draft::new(it).into_record(1));
        for (names, expected) in [
            (["", "", "z"], [1, 0, 0]),
            (["", "h", ""], [1, 0, 0]),
            (["", "", "z@region:EU"], [0, 1, 0]),
            (["", "h@region:ap", "z"], [0, 0, 1]),
            (["", "h@region:ap", "z@region:eu"], [0, 0, 0]),
            (["", "", "@region:eu"], [0, 0, 0]),
            (["h:1@region:eu", "", "z"], [0, 1, 0]),
            (["h:1", "", ""], [1, 1, 1]),
            (["h:1", "h", ""], [1, 0, 0]),
        ] {
            let [id, host, zone] = names.map(str::to_owned);
            let all = Overrides::of_target(OverrideTarget {
                id,
                host,
                zone,
                ..Default::default()
            });
            let found = records
                .each_ref()
                .map(|it| Rules::of(&all, &key).about(it).count());
            assert_eq!(found, expected, "{names:?}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(14), ..ProptestConfig::default() })]

        #[test]
        fn the_index_finds_what_a_scan_finds(
            all in prop::collection::vec(any_override(), 0..30),
            [id, host, zone] in prop::array::uniform3("[ab]"),
        ) {
            let key = ServiceKey::new("a", "b").unwrap();
            let instance = Instance { id: id.clone(), zone: zone.clone(), ..Instance::new(format!("{host}:1")) };
            let record = Draft::new(instance).into_record(1);
            let (mut expected, mut budget) = (Vec::new(), None);
            for one in &all {
                let target = one.target.as_ref().unwrap();
                if !fits(&target.namespace, b"a") || !fits(&target.service, b"b") {
                    continue;
                }
                let address = format!("{host}:1");
                let name = if target.id == address { &address } else { &id };
                let names = [(&target.id, name), (&target.host, &host), (&target.zone, &zone)];
                if let Some(Effect::EvictionPercent(percent)) = one.effect {
                    budget = Some(percent as u8);
                } else if names.iter().all(|(wanted, found)| fits(wanted, found.as_bytes())) {
                    expected.push(one);
                }
            }
            let overrides = Overrides::new(all.clone());
            let rules = Rules::of(&overrides, &key);
            prop_assert!(expected.is_empty() || !rules.is_empty());
            prop_assert_eq!(rules.about(&record).collect::<Vec<_>>(), expected);
            prop_assert_eq!(eviction_percent(&overrides, &key), budget);
        }
    }
}
