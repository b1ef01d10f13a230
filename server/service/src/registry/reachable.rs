//! Corrects, or warns about, an instance's address that other hosts cannot call.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_proto::v1;
use quorate_server_base::address;
use quorate_server_base::printable::printable;
use quorate_types::Error;

use crate::{Caller, RegistryService};

/// Maximum length of a logged field. The instance has not been validated yet.
const MAX_TEXT: usize = 512;
/// Minimum interval between warnings. Providers may register again with each heartbeat.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

impl RegistryService {
    pub async fn locate(&self, caller: &Caller) -> Result<v1::LocateResponse, Error> {
        caller.exempt();
        self.user(caller)?;
        let host = self.shared_host(caller.source).await;
        Ok(v1::LocateResponse {
            host: host.map(|host| host.to_string()).unwrap_or_default(),
        })
    }

    /// For a client on this server's loopback, the address at which other hosts reach both.
    pub async fn shared_host(&self, source: Option<IpAddr>) -> Option<IpAddr> {
        source.filter(IpAddr::is_loopback)?;
        Box::pin(self.network().own_address()).await
    }

    /// Replaces a wildcard host with that of the client at `source`.
    pub(super) async fn correct_address(
        &self,
        instance: &mut v1::Instance,
        source: Option<IpAddr>,
    ) {
        if address::is_wildcard(&instance.address) {
            let mut hosts = self.shared_host(source).await.into_iter().chain(source);
            if let Some(address) = hosts.find_map(|host| with_source(&instance.address, host)) {
                let given = std::mem::replace(&mut instance.address, address);
                // The provider may send its heartbeats for the address that it gave.
                if instance.id.is_empty() {
                    instance.id = given;
                }
            }
        }
        self.review_address(&instance.id, &instance.address, source);
    }

    /// Logs a warning if consumers cannot call an address.
    pub fn review_address(&self, id: &str, given: &str, source: Option<IpAddr>) {
        let spans_hosts = address::is_local(given)
            && source.is_some_and(|source| !source.is_loopback() || self.network().spans_hosts());
        if let Some(warning) = address::instance_warning(given, spans_hosts)
            && may_warn()
        {
            let instance = printable(id, MAX_TEXT).to_string();
            tracing::warn!(instance, "{}", printable(&warning, MAX_TEXT));
        }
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
