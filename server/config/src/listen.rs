//! Addresses to listen on, and whether they use TLS.

use std::str::FromStr;

use quorate_server_base::address;
use quorate_types::input;

/// Whether a port accepts plaintext, TLS or both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    Plaintext,
    Tls,
    /// Either, by the first byte of a connection.
    Both,
}

impl Transport {
    pub(super) fn of_all(addresses: &[ListenAddress]) -> Self {
        let each = addresses.iter().map(ListenAddress::transport);
        each.reduce(Self::and).unwrap_or(Self::Plaintext)
    }

    fn and(self, other: Self) -> Self {
        if self == other { self } else { Self::Both }
    }

    /// The scheme to publish. While plaintext is accepted, some of those who read it may not have a CA yet.
    pub fn scheme(self) -> &'static str {
        match self {
            Self::Tls => "https",
            Self::Plaintext | Self::Both => "http",
        }
    }
}

/// Where to listen: `HOST:PORT`, with or without `http://` or `https://`; port 0 lets the system choose. Or a Unix
/// socket, as `unix://PATH` or `unixs://PATH`.
#[derive(Clone, Debug, Eq)]
pub struct ListenAddress {
    address: String,
    transport: Transport,
    has_scheme: bool,
    /// From etcd's `--listen-client-http-urls`.
    is_http_only: bool,
}

impl PartialEq for ListenAddress {
    fn eq(&self, other: &Self) -> bool {
        (&self.address, self.transport) == (&other.address, other.transport)
    }
}

impl ListenAddress {
    /// `HOST:PORT`, or the URL of a Unix socket.
    pub fn as_str(&self) -> &str {
        &self.address
    }

    pub fn socket_path(&self) -> Option<&str> {
        address::socket_path(&self.address)
    }

    /// The address as a URL, with the port as it was given.
    pub fn url(&self) -> String {
        match (self.socket_path(), self.transport) {
            (_, Transport::Tls) => address::with_tls(&self.address),
            (Some(_), _) => self.address.clone(),
            (None, _) => format!("http://{}", self.address),
        }
    }

    /// The same host at a port that is higher by `offset`; port 0 stays. `None` if there is no such port.
    pub fn with_port_offset(&self, offset: u16) -> Option<Self> {
        let (host, port) = self
            .address
            .rsplit_once(':')
            .filter(|_| self.socket_path().is_none())?;
        let port = match port.parse().ok()? {
            0 => 0,
            port => offset.checked_add(port)?,
        };
        Some(Self {
            address: format!("{host}:{port}"),
            ..self.clone()
        })
    }

    pub fn is_http_only(&self) -> bool {
        self.is_http_only
    }

    pub(super) fn for_http_only(mut self) -> Self {
        self.is_http_only = true;
        self
    }

    /// Whether both need the same socket.
    pub(super) fn collides_with(&self, other: &Self) -> bool {
        match self.socket_path() {
            Some(path) => other.socket_path() == Some(path),
            None => self.address == other.address && !self.address.ends_with(":0"),
        }
    }

    pub fn transport(&self) -> Transport {
        self.transport
    }

    /// Whether it accepts TLS.
    pub fn is_tls(&self) -> bool {
        self.transport != Transport::Plaintext
    }

    /// Replaces `localhost` as Go does: with the address of version 4, if there are two.
    pub(super) fn with_ipv4_localhost(mut self) -> Self {
        if let Some(port) = self.address.strip_prefix("localhost:") {
            self.address = format!("127.0.0.1:{port}");
        }
        self
    }

    /// Applies the TLS settings. As in etcd, an address that is listed with both schemes is one port for both. Unix
    /// sockets go last, so that the others line up with the bound TCP addresses.
    pub(super) fn settle(addresses: &mut Vec<Self>, tls_by_default: bool, allow_plaintext: bool) {
        for mut next in std::mem::take(addresses) {
            if tls_by_default && !next.has_scheme && !next.is_tls() {
                next.transport = Transport::Tls;
            }
            if allow_plaintext && next.is_tls() {
                next.transport = Transport::Both;
            }
            let is_twin =
                |other: &&mut Self| other.collides_with(&next) && other.transport != next.transport;
            match addresses.iter_mut().find(is_twin) {
                Some(twin) => twin.transport = Transport::Both,
                None => addresses.push(next),
            }
        }
        addresses.sort_by_key(|one| one.socket_path().is_some());
    }
}

impl FromStr for ListenAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let url = input::trim(text);
        if let Some(path) = address::socket_path(url) {
            if path.is_empty() {
                return Err("expected a file, such as unix:///run/quorate.sock".to_owned());
            }
            return Ok(Self {
                address: url.replacen("unixs:", "unix:", usize::from(address::is_tls(url))),
                transport: if address::is_tls(url) {
                    Transport::Tls
                } else {
                    Transport::Plaintext
                },
                has_scheme: true,
                is_http_only: false,
            });
        }
        let has_scheme = text.contains("://");
        let (transport, address) = match input::trim(text).split_once("://") {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("https") => {
                (Transport::Tls, rest.strip_suffix('/').unwrap_or(rest))
            }
            _ => (Transport::Plaintext, input::address(text)),
        };
        let wanted = "expected HOST:PORT, such as 127.0.0.1:2379 or [::1]:2379";
        let (host, port) = address.rsplit_once(':').ok_or(wanted)?;
        let bare_v6 = host.contains(':') && !host.starts_with('[');
        if host.is_empty() || host.contains('/') || bare_v6 || port.parse::<u16>().is_err() {
            return Err(wanted.to_owned());
        }
        Ok(Self {
            address: address.to_owned(),
            transport,
            has_scheme,
            is_http_only: false,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Transport::{Both, Plaintext, Tls};
    use super::*;

    #[test]
    fn addresses_need_a_host_and_a_port() {
        for good in [
            "127.0.0.1:2379",
            "localhost:0",
            "[::1]:2379",
            "0.0.0.0:65535",
            "unix:///run/q.sock",
        ] {
            assert_eq!(good.parse::<ListenAddress>().unwrap().as_str(), good);
        }
        for bad in [
            "2379",
            ":2379",
            "host:",
            "host:65536",
            "::1:2379",
            "unix://",
            "ftp://host:2379",
            "",
        ] {
            assert!(bad.parse::<ListenAddress>().is_err(), "{bad}");
        }
    }

    #[test]
    fn a_scheme_wins_over_the_default() {
        for (list, by_default, allow_plaintext, expected) in [
            (
                "h:1 http://h:2 HTTPS://h:3/",
                false,
                false,
                &[Plaintext, Plaintext, Tls][..],
            ),
            (
                "h:1 http://h:2 https://h:3",
                true,
                false,
                &[Tls, Plaintext, Tls],
            ),
            (
                "h:1 http://h:2 https://h:3",
                true,
                true,
                &[Both, Plaintext, Both],
            ),
            ("http://h:1 https://h:1", false, false, &[Both]),
            ("unixs://a h:1 unix:a", false, false, &[Plaintext, Both]),
            ("http://h:0 https://h:0", false, false, &[Plaintext, Tls]),
        ] {
            let mut addresses = list.split(' ').map(|one| one.parse().unwrap()).collect();
            for _ in 0..2 {
                ListenAddress::settle(&mut addresses, by_default, allow_plaintext);
                let found: Vec<_> = addresses.iter().map(ListenAddress::transport).collect();
                assert_eq!(found, expected, "{list}");
            }
        }
    }
}
