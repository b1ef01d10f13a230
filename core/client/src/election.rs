//! Elections: one leader at a time, known to all who ask.
//!
//! The keys are those of etcd's concurrency package, so `etcdctl elect` and programs in other
//! languages take part. A leader is the holder of a ticket whose value is what it says of itself;
//! its token is the revision at which the ticket was created, and grows from leader to leader.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream;
use futures::{FutureExt, Stream, StreamExt};
use quorate_types::{Error, ErrorCode};

use crate::acquiring::Wanted;
use crate::client::Inner;
use crate::driver::call::Repeat;
pub use crate::engine::leaders::{ELECTION_METADATA, TOKEN_METADATA};
use crate::engine::ticket::{oldest, prefix_of, put_if_created};
use crate::engine::watches::WatchSpec;
use crate::fence::Fence;
use crate::holding::HoldLimits;
use crate::kv::{KeyValue, PutOptions, PutResult, Txn, TxnResult, prefix_end, range, txn_call};
use crate::lock::LockGuard;
use crate::runner::{Guard, Plan, Recipe, Runner};
use crate::waiting::{Wait, retry_if};
use crate::watch::{EventKind, KeyWatch, WatchBatch, watch};
use crate::{Client, Registered, Registration};

/// How many leaders an observer that reads slowly is shown one by one; then only the newest.
const MAX_BEHIND: usize = 16;

/// An election; see [`Client::election`].
#[derive(Clone)]
#[must_use]
pub struct Election {
    client: Client,
    wait: Wait,
}

/// Who leads.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Leader {
    /// What the leader says of itself.
    pub value: Bytes,
    /// Greater than that of every earlier leader; the same while one leads.
    pub token: i64,
    /// The key that stands for the leader.
    pub key: Bytes,
}

impl From<KeyValue> for Leader {
    fn from(kv: KeyValue) -> Self {
        Self {
            value: kv.value,
            token: kv.create_revision,
            key: kv.key,
        }
    }
}

impl Client {
    /// The election of this name.
    pub fn election(&self, name: impl Into<String>) -> Election {
        Election {
            client: self.clone(),
            wait: Wait::new("election", name.into()),
        }
    }
}

impl Election {
    /// How long leadership outlives a program that vanishes. Default: 10 s; rounded up to whole
    /// seconds; the server may raise it.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.wait.ttl = ttl;
        self
    }

    /// How long to campaign. Default: as long as it takes. Zero tries once.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.wait.timeout = Some(timeout);
        self
    }

    /// A health check and a longest hold, which end the leadership if the program hangs. Default: none.
    pub fn limits(mut self, limits: HoldLimits) -> Self {
        self.wait.limits = limits;
        // Other users of the limits must not be cancelled with this election.
        self.wait.limits.stopped = self.wait.limits.stopped.child_token();
        self
    }

    /// Calls `work` whenever this program becomes the leader, also after outages; `value` is what others then see.
    ///
    /// `work` is not cancelled by a loss: it must return once [`Leadership::lost`] resolves. While a server has the
    /// lease, no other leader starts before that. Its result is then discarded, and the next campaign begins. The same
    /// follows if it fails in a turn that has met an outage. Otherwise this resigns, and returns the result.
    ///
    /// Dropping the future drops `work`, and resigns. `work` is also dropped if it outlasts a [limit](Self::limits) by a TTL.
    /// [`Election::timeout`] does not apply.
    ///
    /// # Errors
    /// That of `work`; [`ErrorCode::Cancelled`] after [`Election::cancel`]; `Closed`; `InvalidArgument`.
    pub async fn run<T, E: From<Error> + fmt::Display>(
        &self,
        value: impl Into<Vec<u8>>,
        work: impl AsyncFnMut(&Leadership) -> Result<T, E>,
    ) -> Result<T, E> {
        self.runner(value.into()).lead(work).await
    }

    /// For the bindings: the loop of [`Election::run`].
    #[doc(hidden)]
    #[must_use]
    pub fn runner<G: Guard + From<Leadership>>(&self, value: Vec<u8>) -> Runner<G> {
        let mut election = self.clone().limits(self.wait.limits.clone());
        election.wait.timeout = None;
        let plan = Plan {
            client: &self.client,
            recipe: Recipe::Election,
            name: &self.wait.name,
            lanes: 1,
            limits: &self.wait.limits,
            stopped: election.wait.limits.stopped.clone(),
        };
        Runner::new(plan, move || {
            let (election, value) = (election.clone(), value.clone());
            async move { election.campaign(value).await.map(G::from) }
        })
    }

    /// Ends every `run` and `campaign` of this election and its clones with [`ErrorCode::Cancelled`], also later ones.
    /// Their leader sees a loss, and no other leader starts until it has ended or resigned.
    pub fn cancel(&self) {
        self.wait.limits.stop();
    }

    /// Waits to become the leader, in the order of arrival; `value` is what others then see.
    /// Dropping the future leaves the line.
    ///
    /// # Errors
    /// As [`LockRequest::acquire`](crate::lock::LockRequest::acquire).
    pub async fn campaign(&self, value: impl Into<Vec<u8>>) -> Result<Leadership, Error> {
        let wanted = Wanted {
            held_kind: "leadership of",
            value: value.into(),
            ..Wanted::new(self.wait.clone())
        };
        let holding = wanted.acquire(&self.client.inner).await?;
        let guard = LockGuard::new(holding).on_unlock(|holding| async move {
            holding.fence().deregister_all().await;
            holding.release().await
        });
        Ok(Leadership { guard })
    }

    /// Who leads now; `None` if nobody does.
    ///
    /// # Errors
    /// [`ErrorCode::Unavailable`], [`ErrorCode::Timeout`], [`ErrorCode::Closed`].
    pub async fn leader(&self) -> Result<Option<Leader>, Error> {
        let request = oldest(&prefix_of(&self.wait.name));
        let result = range(&self.client.inner.calls, &request).await?;
        Ok(result.kvs.into_iter().next().map(Leader::from))
    }

    /// Follows the election: the leader there is, then every new leader and every new value, in
    /// order. One who reads slowly is shown the newest instead of all that was. While no server
    /// answers it waits; it ends with an error if that is of no use.
    pub fn observe(&self) -> impl Stream<Item = Result<Leader, Error>> + Send + Unpin + 'static {
        let observer = Observer {
            inner: self.client.inner.clone(),
            prefix: prefix_of(&self.wait.name),
            watch: None,
            seen: 0,
            leader: None,
            unread: VecDeque::new(),
            ended: false,
            error: None,
        };
        stream::unfold(observer, |mut observer| async move {
            let next = observer.next().await?;
            Some((next, observer))
        })
        .boxed()
    }
}

