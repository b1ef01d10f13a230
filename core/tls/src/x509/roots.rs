//! Trusted certificates, and the order in which webpki and the fallback see a chain.
//!
//! A bad signature or date from webpki is final if there is only one path. webpki returns one error for all paths, so
//! with two CAs of one name, as during a rotation, the paths with a legacy form still reach the fallback. A wrong
//! host is final, except for the names of the form `host_name`, which webpki does not compare.

use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, DistinguishedName};

use super::reader::{Reader, SEQUENCE};
use super::{Certificate, Chain, fallback, forms, standard};
use crate::Usage;
use crate::legacy::Verified;

/// How the common name of a CA that Quorate generates begins. Such a CA has no fallback, whichever file holds it.
pub const CLUSTER_CA_PREFIX: &str = "Quorate CA ";

/// Trusted certificates: CAs, and leaves that are trusted as they are.
#[derive(Debug, Default)]
pub struct Roots {
    certificates: Vec<CertificateDer<'static>>,
    subjects: Vec<DistinguishedName>,
    has_no_fallback: bool,
}

/// Whether it is neither a public CA nor one that Quorate has generated. Its file does not say: operators add their own to the
/// system's.
fn is_an_operators(root: &Certificate<'_>) -> bool {
    let subject = Reader(root.subject).read(SEQUENCE);
    !root.common_name.starts_with(CLUSTER_CA_PREFIX)
        && !webpki_roots::TLS_SERVER_ROOTS
            .iter()
            .any(|public| Some(&*public.subject) == subject)
}

impl Roots {
    /// The contents of a CA file. Skips what is not a certificate.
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

    /// Leaves every chain to webpki, for comparisons with it.
    #[must_use]
    pub fn without_fallback(mut self) -> Self {
        self.has_no_fallback = true;
        self
    }

    /// The subject names of the trusted certificates, which help a client to choose its certificate.
    #[must_use]
    pub fn subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    /// Verifies that `leaf` is trusted for `usage`, and for any `host`. The certificates that were `sent` with it may
    /// be in any order.
    ///
    /// # Errors
    /// The defect of the leaf, or of a path.
    pub fn verify(
        &self,
        leaf: &Certificate<'_>,
        sent: &[CertificateDer<'_>],
        usage: Usage,
        host: Option<&ServerName<'_>>,
        now: UnixTime,
    ) -> Result<Verified, CertificateError> {
        leaf.check_as_leaf(usage, now)?;
        let others: Vec<_> = sent
            .iter()
            .filter_map(|der| Certificate::parse(der))
            .collect();
        let roots = self.candidates(leaf, &others);
        if roots.is_empty() {
            return Err(CertificateError::UnknownIssuer);
        }
        let mut chain = Chain {
            leaf,
            sent,
            others,
            roots,
            usage,
            now,
        };
        let name = host.map_or(Ok(()), |host| standard::verify_host(leaf, host));
        let Err(rejection) = standard::verify(&chain).and(name.clone()) else {
            return Ok(Verified(None));
        };

        let is_final = self.has_no_fallback || forms::is_final(&rejection.cause, &chain);
        chain.roots.retain(is_an_operators);
        if is_final || chain.roots.is_empty() {
            return Err(rejection.error);
        }
        let host_form = match host.zip(name.err()) {
            Some((host, name)) => Some(forms::of_host(leaf, host, &name.cause).ok_or(name.error)?),
            None => None,
        };
        let form = fallback::verify(&chain, &|path| {
            let form = forms::of_path(path, &rejection.cause, &chain).or(host_form);
            form.ok_or_else(|| rejection.error.clone())?
                .unless_forbidden()
        })?;
        Ok(Verified(Some(form)))
    }

    /// The trusted certificates at which a path may end.
    fn candidates(
        &self,
        leaf: &Certificate<'_>,
        others: &[Certificate<'_>],
    ) -> Vec<Certificate<'_>> {
        let is_issuer =
            |name: &[u8]| leaf.issuer == name || others.iter().any(|one| one.issuer == name);
        let all = self.certificates.iter().zip(&self.subjects);
        all.filter(|(der, subject)| der[..] == *leaf.der || is_issuer(subject.as_ref()))
            .filter_map(|(der, _)| Certificate::parse(der))
            .collect()
    }
}
