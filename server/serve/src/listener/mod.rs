//! The listening sockets, and accepting from them when everything else is ready.

mod bind;
pub(crate) mod client_threads;
mod connection;

mod deadline;
pub(crate) mod descriptors;

mod flood_limits;
mod handshake;
mod http;

mod peer_gate;
mod protocols;
mod rejection;
mod socket;
pub(crate) mod waiting;

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _};
use quorate_server_api::Router;
use quorate_server_api::listening::Listening;
use quorate_server_base::failure::{Failure, no_resources};
use quorate_server_base::peer_client::{CONNECTION_WINDOW, STREAM_WINDOW};
use quorate_server_node::tls::Tls;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::transport::Server;

use self::client_threads::Dealer;
use self::flood_limits::{MAX_ERROR_RESETS, MAX_PENDING_RESETS};
use self::handshake::Port;

/// Connections to the addresses of `--listen-metrics-urls` at a time.
const METRICS_CONNECTIONS: usize = 32;

/// Bound sockets that nobody accepts from yet.
pub(crate) struct Listeners {
    clients: Vec<(Listening, Arc<Port>)>,
    peers: Vec<(Listening, Arc<Port>)>,
    metrics: Vec<(Listening, Arc<Port>)>,
    /// The sockets of the front ends' ports, and their routes, each with its port's name.
    front_ends: Vec<(&'static str, (Listening, Arc<Port>))>,
    pub(crate) front_end_routes: Vec<(&'static str, Router)>,
    pub(crate) addresses: Addresses,
    pub(crate) tls: Arc<Tls>,
}

/// The addresses really listened on, port 0 resolved. They are in the order of their settings, without the Unix
/// sockets, which come last there.
#[derive(Clone, Debug)]
pub(crate) struct Addresses {
    pub(crate) clients: Vec<SocketAddr>,
    pub(crate) peers: Vec<SocketAddr>,
    pub(crate) metrics: Vec<SocketAddr>,
    /// For each of the `front_end_ports`.
    pub(crate) front_ends: Vec<Vec<SocketAddr>>,
}

/// Running accept loops; dropping them closes the sockets, not the connections.
pub(crate) struct Accepting {
    stopping: CancellationToken,
    tasks: Vec<JoinHandle<()>>,
}

impl Listeners {
    /// Other descriptors for the same sockets, without routes.
    ///
    /// # Errors
    /// When there is no file descriptor.
    pub(crate) fn duplicate(&self) -> io::Result<Self> {
        let one = |(socket, port): &(Listening, Arc<Port>)| {
            socket.duplicate().map(|socket| (socket, Arc::clone(port)))
        };
        let all = |sockets: &[_]| sockets.iter().map(one).collect::<io::Result<_>>();
        let front_ends = self
            .front_ends
            .iter()
            .map(|(name, socket)| Ok((*name, one(socket)?)));
        Ok(Self {
            clients: all(&self.clients)?,
            peers: all(&self.peers)?,
            metrics: all(&self.metrics)?,
            front_ends: front_ends.collect::<io::Result<_>>()?,
            front_end_routes: Vec::new(),
            addresses: self.addresses.clone(),
            tls: Arc::clone(&self.tls),
        })
    }

    /// Starts accepting: clients and metrics on the runtime this is called on, once `may_serve` resolves; members on
    /// theirs. Clients also wait until `secured` is cancelled.
    ///
    /// # Errors
    /// When a runtime cannot take a socket.
    pub(crate) fn accept(
        self,
        may_serve: impl Future<Output = ()> + Send + 'static,
        secured: CancellationToken,
        dealer: &Dealer,
        metrics_routes: Router,
        peer_routes: Routes,
        peers_runtime: &Handle,
    ) -> Result<Accepting, Failure> {
        let enter = |listener: Listening| listener.register().map_err(no_resources);
        let stopping = CancellationToken::new();
        let may_serve = may_serve.shared();
        let mut tasks = Vec::new();
        let full = "too many metrics connections; closed the newest";
        let metrics = dealer.for_routes(
            metrics_routes,
            descriptors::of_reserve(METRICS_CONNECTIONS),
            full,
        );
        let routes = self.front_end_routes.into_iter();
        let dealers: HashMap<_, _> = routes
            .map(|(name, routes)| (name, dealer.with_routes(routes)))
            .collect();
        let front_ends = self.front_ends.into_iter();
        let front_ends = front_ends.filter_map(|(name, one)| Some((one, dealers.get(name)?)));
        let clients = self.clients.into_iter().map(|one| (one, dealer));
        let clients = clients
            .chain(front_ends)
            .map(|(one, dealer)| (one, dealer, Some(secured.clone())));
        for ((listener, port), dealer, secured) in
            clients.chain(self.metrics.into_iter().map(|one| (one, &metrics, None)))
        {
            let (may_serve, dealer, listener) =
                (may_serve.clone(), dealer.clone(), enter(listener)?);
            let may_serve = async {
                may_serve.await;
                if let Some(secured) = secured {
                    secured.cancelled().await;
                }
            };
            let stopping = stopping.clone();
            tasks.push(tokio::spawn(async move {
                tokio::select! {
                    () = may_serve => {}
                    () = stopping.cancelled() => return,
                }
                dealer.accept_from(listener, port, stopping).await;
            }));
        }
        let _on_peers_runtime = peers_runtime.enter();
        let handshakes = match self.tls.peer {
            Some(_) => peer_gate::handshake_thread().map_err(no_resources)?,
            None => peers_runtime.clone(),
        };
        let (peers, admitted, admitting) = peer_gate::new(handshakes);
        tokio::spawn(admitting);
        for (listener, port) in self.peers {
            let accepting = peers
                .clone()
                .accept_from(enter(listener)?, port, stopping.clone());
            tasks.push(tokio::spawn(accepting));
        }
        drop(peers);
        // Members are heard to the end: what is under way when this one is asked to stop needs them.
        tokio::spawn(async move {
            let served = Server::builder()
                .accept_http1(true)
                .initial_stream_window_size(STREAM_WINDOW)
                .initial_connection_window_size(CONNECTION_WINDOW)
                // With the default of 16 KiB, a snapshot costs a system call for each frame.
                .max_frame_size(256 << 10)
                .http2_max_pending_accept_reset_streams(Some(MAX_PENDING_RESETS))
                .http2_max_local_error_reset_streams(Some(MAX_ERROR_RESETS))
                .http2_keepalive_interval(Some(Duration::from_secs(5)))
                .http2_keepalive_timeout(Some(Duration::from_secs(5)))
                .add_routes(peer_routes)
                .serve_with_incoming(admitted.map(Ok::<_, io::Error>))
                .await;
            if let Err(error) = served {
                tracing::error!(%error, "the peer listener stopped");
            }
        });
        Ok(Accepting { stopping, tasks })
    }
}

impl Accepting {
    /// Closes the sockets, and returns when all established connections have been handed over to be served.
    pub(crate) async fn stop(mut self) {
        self.stopping.cancel();
        for task in self.tasks.drain(..) {
            // It can only have panicked, which has been reported.
            drop(task.await);
        }
    }
}

impl Drop for Accepting {
    fn drop(&mut self) {
        for task in &self.tasks {
            task.abort();
        }
    }
}
