//! Reads certificates, keys and CAs from PEM files. An error names the file and never quotes it.

use std::fmt::Display;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use quorate_types::Error;
use rustls::CertificateError;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::sign::CertifiedKey;

use crate::explain::certificate_defect;
use crate::pem::{self, Block};
use crate::{Certificate, Reloading, Roots, signer};

/// Far more than a bundle of all public CAs takes.
const MAX_PEM_MIB: u64 = 16;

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
        let leaf = Certificate::parse(leaf).ok_or(CertificateError::BadEncoding);
        let checked = leaf.and_then(|leaf| leaf.check_as_leaf(self, UnixTime::now()));
        checked.err().map(|error| certificate_defect(&error))
    }
}

/// A client's identity from PEM texts: its certificate of any version followed by any CAs, and its key.
///
/// # Errors
/// `InvalidArgument` unless the texts hold a usable certificate and its key.
pub fn identity_from_pem(cert: &[u8], key: &[u8]) -> Result<CertifiedKey, Error> {
    let bad = |why: &str| Error::invalid(format!("the client certificate {why}"));
    let chain = certificates(cert).map_err(bad)?;
    if let Some(defect) = Usage::Client.defect(&chain[0]) {
        return Err(bad(&defect));
    }
    let identity = private_key(key).ok().and_then(|key| identity(chain, &key));
    identity.ok_or_else(|| bad("has no matching key in unencrypted PEM"))
}

/// `None` unless the key is that of the first certificate.
fn identity(chain: Vec<CertificateDer<'static>>, key: &PrivateKeyDer<'_>) -> Option<CertifiedKey> {
    let signer = signer::signer(key, Certificate::parse(chain.first()?)?.key)?;
    Some(CertifiedKey::new(chain, signer))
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
    private_key(&read("key", path)?).map_err(|why| invalid("key", path, why))
}

fn private_key(text: &[u8]) -> Result<PrivateKeyDer<'static>, &'static str> {
    let blocks = pem::blocks(text);
    let keys = || blocks.iter().filter(|block| block.is_key());
    let mut plain = keys().filter(|block| !block.is_encrypted);
    match plain.find_map(|block| signer::classify(block.der.clone()?)) {
        Some(key) => Ok(key),
        None if keys().any(|block| block.is_encrypted) => {
            Err("is encrypted; decrypt it with 'openssl pkey -in FILE -out NEW_FILE'")
        }
        None if keys().next().is_some() => Err(DAMAGED),
        None if blocks.iter().any(|block| block.label == CERTIFICATE) => {
            Err("has no private key, but a certificate; check whether the two files are swapped")
        }
        None => Err(
            "has no private key in PEM format; check the path, or convert a DER key with 'openssl pkey'",
        ),
    }
}

fn read_identity(cert: &Path, key: &Path, usage: Usage) -> Result<CertifiedKey, Error> {
    let chain = read_certificates(cert)?;
    if let Some(defect) = usage.defect(&chain[0]) {
        let why = format!("begins with a certificate that {defect}");
        return Err(invalid("certificate", cert, why));
    }
    // The other side may have a renewed copy of that CA, so this is no error.
    let now = UnixTime::now().as_secs();
    let cas = chain[1..].iter().filter_map(|der| Certificate::parse(der));
    for ca in cas.filter(|ca| ca.not_after < now) {
        tracing::warn!(
            path = %cert.display(),
            ca = ?ca.common_name,
            "a CA in the certificate's chain has expired, so the other side may reject it; renew that CA"
        );
    }
    identity(chain, &read_key(key)?).ok_or_else(|| {
        let why = format!(
            "does not match the first certificate in {}; use the key for which that certificate was issued",
            cert.display()
        );
        invalid("key", key, why)
    })
}

/// The CAs of a file, and their certificates.
///
/// # Errors
/// `InvalidArgument` if the file cannot be read or has none.
pub fn read_roots(path: &Path) -> Result<(Roots, Vec<CertificateDer<'static>>), Error> {
    read_roots_as("CA", path)
}

