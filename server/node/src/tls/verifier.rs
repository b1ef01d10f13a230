//! Decides during a handshake whether a certificate may use a port: its chain, the revocation list, and its names.

use std::sync::{Arc, OnceLock};

use quorate_proto::v1::CertificateProof;
use quorate_server_base::certificate::Certificate;
use quorate_server_base::revocation::Revocations;
use quorate_server_config::PortTls;
use quorate_tls::legacy::Verified;
use quorate_tls::{Roots, ServerCheck, Usage, has_uri_prefix, signature_schemes, verify_handshake};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, ProtocolVersion,
    SignatureScheme,
};

use super::challenge::Binding;
use super::{Side, transcript};

/// The verifier of one handshake.
#[derive(Debug)]
pub(super) struct Verifier {
    pub(super) roots: Arc<Roots>,
    pub(super) side: Side,
    pub(super) settings: Arc<PortTls>,
    pub(super) revocations: Option<Arc<Revocations>>,
    /// Why the certificate was rejected, for the log. The other side gets only an alert.
    pub(super) rejection: OnceLock<String>,
    pub(super) verified: OnceLock<Verified>,
    /// The client's signed handshake message, without its chain; set only with a `binding`.
    pub(super) signed: OnceLock<CertificateProof>,
    pub(super) binding: Option<Arc<Binding>>,
    /// The names of the CAs and of the challenge, if there is one.
    pub(super) hints: Option<Vec<DistinguishedName>>,
}

impl Verifier {
    /// Has the client sign a challenge, and keeps the proof.
    pub(super) fn bind(&mut self, binding: Binding) {
        let cas = self.roots.subjects();
        self.hints = binding.name().map(|name| [cas, &[name]].concat());
        self.binding = Some(Arc::new(binding));
    }
    fn verify_signed(
        &self,
        version: ProtocolVersion,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if let Some(binding) = &self.binding {
            let is_tls13 = version == ProtocolVersion::TLSv1_3;
            self.signed.get_or_init(|| CertificateProof {
                chain: Vec::new(),
                is_tls13,
                scheme: u16::from(signature.scheme).into(),
                message: message.to_vec(),
                signature: signature.signature().to_vec(),
                transcript: if is_tls13 {
                    transcript::take()
                } else {
                    Vec::new()
                },
                challenge: Some(binding.challenge.clone()),
            });
        }
        let valid = verify_handshake(version, message, certificate, signature)?;
        if let Some(verified) = self.verified.get() {
            verified.record(certificate);
        }
        Ok(valid)
    }

    /// The reason to reject a verified certificate for its names, and the fix. The text continues "the certificate".
    fn objection(
        &self,
        der: &CertificateDer<'_>,
        leaf: &quorate_tls::Certificate<'_>,
    ) -> Option<String> {
        let settings = &self.settings;
        if let Some(prefix) = &settings.uri_prefix
            && !has_uri_prefix(der, prefix)
        {
            return Some("is not a member's; clients must use the client port".to_owned());
        }
        if let Some(why) = unlisted(self.side, settings, leaf) {
            return Some(why);
        }
        // A member dials with the certificate that it serves with. One that cannot serve is a client's.
        let must_serve =
            self.side == Side::Peer && !names_members(settings) && settings.dial_cert.is_none();
        let has_host = leaf.dns_names().next().is_some() || leaf.addresses().next().is_some();
        (must_serve && !(has_host && Usage::Server.defect(der).is_none())).then(|| {
            "is taken for a client's, because it lacks serverAuth or a host name; if it is a member's, list it in \
             --peer-cert-allowed-cn"
                .to_owned()
        })
    }
}

/// Why a port's list of allowed names excludes a certificate, as a predicate.
fn unlisted(side: Side, settings: &PortTls, leaf: &quorate_tls::Certificate<'_>) -> Option<String> {
    let side = side.name();
    let names = &settings.allowed_cns;
    let hosts = &settings.allowed_hostnames;
    if !names.is_empty() && !names.contains(&leaf.common_name) {
        return Some(format!(
            "has a common name that is not in --{side}-cert-allowed-cn"
        ));
    }
    (!hosts.is_empty() && !hosts.iter().any(|host| leaf.is_for_host(host))).then(|| {
        format!(
            "is for {}, which is not in --{side}-cert-allowed-hostname",
            Certificate::of(leaf).hosts()
        )
    })
}

/// Applies the peer port's list of allowed names to the members that this one dials, as etcd does.
#[derive(Debug)]
pub(super) struct ListedMembers(pub(super) Arc<PortTls>);

impl ServerCheck for ListedMembers {
    fn objection(&self, leaf: &quorate_tls::Certificate<'_>) -> Option<String> {
        unlisted(Side::Peer, &self.0, leaf)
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
        self.hints.as_deref().unwrap_or(self.roots.subjects())
    }

    fn verify_client_cert(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let leaf = quorate_tls::Certificate::parse(der).ok_or(CertificateError::BadEncoding)?;
        let reject = |error: CertificateError, why: Option<String>| {
            let why = why.unwrap_or_else(|| quorate_tls::certificate_defect(&error));
            self.rejection.get_or_init(|| {
                format!("the certificate '{}' {why}", Certificate::of(&leaf).subject)
            });
            Err(error.into())
        };
        match self
            .roots
            .verify(&leaf, intermediates, Usage::Client, None, now)
        {
            Ok(verified) => self.verified.get_or_init(|| verified),
            Err(error) => return reject(error, None),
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
            None => Ok(ClientCertVerified::assertion()),
            why => reject(CertificateError::ApplicationVerificationFailure, why),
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
