//! The server's side of a handshake, with the current contents of a port's files.

use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate_proto::v1::{CertificateProof, EdgeChallenge};
use quorate_server_base::certificate::Certificate;
use quorate_server_base::revocation::{Revocable, Revocations};
use quorate_server_config::{Issued, PortTls};
use quorate_tls::{Reloading, Roots};
use quorate_types::Error;
use rustls::pki_types::CertificateDer;
use rustls::server::StoresServerSessions;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{AlertDescription, ServerConfig};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::sync::watch;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{LazyConfigAcceptor, TlsAcceptor};

use super::challenge::Binding;
use super::failures::Failures;
use super::protocol::Protocol;
use super::verifier::Verifier;
use super::{Session, Side, UserCertificate, slow_keys, source};

/// How long the names of a member are resolved while plaintext is allowed: well below the dialler's timeout.
const LENIENT_LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// For the requests in flight on a connection whose proof is outdated.
const OUTDATED_GRACE: Duration = Duration::from_secs(1);

/// Accepts the TLS connections of the client port or the peer port.
#[derive(Debug)]
pub struct Acceptor {
    pub(super) side: Side,
    pub(super) settings: Arc<PortTls>,
    pub(super) identity: Reloading<CertifiedKey>,
    pub(super) authorities: Option<Reloading<Authorities>>,
    pub(super) revocations: Option<Arc<Revocations>>,
    pub(super) failures: Failures,
    /// Only on an edge node.
    challenge: watch::Sender<EdgeChallenge>,
    /// An edge node has a throwaway certificate until its first renewal.
    has_placeholder: AtomicBool,
    protocol: Protocol,
}

/// The contents of a CA file.
#[derive(Debug)]
pub(super) struct Authorities {
    pub(super) certificates: Vec<CertificateDer<'static>>,
    roots: Arc<Roots>,
}

/// A connection after its handshake.
pub struct Handshake<S> {
    pub stream: Revocable<TlsStream<S>>,
    /// The error says why the connection must not be served, for the other side to read.
    pub session: Result<Session, String>,
}

impl Acceptor {
    pub(super) fn new(
        side: Side,
        settings: &PortTls,
        identity: Reloading<CertifiedKey>,
        protocol: Protocol,
    ) -> Result<Self, Error> {
        Ok(Self {
            side,
            settings: Arc::new(settings.clone()),
            identity,
            authorities: match settings.issued.clone() {
                Some(issued) => Some(Reloading::new(&[], move || Ok(Authorities::of(&issued)))?),
                None => settings.ca.as_deref().map(Authorities::load).transpose()?,
            },
            revocations: settings.crl.as_deref().map(Revocations::load).transpose()?,
            failures: Failures::default(),
            challenge: watch::Sender::default(),
            has_placeholder: settings.issued.is_some().into(),
            protocol,
        })
    }

    /// Replaces an edge node's credentials, for new connections.
    ///
    /// # Errors
    /// The certificate is unusable.
    pub fn renew(&self, issued: &Issued) -> Result<(), Error> {
        self.identity.set(issued_identity(issued)?);
        if let Some(authorities) = &self.authorities {
            authorities.set(Authorities::of(issued));
        }
        self.has_placeholder.store(false, Ordering::Release);
        Ok(())
    }

    /// Sets the challenge that an edge node's clients sign from now on, and closes the connections that it outdates.
    pub fn set_challenge(&self, new: EdgeChallenge) {
        if *self.challenge.borrow() != new {
            self.challenge.send_replace(new);
        }
    }

    /// The DNS names and IP addresses in this server's certificate.
    pub fn hosts(&self) -> Vec<String> {
        let leaf = Certificate::parse(&self.identity.get().cert[0]);
        let hosts = leaf.map(|leaf| {
            let addresses = leaf.addresses.iter().map(ToString::to_string);
            addresses.chain(leaf.dns_names).collect()
        });
        hosts.unwrap_or_default()
    }

    /// `None` without CAs.
    pub(super) fn verifier(&self) -> Option<Verifier> {
        Some(Verifier {
            roots: Arc::clone(&self.authorities.as_ref()?.get().roots),
            side: self.side,
            settings: Arc::clone(&self.settings),
            revocations: self.revocations.clone(),
            rejection: OnceLock::new(),
            verified: OnceLock::new(),
            signed: OnceLock::new(),
            binding: None,
            hints: None,
        })
    }

