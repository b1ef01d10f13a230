//! Reads the key files of `--auth-token`, in the formats that etcd takes.

use std::path::Path;

use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, EncodingKey};
use quorate_server_config::JwtOptions;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use x509_parser::oid_registry::{
    OID_KEY_TYPE_EC_PUBLIC_KEY, OID_PKCS1_RSAENCRYPTION, OID_SIG_ED25519,
};
use x509_parser::pem::Pem;
use x509_parser::prelude::FromDer as _;
use x509_parser::x509::SubjectPublicKeyInfo;

use super::provider;

type FromDer<K> = fn(&[u8]) -> K;

/// The key that signs, if there is one, and the key that verifies.
pub(super) fn read(options: &JwtOptions) -> Result<(Option<EncodingKey>, DecodingKey), String> {
    let method = options.method;
    let (private, public): (FromDer<EncodingKey>, FromDer<DecodingKey>) = match method.family() {
        AlgorithmFamily::Rsa => (EncodingKey::from_rsa_der, DecodingKey::from_rsa_der),
        AlgorithmFamily::Ec => (EncodingKey::from_ec_der, DecodingKey::from_ec_der),
        AlgorithmFamily::Ed => (EncodingKey::from_ed_der, DecodingKey::from_ed_der),
        _ => return secret(options),
    };
    let pair = options
        .private_key
        .as_deref()
        .map(|path| private_key(method, path));
    let (der, derived) = pair.transpose()?.unzip();
    let verifying = match &options.public_key {
        Some(path) => public_key(method, path)?,
        None => derived.ok_or("give priv-key=FILE, or pub-key=FILE to only verify tokens")?,
    };
    Ok((der.as_deref().map(private), public(&verifying)))
}

fn secret(options: &JwtOptions) -> Result<(Option<EncodingKey>, DecodingKey), String> {
    let path = options.private_key.as_deref();
    let path = path.ok_or("an HS method needs its secret in priv-key=FILE")?;
    let secret = contents(path)?;
    let empty = |_| format!("{} is empty; write a random secret to it", path.display());
    let signing = EncodingKey::from_secret(&secret).map_err(empty)?;
    Ok((
        Some(signing),
        DecodingKey::from_secret(&secret).map_err(empty)?,
    ))
}

/// The key in DER, and its public key.
fn private_key(method: Algorithm, path: &Path) -> Result<(Vec<u8>, Vec<u8>), String> {
    let key = PrivateKeyDer::from_pem_slice(&contents(path)?).ok();
    let der = key.map(|key| key.secret_der().to_vec()).unwrap_or_default();
    let public = provider::public_key(method, &der).ok_or_else(|| {
        format!(
            "{} is not a private key for {method:?}; give an unencrypted PEM file with {}",
            path.display(),
            key_kind(method)
        )
    })?;
    Ok((der, public))
}

/// From a certificate, a `PUBLIC KEY` or an `RSA PUBLIC KEY`.
fn public_key(method: Algorithm, path: &Path) -> Result<Vec<u8>, String> {
    let bits = |info: &SubjectPublicKeyInfo<'_>| {
        let (kind, bits) = (&info.algorithm.algorithm, &info.subject_public_key.data);
        let fits = match method {
            Algorithm::ES256 => *kind == OID_KEY_TYPE_EC_PUBLIC_KEY && bits.len() == 65,
            Algorithm::ES384 => *kind == OID_KEY_TYPE_EC_PUBLIC_KEY && bits.len() == 97,
            Algorithm::EdDSA => *kind == OID_SIG_ED25519,
            _ => *kind == OID_PKCS1_RSAENCRYPTION && bits.len() > 256,
        };
        fits.then(|| bits.to_vec())
    };
    let key = |pem: Pem| match &*pem.label {
        "CERTIFICATE" => bits(pem.parse_x509().ok()?.public_key()),
        "PUBLIC KEY" => bits(&SubjectPublicKeyInfo::from_der(&pem.contents).ok()?.1),
        "RSA PUBLIC KEY" if method.family() == AlgorithmFamily::Rsa => Some(pem.contents),
        _ => None,
    };
    let contents = contents(path)?;
    let first = Pem::iter_from_buffer(&contents).next();
    first.and_then(Result::ok).and_then(key).ok_or_else(|| {
        format!(
            "{} is not a public key for {method:?}; give a PEM public key or certificate with {}",
            path.display(),
            key_kind(method)
        )
    })
}

fn key_kind(method: Algorithm) -> &'static str {
    match method {
        Algorithm::ES256 => "a P-256 key",
        Algorithm::ES384 => "a P-384 key",
        Algorithm::EdDSA => "an Ed25519 key",
        _ => "an RSA key of 2048, 3072 or 4096 bits",
    }
}

fn contents(path: &Path) -> Result<Vec<u8>, String> {
    std::fs::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()))
}
