//! The address of this host, for a client whose server is on loopback. That server knows how other hosts reach both.

use std::io::ErrorKind;
use std::net::{IpAddr, UdpSocket};

use quorate_proto::v1::LocateRequest;
use quorate_types::Error;

use crate::backup::Registry;
use crate::client::Client;
use crate::driver::connector::Route;

impl Client {
    /// The client's [`route`](Self::route), with this host's address in the place of loopback if the cluster spans
    /// hosts.
    pub(super) async fn outward_route(&self) -> Result<Route, Error> {
        let route = self.route().await?;
        if !route.is_loopback() {
            return Ok(route);
        }
        let mut known = self.inner.host.lock().await;
        let host = match *known {
            Some(host) if host.is_none_or(is_of_this_host) => host,
            _ => *known.insert(Box::pin(self.locate()).await?),
        };
        // The request may have gone to a server on another host.
        let mut route = self.inner.calls.sites().route().unwrap_or(route);
        if let Some(host) = host.filter(|_| route.is_loopback()) {
            route.local.set_ip(host);
            route.peer.set_ip(host);
        }
        Ok(route)
    }

    async fn locate(&self) -> Result<Option<IpAddr>, Error> {
        let send = |mut registry: Registry, request| async move { registry.locate(request).await };
        let response = self.ask_registry("register", LocateRequest {}, send);
        let host = response.await?.host.parse::<IpAddr>().ok();
        // Through a tunnel, the server is on another host.
        Ok(host.filter(|host| is_of_this_host(*host)))
    }
}

pub(super) fn is_of_this_host(address: IpAddr) -> bool {
    let bound = UdpSocket::bind((address.to_canonical(), 0));
    !bound.is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable)
}
