//! Binding addresses before anything else happens, so that a port in use damages nothing; and
//! accepting from them when everything else is ready.

pub(crate) mod client_threads;
mod connection;
pub(crate) mod connection_limit;
mod deadline;
pub(crate) mod descriptors;
mod flood_limits;
mod handshake;
mod http;
mod peer_gate;
mod rejection;
mod socket;

use std::convert::Infallible;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::service::Routes;
use tonic::transport::Server;

use self::client_threads::Dealer;
use self::flood_limits::{MAX_ERROR_RESETS, MAX_PENDING_RESETS};
use self::handshake::Port;
use crate::api::Router;
use crate::config::{Config, ListenAddress};
use crate::failure::{Exit, Failure, no_resources};
use crate::peers::{CONNECTION_WINDOW, STREAM_WINDOW};
use crate::tls::Tls;

/// Connections to the addresses of `--listen-metrics-urls` at a time.
const METRICS_CONNECTIONS: usize = 32;

/// Bound sockets whose TLS is not set up yet.
pub(crate) struct Bound {
    clients: Vec<TcpListener>,
    peers: Vec<TcpListener>,
    metrics: Vec<TcpListener>,
    pub(crate) addresses: Addresses,
}

/// Bound sockets that nobody accepts from yet.
pub(crate) struct Listeners {
    clients: Vec<(TcpListener, Arc<Port>)>,
    peers: Vec<(TcpListener, Arc<Port>)>,
    metrics: Vec<(TcpListener, Arc<Port>)>,
    pub(crate) addresses: Addresses,
    pub(crate) tls: Arc<Tls>,
}

/// The addresses really listened on, port 0 resolved.
#[derive(Clone, Debug)]
pub(crate) struct Addresses {
    pub(crate) clients: Vec<SocketAddr>,
    pub(crate) peers: Vec<SocketAddr>,
    pub(crate) metrics: Vec<SocketAddr>,
}

/// A duplicate of a peer socket, for use before the server starts.
pub(crate) struct SharedListener(tokio::net::TcpListener, Arc<Port>);

/// Running accept loops; dropping them closes the sockets, not the connections.
pub(crate) struct Accepting {
    stopping: CancellationToken,
    tasks: Vec<JoinHandle<()>>,
}

impl Listeners {
    /// Binds everything a configuration names.
    ///
    /// # Errors
    /// The first address that cannot be listened on.
    pub(crate) fn bind(config: &mut Config) -> Result<Bound, Failure> {
        let bind_all = |addresses: &[ListenAddress], purpose, flag| {
            let bound = addresses.iter().map(|address| bind(address, purpose, flag));
            bound.collect::<Result<Vec<_>, _>>()
        };
        let clients = bind_all(&config.listen_client, "clients", "--listen-client")?;
        let peers = bind_all(&config.listen_peer, "peers", "--listen-peer")?;
        let metrics = match bind_all(&config.listen_metrics, "metrics", "--listen-metrics-urls") {
            Err(failure) if config.is_lenient() => {
                tracing::error!("{failure}; serving metrics only on the client port");
                config.listen_metrics.clear();
                Vec::new()
            }
            metrics => metrics?,
        };
        let addresses = Addresses {
            clients: clients.iter().map(actual).collect::<Result<_, _>>()?,
            peers: peers.iter().map(actual).collect::<Result<_, _>>()?,
            metrics: metrics.iter().map(actual).collect::<Result<_, _>>()?,
        };
        Ok(Bound {
            clients,
            peers,
            metrics,
            addresses,
        })
    }