    /// Whether every TLS connection needs a certificate.
    pub(super) fn requires_certificate(&self) -> bool {
        self.authorities.is_some() && !self.settings.cert_optional
    }

    /// Counts and logs a connection that is not served.
    pub fn rejected(&self, from: IpAddr, why: &str) {
        self.failures.record(self.side.name(), from, why);
    }

    /// Shakes hands, without a timeout. A failure is logged. `allows_plaintext` says so of the address.
    pub async fn accept<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
        &self,
        socket: S,
        from: IpAddr,
        allows_plaintext: bool,
    ) -> Option<Handshake<S>> {
        let has_placeholder = self.has_placeholder.load(Ordering::Acquire);
        let verifier = self.verifier().map(|mut verifier| {
            if self.settings.keeps_proofs {
                verifier.bind(Binding::new(self.challenge.subscribe()));
            }
            Arc::new(verifier)
        });
        let config = self.config(verifier.clone());
        let config = config.inspect_err(|error| self.rejected(from, &error.to_string()));
        let config = Arc::new(config.ok()?);
        let accepting = if has_placeholder {
            let hello = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), socket);
            let start = Box::pin(hello).await.ok()?;
            // The placeholder is for HTTP probes. A gRPC client would give up on it, but retries a closed connection.
            let is_grpc = start
                .client_hello()
                .alpn()
                .is_some_and(|mut offered| !offered.any(|one| one.starts_with(b"http/1")));
            (!is_grpc).then(|| start.into_stream(config))?
        } else {
            TlsAcceptor::from(config).accept(socket)
        };
        // The peer port has a thread for its handshakes anyway.
        let accepted = match self.side == Side::Client && self.has_slow_key() {
            true => slow_keys::run(accepting.into_fallible()).await?,
            false => accepting.into_fallible().await,
        };
        let stream = match accepted {
            Ok(stream) => stream,
            Err((error, mut socket)) => {
                let rejection = verifier.and_then(|verifier| verifier.rejection.get().cloned());
                self.rejected(from, &rejection.unwrap_or_else(|| self.explain(&error)));
                // Closing with unread data would reset the connection, and lose the alert.
                drop(socket.shutdown().await);
                return None;
            }
        };
        let leaf = chain(&stream)
            .first()
            .and_then(|der| Certificate::parse(der));
        let not_after = leaf.as_ref().map(|leaf| leaf.not_after);
        let not_after = not_after.filter(|_| self.settings.closes_at_expiry);
        let certificate = self.user(chain(&stream), verifier.as_deref()).map(Arc::new);
        let binding = certificate.as_ref().and_then(|one| one.binding.clone());
        let session = async {
            self.check_source(leaf, from).await?;
            Ok::<_, String>(Session { certificate })
        };
        let session = if allows_plaintext {
            // The dialler's handshake has succeeded, so it would not try plaintext, and might lose the quorum.
            let late = |_| {
                Err(format!(
                    "the names of the certificate from {from} do not resolve in time"
                ))
            };
            let session = tokio::time::timeout(LENIENT_LOOKUP_TIMEOUT, session).await;
            session.unwrap_or_else(late).or_else(|why| {
                self.failures.tolerate(from, &why);
                Ok(Session::default())
            })
        } else {
            session.await
        };
        let mut stream =
            Revocable::new(stream, self.revocations.as_deref(), chain).until(not_after);
        if let Some(binding) = binding {
            stream = stream.until_done(async move {
                binding.until_outdated().await;
                tokio::time::sleep(OUTDATED_GRACE).await;
            });
        }
        Some(Handshake {
            session: session.inspect_err(|why| self.rejected(from, why)),
            stream,
        })
    }

    fn has_slow_key(&self) -> bool {
        let identity = self.identity.get();
        let leaf = quorate_tls::Certificate::parse(&identity.cert[0]);
        leaf.is_some_and(|leaf| leaf.has_slow_key())
    }

    fn config(&self, verifier: Option<Arc<Verifier>>) -> Result<ServerConfig, rustls::Error> {
        let builder = ServerConfig::builder_with_provider(Arc::clone(&self.protocol.provider))
            .with_protocol_versions(self.protocol.versions)?;
        let builder = match verifier {
            Some(verifier) => builder.with_client_cert_verifier(verifier),
            None => builder.with_no_client_auth(),
        };
        let mut config =
            builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(self.identity.get())));
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec(), b"http/1.0".to_vec()];
        config.session_storage = Arc::new(NoResumption);
        config.send_tls13_tickets = 1;
        Ok(config)
    }

    async fn check_source(&self, leaf: Option<Certificate>, from: IpAddr) -> Result<(), String> {
        let Some(leaf) = leaf else {
            return Ok(());
        };
        let settings = &self.settings;
        let checks_source =
            self.side == Side::Peer && !settings.skip_san && settings.uri_prefix.is_none();
        if checks_source && !source::matches(&leaf, from).await {
            return Err(format!(
                "TLS: the member connects from {from}, but its certificate is for {}; add that address to the \
                 certificate, or set --peer-skip-client-san-verification on the other members",
                leaf.hosts()
            ));
        }
        Ok(())
    }

    /// The user of a verified chain.
    pub(super) fn user(
        &self,
        chain: &[CertificateDer<'_>],
        handshake: Option<&Verifier>,
    ) -> Option<UserCertificate> {
        let leaf = chain
            .first()
            .filter(|_| self.side == Side::Client && self.settings.cert_auth)?;
        let signed = handshake.and_then(|one| one.signed.get().cloned());
        Some(UserCertificate {
            binding: handshake.and_then(|one| one.binding.clone()),
            proof: signed.map(|signed| CertificateProof {
                chain: chain.iter().map(|der| der.to_vec()).collect(),
                ..signed
            }),
            ..UserCertificate::of(leaf)?
        })
    }

    /// The cause of a failed handshake, for this server's operator.
    fn explain(&self, error: &io::Error) -> String {
        let prefix = self.side.flag_prefix();
        match error.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(rustls::Error::NoCertificatesPresented) => {
                format!("it sent no certificate from a CA in --{prefix}trusted-ca-file")
            }
            Some(rustls::Error::AlertReceived(AlertDescription::CertificateExpired)) => {
                format!(
                    "it takes this server's certificate for expired; renew --{prefix}cert-file, or correct the clock"
                )
            }
            Some(rustls::Error::AlertReceived(
                alert @ (AlertDescription::UnknownCA
                | AlertDescription::BadCertificate
                | AlertDescription::CertificateUnknown
                | AlertDescription::DecryptError),
            )) => format!(
                "it does not accept this server's certificate ({alert:?}); it must trust the issuer of \
                 --{prefix}cert-file, and connect to one of the names in it"
            ),
            Some(rustls::Error::PeerIncompatible(detail)) => format!(
                "it offers no TLS version or cipher suite that this server accepts ({detail:?}); check \
                 --tls-min-version, --tls-max-version and --cipher-suites"
            ),
            _ => format!("the TLS handshake failed: {error}"),
        }
    }
}

