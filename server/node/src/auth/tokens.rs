//! Issues and verifies tokens.
//!
//! A simple token is `USER.EXPIRY.MAC`. The HMAC-SHA-256 has the cluster's replicated key, and also covers the cluster
//! id and the user's current password hash and generation. So every member accepts it, without a quorum and after a
//! restart, until the password changes or authentication is disabled. It holds no rights.
//!
//! A user with an external credential always gets a simple token, which use does not extend: only a new login shows
//! that the issuer still vouches for it.

use std::borrow::Cow;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use quorate_auth::{AuthError, AuthState, External, User};
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::{ServiceError, denied};
use ring::digest::{SHA256, digest};
use ring::hmac;
use ring::rand::{SecureRandom as _, SystemRandom};

use super::certificate_tickets::CertificateTickets;
use super::logouts::login_id;
use super::session_ends::SessionEnds;
use super::token_cache::{self, TokenCache, Verified};
use super::{Identity, Jwt};

/// A longer token is invalid.
pub(super) const MAX_TOKEN_BYTES: usize = 8 << 10;

#[derive(Default)]
pub(super) struct Tokens {
    cluster_id: u64,
    simple_ttl: Duration,
    /// Replaces simple tokens.
    jwt: Option<Jwt>,
    pub(super) cache: TokenCache,
    pub(super) tickets: CertificateTickets,
    /// On an edge node, whose state has no secrets: only the cache proves a token.
    pub(super) is_delegated: bool,
    /// `None` without single sign-on. No person's token is accepted then.
    pub(super) session_ends: Option<SessionEnds>,
}

impl Tokens {
    pub(super) fn new(cluster_id: u64, simple_ttl: Duration, jwt: Option<Jwt>) -> Self {
        Self {
            cluster_id,
            simple_ttl,
            jwt,
            ..Self::default()
        }
    }

    pub(super) fn ttl(&self) -> Duration {
        self.jwt.as_ref().map_or(self.simple_ttl, Jwt::ttl)
    }

    /// A token for a user whose password was checked.
    pub(super) fn issue(
        &self,
        state: &AuthState,
        name: &str,
        ttl: Duration,
    ) -> Result<String, ServiceError> {
        match &self.jwt {
            Some(jwt) => jwt.sign(name, state.revision(), expiry(ttl) / 1_000),
            None => self.issue_simple(state, name, ttl),
        }
    }

    /// A simple token. A user whose external credential was checked gets no other kind.
    pub(super) fn issue_simple(
        &self,
        state: &AuthState,
        name: &str,
        ttl: Duration,
    ) -> Result<String, ServiceError> {
        let (Some(key), Some(user)) = (state.token_key(), state.user(name)) else {
            return Err(denied(AuthError::AuthFailed));
        };
        let claims = format!("{}.{}", BASE64.encode(name), expiry(ttl));
        let key = hmac::Key::new(hmac::HMAC_SHA256, key);
        let mac = hmac::sign(&key, &self.signed(&claims, user));
        Ok(format!("{claims}.{}", BASE64.encode(mac)))
    }

    /// The sender that a token proves. Only its first use at this member costs a signature check.
    pub(super) fn verify(&self, state: &AuthState, token: &[u8]) -> Result<Identity, AuthError> {
        let key = state.token_key().ok_or(AuthError::NotEnabled)?;
        let now = now_ms();
        let entry = match self.is_delegated {
            true => delegated_entry(token),
            false => token.into(),
        };
        if let Some(identity) = self.cache.get(&entry, key, now) {
            return Ok(identity);
        }
        let verified = self.verify_signature(state, key, token, now)?;
        let identity = verified.identity.clone();
        self.cache.insert(token, key, verified, now);
        Ok(identity)
    }

    /// The Unix time in ms until which a member that has never seen the token would accept it, or later.
    pub(super) fn latest_expiry(&self, state: &AuthState, token: &[u8]) -> u64 {
        let now = now_ms();
        let verified = state
            .token_key()
            .and_then(|key| self.verify_signature(state, key, token, now).ok());
        verified.map_or(now, |verified| verified.valid_until)
    }

    fn verify_signature(
        &self,
        state: &AuthState,
        key: &[u8],
        token: &[u8],
        now: u64,
    ) -> Result<Verified, AuthError> {
        let text = str::from_utf8(token).ok();
        let text = text.filter(|text| text.len() <= MAX_TOKEN_BYTES && !self.is_delegated);
        let text = text.ok_or(AuthError::InvalidToken)?;
        match (self.verify_simple(state, key, text, now), &self.jwt) {
            (Some(verified), _) => Ok(verified),
            (None, Some(jwt)) => verify_jwt(jwt, state, text),
            (None, None) => Err(AuthError::InvalidToken),
        }
    }

