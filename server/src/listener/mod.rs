//! Binding addresses before anything else happens, so that a port in use damages nothing; and
//! accepting from them when everything else is ready.

pub(crate) mod client_threads;
mod connection;
pub(crate) mod connection_limit;
mod deadline;
pub(crate) mod descriptors;
mod flood_limits;
mod http;

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use futures::FutureExt as _;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::transport::Server;

use self::client_threads::Dealer;
use self::connection::Accepted;
use self::connection_limit::ConnectionLimit;
use self::flood_limits::{MAX_ERROR_RESETS, MAX_PENDING_RESETS};
use crate::config::{Config, ListenAddress};
use crate::failure::{Exit, Failure, no_resources};
use crate::peers::{CONNECTION_WINDOW, STREAM_WINDOW};

/// Connections of other members at a time: one each would do.
const PEER_CONNECTIONS: usize = 32;

/// Bound sockets that nobody accepts from yet.
pub(crate) struct Listeners {
    clients: Vec<TcpListener>,
    peers: Vec<TcpListener>,
    pub(crate) addresses: Addresses,
}

/// The addresses really listened on, port 0 resolved.
#[derive(Clone, Debug)]
pub(crate) struct Addresses {
    pub(crate) clients: Vec<SocketAddr>,
    pub(crate) peers: Vec<SocketAddr>,
}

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
    pub(crate) fn bind(config: &Config) -> Result<Self, Failure> {
        let bind_all = |addresses: &[ListenAddress], purpose, flag| {
            let bound = addresses.iter().map(|address| bind(address, purpose, flag));
            bound.collect::<Result<Vec<_>, _>>()
        };
        let clients = bind_all(&config.listen_client, "clients", "--listen-client")?;
        let peers = bind_all(&config.listen_peer, "peers", "--listen-peer")?;
        let addresses = Addresses {
            clients: clients.iter().map(actual).collect::<Result<_, _>>()?,
            peers: peers.iter().map(actual).collect::<Result<_, _>>()?,
        };
        Ok(Self {
            clients,
            peers,
            addresses,
        })
    }

    /// Duplicates of the peer sockets on the current runtime, for use before the server starts.
    ///
    /// # Errors
    /// When there is no file descriptor.
    pub(crate) fn share_peers(&self) -> io::Result<Vec<tokio::net::TcpListener>> {
        let share = |peer: &TcpListener| tokio::net::TcpListener::from_std(peer.try_clone()?);
        self.peers.iter().map(share).collect()
    }

    /// Starts accepting: clients on the runtime this is called on, once `may_serve` resolves; members on theirs.
    ///
    /// # Errors
    /// When a runtime cannot take a socket.
    pub(crate) fn accept(
        self,
        may_serve: impl Future<Output = ()> + Send + 'static,
        dealer: &Dealer,
        peer_routes: Routes,
        peers_runtime: &Handle,
    ) -> Result<Accepting, Failure> {
        let enter = |listener| tokio::net::TcpListener::from_std(listener).map_err(no_resources);
        let stopping = CancellationToken::new();
        let may_serve = may_serve.shared();
        let mut tasks = Vec::new();
        for listener in self.clients {
            let (may_serve, dealer, listener) =
                (may_serve.clone(), dealer.clone(), enter(listener)?);
            let stopping = stopping.clone();
            tasks.push(tokio::spawn(async move {
                tokio::select! {
                    () = may_serve => {}
                    () = stopping.cancelled() => return,
                }
                dealer.accept_from(listener, stopping).await;
            }));
        }
        let _on_peers_runtime = peers_runtime.enter();
        let (way, accepted) = mpsc::channel(PEER_CONNECTIONS);
        let full = "too many peer connections; closed the newest";
        let peers = Dealer::new(vec![way], ConnectionLimit::new(PEER_CONNECTIONS), full);
        for listener in self.peers {
            let accepting = peers
                .clone()
                .accept_from(enter(listener)?, stopping.clone());
            tasks.push(tokio::spawn(accepting));
        }
        drop(peers);
        let peers = ReceiverStream::new(accepted).map(Accepted::enter);
        // Members are heard to the end: what is under way when this one is asked to stop needs them.
        tokio::spawn(async move {
            let served = Server::builder()
                .initial_stream_window_size(STREAM_WINDOW)
                .initial_connection_window_size(CONNECTION_WINDOW)
                .http2_max_pending_accept_reset_streams(Some(MAX_PENDING_RESETS))
                .http2_max_local_error_reset_streams(Some(MAX_ERROR_RESETS))
                .http2_keepalive_interval(Some(Duration::from_secs(5)))
                .http2_keepalive_timeout(Some(Duration::from_secs(5)))
                .add_routes(peer_routes)
                .serve_with_incoming(peers)
                .await;
            if let Err(error) = served {
                tracing::error!(%error, "the peer listener stopped");
            }
        });
        Ok(Accepting { stopping, tasks })
    }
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
