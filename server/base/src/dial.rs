//! Opens the gRPC connections that this binary makes without the SDK: to peers, and for probes.

use std::net::IpAddr;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use http::Uri;
use hyper_util::rt::TokioIo;
use quorate_tls::{Connector, Stream};
use tokio::net::{TcpStream, UnixStream};
use tonic::Status;
use tonic::metadata::MetadataValue;
use tonic::transport::{Channel, Endpoint};
use tower::BoxError;

use crate::address;
use crate::revocation::{Revocable, Revocations};
use crate::service_error::Kind;

/// The HTTP/2 connection window. It is far above the stream window, so that h2 does not take a backlog of small
/// messages for a flood; see `flood_limits.rs`. The stream windows bound the memory.
const CONNECTION_WINDOW: u32 = 256 << 20;

/// How connections use TLS. By default, for `https://` and with the system's CAs.
#[derive(Clone, Debug, Default)]
pub struct Outgoing {
    pub connector: Connector,
    pub policy: Policy,
    /// Applies to the server's certificate.
    pub revocations: Option<Arc<Revocations>>,
    /// The local address to connect from; `None`: the system chooses.
    pub source: Option<IpAddr>,
}

/// Whether to use TLS for an address without `https://`. An address with that scheme always uses TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Policy {
    /// Plaintext.
    #[default]
    ByScheme,
    /// TLS, or plaintext if the handshake fails: for a cluster on its way to TLS.
    Preferred,
    /// TLS.
    Always,
}

impl Outgoing {
    /// TLS for every address, whatever its scheme.
    pub fn always(connector: Connector) -> Self {
        Self {
            connector,
            policy: Policy::Always,
            ..Self::default()
        }
    }
}

/// Connects to `host:port` or a URL, over TLS if there is a connector or the URL begins with `https://`. `configure`
/// sets the timeouts and flow control that suit the connection's use.
///
/// # Errors
/// The root cause, as a clause for an error message.
pub async fn dial(
    address: &str,
    tls: Option<&Connector>,
    configure: impl FnOnce(Endpoint) -> Endpoint,
) -> Result<Channel, String> {
    // These addresses come from clients, who must not reach this machine's sockets.
    if address::is_unix(address) {
        return Err("invalid address".to_owned());
    }
    let outgoing = tls.cloned().map(Outgoing::always);
    let dialled = dial_with(address, outgoing.as_ref(), configure).await;
    dialled.map_err(|status| status.message().to_owned())
}

/// Connects like [`dial`], with the TLS settings of an [`Outgoing`]. The address may also be a `unix:` or `unixs:` URL.
pub async fn dial_with(
    address: &str,
    tls: Option<&Outgoing>,
    configure: impl FnOnce(Endpoint) -> Endpoint,
) -> Result<Channel, Status> {
    let (policy, path, url) = target(address, tls);
    let endpoint =
        Endpoint::from_shared(url).map_err(|_| Status::unavailable("invalid address"))?;
    let endpoint = configure(
        endpoint
            .initial_connection_window_size(CONNECTION_WINDOW)
            // h2 counts every late response to a cancelled request, over the whole life of the connection.
            .http2_max_local_error_reset_streams(None),
    );
    let tls = Outgoing {
        policy,
        ..tls.cloned().unwrap_or_default()
    };
    let connector = tower::service_fn(move |uri| Box::pin(open(tls.clone(), uri, path.clone())));
    let connected = endpoint.connect_with_connector(connector).await;
    connected.map_err(|error| {
        tls_failure(&error).unwrap_or_else(|| Status::unavailable(root_cause(&error)))
    })
}

/// Opens the same transport as [`dial_with`], without gRPC, for a caller that speaks HTTP itself.
pub async fn connect(address: &str, tls: Outgoing) -> Result<Revocable<Stream>, BoxError> {
    let (policy, path, url) = target(address, Some(&tls));
    let opened = open(Outgoing { policy, ..tls }, url.parse()?, path).await?;
    Ok(opened.into_inner())
}

