//! Opens the gRPC connections that this binary makes without the SDK: to peers, and for probes.

use std::sync::Arc;

use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use quorate_tls::{Connector, Stream};
use tokio::net::TcpStream;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};
use tower::{BoxError, ServiceExt as _};

use crate::tls::{Revocable, Revocations};

/// Far above the stream window, so that h2 does not take a backlog of small messages for a flood; see
/// `listener/flood_limits.rs`. The stream windows bound the memory.
const CONNECTION_WINDOW: u32 = 256 << 20;

/// How connections use TLS. By default, for `https://` and with the system's CAs.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outgoing {
    pub(crate) connector: Connector,
    pub(crate) policy: Policy,
    /// Applies to the server's certificate.
    pub(crate) revocations: Option<Arc<Revocations>>,
}

/// What an address without `https://` gets. One with it always gets TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Policy {
    /// Plaintext.
    #[default]
    ByScheme,
    /// TLS, or plaintext if the handshake fails: for a cluster on its way to TLS.
    Preferred,
    /// TLS.
    Always,
}

/// Connects to `host:port` or a URL, over TLS if there is a connector or the URL begins with `https://`. `configure`
/// sets the timeouts and flow control that suit the connection's use.
///
/// # Errors
/// The root cause, as a clause for an error message.
pub(crate) async fn dial(
    address: &str,
    tls: Option<&Connector>,
    configure: impl FnOnce(Endpoint) -> Endpoint,
) -> Result<Channel, String> {
    let outgoing = tls.map(|connector| Outgoing {
        connector: connector.clone(),
        policy: Policy::Always,
        revocations: None,
    });
    dial_with(address, outgoing.as_ref(), configure).await
}

/// As [`dial`], with more say over TLS.
pub(crate) async fn dial_with(
    address: &str,
    tls: Option<&Outgoing>,
    configure: impl FnOnce(Endpoint) -> Endpoint,
) -> Result<Channel, String> {
    let policy = match tls {
        _ if address.starts_with("https://") => Policy::Always,
        tls => tls.map_or(Policy::ByScheme, |tls| tls.policy),
    };
    let url = match policy {
        Policy::Always => format!("https://{}", crate::address::bare(address)),
        _ if address.contains("://") => address.to_owned(),
        _ => format!("http://{address}"),
    };
    let endpoint = Endpoint::from_shared(url).map_err(|_| "invalid address".to_owned())?;
    let endpoint = configure(
        endpoint
            .initial_connection_window_size(CONNECTION_WINDOW)
            // h2 counts every late response to a cancelled request, over the whole life of the connection.
            .http2_max_local_error_reset_streams(None),
    );
    let connected = if policy == Policy::ByScheme {
        endpoint.connect().await
    } else {
        let tls = Outgoing {
            policy,
            ..tls.cloned().unwrap_or_default()
        };
        let connector = tower::service_fn(move |uri| Box::pin(open(tls.clone(), uri)));
        endpoint.connect_with_connector(connector).await
    };
    connected.map_err(|error| quorate_tls::explain(&error).unwrap_or_else(|| root_cause(&error)))
}

async fn open(tls: Outgoing, uri: Uri) -> Result<TokioIo<Revocable<Stream>>, BoxError> {
    let host = uri.host().unwrap_or_default();
    let stream = match tls.connector.connect(host, socket(&uri).await?).await {
        Ok(stream) => stream,
        Err(error) if tls.policy == Policy::Preferred => {
            tracing::info!(%uri, %error, "connecting without TLS, because plaintext is still allowed");
            socket(&uri).await?.into()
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

async fn socket(uri: &Uri) -> Result<TcpStream, BoxError> {
    let mut connector = HttpConnector::new();
    connector.enforce_http(false);
    connector.set_nodelay(true);
    Ok(connector.oneshot(uri.clone()).await?.into_inner())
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
pub(crate) fn readable(status: Status) -> Status {
    let Some(error) = std::error::Error::source(&status) else {
        return status;
    };
    // A keep-alive timeout reaches an open stream as a broken pipe, so the library's cause would mislead.
    let lost = "the connection was closed or timed out; the process may be stopped or paused";
    Status::unavailable(quorate_tls::explain(error).unwrap_or_else(|| lost.to_owned()))
}