impl fmt::Debug for Election {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Election")
            .field("name", &self.wait.name)
            .field("ttl", &self.wait.ttl)
            .field("timeout", &self.wait.timeout)
            .finish_non_exhaustive()
    }
}

struct Observer {
    inner: Arc<Inner>,
    prefix: Vec<u8>,
    watch: Option<KeyWatch>,
    /// Everything up to this revision is taken into account.
    seen: i64,
    leader: Option<Leader>,
    unread: VecDeque<Leader>,
    ended: bool,
    /// Told after what is unread.
    error: Option<Error>,
}

impl Observer {
    async fn next(&mut self) -> Option<Result<Leader, Error>> {
        while !self.ended {
            match self.catch_up().await {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) => (self.ended, self.error) = (true, Some(error)),
            }
        }
        match self.unread.pop_front() {
            Some(leader) => Some(Ok(leader)),
            None => self.error.take().map(Err),
        }
    }

    /// Takes in a part of what there is, and waits for it if there is nothing to show yet. Answers
    /// whether to go on.
    async fn catch_up(&mut self) -> Result<bool, Error> {
        let Some(watch) = &mut self.watch else {
            self.look().await?;
            let spec = WatchSpec::after_read(self.prefix.clone(), prefix_end(&self.prefix));
            self.watch = Some(watch(&self.inner, spec, self.seen + 1));
            return Ok(true);
        };
        let batch = if self.unread.is_empty() {
            watch.next().await
        } else {
            match watch.next().now_or_never() {
                Some(batch) => batch,
                None => return Ok(false),
            }
        };
        match batch {
            Some(Ok(batch)) => self.take(batch).await?,
            // The history is gone: look at what is, and follow from there.
            Some(Err(error)) if error.code() == ErrorCode::OutOfRange => self.watch = None,
            Some(Err(error)) => return Err(error),
            None => self.ended = true,
        }
        Ok(true)
    }

    async fn take(&mut self, batch: WatchBatch) -> Result<(), Error> {
        for event in batch.events {
            if event.kv.mod_revision <= self.seen {
                continue;
            }
            let leads = self.leader.as_ref().is_some_and(|l| l.key == event.kv.key);
            match (event.kind, leads) {
                (EventKind::Put, true) => self.show(event.kv.into()),
                // The leader is gone, or the first of a new line is here.
                (EventKind::Delete, true) => self.look().await?,
                (EventKind::Put, false) if self.leader.is_none() => self.look().await?,
                _ => {}
            }
        }
        Ok(())
    }

    async fn look(&mut self) -> Result<(), Error> {
        let request = oldest(&self.prefix);
        // The first read reports a TLS failure at once.
        let (inner, is_first) = (&self.inner, self.seen == 0);
        let result = retry_if(true, !is_first, inner, || range(&inner.calls, &request)).await?;
        self.seen = result.revision;
        match result.kvs.into_iter().next() {
            Some(kv) => self.show(kv.into()),
            None => self.leader = None,
        }
        Ok(())
    }

    fn show(&mut self, leader: Leader) {
        if self.leader.as_ref() == Some(&leader) {
            return;
        }
        self.leader = Some(leader.clone());
        if self.unread.len() >= MAX_BEHIND {
            self.unread.clear();
        }
        self.unread.push_back(leader);
    }
}

