//! The holders of certificates, and the names and usages that each one's certificate has.
//!
//! | Holder | SPIFFE ID | Common name | Host names | Usage |
//! |---|---|---|---|---|
//! | member | `/member/ID` | none, so it is no user | its own | server and client |
//! | service | `/ns/NAMESPACE/service/NAME` | its user | one under `service.quorate.internal` | server and client |
//! | edge node | `/edge/TOKEN_ID` | `quorate-edge` | its own | server and client |
//! | user | `/user/NAME` | the user | none | client |
//!
//! A request supplies none of these fields but an edge node's host names, so no holder can pass for one of another kind.

use std::net::IpAddr;

use quorate_policy::{spiffe_id, spiffe_segment};
use quorate_types::ServiceKey;
use rcgen::{
    CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, KeyUsagePurpose,
    SanType,
};

use super::{hex, sha256};

/// The peer port accepts only certificates whose SPIFFE ID starts with this.
pub const MEMBER_URI_PREFIX: &str = "spiffe://quorate/member/";
/// The prefix of an edge node's SPIFFE ID, followed by the ID of its join token.
pub const EDGE_URI_PREFIX: &str = "spiffe://quorate/edge/";
/// A host name in every member's certificate, for clients that connect through an address that the member does not
/// know.
const MEMBER_HOST: &str = "member.quorate.internal";

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Holder {
    /// With the host names and IP addresses at which it is reached.
    Member(Vec<String>),
    Service(ServiceKey, User),
    User(User),
    Edge {
        user: User,
        token_id: String,
        hosts: Vec<String>,
    },
}

/// The user that a certificate authenticates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    pub name: String,
    /// The auth revision that created it, which a later user of the same name does not share. 0 matches any.
    pub created: u64,
}

impl Holder {
    /// Root, which cannot be deleted, and whose certificates are issued without access to the cluster.
    pub fn root() -> Self {
        Self::User(User {
            name: quorate_auth::ROOT.to_owned(),
            created: 0,
        })
    }

    pub(crate) fn user(&self) -> Option<&User> {
        match self {
            Self::Member(_) => None,
            Self::Service(_, user) | Self::User(user) | Self::Edge { user, .. } => Some(user),
        }
    }

    /// The SPIFFE ID of the certificate with this serial number.
    fn uri(&self, serial: &[u8]) -> String {
        match self {
            Self::Member(_) => format!("{MEMBER_URI_PREFIX}{}", hex(serial)),
            Self::Service(key, _) => spiffe_id(key),
            Self::Edge { token_id, .. } => format!("{EDGE_URI_PREFIX}{token_id}"),
            Self::User(user) => format!("spiffe://quorate/user/{}", spiffe_segment(&user.name)),
        }
    }

    /// The DNS names and IP addresses, sorted and in their canonical spelling.
    pub(super) fn hosts(&self) -> Vec<String> {
        let mut hosts = match self {
            Self::Member(hosts) => {
                let hosts = hosts.iter().map(String::as_str).chain([MEMBER_HOST]);
                hosts.filter_map(canonical_host).collect()
            }
            // Always one: without any, OpenSSL would take the common name for a host name.
            Self::Service(key, _) => {
                let (namespace, name) = (label(key.namespace()), label(key.name()));
                vec![format!("{name}.{namespace}.service.quorate.internal")]
            }
            Self::User(_) => Vec::new(),
            Self::Edge { hosts, .. } => {
                let hosts = hosts.iter().map(String::as_str).chain(["localhost"]);
                hosts.filter_map(canonical_host).collect()
            }
        };
        hosts.sort_unstable();
        hosts.dedup();
        hosts
    }

    /// Everything of the certificate but its validity.
    pub(super) fn params(&self, serial: &[u8]) -> Result<CertificateParams, rcgen::Error> {
        let mut params = CertificateParams::new(self.hosts())?;
        let uri = SanType::URI(self.uri(serial).try_into()?);
        params.subject_alt_names.push(uri);
        params.serial_number = Some(serial.to_vec().into());
        params.distinguished_name = DistinguishedName::new();
        match self.user() {
            Some(user) => params
                .distinguished_name
                .push(DnType::CommonName, &user.name),
            None => params
                .distinguished_name
                .push(DnType::OrganizationName, "Quorate member"),
        }
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.insert_extended_key_usage(ExtendedKeyUsagePurpose::ClientAuth);
        if !matches!(self, Self::User(_)) {
            params.insert_extended_key_usage(ExtendedKeyUsagePurpose::ServerAuth);
        }
        Ok(params)
    }
}

/// Whether a certificate can hold this as an IP address or a DNS name.
pub fn is_host_name(host: &str) -> bool {
    canonical_host(host).is_some()
}

/// The spelling that a certificate has; `None` if it can hold no such name.
pub fn canonical_host(host: &str) -> Option<String> {
    if let Ok(ip) = host.trim_matches(['[', ']']).parse::<IpAddr>() {
        return Some(ip.to_canonical().to_string());
    }
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    let name = host.strip_prefix("*.").unwrap_or(&host);
    rustls::pki_types::DnsName::try_from(name).ok()?;
    Some(host)
}

/// A name as one DNS label. DNS ignores case, so a name that is not a plain lower-case label is replaced by its hash.
fn label(name: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    let fits = name.len() <= 63 && name.bytes().all(is_plain) && !name.ends_with('-');
    if fits && !name.starts_with("q--") {
        return name.to_owned();
    }
    format!("q--{}", hex(&sha256(name.as_bytes())[..20]))
}
