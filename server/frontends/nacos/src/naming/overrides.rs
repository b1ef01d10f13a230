//! Updates whose `enabled` and `weight` are stored as overrides, which data of release 0.5.0 and earlier may have.
//! They outrank a new update, which therefore clears them.

use std::collections::HashSet;

use quorate_auth::ServiceRight::Operate;
use quorate_mapping::nacos::update::Change;
use quorate_proto::v1;
use quorate_proto::v1::r#override::Effect;
use quorate_server_catalog::catalog::{self, NACOS_AUTHOR};
use quorate_server_service::RegistryChange;
use quorate_types::{Error, ErrorCode, Instance, ServiceKey};

use super::Naming;
use crate::{failed, host, signature};

/// The targets that cover some instances. The id of a connection's worker does not last.
fn targets<'a>(
    service: &ServiceKey,
    instances: impl IntoIterator<Item = &'a Instance>,
) -> HashSet<v1::OverrideTarget> {
    HashSet::from_iter(instances.into_iter().map(|one| v1::OverrideTarget {
        namespace: service.namespace().to_owned(),
        service: service.name().to_owned(),
        id: if host::has_own_id(one) {
            host::id(&one.address, &one.zone)
        } else {
            one.id.clone()
        },
        ..Default::default()
    }))
}

impl Naming<'_> {
    /// The overrides of a service that Nacos's API has set.
    pub(super) fn updates_stored_as_overrides(&self) -> Vec<v1::Override> {
        let mut all = catalog::overrides(&self.server.catalog());
        all.retain(|one| {
            one.signature
                .as_ref()
                .is_some_and(|signature| signature.by == NACOS_AUTHOR)
                && one.target.as_ref().is_some_and(|target| {
                    target.namespace == self.key.namespace() && target.service == self.key.name()
                })
        });
        all
    }

    /// The overrides among `all` that would outrank this update of the instances.
    pub(super) fn outranking_overrides<'i>(
        &self,
        mut all: Vec<v1::Override>,
        instances: impl IntoIterator<Item = &'i Instance>,
        change: &Change,
    ) -> Result<Vec<v1::Override>, Error> {
        let targets = targets(self.key, instances);
        all.retain(|one| {
            let is_changed = match one.effect {
                Some(Effect::Weight(_)) => change.weight.is_some(),
                _ => change.enabled.is_some(),
            };
            is_changed
                && one
                    .target
                    .as_ref()
                    .is_some_and(|target| targets.contains(target))
        });
        if !all.is_empty() {
            self.require(Operate)?;
        }
        Ok(all)
    }

    pub(super) async fn clear_override(&self, one: v1::Override) -> Result<(), Error> {
        let change = RegistryChange::ClearOverride(one);
        match Box::pin(
            self.service
                .change_registry(self.caller, &change, signature("")),
        )
        .await
        {
            Err(error) if error.code() == ErrorCode::NotFound => Ok(()),
            result => result.map_err(failed),
        }
    }
}
