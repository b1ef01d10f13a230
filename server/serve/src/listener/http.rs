//! Speaks HTTP with clients: version 2 with those of gRPC, 1.1 with everybody who has curl. Whichever one begins with.

use quorate_scheduler::{Lane, Scheduler};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::TryFutureExt as _;
use futures::future::Either;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use quorate_server_api::request_metrics::{Method, Timer};
use quorate_server_api::{Router, Scope};
use quorate_server_node::executor::Executor;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::client_threads::ClientLimits;
use super::deadline::{in_time, time_for};
use super::flood_limits::{CONNECTION_WINDOW, MAX_ERROR_RESETS, MAX_PENDING_RESETS, STREAM_WINDOW};
use super::handshake::Accepted;

/// What a client takes, at most, from being accepted to being heard.
const JUST_COME: Duration = Duration::from_millis(10);

/// The headers of one HTTP/2 request. hyper's default of 16 KiB is too small for tracing baggage and long tokens.
const MAX_METADATA_BYTES: u32 = 256 << 10;

/// Serves connections on the runtime it is used on.
pub(super) struct HttpServer {
    protocol: Arc<Builder<Executor>>,
    routes: Arc<Router>,
    scheduler: Scheduler,
    /// Asks connections to end.
    ending: CancellationToken,
    /// Sockets that are open: a WebSocket's outlives its connection.
    sockets: TaskTracker,
}

impl HttpServer {
    /// A server of these routes.
    pub(super) fn new(routes: Router, limits: ClientLimits) -> Self {
        let mut protocol = Builder::new(Executor::new());
        protocol
            .http2()
            // gRPC has no use for it.
            .auto_date_header(false)
            .timer(TokioTimer::new())
            .keep_alive_interval(limits.ping_interval)
            .keep_alive_timeout(limits.ping_timeout)
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .max_pending_accept_reset_streams(MAX_PENDING_RESETS)
            .max_local_error_reset_streams(MAX_ERROR_RESETS)
            .max_header_list_size(MAX_METADATA_BYTES)
            .max_concurrent_streams(limits.streams_per_connection);
        protocol
            .http1()
            // With a timer, headers must come within 30 s.
            .timer(TokioTimer::new())
            // Otherwise hyper copies each body into a buffer that is outside the budget and never shrinks.
            .writev(true);
        Self {
            protocol: Arc::new(protocol),
            routes: Arc::new(routes),
            scheduler: Scheduler::start(),
            ending: CancellationToken::new(),
            sockets: TaskTracker::new(),
        }
    }

    /// Serves a connection from now on.
    pub(super) fn serve(&self, mut accepted: Accepted) {
        let routes = accepted
            .routes
            .take()
            .unwrap_or_else(|| Arc::clone(&self.routes));
        let account = self.routes.budget().open();
        account.source.get_or_init(|| accepted.from);
        let client = self.scheduler.connect(accepted.from);
        account.client.get_or_init(|| client.clone());
        let protocols = accepted.port.protocols;
        let opening = Box::pin(accepted.open(Some(&self.sockets)));
        let service = service_fn({
            let account = Arc::clone(&account);
            move |request: http::Request<hyper::body::Incoming>| {
                let timer = Timer::start(Method::of(&request), Instant::now());
                let response = match protocols.rejection(request.headers()) {
                    None => Either::Left(in_time(time_for(&request), routes.call(request))),
                    Some(rejection) => Either::Right(std::future::ready(Ok(rejection))),
                };
                let response = response.map_ok(move |response| timer.responded(response));
                Scope::new(Some(Arc::clone(&account))).respond(response)
            }
        });
        let (protocol, ending) = (Arc::clone(&self.protocol), self.ending.clone());
        let opened = Arc::clone(&account);
        let serving = Box::pin(async move {
            let socket = tokio::select! {
                biased;
                socket = opening => socket,
                () = ending.cancelled() => None,
            };
            let Some(socket) = socket else { return };
            if let Some(session) = socket.session() {
                opened.tls.get_or_init(|| session.clone());
            }
            let outdated = socket
                .session()
                .cloned()
                .unwrap_or_default()
                .until_outdated();
            // Pinned inside the task, its state would be stored twice.
            let mut connection = Box::pin(
                protocol
                    .serve_connection_with_upgrades(TokioIo::new(socket), service)
                    .into_owned(),
            );
            let ended = tokio::select! {
                biased;
                ended = &mut connection => ended,
                () = async {
                    tokio::select! {
                        biased;
                        () = ending.cancelled() => {}
                        () = outdated => {}
                    }
                } => {
                    connection.as_mut().graceful_shutdown();
                    connection.await
                }
            };
            if let Err(error) = ended {
                tracing::debug!(%error, "connection failed");
            }
        });
        let task = tokio::spawn(client.schedule(Lane::Streams, serving));
        account.served_by(task.abort_handle());
    }

    /// Lets every connection answer what it was asked, and waits until all are closed.
    pub(super) async fn finish(self) {
        tokio::time::sleep(JUST_COME).await;
        self.ending.cancel();
        self.sockets.close();
        self.sockets.wait().await;
    }
}
