//! Tokens that are signed with ECDSA on P-521 (RFC 7518, section 3.4), for which jsonwebtoken has no algorithm.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use p521::ecdsa::signature::{Signer as _, Verifier as _};
use p521::ecdsa::{Signature, SigningKey, VerifyingKey};
use quorate_server_base::authority::now;
use serde_json::{Value, json};
use x509_parser::der_parser::parse_der;

pub(super) const METHOD: &str = "ES512";

/// From PKCS #8 or SEC 1.
pub(super) fn signing_key(der: &[u8]) -> Option<SigningKey> {
    let field = |der, index: usize| {
        let (_, key) = parse_der(der).ok()?;
        key.as_sequence().ok()?.get(index)?.as_slice().ok()
    };
    let scalar = field(der, 1).or_else(|| field(field(der, 2)?, 1))?;
    // The scalar of a smaller curve would be padded.
    SigningKey::from_slice(scalar)
        .ok()
        .filter(|_| scalar.len() >= 64)
}

pub(super) fn sign(claims: &Value, key: &SigningKey) -> Result<String, String> {
    let header = json!({ "typ": "JWT", "alg": METHOD });
    let parts = [&header, claims].map(|part| BASE64.encode(part.to_string()));
    let message = parts.join(".");
    let signature: Result<Signature, _> = key.try_sign(message.as_bytes());
    let signature = signature.map_err(|error| error.to_string())?;
    Ok(format!("{message}.{}", BASE64.encode(signature.to_bytes())))
}

/// The claims, if the method and the signature are right, and the time is between any `nbf` and `exp`.
pub(super) fn verify(token: &str, key: &VerifyingKey) -> Option<Value> {
    let parse = |part: &str| serde_json::from_slice::<Value>(&BASE64.decode(part).ok()?).ok();
    let (message, signature) = token.rsplit_once('.')?;
    let (header, claims) = message.split_once('.')?;
    parse(header).filter(|header| header["alg"] == METHOD)?;
    let signature = Signature::from_slice(&BASE64.decode(signature).ok()?).ok()?;
    key.verify(message.as_bytes(), &signature).ok()?;
    let (claims, now) = (parse(claims)?, now().as_secs_f64().floor());
    let time = |name: &str| claims.get(name).map_or(Some(now), Value::as_f64);
    let is_current = (time("nbf")?..=time("exp")?).contains(&now);
    is_current.then_some(claims)
}
