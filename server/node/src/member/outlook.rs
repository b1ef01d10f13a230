//! Collects the credentials that expire and the obstacles to a restart, from a member's files, catalog and edge nodes.
//! `quorate_alert::outlook` judges them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_alert::outlook::{NOTICE, is_due, of_file};
use quorate_proto::v1::{
    EdgeOutlook, Expiry, ExpiryKind, IssuedCertificate, MemberReport, RestartProblem,
};
use quorate_server_base::authority::records::{self, Revocations};
use quorate_server_base::authority::{self, EDGE_URI_PREFIX, hex, serial};
use quorate_server_base::certificate::Certificate;
use quorate_server_base::printable::printable;
use quorate_server_catalog::links;
use quorate_store::Catalog;

use super::Member;
use crate::tls::deciding;

/// Maximum number of items of each kind in one report.
const MAX_LISTED: usize = 20;
/// Maximum number of certificates, and separately of problems, kept for one edge node.
const MAX_PER_EDGE: usize = 8;
const MAX_TEXT: usize = 400;

/// The edge nodes that are connected to this member.
#[derive(Default)]
pub struct EdgeOutlooks(Mutex<Vec<Weak<Edge>>>);

/// Lists an edge node until it is dropped.
pub struct AttachedOutlook(Arc<Edge>);

struct Edge {
    name: String,
    /// The URI of the edge node's join token, or its user, or its address.
    credential: String,
    expiries: Mutex<Vec<Expiry>>,
    problems: Mutex<Vec<RestartProblem>>,
}

impl EdgeOutlooks {
    pub fn attach(&self, name: &str, credential: &str) -> AttachedOutlook {
        let edge = Arc::new(Edge {
            name: name.to_owned(),
            credential: credential.to_owned(),
            expiries: Mutex::default(),
            problems: Mutex::default(),
        });
        let mut all = self.0.lock();
        all.retain(|one| one.strong_count() > 0);
        all.push(Arc::downgrade(&edge));
        AttachedOutlook(edge)
    }
}

impl AttachedOutlook {
    /// Takes what the edge node says, within bounds.
    pub fn set(&self, outlook: EdgeOutlook) {
        let holder = format!("edge node {}", self.0.name);
        let files = outlook.certificates.iter().take(MAX_PER_EDGE);
        // A certificate without a file lasts no longer than its join token, which has its own finding.
        let expiries = files
            .clone()
            .filter(|file| !file.path.is_empty())
            .map(|file| {
                let mut expiry = of_file(&holder, file);
                expiry.subject = printable(&expiry.subject, MAX_TEXT);
                expiry
            });
        *self.0.expiries.lock() = expiries.collect();
        let reasons = files
            .map(|file| &file.reload_error)
            .chain(&outlook.restart_problems);
        let problems = reasons
            .filter(|why| !why.is_empty())
            .map(|why| RestartProblem {
                edge: Some(self.0.name.clone()),
                reason: printable(why, MAX_TEXT),
            });
        *self.0.problems.lock() = problems.take(MAX_PER_EDGE).collect();
    }
}

impl Member {
    pub fn edge_outlooks(&self) -> &EdgeOutlooks {
        &self.0.edge_outlooks
    }

    /// A report with only the certificates, expiries and restart problems. It reads files.
    pub(super) fn outlook(&self) -> MemberReport {
        let catalog = self.catalog();
        let now = authority::now();
        let own = self.options().tls.outlook();
        let edges = Vec::from_iter(
            self.0
                .edge_outlooks
                .0
                .lock()
                .iter()
                .filter_map(Weak::upgrade),
        );
        let due = |mut all: Vec<Expiry>| {
            all.retain(|one| is_due(one, now.as_secs().cast_signed()));
            all.sort_by_key(|one| one.not_after);
            all.truncate(MAX_LISTED);
            all
        };
        // A file of CAs counts by its latest, which may not be signing yet.
        let signer = signing_ca(&catalog).filter(|ca| {
            own.certificates
                .iter()
                .all(|file| file.not_after != ca.not_after)
        });
        let stored = [
            Vec::from_iter(signer),
            tokens(&catalog, &edges, now),
            client_certificates(&catalog, now),
            link_certificates(&catalog),
        ];
        let mut expiries = stored.map(due).concat();
        expiries.extend(in_turns(&edges, |edge| due(edge.expiries.lock().clone())));
        let problems = own
            .restart_problems
            .into_iter()
            .map(|reason| RestartProblem { edge: None, reason });
        MemberReport {
            certificates: own.certificates,
            expiries,
            restart_problems: problems
                .chain(in_turns(&edges, |edge| edge.problems.lock().clone()))
                .collect(),
            ..MemberReport::default()
        }
    }
}

