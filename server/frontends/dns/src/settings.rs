//! The settings of the DNS listener.

use std::net::SocketAddr;
use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use quorate_dns::{Domain, Zone};
use quorate_server_config::values::Period;
use quorate_server_config::{ListenAddress, Transport};

const MAX_TTL: Duration = Duration::from_secs(24 * 3600);

#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DnsArguments {
    /// Comma-separated addresses on which to serve DNS, over UDP and TCP, such as 127.0.0.1:8600. Port 0 picks a free
    /// port [default: none]
    #[arg(long, env = "QUORATE_LISTEN_DNS", value_name = "HOST:PORT", value_delimiter = ',', value_parser = address,
          help_heading = "DNS", hide_env_values = true)]
    listen_dns: Option<Vec<ListenAddress>>,

    /// Domain of the DNS names, as in web.service.quorate [default: quorate]
    #[arg(
        long,
        env = "QUORATE_DNS_DOMAIN",
        value_name = "DOMAIN",
        help_heading = "DNS",
        hide_env_values = true
    )]
    dns_domain: Option<Domain>,

    /// User whose rights apply to every DNS query while authentication is enabled. Without one, queries for services
    /// are then refused [default: none; on an edge node, its own user]
    #[arg(long, env = "QUORATE_DNS_USER", value_name = "NAME", value_parser = NonEmptyStringValueParser::new(),
          help_heading = "DNS", hide_env_values = true)]
    dns_user: Option<String>,

    /// How long resolvers may cache a DNS response, in whole seconds up to 24h; a number alone counts seconds
    /// [default: 0s]
    #[arg(long, env = "QUORATE_DNS_TTL", value_name = "DURATION", value_parser = ttl,
          help_heading = "DNS", hide_env_values = true)]
    dns_ttl: Option<u32>,

    /// Comma-separated DNS servers that resolve the host names of instances, for A and AAAA queries [default: the
    /// system's]
    #[arg(long, env = "QUORATE_DNS_RESOLVER", value_name = "IP:PORT", value_delimiter = ',', value_parser = resolver,
          help_heading = "DNS", hide_env_values = true)]
    dns_resolver: Option<Vec<SocketAddr>>,
}

impl DnsArguments {
    pub(crate) fn addresses(&self) -> &[ListenAddress] {
        self.listen_dns.as_deref().unwrap_or_default()
    }

    /// Whether there are settings, but no address to apply them to.
    pub(crate) fn is_unused(&self) -> bool {
        self.addresses().is_empty()
            && (self.dns_domain.is_some()
                || self.dns_user.is_some()
                || self.dns_ttl.is_some()
                || self.dns_resolver.is_some())
    }

    pub(crate) fn user(&self) -> Option<&str> {
        self.dns_user.as_deref()
    }

    pub(crate) fn resolver(&self) -> &[SocketAddr] {
        self.dns_resolver.as_deref().unwrap_or_default()
    }

    pub(crate) fn zone(&self) -> Zone {
        Zone {
            domain: self.dns_domain.clone().unwrap_or_default(),
            ttl: self.dns_ttl.unwrap_or_default(),
        }
    }
}

fn address(text: &str) -> Result<ListenAddress, String> {
    let address = text.parse::<ListenAddress>().ok();
    address
        .filter(|one| one.socket_path().is_none() && one.transport() == Transport::Plaintext)
        .ok_or_else(|| "expected HOST:PORT, such as 127.0.0.1:8600 or [::1]:8600".to_owned())
}

fn resolver(text: &str) -> Result<SocketAddr, &'static str> {
    let text = quorate_types::input::trim(text);
    let address = text
        .parse()
        .or_else(|_| text.parse().map(|ip| SocketAddr::new(ip, 53)));
    address.map_err(
        |_| "expected an IP address with an optional port, such as 10.0.0.2 or 127.0.0.1:5353",
    )
}

fn ttl(text: &str) -> Result<u32, String> {
    let Period(ttl) = Period::parse(text, Some(Duration::from_secs(1)))?;
    if ttl > MAX_TTL || ttl.subsec_nanos() > 0 {
        return Err("expected whole seconds from 0s to 24h".to_owned());
    }
    Ok(ttl.as_secs() as u32)
}