    /// Duplicates of the peer sockets on the current runtime.
    ///
    /// # Errors
    /// When there is no file descriptor.
    pub(crate) fn share_peers(&self) -> io::Result<Vec<SharedListener>> {
        let share = |(peer, port): &(TcpListener, Arc<Port>)| {
            let listener = tokio::net::TcpListener::from_std(peer.try_clone()?)?;
            Ok(SharedListener(listener, Arc::clone(port)))
        };
        self.peers.iter().map(share).collect()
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
        let enter = |listener| tokio::net::TcpListener::from_std(listener).map_err(no_resources);
        let stopping = CancellationToken::new();
        let may_serve = may_serve.shared();
        let mut tasks = Vec::new();
        let full = "too many metrics connections; closed the newest";
        let metrics = dealer.for_routes(
            metrics_routes,
            descriptors::of_reserve(METRICS_CONNECTIONS),
            full,
        );
        let clients = self
            .clients
            .into_iter()
            .map(|one| (one, dealer, Some(secured.clone())));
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

impl Bound {
    /// Loads the TLS files, for these sockets and for the connections to other members.
    ///
    /// # Errors
    /// When the TLS settings contradict each other, or a file is unusable.
    pub(crate) fn secure(self, config: &Config) -> Result<Listeners, Failure> {
        let addresses = self.addresses;
        let tls = Tls::load(
            config,
            [&addresses.clients, &addresses.peers, &addresses.metrics],
        );
        let tls = tls.map_err(|error| Failure::new(Exit::Usage, format!("{error:#}")))?;
        if let Some(outgoing) = &tls.to_peers {
            crate::peers::use_tls(outgoing.clone());
        }
        let with_ports = |sockets: Vec<TcpListener>, listen: &[ListenAddress], acceptor| {
            let ports = listen
                .iter()
                .map(|one| Port::new(one.transport(), acceptor));
            let both = sockets.into_iter().zip(ports);
            both.filter_map(|(socket, port)| Some((socket, port?)))
                .collect()
        };
        Ok(Listeners {
            clients: with_ports(self.clients, &config.listen_client, tls.client.as_ref()),
            peers: with_ports(self.peers, &config.listen_peer, tls.peer.as_ref()),
            metrics: with_ports(self.metrics, &config.listen_metrics, tls.client.as_ref()),
            addresses,
            tls: Arc::new(tls),
        })
    }
}

/// Responds to every request on the peer sockets with `status`, until the future is dropped.
pub(crate) async fn reject_all(listeners: Vec<SharedListener>, status: Status) -> Infallible {
    let (dealer, admitted, admitting) = peer_gate::new(Handle::current());
    let accepting = listeners.into_iter().map(|SharedListener(listener, port)| {
        dealer
            .clone()
            .accept_from(listener, port, CancellationToken::new())
    });
    let rejecting = admitted.for_each_concurrent(None, |connection| {
        rejection::reject(connection, status.clone())
    });
    tokio::join!(futures::future::join_all(accepting), admitting, rejecting);
    std::future::pending().await
}

impl Accepting {
    /// Closes the sockets; returns when all who were connected are on their way to be served.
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

/// Listens on an address; `purpose` and `flag` are for the message when that fails.
fn bind(address: &ListenAddress, purpose: &str, flag: &str) -> Result<TcpListener, Failure> {
    let bound = TcpListener::bind(address.as_str()).and_then(|listener| {
        listener.set_nonblocking(true)?;
        // As many may wait as the system allows, not 128: the clients of a member that was lost come all at once.
        socket2::SockRef::from(&listener).listen(i32::MAX)?;
        Ok(listener)
    });
    bound.map_err(|error| {
        let what_to_do = match error.kind() {
            io::ErrorKind::AddrInUse => {
                format!("stop the other process, or choose another address with {flag}")
            }
            io::ErrorKind::PermissionDenied => {
                format!("choose a port above 1023 with {flag}, or grant CAP_NET_BIND_SERVICE")
            }
            _ => format!("choose an address of this machine with {flag}"),
        };
        let address = address.as_str();
        Failure::new(
            Exit::Listen,
            format!("cannot listen for {purpose} on {address}: {error}; {what_to_do}"),
        )
    })
}

fn actual(listener: &TcpListener) -> Result<SocketAddr, Failure> {
    listener.local_addr().map_err(|error| {
        Failure::new(
            Exit::Listen,
            format!("cannot read the address of a listening socket: {error}"),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_in_use_is_told_with_the_flag() {
        let any: ListenAddress = "127.0.0.1:0".parse().unwrap();
        let first = bind(&any, "clients", "--listen-client").unwrap();
        let taken: ListenAddress = actual(&first).unwrap().to_string().parse().unwrap();
        let failure = bind(&taken, "clients", "--listen-client").unwrap_err();
        assert_eq!(failure.exit(), Exit::Listen);
        let message = failure.to_string();
        assert!(message.contains(taken.as_str()), "{message}");
        assert!(message.contains("--listen-client"), "{message}");
    }
}
