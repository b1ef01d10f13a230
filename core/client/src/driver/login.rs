//! The token that all connections of a client share, and the login that replaces it.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use antidote::Mutex;
use http::HeaderValue;
use quorate_proto::calls::nothing_done;
use quorate_proto::etcdserverpb::AuthenticateRequest;
use quorate_proto::etcdserverpb::auth_client::AuthClient;
use quorate_types::input::text;
use quorate_types::{Backoff, Error, ErrorCode};
use secrecy::{ExposeSecret, SecretString};
use tonic::Status;
use tonic::metadata::MetadataValue;

use super::call::timed;
use super::channel::Channel;
use super::now;
use crate::error::{Failure, Reach, Rejection};
use crate::security::Password;

/// A rejected password is not sent again for this long; the pause doubles up to the maximum.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
const MAX_PAUSE: Duration = Duration::from_secs(10);
/// How long a client waits for the file with its rejected password or certificate to be updated. Kubernetes takes up to
/// about a minute and a half to update a mounted secret.
pub(super) const FILE_GRACE: Duration = Duration::from_secs(120);
/// If this many tokens in a row are rejected within [`FIRST_PAUSE`] of their login, further logins wait that long. Members
/// with different signing keys would otherwise get a login for every attempt to open a stream.
const MAX_SHORT_LIVED: u32 = 3;
/// The pause after a rejection by one server whose copy of the users may be out of date.
const STALE_PAUSE: Duration = Duration::from_secs(2);

/// The result of a login.
#[derive(Debug)]
pub(super) struct Token {
    /// `None` if the server has authentication off.
    pub(super) header: Option<HeaderValue>,
    pub(super) issued: Instant,
}

#[derive(Debug)]
pub(super) struct Login {
    user: String,
    file: Option<PathBuf>,
    timeout: Duration,
    state: Mutex<State>,
    rotation: Mutex<Rotation>,
}

/// Whether a rejected login may be due to a password that has changed before its file.
#[derive(Clone, Copy, Debug, Default)]
enum Rotation {
    /// No login has succeeded yet, so a rejected password is just wrong.
    #[default]
    NoLogin,
    LoggedIn,
    /// The file may follow until this time.
    Until(Instant),
}

#[derive(Debug, Default)]
struct State {
    password: SecretString,
    token: Option<Arc<Token>>,
    short_lived: u32,
    /// Set while the servers reject `password`.
    rejected: Option<Rejected>,
    /// The recent rejections by servers without a leader, by address, with the end of their pause.
    stale: HashMap<String, (Instant, Status)>,
}

impl State {
    fn new(password: SecretString) -> Self {
        Self {
            password,
            ..Self::default()
        }
    }
}

#[derive(Debug)]
struct Rejected {
    cause: String,
    since: Instant,
    backoff: Backoff,
    retry_at: Instant,
}

impl Login {
    /// Fails if the password file cannot be read.
    pub(super) fn new(user: &str, password: &Password, timeout: Duration) -> Result<Self, Error> {
        let (password, file) = match password {
            Password::Given(password) => (password.clone(), None),
            // A pipe can be read only once.
            Password::File(file) => (read_password(file)?, file.is_file().then(|| file.clone())),
        };
        Ok(Self {
            user: user.to_owned(),
            file,
            timeout,
            state: Mutex::new(State::new(password)),
            rotation: Mutex::default(),
        })
    }

    /// The same user's login at another cluster, whose tokens and rejections are its own.
    pub(super) fn for_another_cluster(&self) -> Self {
        Self {
            user: self.user.clone(),
            file: self.file.clone(),
            timeout: self.timeout,
            state: Mutex::new(State::new(self.state.lock().password.clone())),
            rotation: Mutex::default(),
        }
    }

    /// Whether a login has worked, and the latest rejection may end with an update of the password file.
    pub(super) fn awaits_password(&self) -> bool {
        matches!(*self.rotation.lock(), Rotation::Until(end) if now() < end)
    }

    pub(super) fn token(&self) -> Option<Arc<Token>> {
        self.state.lock().token.clone()
    }

    /// Discards a token, unless another caller has already replaced it.
    pub(super) fn discard(&self, token: &Arc<Token>) {
        let mut state = self.state.lock();
        let is_same = |current: &mut Arc<Token>| Arc::ptr_eq(current, token);
        if state.token.take_if(is_same).is_some() {
            let is_new = now() < token.issued + FIRST_PAUSE;
            state.short_lived = if is_new {
                state.short_lived.saturating_add(1)
            } else {
                0
            };
        }
    }

