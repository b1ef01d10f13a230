//! Recognizes the legacy forms. The fallback validates no path without one.

use std::collections::BTreeSet;

use rustls::pki_types::ServerName;
use webpki::Error;

use super::names::{self, Name};
use super::reader::{Reader, SEQUENCE};
use super::{Certificate, Chain, algorithms, standard};
use crate::legacy::Form;
use crate::signature::Algorithm;

/// A leaf, webpki's six intermediate CAs, and a root.
const MAX_PATH: usize = 8;

/// Whether webpki has found a bad signature or date, or a distrusted CA, on the only path.
///
/// It returns one error for all paths. So with a pinned leaf, or two CAs of one name as during a rotation, the error
/// says nothing about another path that has a legacy form.
pub(super) fn is_final(cause: &Error, chain: &Chain<'_>) -> bool {
    let is_copy_of_root = |ca: &Certificate<'_>| {
        ca.subject == ca.issuer && chain.roots.iter().any(|root| root.der == ca.der)
    };
    let others = chain.others.iter().filter(|ca| !is_copy_of_root(ca));
    let mut names = BTreeSet::new();
    let has_one_path = others
        .chain(&chain.roots)
        .all(|ca| names.insert(ca.subject));
    let is_bad = matches!(
        cause,
        Error::InvalidSignatureForPublicKey
            | Error::CertExpired { .. }
            | Error::CertNotValidYet { .. }
            | Error::InvalidCertValidity
            | Error::CertDistrusted
    );
    is_bad && has_one_path && !chain.is_pinned()
}

/// The first form that keeps webpki from judging a path, which begins with the leaf and ends with a trusted certificate.
pub(super) fn of_path(path: &[&Certificate<'_>], cause: &Error, chain: &Chain<'_>) -> Option<Form> {
    let (root, presented) = path.split_last()?;
    if presented.is_empty() {
        return Some(Form::PinnedLeaf);
    }
    for (depth, one) in presented.iter().enumerate() {
        return Some(match standard::objection(one, chain.usage, chain.now) {
            Some(Error::UnsupportedCertVersion) if depth == 0 => Form::Version1,
            Some(Error::CaUsedAsEndEntity) if depth == 0 => Form::CaAsLeaf,
            Some(Error::UnsupportedCriticalExtension) if !one.extensions.has_unknown_critical => {
                Form::CriticalPolicy
            }
            Some(error) if is_about_encoding(&error) => Form::LooseEncoding,
            _ => continue,
        });
    }
    if (1..path.len()).any(|depth| has_unsupported_constraint(path[depth], &path[..depth])) {
        return Some(Form::NameConstraint);
    }
    // webpki takes a repeated name and key for a loop, whatever the alternative names are.
    let entities: BTreeSet<_> = presented
        .iter()
        .map(|one| (one.subject, one.key_info))
        .collect();
    if path.len() > MAX_PATH
        || entities.len() < presented.len()
        || *cause == Error::MaximumNameConstraintComparisonsExceeded
    {
        return Some(Form::ComplexChain);
    }
    let is_loose = webpki::anchor_from_trusted_cert(&root.der.into()).is_err()
        || path
            .windows(2)
            .any(|pair| has_loose_algorithm(pair[0], pair[1]))
        || presented.iter().any(|one| one.extensions.is_loose)
        || (1..path.len()).any(|depth| has_loose_names(path[depth], &path[..depth]));
    is_loose.then_some(Form::LooseEncoding)
}

/// The form of a leaf that has `host` in a name which webpki skips or cannot read.
pub(super) fn of_host(
    leaf: &Certificate<'_>,
    host: &ServerName<'_>,
    cause: &Error,
) -> Option<Form> {
    let text = host.to_str();
    if !matches!(cause, Error::CertNotValidForName(_)) {
        return leaf.is_for_host(&text).then_some(Form::LooseEncoding);
    }
    let is_legacy = |name: &Name<'_>| match (*name, host) {
        // A wildcard above a single label, or an absolute name.
        (Name::Dns(own), ServerName::DnsName(_)) => {
            let is_short = own
                .strip_prefix("*.")
                .is_some_and(|rest| !rest.contains('.'));
            (is_short || own.ends_with('.')) && names::matches_host(own, &text)
        }
        // The bytes differ, so one of the two is IPv4-mapped.
        (Name::Ip(own), ServerName::IpAddress(address)) => {
            names::address(own) == Some(std::net::IpAddr::from(*address).to_canonical())
        }
        _ => false,
    };
    leaf.extensions
        .names
        .iter()
        .any(is_legacy)
        .then_some(Form::HostName)
}

fn is_about_encoding(error: &Error) -> bool {
    matches!(
        error,
        Error::BadDer | Error::BadDerTime | Error::TrailingData(_)
    )
}

/// webpki compares only DNS names and IP addresses, and rejects a constrained name of any other kind.
fn has_unsupported_constraint(ca: &Certificate<'_>, below: &[&Certificate<'_>]) -> bool {
    ca.extensions
        .constraints
        .as_ref()
        .is_some_and(|constraints| {
            let own = below.iter().flat_map(|one| one.extensions.general_names());
            let mut kinds = own.map(|(tag, _)| tag).chain([names::DIRECTORY]);
            kinds.any(|tag| {
                ![names::DNS, names::IP].contains(&tag) && constraints.kinds.contains(&tag)
            })
        })
}

/// Whether webpki cannot read a CA's name constraints, or a name that it would compare with them.
fn has_loose_names(ca: &Certificate<'_>, below: &[&Certificate<'_>]) -> bool {
    let Some(constraints) = &ca.extensions.constraints else {
        return false;
    };
    let mut own = below.iter().flat_map(|one| one.extensions.general_names());
    constraints.is_loose
        || own.any(|(tag, name)| match (tag, name.strip_prefix(b"*.")) {
            (names::DNS, _) if !constraints.kinds.contains(&tag) => false,
            (names::DNS, Some(rest)) if rest.contains(&b'.') => names::is_loose(tag, rest),
            _ => names::is_loose(tag, name),
        })
}

/// Whether a supported signature or key is identified by other bytes than those that webpki compares.
fn has_loose_algorithm(child: &Certificate<'_>, ca: &Certificate<'_>) -> bool {
    let known = algorithms::all(&[]);
    let key = Reader(ca.key_info).enter(SEQUENCE).and_then(|mut info| {
        let id = info.read(SEQUENCE);
        info.bits()?;
        id.filter(|_| info.0.is_empty())
    });
    let is_exact = known
        .iter()
        .any(|one| *one.signature_alg_id() == *child.algorithm.0)
        && known
            .iter()
            .any(|one| Some(&*one.public_key_alg_id()) == key);
    !is_exact && Algorithm::parse(child.algorithm).is_some() && ca.key.check().is_ok()
}
