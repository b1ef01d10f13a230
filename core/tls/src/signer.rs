//! Turns a private key in PKCS #1, SEC 1 or PKCS #8 into the signer of a certificate's handshakes.
//!
//! ring signs with the keys that it can use. RustCrypto signs with P-521, and with RSA keys that are above 4096 bits or
//! otherwise unusual. Its ECDSA is deterministic, and its RSA asks the kernel for each random number, so neither has
//! state that a fork would copy.

use std::fmt;
use std::sync::Arc;

use der::Encode as _;
use der::asn1::AnyRef;
use p521::ecdsa::signature::Signer as _;
use rsa::sha2::{Sha256, Sha384, Sha512};
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::{Signer, SigningKey};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};

use crate::signature::{Algorithm, Curve, Hash, PublicKey, SCHEMES, number};
use crate::x509::reader::{BIT_STRING, CONSTRUCTED, INTEGER, OCTET_STRING, Reader, SEQUENCE};

/// An Ed25519 key in PKCS #8, up to its seed (RFC 8410, section 7).
const ED25519_PREFIX: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

/// Tells the format of a key by its contents, since tools often write the wrong PEM label.
pub(crate) fn classify(der: Vec<u8>) -> Option<PrivateKeyDer<'static>> {
    let mut fields = Reader(&der).enter(SEQUENCE)?;
    fields.read(INTEGER)?;
    let (tag, _) = fields.any()?;
    match tag {
        INTEGER => Some(PrivateKeyDer::Pkcs1(der.into())),
        OCTET_STRING => Some(PrivateKeyDer::Sec1(der.into())),
        SEQUENCE => Some(PrivateKeyDer::Pkcs8(der.into())),
        _ => None,
    }
}

/// `None` unless `key` is the private half of `public`.
pub(crate) fn signer(
    key: &PrivateKeyDer<'_>,
    public: PublicKey<'_>,
) -> Option<Arc<dyn SigningKey>> {
    let inner = unwrapped(key)?;
    match public {
        PublicKey::Ecdsa(curve, point) => ecdsa_signer(inner, curve, point),
        PublicKey::Ed25519(public) => {
            let plain = [ED25519_PREFIX, Reader(inner).read(OCTET_STRING)?].concat();
            let key = any_supported_type(&PrivateKeyDer::Pkcs8(plain.into())).ok()?;
            let is_pair = key.public_key()?.ends_with(public);
            is_pair.then_some(key)
        }
        PublicKey::Rsa { n, e } => rsa_signer(inner, n, e),
        PublicKey::Unsupported => None,
    }
}

/// The signer of an RSA key of any size, and its public key in PKCS #1. `None` for a key of another kind.
#[must_use]
pub fn rsa_pair(key: &PrivateKeyDer<'_>) -> Option<(Arc<dyn SigningKey>, Vec<u8>)> {
    let inner = unwrapped(key)?;
    let mut fields = Reader(inner).enter(SEQUENCE)?;
    fields.read(INTEGER)?;
    let (n, e) = (fields.whole(INTEGER)?, fields.whole(INTEGER)?);
    let signer = rsa_signer(inner, Reader(n).unsigned()?, Reader(e).unsigned()?)?;
    Some((signer, element(SEQUENCE, &[n, e])?))
}

/// Without the wrapper of PKCS #8.
fn unwrapped<'a>(key: &'a PrivateKeyDer<'_>) -> Option<&'a [u8]> {
    let PrivateKeyDer::Pkcs8(_) = key else {
        return Some(key.secret_der());
    };
    let mut fields = Reader(key.secret_der()).enter(SEQUENCE)?;
    fields.read(INTEGER)?;
    fields.read(SEQUENCE)?;
    fields.read(OCTET_STRING)
}

fn ecdsa_signer(sec1: &[u8], curve: Curve, point: &[u8]) -> Option<Arc<dyn SigningKey>> {
    let mut fields = Reader(sec1).enter(SEQUENCE)?;
    fields.read(INTEGER)?;
    // Some tools add zeros to the scalar, or strip them.
    let (written, size) = (fields.read(OCTET_STRING)?, point.len() / 2);
    let padded = [&vec![0; size][..], written].concat();
    let (zeros, scalar) = padded.split_at(written.len());
    if zeros.iter().any(|byte| *byte != 0) {
        return None;
    }
    if curve == Curve::P521 {
        let key = p521::ecdsa::SigningKey::from_slice(scalar).ok()?;
        let is_pair = key.verifying_key().to_sec1_point(false).as_bytes() == point;
        return is_pair.then(|| Arc::new(Key::P521(Arc::new(key))) as Arc<dyn SigningKey>);
    }
    // ring needs the public key, which is optional in the file, and checks that the two are a pair.
    let public = element(BIT_STRING, &[&[0], point])?;
    let scalar = element(OCTET_STRING, &[scalar])?;
    let public = element(CONSTRUCTED + 1, &[&public])?;
    let complete = element(SEQUENCE, &[&[INTEGER, 1, 1], &scalar, &public])?;
    any_supported_type(&PrivateKeyDer::Sec1(complete.into())).ok()
}

