//! JSON Web Tokens with etcd's claims, signed with the keys that `--auth-token` names.

mod es512;
mod keys;
pub(super) mod provider;

use std::time::Duration;

use jsonwebtoken::{Header, Validation};
use quorate_server_base::service_error::ServiceError;
use quorate_server_config::JwtOptions;
use serde::Deserialize;

use self::keys::Keys;

/// The numbers may have fractions, as in etcd.
#[derive(Deserialize)]
pub(super) struct Claims {
    pub(super) username: String,
    pub(super) revision: f64,
    /// Unix seconds.
    pub(super) exp: Option<f64>,
}

pub struct Jwt {
    ttl: Duration,
    /// Without one that signs, tokens come from elsewhere.
    keys: Keys,
}

impl Jwt {
    /// Reads the keys, and checks that they fit the method and each other.
    pub fn load(options: &JwtOptions) -> Result<Self, String> {
        provider::install();
        let jwt = Self {
            ttl: options.ttl,
            keys: keys::read(options).map_err(|why| format!("--auth-token: {why}"))?,
        };
        let round_trip = || jwt.verify(&jwt.sign("test", 1, u64::from(u32::MAX)).ok()?);
        if options.private_key.is_some() && round_trip().is_none() {
            return Err("--auth-token: pub-key does not belong to priv-key".to_owned());
        }
        Ok(jwt)
    }

    pub(super) fn ttl(&self) -> Duration {
        self.ttl
    }

    /// `expiry` is in Unix seconds.
    pub(super) fn sign(
        &self,
        user: &str,
        revision: u64,
        expiry: u64,
    ) -> Result<String, ServiceError> {
        let claims = serde_json::json!({ "username": user, "revision": revision, "exp": expiry });
        let token = match &self.keys {
            Keys::Usual(method, Some(key), _) => {
                let token = jsonwebtoken::encode(&Header::new(*method), &claims, key);
                token.map_err(|error| error.to_string())
            }
            Keys::Es512(Some(key), _) => es512::sign(&claims, key),
            _ => {
                return Err(ServiceError::failed_precondition(
                    "auth: token signing attempted with verify-only key; get a token from its issuer, or add \
                     priv-key to the server's --auth-token",
                ));
            }
        };
        token.map_err(|error| ServiceError::internal(format!("cannot sign a token: {error}")))
    }

    /// The claims, if the method and the signature are right and the token has not expired.
    pub(super) fn verify(&self, token: &str) -> Option<Claims> {
        let claims: Claims = match &self.keys {
            Keys::Usual(method, _, key) => {
                let mut validation = Validation::new(*method);
                validation.leeway = 0;
                validation.validate_nbf = true;
                validation.validate_aud = false;
                validation.required_spec_claims.clear();
                jsonwebtoken::decode(token, key, &validation).ok()?.claims
            }
            Keys::Es512(_, key) => serde_json::from_value(es512::verify(token, key)?).ok()?,
        };
        // The library skips an expiry that is not a positive number.
        claims.exp.is_none_or(|exp| exp > 0.0).then_some(claims)
    }
}
