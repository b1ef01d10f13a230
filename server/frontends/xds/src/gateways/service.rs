//! `quorate.gateway.v1.Gateways`. Changes need a quorum; reads use this member's copy if there is none.

use quorate_auth::ServiceRight;
use quorate_proto::log::Amendment;
use quorate_proto::v1;
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::{ServiceError, from_error};
use quorate_server_catalog::Catalog;
use quorate_server_service::{ALL_NAMESPACES, Caller, Permitted, Service, Trusted};
use quorate_types::{Error, ServiceKey};
use quorate_xds::gateway::{
    self, ApplyGatewayRequest, ApplyGatewayResponse, Author, DeleteGatewayRequest, Gateway,
    GetGatewayRequest, ListGatewaysRequest, ListGatewaysResponse,
};

use crate::gateways::documents as gateways;

pub(super) struct GatewayService {
    pub(super) service: Service,
    pub(super) server: Trusted,
}

impl GatewayService {
    pub(crate) async fn apply_gateway(
        &self,
        caller: &Caller,
        request: ApplyGatewayRequest,
    ) -> Result<ApplyGatewayResponse, ServiceError> {
        let user = self.admit_gateways(caller).await?;
        // The text of a user without any right is not parsed.
        user.admit_listing(ALL_NAMESPACES)?;
        let (text, namespace) = (request.text, request.namespace);
        let parse = move || gateway::parse(&text, &namespace).map_err(Error::from);
        let new = away(move || parse().map_err(from_error)).await?;
        let key = ServiceKey::new(&new.namespace, &new.name)?;
        let plan = |catalog: &Catalog| {
            let old = gateways::get(catalog, &key).unwrap_or_default();
            let changed = old.text != new.text;
            let gateway = Gateway {
                revision: old.revision + u64::from(changed),
                ..new.clone()
            };
            let amendment = changed.then(|| gateways::put(catalog, &key, &gateway));
            let gateway = Some(gateway);
            Ok((amendment, ApplyGatewayResponse { gateway, changed }))
        };
        change(&user, ("apply", &key), request.author, plan).await
    }

    pub(crate) async fn delete_gateway(
        &self,
        caller: &Caller,
        request: DeleteGatewayRequest,
    ) -> Result<Gateway, ServiceError> {
        let user = self.admit_gateways(caller).await?;
        let key = ServiceKey::new(&request.namespace, &request.name)?;
        let plan = |catalog: &Catalog| {
            let old = gateways::require(catalog, &key)?;
            Ok((Some(gateways::delete(catalog, &key)), old))
        };
        change(&user, ("delete", &key), request.author, plan).await
    }

    pub(crate) async fn get_gateway(
        &self,
        caller: &Caller,
        request: GetGatewayRequest,
    ) -> Result<Gateway, ServiceError> {
        let user = self.admit_gateways(caller).await?;
        let key = ServiceKey::new(&request.namespace, &request.name)?;
        user.require(&key, ServiceRight::Discover)?;
        Ok(gateways::require(&self.server.catalog(), &key)?)
    }

    pub(crate) async fn list_gateways(
        &self,
        caller: &Caller,
        _request: ListGatewaysRequest,
    ) -> Result<ListGatewaysResponse, ServiceError> {
        let user = self.admit_gateways(caller).await?;
        let filtered = user.admit_listing(ALL_NAMESPACES)?;
        let stored = self.server.catalog();
        let mut gateways = away(move || Ok(gateways::all(&stored))).await?;
        gateways.retain_mut(|gateway| {
            gateway.text.clear();
            let key = ServiceKey::new(&gateway.namespace, &gateway.name);
            key.and_then(|key| user.require(&key, ServiceRight::Discover))
                .is_ok()
        });
        Ok(ListGatewaysResponse { gateways, filtered })
    }

    /// Admits any user, and waits briefly for the newest documents and rights.
    async fn admit_gateways(&self, caller: &Caller) -> Result<Permitted, ServiceError> {
        self.service.require_leader(caller)?;
        self.service.catch_up().await;
        self.service.permit(caller).map_err(from_error)
    }
}

/// Commits the amendment that `plan` derives from the newest catalog, together with its audit record.
async fn change<T>(
    user: &Permitted,
    (verb, key): (&str, &ServiceKey),
    author: Option<Author>,
    plan: impl Fn(&Catalog) -> Result<(Option<Amendment>, T), Error>,
) -> Result<T, ServiceError> {
    user.require(key, ServiceRight::Operate)?;
    let Author { by, why } = author.unwrap_or_default();
    let signature = v1::Signature {
        by,
        why,
        ..v1::Signature::default()
    };
    user.amend(key, &format!("{verb} gateway {key}"), signature, plan)
        .await
}
