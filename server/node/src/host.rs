//! The IP address at which other hosts reach this one: the one from which it reaches the cluster's members.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use quorate_server_base::{address, probe};

use crate::member::Member;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// Bounds the time that lookups take.
const MAX_URLS: usize = 4;

/// URLs of the cluster that are valid beyond this host, the preferred first.
#[derive(Debug, Default)]
pub struct Network(Vec<String>);

impl Network {
    pub(crate) fn new<'a>(urls: impl IntoIterator<Item = &'a String>) -> Self {
        let urls = urls.into_iter().filter(|url| !address::is_local(url));
        Self(urls.take(MAX_URLS).cloned().collect())
    }

    pub fn of_member(member: &Member) -> Self {
        let mut members = member.node().status().members;
        members.sort_by_key(|one| one.id != member.options().member_id);
        Self::new(members.iter().flat_map(|one| &one.member.peer_urls))
    }

    pub fn spans_hosts(&self) -> bool {
        !self.0.is_empty()
    }

    /// `None` if the cluster is on loopback.
    pub async fn own_address(&self) -> Option<IpAddr> {
        for url in &self.0 {
            let lookup = Box::pin(probe::resolve(address::bare(url)));
            let found = tokio::time::timeout(LOOKUP_TIMEOUT, lookup).await;
            let routes = found.into_iter().flatten().flatten().filter_map(route_to);
            let own = routes.map(|local| local.ip().to_canonical());
            // More programs listen on IPv4.
            if let Some(own) = own
                .filter(|ip| !ip.is_loopback())
                .min_by_key(IpAddr::is_ipv6)
            {
                return Some(own);
            }
        }
        None
    }
}

/// The local address from which a target is reached. Connecting a UDP socket sends nothing.
pub fn route_to(target: SocketAddr) -> Option<SocketAddr> {
    let any: IpAddr = match target {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(target).ok()?;
    socket.local_addr().ok()
}
