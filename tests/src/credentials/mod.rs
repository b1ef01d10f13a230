//! A test client's CA, certificate and password, and gRPC channels that use them.
//!
//! The TLS here is rustls alone, without `quorate-tls`, so that a fault in that crate cannot hide on both sides.

mod authorized;
mod users;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use hyper_util::rt::TokioIo;
use quorate_proto::etcdserverpb::AuthenticateRequest;
use quorate_proto::etcdserverpb::auth_client::AuthClient;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint, Uri};

pub use self::authorized::Authorized;
pub use self::users::ROOT_PASSWORD;
use crate::pki::Identity;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// How a client connects and who it is. The default is an anonymous client without TLS.
#[derive(Clone, Debug, Default)]
pub struct Credentials {
    ca: Option<String>,
    /// The files of the certificate and the key.
    identity: Option<(String, String)>,
    login: Option<AuthenticateRequest>,
}

impl Credentials {
    /// An anonymous client that verifies servers with the CA in this PEM file.
    #[must_use]
    pub fn trusting(ca: &str) -> Self {
        Self {
            ca: Some(ca.to_owned()),
            ..Self::default()
        }
    }

    /// A client with the key, the certificate and the CA in this PEM file.
    #[must_use]
    pub fn from_file(path: &str) -> Self {
        Self {
            identity: Some((path.to_owned(), path.to_owned())),
            ..Self::trusting(path)
        }
    }

    /// The same client with this certificate.
    #[must_use]
    pub fn with_identity(&self, identity: &Identity) -> Self {
        Self {
            identity: Some((identity.cert.clone(), identity.key.clone())),
            ..self.clone()
        }
    }

    /// The same client with this user and password.
    #[must_use]
    pub fn with_login(&self, user: &str, password: &str) -> Self {
        Self {
            login: Some(AuthenticateRequest {
                name: user.to_owned(),
                password: password.to_owned(),
            }),
            ..self.clone()
        }
    }

    /// The same client without certificate and password.
    #[must_use]
    pub fn anonymous(&self) -> Self {
        self.ca.as_deref().map(Self::trusting).unwrap_or_default()
    }

    /// Whether the client has a user and a password.
    #[must_use]
    pub fn has_login(&self) -> bool {
        self.login.is_some()
    }

    /// The URL of a `host:port` for this client.
    #[must_use]
    pub fn url(&self, address: &str) -> String {
        let scheme = if self.ca.is_some() { "https" } else { "http" };
        format!("{scheme}://{address}")
    }

    /// The environment that gives an SDK or the command line these credentials.
    #[must_use]
    pub fn variables(&self) -> Vec<(&'static str, String)> {
        let mut variables = Vec::new();
        variables.extend(self.ca.clone().map(|ca| ("QUORATE_TLS_CA", ca)));
        if let Some((cert, key)) = self.identity.clone() {
            variables.extend([("QUORATE_TLS_CERT", cert), ("QUORATE_TLS_KEY", key)]);
        }
        if let Some(AuthenticateRequest { name, password }) = self.login.clone() {
            variables.extend([("QUORATE_USER", name), ("QUORATE_PASSWORD", password)]);
        }
        variables
    }

    /// The flags that give etcdctl these credentials.
    #[must_use]
    pub fn etcdctl_flags(&self) -> Vec<String> {
        let mut flags = Vec::new();
        if let Some(ca) = self.ca.clone() {
            flags.extend(["--cacert".to_owned(), ca]);
        }
        if let Some((cert, key)) = self.identity.clone() {
            flags.extend(["--cert".to_owned(), cert, "--key".to_owned(), key]);
        }
        if let Some(AuthenticateRequest { name, password }) = &self.login {
            flags.extend(["--user".to_owned(), format!("{name}:{password}")]);
        }
        flags
    }

    /// The options of an SDK client with these credentials, for comma-separated addresses.
    pub fn client(&self, addresses: &str) -> quorate::Builder {
        let mut builder = quorate::Client::builder().endpoints(addresses.split(','));
        if let Some(ca) = &self.ca {
            builder = builder.tls_ca(ca);
        }
        if let Some((cert, key)) = &self.identity {
            builder = builder.tls_cert(cert).tls_key(key);
        }
        if let Some(AuthenticateRequest { name, password }) = &self.login {
            builder = builder.user(name).password(password);
        }
        builder
    }

