//! One HTTP/1.1 request over a new connection: for probes, v2 discovery, alerts and backups.

use axum::body::Body;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use hyper_util::rt::TokioIo;
use percent_encoding::percent_decode_str;
use quorate_tls::{Connector, Stream};
use tokio::net::TcpStream;
use tokio_util::task::AbortOnDropHandle;
use url::{Position, Url};

/// The server that an `http://` or `https://` URL names.
#[derive(Clone, PartialEq, Eq)]
pub struct Target {
    /// `HOST:PORT`.
    pub address: String,
    /// The `Host` header, which omits a default port.
    pub authority: String,
    pub is_tls: bool,
    /// The URL's user and password.
    pub login: Option<(String, String)>,
}

impl Target {
    /// `None` for any other kind of URL.
    pub fn of(url: &Url) -> Option<Self> {
        let ("http" | "https", Some(host), Some(port)) =
            (url.scheme(), url.host_str(), url.port_or_known_default())
        else {
            return None;
        };
        let decoded = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let (user, password) = (url.username(), url.password().unwrap_or_default());
        Some(Self {
            address: format!("{host}:{port}"),
            authority: url[Position::BeforeHost..Position::AfterPort].to_owned(),
            is_tls: url.scheme() == "https",
            login: (!user.is_empty()).then(|| (decoded(user), decoded(password))),
        })
    }
}

/// The `Authorization` header for a user and password.
pub fn basic((user, password): &(String, String)) -> String {
    let encoded = BASE64_STANDARD.encode(format!("{user}:{password}"));
    format!("Basic {encoded}")
}

/// Sends a request on a socket that is connected to `address`. The body arrives only while the handle is kept.
pub async fn send(
    socket: TcpStream,
    address: &str,
    tls: Option<&Connector>,
    request: http::Request<impl Into<Body>>,
) -> anyhow::Result<(http::Response<Body>, AbortOnDropHandle<hyper::Result<()>>)> {
    let host = crate::address::split(address).0;
    let socket = TokioIo::new(match tls {
        Some(tls) => tls.connect(host, socket).await?,
        None => Stream::from(socket),
    });
    let (mut requests, connection) = hyper::client::conn::http1::handshake(socket).await?;
    let connection = AbortOnDropHandle::new(tokio::spawn(connection));
    let response = requests
        .send_request(request.map(Into::<Body>::into))
        .await?;
    Ok((response.map(Body::new), connection))
}
