//! The fields of a certificate that the server looks at.

use std::net::IpAddr;

use x509_parser::prelude::FromDer;
use x509_parser::x509::X509Name;

#[derive(Debug)]
pub struct Certificate {
    pub subject: String,
    /// The subject's common name, or empty. If there are several, the last one is used, as in Go.
    pub common_name: String,
    pub id: CertificateId,
    pub dns_names: Vec<String>,
    pub addresses: Vec<IpAddr>,
    /// Unix seconds.
    pub not_before: i64,
    pub not_after: i64,
}

/// How a revocation list names a certificate.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CertificateId {
    /// The issuer's name as text, because a revocation list may encode the name differently.
    pub issuer: String,
    /// Big-endian, without leading zeros.
    pub serial: Vec<u8>,
}

impl Certificate {
    pub fn parse(der: &[u8]) -> Option<Self> {
        quorate_tls::Certificate::parse(der).map(|parsed| Self::of(&parsed))
    }

    pub fn of(parsed: &quorate_tls::Certificate<'_>) -> Self {
        let text = |name| X509Name::from_der(name).map(|(_, name)| name.to_string());
        Self {
            subject: text(parsed.subject).unwrap_or_default(),
            common_name: parsed.common_name.clone(),
            id: CertificateId {
                issuer: text(parsed.issuer).unwrap_or_default(),
                serial: parsed.serial.to_vec(),
            },
            dns_names: parsed.dns_names().map(str::to_ascii_lowercase).collect(),
            addresses: parsed.addresses().collect(),
            not_before: parsed.not_before.cast_signed(),
            not_after: parsed.not_after.cast_signed(),
        }
    }

    /// The certificate's host names and IP addresses, formatted for a message.
    pub fn hosts(&self) -> String {
        let addresses = self.addresses.iter().map(ToString::to_string);
        let all: Vec<String> = self.dns_names.iter().cloned().chain(addresses).collect();
        if all.is_empty() {
            "no host".to_owned()
        } else {
            all.join(", ")
        }
    }
}