fn element(tag: u8, contents: &[&[u8]]) -> Option<Vec<u8>> {
    let tag = der::Decode::from_der(&[tag]).ok()?;
    let contents = contents.concat();
    let mut buffer = vec![0; contents.len() + 8];
    let encoded = AnyRef::new(tag, &contents)
        .ok()?
        .encode_to_slice(&mut buffer);
    Some(encoded.ok()?.to_vec())
}

fn rsa_signer(pkcs1: &[u8], n: &[u8], e: &[u8]) -> Option<Arc<dyn SigningKey>> {
    let mut fields = Reader(pkcs1).enter(SEQUENCE)?;
    fields.read(INTEGER)?;
    if fields.unsigned()? != n || fields.unsigned()? != e {
        return None;
    }
    if let Ok(key) = any_supported_type(&PrivateKeyDer::Pkcs1(pkcs1.into())) {
        return Some(key);
    }
    let next = |fields: &mut Reader<'_>| number(fields.unsigned()?, n.len());
    let d = next(&mut fields)?;
    let mut primes = vec![next(&mut fields)?, next(&mut fields)?];
    // The values for the Chinese remainder theorem are computed again.
    for _ in 0..3 {
        fields.optional(INTEGER)?;
    }
    let more = Reader(fields.optional(SEQUENCE)?.unwrap_or_default());
    primes.extend(more.all(|list| next(&mut list.enter(SEQUENCE)?))?);
    let (n, e) = (number(n, n.len())?, number(e, e.len())?);
    let key = rsa::PrivateKey::from_components(n, e, d, primes).ok()?;
    Some(Arc::new(Key::Rsa(Arc::new(key))))
}

/// A key that ring cannot use.
#[derive(Clone)]
enum Key {
    P521(Arc<p521::ecdsa::SigningKey>),
    Rsa(Arc<rsa::PrivateKey>),
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({:?})", self.algorithm())
    }
}

impl SigningKey for Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let (scheme, algorithm) = SCHEMES.into_iter().find(|(scheme, algorithm)| {
            let fits = match self {
                Self::P521(_) => matches!(algorithm, Algorithm::Ecdsa(Hash::Sha512)),
                Self::Rsa(_) => matches!(algorithm, Algorithm::Pss(_) | Algorithm::Pkcs1(_)),
            };
            fits && offered.contains(scheme)
        })?;
        let key = self.clone();
        Some(Box::new(Chosen {
            key,
            scheme,
            algorithm,
        }))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        match self {
            Self::P521(_) => SignatureAlgorithm::ECDSA,
            Self::Rsa(_) => SignatureAlgorithm::RSA,
        }
    }
}

#[derive(Debug)]
struct Chosen {
    key: Key,
    scheme: SignatureScheme,
    algorithm: Algorithm,
}

impl Signer for Chosen {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signature = match &self.key {
            Key::P521(key) => {
                let signature: Option<p521::ecdsa::Signature> = key.try_sign(message).ok();
                signature.map(|signature| signature.to_der().as_bytes().to_vec())
            }
            Key::Rsa(key) => match self.algorithm {
                Algorithm::Pss(Hash::Sha256) => key.pss_sign::<Sha256>(message).ok(),
                Algorithm::Pss(Hash::Sha384) => key.pss_sign::<Sha384>(message).ok(),
                Algorithm::Pss(Hash::Sha512) => key.pss_sign::<Sha512>(message).ok(),
                Algorithm::Pkcs1(Hash::Sha256) => key.pkcs1v15_sign::<Sha256>(message).ok(),
                Algorithm::Pkcs1(Hash::Sha384) => key.pkcs1v15_sign::<Sha384>(message).ok(),
                Algorithm::Pkcs1(Hash::Sha512) => key.pkcs1v15_sign::<Sha512>(message).ok(),
                Algorithm::Ecdsa(_) | Algorithm::Ed25519 => None,
            },
        };
        signature.ok_or_else(|| Error::General("cannot sign the handshake".to_owned()))
    }

    fn scheme(&self) -> SignatureScheme {
        self.scheme
    }
}
