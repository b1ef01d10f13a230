//! Binds the configured addresses before anything else happens, so that a port in use damages nothing.

use std::net::SocketAddr;
use std::sync::Arc;

use quorate_server_api::listening::{Listening, SocketOptions, bind};
use quorate_server_base::address;
use quorate_server_base::dial::Outgoing;
use quorate_server_base::failure::{Failure, usage};
use quorate_server_config::{Config, ListenAddress};
use quorate_server_node::tls::Tls;

use super::handshake::Port;
use super::protocols::Protocols;
use super::{Addresses, Listeners};

/// Bound sockets whose TLS is not set up yet, in the order of their settings.
pub(crate) struct Bound {
    clients: Vec<Listening>,
    peers: Vec<Listening>,
    metrics: Vec<Listening>,
    front_ends: Vec<Vec<Listening>>,
    pub(crate) addresses: Addresses,
}

impl Listeners {
    /// Binds everything a configuration names.
    ///
    /// # Errors
    /// The first address that cannot be listened on.
    pub(crate) fn bind(config: &Config) -> Result<Bound, Failure> {
        let lists = [
            &config.listen_client,
            &config.listen_peer,
            &config.listen_metrics,
        ];
        let ports = config.front_end_ports.iter().map(|port| &port.addresses);
        let all: Vec<ListenAddress> = lists.into_iter().chain(ports).flatten().cloned().collect();
        let options = |one: &ListenAddress| SocketOptions {
            reuse_port: config.etcd.reuse_port,
            dual_stack: config.from_etcd && !all.iter().any(|other| collide_in_ipv6(one, other)),
        };
        let bind_all = |addresses: &[ListenAddress], purpose: &str, flag: &str| {
            let sockets = addresses.iter().map(|address| {
                let flag = match address.is_http_only() {
                    true => "--listen-client-http-urls",
                    false => flag,
                };
                bind(address, options(address), purpose, flag)
            });
            sockets.collect::<Result<Vec<_>, _>>()
        };
        let clients = bind_all(&config.listen_client, "clients", "--listen-client")?;
        let peers = bind_all(&config.listen_peer, "peers", "--listen-peer")?;
        let metrics = bind_all(&config.listen_metrics, "metrics", "--listen-metrics-urls")?;
        let ports = config.front_end_ports.iter();
        let front_ends = ports.map(|port| bind_all(&port.addresses, port.purpose, port.flag));
        let front_ends = front_ends.collect::<Result<Vec<_>, _>>()?;
        let addresses = Addresses {
            clients: tcp_addresses(&clients),
            peers: tcp_addresses(&peers),
            metrics: tcp_addresses(&metrics),
            front_ends: front_ends.iter().map(|port| tcp_addresses(port)).collect(),
        };
        Ok(Bound {
            clients,
            peers,
            metrics,
            front_ends,
            addresses,
        })
    }
}

impl Bound {
    /// Loads the TLS files, for these sockets and for the connections to other members.
    ///
    /// # Errors
    /// When the TLS settings contradict each other, or a file is unusable.
    pub(crate) fn secure(self, config: &Config) -> Result<Listeners, Failure> {
        let addresses = self.addresses;
        let own = [&addresses.clients, &addresses.peers, &addresses.metrics];
        let bound = own
            .into_iter()
            .chain(&addresses.front_ends)
            .map(Vec::as_slice);
        let tls = Tls::load(config, &bound.collect::<Vec<_>>());
        let tls = tls.map_err(|error| usage(format!("{error:#}")))?;
        quorate_server_base::peer_client::use_tls(Outgoing {
            source: config.etcd.peer_source,
            ..tls.to_peers.clone().unwrap_or_default()
        });
        let with_ports = |sockets: Vec<Listening>, listen: &[ListenAddress], acceptor| {
            let is_split = listen.iter().any(ListenAddress::is_http_only);
            let ports = listen.iter().map(|one| {
                let protocols = match (is_split, one.is_http_only()) {
                    (false, _) => Protocols::All,
                    (true, false) => Protocols::Grpc,
                    (true, true) => Protocols::Http,
                };
                Port::new(one.transport(), acceptor, protocols)
            });
            let both = sockets.into_iter().zip(ports);
            both.filter_map(|(socket, port)| Some((socket, port?)))
                .collect::<Vec<_>>()
        };
        let mut front_ends = Vec::new();
        for (sockets, port) in self.front_ends.into_iter().zip(&config.front_end_ports) {
            let sockets = with_ports(sockets, &port.addresses, tls.client.as_ref());
            front_ends.extend(sockets.into_iter().map(|one| (port.name, one)));
        }
        Ok(Listeners {
            clients: with_ports(self.clients, &config.listen_client, tls.client.as_ref()),
            peers: with_ports(self.peers, &config.listen_peer, tls.peer.as_ref()),
            metrics: with_ports(self.metrics, &config.listen_metrics, tls.client.as_ref()),
            front_ends,
            front_end_routes: Vec::new(),
            addresses,
            tls: Arc::new(tls),
        })
    }
}

/// Whether `other` needs the IPv6 side of the port of `one`.
fn collide_in_ipv6(one: &ListenAddress, other: &ListenAddress) -> bool {
    let (one, other) = (one.as_str(), other.as_str());
    one != other && other.starts_with('[') && address::split(one).1 == address::split(other).1
}

fn tcp_addresses(sockets: &[Listening]) -> Vec<SocketAddr> {
    sockets.iter().filter_map(|socket| socket.address).collect()
}

#[cfg(test)]
mod tests {
    use quorate_server_base::failure::Exit;

    use super::*;

    #[test]
    fn a_port_in_use_is_told_with_the_flag() {
        let options = SocketOptions::default();
        let any: ListenAddress = "127.0.0.1:0".parse().unwrap();
        let first = bind(&any, options, "clients", "--listen-client").unwrap();
        let taken: ListenAddress = first.address.unwrap().to_string().parse().unwrap();
        let failure = bind(&taken, options, "clients", "--listen-client").unwrap_err();
        assert_eq!(failure.exit(), Exit::Listen);
        let message = failure.to_string();
        assert!(message.contains(taken.as_str()), "{message}");
        assert!(message.contains("--listen-client"), "{message}");
    }
}
