//! Verifies a server's certificate: by its host name, by a URI, or not at all.

use std::fmt::Debug;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, Error, ProtocolVersion, SignatureScheme};

use crate::explain::defect;
use crate::{Certificate, Roots, Usage, signature_schemes, verify_handshake};

/// Whether a certificate has exactly one URI among its names, as SPIFFE requires, and that begins with `prefix`.
#[must_use]
pub fn has_uri_prefix(certificate: &CertificateDer<'_>, prefix: &str) -> bool {
    matches!(&uri_names(certificate)[..], [uri] if uri.starts_with(prefix))
}

/// The URIs among the names of a certificate in DER; none if it cannot be read.
#[must_use]
pub fn uri_names(certificate: &[u8]) -> Vec<String> {
    let parsed = Certificate::parse(certificate);
    parsed
        .iter()
        .flat_map(Certificate::uris)
        .map(str::to_owned)
        .collect()
}

/// A further condition on a server's certificate, after its chain and its name have passed.
pub trait ServerCheck: Debug + Send + Sync {
    /// Why the certificate is rejected, as a predicate.
    fn objection(&self, leaf: &Certificate<'_>) -> Option<String>;
}

#[derive(Debug)]
pub(crate) struct Verifier {
    /// `None`: any certificate passes.
    pub(crate) roots: Option<Arc<Roots>>,
    /// Replaces the check of the host name.
    pub(crate) uri_prefix: Option<Arc<str>>,
    pub(crate) check: Option<Arc<dyn ServerCheck>>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(roots) = &self.roots else {
            return Ok(ServerCertVerified::assertion());
        };
        let leaf = Certificate::parse(der).ok_or(CertificateError::BadEncoding)?;
        roots.verify(&leaf, intermediates, Usage::Server, now)?;
        match &self.uri_prefix {
            None if leaf.is_for_host(&name.to_str()) => {}
            None => {
                let (expected, presented) = (name.to_owned(), leaf.names());
                return Err(CertificateError::NotValidForNameContext {
                    expected,
                    presented,
                }
                .into());
            }
            Some(prefix) if has_uri_prefix(der, prefix) => {}
            Some(_) => return Err(CertificateError::ApplicationVerificationFailure.into()),
        }
        match self.check.as_ref().and_then(|check| check.objection(&leaf)) {
            Some(why) => Err(defect(why).into()),
            None => Ok(ServerCertVerified::assertion()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_handshake(ProtocolVersion::TLSv1_2, message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_handshake(ProtocolVersion::TLSv1_3, message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        signature_schemes()
    }
}
