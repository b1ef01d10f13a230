//! Verifies a server's certificate: by its host name, by a URI, or not at all.

use std::fmt::Debug;
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, Error, ProtocolVersion, SignatureScheme};

use crate::connector::Trust;
use crate::explain::defect;
use crate::legacy::Verified;
use crate::{Certificate, Usage, signature_schemes, verify_handshake};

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
    pub(crate) trust: Trust,
    /// Replaces the host that is dialled.
    pub(crate) server_name: Option<ServerName<'static>>,
    /// Replaces the check of the host name.
    pub(crate) uri_prefix: Option<Arc<str>>,
    pub(crate) check: Option<Arc<dyn ServerCheck>>,
    /// The latest leaf, if it has needed the fallback. It is counted when a handshake proves its key.
    pub(crate) legacy: ArcSwapOption<(Vec<u8>, Verified)>,
}

impl Verifier {
    fn verify_signed(
        &self,
        version: ProtocolVersion,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let valid = verify_handshake(version, message, certificate, signature)?;
        if let Some((leaf, verified)) = self.legacy.load().as_deref()
            && *leaf == **certificate
        {
            verified.record(leaf);
        }
        Ok(valid)
    }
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
        let Some(roots) = self.trust.roots() else {
            return Ok(ServerCertVerified::assertion());
        };
        let leaf = Certificate::parse(der).ok_or(CertificateError::BadEncoding)?;
        let name = self.server_name.as_ref().unwrap_or(name);
        let host = self.uri_prefix.is_none().then_some(name);
        let verified = roots.verify(&leaf, intermediates, Usage::Server, host, now)?;
        let legacy = verified.form().map(|_| Arc::new((der.to_vec(), verified)));
        self.legacy.store(legacy);
        if let Some(prefix) = &self.uri_prefix
            && !has_uri_prefix(der, prefix)
        {
            return Err(CertificateError::ApplicationVerificationFailure.into());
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
        self.verify_signed(ProtocolVersion::TLSv1_2, message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_signed(ProtocolVersion::TLSv1_3, message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        signature_schemes()
    }
}
