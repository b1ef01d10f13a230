//! One HTTP request on a connection of its own: direct, or through the proxy that kubectl would use.

use std::env;
use std::future::ready;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use axum::body::Body;
use http::Uri;
use http::header::{HOST, PROXY_AUTHORIZATION, USER_AGENT};
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use quorate_server_base::http_client::{self, Target};
use quorate_tls::{Connector, Stream};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;
use tower::{ServiceExt as _, service_fn};
use url::{Host, Position, Url};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// An HTTP, HTTPS or SOCKS 5 proxy.
pub(super) struct Proxy {
    intercept: Intercept,
    /// The environment's proxy may be meant for other traffic, so a direct connection is tried if it fails.
    is_optional: bool,
}

/// The tasks that drive a connection. A response's body arrives only while they are kept.
pub(super) struct Connection {
    _http: AbortOnDropHandle<hyper::Result<()>>,
    _relay: Option<Relay>,
}

type Relay = AbortOnDropHandle<()>;

impl Proxy {
    /// A cluster's `proxy-url`. The error does not quote it, because it may have a password.
    pub(super) fn parse(text: &str) -> Result<Self, &'static str> {
        let matcher = Matcher::builder().all(text).build();
        let intercept = matcher.intercept(&Uri::from_static("https://any/"));
        let proxy = intercept.and_then(|intercept| Self::new(intercept, false));
        proxy.ok_or("proxy-url must be a URL with the scheme http, https or socks5")
    }

    /// By `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`, with Go's rules.
    pub(super) fn from_environment(url: &Url) -> Option<Self> {
        let variable = |name: &str| {
            let values = [name.to_uppercase(), name.to_owned()].map(env::var);
            let mut values = values.into_iter().flatten();
            values.find(|value| !value.is_empty()).unwrap_or_default()
        };
        let is_local = match url.host()? {
            Host::Domain(name) => name == "localhost",
            Host::Ipv4(address) => address.is_loopback(),
            Host::Ipv6(address) => address.is_loopback(),
        };
        let (list, port) = (
            variable("no_proxy"),
            format!(":{}", url.port_or_known_default()?),
        );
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
            .all(variable(&format!("{}_proxy", url.scheme())))
            .no(Vec::from_iter(exempt).join(","))
            .build();
        Self::new(
            matcher.intercept(&url.origin().ascii_serialization().parse().ok()?)?,
            true,
        )
    }

    fn new(intercept: Intercept, is_optional: bool) -> Option<Self> {
        let is_known = matches!(
            intercept.uri().scheme_str()?,
            "http" | "https" | "socks5" | "socks5h"
        );
        is_known.then_some(Self {
            intercept,
            is_optional,
        })
    }

    /// Whether the proxy takes the request itself, instead of opening a tunnel.
    fn forwards(&self, target: &Target) -> bool {
        !target.is_tls && matches!(self.intercept.uri().scheme_str(), Some("http" | "https"))
    }

    async fn connect(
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
        let socket = TcpStream::connect(format!("{host}:{port}")).await?;
        let (socket, relay) = match scheme {
            // kubectl verifies the proxy with the cluster's settings too.
            "https" => as_socket(tls.connect(host, socket).await?)?,
            _ => (socket, None),
        };
        if self.forwards(target) {
            return Ok((socket, relay));
        }
        let mut socket = Some(TokioIo::new(socket));
        let connected =
            service_fn(move |_: Uri| ready(socket.take().ok_or("the socket is in use")));
        let destination: Uri = format!("https://{}", target.address).parse()?;
        let socket = if scheme.starts_with("socks") {
            let mut socks = SocksV5::new(uri.clone(), connected);
            if let Some((user, password)) = self.intercept.raw_auth() {
                socks = socks.with_auth(user.into(), password.into());
            }
            socks
                .oneshot(destination)
                .await
                .map_err(|error| anyhow!("{error}"))?
        } else {
            let mut tunnel = Tunnel::new(uri.clone(), connected);
            if let Some(login) = self.intercept.basic_auth() {
                tunnel = tunnel.with_auth(login.clone());
            }
            tunnel.oneshot(destination).await?
        };
        Ok((socket.into_inner(), relay))
    }
}

/// Sends a request to `url`. Only connecting has a timeout.
pub(super) async fn send(
    url: &Url,
    proxy: Option<&Proxy>,
    tls: &Connector,
    request: http::request::Builder,
    body: String,
) -> anyhow::Result<(http::Response<Body>, Connection)> {
    let target = Target::of(url).context("not an HTTP URL")?;
    let direct =
        async || anyhow::Ok(timeout(CONNECT_TIMEOUT, TcpStream::connect(&target.address)).await??);
    let path = &url[Position::BeforePath..Position::AfterQuery];
    let mut request = request.uri(path).header(HOST, &target.authority).header(
        USER_AGENT,
        concat!("quorate-sync/", env!("CARGO_PKG_VERSION")),
    );
    let (socket, relay) = match proxy {
        None => (direct().await?, None),
        Some(proxy) => {
            let connected = timeout(CONNECT_TIMEOUT, Box::pin(proxy.connect(&target, tls))).await;
            let connected = connected.unwrap_or_else(|elapsed| Err(elapsed.into()));
            match connected.with_context(|| format!("through the proxy {}", proxy.intercept.uri()))
            {
                Ok(connected) if proxy.forwards(&target) => {
                    request = request.uri(format!("http://{}{path}", target.authority));
                    if let Some(login) = proxy.intercept.basic_auth() {
                        request = request.header(PROXY_AUTHORIZATION, login);
                    }
                    connected
                }
                Ok(connected) => connected,
                Err(error) if proxy.is_optional => (
                    direct()
                        .await
                        .with_context(|| format!("{error:#}; and directly"))?,
                    None,
                ),
                Err(error) => return Err(error),
            }
        }
    };
    let tls = target.is_tls.then_some(tls);
    let (response, http) =
        http_client::send(socket, &target.address, tls, request.body(body)?).await?;
    Ok((
        response,
        Connection {
            _http: http,
            _relay: relay,
        },
    ))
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
