//! Reads certificates, keys and CAs from PEM files. An error names the file and never quotes it.

use std::fmt::Display;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use quorate_types::{Error, ErrorCode};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, RootCertStore};
use webpki::{EndEntityCert, KeyUsage};

use crate::explain::{certificate_defect, webpki_defect};
use crate::{Reloading, provider};

/// Far more than a bundle of all public CAs takes.
const MAX_FILE_BYTES: u64 = 16 << 20;

/// The side of a connection on which a certificate is presented.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Usage {
    /// The extended key usage serverAuth.
    Server,
    /// The extended key usage clientAuth.
    Client,
}

impl Usage {
    /// A certificate chain for this side, leaf first, with the key that belongs to it.
    ///
    /// # Errors
    /// `InvalidArgument` if the other side would reject them whatever CAs it trusts.
    pub fn load(self, cert: &Path, key: &Path) -> Result<Reloading<CertifiedKey>, Error> {
        let paths = (cert.to_owned(), key.to_owned());
        Reloading::new(&[cert, key], move || {
            read_identity(&paths.0, &paths.1, self)
        })
    }

    /// Why a certificate cannot be presented on this side now, whoever issued it: a predicate, and the fix.
    #[must_use]
    pub fn defect(self, leaf: &CertificateDer<'_>) -> Option<String> {
        let (usage, name) = match self {
            Self::Server => (KeyUsage::server_auth(), "serverAuth"),
            Self::Client => (KeyUsage::client_auth(), "clientAuth"),
        };
        // Without CAs, path building ends in UnknownIssuer once the certificate itself has passed.
        let error = EndEntityCert::try_from(leaf).and_then(|leaf| {
            let path = leaf.verify_for_usage(&[], &[], &[], UnixTime::now(), usage, None, None);
            path.map(drop)
        });
        Some(match error.err()? {
            webpki::Error::UnknownIssuer => return None,
            webpki::Error::CertExpired { time, not_after } => {
                certificate_defect(&CertificateError::ExpiredContext { time, not_after })
            }
            webpki::Error::CertNotValidYet { time, not_before } => {
                certificate_defect(&CertificateError::NotValidYetContext { time, not_before })
            }
            webpki::Error::RequiredEkuNotFoundContext(_) => format!(
                "lacks the extended key usage {name}; issue it again with extendedKeyUsage = serverAuth, clientAuth"
            ),
            other => webpki_defect(&other),
        })
    }
}

/// The certificates of a file, in order; at least one.
///
/// # Errors
/// `InvalidArgument` if the file cannot be read or has none.
pub fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Error> {
    let kind = "certificate";
    certificates(&read(kind, path)?).map_err(|why| invalid(kind, path, why))
}

/// The first private key of a file.
///
/// # Errors
/// `InvalidArgument` if the file cannot be read, or has no unencrypted key.
pub fn read_key(path: &Path) -> Result<PrivateKeyDer<'static>, Error> {
    let text = read("key", path)?;
    let contains = |marker: &[u8]| text.windows(marker.len()).any(|part| part == marker);
    PrivateKeyDer::from_pem_slice(&text).map_err(|error| {
        let why = match error {
            _ if contains(b"ENCRYPTED PRIVATE KEY") || contains(b"Proc-Type: 4,ENCRYPTED") => {
                "is encrypted; decrypt it with 'openssl pkey -in FILE -out NEW_FILE'"
            }
            pem::Error::NoItemsFound if contains(b"BEGIN CERTIFICATE") => {
                "has no private key, but a certificate; check whether the two files are swapped"
            }
            pem::Error::NoItemsFound => {
                "has no private key in PEM format; check the path, or convert a DER key with 'openssl pkey'"
            }
            _ => DAMAGED,
        };
        invalid("key", path, why)
    })
}

fn read_identity(cert: &Path, key: &Path, usage: Usage) -> Result<CertifiedKey, Error> {
    let chain = read_certificates(cert)?;
    if let Some(defect) = usage.defect(&chain[0]) {
        let why = format!("begins with a certificate that {defect}");
        return Err(invalid("certificate", cert, why));
    }
    CertifiedKey::from_der(chain, read_key(key)?, &provider()).map_err(|error| {
        let why = match error {
            rustls::Error::InconsistentKeys(_) => format!(
                "does not match the first certificate in {}; use the key for which that certificate was issued",
                cert.display()
            ),
            _ => "has an unsupported key; use ECDSA P-256 or P-384, Ed25519, or RSA with 2048 to 4096 bits"
                .to_owned(),
        };
        invalid("key", key, why)
    })
}

