//! An issuer's public keys, and the checks of a token against them.

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, DecodingKey, Header, Validation};
use quorate_server_config::sso::IssuerOptions;
use serde_json::Value;

const MAX_KEYS: usize = 100;
/// How far the issuer's clock may be ahead.
const CLOCK_SKEW_SECONDS: u64 = 60;

/// Why a token is not accepted.
pub(super) enum Rejection {
    /// The issuer did not sign it, so its sender is a stranger.
    Signature,
    /// The issuer signed it, but not for this cluster or this time.
    Claims(String),
    /// The issuer's keys cannot be fetched.
    Unavailable,
}

pub(super) struct Keys(Vec<Key>);

pub(super) struct Key {
    id: Option<String>,
    /// The only one that the key may be used with.
    algorithm: Option<Algorithm>,
    key: DecodingKey,
}

impl Keys {
    /// Reads a JWK set (RFC 7517). `None` if it has no public key for signatures.
    pub(super) fn read(set: &Value) -> Option<Self> {
        let keys = set["keys"].as_array()?.iter().filter_map(Key::read);
        let keys = Vec::from_iter(keys.take(MAX_KEYS));
        (!keys.is_empty()).then_some(Self(keys))
    }

    /// The key that a token names. The token cannot choose an algorithm of another kind of key.
    pub(super) fn find(&self, header: &Header) -> Option<&Key> {
        self.0.iter().find(|one| {
            (one.id == header.kid || header.kid.is_none() && self.0.len() == 1)
                && one.key.family() == header.alg.family()
                && one.algorithm.is_none_or(|own| own == header.alg)
        })
    }
}

impl Key {
    fn read(jwk: &Value) -> Option<Self> {
        let field = |name: &str| jwk[name].as_str();
        if field("use").is_some_and(|purpose| purpose != "sig") {
            return None;
        }
        let key = match field("kty")? {
            "RSA" => DecodingKey::from_rsa_components(field("n")?, field("e")?),
            "EC" => DecodingKey::from_ec_components(field("x")?, field("y")?),
            "OKP" => DecodingKey::from_ed_components(field("x")?),
            _ => return None,
        };
        Some(Self {
            id: field("kid").map(str::to_owned),
            algorithm: field("alg").map(str::parse).transpose().ok()?,
            key: key.ok()?,
        })
    }

    /// Returns the claims of a token with this header.
    pub(super) fn verify(
        &self,
        token: &str,
        header: &Header,
        issuer: &IssuerOptions,
    ) -> Result<Value, Rejection> {
        let mut validation = Validation::new(header.alg);
        validation.set_issuer(&[&issuer.name]);
        validation.set_audience(&[&issuer.audience]);
        validation.set_required_spec_claims(&["iss", "aud", "sub", "exp"]);
        validation.validate_nbf = true;
        validation.leeway = CLOCK_SKEW_SECONDS;
        // Cancels the leeway for the expiry.
        validation.reject_tokens_expiring_in_less_than = CLOCK_SKEW_SECONDS + 1;
        let error = match jsonwebtoken::decode::<Value>(token, &self.key, &validation) {
            Ok(decoded) => return Ok(decoded.claims),
            Err(error) => error,
        };
        Err(Rejection::Claims(match error.kind() {
            ErrorKind::ExpiredSignature => "has expired; check the clocks".to_owned(),
            ErrorKind::ImmatureSignature => "is not valid yet; check the clocks".to_owned(),
            ErrorKind::InvalidIssuer => format!("does not name the issuer {:?}", issuer.name),
            ErrorKind::InvalidAudience => format!("is not for the audience {:?}", issuer.audience),
            ErrorKind::MissingRequiredClaim(claim) | ErrorKind::InvalidClaimFormat(claim) => {
                format!("has no valid claim {claim:?}")
            }
            _ => return Err(Rejection::Signature),
        }))
    }
}
