//! Opens TLS connections with the current contents of the client's files.

use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::Duration;

use quorate_types::{Error, ErrorCode};
use rustls::client::{ResolvesClientCert, Resumption};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::ServerName;
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, ProtocolVersion, SignatureScheme, SupportedProtocolVersion};
use tokio::io::AsyncBufRead;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::explain::PREFIX;
use crate::verifier::Verifier;
use crate::{
    Reloading, Roots, ServerCheck, Stream, Usage, explain, files, identity_from_pem, provider,
};

/// How long a server may take to reject a client certificate before the connection counts as open. Most servers end
/// the wait after one round trip, by sending a session ticket or their HTTP/2 settings.
const VERDICT_TIMEOUT: Duration = Duration::from_millis(500);

/// How a client uses TLS. The paths are of PEM files, and may all name the same one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientOptions {
    /// The CAs to trust; `None`: the system's.
    pub ca: Option<PathBuf>,
    /// The client's certificate, followed by any intermediate CAs.
    pub cert: Option<PathBuf>,
    /// The key of `cert`.
    pub key: Option<PathBuf>,
    /// The name that the server's certificate must have, instead of the host that is dialled.
    pub server_name: Option<String>,
    /// Accept any server certificate.
    pub insecure_skip_verify: bool,
}

/// Opens TLS connections. Clones share their files.
#[derive(Clone, Debug)]
pub struct Connector {
    trust: Trust,
    identity: Option<Arc<Reloading<CertifiedKey>>>,
    server_name: Option<ServerName<'static>>,
    uri_prefix: Option<Arc<str>>,
    check: Option<Arc<dyn ServerCheck>>,
    provider: Arc<CryptoProvider>,
    versions: &'static [&'static SupportedProtocolVersion],
}

#[derive(Clone, Debug)]
pub(crate) enum Trust {
    /// Read at the first connection.
    System(Arc<OnceLock<Arc<Roots>>>),
    File(Arc<Reloading<Roots>>),
    Fixed(Arc<Roots>),
    Anyone,
}

impl Trust {
    /// `None`: any certificate passes.
    pub(crate) fn roots(&self) -> Option<Arc<Roots>> {
        match self {
            Self::System(roots) => Some(Arc::clone(roots.get_or_init(system_roots))),
            Self::File(roots) => Some(roots.get()),
            Self::Fixed(roots) => Some(Arc::clone(roots)),
            Self::Anyone => None,
        }
    }
}

/// Trusts the system's CAs, and has no certificate.
impl Default for Connector {
    fn default() -> Self {
        Self {
            trust: Trust::System(Arc::default()),
            identity: None,
            server_name: None,
            uri_prefix: None,
            check: None,
            provider: provider(),
            versions: rustls::ALL_VERSIONS,
        }
    }
}

impl Connector {
    /// Reads and checks the files.
    ///
    /// # Errors
    /// `InvalidArgument`, naming the file and what is wrong with it.
    pub fn new(options: &ClientOptions) -> Result<Self, Error> {
        let trust = match options.ca.clone() {
            _ if options.insecure_skip_verify => Trust::Anyone,
            None => Trust::System(Arc::default()),
            Some(ca) => {
                let path = ca.clone();
                let has_key = options.key.as_ref() == Some(&ca);
                let kind = if has_key { "credentials" } else { "CA" };
                let load = move || Ok(files::read_roots_as(kind, &path)?.0);
                Trust::File(Arc::new(Reloading::new(&[&ca], load)?))
            }
        };
        let identity = match (&options.cert, &options.key) {
            (None, None) => None,
            (Some(cert), Some(key)) => Some(Arc::new(Usage::Client.load(cert, key)?)),
            _ => {
                return Err(Error::invalid(
                    "a client certificate and its key must be set together",
                ));
            }
        };
        let connector = Self {
            trust,
            identity,
            ..Self::default()
        };
        match &options.server_name {
            Some(name) => connector.with_server_name(name),
            None => Ok(connector),
        }
    }

    /// Verifies servers against these CAs, instead of whatever the options said.
    ///
    /// # Errors
    /// `InvalidArgument` if the text has no certificate.
    pub fn with_ca_pem(mut self, pem: &[u8]) -> Result<Self, Error> {
        let (roots, _) =
            files::roots(pem).map_err(|why| Error::invalid(format!("the CA {why}")))?;
        self.trust = Trust::Fixed(Arc::new(roots));
        Ok(self)
    }

    /// Presents this certificate chain, leaf first, instead of whatever the options said.
    ///
    /// # Errors
    /// `InvalidArgument` unless the texts hold a usable certificate and its key.
    pub fn with_identity_pem(mut self, cert: &[u8], key: &[u8]) -> Result<Self, Error> {
        let identity = identity_from_pem(cert, key)?;
        self.identity = Some(Arc::new(Reloading::new(&[], move || Ok(identity.clone()))?));
        Ok(self)
    }

    /// Requires this name in the server's certificate, instead of the host that is dialled.
    ///
    /// # Errors
    /// `InvalidArgument` unless it is a DNS name or an IP address.
    pub fn with_server_name(mut self, name: &str) -> Result<Self, Error> {
        self.server_name = Some(server_name(name)?);
        Ok(self)
    }

    /// Requires a URI with this prefix in the server's certificate, instead of a host name.
    #[must_use]
    pub fn with_server_uri_prefix(mut self, prefix: &str) -> Self {
        self.uri_prefix = Some(prefix.into());
        self
    }

    /// Also requires this of a server's certificate, if that is verified.
    #[must_use]
    pub fn with_server_check(mut self, check: Arc<dyn ServerCheck>) -> Self {
        self.check = Some(check);
        self
    }