/// Whether the host at an address refuses a connection, as it does if no process listens there.
pub(crate) async fn is_refused(address: &str, tls: Option<&Outgoing>) -> bool {
    let (_, path, url) = target(address, tls);
    let Ok(uri) = url.parse::<Uri>() else {
        return false;
    };
    let source = tls.and_then(|tls| tls.source);
    let Err(error) = socket(&uri, path.as_deref(), source).await else {
        return false;
    };
    let error: &(dyn std::error::Error + 'static) = &*error;
    std::iter::successors(Some(error), |&error| error.source())
        .filter_map(|error| error.downcast_ref::<std::io::Error>())
        .any(|error| error.kind() == std::io::ErrorKind::ConnectionRefused)
}

/// The policy that applies to an address, the path if it is a Unix socket, and its URL.
fn target(address: &str, tls: Option<&Outgoing>) -> (Policy, Option<String>, String) {
    let policy = match tls {
        _ if address::is_tls(address) => Policy::Always,
        tls => tls.map_or(Policy::ByScheme, |tls| tls.policy),
    };
    let path = address::socket_path(address).map(str::to_owned);
    let url = match policy {
        _ if path.is_some() => format!("http://{}", socket_host(address)),
        Policy::Always => address::with_tls(address),
        _ if address.contains("://") => address.to_owned(),
        _ => format!("http://{address}"),
    };
    (policy, path, url)
}

/// The metadata that marks the status of a connection that has failed for its TLS settings.
const TLS_FAILURE: &str = "quorate-tls-failure";

fn tls_failure(error: &(dyn std::error::Error + 'static)) -> Option<Status> {
    let mut status = Status::unavailable(quorate_tls::explain(error)?);
    status
        .metadata_mut()
        .insert(TLS_FAILURE, MetadataValue::from_static("true"));
    Some(status)
}

/// Whether a connection has failed for the TLS settings of either side, so that waiting will not help.
pub fn is_tls_failure(status: &Status) -> bool {
    status.metadata().contains_key(TLS_FAILURE)
        || Kind::of_text(status.message()) == Kind::TlsRequired
}

/// The name that a server behind a Unix socket must have in its certificate: the host of `unixs://HOST:PORT`, as in etcd.
fn socket_host(url: &str) -> &str {
    let host = address::socket_path(url).and_then(|path| path.rsplit_once(':'));
    let host = host.map(|(host, _)| host);
    host.filter(|host| !host.is_empty() && !host.contains('/'))
        .unwrap_or("localhost")
}

async fn open(
    tls: Outgoing,
    uri: Uri,
    path: Option<String>,
) -> Result<TokioIo<Revocable<Stream>>, BoxError> {
    let host = uri.host().unwrap_or_default();
    let connect = || socket(&uri, path.as_deref(), tls.source);
    let first = connect().await?;
    let opened = match tls.policy {
        Policy::ByScheme => Ok(first.into()),
        Policy::Preferred | Policy::Always => tls.connector.connect(host, first).await,
    };
    let stream = match opened {
        Ok(stream) => stream,
        Err(error) if tls.policy == Policy::Preferred => {
            tracing::info!(%uri, %error, "connecting without TLS, because plaintext is still allowed");
            connect().await?.into()
        }
        Err(error) => return Err(error.into()),
    };
    let revocations = tls.revocations.as_deref();
    if revocations.is_some_and(|list| list.revokes(stream.peer_certificates())) {
        return Err("TLS: the server's certificate has been revoked; issue a new one".into());
    }
    Ok(TokioIo::new(Revocable::new(
        stream,
        revocations,
        Stream::peer_certificates,
    )))
}

async fn socket(
    uri: &Uri,
    path: Option<&str>,
    source: Option<IpAddr>,
) -> Result<TcpStream, BoxError> {
    if let Some(path) = path {
        // It is only read, written and shut down, with the same system calls as for TCP.
        let socket = OwnedFd::from(UnixStream::connect(path).await?.into_std()?);
        return Ok(TcpStream::from_std(socket.into())?);
    }
    let default_port = if uri.scheme_str() == Some("https") {
        443
    } else {
        80
    };
    let host = uri.host().unwrap_or_default();
    let port = uri.port_u16().unwrap_or(default_port);
    let addresses = quorate_http::resolve(&format!("{host}:{port}")).await?;
    Ok(quorate_tls::tcp::connect(addresses, source).await?)
}

/// The system's error, without the layers that libraries wrap around it.
fn root_cause(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    match cause.to_string() {
        text if text == "deadline has elapsed" => "timed out while connecting".to_owned(),
        text => text,
    }
}

/// Replaces the HTTP/2 library's words for a broken connection. A status that the server has sent stays as it is.
pub fn readable(status: Status) -> Status {
    let Some(error) = std::error::Error::source(&status) else {
        return status;
    };
    // A keep-alive timeout reaches an open stream as a broken pipe, so the library's cause would mislead.
    let lost = "the connection was closed or timed out; the process may be stopped or paused";
    tls_failure(error).unwrap_or_else(|| Status::unavailable(lost))
}
