//! Changes of instances and services that need no connection. The instances with beats are here.
//!
//! - `lookup`: the instances at an address;
//! - `persistent`: the instances that the servers keep; `services`: the settings of services and clusters;
//! - `updates`: Nacos's updates of instances; `overrides`: those that are stored as overrides.

mod lookup;
mod overrides;
mod persistent;
pub(crate) mod services;
pub(crate) mod updates;

use quorate_auth::ServiceRight::{self, Operate, Register};
use quorate_proto::v1;
use quorate_server_service::Caller;
use quorate_types::{Error, ErrorCode, ServiceKey};

use crate::host::{self, Host, Kind};
use crate::{Api, invalid};

impl Api {
    /// Nacos has one right to write, which a service's own programs and its operators both use.
    pub(crate) fn right_to_write(
        &self,
        caller: &Caller,
        service: &ServiceKey,
    ) -> Result<ServiceRight, Error> {
        let user = self.service.permit(caller)?;
        let has = |right| user.require(service, right).map(|()| right);
        has(Operate).or_else(|_| has(Register))
    }

    /// Returns the instance's TTL in ms.
    pub(crate) async fn register(
        &self,
        caller: &Caller,
        service: &ServiceKey,
        host: Host,
        kind: Kind,
    ) -> Result<u32, Error> {
        let instance = host.into_instance(kind)?;
        if kind == Kind::Persistent {
            Box::pin(self.define(caller, service, &instance.id, Some(&instance))).await?;
            return Ok(instance.ttl.as_millis());
        }
        let request = v1::RegisterRequest {
            service: Some(service.into()),
            instance: Some((&instance).into()),
            majority: false,
        };
        Ok(self
            .service
            .registry()
            .register(caller, request)
            .await?
            .ttl_ms)
    }

    /// Returns the instance's TTL in ms, or `None` if its client must register it again.
    async fn renew(
        &self,
        caller: &Caller,
        service: &ServiceKey,
        id: String,
    ) -> Result<Option<u32>, Error> {
        match self
            .service
            .registry()
            .heartbeat(
                caller,
                v1::HeartbeatRequest {
                    service: Some(service.into()),
                    id,
                },
            )
            .await
        {
            Err(error) if matches!(error.code(), ErrorCode::NotFound | ErrorCode::Conflict) => {
                Ok(None)
            }
            response => Ok(Some(response?.ttl_ms)),
        }
    }

    /// Succeeds also if there is no such instance.
    pub(crate) async fn deregister(
        &self,
        caller: &Caller,
        service: &ServiceKey,
        host: &Host,
        kind: Kind,
    ) -> Result<(), Error> {
        self.service.permit(caller)?.require(service, Register)?;
        let (id, address) = (host.id()?, host.address()?);
        let is_registered = self.server.instance(service, &id).await.is_some();
        let had_connection = self.deregister_id(caller, service, id, kind).await?;
        if is_registered && !had_connection {
            return Ok(());
        }
        let mut others = Box::pin(self.registered(service)).await.unwrap_or_default();
        others.retain(|one| {
            one.address == address
                && host::has_own_id(one)
                && host::is_persistent(&one.metadata) == (kind == Kind::Persistent)
        });
        // Nacos finds the instance by its address alone, so scripts leave the cluster out. One that is named must match,
        // or a repeated request would remove the address from another cluster.
        let is_any_zone = !is_registered && host.zone().is_empty();
        let first_zone = others.iter().map(|one| &*one.zone).min();
        let zone = first_zone.filter(|_| is_any_zone).unwrap_or(host.zone());
        for one in &others {
            if one.zone == zone {
                self.deregister_id(caller, service, one.id.clone(), kind)
                    .await?;
            }
        }
        Ok(())
    }

    /// Returns whether a connection has held the instance, so that others may hold its address.
    async fn deregister_id(
        &self,
        caller: &Caller,
        service: &ServiceKey,
        id: String,
        kind: Kind,
    ) -> Result<bool, Error> {
        if kind == Kind::Persistent {
            return Box::pin(self.define(caller, service, &id, None))
                .await
                .map(|()| false);
        }
        let request = v1::DeregisterRequest {
            service: Some(service.into()),
            id,
            signature: None,
        };
        match self.service.registry().deregister(caller, request).await {
            Err(error) if error.code() == ErrorCode::FailedPrecondition => {
                Err(invalid("the instance is persistent; pass ephemeral=false"))
            }
            response => Ok(!response?.warning.is_empty()),
        }
    }
}