/// The first items of the edge nodes. Credentials take turns, so that one team's hosts do not hide another's.
fn in_turns<T>(edges: &[Arc<Edge>], items: impl Fn(&Edge) -> Vec<T>) -> Vec<T> {
    let (mut turns, mut all) = (BTreeMap::<&str, usize>::new(), Vec::new());
    for edge in edges {
        let turn = turns.entry(&edge.credential).or_default();
        for item in items(edge) {
            *turn += 1;
            all.push((*turn, item));
        }
    }
    all.sort_by_key(|(turn, _)| *turn);
    all.into_iter()
        .take(MAX_LISTED)
        .map(|(_, item)| item)
        .collect()
}

fn of_certificate(kind: ExpiryKind, subject: String, certificate: &Certificate) -> Expiry {
    Expiry {
        kind: kind.into(),
        subject,
        not_before: certificate.not_before,
        not_after: certificate.not_after,
    }
}

fn signing_ca(catalog: &Catalog) -> Option<Expiry> {
    let bundle = records::authority(catalog)?.bundle();
    let signer = Certificate::parse(bundle.certificates.get(bundle.signer as usize)?)?;
    Some(of_certificate(
        ExpiryKind::Ca,
        "the cluster's signing CA".to_owned(),
        &signer,
    ))
}

/// The join tokens that these edge nodes use.
fn tokens(catalog: &Catalog, edges: &[Arc<Edge>], now: Duration) -> Vec<Expiry> {
    let used = BTreeSet::from_iter(
        edges
            .iter()
            .filter_map(|edge| edge.credential.strip_prefix(EDGE_URI_PREFIX)),
    );
    let mut tokens = records::tokens(catalog, now);
    tokens.retain(|token| used.contains(token.id.as_str()));
    Vec::from_iter(tokens.into_iter().map(|token| Expiry {
        kind: ExpiryKind::EdgeToken.into(),
        subject: format!("the edge nodes' join token {}", token.id),
        not_before: (token.signature.unwrap_or_default().at_ms / 1_000).cast_signed(),
        not_after: token.expires,
    }))
}

fn client_certificates(catalog: &Catalog, now: Duration) -> Vec<Expiry> {
    let mut all = records::certificates(catalog, now);
    let revocations = Revocations::of(catalog);
    all.retain(|one| {
        let user = catalog.auth().user(&one.user);
        user.is_some_and(|user| !revocations.contains(&one.user, user.created(), &one.serial))
            && !records::is_of_dropped_ca(catalog, &one.serial)
    });
    unrenewed(all)
}

/// Each user's last certificate, unless it was issued for a short time. Only root may know the holders.
fn unrenewed(mut all: Vec<IssuedCertificate>) -> Vec<Expiry> {
    all.sort_by(|one, other| (&one.user, other.expires).cmp(&(&other.user, one.expires)));
    all.dedup_by(|one, other| one.user == other.user);
    Vec::from_iter(all.iter().filter_map(|one| {
        let issued = serial::issued_at(&one.serial)?.as_secs().cast_signed();
        (one.expires - issued > NOTICE).then(|| Expiry {
            kind: ExpiryKind::ClientCertificate.into(),
            subject: format!("the client certificate {}", hex(&one.serial)),
            not_before: issued,
            not_after: one.expires,
        })
    }))
}

fn link_certificates(catalog: &Catalog) -> Vec<Expiry> {
    let mut all = Vec::new();
    for import in links::imports(catalog) {
        let token = import.token.unwrap_or_default();
        for (name, pem, is_ca) in [
            ("client certificate", &import.client_identity[..], false),
            ("CA", &token.ca_pem[..], true),
        ] {
            let blocks = quorate_tls::pem::blocks(pem).into_iter();
            let parsed = blocks.filter_map(|block| Certificate::parse(&block.der?));
            let subject = format!("the {name} of the link from {}", token.home_region);
            all.extend(
                deciding(parsed, is_ca)
                    .map(|one| of_certificate(ExpiryKind::LinkCertificate, subject, &one)),
            );
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renewed_and_short_lived_client_certificates_are_left_out() {
        const TODAY: i64 = 20_000;
        let issued = [
            ("renewed", 365),
            ("forgotten", 366),
            ("renewed", 700),
            ("visitor", 8),
        ];
        let issued = issued.map(|(user, last_day)| IssuedCertificate {
            serial: quorate_auth::serial::new(authority::DAY * TODAY as u32, 1, [1; 8]),
            user: user.to_owned(),
            expires: (TODAY + last_day) * 86_400,
            ..IssuedCertificate::default()
        });
        let left = unrenewed(issued.into());
        assert_eq!(
            Vec::from_iter(left.iter().map(|one| one.not_after / 86_400 - TODAY)),
            [366, 700]
        );
    }
}
