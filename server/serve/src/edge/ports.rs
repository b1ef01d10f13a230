//! Serves one set of routes on an edge node's sockets. The sockets outlast it, so no connection is refused in between.

use std::sync::Arc;

use quorate_server_api::Router;
use quorate_server_api::connection_limit::ConnectionLimit;
use quorate_server_base::failure::{Failure, no_resources};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

use crate::listener::client_threads::{ClientLimits, ClientThreads};
use crate::listener::{Accepting, Listeners};

pub(super) struct Ports {
    pub(super) client: Router,
    pub(super) front_ends: Vec<(&'static str, Router)>,
    pub(super) metrics: axum::Router,
}

impl Ports {
    /// The threads drain and end once nothing is accepted any more.
    pub(super) fn serve(
        self,
        listeners: &Listeners,
        limits: ClientLimits,
        connections: &Arc<ConnectionLimit>,
        stopping: &CancellationToken,
    ) -> Result<(Accepting, ClientThreads), Failure> {
        let mut listeners = listeners.duplicate().map_err(no_resources)?;
        listeners.front_end_routes = self.front_ends;
        let threads = ClientThreads::start(limits, Arc::clone(connections), &self.client, stopping)
            .map_err(no_resources)?;
        let secured = CancellationToken::new();
        secured.cancel();
        let accepting = listeners.accept(
            std::future::ready(()),
            secured,
            &threads.dealer(),
            self.client
                .only(self.metrics.fallback(crate::monitoring::not_found).into()),
            Routes::default(),
            &Handle::current(),
        )?;
        Ok((accepting, threads))
    }
}
