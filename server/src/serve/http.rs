//! Speaks HTTP with clients: version 2 with those of gRPC, 1.1 with everybody who has curl. Whichever one begins with.

use std::pin::pin;
use std::time::Duration;

use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::service::Routes;

use super::connection::Accepted;
use super::deadline::Deadline;
use super::executor::Executor;

/// What a client takes, at most, from being accepted to being heard.
const JUST_COME: Duration = Duration::from_millis(10);

/// Serves connections on the runtime it is used on.
pub(super) struct HttpServer {
    protocol: Builder<Executor>,
    service: TowerToHyperService<Deadline<Routes>>,
    /// Asks connections to end.
    ending: CancellationToken,
    /// Sockets that are open: a WebSocket's outlives its connection.
    sockets: TaskTracker,
}

impl HttpServer {
    /// A server of these routes; a connection has so many calls at a time.
    pub(super) fn new(routes: Routes, streams_per_connection: u32) -> Self {
        let mut protocol = Builder::new(Executor::new());
        protocol
            .http2()
            .timer(TokioTimer::new())
            .keep_alive_interval(Some(Duration::from_secs(30)))
            .keep_alive_timeout(Duration::from_secs(20))
            .max_concurrent_streams(streams_per_connection);
        // With a timer, headers must come within 30 s.
        protocol.http1().timer(TokioTimer::new());
        Self {
            protocol,
            service: TowerToHyperService::new(Deadline(routes)),
            ending: CancellationToken::new(),
            sockets: TaskTracker::new(),
        }
    }

    /// Serves a connection from now on.
    pub(super) fn serve(&self, accepted: Accepted) {
        let socket = match accepted.enter() {
            Ok(socket) => TokioIo::new(socket.tracked_by(&self.sockets)),
            Err(error) => return tracing::debug!(%error, "a connection broke at once"),
        };
        let connection = self
            .protocol
            .serve_connection_with_upgrades(socket, self.service.clone())
            .into_owned();
        let ending = self.ending.clone();
        tokio::spawn(async move {
            let mut connection = pin!(connection);
            let ended = tokio::select! {
                biased;
                ended = &mut connection => ended,
                () = ending.cancelled() => {
                    connection.as_mut().graceful_shutdown();
                    connection.await
                }
            };
            if let Err(error) = ended {
                tracing::debug!(%error, "a connection broke");
            }
        });
    }

    /// Lets every connection answer what it was asked, and waits until all are closed.
    pub(super) async fn finish(self) {
        tokio::time::sleep(JUST_COME).await;
        self.ending.cancel();
        self.sockets.close();
        self.sockets.wait().await;
    }
}
