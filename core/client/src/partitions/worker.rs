//! One call of `run`: a worker that joins its group, and joins again whenever it has lost its lease.

use std::sync::Arc;

use quorate_partition::records::{self, Terms, decode, encode};
use quorate_partition::{MAX_COUNT, keys};
use quorate_types::{Backoff, Error, ErrorCode};
use tokio::sync::{Mutex, mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::coordinator::coordinate;
use super::session::{End, Session};
use super::{DEFAULT_GRACE, KIND, Partition, Partitions, found, registration};
use crate::driver::call::closed;
use crate::error::{Operation, is_outage};
use crate::holding::Supervision;
use crate::identity::host_name;
use crate::kv::{Compare, Op, PutOptions, Txn};
use crate::lease::{Lease, grant};
use crate::notice::notice;
use crate::runner::{Guard, Plan, Recipe, Runner};
use crate::waiting::{deletion, may_pass, pause};

/// The most calls of the function at a time: all partitions, and as many whose work has outlasted their loss.
const MAX_TURNS: u32 = 2 * MAX_COUNT;

/// The state that a worker's sessions share.
pub(super) struct Worker {
    pub(super) group: Partitions,
    /// The same for all sessions, so that an outage moves no partition.
    pub(super) id: String,
    pub(super) record: records::Worker,
    pub(super) stopped: CancellationToken,
    /// Has at most one entry for each owner key, and a final error.
    pub(super) turns: mpsc::UnboundedSender<Result<Partition, Error>>,
    /// The value for the instance's metadata; `None` until it has joined.
    pub(super) statement: watch::Sender<Option<String>>,
}

pub(super) fn runner<G: Guard + From<Partition>>(group: &Partitions) -> Runner<G> {
    let (sender, receiver) = mpsc::unbounded_channel::<Result<Partition, Error>>();
    let receiver = Arc::new(Mutex::new(receiver));
    let undelivered = receiver.clone();
    let (inner, stopped) = (&group.client.inner, group.stop.child_token());
    let plan = Plan {
        client: &group.client,
        recipe: Recipe::Partitions,
        name: &group.name,
        lanes: MAX_TURNS,
        limits: &group.limits,
        stopped: stopped.clone(),
    };
    let runner = Runner::new(plan, move || {
        let receiver = receiver.clone();
        async move {
            // The worker sends any other reason for its end.
            let ended = || Err(Error::new(ErrorCode::Cancelled, "the run was stopped"));
            let turn = receiver.lock().await.recv().await;
            turn.unwrap_or_else(ended).map(G::from)
        }
    });
    let worker = Arc::new(Worker::new(group, stopped.clone(), sender));
    let (closing, cancelled) = (inner.closing.clone(), group.limits.stopped.clone());
    inner.runtime.spawn(async move {
        tokio::select! {
            () = stopped.cancelled() => {}
            () = cancelled.cancelled() => stopped.cancel(),
            () = closing.cancelled() => return,
        }
        // A garbage collector may keep the loop long after its stop.
        let mut undelivered = undelivered.lock().await;
        undelivered.close();
        while undelivered.try_recv().is_ok() {}
    });
    inner.runtime.spawn(async move {
        if let Err(error) = Box::pin(worker.run()).await {
            let _ = worker.turns.send(Err(error));
        }
    });
    runner
}

impl Worker {
    fn new(
        group: &Partitions,
        stopped: CancellationToken,
        turns: mpsc::UnboundedSender<Result<Partition, Error>>,
    ) -> Self {
        let run = format!("{:016x}", group.client.inner.fork_rng().u64(..));
        let (host, pid) = (host_name(), std::process::id());
        let grace = (group.worker.as_ref()).map(|_| group.grace.unwrap_or(DEFAULT_GRACE));
        let terms = Terms {
            weight: group.weight,
            grace_s: grace.unwrap_or_default().as_secs_f64().ceil() as u32,
        };
        Self {
            id: (group.worker.clone()).unwrap_or_else(|| format!("{host}-{pid}-{run:.4}")),
            record: records::Worker {
                run,
                host,
                pid,
                terms,
                ..records::Worker::default()
            },
            group: group.clone(),
            stopped,
            turns,
            statement: watch::Sender::new(None),
        }
    }

    pub(super) fn key(&self) -> String {
        self.group.key(keys::WORKERS, &self.id)
    }

    /// The write of the worker's key.
    pub(super) fn put(&self, record: &records::Worker, lease: i64) -> Op {
        Op::put_with(self.key(), encode(record), PutOptions::new().lease(lease))
    }

    /// Pauses after an error that a retry can cure, and returns any other.
    pub(super) async fn retry_after(
        &self,
        error: Error,
        backoff: &mut Backoff,
    ) -> Result<(), Error> {
        // A lease can end before a key is attached to it, and a watch's history can be compacted.
        let is_race = matches!(error.code(), ErrorCode::NotFound | ErrorCode::OutOfRange);
        if !is_race && !may_pass(&self.group.client.inner, &error) {
            return Err(error);
        }
        if !is_race && !is_outage(&error) && !backoff.has_failed() {
            notice!("{}: retrying: {error}", self.group);
        }
        pause(&self.group.client.inner, backoff).await;
        Ok(())
    }

    async fn run(self: &Arc<Self>) -> Result<(), Error> {
        let (group, supervision) = (&self.group, self.group.limits.start()?);
        let closing = &group.client.inner.closing;
        let closed = || closed(Operation::on(KIND, group.name.as_bytes()));
        let mut registered = Box::pin(registration::maintain(self));
        // The previous lease keeps the worker's key, and so its plan, until the next one has taken it over.
        let mut previous = None;
        loop {
            let (lease, created) = tokio::select! {
                biased;
                () = self.stopped.cancelled() => return Ok(()),
                () = closing.cancelled() => return Err(closed()),
                error = &mut registered => return Err(error),
                joined = Box::pin(self.join(&supervision)) => joined?,
            };
            drop(previous.take());
            let (lost, id) = (lease.lost(), lease.id());
            let mut session = Session::new(self.clone(), lease, supervision.clone());
            let end = tokio::select! {
                biased;
                () = closing.cancelled() => Err(closed()),
                () = lost => Ok(End::Lost),
                () = supervision.unhealthy() => Ok(End::Unhealthy),
                error = &mut registered => Err(error),
                error = Box::pin(coordinate(self, id, created)) => Err(error),
                end = Box::pin(session.follow()) => end,
            };
            let rejoined = session.wind_down(end.as_ref().ok().copied());
            match end? {
                End::Left => return Ok(()),
                End::Lost => {
                    notice!(
                        "{group}: worker {:?} has lost its lease or its key, and with them its partitions",
                        self.id
                    );
                    previous = Some(rejoined);
                }
                End::Unhealthy => {}
            }
        }
    }

    /// Returns the lease, and the create revision of the worker's key.
    async fn join(&self, supervision: &Supervision) -> Result<(Lease, i64), Error> {
        let (inner, mut backoff) = (&self.group.client.inner, Backoff::default());
        let operation = Operation::on(KIND, self.group.name.as_bytes());
        loop {
            supervision.healthy(inner, operation, true).await?;
            match self.try_join().await {
                Ok(Some(joined)) => return Ok(joined),
                Ok(None) => {}
                Err(error) => self.retry_after(error, &mut backoff).await?,
            }
        }
    }

    async fn try_join(&self) -> Result<Option<(Lease, i64)>, Error> {
        let (group, key) = (&self.group, self.key());
        let reads = [Op::get(group.key(keys::SET, "")), Op::get(&*key)];
        let read = group.client.txn(Txn::new().then(reads)).await?;
        let mut kvs = read.responses.into_iter().map(found);
        let (set, holder) = (kvs.next().flatten(), kvs.next().flatten());
        let (same_set, create_set) = group.expect_set(set.as_ref())?;
        let other = holder
            .as_ref()
            .map(|kv| decode::<records::Worker>(&kv.value));
        if let Some(other) = other.filter(|other| other.run != self.record.run) {
            return self.stand_by(&other, read.revision).await.map(|()| None);
        }
        let lease = grant(&group.client.inner, group.ttl).await?;
        let revision = holder.as_ref().map_or(0, |kv| kv.mod_revision);
        let txn = Txn::new()
            .when([same_set, Compare::written_at(key, revision)])
            .then([self.put(&self.record, lease.id())])
            // A worker that has only forgotten its count must not fix the kind of the set.
            .then(create_set.filter(|_| group.count.is_some()));
        let result = group.client.txn(txn).await?;
        if result.succeeded && set.is_none() && group.count.is_none() {
            notice!("{group} has no partitions yet; add names, or state a count");
        }
        let created = holder.map_or(result.revision, |kv| kv.create_revision);
        Ok(result.succeeded.then_some((lease, created)))
    }

    /// Waits until another process has given up this worker's name. After a crash, that takes up to a TTL.
    async fn stand_by(&self, other: &records::Worker, revision: i64) -> Result<(), Error> {
        let (group, id) = (&self.group, &self.id);
        let warn = async {
            tokio::time::sleep(group.ttl).await;
            let (pid, host) = (other.pid, &other.host);
            notice!(
                "{group}: process {pid} on {host} is worker {id:?} too, so this one stands by; give each worker its own name"
            );
            std::future::pending().await
        };
        tokio::select! {
            gone = deletion(&group.client.inner, self.key().into(), revision + 1) => gone,
            never = warn => never,
        }
    }
}
