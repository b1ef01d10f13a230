//! Authentication on an edge node, which has the users and roles without their secrets.
//!
//! The edge node asks a member whom a token or a password proves, and remembers the result. The member also gives it a
//! ticket, with which it shows other members that this user is among its clients. A ticket is no token: it only lets the
//! edge node replicate what the user may register and discover. Only that of a certificate also stands for its user in a
//! forwarded request, since the client has nothing else to send.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use futures::future::BoxFuture;
use quorate_auth::{Actor, AuthError};
use quorate_proto::v1::client_credentials::Kind;
use quorate_proto::v1::{ClientIdentity, ClientPassword};
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::{ServiceError, denied, from_code};
use quorate_server_config::AuthOptions;
use quorate_store::AuthFeed;
use quorate_types::ErrorCode;
use ring::hmac;
use tokio_util::task::AbortOnDropHandle;

use super::certificate_proofs::Proofs;
use super::certificate_tickets::{CertificateTickets, PREFIX};
use super::passwords::Passwords;
use super::session_ends::SessionEnds;
use super::token_cache::Verified;
use super::tokens::{MAX_TOKEN_BYTES, Tokens, delegated_entry};
use super::{Auth, Credentials, Identity, Inner, LoginSource, new_token_key};

/// How long an edge node waits for its copy to have a user that a member has just identified.
const COPY_TIMEOUT: Duration = Duration::from_secs(2);
/// For a token that the member's cache has no room for, so that it does not know the lifetime.
const SHORT_VALIDITY_MS: u64 = 1_000;
/// How long an edge node remembers a password after its last use.
const PASSWORD_IDLE_MS: u64 = 3_600_000;

/// An edge node's way to a member.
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
}

/// The edge node's side.
impl Auth {
    /// Rejects every request until [`set_has_copy`](Self::set_has_copy).
    pub fn of_edge(feed: AuthFeed, verifier: Arc<dyn Verifier>) -> Result<Self, String> {
        let key = new_token_key().map_err(|error| error.to_string())?;
        let mut tokens = Tokens::new(0, Duration::ZERO, None);
        tokens.is_delegated = true;
        let ends = tokens.session_ends.insert(SessionEnds::default()).clone();
        Ok(Self(Arc::new(Inner {
            _session_timer: Some(AbortOnDropHandle::new(tokio::spawn(
                ends.signal(feed.clone()),
            ))),
            feed,
            has_copy: AtomicBool::new(false),
            revocations: ArcSwapOption::empty(),
            tokens,
            passwords: Passwords::new(AuthOptions::default().bcrypt_cost)?,
            oidc: None,
            service_accounts: None,
            delegate: Some(Delegate {
                verifier,
                proofs: Proofs::new(),
                key: hmac::Key::new(hmac::HMAC_SHA256, &key),
            }),
        })))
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
            Some(ends) if client.ends_streams => {
                ends.add(valid_until);
                Identity::Session {
                    user,
                    generation,
                    expires_at_ms: valid_until,
                }
            }
            _ => Identity::Token {
                user,
                generation,
                revision: None,
            },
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

/// The member's side.
impl Auth {
    /// Checks the credentials of an edge node's client against the local copy.
    pub async fn identify_client(
        &self,
        source: LoginSource,
        credentials: Kind,
    ) -> Result<(Identity, ClientIdentity), ServiceError> {
        let (identity, valid_ms, idle_ms) = match credentials {
            Kind::Token(token) => {
                let tokens = &self.0.tokens;
                let identity = self
                    .with_state(|state| tokens.verify(state, &token))
                    .map_err(denied)?;
                let lifetime = tokens.cache.lifetime(&token);
                let left =
                    lifetime.map(|(until, idle_ms)| (until.saturating_sub(now_ms()), idle_ms));
                let (valid_ms, idle_ms) = left.unwrap_or((SHORT_VALIDITY_MS, 0));
                (identity, valid_ms, idle_ms)
            }
            Kind::Password(ClientPassword { user, password }) => {
                let (state, left) = self.verify_password(source, &user, password).await?;
                let generation = state.user(&user).map_or(0, |user| user.generation());
                let identity = Identity::Token {
                    user: user.into(),
                    generation,
                    revision: None,
                };
                match left {
                    Some(left) => (identity, left.as_millis() as u64, 0),
                    None => (identity, PASSWORD_IDLE_MS, PASSWORD_IDLE_MS),
                }
            }
            Kind::Certificate(proof) => {
                // Its user need not exist yet, as in a handshake.
                let checked = self.with_state(|state| {
                    let ticket =
                        CertificateTickets::issue(state, &proof).ok_or(AuthError::AuthFailed)?;
                    let identity = self.0.tokens.tickets.redeem(state, &ticket)?;
                    let client = ClientIdentity {
                        user: identity.name().unwrap_or_default().to_owned(),
                        ticket,
                        ..ClientIdentity::default()
                    };
                    Ok((identity, client))
                });
                return checked.map_err(denied);
            }
        };
        self.recheck(&identity, |_| true).map_err(denied)?;
        let (
            Actor::User {
                name, generation, ..
            },
            Some(ticket),
        ) = (identity.actor(), self.ticket(&identity))
        else {
            return Err(denied(AuthError::AuthFailed));
        };
        let client = ClientIdentity {
            user: name.to_owned(),
            generation,
            valid_ms,
            idle_ms,
            ends_streams: matches!(identity, Identity::Session { .. }),
            ticket,
        };
        Ok((identity, client))
    }

    /// `USER.END.MAC`. It is valid as long as a stream of this sender would be; an `END` of 0 is none.
    fn ticket(&self, identity: &Identity) -> Option<String> {
        let end = match identity {
            Identity::Session { expires_at_ms, .. } => *expires_at_ms,
            _ => 0,
        };
        let name = identity.name()?;
        let claims = format!("{}.{end}", BASE64.encode(name));
        let (key, signed, _) = self.ticket_input(name, &claims)?;
        Some(format!(
            "{claims}.{}",
            BASE64.encode(hmac::sign(&key, &signed))
        ))
    }

    /// The sender that a ticket stands for, unless it is invalid.
    pub fn redeem(&self, ticket: &str) -> Option<Identity> {
        if ticket.starts_with(PREFIX) {
            return self.0.tokens.tickets.redeem(&self.state(), ticket).ok();
        }
        let (claims, mac) = ticket.rsplit_once('.')?;
        let (name, end) = claims.split_once('.')?;
        let name = String::from_utf8(BASE64.decode(name).ok()?).ok()?;
        let (key, signed, generation) = self.ticket_input(&name, claims)?;
        hmac::verify(&key, &signed, &BASE64.decode(mac).ok()?).ok()?;
        let user = name.into();
        Some(match end.parse().ok()? {
            0 => Identity::Token {
                user,
                generation,
                revision: None,
            },
            expires_at_ms => {
                // As for the person's token, this member must have single sign-on.
                self.0.tokens.session_ends.as_ref()?.add(expires_at_ms);
                Identity::Session {
                    user,
                    generation,
                    expires_at_ms,
                }
            }
        })
    }

    /// The key, the bytes to sign, and the generation of the user's password.
    fn ticket_input(&self, name: &str, claims: &str) -> Option<(hmac::Key, Vec<u8>, u64)> {
        let state = self.state();
        let (key, user) = (
            hmac::Key::new(hmac::HMAC_SHA256, state.token_key()?),
            state.user(name)?,
        );
        // A token's input starts with a number.
        let signed = [&b"ticket "[..], &self.0.tokens.signed(claims, user)].concat();
        Some((key, signed, user.generation()))
    }
}
