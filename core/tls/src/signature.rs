//! Verifies the signatures of certificates and handshakes.
//!
//! ring does what it can, which covers all ordinary certificates. RustCrypto does the rest: P-224, P-521, ECDSA with
//! SHA-512, and RSA above 8192 bits.

use p521::ecdsa::signature::hazmat::PrehashVerifier as _;
use ring::signature::{self as by_ring, RsaPublicKeyComponents, UnparsedPublicKey};
use rsa::BoxedUint;
use rsa::sha2::{Sha256, Sha384, Sha512};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::{
    CertificateError, DigitallySignedStruct, Error, PeerMisbehaved, ProtocolVersion,
    SignatureScheme,
};

use crate::Certificate;
use crate::explain::defect;
use crate::x509::reader::{CONSTRUCTED, INTEGER, NULL, OID, Reader, SEQUENCE};

/// In bytes, so that the keys of old generators pass, which fall one bit short of 2048.
const RSA_BYTES: std::ops::RangeInclusive<usize> = 2_048 / 8..=16_384 / 8;
pub(crate) const RING_MAX_RSA_BYTES: usize = 8_192 / 8;

/// The prefixes of OIDs: 1.2.840.113549.1.1, 1.2.840.10045 and 2.16.840.1.101.3.4.2.
const PKCS1: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1];
const X9_62: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d];
const SHA2: &[u8] = &[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2];
const ED25519: &[u8] = &[0x2b, 0x65, 0x70];
const DSA: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x38, 4, 1];

pub(crate) const UNSUPPORTED_KEY: &str = "has an unsupported key; use ECDSA P-256, P-384 or P-521, Ed25519, or RSA with 2048 to 8192 bits";

/// The signatures of a handshake, in the order of preference.
pub(crate) const SCHEMES: [(SignatureScheme, Algorithm); 10] = [
    (
        SignatureScheme::ECDSA_NISTP384_SHA384,
        Algorithm::Ecdsa(Hash::Sha384),
    ),
    (
        SignatureScheme::ECDSA_NISTP256_SHA256,
        Algorithm::Ecdsa(Hash::Sha256),
    ),
    (
        SignatureScheme::ECDSA_NISTP521_SHA512,
        Algorithm::Ecdsa(Hash::Sha512),
    ),
    (SignatureScheme::ED25519, Algorithm::Ed25519),
    (
        SignatureScheme::RSA_PSS_SHA512,
        Algorithm::Pss(Hash::Sha512),
    ),
    (
        SignatureScheme::RSA_PSS_SHA384,
        Algorithm::Pss(Hash::Sha384),
    ),
    (
        SignatureScheme::RSA_PSS_SHA256,
        Algorithm::Pss(Hash::Sha256),
    ),
    (
        SignatureScheme::RSA_PKCS1_SHA512,
        Algorithm::Pkcs1(Hash::Sha512),
    ),
    (
        SignatureScheme::RSA_PKCS1_SHA384,
        Algorithm::Pkcs1(Hash::Sha384),
    ),
    (
        SignatureScheme::RSA_PKCS1_SHA256,
        Algorithm::Pkcs1(Hash::Sha256),
    ),
];

/// The schemes that [`verify_handshake`] accepts.
#[must_use]
pub fn signature_schemes() -> Vec<SignatureScheme> {
    SCHEMES.map(|(scheme, _)| scheme).to_vec()
}

/// Verifies that the other side of a handshake has the key of its certificate.
///
/// # Errors
/// The signature is wrong, or not allowed for that key in this version of TLS.
pub fn verify_handshake(
    version: ProtocolVersion,
    message: &[u8],
    certificate: &[u8],
    signature: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let (scheme, signature) = (signature.scheme, signature.signature());
    verify_signature(version, message, certificate, scheme, signature)
}

