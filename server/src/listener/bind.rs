//! Binds the configured addresses before anything else happens, so that a port in use damages nothing.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use super::handshake::Port;
use super::listening::{Listening, SocketOptions};
use super::protocols::Protocols;
use super::{Addresses, Listeners};
use crate::address;
use crate::config::{Config, ListenAddress};
use crate::dial::Outgoing;
use crate::failure::{Exit, Failure};
use crate::tls::Tls;

/// Bound sockets whose TLS is not set up yet, in the order of their settings.
pub(crate) struct Bound {
    clients: Vec<Listening>,
    peers: Vec<Listening>,
    metrics: Vec<Listening>,
    consul: Vec<Listening>,
    pub(crate) addresses: Addresses,
}

impl Listeners {
    /// Binds everything a configuration names. An address that may fail, and does, is removed from it.
    ///
    /// # Errors
    /// The first address that cannot be listened on.
    pub(crate) fn bind(config: &mut Config) -> Result<Bound, Failure> {
        let lists = [
            &config.listen_client,
            &config.listen_peer,
            &config.listen_metrics,
            &config.listen_consul,
        ];
        let all: Vec<ListenAddress> = lists.into_iter().flatten().cloned().collect();
        let (is_lenient, from_etcd) = (config.is_lenient(), config.from_etcd);
        let options = |one: &ListenAddress| SocketOptions {
            reuse_port: config.etcd.reuse_port,
            dual_stack: from_etcd && !all.iter().any(|other| collide_in_ipv6(one, other)),
        };
        let bind_all = |addresses: &mut Vec<ListenAddress>, purpose: &str, flag: &str| {
            let mut sockets = Vec::new();
            for address in std::mem::take(addresses) {
                let (flag, may_fail) = match address.is_http_only() {
                    true => ("--listen-client-http-urls", is_lenient),
                    false => (flag, is_lenient && purpose == "metrics"),
                };
                match bind(&address, options(&address), purpose, flag) {
                    Ok(socket) => {
                        sockets.push(socket);
                        addresses.push(address);
                    }
                    Err(failure) if may_fail => {
                        tracing::error!("{failure}; starting without that address");
                    }
                    Err(failure) => return Err(failure),
                }
            }
            Ok(sockets)
        };
        let clients = bind_all(&mut config.listen_client, "clients", "--listen-client")?;
        let peers = bind_all(&mut config.listen_peer, "peers", "--listen-peer")?;
        let metrics = bind_all(
            &mut config.listen_metrics,
            "metrics",
            "--listen-metrics-urls",
        )?;
        let consul = bind_all(
            &mut config.listen_consul,
            "Consul clients",
            "--listen-consul",
        )?;
        let addresses = Addresses {
            clients: tcp_addresses(&clients),
            peers: tcp_addresses(&peers),
            metrics: tcp_addresses(&metrics),
            consul: tcp_addresses(&consul),
        };
        Ok(Bound {
            clients,
            peers,
            metrics,
            consul,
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
        let tls = Tls::load(
            config,
            [
                &addresses.clients,
                &addresses.peers,
                &addresses.metrics,
                &addresses.consul,
            ],
        );
        let tls = tls.map_err(|error| Failure::new(Exit::Usage, format!("{error:#}")))?;
        crate::peers::use_tls(Outgoing {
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
                .collect()
        };
        Ok(Listeners {
            clients: with_ports(self.clients, &config.listen_client, tls.client.as_ref()),
            peers: with_ports(self.peers, &config.listen_peer, tls.peer.as_ref()),
            metrics: with_ports(self.metrics, &config.listen_metrics, tls.client.as_ref()),
            consul: with_ports(self.consul, &config.listen_consul, tls.client.as_ref()),
            consul_routes: None,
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

/// Listens on an address; `purpose` and `flag` are for the message when that fails.
pub(super) fn bind(
    address: &ListenAddress,
    options: SocketOptions,
    purpose: &str,
    flag: &str,
) -> Result<Listening, Failure> {
    Listening::bind(address, options).map_err(|error| {
        let what_to_do = match error.kind() {
            io::ErrorKind::AddrInUse => {
                format!("stop the other process, or choose another address with {flag}")
            }
            _ if address.socket_path().is_some() => {
                format!("choose a short path in a writable directory with {flag}")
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

#[cfg(test)]
mod tests {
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
