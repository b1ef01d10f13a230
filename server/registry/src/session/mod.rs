//! A client process as the registry sees it: what it registered, and when it was heard last.
//!
//! A [`SessionState`] outlives its connections: while none is attached it waits, until its TTL,
//! to be resumed by its token. A [`Session`] is one connection to it; the newest counts, older
//! ones are told that they ended. Its parts:
//! - `held`: what the session registered, by which TTLs, and what it must be told on resuming;
//! - `commands`: what a client can say;
//! - `open`: beginning, resuming, detaching, closing;
//! - `loss`: how registrations go without its asking: by silence, or to others;
//! - `governance`: its identity, and the policies that it receives; `traffic`: what it reports;
//! - `front_end`: the same for clients that have no session;
//! - `rights`: what its user may do;
//! - `spread`: which node a client is best at.

mod commands;
mod front_end;
mod governance;
mod held;
mod loss;
mod open;
mod rights;
mod spread;
mod traffic;

use crate::holders::{Charge, User};
use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use parking_lot::Mutex;
use quorate_proto::v1;
use quorate_types::{Error, ErrorCode, ServiceKey};

use crate::audience::Connection;
use crate::plane::Plane;
use crate::subscription::{Mailbox, Notice, Subscription, Taken};
pub use front_end::{Consumer, Feed, FeedEvent};
use held::Held;
pub(crate) use open::Sessions;
pub use rights::Rights;
pub(crate) use spread::Spread;
pub use traffic::{Reporter, TrafficSink};

/// Events in one message, beside views: enough for any batch, small enough to be sent at once.
const EVENTS_PER_MESSAGE: usize = 4_096;

/// A client process, across its connections.
pub(crate) struct SessionState {
    id: u64,
    token: [u8; 16],
    client_id: Box<str>,
    /// `None` if it was opened while authentication was off.
    pub(crate) user: Option<Arc<User>>,
    /// Its client had a session that this node does not know.
    is_reconnection: bool,
    /// On the lease clock.
    last_sign: AtomicU64,
    /// Whether a connection is there: the same as whether `held` has its mailbox, without the lock.
    attached: AtomicBool,
    /// What it registered may not all stand, and it was not told.
    is_out_of_step: AtomicBool,
    /// The newest revision from an earlier session at which it has registered an instance again.
    resumed_up_to: AtomicU64,
    /// The newest [`Users::bind`](crate::Users::bind) of its instances, for the other nodes.
    pub(crate) bound_at: AtomicU32,
    /// Locked before any slot.
    held: Mutex<Held>,
}

/// One connection to a session. Dropping it detaches: registrations stand until their TTL, and
/// the client can resume.
///
/// [`handle`](Self::handle) and [`next`](Self::next) may be called from two tasks, each from one.
pub struct Session {
    plane: Arc<Plane>,
    state: Arc<SessionState>,
    mailbox: Arc<Mailbox>,
    subscriptions: Mutex<HashMap<Arc<ServiceKey>, Arc<Subscription>>>,
    /// The services whose policies it has requested as their provider.
    watched: Mutex<HashMap<Arc<ServiceKey>, Charge>>,
    connection: Arc<Connection>,
    /// `None`: everything is allowed.
    rights: Option<Arc<dyn Rights>>,
    /// The [`Rights::revision`] at which the subscriptions were last checked.
    checked_revision: AtomicU64,
}

/// Why a connection has nothing more to say.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SessionEnd {
    /// The client closed the session.
    Closed,
    /// This connection was detached.
    Detached,
    /// A newer connection presented the same token.
    Superseded,
    /// No sign of life for too long: everything the session registered is gone.
    Expired,
    /// The server stops.
    Stopped,
    /// The client broke the rules of the stream, or lost a right that it was using.
    Refused(Error),
}

// === impl SessionEnd ===

impl SessionEnd {
    /// The error to end the stream with; `None` if it ends well.
    #[must_use]
    pub fn error(&self) -> Option<Error> {
        let (code, message) = match self {
            Self::Closed | Self::Detached => return None,
            Self::Superseded => (
                ErrorCode::Conflict,
                "a newer connection resumed this session",
            ),
            Self::Expired => (
                ErrorCode::SessionExpired,
                "no heartbeat received within the session's TTL",
            ),
            Self::Stopped => (ErrorCode::Unavailable, "the server is stopping"),
            Self::Refused(error) => return Some(error.clone()),
        };
        Some(Error::new(code, message))
    }
}

