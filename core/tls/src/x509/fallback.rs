//! Validates a path that has a legacy form, by the rules of Go's `crypto/x509`.
//!
//! A path is found by names alone. Its signatures are then verified from the trusted end, so that a stranger's key is
//! never used, and last come the rules that CAs set for the certificates below them.

use rustls::CertificateError;

use super::{Certificate, Chain, MAX_CANDIDATES, checks, names};
use crate::explain::{certificate_defect, defect, printable};
use crate::legacy::Form;
use crate::signature::Algorithm;

/// The work that one chain may cause. The first limit is Go's.
const MAX_SIGNATURES: usize = 100;
const MAX_NAME_COMPARISONS: usize = 1_000_000;

/// Returns a path's legacy form, or why the path must not be validated here.
type Admit<'a> = &'a dyn Fn(&[&Certificate<'_>]) -> Result<Form, CertificateError>;

/// The form of the first admitted path that is valid.
pub(super) fn verify(chain: &Chain<'_>, admit: Admit<'_>) -> Result<Form, CertificateError> {
    let mut search = Search {
        chain,
        admit,
        signatures: 0,
        candidates: 0,
        comparisons: 0,
        error: CertificateError::UnknownIssuer,
    };
    match chain.is_pinned() {
        true => search.check(&[chain.leaf]),
        false => search.extend(&mut vec![chain.leaf]).ok_or(search.error),
    }
}

struct Search<'a> {
    chain: &'a Chain<'a>,
    admit: Admit<'a>,
    signatures: usize,
    candidates: usize,
    comparisons: usize,
    /// The most telling failure so far.
    error: CertificateError,
}

impl<'a> Search<'a> {
    /// The form of a valid continuation of `path`, which begins with the leaf.
    fn extend(&mut self, path: &mut Vec<&'a Certificate<'a>>) -> Option<Form> {
        let child = path[path.len() - 1];
        for (pool, is_trusted) in [(&self.chain.roots, true), (&self.chain.others, false)] {
            let mut issuers: Vec<_> = pool
                .iter()
                .filter(|one| one.subject == child.issuer)
                .collect();
            issuers.sort_by_key(|one| one.extensions.key_id != child.extensions.issuer_key_id);
            for issuer in issuers {
                // A self-signed CA that was sent along adds nothing to itself.
                if path.iter().any(|one| one.is_same_entity(issuer)) {
                    continue;
                }
                self.candidates += 1;
                if self.candidates > MAX_CANDIDATES || path.len() > MAX_SIGNATURES {
                    return None;
                }
                path.push(issuer);
                let form = match is_trusted {
                    true => self.check(path).map_err(|error| self.note(error)).ok(),
                    false => self.extend(path),
                };
                path.pop();
                if form.is_some() {
                    return form;
                }
            }
        }
        None
    }

    fn note(&mut self, error: CertificateError) {
        if matches!(
            self.error,
            CertificateError::UnknownIssuer | CertificateError::BadSignature
        ) {
            self.error = error;
        }
    }

    /// `path` ends with a trusted certificate.
    fn check(&mut self, path: &[&Certificate<'_>]) -> Result<Form, CertificateError> {
        let form = (self.admit)(path)?;
        self.check_presented()?;
        self.check_signatures(path)?;
        for (depth, ca) in path.iter().enumerate().skip(1) {
            let own = ca.check_alone(self.chain.usage, self.chain.now);
            own.map_err(|error| ca.blame(&certificate_defect(&error)))?;
            ca.check_depth(depth - 1)?;
            self.check_names(ca, &path[..depth])?;
        }
        checks::required_policies(path).map(|()| form)
    }

    fn check_presented(&self) -> Result<(), CertificateError> {
        let chain = self.chain;
        if chain.others.len() < chain.sent.len() {
            return Err(CertificateError::BadEncoding);
        }
        for other in &chain.others {
            other.check_key_size()?;
            if let Some(flaw) = other.flaw {
                return Err(other.blame(flaw));
            }
        }
        chain.leaf.check_alone(chain.usage, chain.now)
    }

    fn check_signatures(&mut self, path: &[&Certificate<'_>]) -> Result<(), CertificateError> {
        for depth in (1..path.len()).rev() {
            let (ca, child) = (path[depth], path[depth - 1]);
            // Before its key is used: the holder of a leaf is a stranger too.
            let may_be_old = depth == path.len() - 1 && !ca.is_version_3;
            if !(ca.is_ca() || may_be_old) || ca.extensions.forbids_signing {
                return Err(ca.blame(checks::CANNOT_SIGN));
            }
            self.signatures += 1;
            if self.signatures > MAX_SIGNATURES {
                return Err(defect(checks::TOO_COMPLEX));
            }
            let algorithm = Algorithm::parse(child.algorithm)
                .ok_or_else(|| defect(checks::UNSUPPORTED_ALGORITHM))?;
            ca.key
                .check()
                .map_err(|error| ca.blame(&certificate_defect(&error)))?;
            ca.key.verify(algorithm, child.signed, child.signature)?;
        }
        Ok(())
    }

    fn check_names(
        &mut self,
        ca: &Certificate<'_>,
        below: &[&Certificate<'_>],
    ) -> Result<(), CertificateError> {
        let Some(constraints) = &ca.extensions.constraints else {
            return Ok(());
        };
        let violation = |name: &str| {
            let name = printable(name);
            Err(ca.blame(&format!(
                "has name constraints that do not allow {name}; issue it again without that name"
            )))
        };
        for (depth, one) in below.iter().enumerate() {
            for name in &one.extensions.names {
                self.spend(constraints.cost(*name))?;
                if !constraints.allow(*name) {
                    return violation(&name.to_string());
                }
            }
            // A CA may renew its key under its own name.
            let subject = (depth == 0 || one.subject != one.issuer).then_some(one.subject);
            let others = one
                .extensions
                .general_names()
                .filter(|(tag, _)| *tag == names::DIRECTORY);
            for name in others.map(|(_, name)| name).chain(subject) {
                self.spend(constraints.directory_cost())?;
                if !constraints.allow_directory(name) {
                    return violation(&format!("the distinguished name of '{}'", one.common_name));
                }
            }
        }
        Ok(())
    }

    fn spend(&mut self, comparisons: usize) -> Result<(), CertificateError> {
        self.comparisons += comparisons;
        match self.comparisons > MAX_NAME_COMPARISONS {
            true => Err(defect(checks::TOO_COMPLEX)),
            false => Ok(()),
        }
    }
}

impl Certificate<'_> {
    /// Whether a path with both would be a loop.
    fn is_same_entity(&self, other: &Certificate<'_>) -> bool {
        self.subject == other.subject
            && self.key_info == other.key_info
            && self.extensions.names_der == other.extensions.names_der
    }
}
