//! X.509 certificates, and which chains of them are valid.
//!
//! The rules are those of Go's `crypto/x509`, and so etcd's; `make interop-x509` compares the two.
//! `docs/internals/certificates.md` says why no library does this.
//!
//! - `reader`: DER; this file and `extensions`: the fields of a certificate;
//! - `path`: finds and checks a path to a trusted CA, with the rules in `names`, `uri` and `policies`.

mod extensions;
mod names;
mod path;
mod policies;
pub(crate) mod reader;
mod uri;

use std::net::IpAddr;

use self::extensions::Extensions;
use self::names::Name;
pub use self::path::Roots;
use self::reader::{CONSTRUCTED, INTEGER, PRIMITIVE, Reader, SEQUENCE, SET};
use crate::signature::{Curve, PublicKey, UNSUPPORTED_KEY};

const COMMON_NAME: &[u8] = &[0x55, 4, 3];

/// The fields of a certificate of any version. Nothing in it has been verified.
pub struct Certificate<'a> {
    /// The subject's name in DER.
    pub subject: &'a [u8],
    /// The issuer's name in DER.
    pub issuer: &'a [u8],
    /// Big-endian, without leading zeros.
    pub serial: &'a [u8],
    /// Unix seconds.
    pub not_before: u64,
    /// Unix seconds; it is still valid in this one.
    pub not_after: u64,
    /// The last one in the subject; empty if there is none.
    pub common_name: String,
    pub(crate) key: PublicKey<'a>,
    der: &'a [u8],
    signed: &'a [u8],
    algorithm: Reader<'a>,
    signature: &'a [u8],
    key_info: &'a [u8],
    is_version_3: bool,
    extensions: Extensions<'a>,
    /// Why it must not even be sent along with a chain: a predicate, and the fix. It does not spoil the other
    /// certificates of a CA file.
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
        algorithm.algorithm()?;

        let mut fields = Reader(signed).enter(SEQUENCE)?;
        let version = match fields.optional(CONSTRUCTED)? {
            Some(&[INTEGER, 1, version]) => version,
            Some(_) => return None,
            None => 0,
        };
        let serial = fields.read(INTEGER)?;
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
            false => Some(Extensions::default()),
        };
        if version > 2 || signed_algorithm != algorithm.0 || !input.0.is_empty() {
            return None;
        }

        let name = common_name(issuer).and(common_name(subject));
        let key = PublicKey::parse(key_info);
        let flaw = match &extensions {
            None => Some("has a malformed or repeated extension; issue it again"),
            _ if name.is_none() => Some("has a malformed subject or issuer; issue it again"),
            _ if reader::unsigned(serial).is_none() => {
                Some("has a negative serial number; issue it again")
            }
            _ if key.is_none() => Some(UNSUPPORTED_KEY),
            _ => None,
        };
        Some(Self {
            subject,
            issuer,
            serial: reader::unsigned(serial).unwrap_or(serial),
            not_before: validity.time()?,
            not_after: validity.time()?,
            common_name: name.unwrap_or_default(),
            key: key.unwrap_or(PublicKey::Unsupported),
            der,
            signed,
            algorithm,
            signature: if is_whole { signature } else { &[] },
            key_info,
            is_version_3,
            extensions: extensions.unwrap_or_default(),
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

/// `None` if any attribute of the name is malformed.
fn common_name(name: &[u8]) -> Option<String> {
    let sets = Reader(name).enter(SEQUENCE)?.all(|sets| {
        sets.enter(SET)?.all(|set| {
            let mut attribute = set.enter(SEQUENCE)?;
            Some((attribute.oid()?, attribute.text()?))
        })
    })?;
    let mut attributes = sets.into_iter().flatten();
    let last = attributes.rfind(|(kind, _)| *kind == COMMON_NAME);
    Some(last.map(|(_, text)| text).unwrap_or_default())
}
