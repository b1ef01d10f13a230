//! Finds out who sends a request, and checks its rights against this member's own copy of the users and roles.
//!
//! Nothing here waits for a quorum, and a check takes no lock. Writes are checked again when they are applied
//! (`server/storage/store/src/authorize.rs`).
//!
//! - `identity`: what a request presents, and whom that proves;
//! - `tokens`, `jwt`: issuing and verifying tokens; `token_cache`: those that were verified;
//! - `passwords`: bcrypt on a small pool;
//! - `oidc`, `service_accounts`: logins that an issuer vouches for; `issuer`, `jwks`, `saved_keys`: its keys;
//! - `delegation`, `attached_edge`: how an edge node has its clients' credentials checked, and how a member does it;
//! - `certificate_proofs`, `certificate_tickets`: the same for certificates, on an edge node and on a member;
//! - `session_ends`: ends the streams of a person whose session has expired; `logouts`: ends tokens early;
//! - `exposure`: whether the server's ports and backups are safe with and without authentication.

mod attached_edge;
mod certificate_proofs;
mod certificate_tickets;
mod claims;
mod delegation;
mod exposure;
mod identity;
mod issuer;
mod jwks;
mod jwt;
mod logouts;
mod oidc;
mod passwords;
mod saved_keys;
mod seals;
mod service_accounts;
mod session_ends;
mod token_cache;
mod tokens;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use quorate_auth::{AuthError, AuthState, External, Rights};
use quorate_opaque::Opaque;
use quorate_proto::v1::IssuerReport;
use quorate_server_base::authority::records::Revocations;
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::{ServiceError, denied};
use quorate_server_config::AuthOptions;
use quorate_store::AuthFeed;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

pub use self::attached_edge::{AttachedEdge, ticket_key};
pub use self::delegation::Verifier;
pub use self::exposure::Exposure;
pub use self::identity::{Credentials, Identity};
use self::issuer::Issuer;
pub use self::jwt::Jwt;
use self::logouts::Logouts;
pub use self::oidc::{Authorization, Grant, Oidc};
use self::passwords::Passwords;
pub use self::passwords::{LoginSource, imported_hash};
use self::saved_keys::KeyFile;
use self::session_ends::SessionEnds;
use self::tokens::Tokens;
pub use self::tokens::{new_token_key, random_text};

/// A member's authentication and authorization; cheap to clone.
#[derive(Clone)]
pub struct Auth(Opaque<Inner>);

struct Inner {
    feed: AuthFeed,
    /// False while the local copy may wrongly say that authentication is disabled.
    has_copy: AtomicBool,
    exposure: Exposure,
    logouts: Logouts,
    /// `None` unless the cluster has its own CA.
    revocations: ArcSwapOption<Revocations>,
    tokens: Tokens,
    passwords: Passwords,
    oidc: Option<Oidc>,
    service_accounts: Option<Issuer>,
    _session_timer: Option<AbortOnDropHandle<()>>,
    /// Only on an edge node.
    delegate: Option<delegation::Delegate>,
}

impl Inner {
    /// Without issuers or a delegate.
    fn new(feed: AuthFeed, tokens: Tokens, cost: u32, exposure: Exposure) -> Result<Self, String> {
        let timer =
            |ends: SessionEnds| AbortOnDropHandle::new(tokio::spawn(ends.signal(feed.clone())));
        Ok(Self {
            _session_timer: tokens.session_ends.clone().map(timer),
            feed,
            has_copy: AtomicBool::new(false),
            exposure,
            logouts: Logouts::default(),
            revocations: ArcSwapOption::empty(),
            tokens,
            passwords: Passwords::new(cost)?,
            oidc: None,
            service_accounts: None,
            delegate: None,
        })
    }
}