/// Verifies a recorded handshake signature, like [`verify_handshake`].
///
/// # Errors
/// The same.
pub fn verify_signature(
    version: ProtocolVersion,
    message: &[u8],
    certificate: &[u8],
    scheme: SignatureScheme,
    signature: &[u8],
) -> Result<HandshakeSignatureValid, Error> {
    let key = Certificate::parse(certificate)
        .ok_or(CertificateError::BadEncoding)?
        .key;
    key.check_for_handshakes()?;
    // TLS 1.3 drops PKCS #1, and ties each hash to one curve.
    let is_allowed = |algorithm: &Algorithm| match (*algorithm, key) {
        _ if version == ProtocolVersion::TLSv1_2 => true,
        (Algorithm::Pkcs1(_), _) => false,
        (Algorithm::Ecdsa(hash), PublicKey::Ecdsa(curve, _)) => hash == curve.hash(),
        _ => true,
    };
    let found = SCHEMES.iter().find(|(known, _)| *known == scheme);
    let algorithm = found.map(|(_, algorithm)| *algorithm).filter(is_allowed);
    let algorithm = algorithm.ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
    key.verify(algorithm, message, signature)?;
    Ok(HandshakeSignatureValid::assertion())
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Hash {
    Sha256,
    Sha384,
    Sha512,
}

impl Hash {
    /// From the contents of an AlgorithmIdentifier.
    fn parse(identifier: Reader<'_>) -> Option<Self> {
        let (id, parameters) = identifier.algorithm()?;
        let hash = match id.strip_prefix(SHA2)? {
            [1] => Self::Sha256,
            [2] => Self::Sha384,
            [3] => Self::Sha512,
            _ => return None,
        };
        (parameters.0.is_empty() || parameters.0 == NULL).then_some(hash)
    }

    fn algorithm(self) -> &'static ring::digest::Algorithm {
        match self {
            Self::Sha256 => &ring::digest::SHA256,
            Self::Sha384 => &ring::digest::SHA384,
            Self::Sha512 => &ring::digest::SHA512,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Algorithm {
    Ecdsa(Hash),
    Ed25519,
    Pkcs1(Hash),
    Pss(Hash),
}

impl Algorithm {
    /// From the contents of an AlgorithmIdentifier.
    pub(crate) fn parse(mut identifier: Reader<'_>) -> Option<Self> {
        let id = identifier.read(OID)?;
        Some(match (id.strip_prefix(PKCS1), id.strip_prefix(X9_62)) {
            (Some([10]), _) => Self::Pss(pss_hash(identifier.enter(SEQUENCE)?)?),
            (Some([11]), _) => Self::Pkcs1(Hash::Sha256),
            (Some([12]), _) => Self::Pkcs1(Hash::Sha384),
            (Some([13]), _) => Self::Pkcs1(Hash::Sha512),
            (_, Some([4, 3, 2])) => Self::Ecdsa(Hash::Sha256),
            (_, Some([4, 3, 3])) => Self::Ecdsa(Hash::Sha384),
            (_, Some([4, 3, 4])) => Self::Ecdsa(Hash::Sha512),
            _ if id == ED25519 && identifier.0.is_empty() => Self::Ed25519,
            _ => return None,
        })
    }
}

/// The hash of PSS parameters that use it for the mask too, with a salt of its length (RFC 4055, section 3.1).
fn pss_hash(mut parameters: Reader<'_>) -> Option<Hash> {
    let mut explicit = |tag| {
        let mut field = parameters.enter(tag)?;
        field.enter(SEQUENCE).filter(|_| field.0.is_empty())
    };
    let hash = Hash::parse(explicit(CONSTRUCTED)?)?;
    let mut mask = explicit(CONSTRUCTED + 1)?;
    let is_usual = mask.read(OID)?.strip_prefix(PKCS1)? == [8]
        && Hash::parse(mask.enter(SEQUENCE)?)? == hash
        && parameters.enter(CONSTRUCTED + 2)?.count(INTEGER)?? == hash.algorithm().output_len()
        && match parameters.optional(CONSTRUCTED + 3)? {
            Some(trailer @ ([] | [INTEGER, ..])) => trailer.starts_with(&[INTEGER, 1, 1]),
            // Go takes a trailer field of another type for absent.
            _ => true,
        };
    is_usual.then_some(hash)
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Curve {
    /// Only for CAs: TLS has no scheme for it.
    P224,
    P256,
    P384,
    P521,
}

impl Curve {
    fn hash(self) -> Hash {
        match self {
            Self::P224 | Self::P256 => Hash::Sha256,
            Self::P384 => Hash::Sha384,
            Self::P521 => Hash::Sha512,
        }
    }
}

#[derive(Clone, Copy)]
pub(crate) enum PublicKey<'a> {
    /// An uncompressed point.
    Ecdsa(Curve, &'a [u8]),
    Ed25519(&'a [u8]),
    Rsa {
        n: &'a [u8],
        e: &'a [u8],
    },
    Unsupported,
}

impl<'a> PublicKey<'a> {
    /// From a SubjectPublicKeyInfo; `None` if it is malformed, or on an unknown curve.
    pub(crate) fn parse(info: &'a [u8]) -> Option<Self> {
        let mut info = Reader(info).enter(SEQUENCE)?;
        Self::new(info.enter(SEQUENCE)?, info.bits()?)
    }

    /// From the contents of its AlgorithmIdentifier, and its [bits](Reader::bits).
    pub(crate) fn new(identifier: Reader<'a>, (key, is_whole): (&'a [u8], bool)) -> Option<Self> {
        let (id, mut parameters) = identifier.algorithm()?;
        let positive = |numbers: &mut Reader<'a>| numbers.unsigned().filter(|one| *one != [0]);
        match (id.strip_prefix(PKCS1), id.strip_prefix(X9_62)) {
            (Some([1]), _) => {
                let mut numbers = Reader(key).enter(SEQUENCE)?;
                let n = positive(&mut numbers)?;
                let e = positive(&mut { numbers })?;
                numbers.count(INTEGER)?;
                (is_whole && parameters.0 == NULL).then_some(Self::Rsa { n, e })
            }
            (_, Some([2, 1])) => {
                macro_rules! on {
                    ($curve:ident, $name:ident) => {
                        $curve::ecdsa::VerifyingKey::from_sec1_bytes(key).map(|_| Curve::$name)
                    };
                }
                let curve = match parameters.read(OID)? {
                    [0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7] => on!(p256, P256),
                    [0x2b, 0x81, 4, 0, 33] => on!(p224, P224),
                    [0x2b, 0x81, 4, 0, 34] => on!(p384, P384),
                    [0x2b, 0x81, 4, 0, 35] => on!(p521, P521),
                    _ => return None,
                };
                (is_whole && key.starts_with(&[4])).then_some(Self::Ecdsa(curve.ok()?, key))
            }
            _ if id == ED25519 => {
                let key = (parameters.0.is_empty() && key.len() == 32).then_some(key)?;
                Some(if is_whole {
                    Self::Ed25519(key)
                } else {
                    Self::Unsupported
                })
            }
            _ if id == DSA => {
                let mut numbers = parameters.enter(SEQUENCE)?;
                (0..3).try_for_each(|_| positive(&mut numbers).map(drop))?;
                positive(&mut Reader(key)).map(|_| Self::Unsupported)
            }
            _ => Some(Self::Unsupported),
        }
    }

    /// The length of the modulus; 0 for another kind of key.
    pub(crate) fn rsa_bytes(self) -> usize {
        match self {
            Self::Rsa { n, .. } => n.len(),
            _ => 0,
        }
    }

    /// Fails, with the fix, for a key with which no signature is accepted.
    pub(crate) fn check(self) -> Result<(), CertificateError> {
        match self {
            // ring takes no exponent of over 33 bits.
            Self::Rsa { n, e } if RSA_BYTES.contains(&n.len()) && (e.len(), e[0]) < (5, 2) => {
                Ok(())
            }
            Self::Ecdsa(..) | Self::Ed25519(_) => Ok(()),
            _ => Err(defect(UNSUPPORTED_KEY)),
        }
    }

    pub(crate) fn check_for_handshakes(self) -> Result<(), CertificateError> {
        match self {
            Self::Ecdsa(Curve::P224, _) => Self::Unsupported.check(),
            _ => self.check(),
        }
    }

    pub(crate) fn verify(
        self,
        algorithm: Algorithm,
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), CertificateError> {
        let is_valid = match (self, algorithm) {
            (Self::Ecdsa(curve, point), Algorithm::Ecdsa(hash)) => {
                verify_ecdsa(curve, point, hash, message, signature)
            }
            (Self::Ed25519(key), Algorithm::Ed25519) => {
                let key = UnparsedPublicKey::new(&by_ring::ED25519, key);
                key.verify(message, signature).ok()
            }
            (Self::Rsa { n, e }, _) => verify_rsa(n, e, algorithm, message, signature),
            _ => None,
        };
        is_valid.ok_or(CertificateError::BadSignature)
    }
}

fn verify_ecdsa(
    curve: Curve,
    point: &[u8],
    hash: Hash,
    message: &[u8],
    signature: &[u8],
) -> Option<()> {
    macro_rules! verify_with {
        ($curve:ident) => {{
            let key = $curve::ecdsa::VerifyingKey::from_sec1_bytes(point).ok()?;
            let signature = $curve::ecdsa::Signature::from_der(signature).ok()?;
            let digest = ring::digest::digest(hash.algorithm(), message);
            key.verify_prehash(digest.as_ref(), &signature).ok()
        }};
    }
    let algorithm = match (curve, hash) {
        (Curve::P256, Hash::Sha256) => &by_ring::ECDSA_P256_SHA256_ASN1,
        (Curve::P256, Hash::Sha384) => &by_ring::ECDSA_P256_SHA384_ASN1,
        (Curve::P384, Hash::Sha256) => &by_ring::ECDSA_P384_SHA256_ASN1,
        (Curve::P384, Hash::Sha384) => &by_ring::ECDSA_P384_SHA384_ASN1,
        (Curve::P256, Hash::Sha512) => return verify_with!(p256),
        (Curve::P384, Hash::Sha512) => return verify_with!(p384),
        (Curve::P224, _) => return verify_with!(p224),
        (Curve::P521, _) => return verify_with!(p521),
    };
    UnparsedPublicKey::new(algorithm, point)
        .verify(message, signature)
        .ok()
}

fn verify_rsa(
    n: &[u8],
    e: &[u8],
    algorithm: Algorithm,
    message: &[u8],
    signature: &[u8],
) -> Option<()> {
    type Verify = fn(&rsa::PublicKey, &[u8], &[u8]) -> rsa::Result<()>;
    let (parameters, large): (_, Verify) = match algorithm {
        Algorithm::Pkcs1(Hash::Sha256) => (
            &by_ring::RSA_PKCS1_2048_8192_SHA256,
            rsa::PublicKey::pkcs1v15_verify::<Sha256>,
        ),
        Algorithm::Pkcs1(Hash::Sha384) => (
            &by_ring::RSA_PKCS1_2048_8192_SHA384,
            rsa::PublicKey::pkcs1v15_verify::<Sha384>,
        ),
        Algorithm::Pkcs1(Hash::Sha512) => (
            &by_ring::RSA_PKCS1_2048_8192_SHA512,
            rsa::PublicKey::pkcs1v15_verify::<Sha512>,
        ),
        Algorithm::Pss(Hash::Sha256) => (
            &by_ring::RSA_PSS_2048_8192_SHA256,
            rsa::PublicKey::pss_verify::<Sha256>,
        ),
        Algorithm::Pss(Hash::Sha384) => (
            &by_ring::RSA_PSS_2048_8192_SHA384,
            rsa::PublicKey::pss_verify::<Sha384>,
        ),
        Algorithm::Pss(Hash::Sha512) => (
            &by_ring::RSA_PSS_2048_8192_SHA512,
            rsa::PublicKey::pss_verify::<Sha512>,
        ),
        Algorithm::Ecdsa(_) | Algorithm::Ed25519 => return None,
    };
    if n.len() <= RING_MAX_RSA_BYTES {
        return RsaPublicKeyComponents { n, e }
            .verify(parameters, message, signature)
            .ok();
    }
    let bits = RSA_BYTES.start() * 8..=RSA_BYTES.end() * 8;
    let key = rsa::PublicKey::new_with_size_limits(number(n, n.len())?, number(e, e.len())?, bits);
    large(&key.ok()?, message, signature).ok()
}

/// A big-endian number, with room for `size` bytes.
pub(crate) fn number(bytes: &[u8], size: usize) -> Option<BoxedUint> {
    BoxedUint::from_be_slice(bytes, u32::try_from(size * 8).ok()?).ok()
}
