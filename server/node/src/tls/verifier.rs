//! Decides during a handshake whether a certificate may use a port: its chain, the revocation list, and its names.

use std::sync::{Arc, OnceLock};

use quorate_server_base::certificate::Certificate;
use quorate_server_base::revocation::Revocations;
use quorate_server_config::PortTls;
use quorate_tls::{Usage, has_uri_prefix};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::Side;

/// The verifier of one handshake.
#[derive(Debug)]
pub(super) struct Verifier {
    /// Checks the chain against the port's CAs.
    pub(super) chains: Arc<dyn ClientCertVerifier>,
    pub(super) side: Side,
    pub(super) settings: Arc<PortTls>,
    pub(super) revocations: Option<Arc<Revocations>>,
    /// Why the certificate was rejected, for the log. The other side gets only an alert.
    pub(super) rejection: OnceLock<String>,
}

impl Verifier {
    /// What is wrong with the names of a verified certificate, as a predicate, and the fix.
    fn objection(&self, der: &CertificateDer<'_>, leaf: &Certificate) -> Option<String> {
        let (settings, side) = (&self.settings, self.side.name());
        if let Some(prefix) = &settings.uri_prefix
            && !has_uri_prefix(der, prefix)
        {
            return Some("is not a member's; clients must use the client port".to_owned());
        }
        if !settings.allowed_cns.is_empty() && !settings.allowed_cns.contains(&leaf.common_name) {
            return Some(format!(
                "has a common name that is not in --{side}-cert-allowed-cn"
            ));
        }
        let is_valid_for = |host: &String| {
            let name = ServerName::try_from(host.as_str()).ok();
            let parsed = ParsedCertificate::try_from(der).ok().zip(name);
            parsed.is_some_and(|(parsed, name)| verify_server_name(&parsed, &name).is_ok())
                // A wildcard in the list stands for the same wildcard in the certificate.
                || leaf.dns_names.contains(&host.to_ascii_lowercase())
        };
        let hosts = &settings.allowed_hostnames;
        if !hosts.is_empty() && !hosts.iter().any(is_valid_for) {
            return Some(format!(
                "is for {}, which is not in --{side}-cert-allowed-hostname",
                leaf.hosts()
            ));
        }
        // A member dials with the certificate that it serves with. One that cannot serve is a client's.
        let must_serve =
            self.side == Side::Peer && !names_members(settings) && settings.dial_cert.is_none();
        let has_host = !(leaf.dns_names.is_empty() && leaf.addresses.is_empty());
        (must_serve && !(has_host && Usage::Server.defect(der).is_none())).then(|| {
            "is taken for a client's, because it lacks serverAuth or a host name; if it is a member's, list it in \
             --peer-cert-allowed-cn"
                .to_owned()
        })
    }
}

/// Whether the settings say which of the CA's certificates are members'.
pub(super) fn names_members(peer: &PortTls) -> bool {
    peer.uri_prefix.is_some() || !peer.allowed_cns.is_empty() || !peer.allowed_hostnames.is_empty()
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        !self.settings.cert_optional
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.chains.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let leaf = Certificate::parse(der).ok_or(CertificateError::BadEncoding)?;
        let reject = |error: CertificateError, why: Option<String>| {
            let why = why.unwrap_or_else(|| quorate_tls::certificate_defect(&error));
            self.rejection
                .get_or_init(|| format!("the certificate '{}' {why}", leaf.subject));
            Err(error.into())
        };
        let verified = match self.chains.verify_client_cert(der, intermediates, now) {
            Err(Error::InvalidCertificate(error)) => return reject(error, None),
            verified => verified?,
        };
        let chain = std::iter::once(&der[..]).chain(intermediates.iter().map(|der| &der[..]));
        if self
            .revocations
            .as_ref()
            .is_some_and(|list| list.revokes(chain))
        {
            return reject(CertificateError::Revoked, None);
        }
        match self.objection(der, &leaf) {
            None => Ok(verified),
            why => reject(CertificateError::ApplicationVerificationFailure, why),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}
