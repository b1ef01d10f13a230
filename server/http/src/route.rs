//! Chooses the proxy for a server.

use std::net::IpAddr;
use std::{env, fmt};

use http::Uri;
use hyper_util::client::proxy::matcher::Matcher;
use quorate_types::input;
use url::{Position, Url};

use crate::{Error, Target};

#[derive(Clone)]
pub enum Route {
    Direct,
    /// The proxy is chosen by `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`. Loopback has none.
    Environment,
    Through(Proxy),
}

/// An HTTP, HTTPS or SOCKS 5 proxy.
#[derive(Clone)]
pub struct Proxy(pub(crate) Url);

impl Route {
    pub(crate) fn proxy(&self, target: &Target) -> Result<Option<Proxy>, Error> {
        let name = match self {
            Self::Through(proxy) => return Ok(Some(proxy.clone())),
            Self::Environment if !is_exempt(target) => format!("{}_proxy", target.scheme()),
            _ => return Ok(None),
        };
        let invalid = || {
            Error::Permanent(format!(
                "{} is not a URL with the scheme http, https or socks5; correct or unset it",
                name.to_uppercase()
            ))
        };
        let proxy = variable(&name).map(|text| Proxy::parse(&text).ok_or_else(invalid));
        proxy.transpose()
    }
}

fn variable(name: &str) -> Option<String> {
    let values = [name.to_uppercase(), name.to_owned()].map(env::var);
    let mut values = values.into_iter().flatten();
    values.find(|value| !value.trim().is_empty())
}

/// Follows Go's rules. The matcher alone proxies loopback, knows no ports or `*.example.com`, and applies `*` to no address.
fn is_exempt(target: &Target) -> bool {
    let (host, port) = target.host_and_port();
    let (list, port) = (variable("no_proxy").unwrap_or_default(), format!(":{port}"));
    let entries = list.split(',').map(|entry| match entry.trim() {
        "*" => host,
        entry => entry.strip_suffix(&port).unwrap_or(entry),
    });
    let entries = Vec::from_iter(entries.map(|entry| entry.trim_matches(['*', '[', ']'])));
    let matcher = Matcher::builder().all("any").no(entries.join(","));
    let matcher = matcher.build_lossy();
    let uri = format!("http://{}", target.address).parse();
    host == "localhost"
        || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
        || uri.is_ok_and(|uri| matcher.intercept(&uri).is_none())
}

impl Proxy {
    /// `None` unless it is `[SCHEME://][USER:PASSWORD@]HOST[:PORT]` with the scheme http, https or socks5.
    pub fn parse(text: &str) -> Option<Self> {
        let text = input::trim(text);
        let (scheme, rest) = text.split_once("://").unwrap_or(("http", text));
        let scheme = match &*scheme.to_ascii_lowercase() {
            "http" => "http",
            "https" => "https",
            // As in Go, the proxy resolves the server's name.
            "socks5" | "socks5h" => "socks5h",
            _ => return None,
        };
        // All before the last `@` is the login, so that no part of an unescaped password passes for the host.
        let (login, host) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let mut url = Url::parse(&format!("{scheme}://{host}")).ok()?;
        url.set_username(user).ok()?;
        url.set_password(Some(password)).ok()?;
        // reqwest would silently do without a proxy that is no `Uri`.
        url.as_str().parse::<Uri>().is_ok().then_some(Self(url))
    }
}

/// Shows the proxy without its user and password.
impl fmt::Display for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0[Position::BeforeHost..Position::AfterPort])
    }
}
