//! An edge node without a cluster: it tries to join, and meanwhile responds to its probes.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_server_api::{Budget, Router};
use quorate_server_base::failure::Failure;
use quorate_server_edge::gate;
use quorate_server_edge::node::{EdgeNode, scout};
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

use super::enrollment::{Enrollment, Retry};
use super::ports::Ports;
use super::{Process, monitoring};
use crate::monitoring::grpc_health;
use crate::options::client_limits;

/// Joining is usually quicker, and clients had better wait in the backlog than get errors.
const PROBES_DELAY: Duration = Duration::from_secs(1);
const MAX_RESPONSE_BYTES: usize = 1 << 20;

impl Process {
    pub(super) async fn join(
        &self,
        enrollment: &mut Option<Enrollment>,
    ) -> Result<EdgeNode, Failure> {
        let (directory, mut retry) = (&self.options.directory, Retry::new());
        let joining = async {
            loop {
                let superseded = directory.superseded();
                tokio::select! {
                    biased;
                    () = superseded => {}
                    joined = Box::pin(self.attempt(enrollment)) => match joined {
                        Err(why) if directory.is_patient() => retry.after("this edge node is rejected", &why.to_string()).await,
                        joined => return joined,
                    },
                }
            }
        };
        tokio::select! {
            joined = joining => joined,
            never = scout::run(directory, &self.tls, None) => match never {},
            Err(failure) = self.serve_probes() => Err(failure),
        }
    }

    async fn attempt(&self, enrollment: &mut Option<Enrollment>) -> Result<EdgeNode, Failure> {
        if let Some(enrollment) = enrollment {
            enrollment.first(self).await?;
        }
        EdgeNode::join(self.options.clone(), CancellationToken::new()).await
    }

    /// Runs until it is dropped. All other requests fail as unavailable.
    async fn serve_probes(&self) -> Result<Infallible, Failure> {
        let since = Instant::now();
        tokio::time::sleep(PROBES_DELAY).await;
        let (health, stopping) = (HealthReporter::new(), CancellationToken::new());
        for service in ["", quorate_proto::v1::registry_server::SERVICE_NAME] {
            health
                .set_service_status(service, ServingStatus::NotServing)
                .await;
        }
        let probes = Routes::new(grpc_health::service(&health, &stopping)).into_axum_router();
        let probes = probes.merge(monitoring::unjoined_router(
            &self.config.name,
            &self.options.directory,
            since,
        ));
        let closed = |routes: axum::Router, port| {
            let routes = gate::unjoined(routes, port).into();
            Router::before(
                routes,
                Budget::new(MAX_RESPONSE_BYTES),
                Arc::clone(&self.browsers),
            )
        };
        let names = self.config.front_end_ports.iter().map(|port| port.name);
        let ports = Ports {
            client: closed(probes.clone(), None),
            front_ends: names
                .map(|name| (name, closed(axum::Router::new(), Some(name))))
                .collect(),
            metrics: probes,
        };
        let mut limits = client_limits(&self.config);
        limits.threads = 1;
        let _serving = ports.serve(&self.listeners, limits, &self.connections, &stopping)?;
        let _stopping = stopping.drop_guard();
        std::future::pending().await
    }
}