    /// Opens a TLS connection that offers these ALPN protocols. The files are read each time.
    ///
    /// # Errors
    /// When there is no CA, or the handshake fails. With TLS 1.3 a rejected client certificate only fails the first
    /// read.
    pub async fn tls_stream(&self, address: &str, alpn: &[&str]) -> Result<TlsStream<TcpStream>> {
        let mut roots = RootCertStore::empty();
        for ca in CertificateDer::pem_file_iter(self.ca.as_ref().context("no CA to trust")?)? {
            roots.add(ca?)?;
        }
        #[allow(deprecated, reason = "the product uses ring too")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots);
        let mut config = match &self.identity {
            Some((cert, key)) => builder.with_client_auth_cert(
                CertificateDer::pem_file_iter(cert)?.collect::<Result<_, _>>()?,
                PrivateKeyDer::from_pem_file(key)?,
            )?,
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = alpn.iter().map(|name| name.as_bytes().into()).collect();
        let (host, _) = address.rsplit_once(':').context("no port")?;
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned())?;
        let socket = TcpStream::connect(address).await?;
        socket.set_nodelay(true)?;
        let connector = TlsConnector::from(Arc::new(config));
        Ok(connector.connect(name, socket).await?)
    }

    /// Opens a channel with this client's CA and certificate. It sends no token.
    ///
    /// # Errors
    /// When the connection fails.
    pub async fn channel(&self, address: &str) -> Result<Channel> {
        let endpoint = endpoint(address, CONNECT_TIMEOUT)?;
        let channel = if self.ca.is_some() {
            let connector = self.connector(address);
            endpoint.connect_with_connector(connector).await
        } else {
            endpoint.connect().await
        };
        channel.with_context(|| format!("connecting to {address}"))
    }

    /// A channel that connects and logs in when it is used.
    ///
    /// # Errors
    /// When the address is invalid.
    pub fn authorized(&self, address: &str) -> Result<Authorized> {
        self.authorized_with_timeout(address, CONNECT_TIMEOUT)
    }

    /// A channel like that of [`authorized`](Self::authorized), with another limit for each connection attempt.
    ///
    /// # Errors
    /// When the address is invalid.
    pub fn authorized_with_timeout(&self, address: &str, timeout: Duration) -> Result<Authorized> {
        let endpoint = endpoint(address, timeout)?;
        let channel = if self.ca.is_some() {
            endpoint.connect_with_connector_lazy(self.connector(address))
        } else {
            endpoint.connect_lazy()
        };
        Ok(Authorized::new(channel, self.login.clone()))
    }

    /// Logs in as an etcd client does, and returns the token.
    ///
    /// # Errors
    /// A [`tonic::Status`] when the server rejects the login.
    pub async fn token(&self, address: &str) -> Result<String> {
        let login = self.login.clone().context("no user and password")?;
        let mut auth = AuthClient::new(self.channel(address).await?);
        Ok(auth.authenticate(login).await?.into_inner().token)
    }

    fn connector(
        &self,
        address: &str,
    ) -> impl tower::Service<
        Uri,
        Response = TokioIo<TlsStream<TcpStream>>,
        Error = anyhow::Error,
        Future: Send,
    > + Send
    + use<> {
        let (credentials, address) = (self.clone(), address.to_owned());
        tower::service_fn(move |_: Uri| {
            let (credentials, address) = (credentials.clone(), address.clone());
            async move {
                let stream = credentials.tls_stream(&address, &["h2"]).await?;
                Ok(TokioIo::new(stream))
            }
        })
    }
}

/// The scheme is `http` even with TLS, which is the connector's job and not tonic's.
fn endpoint(address: &str, connect_timeout: Duration) -> Result<Endpoint> {
    Ok(Endpoint::from_shared(format!("http://{address}"))?.connect_timeout(connect_timeout))
}
