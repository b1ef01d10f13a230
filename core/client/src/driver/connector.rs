//! Opens the TCP and TLS connections to one endpoint. If its name has several addresses, each connection starts at the next.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use antidote::Mutex;
use futures::future::BoxFuture;
use http::Uri;
use hyper_util::rt::TokioIo;
use quorate_tls::Stream;
use quorate_types::ErrorCode;
use tokio::net::{TcpStream, lookup_host};
use tonic::codegen::Service;

use super::now;
use crate::error::TlsFailure;

/// A failed handshake is not repeated for this long, so that a loop of failing calls costs the server little.
const HANDSHAKE_PAUSE: Duration = Duration::from_millis(250);

pub(super) type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Both ends of a connection to a server.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Route {
    pub(crate) local: SocketAddr,
    pub(crate) peer: SocketAddr,
}

impl Route {
    pub(crate) fn is_loopback(self) -> bool {
        self.local.ip().to_canonical().is_loopback()
    }
}

/// Clones share their position among the endpoint's addresses.
#[derive(Clone, Debug)]
pub(super) struct Connector {
    timeout: Option<Duration>,
    /// The address of the previous connection.
    previous: Arc<Mutex<Option<IpAddr>>>,
    route: Arc<Mutex<Option<Route>>>,
    tls: Option<Handshaker>,
}

#[derive(Clone, Debug)]
struct Handshaker {
    connector: quorate_tls::Connector,
    timeout: Option<Duration>,
    failed: Arc<Mutex<Option<(Instant, TlsFailure)>>>,
}

impl Handshaker {
    fn recent_failure(&self) -> Option<TlsFailure> {
        let (at, failure) = self.failed.lock().clone()?;
        (now() < at + HANDSHAKE_PAUSE).then_some(failure)
    }

    async fn handshake(&self, host: &str, socket: TcpStream) -> Result<Stream, BoxError> {
        let handshake = Box::pin(self.connector.connect(host, socket));
        let result = tokio::time::timeout(self.timeout.unwrap_or(Duration::MAX), handshake).await;
        let error = match result.map_err(|_| "the TLS handshake timed out")? {
            Ok(stream) => {
                // The same failure is logged again if it returns.
                self.failed.lock().take();
                return Ok(stream);
            }
            Err(error) if error.code() == ErrorCode::Unavailable => return Err(error.into()),
            Err(error) => error,
        };
        let failure = TlsFailure(error.message().to_owned());
        let previous = self.failed.lock().replace((now(), failure.clone()));
        if previous.is_none_or(|(_, previous)| previous.0 != failure.0) {
            tracing::warn!(host, %error, "TLS handshake failed");
        }
        Err(failure.into())
    }
}

impl Connector {
    /// `timeout` applies to connecting, and again to the handshake. `route` is set by each connection
    /// that opens, but loopback replaces no other address.
    pub(super) fn new(
        timeout: Option<Duration>,
        tls: Option<quorate_tls::Connector>,
        route: Arc<Mutex<Option<Route>>>,
    ) -> Self {
        Self {
            timeout,
            previous: Arc::default(),
            route,
            tls: tls.map(|connector| Handshaker {
                connector,
                timeout,
                failed: Arc::default(),
            }),
        }
    }

    /// Keeps this clone's connections from setting the client's route.
    pub(super) fn ignore_route(&mut self) {
        self.route = Arc::default();
    }
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Stream>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, Self::Error>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        if let Some(failure) = self.tls.as_ref().and_then(Handshaker::recent_failure) {
            return Box::pin(std::future::ready(Err(failure.into())));
        }
        let connector = self.clone();
        let timeout = self.timeout.unwrap_or(Duration::MAX);
        Box::pin(async move {
            let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
            let mut addresses =
                Vec::from_iter(lookup_host((host, uri.port_u16().unwrap_or(80))).await?);
            rotate(&mut addresses, &mut connector.previous.lock());
            let connecting = quorate_tls::tcp::connect(addresses, None);
            let socket = tokio::time::timeout(timeout, connecting).await;
            let socket =
                socket.map_err(|elapsed| io::Error::new(io::ErrorKind::TimedOut, elapsed))??;
            let (local, peer) = (socket.local_addr()?, socket.peer_addr()?);
            *connector.previous.lock() = Some(peer.ip());
            {
                let (mut known, new) = (connector.route.lock(), Route { local, peer });
                if !new.is_loopback() || known.is_none_or(Route::is_loopback) {
                    *known = Some(new);
                }
            }
            let name = uri.host().unwrap_or_default();
            Ok(TokioIo::new(match &connector.tls {
                Some(tls) => tls.handshake(name, socket).await?,
                None => socket.into(),
            }))
        })
    }
}

/// Starts after `previous` in sorted order, so that all addresses get a turn however the resolver orders them. The
/// first connection keeps the resolver's order.
fn rotate(addresses: &mut [SocketAddr], previous: &mut Option<IpAddr>) {
    if let Some(previous) = *previous {
        addresses.sort_by_key(|address| (address.ip() <= previous, address.ip()));
    }
    // The attempt may be abandoned while it hangs, and the next must still move on.
    *previous = addresses.first().map(SocketAddr::ip);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_address_gets_a_turn_in_whatever_order_they_resolve() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut addresses = [2, 1, 3].map(|host| SocketAddr::from(([127, 0, 0, host], 0)));
        let mut previous = None;
        for expected in [2, 3, 1, 2, 3, 1, 2] {
            rotate(&mut addresses, &mut previous);
            assert_eq!(addresses[0].ip(), IpAddr::from([127, 0, 0, expected]));
            rng.shuffle(&mut addresses);
        }
    }
}