impl Auth {
    /// Rejects every request until [`set_has_copy`](Self::set_has_copy).
    ///
    /// # Errors
    /// The keys of `--auth-token` cannot be used.
    pub fn new(
        feed: AuthFeed,
        cluster_id: u64,
        options: &AuthOptions,
        data_dir: &Path,
        exposure: Exposure,
    ) -> Result<Self, String> {
        let jwt = options.jwt.as_ref().map(Jwt::load).transpose()?;
        let mut tokens = Tokens::new(cluster_id, options.token_ttl, jwt);
        tokens.session_ends = options.sso.oidc.is_some().then(SessionEnds::default);
        let mut inner = Inner::new(feed, tokens, options.bcrypt_cost, exposure)?;
        inner.oidc = options.sso.oidc.as_ref().map(Oidc::new);
        let issuer = |options| Issuer::new(options, Some(KeyFile::new(data_dir, options)));
        inner.service_accounts = options.sso.service_accounts.as_ref().map(issuer);
        Ok(Self(Opaque::new(inner)))
    }

    /// For a cluster that has no users.
    #[doc(hidden)]
    pub fn disabled() -> Self {
        let (feed, options) = (AuthFeed::default(), AuthOptions::default());
        let auth = Self::new(feed, 0, &options, Path::new(""), Exposure::default()).unwrap();
        auth.set_has_copy();
        auth
    }

    /// From now on, requests are judged by the local copy.
    pub fn set_has_copy(&self) {
        if !self.0.has_copy.swap(true, Ordering::AcqRel) {
            self.0.feed.signal();
        }
    }

    /// Rejects these certificates too from now on. None is forgotten, so the order of concurrent calls does not matter.
    pub fn revoke(&self, more: Revocations) {
        self.0.revocations.rcu(|known| {
            let all = known
                .as_ref()
                .map_or_else(|| more.clone(), |known| known.union(&more));
            Some(Arc::new(all))
        });
        self.0.feed.signal();
    }

    pub(crate) async fn until_has_copy(&self) {
        let mut changes = self.changes();
        while !self.0.has_copy.load(Ordering::Acquire) {
            // The sender lives as long as `self`.
            let _ = changes.changed().await;
        }
    }

    pub fn state(&self) -> Arc<AuthState> {
        self.0.feed.state()
    }

    /// The local copy of the users and roles. Unlike [`state`](Self::state), fails while the copy cannot be trusted.
    pub fn current_state(&self) -> Result<Arc<AuthState>, AuthError> {
        self.with_state(|_| Ok(self.state()))
    }

    /// Whether authentication is enabled. Also true while this member has no trusted copy of the users.
    pub fn is_enabled(&self) -> bool {
        self.with_state(|state| Ok(state.is_enabled()))
            .unwrap_or(true)
    }

    /// Differs after every change of rights.
    pub fn epoch(&self) -> u64 {
        self.0.feed.epoch()
    }

