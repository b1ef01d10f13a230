//! Stores Nacos's updates of instances. The registry applies them, and the servers remove them after their instances.

use std::collections::{BTreeMap, HashSet};

use quorate_auth::ServiceRight::Operate;
use quorate_mapping::nacos::update::{Change, Edit};
use quorate_proto::convert;
use quorate_proto::v1::{self, AddressUpdate};
use quorate_server_catalog::Catalog;
use quorate_server_catalog::catalog::updates;
use quorate_types::instance::check_metadata;
use quorate_types::{Error, ErrorCode, Instance, ServiceKey};

use super::Naming;
use super::persistent::{definitions, redefine};
use super::services::settings;
use crate::host::{self, Host};
use crate::invalid;

pub(super) fn empty_update(service: &ServiceKey, address: &str, zone: &str) -> AddressUpdate {
    AddressUpdate {
        service: Some(service.into()),
        address: address.to_owned(),
        zone: zone.to_owned(),
        ..Default::default()
    }
}

pub(crate) fn no_instance(service: &ServiceKey, id: &str) -> Error {
    Error::new(
        ErrorCode::NotFound,
        format!("service {service} has no instance {id}; check its cluster"),
    )
}

impl Naming<'_> {
    /// A whole update may precede its instance, as in Nacos.
    pub(crate) async fn update(&self, mut host: Host, is_partial: bool) -> Result<(), Error> {
        let service = self.key;
        let change = Change {
            enabled: host.enabled,
            weight: host.weight,
            metadata: host
                .metadata
                .take()
                .map(|given| (Edit::Replace, host::metadata(given))),
        };
        Box::pin(self.infer_cluster(&mut host)).await?;
        let named = Instance {
            id: host.id()?,
            zone: host.zone().to_owned(),
            ..Instance::new(host.address()?)
        };
        named.validate()?;
        self.right_to_write()?;
        let overrides = self.updates_stored_as_overrides();
        // Only those overrides need the ids of the other instances at the address.
        let mut all = match self.server.instance(service, &named.id).await {
            Some(own) if overrides.is_empty() => vec![convert::instance(Some(own))?],
            _ => self.registered().await?,
        };
        let catalog = self.server.catalog();
        let exists = !all.is_empty()
            || self.may_have_existed()
            || settings(&catalog, service).is_some()
            || !definitions(&catalog, service, |_| true).is_empty();
        all.retain(|one| one.address == named.address && one.zone == named.zone);
        if all.is_empty() {
            // An override may hide it.
            all = Box::pin(self.instances_at(&named))
                .await
                .unwrap_or_default();
        }
        if all.is_empty() {
            match change.enabled {
                // An instance that is away can still be enabled.
                Some(true) => {}
                _ if is_partial => return Err(no_instance(service, &named.id)),
                _ if !exists => {
                    return Err(invalid(format!(
                        "service {service} not found; check its namespace and group"
                    )));
                }
                _ => {}
            }
            all.push(named.clone());
        }
        let change = if is_partial {
            change
        } else {
            change.or_defaults()
        };
        let outranking =
            self.outranking_overrides(overrides, all.iter().chain([&named]), &change)?;
        self.store_updates(&all, &change).await?;
        for one in outranking {
            self.clear_override(one).await?;
        }
        Ok(())
    }

    /// Updates the `wanted` instances that exist, or all if none is named. Returns them.
    pub(crate) async fn update_batch(
        &self,
        wanted: &[Host],
        change: &Change,
    ) -> Result<Vec<Instance>, Error> {
        self.right_to_write()?;
        let wanted: HashSet<String> = wanted.iter().map(Host::id).collect::<Result<_, _>>()?;
        // It fails while the view is incomplete.
        self.service.permit(self.caller)?.version(self.key).await?;
        let mut all = self.registered().await?;
        all.retain(|one| wanted.is_empty() || wanted.contains(&host::id(&one.address, &one.zone)));
        self.store_updates(&all, change).await?;
        Ok(host::endpoints(all))
    }

    /// Changes the updates of all these instances, or of none.
    async fn store_updates(&self, instances: &[Instance], change: &Change) -> Result<(), Error> {
        let service = self.key;
        let (user, right) = (self.service.permit(self.caller)?, self.right_to_write()?);
        let by_id = BTreeMap::from_iter(
            instances
                .iter()
                .map(|one| (host::id(&one.address, &one.zone), one)),
        );
        let Some(first) = by_id.keys().next() else {
            return Ok(());
        };
        let plan = |catalog: &Catalog, signature: &v1::Signature| {
            // The right to register does not reach an operator's persistent instance.
            let is_foreign = |one: &v1::Instance| {
                !host::is_persistent(&one.metadata)
                    && by_id.contains_key(&host::id(&one.address, &one.zone))
            };
            if !definitions(catalog, service, is_foreign).is_empty() {
                user.require_in(catalog, service, Operate)?;
            }
            let mut changed = Vec::new();
            for one in by_id.values() {
                let empty = empty_update(service, &one.address, &one.zone);
                let mut update = updates::get(catalog, &empty).unwrap_or(empty);
                let (mut shown, old) = (
                    one.metadata.clone(),
                    update.metadata.clone().unwrap_or_default(),
                );
                change.apply(&mut update)?;
                if change
                    .metadata
                    .as_ref()
                    .is_some_and(|(_, given)| !given.is_empty())
                {
                    shown.retain(|key, _| !old.entries.contains_key(key));
                    shown.extend(update.metadata.clone().unwrap_or_default().entries);
                    check_metadata(&shown)?;
                }
                update.signature = Some(signature.clone());
                changed.push(update);
            }
            redefine(catalog, service, updates::put(catalog, &changed)?, |_| {}).map(Some)
        };
        let mut action = format!("{}{first} of {service}", updates::ACTION);
        action.extend((by_id.len() > 1).then(|| format!(" and {} more", by_id.len() - 1)));
        action.extend(change.enabled.map(|enabled| format!(", enabled={enabled}")));
        action.extend(change.weight.map(|weight| format!(", weight={weight}")));
        self.amend(right, &action, &plan).await
    }
}
