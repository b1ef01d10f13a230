//! The closed list of certificate forms that webpki lacks, and this process's use of the fallback for them.
//!
//! The state is only atomics, so a forked child cannot inherit a held lock.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use rustls::CertificateError;

use crate::Certificate;
use crate::explain::{defect, printable};

/// An index into [`FORMS`].
#[derive(Clone, Copy, Debug, Hash)]
pub(crate) enum Form {
    PinnedLeaf,
    Version1,
    CaAsLeaf,
    CriticalPolicy,
    NameConstraint,
    ComplexChain,
    HostName,
    LooseEncoding,
}

/// Each form's stable name, and how to stop using it.
const FORMS: [(&str, &str); 8] = [
    (
        "pinned_leaf",
        "issue it with CA:FALSE from a CA, and put that CA in the CA file",
    ),
    ("version_1", "issue it again as X.509 version 3"),
    ("ca_as_leaf", "issue it again with CA:FALSE"),
    (
        "critical_policy",
        "issue it and its CAs without critical policy extensions",
    ),
    (
        "name_constraint",
        "use CAs that constrain only DNS names and IP addresses",
    ),
    (
        "complex_chain",
        "use at most 6 intermediate CAs, each with its own key and few name constraints",
    ),
    (
        "host_name",
        "issue it again with the exact DNS name or IPv4 address",
    ),
    (
        "loose_encoding",
        "issue it and its CAs again with a current tool",
    ),
];
const MAX_WARNINGS: usize = 1_024;

static IS_FORBIDDEN: AtomicBool = AtomicBool::new(false);
static ACCEPTED: [AtomicU64; FORMS.len()] = [const { AtomicU64::new(0) }; FORMS.len()];
/// Whether a warning has been logged, indexed by a hash of the certificate's subject and its legacy form.
static HAS_WARNED: [AtomicBool; MAX_WARNINGS] = [const { AtomicBool::new(false) }; MAX_WARNINGS];

/// Rejects every legacy form from now on, in the whole process.
pub fn forbid() {
    IS_FORBIDDEN.store(true, Relaxed);
}

/// Every form's name, with the number of handshakes that this process has accepted through the fallback.
#[must_use]
pub fn accepted() -> Vec<(&'static str, u64)> {
    let counts = ACCEPTED.iter().map(|count| count.load(Relaxed));
    FORMS.iter().map(|(name, _)| *name).zip(counts).collect()
}

impl Form {
    pub(crate) fn unless_forbidden(self) -> Result<Self, CertificateError> {
        let (name, fix) = FORMS[self as usize];
        match IS_FORBIDDEN.load(Relaxed) {
            true => Err(defect(format!(
                "has the legacy form {name}, which --strict-certificates forbids; {fix}, or remove that flag"
            ))),
            false => Ok(self),
        }
    }
}

/// How a chain has passed.
#[derive(Clone, Copy, Debug)]
pub struct Verified(pub(crate) Option<Form>);

impl Verified {
    /// The name of its legacy form; `None` if webpki has accepted it.
    #[must_use]
    pub fn form(self) -> Option<&'static str> {
        self.0.map(|form| FORMS[form as usize].0)
    }

    /// Counts and logs a use of the fallback. Call it once the other side has proved that it has the leaf's key.
    pub fn record(self, leaf: &[u8]) {
        let Some(form) = self.0 else { return };
        ACCEPTED[form as usize].fetch_add(1, Relaxed);
        let Some(leaf) = Certificate::parse(leaf) else {
            return;
        };
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one((leaf.subject, form));
        if !HAS_WARNED[hash as usize % MAX_WARNINGS].swap(true, Relaxed) {
            let (form, fix) = FORMS[form as usize];
            let mut names = std::iter::once(leaf.common_name.clone()).chain(leaf.names());
            let subject = printable(&names.find(|name| !name.is_empty()).unwrap_or_default());
            tracing::warn!(
                subject,
                form,
                "accepted a certificate in a legacy form; {fix}"
            );
        }
    }
}