    /// Logs in over a channel that sends no token. The error is for the request that waits for the token, and has not
    /// been sent.
    pub(super) async fn log_in(&self, channel: Channel) -> Result<Arc<Token>, Status> {
        let is_futile = {
            let state = self.state.lock();
            state.short_lived >= MAX_SHORT_LIVED && state.rejected.is_none()
        };
        if is_futile {
            tokio::time::sleep(FIRST_PAUSE).await;
        }
        self.reload_password().await;
        let password = {
            let mut state = self.state.lock();
            state.stale.retain(|_, (until, _)| now() < *until);
            if let Some((_, status)) = state.stale.get(channel.address()) {
                return Err(status.clone());
            }
            match &state.rejected {
                Some(rejected) if now() < rejected.retry_at => return Err(self.status(rejected)),
                _ => state.password.expose_secret().to_owned(),
            }
        };
        let name = self.user.clone();
        let mut request = timed(AuthenticateRequest { name, password }, self.timeout);
        // A Quorate server then checks its own copy of the users, which needs no quorum.
        let local = MetadataValue::from_static("local");
        request.metadata_mut().insert("quorate-login", local);
        let mut server = AuthClient::new(channel.clone());
        let response = tokio::time::timeout(self.timeout, server.authenticate(request)).await;
        let late = |_| Err(Status::deadline_exceeded("no response in time"));
        let header = match response.unwrap_or_else(late) {
            Ok(response) => Some(
                header(&response.get_ref().token)
                    .ok_or_else(|| Status::internal("the server returned a malformed token"))?,
            ),
            Err(status) if has_authentication_off(&status) => None,
            Err(status) => return Err(self.failed(channel.address(), status)),
        };
        let token = Arc::new(Token {
            header,
            issued: now(),
        });
        // A caller may have yet to examine a rejection from just before this login.
        if !self.awaits_password() {
            *self.rotation.lock() = Rotation::LoggedIn;
        }
        let mut state = self.state.lock();
        (state.token, state.rejected) = (Some(Arc::clone(&token)), None);
        Ok(token)
    }

    /// Keeps the previous password if the file cannot be read, as while it is being replaced.
    async fn reload_password(&self) {
        let Some(file) = self.file.clone() else {
            return;
        };
        match tokio::task::spawn_blocking(move || read_password(&file)).await {
            Ok(Ok(password)) => {
                let mut state = self.state.lock();
                if password.expose_secret() != state.password.expose_secret() {
                    state.password = password;
                    state.stale.clear();
                    if let Some(rejected) = &mut state.rejected {
                        rejected.retry_at = now();
                        rejected.backoff.reset();
                    }
                }
            }
            Ok(Err(error)) => tracing::debug!(%error, "using the previous password"),
            Err(_) => {}
        }
    }

    fn failed(&self, address: &str, status: Status) -> Status {
        let failure = Failure::from_status(&status);
        if failure.rejection == Some(Rejection::Tls) {
            return status;
        }
        let cause = format!("cannot log in as {:?}: {}", self.user, failure.cause);
        let mut state = self.state.lock();
        if failure.rejection == Some(Rejection::Stale) {
            let status = with_rejection(
                &format!("{cause} (the server has no leader, and may not know of recent changes)"),
                Rejection::Stale,
            );
            let entry = (now() + STALE_PAUSE, status.clone());
            state.stale.insert(address.to_owned(), entry);
            return status;
        }
        let is_throttled = failure.code == ErrorCode::ResourceExhausted;
        // etcd has no code for a user who has no password.
        let is_rejected = failure.code == ErrorCode::Unauthenticated
            || (failure.reach == Reach::Answered
                && failure.cause.contains("authentication failed"));
        if is_rejected || is_throttled && state.rejected.is_some() {
            let previous = state.rejected.take();
            if previous.is_none() {
                tracing::warn!(user = self.user, "the server rejected the login");
            }
            let fresh = Backoff::new(FIRST_PAUSE, MAX_PAUSE);
            let mut backoff = previous.as_ref().map_or(fresh, |one| one.backoff);
            let rejected = Rejected {
                since: previous.as_ref().map_or_else(now, |one| one.since),
                cause: match previous {
                    Some(previous) if is_throttled => previous.cause,
                    _ => cause,
                },
                retry_at: now() + backoff.pause(),
                backoff,
            };
            let mut rotation = self.rotation.lock();
            if self.file.is_some() && !matches!(*rotation, Rotation::NoLogin) {
                *rotation = Rotation::Until(rejected.since + FILE_GRACE);
            }
            return self.status(state.rejected.insert(rejected));
        }
        if failure.reach == Reach::Answered && !is_throttled {
            return Status::new(status.code(), cause);
        }
        nothing_done(Status::unavailable(cause))
    }

    fn status(&self, rejected: &Rejected) -> Status {
        let rejection = if self.file.is_some() && now() < rejected.since + FILE_GRACE {
            Rejection::PasswordFile
        } else {
            Rejection::Final
        };
        with_rejection(&rejected.cause, rejection)
    }
}

fn with_rejection(cause: &str, rejection: Rejection) -> Status {
    let mut status = Status::unauthenticated(cause);
    status.set_source(Arc::new(rejection));
    status
}

/// Releases without authentication do not have the call.
fn has_authentication_off(status: &Status) -> bool {
    status.code() == tonic::Code::Unimplemented
        || status.message() == "etcdserver: authentication is not enabled"
}

/// A token as the value of a header; `None` if it has characters that no token has.
pub(super) fn header(token: &str) -> Option<HeaderValue> {
    let mut header = HeaderValue::from_str(token).ok()?;
    header.set_sensitive(true);
    Some(header)
}

fn read_password(file: &Path) -> Result<SecretString, Error> {
    let invalid = |why: &dyn std::fmt::Display| {
        let message = format!("cannot use the password file {}: {why}", file.display());
        Error::invalid(message)
    };
    let source = std::fs::File::open(file).map_err(|error| invalid(&error))?;
    match text::secret(source).map_err(|why| invalid(&why))? {
        password if password.is_empty() => Err(invalid(&"it is empty")),
        password => Ok(password.into()),
    }
}
