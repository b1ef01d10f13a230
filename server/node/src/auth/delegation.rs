//! Authentication on an edge node, which has the users and roles without their secrets.
//!
//! The edge node asks a member whom a token or a password proves, and remembers the result. `attached_edge` has the
//! member's side.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate_auth::AuthError;
use quorate_opaque::Opaque;
use quorate_proto::v1::client_credentials::Kind;
use quorate_proto::v1::{ClientIdentity, ClientPassword};
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::{ServiceError, denied, from_code};
use quorate_server_config::AuthOptions;
use quorate_store::AuthFeed;
use quorate_types::ErrorCode;
use ring::hmac;

use super::certificate_proofs::Proofs;
use super::logouts::login_id;
use super::session_ends::SessionEnds;
use super::token_cache::Verified;
use super::tokens::{MAX_TOKEN_BYTES, Tokens, delegated_entry};
use super::{Auth, Credentials, Exposure, Identity, Inner, new_token_key};

/// How long an edge node waits for its copy to have a user that a member has just identified.
const COPY_TIMEOUT: Duration = Duration::from_secs(2);

/// Lets an edge node have a member verify credentials.
pub trait Verifier: Send + Sync {
    /// `None` if the credentials are wrong.
    fn identify(
        &self,
        credentials: Kind,
    ) -> BoxFuture<'_, Result<Option<ClientIdentity>, ServiceError>>;
}

pub(super) struct Delegate {
    pub(super) verifier: Arc<dyn Verifier>,
    pub(super) proofs: Proofs,
    /// Random. The cache has only keyed hashes of passwords.
    key: hmac::Key,
    /// Why the copy was last distrusted.
    rejection: Mutex<String>,
}

impl Auth {
    /// Rejects every request until [`set_has_copy`](Self::set_has_copy).
    pub fn of_edge(
        feed: AuthFeed,
        verifier: Arc<dyn Verifier>,
        exposure: Exposure,
    ) -> Result<Self, String> {
        let key = new_token_key().map_err(|error| error.to_string())?;
        let mut tokens = Tokens::new(0, Duration::ZERO, None);
        tokens.is_delegated = true;
        tokens.session_ends = Some(SessionEnds::default());
        let mut inner = Inner::new(feed, tokens, AuthOptions::default().bcrypt_cost, exposure)?;
        inner.delegate = Some(Delegate {
            verifier,
            proofs: Proofs::new(),
            key: hmac::Key::new(hmac::HMAC_SHA256, &key),
            rejection: Mutex::default(),
        });
        Ok(Self(Opaque::new(inner)))
    }

    /// Rejects every request again, and ends all streams: the local copy may grant too much.
    pub fn distrust_copy(&self, why: &str) {
        if let Some(delegate) = &self.0.delegate {
            why.clone_into(&mut delegate.rejection.lock());
        }
        if self.0.has_copy.swap(false, Ordering::AcqRel) {
            self.0.feed.signal();
        }
    }

    /// Why an edge node has stopped serving, and the fix.
    pub fn rejection(&self) -> Option<String> {
        let delegate = self.0.delegate.as_ref()?;
        self.current_state()
            .is_err()
            .then(|| delegate.rejection.lock().clone())
    }

    /// On an edge node, has a member verify a token that is new here. The checks then reject a wrong one as usual.
    ///
    /// # Errors
    /// No member has responded, or the cache has no room for a valid token.
    pub async fn resolve(&self, credentials: &Credentials) -> Result<(), ServiceError> {
        let token = credentials
            .token()
            .filter(|token| token.len() <= MAX_TOKEN_BYTES);
        if let Some((delegate, token)) = self.0.delegate.as_ref().zip(token)
            && self.state().is_enabled()
            && let entry = delegated_entry(token)
            && self.remembered(&entry).is_none()
        {
            let learned =
                Box::pin(self.learn(delegate, &entry, Kind::Token(token.to_vec()))).await?;
            if learned.is_some() && self.remembered(&entry).is_none() {
                let why =
                    "this edge node has no room for more tokens; try again, or use another server";
                return Err(from_code(ErrorCode::Unavailable, why));
            }
        }
        Ok(())
    }

    pub(super) async fn delegate_password(
        &self,
        delegate: &Delegate,
        user: String,
        password: String,
    ) -> Result<Identity, ServiceError> {
        let hash = hmac::sign(
            &delegate.key,
            format!("{} {user}{password}", user.len()).as_bytes(),
        );
        // No token starts with a zero byte.
        let entry = [&[0], hash.as_ref()].concat();
        let known = self.remembered(&entry);
        if let Some(identity) = known.filter(|known| self.recheck(known, |_| true).is_ok()) {
            return Ok(identity);
        }
        let credentials = Kind::Password(ClientPassword { user, password });
        let identity = Box::pin(self.learn(delegate, &entry, credentials)).await?;
        identity.ok_or_else(|| denied(AuthError::AuthFailed))
    }

    fn remembered(&self, entry: &[u8]) -> Option<Identity> {
        let cache = &self.0.tokens.cache;
        self.0
            .feed
            .with(|state| cache.get(entry, state.token_key()?, now_ms()))
    }

    async fn learn(
        &self,
        delegate: &Delegate,
        entry: &[u8],
        credentials: Kind,
    ) -> Result<Option<Identity>, ServiceError> {
        let login = match &credentials {
            Kind::Token(token) => login_id(token),
            _ => 0,
        };
        let Some(client) = delegate.verifier.identify(credentials).await? else {
            return Ok(None);
        };
        let mut changes = self.changes();
        let has_user = changes.wait_for(|()| {
            let state = self.state();
            state
                .user(&client.user)
                .is_some_and(|user| user.generation() >= client.generation)
        });
        drop(tokio::time::timeout(COPY_TIMEOUT, has_user).await);
        let (user, generation, now) = (client.user.into(), client.generation, now_ms());
        let valid_until = now.saturating_add(client.valid_ms);
        let identity = match &self.0.tokens.session_ends {
            Some(ends) if client.ends_streams => ends.begin(user, generation, valid_until, login),
            _ => Identity::token(user, generation, login),
        };
        let verified = Verified {
            identity: identity.clone(),
            valid_until,
            idle_ms: client.idle_ms,
        };
        if let Some(key) = self.state().token_key() {
            self.0.tokens.cache.insert(entry, key, verified, now);
        }
        Ok(Some(identity))
    }
}