    /// Signals after every change of rights. Subscribe first, then check.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.0.feed.changes()
    }

    /// Any user; while authentication is disabled, anybody.
    pub fn require_user(&self, credentials: &Credentials) -> Result<Identity, AuthError> {
        self.require(credentials, |_| true)
    }

    pub fn require_root(&self, credentials: &Credentials) -> Result<Identity, AuthError> {
        self.require(credentials, |rights| rights.is_root())
    }

    /// The sender, if its rights pass a check. Root passes without it.
    pub fn require(
        &self,
        credentials: &Credentials,
        is_allowed: impl FnOnce(&Rights<'_>) -> bool,
    ) -> Result<Identity, AuthError> {
        self.admit(credentials, |_, _| false, is_allowed)
    }

    /// Checks rights on keys like [`require`](Self::require). As in etcd, a JWT must be as new as the last change of
    /// any user or role.
    pub fn require_keys(
        &self,
        credentials: &Credentials,
        is_allowed: impl FnOnce(&Rights<'_>) -> bool,
    ) -> Result<Identity, AuthError> {
        self.admit(credentials, Identity::predates, is_allowed)
    }

    fn admit(
        &self,
        credentials: &Credentials,
        is_outdated: impl FnOnce(&Identity, &AuthState) -> bool,
        is_allowed: impl FnOnce(&Rights<'_>) -> bool,
    ) -> Result<Identity, AuthError> {
        self.with_state(|state| {
            let identity = credentials.identify(state, &self.0.tokens)?;
            if let Some(user) = identity.holder() {
                let is_root = || {
                    state.is_enabled() && self.rights(state, &identity).is_ok_and(|it| it.is_root())
                };
                quorate_scheduler::identified(user, is_root);
            }
            if is_outdated(&identity, state) {
                return Err(AuthError::OldRevision);
            }
            self.check(state, &identity, is_allowed)?;
            Ok(identity)
        })
    }

    /// Checks a known sender against the newest state.
    pub fn recheck(
        &self,
        identity: &Identity,
        is_allowed: impl FnOnce(&Rights<'_>) -> bool,
    ) -> Result<(), AuthError> {
        self.with_state(|state| self.check(state, identity, is_allowed))
    }

    /// Looks at a known sender's newest rights.
    ///
    /// # Errors
    /// The user was deleted or has a new password, or the sender is anonymous and authentication is enabled by now.
    pub fn with_rights<T>(
        &self,
        identity: &Identity,
        look: impl FnOnce(&Rights<'_>) -> T,
    ) -> Result<T, AuthError> {
        self.with_state(|state| Ok(look(&self.rights(state, identity)?)))
    }

    /// Resolves when the sender is no longer valid, or its rights no longer pass a check. Polling it is cheap.
    pub fn lost(
        &self,
        identity: Identity,
        holds: impl Fn(&Rights<'_>) -> bool + Send + 'static,
    ) -> BoxFuture<'static, AuthError> {
        let (auth, mut changes) = (self.clone(), self.changes());
        let lost = async move {
            loop {
                if let Err(error) = auth.recheck(&identity, &holds) {
                    return error;
                }
                // The sender lives as long as `auth`.
                let _ = changes.changed().await;
            }
        };
        // In this set it is polled only when it is woken: polling the signal takes a lock that all streams share.
        let mut set = FuturesUnordered::from_iter([tokio::task::unconstrained(lost)]);
        async move { set.select_next_some().await }.boxed()
    }

    /// Checks a password against the local copy, and returns a token with its lifetime.
    pub async fn log_in(
        &self,
        source: LoginSource,
        name: String,
        password: String,
    ) -> Result<(String, Duration), ServiceError> {
        let tokens = &self.0.tokens;
        match self.verify_password(source, &name, password).await? {
            (state, Some(left)) => {
                let ttl = left.min(tokens.ttl());
                Ok((tokens.issue_simple(&state, &name, ttl)?, ttl))
            }
            (state, None) => {
                // Two logins in one second get the same JWT, which a logout between them has ended.
                let mut ttl = tokens.ttl();
                loop {
                    let token = tokens.issue(&state, &name, ttl)?;
                    if !self.0.logouts.contains(logouts::login_id(token.as_bytes())) {
                        return Ok((token, tokens.ttl()));
                    }
                    ttl = ttl.saturating_add(Duration::from_secs(1));
                }
            }
        }
    }

    /// The provider of single sign-on, if one is configured.
    pub fn oidc(&self) -> Option<&Oidc> {
        self.0.oidc.as_ref()
    }

    /// The state of each kind of issuer, for `quorate doctor`.
    pub(crate) fn issuer_reports(&self) -> Vec<IssuerReport> {
        let state = self.state();
        let is_needed = |for_workloads: bool| {
            let mut users = state.external_users();
            state.is_enabled()
                && users.any(|(_, _, kind)| {
                    matches!(kind, External::ServiceAccount { .. }) == for_workloads
                })
        };
        let workloads = self
            .0
            .service_accounts
            .as_ref()
            .map(service_accounts::report);
        vec![
            IssuerReport {
                flag: "oidc-issuer".to_owned(),
                is_needed: is_needed(false),
                ..self.oidc().map(Oidc::report).unwrap_or_default()
            },
            IssuerReport {
                flag: "service-account-issuer".to_owned(),
                is_needed: is_needed(true),
                ..workloads.unwrap_or_default()
            },
        ]
    }

    /// A token for a person whom `state` has [admitted](AuthState::sign_in).
    pub fn issue_session(
        &self,
        state: &AuthState,
        name: &str,
        ttl: Duration,
    ) -> Result<String, ServiceError> {
        self.0.tokens.issue_simple(state, name, ttl)
    }

    /// Checks a password against the local copy, for a protocol that sends it with every request.
    pub async fn check_password(
        &self,
        source: LoginSource,
        name: String,
        password: String,
    ) -> Result<Identity, ServiceError> {
        if let Some(delegate) = &self.0.delegate {
            return self.delegate_password(delegate, name, password).await;
        }
        let (state, _) = self.verify_password(source, &name, password).await?;
        let user = state.user(&name);
        let user = user.ok_or_else(|| denied(AuthError::AuthFailed))?;
        Ok(Identity::token(name.into(), user.generation(), 0))
    }

    /// Returns a state in which the password is the user's. If it is a service account's token, also the time until that
    /// expires.
    async fn verify_password(
        &self,
        source: LoginSource,
        name: &str,
        password: String,
    ) -> Result<(Arc<AuthState>, Option<Duration>), ServiceError> {
        let credential = |state: &AuthState| {
            if !state.is_enabled() {
                return Err(AuthError::NotEnabled);
            }
            let stored = state.user(name).map(|user| user.password_hash());
            Ok(stored.unwrap_or_default().to_owned())
        };
        let stored = self.with_state(credential).map_err(denied)?;
        let external = External::decode(&stored);
        let left = match (&external, &self.0.service_accounts) {
            (Some(External::ServiceAccount { account, .. }), Some(issuer)) => {
                Box::pin(service_accounts::verify(issuer, account, &password)).await?
            }
            _ => None,
        };
        let hash = (external.is_none() && !stored.is_empty()).then(|| stored.clone());
        let is_right = left.is_some()
            || self
                .0
                .passwords
                .verify(source, name, password, hash)
                .await?;
        // The password may have changed meanwhile.
        let state = self.state();
        if !is_right || credential(&state).map_err(denied)? != stored {
            return Err(denied(AuthError::AuthFailed));
        }
        Ok((state, left))
    }

    /// The bcrypt hash of a new password.
    pub async fn hash_password(&self, password: String) -> Result<String, ServiceError> {
        self.0.passwords.hash(password).await
    }

    fn with_state<T>(
        &self,
        look: impl FnOnce(&AuthState) -> Result<T, AuthError>,
    ) -> Result<T, AuthError> {
        if !self.0.has_copy.load(Ordering::Acquire) {
            return Err(match self.0.delegate {
                Some(_) => AuthError::EdgeRejected,
                None => AuthError::NotReady,
            });
        }
        self.0.feed.with(
            |state| match state.is_enabled() || self.0.exposure.check(false).is_ok() {
                true => look(state),
                false => Err(AuthError::NotReady),
            },
        )
    }

    fn check(
        &self,
        state: &AuthState,
        identity: &Identity,
        is_allowed: impl FnOnce(&Rights<'_>) -> bool,
    ) -> Result<(), AuthError> {
        let rights = self.rights(state, identity)?;
        if rights.is_root() || is_allowed(&rights) {
            return Ok(());
        }
        Err(AuthError::PermissionDenied)
    }

    fn rights<'a>(
        &self,
        state: &'a AuthState,
        identity: &Identity,
    ) -> Result<Rights<'a>, AuthError> {
        if let Identity::Certificate(certificate) = identity
            && let Some(revocations) = &*self.0.revocations.load()
            && state.user(&certificate.user).is_none_or(|user| {
                let mut serials =
                    std::iter::once(&certificate.serial).chain(&certificate.token_serial);
                serials
                    .any(|serial| revocations.contains(&certificate.user, user.created(), serial))
            })
        {
            return Err(AuthError::CertificateRevoked);
        }
        if let Identity::Certificate(certificate) = identity
            && let Some(verdict) = certificate.verdict.get()
            && verdict.is_rejected.load(Ordering::Relaxed)
            && state.is_enabled()
        {
            return Err(AuthError::CertificateRevoked);
        }
        if let Identity::Session { expires_at_ms, .. } = identity
            && state.is_enabled()
            && now_ms() >= *expires_at_ms
        {
            return Err(AuthError::InvalidToken);
        }
        if state.is_enabled() && self.0.logouts.contains(identity.login()) {
            return Err(AuthError::InvalidToken);
        }
        state.rights(identity.actor())
    }
}
