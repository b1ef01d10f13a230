//! Reads the key files of `--auth-token`, in the formats that etcd takes.

use std::path::Path;

use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, EncodingKey};
use p521::ecdsa::{SigningKey, VerifyingKey};
use quorate_server_config::JwtOptions;
use quorate_tls::pem::{self, Block};
use x509_parser::certificate::X509Certificate;
use x509_parser::oid_registry::{
    OID_KEY_TYPE_EC_PUBLIC_KEY, OID_PKCS1_RSAENCRYPTION, OID_SIG_ED25519,
};
use x509_parser::prelude::FromDer as _;
use x509_parser::x509::SubjectPublicKeyInfo;

use super::{es512, provider};

const MAX_FILE_MIB: u64 = 16;

type FromDer<K> = fn(&[u8]) -> K;

/// The key that signs, if there is one, and the key that verifies.
pub(super) enum Keys {
    Usual(Algorithm, Option<EncodingKey>, DecodingKey),
    Es512(Option<Box<SigningKey>>, Box<VerifyingKey>),
}

pub(super) fn read(options: &JwtOptions) -> Result<Keys, String> {
    if options.method == es512::METHOD {
        let (signing, public) = pair(options, |der| {
            let key = es512::signing_key(der)?;
            let public = key.verifying_key().to_sec1_point(false).as_bytes().to_vec();
            Some((Box::new(key), public))
        })?;
        let verifying = VerifyingKey::from_sec1_bytes(&public);
        let verifying = verifying.map_err(|_| "pub-key is damaged; give a P-521 key")?;
        return Ok(Keys::Es512(signing, Box::new(verifying)));
    }
    let method: Algorithm = options.method.parse().map_err(|_| "unknown sign-method")?;
    let (private, public): (FromDer<EncodingKey>, FromDer<DecodingKey>) = match method.family() {
        AlgorithmFamily::Rsa => (EncodingKey::from_rsa_der, DecodingKey::from_rsa_der),
        AlgorithmFamily::Ec => (EncodingKey::from_ec_der, DecodingKey::from_ec_der),
        AlgorithmFamily::Ed => (EncodingKey::from_ed_der, DecodingKey::from_ed_der),
        _ => return secret(method, options),
    };
    let parse = |der: &[u8]| Some((private(der), provider::public_key(method, der)?));
    let (signing, verifying) = pair(options, parse)?;
    Ok(Keys::Usual(method, signing, public(&verifying)))
}

/// Any private key, and the public key. `parse` returns both from a private key in DER, if it fits the method.
fn pair<K>(
    options: &JwtOptions,
    parse: impl Fn(&[u8]) -> Option<(K, Vec<u8>)>,
) -> Result<(Option<K>, Vec<u8>), String> {
    let method = options.method;
    let private = options.private_key.as_deref().map(|path| {
        let key = quorate_tls::read_key(path).map_err(|error| error.message().to_owned())?;
        parse(key.secret_der()).ok_or_else(|| {
            format!(
                "{} is not a private key for {method}; give an unencrypted PEM file with {}",
                path.display(),
                key_kind(method)
            )
        })
    });
    let (private, derived) = private.transpose()?.unzip();
    let public = match &options.public_key {
        Some(path) => public_key(method, path)?,
        None => derived.ok_or("give priv-key=FILE, or pub-key=FILE to only verify tokens")?,
    };
    Ok((private, public))
}

/// Reads an HMAC secret. As in etcd, a secret is not text: every byte of the file counts.
fn secret(method: Algorithm, options: &JwtOptions) -> Result<Keys, String> {
    let path = options.private_key.as_deref();
    let path = path.ok_or("an HS method needs its secret in priv-key=FILE")?;
    let secret = contents(path)?;
    let empty = |_| format!("{} is empty; write a random secret to it", path.display());
    let signing = EncodingKey::from_secret(&secret).map_err(empty)?;
    let verifying = DecodingKey::from_secret(&secret).map_err(empty)?;
    Ok(Keys::Usual(method, Some(signing), verifying))
}

/// From a certificate, a `PUBLIC KEY` or an `RSA PUBLIC KEY`.
fn public_key(method: &str, path: &Path) -> Result<Vec<u8>, String> {
    let is_rsa = method.starts_with(['R', 'P']);
    let bits = |info: &SubjectPublicKeyInfo<'_>| {
        let (kind, bits) = (&info.algorithm.algorithm, &info.subject_public_key.data);
        let fits = match (method, bits.len()) {
            ("ES256", 65) | ("ES384", 97) | ("ES512", 133) => *kind == OID_KEY_TYPE_EC_PUBLIC_KEY,
            ("EdDSA", _) => *kind == OID_SIG_ED25519,
            (_, length) => is_rsa && *kind == OID_PKCS1_RSAENCRYPTION && length > 256,
        };
        fits.then(|| bits.to_vec())
    };
    let key = |Block { label, der, .. }| match &label[..] {
        b"CERTIFICATE" => bits(X509Certificate::from_der(&der?).ok()?.1.public_key()),
        b"PUBLIC KEY" => bits(&SubjectPublicKeyInfo::from_der(&der?).ok()?.1),
        b"RSA PUBLIC KEY" if is_rsa => der,
        _ => None,
    };
    let first = pem::blocks(&contents(path)?).into_iter().next();
    first.and_then(key).ok_or_else(|| {
        format!(
            "{} is not a public key for {method}; give a PEM public key or certificate with {}",
            path.display(),
            key_kind(method)
        )
    })
}

fn key_kind(method: &str) -> &'static str {
    match method {
        "ES256" => "a P-256 key",
        "ES384" => "a P-384 key",
        "ES512" => "a P-521 key",
        "EdDSA" => "an Ed25519 key",
        _ => "an RSA key of 2048 to 8192 bits",
    }
}

fn contents(path: &Path) -> Result<Vec<u8>, String> {
    quorate_tls::read_file("key", path, MAX_FILE_MIB).map_err(|error| error.message().to_owned())
}
