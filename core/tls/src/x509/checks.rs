//! Checks beside webpki's, which can only reject. The fallback shares them.

use rustls::pki_types::UnixTime;
use rustls::{CertificateError, ExtendedKeyPurpose};

use super::names::Name;
use super::{Certificate, policies, standard};
use crate::Usage;
use crate::explain::{certificate_defect, defect, printable};

/// The largest RSA key that the other side may present, as in Go. A trusted CA's may be larger.
const MAX_PRESENTED_RSA_BYTES: usize = 8_192 / 8;

const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 2];
const ANY_PURPOSE: &[u8] = &[0x55, 29, 37, 0];

pub(super) const CANNOT_SIGN: &str =
    "is not allowed to sign certificates; it needs CA:TRUE and keyCertSign";
pub(super) const TOO_DEEP: &str = "allows fewer CAs below it (pathlen); use a shorter chain";
pub(super) const TOO_COMPLEX: &str =
    "has a chain that takes too long to verify; send only the CAs that it needs";
pub(super) const UNSUPPORTED_ALGORITHM: &str = "has a signature in its chain with an unsupported algorithm, such as \
                                                SHA-1; issue that certificate again with SHA-256";

/// The rules that webpki leaves out: it reads no key usage and no policy, and of a root only the name, the key and the
/// name constraints. `path` has the leaf first.
pub(super) fn after_webpki(
    path: &[&Certificate<'_>],
    usage: Usage,
    now: UnixTime,
) -> Result<(), CertificateError> {
    let [leaf, intermediates @ .., root] = path else {
        return Ok(());
    };
    if root.der == leaf.der {
        return Ok(());
    }
    // The holder of a pinned leaf must not be able to issue certificates for other names.
    let own = &root.extensions;
    let is_bare_root =
        root.subject == root.issuer && !own.has_basic_constraints && !own.forbids_signing;
    if root.is_version_3 && !root.is_ca() && !is_bare_root {
        return Err(root.blame(CANNOT_SIGN));
    }
    if let Some(ca) = intermediates
        .iter()
        .find(|ca| ca.extensions.forbids_signing)
    {
        return Err(ca.blame(CANNOT_SIGN));
    }
    root.check_dates(now)
        .and_then(|()| root.check_purpose(usage))
        .map_err(|error| root.blame(&certificate_defect(&error)))?;
    root.check_depth(intermediates.len())?;
    mapped_addresses(path)?;
    required_policies(path)
}

/// webpki lets an IPv6 range permit an IPv4-mapped address, which the server then takes for the IPv4 address.
fn mapped_addresses(path: &[&Certificate<'_>]) -> Result<(), CertificateError> {
    for (depth, ca) in path.iter().enumerate() {
        let Some(constraints) = &ca.extensions.constraints else {
            continue;
        };
        let mut names = path[..depth].iter().flat_map(|one| &one.extensions.names);
        if names.any(|name| matches!(name, Name::Ip(_)) && !constraints.allow(*name)) {
            return Err(ca.blame("has name constraints that do not allow an IPv4-mapped address; issue it again without that address"));
        }
    }
    Ok(())
}

pub(super) fn required_policies(path: &[&Certificate<'_>]) -> Result<(), CertificateError> {
    match policies::are_satisfied(path) {
        true => Ok(()),
        false => Err(defect(
            "lacks the certificate policy that its CAs require; issue it again with that policy",
        )),
    }
}

/// The extended key usages that allow `usage`.
pub(super) fn purposes(usage: Usage) -> [&'static [u8]; 2] {
    match usage {
        Usage::Server => [SERVER_AUTH, ANY_PURPOSE],
        Usage::Client => [CLIENT_AUTH, ANY_PURPOSE],
    }
}

impl Certificate<'_> {
    /// The checks of a leaf that do not depend on its issuer.
    pub(crate) fn check_as_leaf(
        &self,
        usage: Usage,
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        if standard::objection(self, usage, now).is_some() {
            self.check_alone(usage, now)?;
        }
        self.check_key_size()?;
        self.key.check_for_handshakes()
    }

    pub(super) fn check_key_size(&self) -> Result<(), CertificateError> {
        match self.key.rsa_bytes() > MAX_PRESENTED_RSA_BYTES {
            true => Err(defect(
                "has an RSA key of over 8192 bits in its chain; use a smaller key",
            )),
            false => Ok(()),
        }
    }

    /// The fallback's checks of every certificate in a path, the trusted one included.
    pub(super) fn check_alone(&self, usage: Usage, time: UnixTime) -> Result<(), CertificateError> {
        if let Some(flaw) = self.flaw {
            return Err(defect(flaw));
        }
        if self.extensions.has_unknown_critical {
            return Err(defect(
                "has an unsupported critical extension; issue it again",
            ));
        }
        self.check_dates(time)?;
        self.check_purpose(usage)
    }

    pub(super) fn check_dates(&self, time: UnixTime) -> Result<(), CertificateError> {
        let [not_before, not_after] = [self.not_before, self.not_after]
            .map(|seconds| UnixTime::since_unix_epoch(std::time::Duration::from_secs(seconds)));
        if time < not_before {
            return Err(CertificateError::NotValidYetContext { time, not_before });
        }
        if time > not_after {
            return Err(CertificateError::ExpiredContext { time, not_after });
        }
        Ok(())
    }

    pub(super) fn check_purpose(&self, usage: Usage) -> Result<(), CertificateError> {
        let required = match usage {
            Usage::Server => ExtendedKeyPurpose::ServerAuth,
            Usage::Client => ExtendedKeyPurpose::ClientAuth,
        };
        let own = &self.extensions.purposes;
        if own.is_empty() || purposes(usage).iter().any(|id| own.contains(id)) {
            return Ok(());
        }
        let presented = Vec::new();
        Err(CertificateError::InvalidPurposeContext {
            required,
            presented,
        })
    }

    pub(super) fn check_depth(&self, below: usize) -> Result<(), CertificateError> {
        match self.extensions.max_intermediates {
            Some(max) if below > max => Err(self.blame(TOO_DEEP)),
            _ => Ok(()),
        }
    }

    /// The defect of a leaf, given that of this CA above it.
    pub(super) fn blame(&self, why: &str) -> CertificateError {
        defect(format!(
            "depends on the CA '{}', which {why}",
            printable(&self.common_name)
        ))
    }
}
