//! Changes of the instances that no connection keeps: those with beats, persistent ones, and operators' updates.

use std::collections::BTreeMap;

use quorate_auth::ServiceRight::{Operate, Register};
use quorate_proto::v1::decision::What;
use quorate_proto::v1::r#override::Effect;
use quorate_proto::{convert, v1};
use quorate_server_catalog::catalog::{self, NACOS_AUTHOR};
use quorate_server_service::{Caller, RegistryChange, Replacement};
use quorate_types::{Error, ErrorCode, Instance, InstanceStatus, ServiceKey};

use crate::host::{self, Host, Kind};
use crate::{Api, failed, invalid};

/// Nacos probes a persistent instance by TCP too.
const PROBE: v1::Probe = v1::Probe {
    kind: Some(v1::probe::Kind::Tcp(true)),
    interval_ms: 5_000,
    timeout_ms: 2_000,
    rise: 1,
    fall: 3,
};

pub(crate) fn signature(why: &str) -> Option<v1::Signature> {
    Some(v1::Signature {
        by: NACOS_AUTHOR.to_owned(),
        why: why.to_owned(),
        ..Default::default()
    })
}

impl Api {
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
    pub(crate) async fn beat(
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
        id: String,
        kind: Kind,
    ) -> Result<(), Error> {
        if kind == Kind::Persistent {
            return Box::pin(self.define(caller, service, &id, None)).await;
        }
        let request = v1::DeregisterRequest {
            service: Some(service.into()),
            id,
        };
        match self.service.registry().deregister(caller, request).await {
            Err(error) if error.code() == ErrorCode::FailedPrecondition => {
                Err(invalid("the instance is persistent; pass ephemeral=false"))
            }
            response => response.map(drop),
        }
    }

    /// Stores or removes a persistent instance. It needs a quorum.
    async fn define(
        &self,
        caller: &Caller,
        service: &ServiceKey,
        id: &str,
        new: Option<&Instance>,
    ) -> Result<(), Error> {
        let user = self.service.permit(caller)?;
        user.require(service, Register)?;
        let mut new = new.cloned();
        if let Some(new) = new
            .as_mut()
            .filter(|_| user.require(service, Operate).is_err())
        {
            new.address = user
                .require_own_host(&new.address, caller, "an ephemeral instance")
                .await?;
        }
        user.read_barrier().await.map_err(failed)?;
        let new = new.map(|new| v1::PersistentInstance {
            service: Some(service.into()),
            instance: Some((&new).into()),
            // A probe would make a disabled instance take calls.
            probe: (new.status != InstanceStatus::Draining).then_some(PROBE),
        });
        let plan = || {
            let catalog = self.server.catalog();
            let old = catalog::persistent_instance(&catalog, service, id);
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

    /// An operator's update. `enabled` and `weight` become overrides, so they outlast the next registration, as in Nacos.
    pub(crate) async fn update(
        &self,
        caller: &Caller,
        service: &ServiceKey,
        change: Host,
    ) -> Result<(), Error> {
        let (mut id, weight) = (change.id()?, change.weight.map(host::weight).transpose()?);
        self.service.permit(caller)?.require(service, Operate)?;
        let mut live = convert::instance(self.server.instance(service, &id).await).ok();
        if live.is_none() {
            // Another protocol's instance has an id of its own.
            let request = v1::ExplainRequest {
                namespace: service.namespace().to_owned(),
                service: service.name().to_owned(),
                id: change.address()?,
                all_matches: true,
                ..Default::default()
            };
            let stories = Box::pin(self.service.registry().explain(caller, request))
                .await?
                .stories;
            live = stories
                .into_iter()
                .filter_map(|story| convert::instance(story.instance).ok())
                .find(|one| one.zone == change.zone() && one.region().is_none());
            id = live.as_ref().map_or(id, |live| live.id.clone());
        }
        let own_weight = live.as_ref().map(|live| live.weight);
        // An instance that is away can still be enabled.
        if live.is_none() && change.enabled != Some(true) {
            return Err(Error::new(
                ErrorCode::NotFound,
                format!("service {service} has no instance {id}; check its cluster"),
            ));
        }
        let is_other = |given: &BTreeMap<_, _>| {
            !given.is_empty()
                && live
                    .clone()
                    .and_then(|live| Host::from(live).metadata)
                    .as_ref()
                    != Some(given)
        };
        if change.metadata.as_ref().is_some_and(is_other) {
            return Err(invalid(
                "an update changes only enabled and weight; to change the metadata, register the instance again",
            ));
        }
        let target = v1::OverrideTarget {
            namespace: service.namespace().to_owned(),
            service: service.name().to_owned(),
            id: id.clone(),
            ..Default::default()
        };
        let enabled = change
            .enabled
            .map(|enabled| (Effect::OutOfService(true), !enabled));
        let weight = weight.map(|weight| {
            (
                Effect::Weight(weight.into()),
                own_weight.is_some_and(|own| own != weight),
            )
        });
        for (effect, is_set) in enabled.into_iter().chain(weight) {
            let one = v1::Override {
                target: Some(target.clone()),
                effect: Some(effect),
                signature: None,
            };
            let change = if is_set {
                RegistryChange::Decision(What::SetOverride(one))
            } else {
                RegistryChange::ClearOverride(one)
            };
            match Box::pin(self.service.change_registry(caller, &change, signature(""))).await {
                Err(error) if !is_set && error.code() == ErrorCode::NotFound => {}
                result => result.map_err(failed)?,
            }
        }
        Ok(())
    }
}