    fn verify_simple(
        &self,
        state: &AuthState,
        key: &[u8],
        token: &str,
        now: u64,
    ) -> Option<Verified> {
        let (claims, mac) = token.rsplit_once('.')?;
        let (name, expiry) = claims.split_once('.')?;
        let name = String::from_utf8(BASE64.decode(name).ok()?).ok()?;
        let user = state.user(&name)?;
        let external = user.external();
        let has_secret = match external {
            Some(External::Group) => false,
            Some(_) => true,
            None => user.has_password() && self.jwt.is_none(),
        };
        // Without a hash or a salt, the key alone would make a token, and every snapshot has the key.
        if !has_secret {
            return None;
        }
        let key = hmac::Key::new(hmac::HMAC_SHA256, key);
        hmac::verify(&key, &self.signed(claims, user), &BASE64.decode(mac).ok()?).ok()?;
        let expires_at_ms = expiry.parse::<u64>().ok().filter(|expiry| now < *expiry)?;
        let (generation, user, login) =
            (user.generation(), name.into(), login_id(token.as_bytes()));
        let identity = if matches!(external, Some(External::Person { .. })) {
            let ends = self.session_ends.as_ref()?;
            ends.begin(user, generation, expires_at_ms, login)
        } else {
            Identity::token(user, generation, login)
        };
        let idle_ms = millis(self.simple_ttl);
        let (valid_until, idle_ms) = match external {
            Some(_) => (expires_at_ms, 0),
            None => (now.saturating_add(idle_ms), idle_ms),
        };
        Some(Verified {
            identity,
            valid_until,
            idle_ms,
        })
    }

    pub(super) fn signed(&self, claims: &str, user: &User) -> Vec<u8> {
        let (cluster, hash) = (self.cluster_id, user.password_hash());
        format!("{cluster} {} {hash} {claims}", user.generation()).into_bytes()
    }
}

/// A token's cache key on an edge node. The node cannot verify a token at each use, so one that is too long is hashed.
pub(super) fn delegated_entry(token: &[u8]) -> Cow<'_, [u8]> {
    match token.len() <= token_cache::MAX_TOKEN_BYTES {
        true => token.into(),
        // No token starts with this byte.
        false => [&[1], digest(&SHA256, token).as_ref()].concat().into(),
    }
}

fn verify_jwt(jwt: &Jwt, state: &AuthState, token: &str) -> Result<Verified, AuthError> {
    let claims = jwt.verify(token).ok_or(AuthError::InvalidToken)?;
    let revision = claims.revision as u64;
    let generation = match state.user(&claims.username) {
        Some(user) if revision >= user.generation() => user.generation(),
        None if revision >= state.revision() => return Err(AuthError::PermissionDenied),
        _ => return Err(AuthError::OldRevision),
    };
    Ok(Verified {
        identity: Identity::Token {
            user: claims.username.into(),
            generation,
            revision: Some(revision),
            login: login_id(token.as_bytes()),
        },
        valid_until: claims.exp.map_or(u64::MAX, |exp| (exp * 1_000.0) as u64),
        idle_ms: 0,
    })
}

/// The key with which a cluster signs its tokens.
pub fn new_token_key() -> Result<Vec<u8>, ServiceError> {
    let mut key = vec![0; 32];
    let filled = SystemRandom::new().fill(&mut key);
    filled.map_err(|_| ServiceError::internal("the system's random number generator failed"))?;
    Ok(key)
}

/// 256 random bits, in characters that are safe in a URL.
pub fn random_text() -> Result<String, ServiceError> {
    Ok(BASE64.encode(new_token_key()?))
}

/// A digest, in characters that are safe in a URL.
pub(super) fn sha256(data: impl AsRef<[u8]>) -> String {
    BASE64.encode(digest(&SHA256, data.as_ref()))
}

fn expiry(ttl: Duration) -> u64 {
    now_ms().saturating_add(millis(ttl))
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use quorate_auth::{Change, ROOT};
    use quorate_proto::log::{UserPassword, UserRole};

    use super::*;

    #[test]
    fn the_key_alone_makes_no_token_for_a_user_without_a_password() {
        for (hash, is_valid) in [("", false), ("$group$", false), ("hash", true)] {
            let (user, role) = (ROOT.to_owned(), ROOT.to_owned());
            let changes = [
                Change::AddUser(UserPassword {
                    user: user.clone(),
                    password_hash: hash.to_owned(),
                }),
                Change::GrantRole(UserRole { user, role }),
                Change::Enable(vec![1; 32]),
            ];
            let apply = |state: AuthState, change| state.apply(change).unwrap().0;
            let state = changes.into_iter().fold(AuthState::default(), apply);
            let tokens = Tokens::new(1, Duration::from_secs(300), None);
            let token = tokens.issue(&state, ROOT, tokens.ttl()).unwrap();
            assert_eq!(tokens.verify(&state, token.as_bytes()).is_ok(), is_valid);
        }
    }
}
