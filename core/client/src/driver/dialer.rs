//! The settings that all connections of a client share: flow control, TLS or plaintext, and the identity.

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use antidote::Mutex;
use quorate_tls::ClientOptions;
use quorate_types::{Error, ErrorCode, input};
use secrecy::ExposeSecret;
use tonic::Status;
use tonic::transport::Endpoint;

use super::channel::{Channel, Identity};
use super::connector::{Connector, Route};
use super::login::{self, Login};
use super::transport::Transport;
use crate::builder::Options;
use crate::error::{denial, root_cause};
use crate::security::Authentication;

/// Flow control window of one stream, in bytes.
const STREAM_WINDOW: u32 = 2 << 20;
/// h2 charges each unread message up to 256 bytes, and closes the connection when the charges pass half of this window.
/// With this ratio, the backlog of a paused process runs into its stream's window first.
const CONNECTION_WINDOW: u32 = 128 * STREAM_WINDOW;

/// A client certificate, only to be compared by its address.
pub(super) type Certificate = Arc<dyn Any + Send + Sync>;

/// Opens connections with a client's TLS options and credentials; cheap to clone. Clones share their login.
#[derive(Clone, Debug)]
pub struct Dialer {
    tls: Option<quorate_tls::Connector>,
    /// For the backup cluster, if it has credentials of its own.
    backup_tls: Option<quorate_tls::Connector>,
    pub(super) identity: Identity,
}

impl Dialer {
    /// Reads the files that the options name.
    pub(crate) fn new(options: &Options) -> Result<Self, Error> {
        let mut endpoints = options.endpoints.iter().chain(&options.backup_endpoints);
        if endpoints.clone().any(|one| one.contains('@')) {
            let message =
                "a server address contains a user or password; set them as options instead";
            return Err(Error::invalid(message));
        }
        let has_https = endpoints.any(|one| split(one).0);
        let tls = options.tls.clone();
        let tls = tls.or_else(|| has_https.then(ClientOptions::default));
        let identity = match &options.authentication {
            Authentication::None => Identity::Anonymous,
            Authentication::Token(token) => {
                let header = login::header(input::trim(token.expose_secret()));
                Identity::Token(header.ok_or_else(|| {
                    let message = "the token has a line break or another control character";
                    Error::invalid(message)
                })?)
            }
            Authentication::Password(user, password) => {
                let login = Login::new(user, password, options.request_timeout)?;
                Identity::Login(Arc::new(login))
            }
        };
        let backup_file = options.backup_credentials.as_ref();
        let backup_file = backup_file.filter(|_| !options.backup_endpoints.is_empty());
        let backup_tls = backup_file.map(|file| ClientOptions {
            ca: Some(file.clone()),
            cert: Some(file.clone()),
            key: Some(file.clone()),
            ..tls.clone().unwrap_or_default()
        });
        let connector =
            |tls: Option<ClientOptions>| tls.as_ref().map(quorate_tls::Connector::new).transpose();
        Ok(Self {
            tls: connector(tls)?,
            backup_tls: connector(backup_tls)?,
            identity,
        })
    }

    /// The dialer of the backup cluster, with a login of its own.
    pub(super) fn for_backup(&self) -> Self {
        Self {
            tls: self.backup_tls.clone().or_else(|| self.tls.clone()),
            backup_tls: None,
            ..self.with_own_login()
        }
    }

    /// A dialer that shares neither tokens nor rejections with this one.
    pub(super) fn with_own_login(&self) -> Self {
        Self {
            identity: match &self.identity {
                Identity::Login(login) => Identity::Login(Arc::new(login.for_another_cluster())),
                other => other.clone(),
            },
            ..self.clone()
        }
    }

    /// Whether it is certain that connections present no user.
    #[must_use]
    pub fn is_anonymous(&self) -> bool {
        self.tls.is_none() && matches!(self.identity, Identity::Anonymous)
    }

    /// Whether the password that has worked is rejected, and its file may still be updated.
    pub(crate) fn awaits_password(&self) -> bool {
        matches!(&self.identity, Identity::Login(login) if login.awaits_password())
    }

    /// Whether connections use TLS.
    #[must_use]
    pub fn uses_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Connects to any server of the cluster, such as one at an advertised address. With TLS on, the address's scheme is
    /// ignored. `configure` sets the timeouts that suit the connection's use.
    ///
    /// # Errors
    /// [`ErrorCode::Unauthenticated`] if TLS fails, or else [`ErrorCode::Unavailable`]. The message is the cause alone.
    pub async fn connect(
        &self,
        address: &str,
        configure: impl FnOnce(Endpoint) -> Endpoint,
    ) -> Result<Channel, Error> {
        let (is_https, authority) = split(address);
        let tls = match &self.tls {
            None if is_https => Some(quorate_tls::Connector::new(&ClientOptions::default())?),
            tls => tls.clone(),
        };
        let endpoint = Endpoint::from_shared(format!("http://{authority}"))
            .map_err(|_| Error::new(ErrorCode::Unavailable, "invalid address"))?;
        let endpoint = configure(configured(endpoint, tls.is_some()));
        let connector = Connector::new(None, tls, Arc::default());
        let connected = endpoint.connect_with_connector(connector).await;
        let transport = connected.map_err(|error| {
            let status = Status::from_error(error.into());
            denial(&status)
                .unwrap_or_else(|| Error::new(ErrorCode::Unavailable, root_cause(&status)))
        })?;
        Ok(Channel::new(
            Transport::Unchecked(transport),
            authority,
            self.clone(),
        ))
    }

    pub(super) fn connector(
        &self,
        timeout: Duration,
        route: Arc<Mutex<Option<Route>>>,
    ) -> Connector {
        Connector::new(Some(timeout), self.tls.clone(), route)
    }

    /// The certificate that a new connection presents. A renewal makes it another allocation.
    pub(super) fn certificate(&self) -> Option<Certificate> {
        Some(self.tls.as_ref()?.identity()?.get())
    }
}

/// Sets the flow control, and the scheme that requests name, which proxies check. The endpoint itself stays `http`,
/// because the connector does the TLS handshake, not tonic.
pub(super) fn configured(endpoint: Endpoint, uses_tls: bool) -> Endpoint {
    let endpoint = endpoint
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        // h2 counts every late response to a cancelled request, over the whole life of the connection.
        .http2_max_local_error_reset_streams(None);
    let mut origin = endpoint.uri().clone().into_parts();
    origin.scheme = Some(http::uri::Scheme::HTTPS);
    match http::Uri::from_parts(origin) {
        Ok(origin) if uses_tls => endpoint.origin(origin),
        _ => endpoint,
    }
}

/// Whether an address starts with `https://`, and the address without that or `http://`.
pub(crate) fn split(address: &str) -> (bool, &str) {
    let address = input::address(address);
    match address.split_once("://") {
        Some((scheme, authority)) if scheme.eq_ignore_ascii_case("https") => (true, authority),
        _ => (false, address),
    }
}
