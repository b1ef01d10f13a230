//! X.509 certificates, and which chains of them are valid.
//!
//! webpki verifies chains. `docs/internals/certificates.md` says when the fallback does.
//!
//! - `reader`: DER; this file, `extensions` and `directory`: the fields of a certificate;
//! - `roots`: the entry point;
//! - `standard`: webpki, with more `algorithms`, and further `checks` such as `policies`;
//! - `forms`: which paths reach the `fallback`, whose name constraints are in `names` and `uri`.

mod algorithms;
mod checks;
mod directory;
mod extensions;
mod fallback;
mod forms;
mod names;
mod policies;
pub(crate) mod reader;
mod roots;
mod standard;
#[cfg(test)]
mod tests;
mod uri;

use std::net::IpAddr;

use rustls::pki_types::{CertificateDer, UnixTime};

use self::extensions::Extensions;
use self::names::Name;
use self::reader::{CONSTRUCTED, INTEGER, PRIMITIVE, Reader, SEQUENCE};
pub use self::roots::{CLUSTER_CA_PREFIX, Roots};
use crate::Usage;
use crate::signature::{Curve, PublicKey, UNSUPPORTED_KEY};

/// The issuers that a search for a path may try.
const MAX_CANDIDATES: usize = 1_000;

/// The input of one verification.
struct Chain<'a> {
    leaf: &'a Certificate<'a>,
    /// The certificates that came with the leaf.
    sent: &'a [CertificateDer<'a>],
    /// The certificates in `sent` that can be parsed.
    others: Vec<Certificate<'a>>,
    roots: Vec<Certificate<'a>>,
    usage: Usage,
    now: UnixTime,
}

impl Chain<'_> {
    fn is_pinned(&self) -> bool {
        self.roots.iter().any(|root| root.der == self.leaf.der)
    }
}

/// The fields of a certificate of any version. Nothing in it has been verified.
pub struct Certificate<'a> {
    /// The subject's name in DER.
    pub subject: &'a [u8],
    /// The issuer's name in DER.
    pub issuer: &'a [u8],
    /// The serial number, big-endian and without leading zeros.
    pub serial: &'a [u8],
    /// The start of the validity period, in Unix seconds.
    pub not_before: u64,
    /// The inclusive end of the validity period, in Unix seconds.
    pub not_after: u64,
    /// The last common name in the subject; empty if there is none.
    pub common_name: String,
    pub(crate) key: PublicKey<'a>,
    der: &'a [u8],
    signed: &'a [u8],
    algorithm: Reader<'a>,
    signature: &'a [u8],
    key_info: &'a [u8],
    is_version_3: bool,
    extensions: Extensions<'a>,
    /// Why the fallback rejects any chain that is sent with it: a predicate, and the fix.
    flaw: Option<&'static str>,
}

impl<'a> Certificate<'a> {
    /// `None` unless this is exactly one certificate in DER.
    #[must_use]
    pub fn parse(der: &'a [u8]) -> Option<Self> {
        let mut input = Reader(der);
        let mut outer = input.enter(SEQUENCE)?;
        let signed = outer.whole(SEQUENCE)?;
        let (algorithm, (signature, is_whole)) = (outer.enter(SEQUENCE)?, outer.bits()?);

        let mut fields = Reader(signed).enter(SEQUENCE)?;
        let version = match fields.optional(CONSTRUCTED)? {
            Some(&[INTEGER, 1, version]) => version,
            Some(_) => return None,
            None => 0,
        };
        let serial = fields.read(INTEGER)?;
        // Revocation lists are matched by this, also if it is negative or padded.
        let mut digits = serial;
        while let [0, _, ..] = digits {
            digits = &digits[1..];
        }
        let signed_algorithm = fields.read(SEQUENCE)?;
        let issuer = fields.whole(SEQUENCE)?;
        let mut validity = fields.enter(SEQUENCE)?;
        let subject = fields.whole(SEQUENCE)?;
        let key_info = fields.whole(SEQUENCE)?;
        if version > 0 {
            // The unique identifiers.
            fields.optional(PRIMITIVE + 1)?;
            fields.optional(PRIMITIVE + 2)?;
        }
        let is_version_3 = version == 2;
        let extensions = match is_version_3 && fields.is_at(CONSTRUCTED + 3) {
            true => Extensions::parse(fields.read(CONSTRUCTED + 3)?),
            false => Extensions::default(),
        };
        if version > 2 || signed_algorithm != algorithm.0 || !input.0.is_empty() {
            return None;
        }

        let name = directory::parse(issuer).and(directory::parse(subject));
        let key = PublicKey::parse(key_info);
        let flaw = match key {
            _ if extensions.is_malformed => {
                Some("has a malformed or repeated extension; issue it again")
            }
            _ if name.is_none() => Some("has a malformed subject or issuer; issue it again"),
            _ if reader::unsigned(serial).is_none() => {
                Some("has a negative serial number; issue it again")
            }
            _ if algorithm.algorithm().is_none() => Some(checks::UNSUPPORTED_ALGORITHM),
            None => Some(UNSUPPORTED_KEY),
            _ => None,
        };
        Some(Self {
            subject,
            issuer,
            serial: digits,
            not_before: validity.time()?,
            not_after: validity.time()?,
            common_name: directory::common_name(subject).unwrap_or_default(),
            key: key.unwrap_or(PublicKey::Unsupported),
            der,
            signed,
            algorithm,
            signature: if is_whole { signature } else { &[] },
            key_info,
            is_version_3,
            extensions,
            flaw,
        })
    }

    /// The DNS names among its alternative names.
    pub fn dns_names(&self) -> impl Iterator<Item = &'a str> {
        self.extensions.names.iter().filter_map(|name| match *name {
            Name::Dns(name) => Some(name),
            _ => None,
        })
    }

    /// The IP addresses among its alternative names, with IPv4 in its own form.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.extensions.names.iter().filter_map(|name| match *name {
            Name::Ip(bytes) => names::address(bytes),
            _ => None,
        })
    }

    pub(crate) fn uris(&self) -> impl Iterator<Item = &'a str> {
        self.extensions.names.iter().filter_map(|name| match *name {
            Name::Uri(uri) => Some(uri),
            _ => None,
        })
    }

    /// All its alternative names, for a message.
    pub(crate) fn names(&self) -> Vec<String> {
        let names = self.extensions.names.iter();
        names.map(ToString::to_string).collect()
    }

    /// Whether an alternative name matches this DNS name or IP address. The common name does not count.
    #[must_use]
    pub fn is_for_host(&self, host: &str) -> bool {
        let literal = host
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'));
        match literal.unwrap_or(host).parse::<IpAddr>() {
            Ok(address) => self.addresses().any(|own| own == address.to_canonical()),
            Err(_) => self.dns_names().any(|own| names::matches_host(own, host)),
        }
    }

    /// Whether a signature with its key takes milliseconds.
    #[must_use]
    pub fn has_slow_key(&self) -> bool {
        matches!(
            self.key,
            PublicKey::Rsa { .. } | PublicKey::Ecdsa(Curve::P521, _)
        )
    }

    /// Whether it has CA:TRUE.
    pub(crate) fn is_ca(&self) -> bool {
        self.extensions.is_ca
    }
}
