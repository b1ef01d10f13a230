//! Double barriers: a number of participants enter together and leave together, round after round.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use quorate_types::{Error, ErrorCode};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::Client;
use crate::client::Inner;
use crate::driver::leases::revoke;
use crate::driver::protocol::{Mode, run};
use crate::engine::double_barrier::{Entry, Exit, check_name};
use crate::error::is_outage;
use crate::holding::Holding;
use crate::lock::LockGuard;
use crate::waiting::{Wait, within};

/// The largest count of a double barrier.
pub const MAX_PARTICIPANTS: u32 = 10_000;

const KIND: &str = "double barrier";

/// A double barrier; see [`Client::double_barrier`].
#[derive(Clone)]
#[must_use = "nothing happens until enter()"]
pub struct DoubleBarrier {
    client: Client,
    wait: Wait,
    count: u32,
}

impl Client {
    /// The double barrier of this name, for rounds of `count` participants.
    pub fn double_barrier(&self, name: impl Into<String>, count: u32) -> DoubleBarrier {
        DoubleBarrier {
            client: self.clone(),
            wait: Wait::new(KIND, name.into()),
            count,
        }
    }
}

impl DoubleBarrier {
    /// How long a participant that dies can delay the others. Default: 10 s; rounded up to whole seconds.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.wait.ttl = ttl;
        self
    }

    /// How long [`DoubleBarrier::enter`] waits. Default: as long as it takes. Zero tries once.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.wait.timeout = Some(timeout);
        self
    }

    /// Waits until `count` participants have entered. Any further ones wait for the next round, in order of arrival.
    /// Once it has reached a server, the call outlasts any outage. Dropping the future withdraws the participant.
    ///
    /// # Errors
    /// [`ErrorCode::Timeout`] after [`DoubleBarrier::timeout`]; `Conflict` if the oldest participant has another count;
    /// `InvalidArgument` for an invalid name or count; `Unavailable` or `Timeout` if it reaches no server within that
    /// timeout, or without one within the request timeout.
    pub async fn enter(&self) -> Result<Participant, Error> {
        let (inner, name, count) = (&self.client.inner, &self.wait.name, self.count);
        check_name(name)?;
        if !(1..=MAX_PARTICIPANTS).contains(&count) {
            let message = format!(
                "{KIND} {name:?}: the count must be from 1 to {MAX_PARTICIPANTS}, not {count}"
            );
            return Err(Error::invalid(message));
        }
        let mode = Mode::Continue.within(self.wait.timeout);
        let failure = &format!("no round of {count} participants has started with this one");
        let mut id = None;
        let attempt = |lease| {
            let mut entry = Entry::new(name, count, *id.get_or_insert(lease), lease);
            entry.awaits_confirmations = mode != Mode::Try;
            async move {
                let departure = Departure::new(inner, name, lease);
                match run(inner, entry, mode).await? {
                    Some(member) => Ok(Some((member, departure))),
                    None => {
                        let message = format!("{KIND} {name:?}: {failure}");
                        Err(Error::new(ErrorCode::Timeout, message))
                    }
                }
            }
        };
        let (grant, (member, departure)) = self.wait.with_lease(inner, failure, attempt).await?;
        let holding = Holding::new(inner, KIND, name, grant, member.key.into(), member.token)?;
        let departure = Arc::new(departure);
        let shared = departure.clone();
        let guard = LockGuard::new(holding)
            .on_unlock(|holding| shared.withdraw(holding))
            .on_finish(move |holding, timeout| departure.leave(holding, member.last, timeout));
        Ok(Participant { guard })
    }
}

impl fmt::Debug for DoubleBarrier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut tuple = f.debug_tuple("DoubleBarrier");
        tuple.field(&self.wait).field(&self.count).finish()
    }
}

/// A member of a round that has started. Dropping it, or [`LockGuard::unlock`], leaves without waiting for the others.
#[derive(Debug)]
#[must_use = "a dropped participant leaves the double barrier"]
pub struct Participant {
    guard: LockGuard,
}

impl Participant {
    /// Leaves, and waits until every member of the round has left or died. `None` waits as long as it takes.
    ///
    /// # Errors
    /// [`ErrorCode::Timeout`] after `timeout`, when this participant has left all the same; `LockLost` if it was lost
    /// before, so that the others may not have waited for it.
    pub async fn leave(self, timeout: Option<Duration>) -> Result<(), Error> {
        self.guard.finish(timeout).await
    }

    /// For the bindings: `finish` leaves.
    #[doc(hidden)]
    pub fn into_guard(self) -> LockGuard {
        self.guard
    }
}

impl Deref for Participant {
    type Target = LockGuard;

    fn deref(&self) -> &LockGuard {
        &self.guard
    }
}

/// The ways in which a participant goes. If it is dropped or cancelled instead, it may have been the last member of its
/// round, so a background task clears the round.
struct Departure {
    name: String,
    /// Ends the task. Also cancelled when the client closes.
    is_clean: CancellationToken,
    _dropped: DropGuard,
}

impl Departure {
    fn new(inner: &Arc<Inner>, name: &str, lease: i64) -> Self {
        let dropped = CancellationToken::new();
        let departure = Self {
            name: name.to_owned(),
            is_clean: inner.closing.child_token(),
            _dropped: dropped.clone().drop_guard(),
        };
        let (client, name) = (inner.clone(), name.to_owned());
        let cleanup = async move {
            dropped.cancelled().await;
            // The lease's owner revokes it too, but possibly later.
            let _ = revoke(&client.calls, lease).await;
            clear_round(&client, &name).await;
        };
        let is_clean = departure.is_clean.clone();
        inner
            .tasks
            .spawn(is_clean.run_until_cancelled_owned(cleanup));
        departure
    }

    async fn leave(
        self: Arc<Self>,
        holding: Holding,
        round: i64,
        timeout: Option<Duration>,
    ) -> Result<(), Error> {
        let (inner, name) = (holding.inner().clone(), &self.name);
        let failure = format!("{KIND} {name:?}: the other participants have not left");
        let mode = Mode::Continue.within(timeout);
        let leaving = Box::pin(async {
            match holding.release().await {
                // The lease ends in the background, and the wait below covers its key.
                Err(error) if is_outage(&error) => {}
                released => released?,
            }
            run(&inner, Exit::new(name, Some(round)), mode).await
        });
        let left = within(&inner, timeout, &failure, leaving).await?;
        left.ok_or_else(|| Error::new(ErrorCode::Timeout, failure))?;
        self.is_clean.cancel();
        Ok(())
    }

    async fn withdraw(self: Arc<Self>, holding: Holding) -> Result<(), Error> {
        let inner = holding.inner().clone();
        holding.release().await?;
        clear_round(&inner, &self.name).await;
        self.is_clean.cancel();
        Ok(())
    }
}

/// Deletes the key of a round without members. If that fails, the next participant does it.
async fn clear_round(inner: &Arc<Inner>, name: &str) {
    if let Err(error) = run(inner, Exit::new(name, None), Mode::Try).await {
        tracing::debug!(%error, name, "cannot clean up a double barrier");
    }
}
