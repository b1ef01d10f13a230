//! Under legacy rules, an update's `enabled` and `weight` are overrides, which last until another update clears them.

use std::collections::HashSet;

use quorate_auth::ServiceRight::Operate;
use quorate_mapping::nacos::update::Change;
use quorate_proto::v1::decision::What;
use quorate_proto::v1::r#override::Effect;
use quorate_proto::{convert, v1};
use quorate_server_base::version::PROTOCOL_EXTENSIONS;
use quorate_server_catalog::catalog::{self, NACOS_AUTHOR, updates};
use quorate_server_service::{Caller, RegistryChange};
use quorate_types::{Error, ErrorCode, Instance, InstanceStatus, ServiceKey};

use super::updates::{empty_update, no_instance};
use crate::host::{self, Shown};
use crate::{Api, failed, signature};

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

impl Api {
    /// The instances with the address and zone of `named`, before overrides. Other protocols have ids of their own.
    pub(super) async fn instances_at(
        &self,
        caller: &Caller,
        service: &ServiceKey,
        named: &Instance,
    ) -> Result<Vec<Instance>, Error> {
        let own = convert::instance(self.server.instance(service, &named.id).await).ok();
        let mut all = match self.explained_at(caller, service, &named.address).await {
            Err(_) if own.is_some() => Vec::new(),
            all => all?,
        };
        all.retain(|one| one.zone == named.zone);
        Ok(if all.is_empty() {
            Vec::from_iter(own)
        } else {
            all
        })
    }

    pub(super) async fn update_by_overrides(
        &self,
        caller: &Caller,
        service: &ServiceKey,
        named: &Instance,
        change: Change,
    ) -> Result<(), Error> {
        self.service.permit(caller)?.require(service, Operate)?;
        let live = self.instances_at(caller, service, named).await?;
        // An instance that is away can still be enabled.
        if live.is_empty() && change.enabled != Some(true) {
            return Err(no_instance(service, &named.id));
        }
        // No override can enable an instance or change its metadata.
        let can_enable = self.server.cluster_version() >= PROTOCOL_EXTENSIONS
            && live
                .iter()
                .any(|one| one.status == InstanceStatus::Draining);
        let stored = updates::get(
            &self.server.catalog(),
            &empty_update(service, &named.address, &named.zone),
        );
        let was_enabled = stored.is_some_and(|update| update.enabled());
        let rest = Change {
            enabled: change
                .enabled
                .filter(|enabled| if *enabled { can_enable } else { was_enabled }),
            weight: None,
            metadata: change.metadata.filter(|(_, given)| {
                !given.is_empty()
                    && live
                        .iter()
                        .any(|one| Shown::new("", one.clone(), None).metadata != *given)
            }),
        };
        if rest.enabled.is_some() || rest.metadata.is_some() {
            self.store_updates(caller, service, &live, &rest).await?;
        }
        let enabled = change
            .enabled
            .map(|enabled| (Effect::OutOfService(true), !enabled));
        let weight = change.weight.map(host::weight).map(|weight| {
            (
                Effect::Weight(weight.into()),
                live.iter().any(|own| own.weight != weight),
            )
        });
        for (effect, is_set) in enabled.into_iter().chain(weight) {
            let all = if is_set {
                targets(service, &live)
            } else {
                targets(service, live.iter().chain([named]))
            };
            for target in all {
                let one = v1::Override {
                    target: Some(target),
                    effect: Some(effect),
                    signature: None,
                };
                self.set_override(caller, one, is_set).await?;
            }
        }
        Ok(())
    }

    /// The overrides that updates have left in a service under legacy rules.
    pub(super) fn legacy_overrides(&self, service: &ServiceKey) -> Vec<v1::Override> {
        let mut all = catalog::overrides(&self.server.catalog());
        all.retain(|one| {
            one.signature
                .as_ref()
                .is_some_and(|signature| signature.by == NACOS_AUTHOR)
                && one.target.as_ref().is_some_and(|target| {
                    target.namespace == service.namespace() && target.service == service.name()
                })
        });
        all
    }

    /// The overrides among `all` that would outrank this update of the instances.
    pub(super) fn outdated_overrides<'a>(
        &self,
        caller: &Caller,
        service: &ServiceKey,
        mut all: Vec<v1::Override>,
        instances: impl IntoIterator<Item = &'a Instance>,
        change: &Change,
    ) -> Result<Vec<v1::Override>, Error> {
        let targets = targets(service, instances);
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
            self.service.permit(caller)?.require(service, Operate)?;
        }
        Ok(all)
    }

    pub(super) async fn set_override(
        &self,
        caller: &Caller,
        one: v1::Override,
        is_set: bool,
    ) -> Result<(), Error> {
        let change = match is_set {
            true => RegistryChange::Decision(What::SetOverride(one)),
            false => RegistryChange::ClearOverride(one),
        };
        match Box::pin(self.service.change_registry(caller, &change, signature(""))).await {
            Err(error) if !is_set && error.code() == ErrorCode::NotFound => Ok(()),
            result => result.map_err(failed),
        }
    }
}
