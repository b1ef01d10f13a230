//! Opens the TCP connections to one endpoint. If its name has several addresses, each connection starts at the next.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use antidote::Mutex;
use futures::future::BoxFuture;
use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::dns::{GaiResolver, Name};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tonic::codegen::Service;

/// Both ends of a connection to a server.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Route {
    pub(crate) local: SocketAddr,
    pub(crate) peer: SocketAddr,
}

/// Clones share their position among the endpoint's addresses.
#[derive(Clone, Debug)]
pub(super) struct Connector {
    tcp: HttpConnector<Resolver>,
    resolver: Resolver,
    route: Arc<Mutex<Option<Route>>>,
}

impl Connector {
    /// `timeout` is divided among the addresses. `route` is set by each connection that opens.
    pub(super) fn new(timeout: Duration, route: Arc<Mutex<Option<Route>>>) -> Self {
        let resolver = Resolver {
            previous: Arc::default(),
        };
        let mut tcp = HttpConnector::new_with_resolver(resolver.clone());
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(timeout));
        Self {
            tcp,
            resolver,
            route,
        }
    }
}

impl Service<Uri> for Connector {
    type Response = TokioIo<TcpStream>;
    type Error = Box<dyn std::error::Error + Send + Sync>;
    type Future = BoxFuture<'static, Result<Self::Response, Self::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.tcp.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connecting = self.tcp.call(uri);
        let (previous, route) = (self.resolver.previous.clone(), self.route.clone());
        Box::pin(async move {
            let stream = connecting.await?;
            let (local, peer) = (stream.inner().local_addr()?, stream.inner().peer_addr()?);
            *previous.lock() = Some(peer.ip());
            *route.lock() = Some(Route { local, peer });
            Ok(stream)
        })
    }
}

/// Resolves the name for each connection, and puts the previous connection's address last.
#[derive(Clone, Debug)]
struct Resolver {
    previous: Arc<Mutex<Option<IpAddr>>>,
}

impl Service<Name> for Resolver {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        let (lookup, previous) = (GaiResolver::new().call(name), self.previous.clone());
        Box::pin(async move {
            let mut addresses: Vec<_> = lookup.await?.collect();
            rotate(&mut addresses, &mut previous.lock());
            Ok(addresses.into_iter())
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
