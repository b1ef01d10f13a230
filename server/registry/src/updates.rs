//! Nacos's updates of instances. Like overrides, they change only what consumers are shown.

use std::collections::{HashMap, HashSet};

use quorate_proto::convert;
use quorate_proto::v1::AddressUpdate;
use quorate_types::instance::check_metadata;
use quorate_types::{InstanceStatus, ServiceKey};
use rpds::HashTrieMapSync;

use crate::Registry;
use crate::record::{Draft, Record};
use crate::service::Service;

/// See [`AddressUpdate::enabled`].
const STATUS_IF_ENABLED: &str = "nacos.disabled";

/// Copies share their structure, so a change does not visit the other updates.
pub(crate) type Updates = HashTrieMapSync<ServiceKey, ServiceUpdates>;

/// One service's updates by address, with one update for each zone.
#[derive(Clone, Default)]
pub(crate) struct ServiceUpdates(HashTrieMapSync<Vec<u8>, Vec<AddressUpdate>>);

impl ServiceUpdates {
    /// Replaces or removes the update of an address in a zone.
    fn set(&mut self, address: &str, zone: &str, new: Option<&AddressUpdate>) {
        let mut all = self.0.get(address.as_bytes()).cloned().unwrap_or_default();
        all.retain(|one| one.zone != zone);
        all.extend(new.cloned());
        if all.is_empty() {
            self.0.remove_mut(address.as_bytes());
        } else {
            self.0.insert_mut(address.into(), all);
        }
    }

    pub(crate) fn of(&self, record: &Record) -> Option<&AddressUpdate> {
        let mut all = self.0.get(record.address())?.iter();
        all.find(|one| one.zone.as_bytes() == record.place().1 && record.region().is_none())
    }
}

pub(crate) fn status(update: &AddressUpdate, record: &Record) -> InstanceStatus {
    let if_enabled =
        || InstanceStatus::from_name(str::from_utf8(record.label(STATUS_IF_ENABLED)?).ok()?);
    match (update.enabled, record.status()) {
        (Some(false), _) => InstanceStatus::Draining,
        (Some(true), own @ InstanceStatus::Draining) => if_enabled().unwrap_or(own),
        (_, own) => own,
    }
}

pub(crate) fn apply(update: &AddressUpdate, record: &Record) -> Record {
    let mut instance = record.to_instance();
    instance.status = status(update, record);
    if let Some(weight) = update.weight {
        instance.weight = weight.try_into().unwrap_or(u16::MAX);
    }
    if let Some(version) = &update.version {
        instance.version.clone_from(version);
    }
    if let Some(added) = &update.metadata {
        instance.metadata.extend(added.entries.clone());
    }
    // Nacos reports the health of a disabled instance too.
    if instance.status == InstanceStatus::Draining && record.status() != instance.status {
        instance.metadata.insert(
            STATUS_IF_ENABLED.to_owned(),
            record.status().name().to_owned(),
        );
    }
    if check_metadata(&instance.metadata).is_err() {
        instance.metadata = record.to_wire().metadata;
    }
    Draft::new(instance).into_record(record.revision())
}

impl Registry {
    /// Changes the updates in force. Each pair is an old and a new update of one address in one zone.
    pub fn change_updates(&self, changes: &[[Option<AddressUpdate>; 2]]) {
        let mut all = self.plane.slots.lock_number(0).overrides.updates.clone();
        let mut changed = HashSet::new();
        for [old, new] in changes {
            if let Some(one) = new.as_ref().or(old.as_ref())
                && let Ok(key) = convert::service_key(one.service.as_ref())
            {
                let mut updates = all.get(&key).cloned().unwrap_or_default();
                updates.set(&one.address, &one.zone, new.as_ref());
                changed.insert(key.clone());
                if updates.0.is_empty() {
                    all.remove_mut(&key);
                } else {
                    all.insert_mut(key, updates);
                }
            }
        }
        if !changed.is_empty() {
            self.set_updates(all, &changed);
        }
    }

    /// The updates that apply to no instance, of the complete slots that this node leads.
    #[must_use]
    pub fn unused_updates(&self) -> Vec<AddressUpdate> {
        let all = self.plane.slots.lock_number(0).overrides.updates.clone();
        let mut unused = Vec::new();
        for (key, updates) in all.iter().filter(|(key, _)| self.leads(key)) {
            let mut left = HashMap::<_, _>::from_iter(
                updates
                    .0
                    .values()
                    .flatten()
                    .map(|one| ((&one.address, &one.zone), one)),
            );
            let slot = self.plane.slots.lock(key);
            let entries = slot.get(key).into_iter().flat_map(Service::entries);
            for used in entries.filter_map(|(record, _)| updates.of(record)) {
                left.remove(&(&used.address, &used.zone));
            }
            if slot.is_whole() {
                unused.extend(left.into_values().cloned());
            }
        }
        unused
    }
}
