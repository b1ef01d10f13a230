//! Finds the proxy for a server, and opens a tunnel through it.

use std::future::ready;
use std::net::IpAddr;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::{env, fmt};

use anyhow::{anyhow, ensure};
use bytes::Bytes;
use http::header::{HOST, PROXY_AUTHORIZATION};
use http::{HeaderValue, Uri};
use http_body_util::Full;
use hyper::client::conn::http1::handshake;
use hyper_util::client::legacy::connect::proxy::SocksV5;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use quorate_tls::{Connector, Stream};
use quorate_types::input;
use tokio::net::TcpStream;
use tokio_util::task::AbortOnDropHandle;
use tower::{ServiceExt as _, service_fn};

use crate::Target;

/// An HTTP, HTTPS or SOCKS 5 proxy.
#[derive(Clone)]
pub struct Proxy {
    intercept: Intercept,
    /// Whether it is the environment's, so that a direct connection may take its place.
    pub(crate) is_optional: bool,
}

/// The task that carries the bytes to an HTTPS proxy.
pub(crate) type Relay = AbortOnDropHandle<()>;

impl Proxy {
    /// `None` unless it is a URL with the scheme http, https or socks5.
    pub fn parse(text: &str) -> Option<Self> {
        let text = with_encoded_login(input::trim(text).trim_matches(['"', '\'']));
        let matcher = Matcher::builder().all(text).build();
        let intercept = matcher.intercept(&Uri::from_static("https://any/"))?;
        let is_known = matches!(
            intercept.uri().scheme_str()?,
            "http" | "https" | "socks5" | "socks5h"
        );
        is_known.then_some(Self {
            intercept,
            is_optional: false,
        })
    }

    /// Finds the target's proxy in `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`, with Go's rules. The error is about a
    /// value that is no proxy.
    pub(crate) fn from_environment(target: &Target) -> Option<Result<Self, String>> {
        let variable = |name: &str| {
            let values = [name.to_uppercase(), name.to_owned()].map(env::var);
            let mut values = values.into_iter().flatten();
            values.find(|value| !value.is_empty()).unwrap_or_default()
        };
        let (host, port) = target.host_and_port();
        let is_local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        let (list, port) = (variable("no_proxy"), format!(":{port}"));
        let scheme = if target.is_tls { "https" } else { "http" };
        if is_local || list.split(',').any(|entry| entry.trim() == "*") {
            return None;
        }
        // The matcher knows neither `*.example.com` nor ports.
        let exempt = list.split(',').map(|entry| {
            let entry = entry.trim().trim_start_matches('*');
            entry
                .strip_suffix(&port)
                .unwrap_or(entry)
                .trim_matches(['[', ']'])
        });
        let matcher = Matcher::builder()
            .all("any")
            .no(Vec::from_iter(exempt).join(","))
            .build();
        matcher.intercept(&format!("{scheme}://{}", target.authority).parse().ok()?)?;
        let name = format!("{scheme}_proxy");
        let text = Some(variable(&name)).filter(|text| !text.trim().is_empty())?;
        let proxy = Self::parse(&text).map(|proxy| Self {
            is_optional: true,
            ..proxy
        });
        Some(proxy.ok_or_else(|| {
            format!(
                "{} is not a URL with the scheme http, https or socks5",
                name.to_uppercase()
            )
        }))
    }

    /// Whether the proxy takes the request itself, instead of opening a tunnel.
    pub(crate) fn forwards(&self, target: &Target) -> bool {
        !target.is_tls && matches!(self.intercept.uri().scheme_str(), Some("http" | "https"))
    }

    pub(crate) fn login(&self) -> Option<&HeaderValue> {
        self.intercept.basic_auth()
    }

    pub(crate) async fn connect(
        &self,
        target: &Target,
        tls: &Connector,
    ) -> anyhow::Result<(TcpStream, Option<Relay>)> {
        let uri = self.intercept.uri();
        let (scheme, host) = (
            uri.scheme_str().unwrap_or_default(),
            uri.host().unwrap_or_default(),
        );
        let port = uri.port_u16().unwrap_or(match scheme {
            "http" => 80,
            "https" => 443,
            _ => 1080,
        });
        let socket = crate::connect(&format!("{host}:{port}")).await?;
        let (socket, relay) = match scheme {
            // As in Go, the server's TLS settings verify the proxy too.
            "https" => as_socket(tls.connect(host, socket).await?)?,
            _ => (socket, None),
        };
        if self.forwards(target) {
            return Ok((socket, relay));
        }
        if !scheme.starts_with("socks") {
            return Ok((self.tunnel(socket, &target.address).await?, relay));
        }
        let mut socket = Some(TokioIo::new(socket));
        let connected = service_fn(move |_: Uri| {
            ready(
                socket
                    .take()
                    .ok_or_else(|| std::io::Error::other("the socket is in use")),
            )
        });
        let mut socks = SocksV5::new(uri.clone(), connected);
        if let Some((user, password)) = self.intercept.raw_auth() {
            socks = socks.with_auth(user.into(), password.into());
        }
        let destination: Uri = format!("https://{}", target.address).parse()?;
        let socket = socks
            .oneshot(destination)
            .await
            .map_err(|error| anyhow!("{error}"))?;
        Ok((socket.into_inner(), relay))
    }

    /// Opens a `CONNECT` tunnel. hyper-util's own is not used, because its error omits the proxy's status.
    async fn tunnel(&self, socket: TcpStream, address: &str) -> anyhow::Result<TcpStream> {
        let mut request = http::Request::connect(address).header(HOST, address);
        if let Some(login) = self.login() {
            request = request.header(PROXY_AUTHORIZATION, login);
        }
        let (mut requests, driver) = handshake(TokioIo::new(socket)).await?;
        let _driver = AbortOnDropHandle::new(tokio::spawn(driver.with_upgrades()));
        let response = requests
            .send_request(request.body(Full::<Bytes>::default())?)
            .await?;
        let status = response.status();
        ensure!(status.is_success(), "it responds to CONNECT with {status}");
        let parts = hyper::upgrade::on(response)
            .await?
            .downcast::<TokioIo<TcpStream>>();
        Ok(parts
            .map_err(|_| anyhow!("the tunnel is not a socket"))?
            .io
            .into_inner())
    }
}

/// Takes all before the last `@` for the login, so that no part of an unescaped password passes for the host.
fn with_encoded_login(url: &str) -> String {
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    let Some((login, host)) = rest.rsplit_once('@') else {
        return url.to_owned();
    };
    let encoded = |part| {
        percent_encode(&Vec::from_iter(percent_decode_str(part)), NON_ALPHANUMERIC).to_string()
    };
    format!(
        "{scheme}://{}@{host}",
        Vec::from_iter(login.splitn(2, ':').map(encoded)).join(":")
    )
}

/// Shows the proxy without its user and password.
impl fmt::Display for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.intercept.uri().fmt(f)
    }
}

/// A socket that carries the plain text of a TLS stream, because a [`Connector`] starts TLS only on sockets.
fn as_socket(mut stream: Stream) -> std::io::Result<(TcpStream, Option<Relay>)> {
    let (near, far) = UnixStream::pair()?;
    near.set_nonblocking(true)?;
    far.set_nonblocking(true)?;
    let mut far = tokio::net::UnixStream::from_std(far)?;
    let relay = tokio::spawn(async move {
        // The other end sees a failure as a closed connection.
        drop(tokio::io::copy_bidirectional(&mut far, &mut stream).await);
    });
    let near = TcpStream::from_std(OwnedFd::from(near).into())?;
    Ok((near, Some(AbortOnDropHandle::new(relay))))
}