/// `kind` is what errors call the file.
pub(crate) fn read_roots_as(
    kind: &str,
    path: &Path,
) -> Result<(Roots, Vec<CertificateDer<'static>>), Error> {
    roots(&read(kind, path)?).map_err(|why| invalid(kind, path, why))
}

/// A credentials file also has its holder's key and certificate, and that must not become a CA, as one of version 1
/// would. So in a file with a key, a leaf is skipped if its issuer is there too.
pub(crate) fn roots(text: &[u8]) -> Result<(Roots, Vec<CertificateDer<'static>>), &'static str> {
    let blocks = pem::blocks(text);
    let has_key = blocks.iter().any(Block::is_key);
    // etcd ignores the labels in a CA file.
    let all = select(blocks, |der| Certificate::parse(der).is_some())?;
    let parsed: Option<Vec<_>> = all.iter().map(|der| Certificate::parse(der)).collect();
    let parsed = parsed.ok_or("has a certificate that cannot be parsed; replace it")?;
    let is_holder = |one: &Certificate<'_>| {
        has_key
            && !one.is_ca()
            && one.issuer != one.subject
            && parsed.iter().any(|other| other.subject == one.issuer)
    };
    let kept = all.iter().zip(&parsed).filter(|(_, one)| !is_holder(one));
    let kept: Vec<_> = kept.map(|(der, _)| der.clone()).collect();
    Ok((Roots::new(kept.clone()), kept))
}

const CERTIFICATE: &[u8] = b"CERTIFICATE";
const DAMAGED: &str = "is not valid PEM; it may be truncated or damaged";

fn certificates(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, &'static str> {
    select(pem::blocks(text), |_| false)
}

/// The blocks that are labelled as certificates, and the others that are wanted; at least one.
fn select(
    blocks: Vec<Block>,
    is_wanted: impl Fn(&[u8]) -> bool,
) -> Result<Vec<CertificateDer<'static>>, &'static str> {
    let (mut found, mut is_damaged) = (Vec::new(), false);
    let has_key = blocks.iter().any(Block::is_key);
    for Block { label, der, .. } in blocks {
        match der {
            Some(der) if label == CERTIFICATE || is_wanted(&der) => found.push(der.into()),
            der => is_damaged |= der.is_none() && label == CERTIFICATE,
        }
    }
    if !found.is_empty() {
        if is_damaged {
            tracing::warn!("skipping a truncated or damaged certificate in a PEM file");
        }
        return Ok(found);
    }
    Err(match (is_damaged, has_key) {
        (true, _) => DAMAGED,
        (_, true) => {
            "has no certificate, but a private key; check whether the two files are swapped"
        }
        _ => {
            "has no certificate in PEM format; check the path, or convert a DER certificate with 'openssl x509'"
        }
    })
}

fn read(kind: &str, path: &Path) -> Result<Vec<u8>, Error> {
    read_file(kind, path, MAX_PEM_MIB)
}

/// The bytes of a file that may be binary. `kind` is what errors call it.
///
/// # Errors
/// `InvalidArgument` if the file cannot be read, or is too large.
pub fn read_file(kind: &str, path: &Path, max_mib: u64) -> Result<Vec<u8>, Error> {
    let name = path.as_os_str().as_encoded_bytes();
    if name.windows(10).any(|part| part == b"-----BEGIN") {
        let why = format!("expected the path of a {kind} file, not its contents");
        return Err(Error::invalid(why));
    }
    let (mut text, max_bytes) = (Vec::new(), max_mib << 20);
    let read = File::open(path).and_then(|file| file.take(max_bytes + 1).read_to_end(&mut text));
    let why = match read {
        Ok(length) if length as u64 <= max_bytes => return Ok(text),
        Ok(_) => format!("is larger than {max_mib} MiB; check the path"),
        Err(error) => format!("cannot be read: {error}; check the path and its permissions"),
    };
    Err(invalid(kind, path, why))
}

fn invalid(kind: &str, path: &Path, why: impl Display) -> Error {
    let message = format!("the {kind} file {} {why}", path.display());
    Error::invalid(message)
}