/// Leadership, renewed in the background. Dropping it resigns in the background.
#[must_use = "dropping the leadership resigns it"]
pub struct Leadership {
    guard: LockGuard,
}

impl Leadership {
    /// The election's name.
    #[must_use]
    pub fn name(&self) -> &str {
        self.guard.name()
    }

    /// The key that stands for this leader.
    #[must_use]
    pub fn key(&self) -> &[u8] {
        self.guard.key()
    }

    /// The fencing token: greater than that of every earlier leader.
    #[must_use]
    pub fn token(&self) -> i64 {
        self.guard.token()
    }

    /// Whether leadership is lost, by a clock that counts suspend. `false` is a snapshot, not a
    /// promise: see [`Leadership::token`].
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.guard.is_lost()
    }

    /// The time until the lease's deadline, unless it is renewed before. For the command line.
    #[doc(hidden)]
    #[must_use]
    pub fn remaining(&self) -> Duration {
        self.guard.remaining()
    }

    /// Resolves when leadership is lost: it could not be renewed in time, its lease was revoked or
    /// its key deleted by somebody else, the cluster was restored or replaced, it exceeded a limit, or the client was
    /// closed. It never resolves after a resignation.
    pub fn lost(&self) -> impl Future<Output = ()> + Send + 'static {
        self.guard.lost()
    }

    /// Changes what others see of the leader. Proclaim one value after the other: of two at the same
    /// time, either may be the last.
    ///
    /// # Errors
    /// [`ErrorCode::LockLost`] if this is not the leader any more; [`ErrorCode::Unavailable`],
    /// [`ErrorCode::Timeout`].
    pub async fn proclaim(&self, value: impl Into<Vec<u8>>) -> Result<(), Error> {
        self.fence().proclaim(value.into()).await
    }

    /// Writes a key only if this is still the leader; see [`Fence::put`].
    ///
    /// # Errors
    /// As [`Fence::txn`].
    pub async fn put(
        &self,
        key: impl Into<Vec<u8>>,
        value: impl Into<Vec<u8>>,
    ) -> Result<PutResult, Error> {
        self.guard.fence().put(key, value).await
    }

    /// The same with options.
    ///
    /// # Errors
    /// As [`Fence::txn`].
    pub async fn put_with(
        &self,
        key: impl Into<Vec<u8>>,
        value: impl Into<Vec<u8>>,
        options: PutOptions,
    ) -> Result<PutResult, Error> {
        self.guard.fence().put_with(key, value, options).await
    }

    /// Runs a transaction only if this is still the leader.
    ///
    /// # Errors
    /// As [`Fence::txn`].
    pub async fn txn(&self, txn: Txn) -> Result<TxnResult, Error> {
        self.guard.fence().txn(txn).await
    }

    /// A cloneable handle for the same writes, to pass to other tasks.
    #[must_use]
    pub fn fence(&self) -> Fence {
        self.guard.fence()
    }

    /// Registers an instance for as long as this leads, with [`TOKEN_METADATA`] and
    /// [`ELECTION_METADATA`]. SDK consumers ignore it while a later leader of this election is
    /// listed in the service.
    ///
    /// # Errors
    /// [`ErrorCode::LockLost`] if this is not the leader any more; otherwise as [`Client::register`].
    pub async fn register(&self, registration: Registration) -> Result<Registered, Error> {
        self.guard.fence().register(registration).await
    }

    /// Deregisters this leader's instances and resigns; the next candidate can lead when this
    /// returns. If the future is dropped, it resigns in the background.
    ///
    /// # Errors
    /// [`ErrorCode::LockLost`] if it was lost before; [`ErrorCode::Unavailable`] or
    /// [`ErrorCode::Timeout`] if no server answers: it is then given up in the background, by its
    /// time to live at the latest.
    pub async fn resign(self) -> Result<(), Error> {
        self.guard.unlock().await
    }
}

impl Fence {
    /// [`Leadership::proclaim`], for the bindings.
    ///
    /// # Errors
    /// The same.
    #[doc(hidden)]
    pub async fn proclaim(&self, value: Vec<u8>) -> Result<(), Error> {
        let (client, hold) = (self.client()?, &self.hold);
        let request = put_if_created(&hold.key, value, hold.lease_id, hold.token);
        // The same value under the same condition: twice is as good as once.
        match txn_call(&client.inner.calls, &request, Repeat::Safe).await {
            Ok(result) if result.succeeded => Ok(()),
            Err(error) if error.code() != ErrorCode::NotFound => Err(error),
            _ => Err(hold.lost_error()),
        }
    }
}

/// For the bindings: the guard's `unlock` resigns.
#[doc(hidden)]
impl From<Leadership> for LockGuard {
    fn from(leadership: Leadership) -> Self {
        leadership.guard
    }
}

#[doc(hidden)]
impl AsRef<LockGuard> for Leadership {
    fn as_ref(&self) -> &LockGuard {
        &self.guard
    }
}

impl fmt::Debug for Leadership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Leadership")
            .field("name", &self.name())
            .field("token", &self.token())
            .field("lost", &self.is_lost())
            .finish()
    }
}
