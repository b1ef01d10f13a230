//! `quorate.v1.Registry` over gRPC.

use std::time::Duration;

use futures::stream::{self, StreamExt};
use quorate_proto::v1;
use quorate_proto::v1::registry_server::{Registry, RegistryServer};
use quorate_server_api::budget::{Held, StreamKind};
use quorate_server_api::grpc_stream::{Placeholder, respond};
use quorate_server_api::{budget, caller, grpc_stream};
use quorate_server_base::service_error::from_error;
use quorate_server_service::RegistryService;
use quorate_types::Error;
use tonic::{Request, Response, Status, Streaming};

/// How long a session's stream may be open without its first message.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

struct RegistryApi {
    service: RegistryService,
    open_timeout: Duration,
}

pub(crate) fn server(service: RegistryService) -> RegistryServer<impl Registry> {
    RegistryServer::new(RegistryApi {
        service,
        open_timeout: OPEN_TIMEOUT,
    })
}

#[tonic::async_trait]
impl Registry for RegistryApi {
    type SessionStream = Placeholder<v1::SessionResponse>;
    type WatchServiceStream = Placeholder<v1::WatchServiceResponse>;

    async fn session(
        &self,
        request: Request<Streaming<v1::SessionRequest>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let (caller, requests) = caller::split(request);
        let responses =
            self.service
                .session(caller, grpc_stream::requests(requests), self.open_timeout);
        Ok(respond(responses, Some(StreamKind::Session)))
    }

    async fn register(
        &self,
        request: Request<v1::RegisterRequest>,
    ) -> Result<Response<v1::RegisterResponse>, Status> {
        let (caller, request) = caller::split(request);
        self.encode(self.service.register(&caller, request).await)
    }

    async fn deregister(
        &self,
        request: Request<v1::DeregisterRequest>,
    ) -> Result<Response<v1::DeregisterResponse>, Status> {
        let (caller, request) = caller::split(request);
        self.encode(self.service.deregister(&caller, request).await)
    }

    async fn heartbeat(
        &self,
        request: Request<v1::HeartbeatRequest>,
    ) -> Result<Response<v1::HeartbeatResponse>, Status> {
        let (caller, request) = caller::split(request);
        self.encode(self.service.heartbeat(&caller, request).await)
    }

    async fn locate(
        &self,
        request: Request<v1::LocateRequest>,
    ) -> Result<Response<v1::LocateResponse>, Status> {
        let (caller, _) = caller::split(request);
        self.encode(self.service.locate(&caller).await)
    }

    async fn discover(
        &self,
        request: Request<v1::DiscoverRequest>,
    ) -> Result<Response<v1::DiscoverResponse>, Status> {
        let (caller, request) = caller::split(request);
        let response = budget::read(|| self.service.discover(&caller, request.clone())).await;
        self.encode(response.map(Held::send))
    }

    async fn find_absent(
        &self,
        request: Request<v1::FindAbsentRequest>,
    ) -> Result<Response<v1::FindAbsentResponse>, Status> {
        let (caller, request) = caller::split(request);
        self.encode(self.service.find_absent(&caller, request).await)
    }

    async fn list_services(
        &self,
        request: Request<v1::ListServicesRequest>,
    ) -> Result<Response<v1::ListServicesResponse>, Status> {
        let (caller, request) = caller::split(request);
        let response = budget::read(|| self.service.list_services(&caller, request.clone())).await;
        self.encode(response.map(Held::send))
    }

    async fn explain(
        &self,
        request: Request<v1::ExplainRequest>,
    ) -> Result<Response<v1::ExplainResponse>, Status> {
        let (caller, request) = caller::split(request);
        let response = budget::read(|| self.service.explain(&caller, request.clone())).await;
        self.encode(response.map(Held::send))
    }

    async fn watch_service(
        &self,
        request: Request<v1::WatchServiceRequest>,
    ) -> Result<Response<Self::WatchServiceStream>, Status> {
        let (caller, request) = caller::split(request);
        let watch = self.service.watch(&caller, &request);
        let watch = watch.map_err(|error| self.service.status(error))?;
        // Polled only when the client can take more, so a slow one gets fewer and newer responses.
        let responses = stream::unfold(Some(watch), |watch| async {
            let mut watch = watch?;
            match watch.next().await {
                Ok(response) => Some((Ok(response), Some(watch))),
                Err(error) => Some((Err(from_error(error)), None)),
            }
        });
        Ok(respond(responses.boxed(), Some(StreamKind::Subscription)))
    }
}

impl RegistryApi {
    fn encode<T>(&self, result: Result<T, Error>) -> Result<Response<T>, Status> {
        result
            .map(Response::new)
            .map_err(|error| self.service.status(error).into())
    }
}

#[cfg(test)]
mod tests;