    /// Accepts any server certificate.
    #[must_use]
    pub fn without_verification(mut self) -> Self {
        self.trust = Trust::Anyone;
        self
    }

    /// Offers only these TLS versions, and the cipher suites of this provider.
    #[must_use]
    pub fn with_protocol(
        mut self,
        provider: Arc<CryptoProvider>,
        versions: &'static [&'static SupportedProtocolVersion],
    ) -> Self {
        (self.provider, self.versions) = (provider, versions);
        self
    }

    /// The client certificate, if there is one.
    #[must_use]
    pub fn identity(&self) -> Option<&Arc<Reloading<CertifiedKey>>> {
        self.identity.as_ref()
    }

    /// The name that replaces the host that is dialled, if there is one.
    #[must_use]
    pub fn server_name(&self) -> Option<&ServerName<'static>> {
        self.server_name.as_ref()
    }

    /// The settings for a client of HTTP/1.1 that opens its own connections. Each handshake follows the files.
    ///
    /// # Errors
    /// `InvalidArgument` if no cipher suite fits the TLS versions.
    pub fn for_http1(&self) -> Result<ClientConfig, Error> {
        self.config(self.offer(), b"http/1.1")
    }

    /// Shakes hands with `host`, a name or an IP address, over a new socket. It has no timeout of its own.
    ///
    /// # Errors
    /// `FailedPrecondition` if either side rejects the other, and `Unavailable` if the connection fails.
    pub async fn connect(&self, host: &str, socket: TcpStream) -> Result<Stream, Error> {
        let name = match &self.server_name {
            Some(name) => name.clone(),
            None => server_name(host)?,
        };
        let offer = self.offer();
        let connector = TlsConnector::from(Arc::new(self.config(Arc::clone(&offer), b"h2")?));
        // Boxed, so that the future of every caller stays small.
        let opened = Box::pin(async {
            let mut stream = Box::new(connector.connect(name, socket).await?);
            let is_tls13 = stream.get_ref().1.protocol_version() == Some(ProtocolVersion::TLSv1_3);
            if is_tls13 && offer.was_requested.load(Relaxed) {
                verdict(&mut stream).await?;
            }
            Ok(Stream::Tls(stream))
        });
        opened
            .await
            .map_err(|error: io::Error| self.failure(&error))
    }

    fn offer(&self) -> Arc<Offer> {
        Arc::new(Offer {
            identity: self.identity.clone(),
            was_requested: AtomicBool::new(false),
        })
    }

    fn config(&self, offer: Arc<Offer>, alpn: &[u8]) -> Result<ClientConfig, Error> {
        let verifier = Verifier {
            trust: self.trust.clone(),
            server_name: self.server_name.clone(),
            uri_prefix: self.uri_prefix.clone(),
            check: self.check.clone(),
            legacy: None.into(),
        };
        let mut config = ClientConfig::builder_with_provider(Arc::clone(&self.provider))
            .with_protocol_versions(self.versions)
            .map_err(|error| Error::invalid(error.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_client_cert_resolver(offer);
        config.alpn_protocols = vec![alpn.to_vec()];
        // A resumed session would skip the current CAs, and keep the previous certificate.
        config.resumption = Resumption::disabled();
        Ok(config)
    }

    fn failure(&self, error: &io::Error) -> Error {
        if let Some(mut why) = explain(error) {
            // Often the reason why an outdated certificate was presented.
            if let Some(error) = self.identity.as_ref().and_then(|identity| identity.error()) {
                why = format!("{why} ({error})");
            }
            return Error::new(ErrorCode::FailedPrecondition, why);
        }
        let why = match error.kind() {
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => format!(
                "{PREFIX}the server closed the connection during the handshake; check that it is running, and that \
                 this port uses TLS"
            ),
            _ => error.to_string(),
        };
        Error::new(ErrorCode::Unavailable, why)
    }
}

/// In TLS 1.3 the client's handshake ends before the server has seen the client's certificate. This waits for the
/// server's next record, which is an alert if it rejects it. Any data stays buffered.
async fn verdict(stream: &mut TlsStream<TcpStream>) -> io::Result<()> {
    let mut first = [0];
    let next = tokio::time::timeout(VERDICT_TIMEOUT, stream.get_ref().0.peek(&mut first));
    if let Ok(peeked) = next.await {
        peeked?;
    }
    std::future::poll_fn(
        |context| match Pin::new(&mut *stream).poll_fill_buf(context) {
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            Poll::Ready(Ok(_)) | Poll::Pending => Poll::Ready(Ok(())),
        },
    )
    .await
}

/// The client's certificate.
#[derive(Debug)]
struct Offer {
    identity: Option<Arc<Reloading<CertifiedKey>>>,
    was_requested: AtomicBool,
}

impl ResolvesClientCert for Offer {
    fn resolve(&self, _issuers: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.was_requested.store(true, Relaxed);
        self.identity.as_ref().map(|identity| identity.get())
    }

    fn has_certs(&self) -> bool {
        self.identity.is_some()
    }
}

fn system_roots() -> Arc<Roots> {
    let found = rustls_native_certs::load_native_certs();
    for error in &found.errors {
        tracing::warn!(%error, "cannot read some of the system's CAs");
    }
    Arc::new(Roots::new(found.certs))
}

fn server_name(host: &str) -> Result<ServerName<'static>, Error> {
    let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned());
    name.map_err(|_| {
        Error::invalid(format!(
            "invalid TLS server name {host:?}: expected a DNS name or an IP address, without a port"
        ))
    })
}
