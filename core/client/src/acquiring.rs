//! Acquiring a lock, a permit or a leadership: checks the request, and waits in its queue on the servers.

use std::sync::Arc;
use std::time::Duration;

use quorate_types::{Error, ErrorCode};

use crate::client::Inner;
use crate::engine::shared_ticket::{MAX_LIMIT, SharedTicket, Sharing, Step};
use crate::engine::ticket::{oldest, prefix_of};
use crate::holding::Holding;
use crate::kv::range;
use crate::waiting::{Turn, Wait, event, patient_txn, take_turn};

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
}

impl Wanted {
    pub(crate) fn new(wait: Wait) -> Self {
        Self {
            held_kind: wait.kind,
            wait,
            value: Vec::new(),
            shared: false,
            limit: None,
        }
    }

    /// Waits in the queue until it is granted.
    pub(crate) async fn acquire(self, inner: &Arc<Inner>) -> Result<Holding, Error> {
        self.run(inner, ErrorCode::Timeout).await
    }

    /// Takes it if that needs no wait.
    pub(crate) async fn try_acquire(mut self, inner: &Arc<Inner>) -> Result<Holding, Error> {
        self.wait.timeout = Some(Duration::ZERO);
        self.run(inner, ErrorCode::Conflict).await
    }

    /// Fails with `if_busy` where it must not wait.
    async fn run(&self, inner: &Arc<Inner>, if_busy: ErrorCode) -> Result<Holding, Error> {
        let sharing = self.sharing()?;
        let (name, waits) = (&self.wait.name, self.wait.waits());
        // Read first: tickets that only come and go would delay waiters, and fail other tries.
        if !waits && !self.is_free(inner, sharing).await? {
            return Err(self.busy(if_busy));
        }
        let attempt = |lease| async move {
            let turn = match sharing {
                None => take_turn(inner, name, lease, self.value.clone(), waits).await?,
                Some(sharing) => {
                    let ticket = SharedTicket::new(name, sharing, lease, waits);
                    self.drive(inner, ticket).await?
                }
            };
            match turn {
                Turn::Held { key, token } => Ok(Some((key, token))),
                Turn::Busy => Err(self.busy(if_busy)),
                Turn::Gone => Ok(None),
            }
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
        Ok(matches!(turn.await?, Turn::Held { .. }))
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
                Step::Held(token) => {
                    let key = ticket.key().to_vec();
                    return Ok(Turn::Held { key, token });
                }
                Step::Busy => return Ok(Turn::Busy),
                Step::Gone => return Ok(Turn::Gone),
                Step::OtherLimit(other) => return Err(self.other_limit(&other)),
            };
        }
    }

    fn busy(&self, code: ErrorCode) -> Error {
        let state = match self.limit {
            Some(_) => "has no free permit",
            None => "is already held",
        };
        let Wait { kind, name, .. } = &self.wait;
        Error::new(code, format!("{kind} \"{name}\" {state}"))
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
