//! Lists the overrides in force, and makes or dry-runs a change of an override or a persistent instance.

use quorate_auth::ServiceRight::Operate;
use quorate_proto::log::Amendment;
use quorate_proto::v1::decision::What;
use quorate_proto::{convert, v1};
use quorate_server_base::blocking::away;
use quorate_server_base::probe;
use quorate_server_base::service_error::{ServiceError, from_error};
use quorate_server_catalog::catalog;
use quorate_store::Catalog;
use quorate_types::Error;
use tokio::runtime::Handle;

use super::admin::{Admin, scope_of_change, scope_of_target};
use super::registry_admission::{overlap, scope_of};
use super::{Caller, Service, audit};

/// An operator's change of the registry.
pub enum RegistryChange {
    Decision(What),
    /// Clears the override with this one's target and kind of effect, and leaves the target's others.
    ClearOverride(v1::Override),
}

impl RegistryChange {
    fn scope(&self) -> v1::ServiceScope {
        match self {
            Self::Decision(what) => scope_of_change(what),
            Self::ClearOverride(like) => scope_of_target(like.target.as_ref()),
        }
    }

    fn amendment(
        &self,
        admin: &Admin,
        catalog: &Catalog,
        signature: &v1::Signature,
    ) -> Result<Amendment, Error> {
        let max_instances = admin.member.options().limits.persistent_instances;
        match self {
            Self::Decision(what) => {
                let amendment = catalog::decide(catalog, what.clone(), signature, max_instances)?;
                admin
                    .member
                    .quotas()
                    .admit_persistent(&admin.registry, catalog, &amendment)?;
                Ok(amendment)
            }
            Self::ClearOverride(like) => catalog::clear_override(catalog, like, signature),
        }
    }

    fn check_probe(&self) -> Result<(), ServiceError> {
        match self {
            Self::Decision(What::PutInstance(instance)) if probe::checks::are_in(instance) => {
                Err(ServiceError::invalid_argument(
                    "this kind of probe belongs to a Consul registration; register it through Consul's API",
                ))
            }
            _ => Ok(()),
        }
    }
}

impl Service {
    /// The numbered overrides that can apply in a namespace, or to one of its services; the oldest first. Also returns
    /// whether the caller's rights hide some.
    pub fn overrides_in(
        &self,
        caller: &Caller,
        namespace: &str,
        service: &str,
    ) -> Result<(Vec<(u64, v1::Override)>, bool), ServiceError> {
        let (admin, user) = self.admit_at_member(caller)?;
        let filtered = user.admit_listing(namespace)?;
        let wanted = v1::ServiceScope {
            prefix: service.is_empty(),
            ..scope_of(namespace, service)
        };
        let mut overrides = catalog::numbered_overrides(&admin.member.catalog());
        overrides.retain(|(_, one)| {
            let scope = scope_of_target(one.target.as_ref());
            overlap(&scope, &wanted) && user.may_discover_some(&scope)
        });
        Ok((overrides, filtered))
    }

    /// Makes a change, and records it in the audit log.
    pub async fn change_registry(
        &self,
        caller: &Caller,
        change: &RegistryChange,
        signature: Option<v1::Signature>,
    ) -> Result<(), ServiceError> {
        let (admin, user) = self.admit_operator(caller)?;
        change.check_probe()?;
        let signature = audit::signed(signature, &user);
        let amendment = |catalog: &Catalog| change.amendment(admin, catalog, &signature);
        admin.amend(&user, change.scope(), amendment).await
    }

    /// Checks a change as [`change_registry`](Self::change_registry) does, and counts its effect on each service that
    /// it concerns. Needs no quorum.
    pub async fn preview_registry_change(
        &self,
        caller: &Caller,
        change: &RegistryChange,
        signature: Option<v1::Signature>,
    ) -> Result<Vec<v1::RegistryEffect>, ServiceError> {
        let catalog = self.admit_anyone(caller)?.catalog();
        let (admin, user) = self.admit_operator(caller)?;
        user.require_all(&change.scope(), Operate)?;
        change.check_probe()?;
        let amendment = change.amendment(admin, &catalog, &audit::signed(signature, &user))?;
        let (service, id, new) = match change {
            RegistryChange::Decision(What::PutInstance(put)) => {
                let new = convert::instance(put.instance.clone())?;
                (&put.service, new.id.clone(), Some(new))
            }
            RegistryChange::Decision(What::DeleteInstance(old)) => {
                (&old.service, old.id.clone(), None)
            }
            _ => {
                let changed = catalog::changed_overrides(&catalog, &amendment);
                let registry = admin.registry.clone();
                // A host or a zone is looked for among all instances.
                return away(move || {
                    let preview = registry.preview_overrides(changed);
                    Handle::current().block_on(preview).map_err(from_error)
                })
                .await;
            }
        };
        let key = convert::service_key(service.as_ref())?;
        let effect = admin.registry.preview_instance(&key, &id, new).await;
        Ok(vec![effect?])
    }
}
