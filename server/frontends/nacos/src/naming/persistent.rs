//! Persistent instances, and their probes.

use quorate_auth::ServiceRight::{Operate, Register};
use quorate_mapping::nacos::settings::{Checker, Settings};
use quorate_proto::log::Amendment;
use quorate_proto::{convert, v1};
use quorate_server_catalog::Catalog;
use quorate_server_catalog::catalog::{self, NACOS_AUTHOR, updates};
use quorate_server_service::Replacement;
use quorate_types::{Error, ErrorCode, Instance, InstanceStatus, ServiceKey};

use super::Naming;
use super::services::settings;
use super::updates::empty_update;
use crate::host::{self, Host};
use crate::{failed, invalid};

fn definition(
    catalog: &Catalog,
    service: &ServiceKey,
    settings: &Settings,
    instance: &Instance,
) -> v1::PersistentInstance {
    let update = updates::get(
        catalog,
        &empty_update(service, &instance.address, &instance.zone),
    );
    // A probe would make a disabled instance take calls.
    let is_enabled = instance.status != InstanceStatus::Draining
        || update.is_some_and(|update| update.enabled());
    let probe = settings.cluster(host::cluster(&instance.zone)).probe();
    v1::PersistentInstance {
        service: Some(service.into()),
        instance: Some(instance.into()),
        probe: probe.ok().flatten().filter(|_| is_enabled),
    }
}

pub(super) fn definitions(
    catalog: &Catalog,
    service: &ServiceKey,
    wanted: impl Fn(&v1::Instance) -> bool,
) -> Vec<v1::PersistentInstance> {
    catalog::find_persistent_instances(
        catalog,
        (service.namespace(), Some(service.name())),
        wanted,
        usize::MAX,
    )
}

/// Adds to an amendment the persistent instances that `edit` changes, or whose probes the amendment does.
pub(super) fn redefine(
    catalog: &Catalog,
    service: &ServiceKey,
    mut amendment: Amendment,
    edit: impl Fn(&mut Instance),
) -> Result<Amendment, Error> {
    let mut after = catalog.clone();
    after.amend(amendment.clone());
    let settings = settings(&after, service).unwrap_or_default();
    for old in definitions(catalog, service, |one| host::is_persistent(&one.metadata)) {
        let mut instance = convert::instance(old.instance.clone())?;
        edit(&mut instance);
        let new = definition(&after, service, &settings, &instance);
        if (&new.instance, &new.probe) != (&old.instance, &old.probe) {
            let owner = catalog::instance_owner(catalog, service, &instance.id);
            let (one, _) = catalog::replace_instance(&after, None, Some(new), &owner, usize::MAX)?;
            amendment.put.extend(one.put.clone());
            after.amend(one);
        }
    }
    Ok(amendment)
}

impl Naming<'_> {
    /// Sets the health of a persistent instance that is not probed. Succeeds also if there is no such instance.
    pub(crate) async fn set_health(&self, host: &Host, is_healthy: bool) -> Result<(), Error> {
        let service = self.key;
        let (right, id) = (self.right_to_write()?, host.id()?);
        let plan = |catalog: &Catalog, _: &v1::Signature| {
            let cluster = settings(catalog, service)
                .unwrap_or_default()
                .cluster(host::cluster(host.zone()));
            if cluster.checker != Checker::None {
                return Err(invalid(
                    "the servers probe this cluster's instances; first set its healthChecker to NONE",
                ));
            }
            let amendment = redefine(catalog, service, catalog::unchanged(catalog), |one| {
                if one.id == id {
                    host::set_health(one, is_healthy);
                }
            })?;
            Ok((!amendment.put.is_empty()).then_some(amendment))
        };
        let action = format!("{}{id} of {service}: healthy={is_healthy}", updates::ACTION);
        self.amend(right, &action, &plan).await
    }

    /// Stores or removes a persistent instance. It needs a quorum.
    pub(super) async fn define(&self, id: &str, new: Option<&Instance>) -> Result<(), Error> {
        let user = self.service.permit(self.caller)?;
        user.require(self.key, Register)?;
        let mut new = new.cloned();
        if let Some(new) = new
            .as_mut()
            .filter(|_| user.require(self.key, Operate).is_err())
        {
            new.address = user
                .require_own_host(&new.address, self.caller, "an ephemeral instance")
                .await?;
        }
        user.read_barrier().await.map_err(failed)?;
        let plan = || {
            let catalog = self.server.catalog();
            let settings = settings(&catalog, self.key).unwrap_or_default();
            let new = new
                .as_ref()
                .map(|new| definition(&catalog, self.key, &settings, new));
            let old = catalog::persistent_instance(&catalog, self.key, id);
            let is_foreign = old
                .iter()
                .flat_map(|old| &old.instance)
                .any(|old| !host::is_persistent(&old.metadata));
            let why = "the instance has not been registered through Nacos's API; see 'quorate why'";
            let replacement = (old.is_some() || new.is_some()).then(|| Replacement {
                user: user.clone(),
                is_repeat: old == new,
                old: old.map(|old| v1::DeregisterRequest {
                    service: old.service,
                    id: id.to_owned(),
                    signature: None,
                }),
                new: new.clone(),
                keeps_owner: false,
                must_write: false,
                author: NACOS_AUTHOR,
                why: "",
            });
            let planned = if is_foreign {
                Err(Error::new(ErrorCode::FailedPrecondition, why))
            } else {
                Ok((replacement, ()))
            };
            (catalog, vec![planned])
        };
        self.server
            .replace_persistent(plan)
            .await?
            .pop()
            .unwrap_or(Ok(()))
    }
}
