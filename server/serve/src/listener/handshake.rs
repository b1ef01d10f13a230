//! Turns an accepted socket into a connection that may be served: tells TLS from plaintext by the first byte, and runs
//! the handshake within the resource limits for unauthenticated clients.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_server_api::Router;
use quorate_server_config::Transport;
use quorate_server_node::tls::{Acceptor, Handshake, Session};
use quorate_tls::TLS_REQUIRED;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};
use tokio_util::task::TaskTracker;
use tonic::Status;

use super::connection::Connection;
use super::protocols::Protocols;
use super::rejection::reject;
use super::socket::Socket;

/// How long a connection to a TLS port may take until it is served.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The same while the port has no room for more handshakes or connections, so that stalled ones make way.
const CROWDED_TIMEOUT: Duration = Duration::from_secs(2);
/// Handshakes at a time on one address; further ones wait.
const MAX_HANDSHAKES: usize = 1024;
/// The content type of a TLS handshake record. No HTTP request begins with it.
const TLS_HANDSHAKE: u8 = 22;

/// The TLS settings, protocols and handshake limit of one listen address.
pub(super) struct Port {
    /// `None`: only plaintext.
    acceptor: Option<Arc<Acceptor>>,
    allows_plaintext: bool,
    pub(super) protocols: Protocols,
    handshakes: Semaphore,
}

impl Port {
    /// `None` if the address needs an acceptor, and there is none.
    pub(super) fn new(
        transport: Transport,
        acceptor: Option<&Arc<Acceptor>>,
        protocols: Protocols,
    ) -> Option<Arc<Self>> {
        Some(Arc::new(Self {
            acceptor: match transport {
                Transport::Plaintext => None,
                Transport::Tls | Transport::Both => Some(Arc::clone(acceptor?)),
            },
            allows_plaintext: transport != Transport::Tls,
            protocols,
            handshakes: Semaphore::new(MAX_HANDSHAKES),
        }))
    }

    /// Counts and logs a connection that is not served.
    pub(super) fn rejected(&self, from: IpAddr, why: &str) {
        if let Some(acceptor) = &self.acceptor {
            acceptor.rejected(from, why);
        }
    }
}

/// A connection on its way from the thread that accepted it to the one that serves it.
pub(crate) struct Accepted {
    pub(super) socket: std::net::TcpStream,
    pub(super) from: IpAddr,
    pub(super) place: OwnedSemaphorePermit,
    pub(super) port: Arc<Port>,
    /// The routes for this connection; `None` selects those of its thread.
    pub(super) routes: Option<Arc<Router>>,
}

impl Accepted {
    /// Opens the connection on the current runtime; `None` if it is rejected. Every connection that the server accepts,
    /// from a client or a peer, starts here. `tracker` waits until the socket closes.
    pub(super) fn open(
        self,
        tracker: Option<&TaskTracker>,
    ) -> impl Future<Output = Option<Connection>> + use<> {
        let (port, from, places) = (self.port, self.from, Arc::clone(self.place.semaphore()));
        let socket = Socket::new(self.socket, self.place, tracker);
        async move {
            let socket = socket
                .inspect_err(|error| tracing::debug!(%error, "cannot set up a new connection"));
            let Some(acceptor) = &port.acceptor else {
                return Some(Connection::plain(socket.ok()?));
            };
            // Boxed, so that a connection does not keep the room for it.
            let opening = Box::pin(negotiate(socket.ok()?, from, &port, acceptor, &places));
            let opened = timeout(HANDSHAKE_TIMEOUT, opening).await;
            opened.unwrap_or(Err(TimedOut)).unwrap_or_else(|TimedOut| {
                acceptor.rejected(from, "the TLS handshake timed out");
                None
            })
        }
    }
}

struct TimedOut;

async fn negotiate(
    socket: Socket,
    from: IpAddr,
    port: &Port,
    acceptor: &Acceptor,
    places: &Semaphore,
) -> Result<Option<Connection>, TimedOut> {
    // A TCP health check connects and closes.
    let Some(first) = unless_crowded(socket.first_byte(), &[places]).await? else {
        return Ok(None);
    };
    let (connection, why) = if first == TLS_HANDSHAKE {
        let _permit = port.handshakes.acquire().await;
        let accepting = acceptor.accept(socket, from, port.allows_plaintext);
        let Some(Handshake { stream, session }) =
            unless_crowded(accepting, &[places, &port.handshakes]).await?
        else {
            return Ok(None);
        };
        match session {
            Ok(session) => return Ok(Some(Connection::tls(stream, session))),
            Err(why) => (Connection::tls(stream, Session::default()), why),
        }
    } else if port.allows_plaintext {
        return Ok(Some(Connection::plain(socket)));
    } else {
        acceptor.rejected(from, "it sent plaintext; it must connect with https://");
        let why = format!(
            "{TLS_REQUIRED}; connect with https:// and the CA that issued the server's certificate"
        );
        (Connection::plain(socket), why)
    };
    // As unavailable, so that a client tries its other servers.
    reject(
        connection,
        Status::unavailable(why),
        http::StatusCode::BAD_REQUEST,
    )
    .await;
    Ok(None)
}

/// Ends `work` if it takes long while one of the limits is reached.
async fn unless_crowded<T>(
    work: impl Future<Output = T>,
    limits: &[&Semaphore],
) -> Result<T, TimedOut> {
    let crowded = async {
        sleep(CROWDED_TIMEOUT).await;
        while limits.iter().all(|limit| limit.available_permits() > 0) {
            sleep(CROWDED_TIMEOUT / 8).await;
        }
    };
    tokio::select! {
        biased;
        done = work => Ok(done),
        () = crowded => Err(TimedOut),
    }
}
