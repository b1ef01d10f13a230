//! Finds a path from a leaf to a trusted certificate, and checks it.
//!
//! A path is found by names alone. Its signatures are then verified from the trusted end, so that a stranger's key is
//! never used, and last come the rules that CAs set for the certificates below them.

use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::{CertificateError, DistinguishedName, ExtendedKeyPurpose};

use super::{Certificate, policies};
use crate::Usage;
use crate::explain::{certificate_defect, defect, printable};
use crate::signature::Algorithm;

/// The work that one chain may cause. The first limit is Go's.
const MAX_SIGNATURES: usize = 100;
const MAX_CANDIDATES: usize = 1_000;
const MAX_NAME_COMPARISONS: usize = 1_000_000;
/// The largest RSA key that the other side may present, as in Go. A trusted CA's may be larger.
const MAX_PRESENTED_RSA_BYTES: usize = 8_192 / 8;

const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 2];
const ANY_PURPOSE: &[u8] = &[0x55, 29, 37, 0];

/// Trusted certificates: CAs, and leaves that are trusted as they are.
#[derive(Debug, Default)]
pub struct Roots {
    certificates: Vec<CertificateDer<'static>>,
    subjects: Vec<DistinguishedName>,
}

impl Roots {
    /// Skips what is not a certificate.
    pub fn new(certificates: impl IntoIterator<Item = CertificateDer<'static>>) -> Self {
        let mut roots = Self::default();
        for der in certificates {
            if let Some(subject) = Certificate::parse(&der).map(|one| one.subject.to_vec()) {
                roots.subjects.push(subject.into());
                roots.certificates.push(der);
            }
        }
        roots
    }

    /// Their names, which help a client to choose its certificate.
    #[must_use]
    pub fn subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    /// Verifies that `leaf` is trusted for `usage`. The `others` that came with it may be in any order. The caller
    /// checks the leaf's names.
    ///
    /// # Errors
    /// The defect of the leaf, or of the first path that has valid signatures.
    pub fn verify(
        &self,
        leaf: &Certificate<'_>,
        others: &[CertificateDer<'_>],
        usage: Usage,
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        leaf.check_as_leaf(usage, now)?;
        let others: Option<Vec<_>> = others.iter().map(|der| Certificate::parse(der)).collect();
        let others = others.ok_or(CertificateError::BadEncoding)?;
        for other in &others {
            other.check_key_size()?;
            if let Some(flaw) = other.flaw {
                return Err(other.blame(flaw));
            }
        }
        if self.certificates.iter().any(|der| der[..] == *leaf.der) {
            return Ok(());
        }
        let is_issuer =
            |name: &[u8]| leaf.issuer == name || others.iter().any(|one| one.issuer == name);
        let roots = self.certificates.iter().zip(&self.subjects);
        let roots = roots.filter(|(_, subject)| is_issuer(subject.as_ref()));
        let roots: Vec<_> = roots
            .filter_map(|(der, _)| Certificate::parse(der))
            .collect();
        let mut search = Search {
            roots: &roots,
            others: &others,
            usage,
            now,
            signatures: 0,
            candidates: 0,
            comparisons: 0,
            error: CertificateError::UnknownIssuer,
        };
        match search.extend(&mut vec![leaf]) {
            true => Ok(()),
            false => Err(search.error),
        }
    }
}

struct Search<'a> {
    roots: &'a [Certificate<'a>],
    others: &'a [Certificate<'a>],
    usage: Usage,
    now: UnixTime,
    signatures: usize,
    candidates: usize,
    comparisons: usize,
    /// The most telling failure so far.
    error: CertificateError,
}

