//! Reads the fields of a certificate, and makes the key, the signing request and the PEM text of a credential.

use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_types::{Error, ErrorCode};
use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256, SubjectPublicKeyInfo};
use x509_parser::prelude::{FromDer as _, GeneralName, X509Certificate, X509CertificationRequest};

use super::{invalid, serial, sha256};

/// The fields of a certificate.
#[derive(Clone, Debug)]
pub struct Fields {
    /// Big-endian, without leading zeros.
    pub serial: Vec<u8>,
    pub common_name: String,
    pub uri: String,
    /// DNS names and IP addresses, sorted.
    pub(crate) hosts: Vec<String>,
    /// Unix time in seconds.
    pub expires: i64,
    /// SHA-256 of the public key, which outlasts a renewal of the certificate.
    pub pin: Vec<u8>,
    pub is_ca: bool,
}

impl Fields {
    pub fn of(der: &[u8]) -> Result<Self, Error> {
        let certificate = parse(der)?;
        let names = certificate.subject_alternative_name().ok().flatten();
        let (mut hosts, mut uri) = (Vec::new(), String::new());
        for name in names.iter().flat_map(|names| &names.value.general_names) {
            match name {
                GeneralName::DNSName(name) => hosts.push((*name).to_owned()),
                GeneralName::IPAddress(bytes) => hosts.extend(ip(bytes).map(|ip| ip.to_string())),
                GeneralName::URI(text) => uri = (*text).to_owned(),
                _ => {}
            }
        }
        hosts.sort_unstable();
        let common_name = certificate.subject().iter_common_name().next();
        let common_name = common_name.and_then(|name| name.as_str().ok());
        Ok(Self {
            serial: serial::trim(certificate.raw_serial()).to_vec(),
            common_name: common_name.unwrap_or_default().to_owned(),
            uri,
            hosts,
            expires: certificate.validity().not_after.timestamp(),
            pin: sha256(certificate.public_key().raw),
            is_ca: certificate.is_ca(),
        })
    }
}

fn parse(der: &[u8]) -> Result<X509Certificate<'_>, Error> {
    let parsed = X509Certificate::from_der(der).map(|(_, certificate)| certificate);
    parsed.map_err(|error| invalid(format!("invalid certificate: {error}")))
}

fn ip(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from))
        .ok()
}

/// Whether `ca` is the issuer of `certificate`, by name and by signature.
pub(super) fn is_signed_by(certificate: &[u8], ca: &[u8]) -> bool {
    let (Ok(certificate), Ok(ca)) = (parse(certificate), parse(ca)) else {
        return false;
    };
    certificate.issuer().as_raw() == ca.subject().as_raw()
        && certificate.verify_signature(Some(ca.public_key())).is_ok()
}

pub fn new_key() -> Result<KeyPair, Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(cannot_sign)
}

/// A certificate signing request (CSR) that only proves possession of the key.
pub fn signing_request(key: &KeyPair) -> Result<Vec<u8>, Error> {
    let request = CertificateParams::default().serialize_request(key);
    Ok(request.map_err(cannot_sign)?.der().to_vec())
}

/// The public key of a signing request whose signature is valid. Everything else in it is ignored.
pub fn requested_key(csr: &[u8]) -> Result<SubjectPublicKeyInfo, Error> {
    let request = X509CertificationRequest::from_der(csr).ok();
    let request = request.filter(|(_, request)| request.verify_signature().is_ok());
    let key = request.and_then(|(_, request)| {
        SubjectPublicKeyInfo::from_der(request.certification_request_info.subject_pki.raw).ok()
    });
    key.ok_or_else(|| {
        invalid(
            "invalid certificate signing request; send PKCS#10 in DER, signed with an ECDSA, Ed25519 or RSA key",
        )
    })
}

pub(super) fn cannot_sign(error: rcgen::Error) -> Error {
    let message = format!("cannot create a certificate: {error}");
    Error::new(ErrorCode::Internal, message)
}

/// Certificates as PEM text.
pub fn pem<C: AsRef<[u8]>>(certificates: impl IntoIterator<Item = C>) -> String {
    let block = |der: C| {
        let lines = der.as_ref().chunks(48);
        let lines: String = lines.map(|line| STANDARD.encode(line) + "\n").collect();
        format!("-----BEGIN CERTIFICATE-----\n{lines}-----END CERTIFICATE-----\n")
    };
    certificates.into_iter().map(block).collect()
}

/// The text of a credentials file: a key, its certificate, and the trusted CAs.
pub fn credentials(key: &KeyPair, certificate: &[u8], trusted: &[Vec<u8>]) -> String {
    key.serialize_pem() + &pem([certificate]) + &pem(trusted)
}
