//! Acquiring a lock, a permit or a leadership: checks the request, and waits in its queue on the servers.

use std::sync::Arc;
use std::time::Duration;

use quorate_types::{Error, ErrorCode};

use crate::client::Inner;
use crate::engine::shared_ticket::{MAX_LIMIT, SharedTicket, Sharing, Step};
use crate::engine::ticket::{Ticket, oldest, prefix_of};
use crate::holding::Holding;
use crate::kv::range;
use crate::waiting::{Wait, deletion, event, patient_range, patient_txn};

/// A request for a lock, a permit or a leadership.
#[derive(Clone, Debug)]
pub(crate) struct Wanted {
    pub(crate) wait: Wait,
    /// Precedes the name in messages once it is held.
    pub(crate) held_kind: &'static str,
    pub(crate) value: Vec<u8>,
    pub(crate) shared: bool,
    /// A semaphore's number of permits.
    pub(crate) limit: Option<u32>,
    /// The code of the error if it would have to wait, and must not.
    pub(crate) if_busy: ErrorCode,
}

/// A granted ticket's key and create revision. `None` if its lease has ended, or its key was deleted.
type Turn = Option<(Vec<u8>, i64)>;

impl Wanted {
    pub(crate) fn new(wait: Wait) -> Self {
        Self {
            held_kind: wait.kind,
            wait,
            value: Vec::new(),
            shared: false,
            limit: None,
            if_busy: ErrorCode::Timeout,
        }
    }

    /// Takes it if that needs no wait.
    pub(crate) async fn try_acquire(mut self, inner: &Arc<Inner>) -> Result<Holding, Error> {
        self.wait.timeout = Some(Duration::ZERO);
        self.if_busy = ErrorCode::Conflict;
        self.acquire(inner).await
    }

    /// Waits in the queue until it is granted, or fails with `if_busy` where it must not wait.
    pub(crate) async fn acquire(&self, inner: &Arc<Inner>) -> Result<Holding, Error> {
        let sharing = self.sharing()?;
        let (name, waits) = (&self.wait.name, self.wait.waits());
        // Read first: tickets that only come and go would delay waiters, and fail other tries.
        if !waits && !self.is_free(inner, sharing).await? {
            return Err(self.busy());
        }
        let attempt = |lease| async move {
            let Some(sharing) = sharing else {
                let ticket = Ticket::new(name, lease, self.value.clone(), waits);
                return self.take_turn(inner, ticket).await;
            };
            let ticket = SharedTicket::new(name, sharing, lease, waits);
            self.drive(inner, ticket).await
        };
        let (grant, (key, token)) = self.wait.with_lease(inner, "not acquired", attempt).await?;
        let holding = Holding::new(inner, self.held_kind, name, grant, key, token)?;
        inner.announcer.granted(holding.fence());
        Ok(holding)
    }

    /// Checks the request. `None` is exclusive.
    fn sharing(&self) -> Result<Option<Sharing>, Error> {
        let message = match (self.shared, self.limit) {
            _ if self.wait.name.is_empty() => format!("the {} name is empty", self.wait.kind),
            (false, None) => return Ok(None),
            (true, None) => return Ok(Some(Sharing::Readers)),
            (false, Some(limit @ 1..=MAX_LIMIT)) => return Ok(Some(Sharing::Permits(limit))),
            (false, Some(limit)) => {
                format!("invalid semaphore limit {limit}: use 1 to {MAX_LIMIT}")
            }
            (true, Some(_)) => {
                "a semaphore cannot be shared: use a limit or a shared lock, not both".to_owned()
            }
        };
        Err(Error::invalid(message))
    }

    async fn is_free(&self, inner: &Arc<Inner>, sharing: Option<Sharing>) -> Result<bool, Error> {
        let name = &self.wait.name;
        let Some(sharing) = sharing else {
            let holder = range(&inner.calls, &oldest(&prefix_of(name))).await?;
            return Ok(holder.kvs.is_empty());
        };
        let turn = self.drive(inner, SharedTicket::probe(name, sharing));
        Ok(turn.await?.is_some())
    }

    /// Creates an exclusive ticket, and waits until it is the oldest key of its queue.
    async fn take_turn(&self, inner: &Arc<Inner>, mut ticket: Ticket) -> Result<Turn, Error> {
        use crate::engine::ticket::Step;

        let mut step = ticket.enter();
        loop {
            step = match step {
                Step::Enter(txn) => {
                    ticket.entered(&patient_txn(inner, &txn, self.wait.waits()).await?)
                }
                Step::Find(request) => ticket.found(&patient_range(inner, &request).await?),
                Step::Verify(request) => ticket.verified(&patient_range(inner, &request).await?),
                Step::Await { key, revision } => {
                    deletion(inner, key, revision).await?;
                    ticket.deleted()
                }
                Step::Held(token) => return Ok(Some((ticket.key().to_vec(), token))),
                Step::Busy => return Err(self.busy()),
                Step::Gone => return Ok(None),
            };
        }
    }

    async fn drive(&self, inner: &Arc<Inner>, mut ticket: SharedTicket) -> Result<Turn, Error> {
        let mut step = ticket.start();
        loop {
            step = match step {
                Step::Txn(txn) => {
                    ticket.responded(&patient_txn(inner, &txn, self.wait.waits()).await?)
                }
                Step::Await(wake) => {
                    event(inner, wake).await?;
                    ticket.woken()
                }
                Step::Held(token) => return Ok(Some((ticket.key().to_vec(), token))),
                Step::Busy => return Err(self.busy()),
                Step::Gone => return Ok(None),
                Step::OtherLimit(other) => return Err(self.other_limit(&other)),
            };
        }
    }

    fn busy(&self) -> Error {
        let state = match self.limit {
            Some(_) => "has no free permit",
            None => "is already held",
        };
        let Wait { kind, name, .. } = &self.wait;
        Error::new(self.if_busy, format!("{kind} \"{name}\" {state}"))
    }

    fn other_limit(&self, other: &str) -> Error {
        let message = format!(
            "semaphore \"{}\" is in use with a limit of {other}, not {}: pass the same limit, or retry when it has no holders or waiters",
            self.wait.name,
            self.limit.unwrap_or_default()
        );
        Error::new(ErrorCode::Conflict, message)
    }
}
