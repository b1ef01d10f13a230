//! Connects jsonwebtoken to ring, for which it has no backend.

use std::sync::Arc;

use jsonwebtoken::crypto::{CryptoProvider, JwtSigner, JwtVerifier, KeyUtils};
use jsonwebtoken::signature::{Error, Signer, Verifier};
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind, EncodingKey};
use ring::hmac;
use ring::rand::SystemRandom;
use ring::signature::{
    self, EcdsaKeyPair, EcdsaSigningAlgorithm, Ed25519KeyPair, KeyPair as _, RsaParameters,
    RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm,
};
use rustls::SignatureScheme;
use rustls::sign::SigningKey;
use x509_parser::der_parser::parse_der;

/// Public keys of 2048 to 8192 bits in PKCS #1, which ring verifies with.
const RSA_KEY_BYTES: std::ops::RangeInclusive<usize> = 268..=1040;

static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |method, key: &EncodingKey| Ok(Box::new(Key(*method, key.as_bytes().to_vec()))),
    verifier_factory: |method, key: &DecodingKey| match key.kind() {
        DecodingKeyKind::SecretOrDer(bytes) => Ok(Box::new(Key(*method, bytes.clone()))),
        DecodingKeyKind::RsaModulusExponent { n, e } => {
            // Some issuers publish a leading zero, which ring rejects.
            let [n, e] = [n, e].map(|number| number.strip_prefix(&[0]).unwrap_or(number).to_vec());
            Ok(Box::new(RsaKey(*method, RsaPublicKeyComponents { n, e })))
        }
    },
    // Only for creating JWKs.
    key_utils: KeyUtils::new_unimplemented(),
};

pub(in crate::auth) fn install() {
    // It fails if this one is installed already.
    let _ = PROVIDER.install_default();
}

