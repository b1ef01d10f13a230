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
use quorate_proto::log::Amendment;
use quorate_proto::v1;
use quorate_server_catalog::Catalog;
use quorate_server_service::{Caller, Service, Trusted};
use quorate_types::{Error, ErrorCode, Instance, ServiceKey, origin};

use crate::host::{self, Host, Kind};
use crate::{Api, failed, invalid, lists};

type Plan<'a> = dyn Fn(&Catalog, &v1::Signature) -> Result<Option<Amendment>, Error> + Sync + 'a;

/// One caller's requests about one service.
pub(crate) struct Naming<'a> {
    service: &'a Service,
    server: &'a Trusted,
    caller: &'a Caller,
    key: &'a ServiceKey,
}

impl Api {
    pub(crate) fn naming<'a>(&'a self, caller: &'a Caller, key: &'a ServiceKey) -> Naming<'a> {
        Naming {
            service: &self.service,
            server: &self.server,
            caller,
            key,
        }
    }
}

impl Naming<'_> {
    pub(crate) fn require(&self, right: ServiceRight) -> Result<(), Error> {
        self.service.permit(self.caller)?.require(self.key, right)
    }

    /// This region's instances that no override hides, even if the view is incomplete. Check the caller's right first.
    async fn registered(&self) -> Result<Vec<Instance>, Error> {
        let selector = origin::selector(origin::LOCAL);
        lists::instances(Box::pin(self.server.select(self.key, selector)).await?)
    }

    /// Commits what `plan` derives from the newest catalog. `action` is for the audit log.
    async fn amend(&self, right: ServiceRight, action: &str, plan: &Plan<'_>) -> Result<(), Error> {
        let (service, target) = (self.service, (self.key, right));
        let amending = service.amend_nacos_service(self.caller, target, action, plan);
        Box::pin(amending).await.map_err(failed)
    }

    /// Nacos has one right to write, which a service's own programs and its operators both use.
    pub(crate) fn right_to_write(&self) -> Result<ServiceRight, Error> {
        let user = self.service.permit(self.caller)?;
        let has = |right| user.require(self.key, right).map(|()| right);
        has(Operate).or_else(|_| has(Register))
    }

    /// Returns the instance's TTL in ms.
    pub(crate) async fn register(&self, host: Host, kind: Kind) -> Result<u32, Error> {
        let instance = host.into_instance(kind)?;
        if kind == Kind::Persistent {
            Box::pin(self.define(&instance.id, Some(&instance))).await?;
            return Ok(instance.ttl.as_millis());
        }
        let request = v1::RegisterRequest {
            service: Some(self.key.into()),
            instance: Some((&instance).into()),
            majority: false,
        };
        let registry = self.service.registry();
        Ok(registry.register(self.caller, request).await?.ttl_ms)
    }

    /// Returns the instance's TTL in ms, or `None` if its client must register it again.
    async fn renew(&self, id: String) -> Result<Option<u32>, Error> {
        let service = Some(self.key.into());
        let request = v1::HeartbeatRequest { service, id };
        let registry = self.service.registry();
        match registry.heartbeat(self.caller, request).await {
            Err(error) if matches!(error.code(), ErrorCode::NotFound | ErrorCode::Conflict) => {
                Ok(None)
            }
            response => Ok(Some(response?.ttl_ms)),
        }
    }

    /// Succeeds also if there is no such instance.
    pub(crate) async fn deregister(&self, host: &Host, kind: Kind) -> Result<(), Error> {
        self.require(Register)?;
        let (id, address) = (host.id()?, host.address()?);
        let is_registered = self.server.instance(self.key, &id).await.is_some();
        let had_connection = self.deregister_id(id, kind).await?;
        if is_registered && !had_connection {
            return Ok(());
        }
        let mut others = Box::pin(self.registered()).await.unwrap_or_default();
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
                self.deregister_id(one.id.clone(), kind).await?;
            }
        }
        Ok(())
    }

    /// Returns whether a connection has held the instance, so that others may hold its address.
    async fn deregister_id(&self, id: String, kind: Kind) -> Result<bool, Error> {
        if kind == Kind::Persistent {
            return Box::pin(self.define(&id, None)).await.map(|()| false);
        }
        let request = v1::DeregisterRequest {
            service: Some(self.key.into()),
            id,
            signature: None,
        };
        let registry = self.service.registry();
        match registry.deregister(self.caller, request).await {
            Err(error) if error.code() == ErrorCode::FailedPrecondition => {
                Err(invalid("the instance is persistent; pass ephemeral=false"))
            }
            response => Ok(!response?.warning.is_empty()),
        }
    }
}
