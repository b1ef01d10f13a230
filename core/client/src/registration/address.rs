//! The address that an instance publishes: a wildcard host is replaced, and an address that
//! consumers cannot call gets a warning.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use quorate_types::Instance;

use crate::driver::connector::Route;

/// An address that names a port, but no particular host.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wildcard {
    port: u16,
    /// The unspecified address that was given, if any. It shows the listener's IP version.
    host: Option<IpAddr>,
}

impl Wildcard {
    /// Recognizes `8080`, `:8080`, `*:8080`, `0:8080`, `0.0.0.0:8080` and `[::]:8080`.
    pub(super) fn parse(address: &str) -> Option<Self> {
        let (host, port) = address.rsplit_once(':').unwrap_or(("", address));
        let host = match host {
            "" | "*" => None,
            "0" => Some(Ipv4Addr::UNSPECIFIED.into()),
            _ => Some(ip(host).filter(IpAddr::is_unspecified)?),
        };
        let port = port.parse().ok()?;
        Some(Self { port, host })
    }

    /// The address to publish, given the local address of the connection to a server.
    fn at(self, local: IpAddr) -> String {
        let local = local.to_canonical();
        // `localhost` often connects over IPv6, on which few programs listen unless they say so.
        let host = if local.is_loopback() && !matches!(self.host, Some(IpAddr::V6(_))) {
            Ipv4Addr::LOCALHOST.into()
        } else {
            local
        };
        SocketAddr::new(host, self.port).to_string()
    }

    /// Gives an instance that address.
    pub(crate) fn move_to(self, local: IpAddr, instance: &mut Instance) {
        replace(instance, self.at(local));
    }
}

/// Changes the address, and the id if that is the address, alone or followed by `#` and a suffix.
fn replace(instance: &mut Instance, address: String) {
    if let Some(suffix) = instance.id.strip_prefix(&instance.address)
        && (suffix.is_empty() || suffix.starts_with('#'))
    {
        instance.id = format!("{address}{suffix}");
    }
    instance.address = address;
}

/// Why consumers may be unable to call the published `address`, and the fix.
pub(super) fn problem(address: &str, given: Option<Wildcard>, route: Route) -> Option<String> {
    let (host, port) = address.rsplit_once(':')?;
    let (server, local) = (route.peer, route.local.ip().to_canonical());
    if port.parse() == Ok(0_u16) {
        return Some(
            "nobody can connect to port 0; bind the socket first, and register the port that it \
             was assigned"
                .to_owned(),
        );
    }
    let remote = !local.is_loopback() && !server.ip().to_canonical().is_loopback();
    if remote && is_loopback(host) {
        return Some(format!(
            "other hosts cannot call a loopback address, and the server is at {server}; listen on \
             all interfaces and register the port alone, or register {local}"
        ));
    }
    let ipv4_only = matches!(given?.host, Some(IpAddr::V4(_)));
    (remote && ipv4_only && local.is_ipv6()).then(|| {
        format!(
            "0.0.0.0 accepts only IPv4, but the server is reached over IPv6; listen on [::] and \
             register [::]:{port}, or register this host's IPv4 address"
        )
    })
}

fn ip(host: &str) -> Option<IpAddr> {
    let ip: IpAddr = host.trim_matches(['[', ']']).parse().ok()?;
    Some(ip.to_canonical())
}

pub(super) fn has_loopback_host(address: &str) -> bool {
    address
        .rsplit_once(':')
        .is_some_and(|(host, _)| is_loopback(host))
}

fn is_loopback(host: &str) -> bool {
    let last_label = host.trim_end_matches('.').rsplit('.').next();
    last_label.is_some_and(|label| label.eq_ignore_ascii_case("localhost"))
        || ip(host).is_some_and(|ip| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_host_becomes_the_local_address() {
        for (given, local, published) in [
            ("80", "10.0.0.7", Some("10.0.0.7:80")),
            (":80", "::ffff:10.0.0.7", Some("10.0.0.7:80")),
            ("*:80", "fd00::7", Some("[fd00::7]:80")),
            ("0:80", "10.0.0.7", Some("10.0.0.7:80")),
            ("0.0.0.0:80", "::1", Some("127.0.0.1:80")),
            ("[::]:80", "::1", Some("[::1]:80")),
            ("[0:0:0:0:0:0:0:0]:80", "10.0.0.7", Some("10.0.0.7:80")),
            ("127.0.0.1:80", "10.0.0.7", None),
            ("web:80", "10.0.0.7", None),
            ("65536", "10.0.0.7", None),
            ("", "10.0.0.7", None),
        ] {
            let found = Wildcard::parse(given).map(|given| given.at(local.parse().unwrap()));
            assert_eq!(found.as_deref(), published, "{given}");
        }
    }

    #[test]
    fn only_an_id_made_of_the_address_follows_it() {
        for (id, expected) in [("80", "h:80"), ("80#7", "h:80#7"), ("801", "801")] {
            let mut instance = Instance::new("80");
            instance.id = id.to_owned();
            replace(&mut instance, "h:80".to_owned());
            assert_eq!((&*instance.id, &*instance.address), (expected, "h:80"));
        }
    }

    #[test]
    fn an_address_that_cannot_be_called_is_a_problem() {
        let (near, far, far6) = ("127.0.0.1:2379", "10.0.0.1:2379", "[fd00::1]:2379");
        for (given, server, expected) in [
            ("web:0", near, Some("port 0")),
            ("0", far, Some("port 0")),
            ("127.0.0.1:80", near, None),
            ("127.0.1.1:80", far, Some("loopback")),
            ("[::1]:80", far, Some("loopback")),
            ("LocalHost:80", far, Some("loopback")),
            ("notlocalhost:80", far, None),
            ("0.0.0.0:80", far, None),
            ("0.0.0.0:80", far6, Some("IPv6")),
            ("[::]:80", far6, None),
        ] {
            let peer: SocketAddr = server.parse().unwrap();
            let wildcard = Wildcard::parse(given);
            let address = wildcard.map_or(given.to_owned(), |given| given.at(peer.ip()));
            match (
                problem(&address, wildcard, Route { local: peer, peer }),
                expected,
            ) {
                (Some(found), Some(word)) => assert!(found.contains(word), "{given}: {found}"),
                (found, _) => assert_eq!(found.as_deref(), expected, "{given}"),
            }
        }
    }
}
