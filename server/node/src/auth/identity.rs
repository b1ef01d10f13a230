//! A request's credentials, and the identity that they prove.

use std::fmt;
use std::sync::Arc;

use http::HeaderValue;
use quorate_auth::{Actor, AuthError, AuthState};

use super::certificate_tickets::PREFIX;
use super::tokens::Tokens;
use crate::tls::UserCertificate;

/// The authenticated sender of a request. Its rights are looked up anew for each check.
#[derive(Clone, Debug, Default)]
pub enum Identity {
    #[default]
    Anonymous,
    Certificate(Arc<UserCertificate>),
    Token {
        user: Arc<str>,
        /// The generation of the user's password when the token was presented.
        generation: u64,
        /// The auth revision that a JWT names.
        revision: Option<u64>,
        /// The token's id for a logout; 0 without a token.
        login: u64,
    },
    /// A person, after single sign-on.
    Session {
        user: Arc<str>,
        generation: u64,
        /// Unix time. It ends streams too.
        expires_at_ms: u64,
        login: u64,
    },
}

impl Identity {
    /// The user of a token that no change of the users' revision outdates.
    pub fn token(user: Arc<str>, generation: u64, login: u64) -> Self {
        Self::Token {
            user,
            generation,
            revision: None,
            login,
        }
    }

    /// The sender that an [`actor`](Self::actor) recorded. An empty `user` is anonymous.
    pub fn recorded(user: String, generation: u64, serial: Vec<u8>) -> Self {
        match generation {
            _ if user.is_empty() => Self::Anonymous,
            0 => Self::Certificate(Arc::new(UserCertificate {
                user,
                serial,
                ..UserCertificate::default()
            })),
            _ => Self::token(user.into(), generation, 0),
        }
    }

    /// The user; `None` if the sender is anonymous.
    pub fn name(&self) -> Option<&str> {
        match self.actor() {
            Actor::User { name, .. } => Some(name),
            Actor::Anonymous | Actor::Server => None,
        }
    }

    /// Whose share of a server the sender uses: its user's, but an edge node that has a join token uses the token's.
    pub fn holder(&self) -> Option<&str> {
        match self {
            Self::Certificate(certificate) => certificate.token_uri.as_deref().or(self.name()),
            _ => self.name(),
        }
    }

    /// The sender as the log records it.
    pub fn actor(&self) -> Actor<'_> {
        match self {
            Self::Anonymous => Actor::Anonymous,
            Self::Certificate(certificate) => Actor::User {
                name: &certificate.user,
                generation: 0,
                serial: &certificate.serial,
            },
            Self::Token {
                user, generation, ..
            }
            | Self::Session {
                user, generation, ..
            } => Actor::User {
                name: user,
                generation: *generation,
                serial: &[],
            },
        }
    }

    /// The id of the sender's token; 0 without one.
    pub(super) fn login(&self) -> u64 {
        match self {
            Self::Token { login, .. } | Self::Session { login, .. } => *login,
            Self::Anonymous | Self::Certificate(_) => 0,
        }
    }

    /// Whether it comes from a JWT of an earlier auth revision.
    pub(super) fn predates(&self, state: &AuthState) -> bool {
        matches!(self, Self::Token { revision: Some(revision), .. } if *revision < state.revision())
    }
}

/// A request's token and certificate, not yet checked against the users.
#[derive(Clone, Default)]
pub struct Credentials {
    token: Option<HeaderValue>,
    /// The sender unless there is a token: a certificate's user, or whoever opened the stream.
    known: Identity,
    /// Stands for the certificate of an edge node's client.
    ticket: Option<HeaderValue>,
    is_forwarded: bool,
}

impl Credentials {
    /// A token, bare or after `Bearer`. It takes precedence over a certificate, even if it is invalid.
    pub fn set_token(&mut self, token: HeaderValue) {
        match token.as_bytes().starts_with(PREFIX.as_bytes()) {
            true => self.ticket = Some(token),
            false => self.token = Some(token).filter(|token| !token.is_empty()),
        }
    }

    /// Without `Bearer`.
    pub(super) fn token(&self) -> Option<&[u8]> {
        self.token.as_ref().map(|token| bare(token.as_bytes()))
    }

    /// Drops the connection's certificate, which is a proxy's and not the sender's.
    pub fn forget_certificate(&mut self) {
        (self.known, self.is_forwarded) = (Identity::Anonymous, true);
    }

    /// Whether the request says that it comes through an edge node.
    pub fn is_forwarded(&self) -> bool {
        self.is_forwarded
    }

    /// Whether the sender has presented a user's certificate, here or to an edge node.
    pub fn has_certificate(&self) -> bool {
        self.ticket.is_some() || matches!(self.known, Identity::Certificate(_))
    }

    pub fn has_token(&self) -> bool {
        self.token.is_some()
    }

    /// A token is ignored while authentication is disabled.
    pub(super) fn identify(
        &self,
        state: &AuthState,
        tokens: &Tokens,
    ) -> Result<Identity, AuthError> {
        match (&self.token, &self.ticket) {
            (Some(token), _) if state.is_enabled() => tokens.verify(state, bare(token.as_bytes())),
            // An edge node has the certificate itself.
            (_, Some(ticket)) if state.is_enabled() && !tokens.is_delegated => {
                tokens.tickets.identify(state, ticket.as_bytes())
            }
            _ => Ok(self.known.clone()),
        }
    }
}

/// Credentials that do not expire, except with a person's session.
impl From<Identity> for Credentials {
    fn from(mut known: Identity) -> Self {
        if let Identity::Token { revision, .. } = &mut known {
            *revision = None;
        }
        Self {
            known,
            ..Self::default()
        }
    }
}

/// Leaves the token out.
impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials")
            .field("known", &self.known)
            .finish_non_exhaustive()
    }
}

fn bare(value: &[u8]) -> &[u8] {
    const SCHEME: &[u8] = b"bearer ";
    match value.split_at_checked(SCHEME.len()) {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case(SCHEME) => token.trim_ascii(),
        _ => value.trim_ascii(),
    }
}
