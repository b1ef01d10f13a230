//! Verifies a chain and a host name with webpki, and explains its rejections.

use std::cell::Cell;

use rustls::CertificateError;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use webpki::{
    EndEntityCert, Error, ExtendedKeyUsageValidator, KeyPurposeId, KeyPurposeIdIter, KeyUsage,
    RequiredEkuNotFoundContext, VerifiedPath,
};

use super::{Certificate, Chain, MAX_CANDIDATES, algorithms, checks};
use crate::Usage;
use crate::explain::{certificate_defect, defect};

#[derive(Clone)]
pub(super) struct Rejection {
    /// webpki's most specific error among all the paths that it has tried.
    pub(super) cause: Error,
    pub(super) error: CertificateError,
}

pub(super) fn verify(chain: &Chain<'_>) -> Result<(), Box<Rejection>> {
    let (mut roots, mut anchors) = (Vec::new(), Vec::new());
    for root in &chain.roots {
        if let Ok(anchor) = webpki::anchor_from_trusted_cert(&root.der.into()) {
            roots.push(root);
            anchors.push(anchor.to_owned());
        }
    }
    let objection = Cell::new(None);
    // If this fails, webpki goes on to other paths, such as one to a renewed root.
    let check_path = |found: &VerifiedPath<'_>| {
        let cas = found.intermediate_certificates();
        let cas = cas.map(|ca| chain.others.iter().find(|one| *one.der == *ca.der()));
        let root = anchors
            .iter()
            .position(|one| std::ptr::eq(one, found.anchor()));
        let path = [Some(chain.leaf)]
            .into_iter()
            .chain(cas)
            .chain([root.map(|at| roots[at])]);
        let path: Vec<_> = path.collect::<Option<_>>().ok_or(Error::BadDer)?;
        checks::after_webpki(&path, chain.usage, chain.now).map_err(|error| {
            objection.set(Some(error));
            Error::CertDistrusted
        })
    };
    let (der, algorithms) = (chain.leaf.der.into(), algorithms::all(&chain.roots));
    let verified = EndEntityCert::try_from(&der).and_then(|leaf| {
        let purpose = Purpose::new(chain.usage);
        leaf.verify_for_usage(
            &algorithms,
            &anchors,
            chain.sent,
            chain.now,
            purpose,
            None,
            Some(&check_path),
        )
        .map(drop)
    });
    verified.map_err(|cause| {
        let error = objection.take().unwrap_or_else(|| explain(&cause, chain));
        Box::new(Rejection { cause, error })
    })
}

pub(super) fn verify_host(
    leaf: &Certificate<'_>,
    host: &ServerName<'_>,
) -> Result<(), Box<Rejection>> {
    let der = leaf.der.into();
    let verified =
        EndEntityCert::try_from(&der).and_then(|leaf| leaf.verify_is_valid_for_subject_name(host));
    verified.map_err(|cause| {
        let (expected, presented) = (host.to_owned(), leaf.names());
        let error = CertificateError::NotValidForNameContext {
            expected,
            presented,
        };
        Box::new(Rejection { cause, error })
    })
}

/// webpki's objection to a certificate as a leaf, whoever issued it.
pub(super) fn objection(one: &Certificate<'_>, usage: Usage, now: UnixTime) -> Option<Error> {
    let der = CertificateDer::from(one.der);
    let verified = EndEntityCert::try_from(&der).and_then(|one| {
        one.verify_for_usage(&[], &[], &[], now, Purpose::new(usage), None, None)
            .map(drop)
    });
    verified
        .err()
        .filter(|error| *error != Error::UnknownIssuer)
}

/// Requires an extended key usage if there is any. Unlike [`KeyUsage`], it knows anyExtendedKeyUsage.
struct Purpose {
    usage: Usage,
    /// webpki validates each candidate for a path once, and would let a stranger make it try 200,000.
    candidates: Cell<usize>,
}

impl Purpose {
    fn new(usage: Usage) -> Self {
        let candidates = Cell::new(0);
        Self { usage, candidates }
    }
}

impl ExtendedKeyUsageValidator for Purpose {
    fn validate(&self, listed: KeyPurposeIdIter<'_, '_>) -> Result<(), Error> {
        if self.candidates.replace(self.candidates.get() + 1) > MAX_CANDIDATES {
            return Err(Error::MaximumPathBuildCallsExceeded);
        }
        let allowed = checks::purposes(self.usage).map(KeyPurposeId::new);
        let mut listed = listed.peekable();
        if listed.peek().is_none() || listed.map_while(Result::ok).any(|id| allowed.contains(&id)) {
            return Ok(());
        }
        Err(Error::RequiredEkuNotFoundContext(
            RequiredEkuNotFoundContext {
                required: match self.usage {
                    Usage::Server => KeyUsage::server_auth(),
                    Usage::Client => KeyUsage::client_auth(),
                },
                present: Vec::new(),
            },
        ))
    }
}

fn explain(cause: &Error, chain: &Chain<'_>) -> CertificateError {
    // webpki does not say which certificate is at fault.
    let culprit =
        |cas: &[Certificate<'_>],
         check: &dyn Fn(&Certificate<'_>) -> Result<(), CertificateError>| {
            cas.iter()
                .find_map(|ca| Some(ca.blame(&certificate_defect(&check(ca).err()?))))
        };
    let bad_key = || {
        let mut lists = [&chain.roots, &chain.others].into_iter();
        lists.find_map(|cas| culprit(cas, &|ca| ca.key.check()))
    };
    let some_ca = |why| Some(defect(format!("depends on a CA which {why}")));
    let known = match cause {
        Error::UnknownIssuer => Some(CertificateError::UnknownIssuer),
        Error::InvalidSignatureForPublicKey
        | Error::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => {
            bad_key().or(Some(CertificateError::BadSignature))
        }
        Error::UnsupportedSignatureAlgorithmContext(_) => {
            Some(defect(checks::UNSUPPORTED_ALGORITHM))
        }
        Error::CertExpired { .. } | Error::CertNotValidYet { .. } => {
            culprit(&chain.others, &|ca| ca.check_dates(chain.now))
        }
        Error::RequiredEkuNotFoundContext(_) => {
            culprit(&chain.others, &|ca| ca.check_purpose(chain.usage))
        }
        Error::EndEntityUsedAsCa => some_ca(checks::CANNOT_SIGN),
        Error::PathLenConstraintViolated => some_ca(checks::TOO_DEEP),
        Error::NameConstraintViolation => some_ca(
            "has name constraints that do not allow one of its names; issue it again without that name",
        ),
        Error::MaximumPathBuildCallsExceeded | Error::MaximumSignatureChecksExceeded => {
            Some(defect(checks::TOO_COMPLEX))
        }
        Error::CaUsedAsEndEntity => Some(defect(
            "has CA:TRUE, which is accepted only under your own CA; issue it again with CA:FALSE",
        )),
        _ => None,
    };
    known.unwrap_or_else(|| {
        defect(format!(
            "is invalid, or one of its CAs is ({cause}); issue that certificate again"
        ))
    })
}
