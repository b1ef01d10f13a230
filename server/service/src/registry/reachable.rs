//! Corrects, or warns about, the address of an instance that is registered without an SDK.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_proto::v1;
use quorate_server_base::address;

/// Providers may register again with each heartbeat.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Replaces a wildcard host with `source`, the address that the request came from.
pub(super) fn correct(instance: &mut v1::Instance, source: Option<IpAddr>) {
    if let Some(address) = source.and_then(|source| with_source(&instance.address, source)) {
        let given = std::mem::replace(&mut instance.address, address);
        // The provider may send its heartbeats for the address that it gave.
        if instance.id.is_empty() {
            instance.id = given;
        }
    }
    let is_remote = source.is_some_and(|source| !source.is_loopback());
    if let Some(warning) = address::instance_warning(&instance.address, is_remote)
        && may_warn()
    {
        tracing::warn!(instance = instance.id, "{warning}");
    }
}

fn with_source(given: &str, source: IpAddr) -> Option<String> {
    // Anything but `host:port` is left for validation to reject.
    let mut address: std::net::SocketAddr = given.parse().ok()?;
    let wildcard = Some(address.ip().to_canonical()).filter(IpAddr::is_unspecified)?;
    address.set_ip(match wildcard {
        IpAddr::V4(_) if source.is_loopback() && source.is_ipv6() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(_) if source.is_loopback() => Ipv6Addr::LOCALHOST.into(),
        // The provider does not listen on IPv6.
        IpAddr::V4(_) if source.is_ipv6() => return None,
        _ => source,
    });
    Some(address.to_string())
}

fn may_warn() -> bool {
    static LAST: Mutex<Option<Instant>> = Mutex::new(None);
    let mut last = LAST.lock();
    let is_due = last.is_none_or(|last| last.elapsed() >= WARNING_INTERVAL);
    if is_due {
        *last = Some(Instant::now());
    }
    is_due
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_becomes_an_address_on_which_the_provider_listens() {
        for (given, source, expected) in [
            ("0.0.0.0:80", "10.0.0.5", Some("10.0.0.5:80")),
            ("[::]:80", "10.0.0.5", Some("10.0.0.5:80")),
            ("[::]:80", "fd00::5", Some("[fd00::5]:80")),
            ("[::]:80", "127.0.0.1", Some("[::1]:80")),
            ("0.0.0.0:80", "::1", Some("127.0.0.1:80")),
            ("0.0.0.0:80", "fd00::5", None),
            ("127.0.0.1:80", "10.0.0.5", None),
            ("web:80", "10.0.0.5", None),
        ] {
            let found = with_source(given, source.parse().unwrap());
            assert_eq!(found.as_deref(), expected, "{given} from {source}");
        }
    }
}
