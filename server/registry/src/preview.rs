//! Counts the effect that an operator's change would have on each service, without making it.

use crate::holders::Anonymous;
use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::collections::HashSet;

use quorate_policy::router::{Availability, Capacity};
use quorate_proto::v1::RegistryEffect;
use quorate_proto::v1::registry_answer::Body as Answer;
use quorate_proto::v1::registry_request::Body as Question;
use quorate_proto::{convert, v1};
use quorate_types::{Error, Instance, SLOTS, ServiceKey};

use crate::Registry;
use crate::overrides::{Overrides, Rules};
use crate::plane::Plane;
use crate::record::{Draft, Record};
use crate::service::Service;

impl Registry {
    /// The effect of a change of the overrides on the services with a matching instance, by name. Looks at every
    /// instance that may match, so call it where that may take a moment.
    ///
    /// # Errors
    /// `Unavailable` if a slot has no replica that can be asked.
    pub async fn preview_overrides(
        &self,
        change: v1::RegistryPreview,
    ) -> Result<Vec<RegistryEffect>, Error> {
        let plane = &self.plane;
        let (here, lacking) = plane.read_here(|| plane.preview_here(&change));
        let mut responses = vec![here];
        for answer in plane.gather(Question::Preview(change), &lacking).await? {
            if let Answer::Previewed(theirs) = answer {
                responses.push(theirs);
            }
        }
        // Of each service, the counts of the replica that knows the most instances.
        let mut by_service: BTreeMap<ServiceKey, RegistryEffect> = BTreeMap::new();
        for effect in responses.into_iter().flat_map(|one| one.services) {
            let key = convert::service_key(effect.service.as_ref())?;
            let known = by_service.entry(key).or_default();
            if effect.instances > known.instances {
                *known = effect;
            }
        }
        Ok(by_service.into_values().collect())
    }

    /// The effect of replacing the instance `id`, if there is one, with `new`, or of removing it.
    ///
    /// # Errors
    /// `ResourceExhausted` if this node mirrors too many services.
    pub async fn preview_instance(
        &self,
        key: &ServiceKey,
        id: &str,
        new: Option<Instance>,
    ) -> Result<RegistryEffect, Error> {
        self.plane.learn(key, &Anonymous).await?;
        let new = new.map(|new| Draft::new(new).into_record(0));
        let routing = self.plane.routing(key);
        let slot = self.plane.slots.lock(key);
        let (service, rules) = (slot.get(key), Rules::of(&slot.overrides, key));
        let old = service.and_then(|service| service.get(id.as_bytes()));
        let before = || service.into_iter().flat_map(records);
        let after = before().filter(|one| one.id() != id.as_bytes()).chain(&new);
        let (before, after) = (
            routing.capacity(&rules, before()),
            routing.capacity(&rules, after),
        );
        Ok(effect(key, old.is_some().into(), &before, &after))
    }
}

impl Plane {
    /// The effect in the slots that this node keeps.
    pub(crate) fn preview_here(&self, change: &v1::RegistryPreview) -> v1::RegistryPreviewed {
        let before = self.slots.lock_number(0).overrides.clone();
        let after = before.changed(change);
        let changed = Overrides::new([&change.add[..], &change.remove[..]].concat());
        let effect_on = |service: &Service| {
            let key = &**service.key();
            let rules = Rules::of(&changed, key);
            // A change of copies alone is counted among the instances of all regions.
            let is_local =
                LazyCell::new(|| service.touched_by(&rules).any(|one| one.region().is_none()));
            let is_counted = |record: &Record| record.region().is_none() || !*is_local;
            let matching = service
                .touched_by(&rules)
                .filter(|one| is_counted(one))
                .map(|one| one.endpoint_id())
                .collect::<HashSet<_>>()
                .len() as u32;
            let under = |overrides| {
                let all = service.entries().map(|(record, _)| &**record);
                self.routing(key).capacity(
                    &Rules::of(overrides, key),
                    all.filter(|one| is_counted(one)),
                )
            };
            (matching > 0).then(|| effect(key, matching, &under(&before), &under(&after)))
        };
        let mut services = Vec::new();
        for number in 0..SLOTS {
            let slot = self.slots.lock_number(number);
            if slot.is_kept() {
                services.extend(slot.services().filter_map(effect_on));
            }
        }
        v1::RegistryPreviewed { services }
    }
}

/// The local instances, or the copies from other regions if a service has only those.
fn records(service: &Service) -> impl Iterator<Item = &Record> {
    let has_local = service.entries().any(|(one, _)| one.region().is_none());
    let all = service.entries().map(|(record, _)| &**record);
    all.filter(move |record| record.region().is_none() || !has_local)
}

fn effect(key: &ServiceKey, matching: u32, before: &Capacity, after: &Capacity) -> RegistryEffect {
    let serving = |one: &Capacity| {
        (one.endpoints.len() - one.count(Availability::NotUp) - one.count(Availability::NoWeight))
            as u32
    };
    let callable = |one: &Capacity| Some(one.count(Availability::Callable) as u32);
    RegistryEffect {
        service: Some(key.into()),
        instances: before.endpoints.len() as u32,
        matching,
        serving_before: serving(before),
        serving_after: serving(after),
        callable_before: callable(before),
        callable_after: callable(after),
    }
}
