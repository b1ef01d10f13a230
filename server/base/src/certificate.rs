//! The fields of a certificate that the server looks at.

use std::net::IpAddr;

use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer;

#[derive(Debug)]
pub struct Certificate {
    pub subject: String,
    /// As in Go, the last one counts. Empty if there is none.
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
    /// As text, because a list may encode the name differently.
    pub issuer: String,
    /// Big-endian, without leading zeros.
    pub serial: Vec<u8>,
}

impl Certificate {
    pub fn parse(der: &[u8]) -> Option<Self> {
        let (_, parsed) = X509Certificate::from_der(der).ok()?;
        let common_name = parsed.subject().iter_common_name().last();
        let common_name = common_name.and_then(|name| name.as_str().ok());
        let (mut dns_names, mut addresses) = (Vec::new(), Vec::new());
        let names = parsed.subject_alternative_name().ok()?;
        for name in names.iter().flat_map(|names| &names.value.general_names) {
            match *name {
                GeneralName::DNSName(name) => dns_names.push(name.to_ascii_lowercase()),
                GeneralName::IPAddress(bytes) => {
                    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
                    let address = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
                    addresses.push(address.ok()?.to_canonical());
                }
                _ => {}
            }
        }
        Some(Self {
            subject: parsed.subject().to_string(),
            common_name: common_name.unwrap_or_default().to_owned(),
            id: CertificateId {
                issuer: parsed.issuer().to_string(),
                serial: parsed.serial.to_bytes_be(),
            },
            dns_names,
            addresses,
            not_before: parsed.validity().not_before.timestamp(),
            not_after: parsed.validity().not_after.timestamp(),
        })
    }

    /// Its host names and addresses, for a message.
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