// === impl SessionState ===

impl SessionState {
    fn touch(&self, now: u64) {
        self.last_sign.fetch_max(now, Ordering::AcqRel);
    }

    /// On the lease clock.
    pub(crate) fn last_sign(&self) -> u64 {
        self.last_sign.load(Ordering::Acquire)
    }

    fn note_resumed(&self, revision: u64) {
        self.resumed_up_to.fetch_max(revision, Ordering::AcqRel);
    }

    pub(crate) fn is_of_same_client(&self, other: &Self) -> bool {
        !self.client_id.is_empty() && self.client_id == other.client_id
    }

    /// Whether its client is known to have had another session before.
    pub(crate) fn has_predecessor(&self) -> bool {
        self.is_reconnection || self.resumed_up_to.load(Ordering::Acquire) > 0
    }

    /// Whether a record at this revision can come from an earlier session of the same client.
    pub(crate) fn has_resumed(&self, revision: u64) -> bool {
        revision <= self.resumed_up_to.load(Ordering::Acquire)
    }

    pub(crate) fn is_attached(&self) -> bool {
        self.attached.load(Ordering::Acquire)
    }

    pub(crate) fn register_again_on_resuming(&self) {
        self.is_out_of_step.store(true, Ordering::Release);
    }

    fn set_attached(&self, attached: bool) {
        self.attached.store(attached, Ordering::Release);
    }
}

impl fmt::Debug for SessionState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Not the token: whoever has it can take the session over.
        f.debug_struct("SessionState")
            .field("id", &self.id)
            .field("client_id", &self.client_id)
            .finish_non_exhaustive()
    }
}

// === impl Session ===

impl Session {
    /// The number the client is told; the same after resuming.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.state.id
    }

    /// The next message to the client: answers first, then what is new of the services it
    /// subscribes to, in bounded portions. Dropping the future loses nothing.
    ///
    /// # Errors
    /// Why nothing will come any more, after everything else was taken.
    pub async fn next(&self) -> Result<v1::SessionResponse, SessionEnd> {
        loop {
            if let Some(response) = self.try_next()? {
                return Ok(response);
            }
            self.mailbox.woken().await;
        }
    }

    /// Resolves when [`handle`](Self::handle) may be called: the client reads its answers, or the
    /// session has ended. Waiting here before reading on is what slows down a client that only
    /// talks.
    pub async fn ready(&self) {
        let limit = self.plane.options.limits.queued_acks / 2;
        while self.mailbox.waiting() > limit && self.mailbox.ended().is_none() {
            self.mailbox.drained().await;
        }
    }

    pub(crate) fn try_next(&self) -> Result<Option<v1::SessionResponse>, SessionEnd> {
        self.recheck_rights();
        let limits = &self.plane.options.limits;
        let events = match self.mailbox.take(EVENTS_PER_MESSAGE, limits.message_bytes) {
            None => return Ok(None),
            Some(Taken::Ended(why)) => return Err(why),
            Some(Taken::Events(events)) => events,
        };
        let mut bytes = 0;
        let mut encoded = Vec::new();
        while bytes < limits.message_bytes && encoded.len() < limits.services_per_message {
            if let Some((key, notices)) = self.mailbox.take_notices() {
                // A selector with `subset=` depends on the policy.
                if notices[Notice::Policy as usize].is_some()
                    && let Some(subscription) = self.subscriptions.lock().get(&key)
                {
                    subscription.mark();
                }
                for notice in notices.into_iter().flatten() {
                    bytes += notice.len();
                    encoded.push(notice);
                }
                continue;
            }
            let Some(subscription) = self.mailbox.take_changed() else {
                break;
            };
            if let Some(push) = self.plane.news(&subscription) {
                let event = push.encoded(&self.plane.counters);
                bytes += event.len();
                encoded.push(event);
            }
        }
        let response = v1::SessionResponse { events, encoded };
        Ok((!response.is_empty()).then_some(response))
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session")
            .field("state", &self.state)
            .finish_non_exhaustive()
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.detach();
        self.plane.counters.sessions_connected.subtract(1);
    }
}
