//! The signature algorithms that webpki may use: its own, and those that ring lacks.

use rustls::pki_types::alg_id::{
    ECDSA_P256, ECDSA_P384, ECDSA_P521, ECDSA_SHA256, ECDSA_SHA384, ECDSA_SHA512, RSA_ENCRYPTION,
    RSA_PKCS1_SHA256, RSA_PKCS1_SHA384, RSA_PKCS1_SHA512, RSA_PSS_SHA256, RSA_PSS_SHA384,
    RSA_PSS_SHA512,
};
use rustls::pki_types::{AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm};

use super::Certificate;
use super::reader::Reader;
use crate::signature::{Algorithm, PublicKey, RING_MAX_RSA_BYTES};

/// id-ecPublicKey with secp224r1.
const ECDSA_P224: AlgorithmIdentifier = AlgorithmIdentifier::from_slice(
    b"\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x05\x2b\x81\x04\x00\x21",
);

const ECDSA: &[Added] = &[
    Added(ECDSA_P224, ECDSA_SHA256),
    Added(ECDSA_P224, ECDSA_SHA384),
    Added(ECDSA_P224, ECDSA_SHA512),
    Added(ECDSA_P256, ECDSA_SHA512),
    Added(ECDSA_P384, ECDSA_SHA512),
    Added(ECDSA_P521, ECDSA_SHA256),
    Added(ECDSA_P521, ECDSA_SHA384),
    Added(ECDSA_P521, ECDSA_SHA512),
];
const LARGE_RSA: &[Added] = &[
    Added(RSA_ENCRYPTION, RSA_PKCS1_SHA256),
    Added(RSA_ENCRYPTION, RSA_PKCS1_SHA384),
    Added(RSA_ENCRYPTION, RSA_PKCS1_SHA512),
    Added(RSA_ENCRYPTION, RSA_PSS_SHA256),
    Added(RSA_ENCRYPTION, RSA_PSS_SHA384),
    Added(RSA_ENCRYPTION, RSA_PSS_SHA512),
];

/// webpki tries only the first that matches, so those for large RSA keys replace its own, and only if a root needs them.
pub(super) fn all(roots: &[Certificate<'_>]) -> Vec<&'static dyn SignatureVerificationAlgorithm> {
    let is_large = roots
        .iter()
        .any(|root| root.key.rsa_bytes() > RING_MAX_RSA_BYTES);
    let added = LARGE_RSA.iter().filter(|_| is_large).chain(ECDSA);
    let own = crate::provider().signature_verification_algorithms.all;
    added
        .map(|one| one as _)
        .chain(own.iter().copied())
        .collect()
}

/// The identifiers of a key and of a signature.
#[derive(Debug)]
struct Added(AlgorithmIdentifier, AlgorithmIdentifier);

impl SignatureVerificationAlgorithm for Added {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let key = PublicKey::new(Reader(&self.0), (key, true)).ok_or(InvalidSignature)?;
        let algorithm = Algorithm::parse(Reader(&self.1)).ok_or(InvalidSignature)?;
        key.verify(algorithm, message, signature)
            .map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.0
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.1
    }
}