impl<'a> Search<'a> {
    /// Whether some continuation of `path`, which begins with the leaf, is valid.
    fn extend(&mut self, path: &mut Vec<&'a Certificate<'a>>) -> bool {
        let child = path[path.len() - 1];
        for (pool, is_trusted) in [(self.roots, true), (self.others, false)] {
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
                    return false;
                }
                path.push(issuer);
                let is_valid = match is_trusted {
                    true => self.check(path).map_err(|error| self.note(error)).is_ok(),
                    false => self.extend(path),
                };
                path.pop();
                if is_valid {
                    return true;
                }
            }
        }
        false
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
    fn check(&mut self, path: &[&Certificate<'_>]) -> Result<(), CertificateError> {
        let too_complex =
            || defect("has a chain that takes too long to verify; send only the CAs that it needs");
        for depth in (1..path.len()).rev() {
            let (ca, child) = (path[depth], path[depth - 1]);
            // Before its key is used: the holder of a leaf is a stranger too.
            let may_be_old = depth == path.len() - 1 && !ca.is_version_3;
            if !(ca.is_ca() || may_be_old) || ca.extensions.forbids_signing {
                return Err(ca.blame(
                    "is not allowed to sign certificates; it needs CA:TRUE and keyCertSign",
                ));
            }
            self.signatures += 1;
            if self.signatures > MAX_SIGNATURES {
                return Err(too_complex());
            }
            let algorithm = Algorithm::parse(child.algorithm).ok_or_else(|| {
                defect(
                    "has a signature in its chain with an unsupported algorithm, such as SHA-1; issue that \
                     certificate again with SHA-256",
                )
            })?;
            ca.key
                .check()
                .map_err(|error| ca.blame(&certificate_defect(&error)))?;
            ca.key.verify(algorithm, child.signed, child.signature)?;
        }
        for (depth, ca) in path.iter().enumerate().skip(1) {
            let own = ca.check_alone(self.usage, self.now);
            own.map_err(|error| ca.blame(&certificate_defect(&error)))?;
            if ca
                .extensions
                .max_intermediates
                .is_some_and(|max| depth - 1 > max)
            {
                return Err(ca.blame("allows fewer CAs below it (pathlen); use a shorter chain"));
            }
            let Some(constraints) = &ca.extensions.constraints else {
                continue;
            };
            for name in path[..depth].iter().flat_map(|one| &one.extensions.names) {
                self.comparisons += constraints.cost(*name);
                if self.comparisons > MAX_NAME_COMPARISONS {
                    return Err(too_complex());
                }
                if !constraints.allow(*name) {
                    let name = printable(&name.to_string());
                    return Err(ca.blame(&format!(
                        "has name constraints that do not allow {name}; issue it again without that name"
                    )));
                }
            }
        }
        match policies::are_satisfied(path) {
            true => Ok(()),
            false => Err(defect(
                "lacks the certificate policy that its CAs require; issue it again with that policy",
            )),
        }
    }
}

impl Certificate<'_> {
    /// The checks of a leaf that do not depend on its issuer.
    pub(crate) fn check_as_leaf(
        &self,
        usage: Usage,
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        self.check_alone(usage, now)?;
        self.check_key_size()?;
        self.key.check_for_handshakes()
    }

    fn check_key_size(&self) -> Result<(), CertificateError> {
        match self.key.rsa_bytes() > MAX_PRESENTED_RSA_BYTES {
            true => Err(defect(
                "has an RSA key of over 8192 bits in its chain; use a smaller key",
            )),
            false => Ok(()),
        }
    }

    /// The checks of every certificate in a path, the trusted one included.
    fn check_alone(&self, usage: Usage, time: UnixTime) -> Result<(), CertificateError> {
        if let Some(flaw) = self.flaw {
            return Err(defect(flaw));
        }
        if self.extensions.has_unknown_critical {
            return Err(defect(
                "has an unsupported critical extension; issue it again",
            ));
        }
        let [not_before, not_after] = [self.not_before, self.not_after]
            .map(|seconds| UnixTime::since_unix_epoch(std::time::Duration::from_secs(seconds)));
        if time < not_before {
            return Err(CertificateError::NotValidYetContext { time, not_before });
        }
        if time > not_after {
            return Err(CertificateError::ExpiredContext { time, not_after });
        }
        let (id, required) = match usage {
            Usage::Server => (SERVER_AUTH, ExtendedKeyPurpose::ServerAuth),
            Usage::Client => (CLIENT_AUTH, ExtendedKeyPurpose::ClientAuth),
        };
        let own = &self.extensions.purposes;
        if own.is_empty() || own.contains(&id) || own.contains(&ANY_PURPOSE) {
            return Ok(());
        }
        let presented = Vec::new();
        Err(CertificateError::InvalidPurposeContext {
            required,
            presented,
        })
    }

    /// Whether a path with both would be a loop.
    fn is_same_entity(&self, other: &Certificate<'_>) -> bool {
        self.subject == other.subject
            && self.key_info == other.key_info
            && self.extensions.names_der == other.extensions.names_der
    }

    /// The defect of a leaf, given that of this CA above it.
    fn blame(&self, why: &str) -> CertificateError {
        defect(format!(
            "depends on the CA '{}', which {why}",
            printable(&self.common_name)
        ))
    }
}
