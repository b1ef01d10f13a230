//! An HTTP probe, and its redirects.
//!
//! No probe follows a redirect to another host. An operator's probe then passes, as the kubelet's does. A Consul check
//! passes only on 2xx.

use std::time::Duration;

use anyhow::{Context, bail};
use http::header::{ACCEPT, CONTENT_LENGTH, LOCATION, TRANSFER_ENCODING, UPGRADE, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use quorate_http::{Client, Error, Request, Route, Target};
use quorate_proto::v1::CheckRequest;
use quorate_tls::Connector;
use url::{Position, Url};

use super::tls;
use crate::address;

/// Redirects that an HTTP probe follows before it fails.
const MAX_REDIRECTS: usize = 10;
/// The bytes of an error response's body that are read, and how long they are waited for.
const MAX_BODY: usize = 256;
const BODY_TIMEOUT: Duration = Duration::from_millis(100);

/// The failure that makes a Consul check warning.
#[derive(Debug, thiserror::Error)]
#[error("the response status is 429 Too Many Requests")]
pub struct Busy;

/// The destination of one request.
#[derive(Debug)]
struct Hop {
    is_tls: bool,
    /// The `host:port` to connect to.
    address: String,
    /// The `host:port` in the URL.
    authority: String,
    path: String,
}

pub(super) async fn probe(
    address: &str,
    path: &str,
    mut tls: Option<Connector>,
    check: Option<&CheckRequest>,
    own: &Connector,
    timeout: Duration,
) -> anyhow::Result<()> {
    let plain = CheckRequest::default();
    let request = check.unwrap_or(&plain);
    let secrets = request.secrets.clone().unwrap_or_default();
    let (mut method, headers) = head(request)?;
    let mut body = secrets.body;
    let authority = Some(&*request.authority).filter(|one| !one.is_empty());
    let mut hop = Hop {
        is_tls: tls.is_some(),
        address: address.to_owned(),
        authority: authority.unwrap_or(address).to_owned(),
        path: format!("{path}{}", secrets.query),
    };
    for _ in 0..=MAX_REDIRECTS {
        if hop.is_tls && tls.is_none() {
            let settings = request.upgrade.clone().unwrap_or_default();
            tls = Some(tls::connector(&settings, own, &hop.authority)?);
        }
        let target = Target {
            address: hop.address.clone(),
            authority: hop.authority.clone(),
            is_tls: hop.is_tls,
            login: None,
        };
        let sent = Request::to(method.clone(), &target, &hop.path)
            .headers(headers.clone())
            .body(body.clone())
            .timeout(timeout);
        let client = Client::new(tls.as_ref().unwrap_or(own).clone(), Route::Direct);
        let response = match client.stream(&sent).await {
            Err(Error::Timeout(_)) => bail!(super::TIMED_OUT),
            response => response?,
        };
        let status = response.status;
        if !status.is_redirection() {
            return match status {
                _ if status.is_success() => Ok(()),
                StatusCode::TOO_MANY_REQUESTS if check.is_some() => Err(Busy.into()),
                // An error page may quote the request.
                _ if request.secrets.is_some() => bail!("the response status is {status}"),
                _ => match String::from_utf8_lossy(
                    &response.start(MAX_BODY, BODY_TIMEOUT).await.body,
                )
                .trim()
                {
                    "" => bail!("the response status is {status}"),
                    body => bail!("the response status is {status}: {body}"),
                },
            };
        }
        let location = response.headers.get(LOCATION);
        let next = location
            .filter(|_| matches!(status.as_u16(), 301..=303 | 307 | 308))
            .and_then(|location| hop.redirect(location.as_bytes(), check));
        match next {
            Some(next) => hop = next,
            None if check.is_none() => return Ok(()),
            None => bail!(
                "the response status is {status}, and this redirect is not followed; give the check the final URL"
            ),
        }
        if status.as_u16() < 307 && method != Method::HEAD {
            (method, body) = (Method::GET, String::new());
        }
    }
    bail!("more than {MAX_REDIRECTS} redirects")
}

/// The method and the headers. No error quotes a header.
pub(super) fn head(request: &CheckRequest) -> anyhow::Result<(Method, HeaderMap)> {
    let method = match request.method.as_str() {
        "" => Some(Method::GET),
        name => name.parse().ok().filter(|name| *name != Method::CONNECT),
    };
    let mut headers = HeaderMap::new();
    for one in request.secrets.iter().flat_map(|all| &all.headers) {
        let name = HeaderName::try_from(&one.name).context("a header's name is invalid")?;
        let value = HeaderValue::try_from(&one.value).context("a header's value is invalid")?;
        // These describe the connection, which is the prober's.
        if ![CONTENT_LENGTH, TRANSFER_ENCODING, UPGRADE].contains(&name) {
            headers.try_append(name, value)?;
        }
    }
    for (name, default) in [(USER_AGENT, "quorate-probe"), (ACCEPT, "*/*")] {
        let default = HeaderValue::from_static(default);
        headers.entry(name).or_insert(default);
    }
    Ok((method.context("the method is invalid")?, headers))
}

impl Hop {
    /// The destination that `location` names, if the probe may go there. It connects to the same host as before.
    fn redirect(&self, location: &[u8], check: Option<&CheckRequest>) -> Option<Self> {
        let scheme = if self.is_tls { "https" } else { "http" };
        let url = |host: &str| Url::parse(&format!("{scheme}://{host}{}", self.path)).ok();
        let (from, connected) = (url(&self.authority)?, url(&self.address)?);
        let to = from.join(str::from_utf8(location).ok()?).ok()?;
        let port = to.port_or_known_default()?;
        let is_allowed = match check {
            None => to.scheme() == scheme,
            Some(check) => {
                !check.disable_redirects
                    && [scheme, "https"].contains(&to.scheme())
                    && (!check.is_pinned || Some(port) == connected.port_or_known_default())
            }
        };
        if !is_allowed || ![from.host(), connected.host()].contains(&to.host()) {
            return None;
        }
        Some(Self {
            is_tls: to.scheme() == "https",
            address: format!("{}:{port}", address::split(&self.address).0),
            authority: format!("{}:{port}", to.host_str()?),
            path: to[Position::BeforePath..Position::AfterQuery].to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_redirects_to_plain_http_on_the_same_host_are_followed() {
        for (from, location, expected) in [
            ("db:81", "/ready?deep=1#top", Some("db:81 /ready?deep=1")),
            ("db:81", "ready", Some("db:81 /a/ready")),
            ("db:81", "../b c", Some("db:81 /b%20c")),
            ("db:81", "HTTP://DB", Some("db:80 /")),
            ("db:81", "//db:82/x", Some("db:82 /x")),
            ("[::1]:81", "/x", Some("[::1]:81 /x")),
            ("db:81", "https://db/x", None),
            ("db:81", "//other/x", None),
            ("db:81", "http://db:81@other/x", None),
            ("db:81", "http://[", None),
        ] {
            let hop = Hop {
                is_tls: false,
                address: from.to_owned(),
                authority: from.to_owned(),
                path: "/a/health".to_owned(),
            };
            let found = hop.redirect(location.as_bytes(), None);
            let found = found.map(|hop| format!("{} {}", hop.address, hop.path));
            assert_eq!(found.as_deref(), expected, "{location}");
        }
    }
}
