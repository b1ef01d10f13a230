//! The descriptions of namespaces, which Nacos's API has.

use std::future::ready;

use quorate_auth::ServiceRight::{ReadConfig, WriteConfig};
use quorate_auth::all_services;
use quorate_proto::v1;
use quorate_server_base::service_error::{ServiceError, from_error};
use quorate_server_catalog::configs::namespaces::{self, NamespaceAction};
use quorate_store::Catalog;
use quorate_types::ServiceKey;

use crate::{Caller, Service, audit};

impl Service {
    /// The descriptions of the namespaces in which the caller may discover a service or read all documents.
    pub async fn described_namespaces(
        &self,
        caller: &Caller,
    ) -> Result<Vec<v1::ConfigNamespace>, ServiceError> {
        let (admin, user) = self.admit_caught_up(caller).await?;
        let mut all = namespaces::all(&admin.member.catalog());
        all.retain(|one| {
            user.admit_listing(&one.namespace).is_ok()
                || user
                    .require_all(&all_services(&one.namespace), ReadConfig)
                    .is_ok()
        });
        Ok(all)
    }

    /// Needs the right to write all of the namespace's documents. Returns whether there was anything to do.
    pub async fn change_namespace(
        &self,
        caller: &Caller,
        action: NamespaceAction,
        given: v1::ConfigNamespace,
        signature: Option<v1::Signature>,
    ) -> Result<bool, ServiceError> {
        let (admin, user) = self.admit_caught_up(caller).await?;
        let scope = all_services(ServiceKey::new(&given.namespace, "any")?.namespace());
        user.require_all(&scope, WriteConfig)?;
        let signature = audit::signed(signature, &user);
        let plan = |catalog: Catalog| {
            let planned = namespaces::change(&catalog, action, &given, &signature);
            let is_change = matches!(planned, Ok(Some(_)));
            ready(
                planned
                    .map(|amendment| (amendment, is_change))
                    .map_err(from_error),
            )
        };
        Box::pin(admin.amend_all(&user, vec![scope], plan)).await
    }
}
