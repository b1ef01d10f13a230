//! JSON Web Tokens with etcd's claims, signed with the keys that `--auth-token` names.

mod keys;
pub(super) mod provider;

use std::time::Duration;

use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header, Validation};
use quorate_server_base::service_error::ServiceError;
use quorate_server_config::JwtOptions;
use serde::Deserialize;

/// The numbers may have fractions, as in etcd.
#[derive(Deserialize)]
pub(super) struct Claims {
    pub(super) username: String,
    pub(super) revision: f64,
    /// Unix seconds.
    pub(super) exp: Option<f64>,
}

pub struct Jwt {
    method: Algorithm,
    ttl: Duration,
    /// `None`: tokens come from elsewhere.
    signing: Option<EncodingKey>,
    verifying: DecodingKey,
    validation: Validation,
}

impl Jwt {
    /// Reads the keys, and checks that they fit the method and each other.
    pub fn load(options: &JwtOptions) -> Result<Self, String> {
        provider::install();
        let (signing, verifying) =
            keys::read(options).map_err(|why| format!("--auth-token: {why}"))?;
        let mut validation = Validation::new(options.method);
        validation.leeway = 0;
        validation.validate_nbf = true;
        validation.validate_aud = false;
        validation.required_spec_claims.clear();
        let jwt = Self {
            method: options.method,
            ttl: options.ttl,
            signing,
            verifying,
            validation,
        };
        let round_trip = || jwt.verify(&jwt.sign("test", 1, u64::from(u32::MAX)).ok()?);
        if jwt.signing.is_some() && round_trip().is_none() {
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
        let key = self.signing.as_ref().ok_or_else(|| {
            ServiceError::failed_precondition(
                "auth: token signing attempted with verify-only key; get a token from its issuer, or add priv-key to \
                 the server's --auth-token",
            )
        })?;
        let claims = serde_json::json!({ "username": user, "revision": revision, "exp": expiry });
        jsonwebtoken::encode(&Header::new(self.method), &claims, key)
            .map_err(|error| ServiceError::internal(format!("cannot sign a token: {error}")))
    }

    /// The claims, if the method and the signature are right and the token has not expired.
    pub(super) fn verify(&self, token: &str) -> Option<Claims> {
        let decoded = jsonwebtoken::decode::<Claims>(token, &self.verifying, &self.validation);
        let claims = decoded.ok()?.claims;
        // The library skips an expiry that is not a positive number.
        claims.exp.is_none_or(|exp| exp > 0.0).then_some(claims)
    }
}
