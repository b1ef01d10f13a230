//! A member's side of an edge node's authentication: it checks the credentials of that node's clients.
//!
//! With the result the edge node gets a ticket, with which it shows other members that this user is among its clients.
//! A ticket is valid only for the edge node that got it, and is no token: it only lets that node replicate what the user
//! may register and discover. Only that of a certificate also stands for its user in a forwarded request, since the
//! client has nothing else to send.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use quorate_auth::{Actor, AuthError};
use quorate_proto::v1::client_credentials::Kind;
use quorate_proto::v1::{ClientIdentity, ClientPassword, EdgeChallenge};
use quorate_server_base::authority::now;
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::{ServiceError, denied};
use ring::hmac;

use super::certificate_tickets::{PREFIX, Signer};
use super::tokens::sha256;
use super::{Auth, Identity, LoginSource};

/// The validity of a token that the member's cache has no room for, so that it does not know the lifetime.
const SHORT_VALIDITY_MS: u64 = 1_000;
/// How long an edge node remembers a password after its last use.
const PASSWORD_IDLE_MS: u64 = 3_600_000;

/// An edge node that is connected to this member. It may forward requests with tickets until this is dropped.
pub struct AttachedEdge {
    auth: Auth,
    key: String,
}

/// The key of the edge node that has this secret.
pub fn ticket_key(secret: &[u8]) -> String {
    sha256([PREFIX.as_bytes(), secret].concat())
}

impl Drop for AttachedEdge {
    fn drop(&mut self) {
        self.auth
            .0
            .tokens
            .tickets
            .edges
            .write()
            .remove(&self.key, 1);
    }
}

impl AttachedEdge {
    pub fn new(auth: Auth, secret: &[u8]) -> Self {
        let key = ticket_key(secret);
        auth.0.tokens.tickets.edges.write().add(key.clone(), 1);
        Self { auth, key }
    }

    /// For its clients' handshakes from now on; `None` while authentication is disabled.
    pub fn challenge(&self) -> Option<EdgeChallenge> {
        Some(Signer::new(&self.auth.state(), &self.key)?.challenge(now().as_secs()))
    }

    /// Checks the credentials of an edge node's client against the local copy.
    pub async fn identify_client(
        &self,
        source: LoginSource,
        credentials: Kind,
    ) -> Result<(Identity, ClientIdentity), ServiceError> {
        let (identity, valid_ms, idle_ms) = match credentials {
            Kind::Token(token) => {
                let tokens = &self.auth.0.tokens;
                let identity = self
                    .auth
                    .with_state(|state| tokens.verify(state, &token))
                    .map_err(denied)?;
                let lifetime = tokens.cache.lifetime(&token);
                let left =
                    lifetime.map(|(until, idle_ms)| (until.saturating_sub(now_ms()), idle_ms));
                let (valid_ms, idle_ms) = left.unwrap_or((SHORT_VALIDITY_MS, 0));
                (identity, valid_ms, idle_ms)
            }
            Kind::Password(ClientPassword { user, password }) => {
                let (state, left) = self.auth.verify_password(source, &user, password).await?;
                let generation = state.user(&user).map_or(0, |user| user.generation());
                let identity = Identity::token(user.into(), generation, 0);
                match left {
                    Some(left) => (identity, left.as_millis() as u64, 0),
                    None => (identity, PASSWORD_IDLE_MS, PASSWORD_IDLE_MS),
                }
            }
            Kind::Certificate(proof) => {
                // Its user need not exist yet, as in a handshake.
                let checked = self.auth.with_state(|state| {
                    let signer = Signer::new(state, &self.key).ok_or(AuthError::AuthFailed)?;
                    let ticket = signer.ticket(&proof, now().as_secs())?;
                    let identity = self
                        .auth
                        .0
                        .tokens
                        .tickets
                        .redeem(state, &self.key, &ticket)?;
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
        self.auth.recheck(&identity, |_| true).map_err(denied)?;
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
            return self
                .auth
                .0
                .tokens
                .tickets
                .redeem(&self.auth.state(), &self.key, ticket)
                .ok();
        }
        let (claims, mac) = ticket.rsplit_once('.')?;
        let (name, end) = claims.split_once('.')?;
        let name = String::from_utf8(BASE64.decode(name).ok()?).ok()?;
        let (key, signed, generation) = self.ticket_input(&name, claims)?;
        hmac::verify(&key, &signed, &BASE64.decode(mac).ok()?).ok()?;
        Some(match end.parse().ok()? {
            0 => Identity::token(name.into(), generation, 0),
            // As for the person's token, this member must have single sign-on.
            end => {
                let ends = self.auth.0.tokens.session_ends.as_ref()?;
                ends.begin(name.into(), generation, end, 0)
            }
        })
    }

    /// The key, the bytes to sign, and the generation of the user's password.
    fn ticket_input(&self, name: &str, claims: &str) -> Option<(hmac::Key, Vec<u8>, u64)> {
        let state = self.auth.state();
        let key = hmac::Key::new(hmac::HMAC_SHA256, state.token_key()?);
        let user = state.user(name)?;
        // A token's input starts with a number.
        let signed = [
            &b"ticket "[..],
            self.key.as_bytes(),
            &self.auth.0.tokens.signed(claims, user),
        ]
        .concat();
        Some((key, signed, user.generation()))
    }
}
