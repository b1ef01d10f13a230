//! Speaks HTTP with clients: version 2 with those of gRPC, 1.1 with everybody who has curl. Whichever one begins with.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower::Service as _;

use super::connection::Accepted;
use super::deadline::Deadline;
use crate::api::Router;
use crate::executor::Executor;

/// What a client takes, at most, from being accepted to being heard.
const JUST_COME: Duration = Duration::from_millis(10);

/// Serves connections on the runtime it is used on.
pub(super) struct HttpServer {
    protocol: Builder<Executor>,
    routes: Arc<Router>,
    /// Asks connections to end.
    ending: CancellationToken,
    /// Sockets that are open: a WebSocket's outlives its connection.
    sockets: TaskTracker,
}

impl HttpServer {
    /// A server of these routes; a connection has so many calls at a time.
    pub(super) fn new(routes: Router, streams_per_connection: u32) -> Self {
        let mut protocol = Builder::new(Executor::new());
        protocol
            .http2()
            // gRPC has no use for it.
            .auto_date_header(false)
            .timer(TokioTimer::new())
            .keep_alive_interval(Some(Duration::from_secs(30)))
            .keep_alive_timeout(Duration::from_secs(20))
            .max_concurrent_streams(streams_per_connection);
        // With a timer, headers must come within 30 s.
        protocol.http1().timer(TokioTimer::new());
        Self {
            protocol,
            routes: Arc::new(routes),
            ending: CancellationToken::new(),
            sockets: TaskTracker::new(),
        }
    }

    /// Serves a connection from now on.
    pub(super) fn serve(&self, accepted: Accepted) {
        let socket = match accepted.enter() {
            Ok(socket) => TokioIo::new(socket.tracked_by(&self.sockets)),
            Err(error) => return tracing::debug!(%error, "cannot set up a new connection"),
        };
        let routes = Arc::clone(&self.routes);
        let service = service_fn(move |request| Deadline(&*routes).call(request));
        let connection = self
            .protocol
            .serve_connection_with_upgrades(socket, service)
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
                tracing::debug!(%error, "connection failed");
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
