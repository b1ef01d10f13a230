//! The settings of services. A service exists while it has instances or settings.

use std::collections::BTreeSet;

use quorate_auth::ServiceRight::{self, Discover};
use quorate_mapping::nacos::settings::Settings;
use quorate_proto::v1;
use quorate_server_catalog::Catalog;
use quorate_server_catalog::catalog::nacos_services;
use quorate_server_service::Caller;
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::Naming;
use super::persistent::{definitions, redefine};
use crate::Api;
use crate::names::{self, Name};

/// Gets the stored settings, and whether the service has instances.
type Edit<'a> = dyn Fn(Option<Settings>, bool) -> Result<Option<Settings>, Error> + Sync + 'a;

pub(crate) fn settings(catalog: &Catalog, service: &ServiceKey) -> Option<Settings> {
    Settings::read(&nacos_services::get(catalog, service)?)
}

pub(crate) fn not_found(name: &Name) -> Error {
    Error::new(
        ErrorCode::NotFound,
        format!(
            "service {} not found; check its namespace and group",
            name.grouped()
        ),
    )
}

impl Api {
    /// The services of a namespace that the caller may discover, sorted.
    pub(crate) async fn services(
        &self,
        caller: &Caller,
        namespace: &str,
        has_empty: bool,
    ) -> Result<Vec<Name>, Error> {
        let user = self.service.permit(caller)?;
        let stored = names::namespace(namespace);
        let mut all = BTreeSet::from_iter(
            Box::pin(self.service.registry().complete_services(caller, &stored)).await?,
        );
        if has_empty {
            let is_listed =
                |key: &ServiceKey| key.namespace() == stored && user.require(key, Discover).is_ok();
            all.extend(nacos_services::all(&self.server.catalog()).filter(is_listed));
        }
        Ok(all
            .iter()
            .map(|key| Name::of_stored(namespace, key.name()))
            .collect())
    }

    /// The names of a group's services, sorted.
    pub(crate) async fn service_names(
        &self,
        caller: &Caller,
        of: &Name,
    ) -> Result<Vec<String>, Error> {
        let all = self
            .services(caller, &of.namespace, true)
            .await?
            .into_iter();
        Ok(all
            .filter(|one| one.group == of.group)
            .map(|one| one.name)
            .collect())
    }

    /// Wakes the subscriptions after each change of any service's settings.
    pub(crate) async fn announce_settings(&self) {
        let mut changes = self.server.catalog_changes();
        let mut known = changes.borrow_and_update().clone();
        while changes.changed().await.is_ok() {
            let before = std::mem::replace(&mut known, changes.borrow_and_update().clone());
            if nacos_services::have_changed(&before, &known) {
                self.settings_changes.send_replace(());
            }
        }
    }
}

impl Naming<'_> {
    /// Nacos keeps a service for a minute after its last instance, so scripts can still change or delete it.
    pub(crate) fn may_have_existed(&self) -> bool {
        !self.server.is_listing_complete()
            || self
                .service
                .was_registered(self.caller, self.key)
                .unwrap_or(true)
    }

    /// `verb` is for the audit log.
    pub(crate) async fn edit_settings(
        &self,
        right: ServiceRight,
        verb: &str,
        edit: &Edit<'_>,
    ) -> Result<(), Error> {
        let service = self.key;
        self.require(right)?;
        // A persistent instance's registration lags its definition.
        let has_live = self
            .registered()
            .await?
            .iter()
            .any(|one| !crate::host::is_persistent(&one.metadata));
        let plan = |catalog: &Catalog, signature: &v1::Signature| {
            let has_instances = has_live || !definitions(catalog, service, |_| true).is_empty();
            let new = edit(settings(catalog, service), has_instances)?;
            let json = new.as_ref().map(Settings::json).transpose()?;
            if json == nacos_services::get(catalog, service) {
                return Ok(None);
            }
            let amendment = nacos_services::set(catalog, service, json, &signature.user)?;
            redefine(catalog, service, amendment, |_| {}).map(Some)
        };
        let action = format!("{verb} Nacos service {service}");
        self.amend(right, &action, &plan).await
    }
}
