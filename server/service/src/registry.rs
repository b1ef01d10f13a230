//! The registry's single requests. They never wait for a quorum; their rules live in `quorate_registry`.

mod nacos;
mod reachable;

use std::collections::HashSet;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Fuse};
use quorate_auth::ServiceRight::{Discover, Register};
use quorate_proto::{convert, v1};
use quorate_server_catalog::catalog;
use quorate_types::{Error, ServiceKey, worker};

use super::{Caller, RegistryService, audit};

/// How long an explanation waits for the nodes that own its instances. It is returned without their part after that.
const OWNER_TIMEOUT: Duration = Duration::from_secs(1);

impl RegistryService {
    pub async fn register(
        &self,
        caller: &Caller,
        mut request: v1::RegisterRequest,
    ) -> Result<v1::RegisterResponse, Error> {
        let (registry, sender) = self.admit_sender(caller, request.service.as_ref(), Register)?;
        if let Some(instance) = &mut request.instance {
            self.correct_address(instance, caller.source).await;
        }
        registry.register_as(&sender, request).await
    }

    pub async fn deregister(
        &self,
        caller: &Caller,
        request: v1::DeregisterRequest,
    ) -> Result<v1::DeregisterResponse, Error> {
        let (registry, _) = self.admit_sender(caller, request.service.as_ref(), Register)?;
        let user = self.user(caller)?;
        request
            .signature
            .iter()
            .try_for_each(catalog::check_signature)?;
        let response = registry.deregister(&request).await?;
        // A warning means that the instance had a session, so the caller is not its provider.
        if response.removed && (request.signature.is_some() || !response.warning.is_empty()) {
            let service = convert::service_key(request.service.as_ref())?;
            let action = format!("deregister instance {} of {service}", request.id);
            let signature = audit::signed(request.signature, &user);
            Box::pin(audit::record(self.audit_log(), action, signature)).await;
        }
        Ok(response)
    }

    pub async fn heartbeat(
        &self,
        caller: &Caller,
        request: v1::HeartbeatRequest,
    ) -> Result<v1::HeartbeatResponse, Error> {
        caller.exempt();
        let (registry, sender) = self.admit_sender(caller, request.service.as_ref(), Register)?;
        registry.heartbeat_as(&sender, &request).await
    }

    pub async fn discover(
        &self,
        caller: &Caller,
        request: v1::DiscoverRequest,
    ) -> Result<v1::DiscoverResponse, Error> {
        let (registry, sender) = self.admit_sender(caller, request.service.as_ref(), Discover)?;
        registry.discover_as(&sender, &request).await
    }

    pub async fn find_absent(
        &self,
        caller: &Caller,
        request: v1::FindAbsentRequest,
    ) -> Result<v1::FindAbsentResponse, Error> {
        let v1::FindAbsentRequest { service, mut ids } = request;
        let (registry, sender) = self.admit_sender(caller, service.as_ref(), Register)?;
        let selector = String::new();
        let request = v1::DiscoverRequest { service, selector };
        let view = registry.discover_as(&sender, &request).await?.snapshot;
        let view = view.unwrap_or_default();
        let listed: HashSet<_> = view.instances.iter().map(|instance| &instance.id).collect();
        ids.retain(|id| view.complete && !listed.contains(id));
        Ok(v1::FindAbsentResponse { ids })
    }

    pub async fn list_services(
        &self,
        caller: &Caller,
        request: v1::ListServicesRequest,
    ) -> Result<v1::ListServicesResponse, Error> {
        let (registry, user) = self.admit_in(caller, &request.namespace)?;
        if user.admit_listing(&request.namespace)? {
            let is_visible = |service: Option<&v1::ServiceKey>| user.may_discover(service);
            return registry.list_services_where(request, is_visible).await;
        }
        registry.list_services(&request).await
    }

    pub async fn explain(
        &self,
        caller: &Caller,
        request: v1::ExplainRequest,
    ) -> Result<v1::ExplainResponse, Error> {
        let (registry, user) = self.admit_in(caller, &request.namespace)?;
        let mut response = if !request.service.is_empty() {
            let service = ServiceKey::new(&request.namespace, &request.service)?;
            user.require(&service, Discover)?;
            registry.explain(&request).await?
        } else if user.admit_listing(&request.namespace)? {
            let is_visible = |service: Option<&v1::ServiceKey>| user.may_discover(service);
            registry.explain_where(&request, is_visible).await?
        } else {
            registry.explain(&request).await?
        };
        let asking = registry.ask_owners(&mut response.stories);
        drop(tokio::time::timeout(OWNER_TIMEOUT, asking).await);
        let (traffic, _) = self.admit_traffic(caller)?;
        for story in &mut response.stories {
            let service = convert::service_key(story.service.as_ref())?;
            let mut ejections = traffic.ejections(service).await.into_iter();
            story.ejection =
                ejections.find(|ejection| ejection.id == worker::endpoint_id(&story.id));
        }
        Ok(response)
    }

    /// Subscribes to one service.
    pub fn watch(
        &self,
        caller: &Caller,
        request: &v1::WatchServiceRequest,
    ) -> Result<ServiceWatch, Error> {
        let namespace = request.service.as_ref().map_or("", |key| &key.namespace);
        let (registry, user) = self.admit_in(caller, namespace)?;
        let service = convert::service_key(request.service.as_ref())?;
        user.require(&service, Discover)?;
        Ok(ServiceWatch {
            watch: registry.watch_as(&user, request)?,
            denied: user.loses_discovery(service).fuse(),
        })
    }
}

/// A subscription to one service, for as long as its user may discover it.
pub struct ServiceWatch {
    watch: quorate_registry::ServiceWatch,
    denied: Fuse<BoxFuture<'static, Error>>,
}

impl ServiceWatch {
    /// The next snapshot or delta. Safe to cancel. An error ends the subscription: do not call this again.
    pub async fn next(&mut self) -> Result<v1::WatchServiceResponse, Error> {
        tokio::select! {
            biased;
            error = &mut self.denied => Err(error),
            response = self.watch.next() => response,
        }
    }
}
