//! Verifies a server's certificate: by its host name, by a URI, or not at all.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use webpki::EndEntityCert;

/// Whether a certificate has exactly one URI among its names, as SPIFFE requires, and that begins with `prefix`.
#[must_use]
pub fn has_uri_prefix(certificate: &CertificateDer<'_>, prefix: &str) -> bool {
    matches!(&uri_names(certificate)[..], [uri] if uri.starts_with(prefix))
}

/// The URIs among the names of a certificate in DER; none if it cannot be read.
#[must_use]
pub fn uri_names(certificate: &[u8]) -> Vec<String> {
    match EndEntityCert::try_from(&CertificateDer::from(certificate)) {
        Ok(certificate) => certificate.valid_uri_names().map(str::to_owned).collect(),
        Err(_) => Vec::new(),
    }
}

#[derive(Debug)]
pub(crate) struct Verifier {
    /// `None`: any certificate passes.
    pub(crate) roots: Option<Arc<RootCertStore>>,
    /// Replaces the check of the host name.
    pub(crate) uri_prefix: Option<Arc<str>>,
    pub(crate) algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Some(roots) = &self.roots {
            let (parsed, algorithms) = (ParsedCertificate::try_from(leaf)?, self.algorithms.all);
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                roots,
                intermediates,
                now,
                algorithms,
            )?;
            match &self.uri_prefix {
                None => verify_server_name(&parsed, name)?,
                Some(prefix) if has_uri_prefix(leaf, prefix) => {}
                Some(_) => return Err(CertificateError::ApplicationVerificationFailure.into()),
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