fn chain<S>(stream: &TlsStream<S>) -> &[CertificateDer<'static>] {
    stream.get_ref().1.peer_certificates().unwrap_or_default()
}

pub(super) fn issued_identity(issued: &Issued) -> Result<CertifiedKey, Error> {
    let pem = issued.identity.as_bytes();
    quorate_tls::identity_from_pem(pem, pem)
}

impl Authorities {
    fn of(issued: &Issued) -> Self {
        let certificates: Vec<CertificateDer<'static>> =
            issued.trusted.iter().cloned().map(Into::into).collect();
        Self {
            roots: Arc::new(Roots::new(certificates.clone())),
            certificates,
        }
    }

    fn load(path: &Path) -> Result<Reloading<Self>, Error> {
        let owned = path.to_owned();
        Reloading::new(&[path], move || {
            let (roots, certificates) = quorate_tls::read_roots(&owned)?;
            let roots = Arc::new(roots);
            Ok(Self {
                certificates,
                roots,
            })
        })
    }
}

/// Never resumes a session, so that every connection meets the current CAs and revocation list. A ticket is still
/// sent: in TLS 1.3 it is the first sign to a client that its certificate was accepted.
#[derive(Debug)]
struct NoResumption;

impl StoresServerSessions for NoResumption {
    fn put(&self, _key: Vec<u8>, _value: Vec<u8>) -> bool {
        true
    }

    fn get(&self, _key: &[u8]) -> Option<Vec<u8>> {
        None
    }

    fn take(&self, _key: &[u8]) -> Option<Vec<u8>> {
        None
    }

    fn can_cache(&self) -> bool {
        false
    }
}