/// The CAs of a file, and their certificates.
///
/// # Errors
/// `InvalidArgument` if the file cannot be read or has none.
pub fn read_roots(path: &Path) -> Result<(RootCertStore, Vec<CertificateDer<'static>>), Error> {
    read_roots_as("CA", path)
}

/// `kind` is what errors call the file.
pub(crate) fn read_roots_as(
    kind: &str,
    path: &Path,
) -> Result<(RootCertStore, Vec<CertificateDer<'static>>), Error> {
    roots(&read(kind, path)?).map_err(|why| invalid(kind, path, why))
}

/// A credentials file also has its holder's certificate, which must not become a CA: whoever has the key could then
/// issue a server's certificate. So a leaf is skipped if its issuer is in the file too.
pub(crate) fn roots(
    text: &[u8],
) -> Result<(RootCertStore, Vec<CertificateDer<'static>>), &'static str> {
    let all = certificates(text)?;
    let anchors = all.iter().map(webpki::anchor_from_trusted_cert);
    let anchors = anchors.collect::<Result<Vec<_>, _>>();
    let anchors = anchors.map_err(|_| "has a certificate that cannot be parsed; replace it")?;
    let is_issued_leaf = |certificate: &CertificateDer<'_>| {
        let Ok(parsed) = EndEntityCert::try_from(certificate) else {
            return false;
        };
        let mut subjects = anchors.iter().map(|anchor| anchor.subject.as_ref());
        parsed.issuer() != parsed.subject()
            && subjects.any(|subject| subject == parsed.issuer())
            && !is_ca(&parsed)
    };
    let (mut store, mut kept) = (RootCertStore::empty(), Vec::new());
    for (certificate, anchor) in all.iter().zip(&anchors) {
        if !is_issued_leaf(certificate) {
            store.roots.push(anchor.to_owned());
            kept.push(certificate.clone());
        }
    }
    Ok((store, kept))
}

/// Whether a certificate is currently valid and has CA:TRUE.
fn is_ca(certificate: &EndEntityCert<'_>) -> bool {
    let (now, usage) = (UnixTime::now(), KeyUsage::server_auth());
    let path = certificate.verify_for_usage(&[], &[], &[], now, usage, None, None);
    matches!(path, Err(webpki::Error::CaUsedAsEndEntity))
}

const DAMAGED: &str = "is not valid PEM; it may be truncated or damaged";

pub(crate) fn certificates(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, &'static str> {
    match CertificateDer::pem_slice_iter(text).collect::<Result<Vec<_>, _>>() {
        Ok(found) if found.is_empty() && PrivateKeyDer::from_pem_slice(text).is_ok() => {
            Err("has no certificate, but a private key; check whether the two files are swapped")
        }
        Ok(found) if found.is_empty() => Err(
            "has no certificate in PEM format; check the path, or convert a DER certificate with 'openssl x509'",
        ),
        found => found.map_err(|_| DAMAGED),
    }
}

fn read(kind: &str, path: &Path) -> Result<Vec<u8>, Error> {
    let name = path.as_os_str().as_encoded_bytes();
    if name.windows(10).any(|part| part == b"-----BEGIN") {
        let why = format!("expected the path of a {kind} file, not its contents");
        return Err(Error::new(ErrorCode::InvalidArgument, why));
    }
    let mut text = Vec::new();
    let read =
        File::open(path).and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_end(&mut text));
    let why = match read {
        Ok(length) if length as u64 <= MAX_FILE_BYTES => {
            // Windows tools write a byte order mark.
            let mark = if text.starts_with(b"\xef\xbb\xbf") {
                3
            } else {
                0
            };
            return Ok(text.split_off(mark));
        }
        Ok(_) => "is larger than 16 MiB; check the path".to_owned(),
        Err(error) => format!("cannot be read: {error}; check the path and its permissions"),
    };
    Err(invalid(kind, path, why))
}

fn invalid(kind: &str, path: &Path, why: impl Display) -> Error {
    let message = format!("the {kind} file {} {why}", path.display());
    Error::new(ErrorCode::InvalidArgument, message)
}
