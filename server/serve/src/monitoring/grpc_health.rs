//! `grpc.health.v1`: whether this server wants calls. Load balancers ask it, and watch it.

use std::pin::Pin;
use std::time::Duration;

use futures::{Stream, StreamExt};
use quorate_proto::v1::registry_server::SERVICE_NAME as REGISTRY;
use quorate_server_node::member::Member;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};
use tonic_health::ServingStatus;
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};
use tonic_health::server::{HealthReporter, HealthService};

use super::health::registry_checks;

/// How often the registry's readiness is checked.
const INTERVAL: Duration = Duration::from_millis(500);

/// Keeps the status of the service `quorate.v1.Registry` equal to `/readyz/registry`.
pub(crate) async fn report_registry(reporter: HealthReporter, member: Member) {
    let is_ready = || {
        registry_checks(&member)
            .iter()
            .all(|(_, outcome)| outcome.is_ok())
    };
    report(reporter, member.draining().clone(), is_ready).await;
}

/// Keeps the status of the service `quorate.v1.Registry` current, for the last time when the node begins to drain.
pub(crate) async fn report(
    reporter: HealthReporter,
    draining: CancellationToken,
    is_ready: impl Fn() -> bool,
) {
    let mut reported = None;
    loop {
        let is_last = draining.is_cancelled();
        let status = if is_ready() {
            ServingStatus::Serving
        } else {
            ServingStatus::NotServing
        };
        // Each call sends a message to every watcher.
        if reported.replace(status) != Some(status) {
            reporter.set_service_status(REGISTRY, status).await;
        }
        if is_last {
            return;
        }
        let _ = tokio::time::timeout(INTERVAL, draining.cancelled()).await;
    }
}

/// tonic's service, whose watches end when the server stops; they would hold the drain up.
struct HealthDoor {
    inner: HealthService,
    stopping: CancellationToken,
}

/// The service, reporting what `reporter` is told.
pub(crate) fn service(
    reporter: &HealthReporter,
    stopping: &CancellationToken,
) -> HealthServer<impl Health> {
    HealthServer::new(HealthDoor {
        inner: HealthService::from_health_reporter(reporter.clone()),
        stopping: stopping.clone(),
    })
    .accept_compressed(tonic::codec::CompressionEncoding::Gzip)
    // Anyone may call, and a request holds only a service's name.
    .max_decoding_message_size(16 << 10)
}

#[tonic::async_trait]
impl Health for HealthDoor {
    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        self.inner.check(request).await
    }

    type WatchStream = Pin<Box<dyn Stream<Item = Result<HealthCheckResponse, Status>> + Send>>;

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let states = self.inner.watch(request).await?.into_inner();
        let open = states.take_until(self.stopping.clone().cancelled_owned());
        Ok(Response::new(open.boxed()))
    }
}
