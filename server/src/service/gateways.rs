//! `quorate.gateway.v1.Gateways`. Changes need a quorum; reads use this member's copy if there is none.

use quorate_auth::ServiceRight;
use quorate_proto::log::Amendment;
use quorate_proto::v1;
use quorate_store::Catalog;
use quorate_types::{Error, ServiceKey};
use quorate_xds::gateway::{
    self, ApplyGatewayRequest, ApplyGatewayResponse, Author, DeleteGatewayRequest, Gateway,
    GetGatewayRequest, ListGatewaysRequest, ListGatewaysResponse,
};
use tonic::Status;

use super::admin::Admin;
use super::registry_admission::{ALL_NAMESPACES, User, scope_of};
use super::{Caller, Service, audit};
use crate::member::blocking::away;
use crate::member::{catalog, gateways};
use crate::status::from_error;
use crate::version;

impl Service {
    pub(crate) async fn apply_gateway(
        &self,
        caller: &Caller,
        request: ApplyGatewayRequest,
    ) -> Result<ApplyGatewayResponse, Status> {
        let (admin, user) = self.admit_gateways(caller).await?;
        // The text of a user without any right is not parsed.
        user.admit_listing(ALL_NAMESPACES).map_err(from_error)?;
        let (text, namespace) = (request.text, request.namespace);
        let parse = move || gateway::parse(&text, &namespace).map_err(Error::from);
        let new = away(move || parse().map_err(from_error)).await?;
        let key = ServiceKey::new(&new.namespace, &new.name).map_err(from_error)?;
        let plan = |catalog: &Catalog| {
            let old = gateways::get(catalog, &key).unwrap_or_default();
            let changed = old.text != new.text;
            let gateway = Gateway {
                revision: old.revision + u64::from(changed),
                ..new.clone()
            };
            let amendment = changed.then(|| gateways::put(catalog, &key, &gateway));
            let gateway = Some(gateway);
            Ok((
                amendment.transpose()?,
                ApplyGatewayResponse { gateway, changed },
            ))
        };
        change(admin, &user, ("apply", &key), request.author, plan).await
    }

    pub(crate) async fn delete_gateway(
        &self,
        caller: &Caller,
        request: DeleteGatewayRequest,
    ) -> Result<Gateway, Status> {
        let (admin, user) = self.admit_gateways(caller).await?;
        let key = ServiceKey::new(&request.namespace, &request.name).map_err(from_error)?;
        let plan = |catalog: &Catalog| {
            let old = gateways::require(catalog, &key)?;
            Ok((Some(gateways::delete(catalog, &key)), old))
        };
        change(admin, &user, ("delete", &key), request.author, plan).await
    }

    pub(crate) async fn get_gateway(
        &self,
        caller: &Caller,
        request: GetGatewayRequest,
    ) -> Result<Gateway, Status> {
        let (admin, user) = self.admit_gateways(caller).await?;
        let key = ServiceKey::new(&request.namespace, &request.name).map_err(from_error)?;
        user.require(&key, ServiceRight::Discover)
            .and_then(|()| gateways::require(&admin.member.catalog(), &key))
            .map_err(from_error)
    }

    pub(crate) async fn list_gateways(
        &self,
        caller: &Caller,
        _request: ListGatewaysRequest,
    ) -> Result<ListGatewaysResponse, Status> {
        let (admin, user) = self.admit_gateways(caller).await?;
        let filtered = user.admit_listing(ALL_NAMESPACES).map_err(from_error)?;
        let stored = admin.member.catalog();
        let mut gateways = away(move || Ok(gateways::all(&stored))).await?;
        gateways.retain_mut(|gateway| {
            gateway.text.clear();
            let (namespace, name) = (gateway.namespace.clone(), gateway.name.clone());
            user.may_discover(Some(&v1::ServiceKey { namespace, name }))
        });
        Ok(ListGatewaysResponse { gateways, filtered })
    }

    /// Admits any user, and waits briefly for the newest documents and rights.
    async fn admit_gateways(&self, caller: &Caller) -> Result<(&Admin, User), Status> {
        self.admit_anyone(caller)?.catch_up().await;
        self.admit_operator(caller).map_err(from_error)
    }
}

/// Commits the amendment that `plan` derives from the newest catalog, together with its audit record.
async fn change<T>(
    admin: &Admin,
    user: &User,
    (verb, key): (&str, &ServiceKey),
    author: Option<Author>,
    plan: impl Fn(&Catalog) -> Result<(Option<Amendment>, T), Error>,
) -> Result<T, Status> {
    user.require(key, ServiceRight::Operate)
        .map_err(from_error)?;
    let member = &admin.member;
    member
        .require_version(version::GATEWAYS, "gateways")
        .await?;
    let Author { by, why } = author.unwrap_or_default();
    let signature = v1::Signature {
        by,
        why,
        ..v1::Signature::default()
    };
    let signature = audit::signed(Some(signature), user);
    let audited = |catalog: &Catalog| {
        let (amendment, result) = plan(catalog)?;
        let action = format!("{verb} gateway {key}");
        let amendment = amendment.map(|one| catalog::audited(catalog, one, action, &signature));
        Ok((amendment.transpose()?, result))
    };
    let amend = |catalog: Catalog| std::future::ready(audited(&catalog).map_err(from_error));
    let scope = scope_of(key.namespace(), key.name());
    admin.amend_all(user, vec![scope], amend).await
}