/// ring's algorithms for a method.
enum Scheme {
    Hmac(hmac::Algorithm),
    Rsa(SignatureScheme, &'static RsaParameters),
    Ecdsa(
        &'static EcdsaSigningAlgorithm,
        &'static dyn VerificationAlgorithm,
    ),
    Ed25519,
}

fn scheme(method: Algorithm) -> Option<Scheme> {
    use signature::*;
    Some(match method {
        Algorithm::HS256 => Scheme::Hmac(hmac::HMAC_SHA256),
        Algorithm::HS384 => Scheme::Hmac(hmac::HMAC_SHA384),
        Algorithm::HS512 => Scheme::Hmac(hmac::HMAC_SHA512),
        Algorithm::RS256 => Scheme::Rsa(
            SignatureScheme::RSA_PKCS1_SHA256,
            &RSA_PKCS1_2048_8192_SHA256,
        ),
        Algorithm::RS384 => Scheme::Rsa(
            SignatureScheme::RSA_PKCS1_SHA384,
            &RSA_PKCS1_2048_8192_SHA384,
        ),
        Algorithm::RS512 => Scheme::Rsa(
            SignatureScheme::RSA_PKCS1_SHA512,
            &RSA_PKCS1_2048_8192_SHA512,
        ),
        Algorithm::PS256 => Scheme::Rsa(SignatureScheme::RSA_PSS_SHA256, &RSA_PSS_2048_8192_SHA256),
        Algorithm::PS384 => Scheme::Rsa(SignatureScheme::RSA_PSS_SHA384, &RSA_PSS_2048_8192_SHA384),
        Algorithm::PS512 => Scheme::Rsa(SignatureScheme::RSA_PSS_SHA512, &RSA_PSS_2048_8192_SHA512),
        Algorithm::ES256 => {
            Scheme::Ecdsa(&ECDSA_P256_SHA256_FIXED_SIGNING, &ECDSA_P256_SHA256_FIXED)
        }
        Algorithm::ES384 => {
            Scheme::Ecdsa(&ECDSA_P384_SHA384_FIXED_SIGNING, &ECDSA_P384_SHA384_FIXED)
        }
        Algorithm::EdDSA => Scheme::Ed25519,
        _ => return None,
    })
}

/// The public key of a private key in DER; `None` if that is not a key for this method.
pub(super) fn public_key(method: Algorithm, der: &[u8]) -> Option<Vec<u8>> {
    Some(match scheme(method)? {
        Scheme::Hmac(_) => return None,
        Scheme::Rsa(..) => Some(rsa(der)?.1).filter(|key| RSA_KEY_BYTES.contains(&key.len()))?,
        Scheme::Ecdsa(signing, _) => ecdsa(signing, der)?.public_key().as_ref().to_vec(),
        Scheme::Ed25519 => ed25519(der)?.public_key().as_ref().to_vec(),
    })
}

/// From PKCS#8 or PKCS#1.
fn rsa(der: &[u8]) -> Option<(Arc<dyn SigningKey>, Vec<u8>)> {
    quorate_tls::rsa_pair(&der.try_into().ok()?)
}

/// From PKCS#8 or SEC1.
fn ecdsa(algorithm: &'static EcdsaSigningAlgorithm, der: &[u8]) -> Option<EcdsaKeyPair> {
    let random = SystemRandom::new();
    EcdsaKeyPair::from_pkcs8(algorithm, der, &random)
        .ok()
        .or_else(|| {
            // RFC 5915: version, private key, [0] curve, [1] public key as a bit string. ring checks that the keys match.
            let (_, key) = parse_der(der).ok()?;
            let private = key.as_sequence().ok()?.get(1)?.as_slice().ok()?;
            let public = der.get(der.len().checked_sub(1 + 2 * private.len())?..)?;
            EcdsaKeyPair::from_private_key_and_public_key(algorithm, private, public, &random).ok()
        })
}

fn ed25519(der: &[u8]) -> Option<Ed25519KeyPair> {
    Ed25519KeyPair::from_pkcs8_maybe_unchecked(der).ok()
}

/// A secret, a private key in DER, or a public key as ring takes it.
struct Key(Algorithm, Vec<u8>);

impl Key {
    fn signature(&self, message: &[u8]) -> Option<Vec<u8>> {
        let (key, random) = (&self.1, SystemRandom::new());
        Some(match scheme(self.0)? {
            Scheme::Hmac(hash) => hmac::sign(&hmac::Key::new(hash, key), message)
                .as_ref()
                .to_vec(),
            Scheme::Rsa(scheme, _) => rsa(key)?.0.choose_scheme(&[scheme])?.sign(message).ok()?,
            Scheme::Ecdsa(signing, _) => ecdsa(signing, key)?
                .sign(&random, message)
                .ok()?
                .as_ref()
                .to_vec(),
            Scheme::Ed25519 => ed25519(key)?.sign(message).as_ref().to_vec(),
        })
    }
}

impl Signer<Vec<u8>> for Key {
    fn try_sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        self.signature(message).ok_or_else(Error::new)
    }
}

impl Verifier<Vec<u8>> for Key {
    fn verify(&self, message: &[u8], given: &Vec<u8>) -> Result<(), Error> {
        let public = |algorithm: &'static dyn VerificationAlgorithm| {
            UnparsedPublicKey::new(algorithm, &self.1).verify(message, given)
        };
        let verified = match scheme(self.0).ok_or_else(Error::new)? {
            Scheme::Hmac(hash) => hmac::verify(&hmac::Key::new(hash, &self.1), message, given),
            Scheme::Rsa(_, algorithm) => public(algorithm),
            Scheme::Ecdsa(_, algorithm) => public(algorithm),
            Scheme::Ed25519 => public(&signature::ED25519),
        };
        verified.map_err(|_| Error::new())
    }
}

impl JwtSigner for Key {
    fn algorithm(&self) -> Algorithm {
        self.0
    }
}

impl JwtVerifier for Key {
    fn algorithm(&self) -> Algorithm {
        self.0
    }
}

/// A public RSA key from a JWK.
struct RsaKey(Algorithm, RsaPublicKeyComponents<Vec<u8>>);

impl Verifier<Vec<u8>> for RsaKey {
    fn verify(&self, message: &[u8], given: &Vec<u8>) -> Result<(), Error> {
        let Some(Scheme::Rsa(_, parameters)) = scheme(self.0) else {
            return Err(Error::new());
        };
        self.1
            .verify(parameters, message, given)
            .map_err(|_| Error::new())
    }
}

impl JwtVerifier for RsaKey {
    fn algorithm(&self) -> Algorithm {
        self.0
    }
}
