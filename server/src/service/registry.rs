//! The registry's single requests. They never wait for a quorum; their rules live in `quorate_registry`.

mod reachable;

use std::time::Duration;

use quorate_proto::v1;
use quorate_registry::ServiceWatch;
use quorate_types::Error;

use super::{Caller, RegistryService};

/// How long an explanation waits for the nodes that own its instances. It is returned without their part after that.
const OWNER_TIMEOUT: Duration = Duration::from_secs(1);

impl RegistryService {
    pub(crate) async fn register(
        &self,
        caller: &Caller,
        mut request: v1::RegisterRequest,
    ) -> Result<v1::RegisterResponse, Error> {
        let registry = self.admit(caller);
        if let Some(instance) = &mut request.instance {
            reachable::correct(instance, caller.source);
        }
        registry.register(request).await
    }

    pub(crate) async fn deregister(
        &self,
        caller: &Caller,
        request: v1::DeregisterRequest,
    ) -> Result<v1::DeregisterResponse, Error> {
        self.admit(caller).deregister(&request).await
    }

    pub(crate) async fn heartbeat(
        &self,
        caller: &Caller,
        request: v1::HeartbeatRequest,
    ) -> Result<v1::HeartbeatResponse, Error> {
        self.admit(caller).heartbeat(&request).await
    }

    pub(crate) async fn discover(
        &self,
        caller: &Caller,
        request: v1::DiscoverRequest,
    ) -> Result<v1::DiscoverResponse, Error> {
        self.admit(caller).discover(&request).await
    }

    pub(crate) async fn list_services(
        &self,
        caller: &Caller,
        request: v1::ListServicesRequest,
    ) -> Result<v1::ListServicesResponse, Error> {
        self.admit(caller).list_services(&request).await
    }

    pub(crate) async fn explain(
        &self,
        caller: &Caller,
        request: v1::ExplainRequest,
    ) -> Result<v1::ExplainResponse, Error> {
        let registry = self.admit(caller);
        let mut response = registry.explain(&request).await?;
        let asking = registry.ask_owners(&mut response.stories);
        drop(tokio::time::timeout(OWNER_TIMEOUT, asking).await);
        Ok(response)
    }

    /// Subscribes to one service.
    pub(crate) fn watch(
        &self,
        caller: &Caller,
        request: &v1::WatchServiceRequest,
    ) -> Result<ServiceWatch, Error> {
        self.admit(caller).watch(request)
    }
}
