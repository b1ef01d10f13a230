//! Barriers: programs wait until a barrier is removed, or start and finish their work together.
//!
//! ```no_run
//! # async fn example(client: quorate::Client) -> Result<(), quorate::Error> {
//! client.barrier("migration").wait(None).await?;
//!
//! let participant = client.double_barrier("load-test", 3).enter().await?;
//! println!("all three have entered");
//! participant.leave(None).await?;
//! # Ok(())
//! # }
//! ```
//!
//! The keys are those of etcd's `experimental/recipes`, so Go programs can use the same barriers.

mod double;
mod waiters;

use std::fmt;
use std::time::Duration;

use quorate_types::{Error, ErrorCode};

pub use self::double::{DoubleBarrier, MAX_PARTICIPANTS, Participant};
pub(crate) use self::waiters::Waiters;
use crate::Client;
use crate::driver::protocol::Mode;
use crate::engine::barrier::conflict;
use crate::engine::protocol::first;
use crate::holding::Holding;
use crate::kv::{Compare, Comparison, Op, PutOptions, Txn};
use crate::lock::LockGuard;
use crate::waiting::{Contact, Wait, patient_txn};
use quorate_types::recipe::check_name;

const KIND: &str = "barrier";

/// A barrier; see [`Client::barrier`]. Its calls fail with [`ErrorCode::InvalidArgument`] if the name is invalid.
#[derive(Clone)]
pub struct Barrier {
    client: Client,
    name: String,
}

impl Client {
    /// The barrier of this name. It blocks its waiters while it is set or held.
    #[must_use]
    pub fn barrier(&self, name: impl Into<String>) -> Barrier {
        Barrier {
            client: self.clone(),
            name: name.into(),
        }
    }
}

impl Barrier {
    /// The barrier's name, which is also its key.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Blocks waiters until the guard is released or lost. If this program dies, they pass after `ttl`.
    ///
    /// # Errors
    /// [`ErrorCode::Conflict`] if the barrier is already set or held; `Unavailable` or `Timeout` if no server responds.
    pub async fn hold(&self, ttl: Duration) -> Result<LockGuard, Error> {
        let (inner, name) = (&self.client.inner, self.key()?);
        let wait = Wait {
            ttl,
            timeout: Some(Duration::ZERO),
            ..Wait::new(KIND, name.to_owned())
        };
        let create = |lease| async move {
            let result = patient_txn(inner, &self.create(lease).into_wire()?, false).await?;
            match first(&result, 0) {
                None => Ok(Some(result.revision)),
                // Created by an attempt whose response was lost.
                Some(own) if own.lease == lease => Ok(Some(own.create_revision)),
                Some(other) => Err(conflict(name, other)),
            }
        };
        let (grant, token) = wait.with_lease(inner, "not acquired", create).await?;
        let holding = Holding::new(inner, KIND, name, grant, name.into(), token)?;
        Ok(LockGuard::new(holding))
    }

    /// Blocks waiters until [`Barrier::remove`] is called, whatever happens to this program. It may be set already.
    ///
    /// # Errors
    /// [`ErrorCode::Conflict`] if the barrier is held, or its key has a value; otherwise as [`Client::put`].
    pub async fn set(&self) -> Result<(), Error> {
        let key = self.key()?;
        match first(&self.client.txn(self.create(0)).await?, 0) {
            Some(other) if other.lease != 0 || !other.value.is_empty() => Err(conflict(key, other)),
            _ => Ok(()),
        }
    }

    /// Lets the waiters pass, and returns whether the barrier was set or held. A holder loses it.
    ///
    /// # Errors
    /// [`ErrorCode::Conflict`] if the key has a value, and so is not a barrier; otherwise as [`Client::put`].
    pub async fn remove(&self) -> Result<bool, Error> {
        let key = self.key()?;
        let remove = Txn::new()
            .when([Compare::value(key, Comparison::Equal, "")])
            .then([Op::delete(key)])
            .otherwise([Op::get(key)]);
        let result = self.client.txn(remove).await?;
        first(&result, 0).map_or(Ok(result.succeeded), |data| Err(conflict(key, data)))
    }

    /// Waits until the barrier is removed, and returns at once if there is none. `None` waits as long as it takes, and
    /// zero checks once. Once it has reached a server, the call outlasts any outage.
    ///
    /// # Errors
    /// [`ErrorCode::Timeout`] after `timeout`; `Conflict` if the key has a value, and so is not a barrier; `Unavailable`
    /// or `Timeout` if it reaches no server within `timeout`, or without one within the request timeout.
    pub async fn wait(&self, timeout: Option<Duration>) -> Result<(), Error> {
        let (inner, name) = (&self.client.inner, self.key()?);
        let failure = format!("{KIND} {name:?}: not removed");
        let contact = Contact::new(timeout, false);
        let removal = waiters::wait(inner, name, &contact, Mode::Continue.within(timeout));
        let removed = contact.within(inner, &failure, removal).await?;
        removed.ok_or_else(|| Error::new(ErrorCode::Timeout, failure))
    }

    fn key(&self) -> Result<&str, Error> {
        check_name(KIND, &self.name)?;
        Ok(&self.name)
    }

    /// Creates the key, or else reads it.
    fn create(&self, lease: i64) -> Txn {
        let key = self.name.as_str();
        Txn::new()
            .when([Compare::missing(key)])
            .then([Op::put_with(key, "", PutOptions::new().lease(lease))])
            .otherwise([Op::get(key)])
    }
}

impl fmt::Debug for Barrier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Barrier").field(&self.name).finish()
    }
}
