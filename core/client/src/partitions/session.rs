//! A worker for the time of one lease: carries out the writes of its [`Share`], and hands out the guards.
//!
//! Every write compares the mod revision of the worker's key. After a request with an unknown outcome, the session
//! writes that key again and reads the owners, so a late claim can never leave an owner key that it does not know.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use futures::stream::select_all;
use futures::{FutureExt, StreamExt};
use quorate_partition::records::{self, Plan};
use quorate_partition::{Batch, Ending, Share, keys, routing};
use quorate_types::{Backoff, Error};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::found;
use super::tenure::{self, Tenure};
use super::worker::Worker;
use crate::driver::call::Repeat;
use crate::driver::leases::{keep_renewing, revoke_quietly};
use crate::engine::watches::WatchSpec;
use crate::holding::{Grant, Supervision};
use crate::kv::{
    Compare, Comparison, Op, OpResult, PutOptions, RangeOptions, Txn, prefix_end, txn_call,
};
use crate::lease::Lease;
use crate::notice::notice;
use crate::waiting::pause;
use crate::watch::{EventKind, KeyEvent, watch};

/// The most slow handovers that a worker's key lists.
const MAX_LISTED_SLOW: usize = 1024;
/// The most errors that a worker's key lists, and the characters of each.
const MAX_LISTED_ERRORS: usize = 64;
const MAX_ERROR_CHARS: usize = 256;

/// Why a session has ended, if not with an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// The worker was stopped, and all its work has ended.
    Left,
    /// The worker's lease or key is gone.
    Lost,
    /// The worker's health check has failed.
    Unhealthy,
}

/// A report about the work on a partition.
enum Report {
    Slow(String),
    Recovered(String),
    /// With the error of a failure.
    Ended(String, Ending, Option<String>),
}

pub(super) struct Session {
    worker: Arc<Worker>,
    lease: Lease,
    supervision: Supervision,
    share: Share,
    /// The partitions whose owner key is not released yet.
    tenures: HashMap<String, (Tenure, DropGuard)>,
    /// The partitions whose work was asked to stop because their name was removed.
    removed: HashSet<String>,
    reporter: mpsc::UnboundedSender<Report>,
    /// Has at most three for each tenure.
    reports: mpsc::UnboundedReceiver<Report>,
    /// The value that the worker's key should have.
    record: records::Worker,
    /// Whether a write or a deletion of an owner key may have been missed.
    is_unsure: bool,
    has_too_many_names: bool,
    backoff: Backoff,
    start: Instant,
}

/// The worker's key and the set, as the session has last written or read them.
struct Known {
    record: records::Worker,
    revision: i64,
    same_set: Compare,
}

impl Session {
    pub(super) fn new(worker: Arc<Worker>, lease: Lease, supervision: Supervision) -> Self {
        let (reporter, reports) = mpsc::unbounded_channel();
        Self {
            record: worker.record.clone(),
            worker,
            lease,
            supervision,
            share: Share::default(),
            tenures: HashMap::new(),
            removed: HashSet::new(),
            reporter,
            reports,
            is_unsure: false,
            has_too_many_names: false,
            backoff: Backoff::default(),
            start: Instant::now(),
        }
    }

    fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// Follows the worker's plan, through any outage.
    pub(super) async fn follow(&mut self) -> Result<End, Error> {
        loop {
            match self.sync_and_follow().await {
                Ok(Some(end)) => return Ok(end),
                Ok(None) => {}
                Err(error) => self.worker.retry_after(error, &mut self.backoff).await?,
            }
            self.is_unsure = true;
        }
    }

    /// `None` if it has to start again.
    async fn sync_and_follow(&mut self) -> Result<Option<End>, Error> {
        let Some(mut known) = self.sync().await? else {
            return Ok(Some(End::Lost));
        };
        let worker = self.worker.clone();
        let (group, owners) = (&worker.group, worker.group.key(keys::OWNERS, ""));
        let (own_key, plan_key) = (worker.key(), group.key(keys::PLANS, &worker.id));
        // Without their puts, the owners cost each worker one event for each move, and none for a new group.
        let names = group.key(keys::NAMES, "");
        let watched = [&owners, &own_key, &plan_key].into_iter();
        let mut changes = select_all(watched.chain(group.count.is_none().then_some(&names)).map(
            |key| {
                let deletions_only = [&owners, &names].contains(&key);
                let end = deletions_only.then(|| prefix_end(key.as_bytes()));
                let spec = WatchSpec {
                    deletions_only,
                    ..WatchSpec::after_read(key.clone().into(), end.unwrap_or_default())
                };
                watch(&group.client.inner, spec, known.revision + 1)
            },
        ));
        let mut arrived = None;
        loop {
            while let Some(batch) = arrived.take().or_else(|| changes.next().now_or_never()?) {
                for KeyEvent { kind, kv, .. } in batch?.events {
                    if let Some(name) = kv.key.strip_prefix(owners.as_bytes()) {
                        self.freed(kind, &String::from_utf8_lossy(name), kv.mod_revision);
                    } else if let Some(name) = kv.key.strip_prefix(names.as_bytes()) {
                        self.removed(kind, &String::from_utf8_lossy(name), kv.mod_revision);
                    } else if kv.key == plan_key {
                        self.assign(&kv.value);
                    } else if kv.mod_revision > known.revision {
                        return Ok(None);
                    }
                }
            }
            self.take_reports();
            if worker.stopped.is_cancelled() && self.share.working().next().is_none() {
                return Ok(Some(End::Left));
            }
            self.record.leaving = worker.stopped.is_cancelled();
            self.publish();
            let batch = self.batch();
            if !batch.is_empty() || self.record != known.record {
                if !self.write(batch, &mut known).await? {
                    return Ok(None);
                }
                self.backoff.reset();
                continue;
            }
            let wakeup = self.share.wakeup().filter(|_| !self.record.leaving);
            tokio::select! {
                Some(batch) = changes.next() => arrived = Some(batch),
                Some(report) = self.reports.recv() => self.take(report),
                () = sleep_until(self.start + wakeup.unwrap_or_default()), if wakeup.is_some() => {}
                () = worker.stopped.cancelled(), if !self.record.leaving => {}
            }
        }
    }

    /// Writes the worker's key, and reads its plan. `None` if that key is no longer on this lease.
    async fn sync(&mut self) -> Result<Option<Known>, Error> {
        let (worker, lease) = (self.worker.clone(), self.lease.id());
        let (group, owners) = (&worker.group, worker.group.key(keys::OWNERS, ""));
        let all_owners = RangeOptions::prefix(&*owners).keys_only();
        let txn = Txn::new()
            .when([Compare::lease(worker.key(), Comparison::Equal, lease)])
            .then([Op::get(group.key(keys::SET, ""))])
            .then([Op::get(group.key(keys::PLANS, &worker.id))])
            .then(self.is_unsure.then(|| Op::range(all_owners)))
            .then([worker.put(&self.record, lease)]);
        let (record, result) = (self.record.clone(), group.client.txn(txn).await?);
        if !result.succeeded {
            return Ok(None);
        }
        let mut responses = result.responses.into_iter();
        let (same_set, _) = group.expect_set(responses.next().and_then(found).as_ref())?;
        self.assign(
            &(responses.next().and_then(found))
                .map(|kv| kv.value)
                .unwrap_or_default(),
        );
        if let Some(OpResult::Range(all)) = responses.next() {
            let own = all.kvs.iter().filter(|kv| kv.lease == lease).map(|kv| {
                let name = String::from_utf8_lossy(&kv.key[owners.len()..]);
                (name.into_owned(), kv.create_revision)
            });
            for name in self.share.reconcile(BTreeMap::from_iter(own)) {
                self.lose(&name);
            }
        }
        Ok(Some(Known {
            record,
            revision: result.revision,
            same_set,
        }))
    }

    fn assign(&mut self, plan: &[u8]) {
        let partitions = Plan::decode(plan).partitions;
        let (group, most) = (&self.worker.group, routing::MAX_STATED_NAMES);
        let is_too_many =
            group.registration.is_some() && group.count.is_none() && partitions.len() > most;
        if !std::mem::replace(&mut self.has_too_many_names, is_too_many) && is_too_many {
            notice!(
                "{group}: this worker has more than {most} names, and calls reach only that many; add workers, or use a count"
            );
        }
        for name in self.share.assign(partitions) {
            if let Some((tenure, _)) = self.tenures.get(&name) {
                tenure.ask_to_stop();
            }
        }
        (self.record.errors).retain(|name, _| self.share.is_assigned(name));
    }

    fn freed(&mut self, kind: EventKind, name: &str, revision: i64) {
        if kind == EventKind::Delete && self.share.freed(name, revision) {
            self.lose(name);
        }
    }

    /// The plan may never show a removal, if the name is added again at once.
    fn removed(&mut self, kind: EventKind, name: &str, revision: i64) {
        if let Some((tenure, _)) = self.tenures.get(name)
            && kind == EventKind::Delete
            && tenure.token() < revision
        {
            self.removed.insert(name.to_owned());
            tenure.ask_to_stop();
        }
    }

    fn lose(&self, name: &str) {
        if let Some((tenure, _)) = self.tenures.get(name) {
            tracing::warn!(
                group = self.worker.group.name,
                name,
                "a partition was lost: its key was deleted"
            );
            tenure.lose();
        }
    }

    fn take_reports(&mut self) {
        while let Ok(report) = self.reports.try_recv() {
            self.take(report);
        }
    }

    fn take(&mut self, report: Report) {
        match report {
            Report::Slow(name) if self.record.slow.len() < MAX_LISTED_SLOW => {
                self.record.slow.push(name);
            }
            Report::Slow(_) => {}
            Report::Recovered(name) => drop(self.record.errors.remove(&name)),
            Report::Ended(name, ending, error) => {
                let errors = &mut self.record.errors;
                errors.remove(&name);
                if let Some(error) = error
                    && errors.len() < MAX_LISTED_ERRORS
                    && self.share.is_assigned(&name)
                {
                    errors.insert(name.clone(), format!("{error:.MAX_ERROR_CHARS$}"));
                }
                self.record.slow.retain(|slow| *slow != name);
                // A plan without the name may be on its way, and would stop a partition that is claimed again at once.
                let ending = match self.removed.remove(&name) {
                    true => Ending::Returned,
                    false => ending,
                };
                self.share.ended(&name, ending, self.now());
            }
        }
    }

    /// Tells callers which partitions this worker has.
    fn publish(&self) {
        if self.worker.group.registration.is_some() {
            self.state(&self.share);
        }
    }

    fn state(&self, share: &Share) {
        let new = Some(routing::statement(self.worker.group.count, share));
        (self.worker.statement).send_if_modified(|old| std::mem::replace(old, new) != *old);
    }

    fn batch(&self) -> Batch {
        let mut batch = self.share.batch(self.now());
        if self.record.leaving {
            batch.claims.clear();
        }
        batch
    }

    fn release(&self, (name, token): &(String, i64)) -> Op {
        let key = self.worker.group.key(keys::OWNERS, name);
        let is_own = Compare::held(key.as_bytes(), *token, self.lease.id());
        Op::txn(Txn::new().when(is_own).then([Op::delete(key)]))
    }

    fn released(&mut self, releases: &[(String, i64)]) {
        for (name, _) in releases {
            self.share.released(name);
            self.tenures.remove(name);
            self.removed.remove(name);
        }
    }

    /// Returns `false` if the worker's key or the set has changed.
    async fn write(&mut self, batch: Batch, known: &mut Known) -> Result<bool, Error> {
        let (worker, lease) = (self.worker.clone(), self.lease.id());
        let claim = |name: &String| {
            let key = worker.group.key(keys::OWNERS, name);
            let put = Op::put_with(&*key, &*worker.id, PutOptions::new().lease(lease));
            let checkpoint = Op::get(worker.group.key(keys::CHECKPOINTS, name));
            let is_named = worker.group.count.is_none();
            let is_listed = is_named.then(|| Compare::exists(worker.group.key(keys::NAMES, name)));
            let claim = Txn::new().when([Compare::missing(&*key)]).when(is_listed);
            Op::txn(claim.then([put, checkpoint]).otherwise([Op::get(key)]))
        };
        let is_new_record = self.record != known.record;
        let txn = Txn::new()
            .when([Compare::written_at(worker.key(), known.revision)])
            .when([known.same_set.clone()])
            .then(batch.claims.iter().map(claim))
            .then(batch.releases.iter().map(|owned| self.release(owned)))
            .then(is_new_record.then(|| worker.put(&self.record, lease)));
        let result = worker.group.client.txn(txn).await?;
        if !result.succeeded {
            return Ok(false);
        }
        if is_new_record {
            (known.record, known.revision) = (self.record.clone(), result.revision);
        }
        self.released(&batch.releases);
        for (name, response) in batch.claims.into_iter().zip(result.responses) {
            let OpResult::Txn(claim) = response else {
                continue;
            };
            if claim.succeeded {
                self.begin(name, result.revision, claim.responses)?;
            } else if claim.responses.into_iter().find_map(found).is_some() {
                self.share.claimed(&name, None, self.now());
            } else {
                self.share.unlisted(&name, self.now());
            }
        }
        Ok(true)
    }

    fn begin(&mut self, name: String, token: i64, claim: Vec<OpResult>) -> Result<(), Error> {
        let (worker, checkpoint) = (&self.worker, claim.into_iter().find_map(found));
        let grant = Grant {
            lease: self.lease.share(),
            supervision: self.supervision.clone(),
        };
        let (partition, release) = tenure::begin(&worker.group, &name, grant, token, checkpoint)?;
        let (tenure, reporter) = (partition.tenure.clone(), self.reporter.clone());
        let (stopped, timeout) = (worker.stopped.clone(), worker.group.handover_timeout);
        // After a stop this fails, and the dropped guard ends the work.
        let _ = worker.turns.send(Ok(partition));
        self.share.claimed(&name, Some(token), self.now());
        self.tenures.insert(name.clone(), (tenure.clone(), release));
        tokio::spawn(async move {
            let slow = || drop(reporter.send(Report::Slow(name.clone())));
            let recovered = || drop(reporter.send(Report::Recovered(name.clone())));
            let ending = tenure.supervise(stopped, timeout, slow, recovered).await;
            let _ = reporter.send(Report::Ended(name, ending, tenure.error()));
        });
        Ok(())
    }

    /// Ends the session in the background, which goes on after the client is closed. The lease is revoked when all work
    /// has ended and the result is dropped.
    pub(super) fn wind_down(mut self, end: Option<End>) -> DropGuard {
        let inner = self.worker.group.client.inner.clone();
        self.share.assign([]);
        self.state(&Share::default());
        // Nothing watches the owner keys any more. A close and a failed check signal the loss themselves.
        if end != Some(End::Unhealthy) && !inner.closing.is_cancelled() {
            self.tenures.values().for_each(|(tenure, _)| tenure.lose());
        }
        let rejoined = CancellationToken::new();
        let guard = rejoined.clone().drop_guard();
        tokio::spawn(async move {
            let (id, ttl, lost) = (self.lease.id(), self.lease.ttl(), self.lease.lost());
            let renew = async {
                lost.await;
                keep_renewing(&inner, id, ttl).await;
            };
            tokio::select! {
                biased;
                () = Box::pin(self.release_all(end != Some(End::Lost))) => {}
                () = Box::pin(renew) => {}
            }
            rejoined.cancelled().await;
            match (
                self.lease.status().is_guarding(),
                inner.closing.is_cancelled(),
            ) {
                // Work has outlasted its guard by a TTL, and would still keep the lease from being revoked.
                (true, false) => inner.leases.revoke(id),
                (true, true) => drop(revoke_quietly(&inner.calls.ungated(), id).await),
                (false, false) => drop(self.lease.revoke().await),
                // The close or the last guard has revoked it.
                (false, true) => {}
            }
            inner.disconnect_if_closed();
        });
        guard
    }

    /// Releases each partition when its work has ended, until only the lease is left to revoke.
    async fn release_all(&mut self, mut leaves: bool) {
        let (inner, key) = (self.worker.group.client.inner.clone(), self.worker.key());
        let is_own = Compare::lease(&*key, Comparison::Equal, self.lease.id());
        let leave = Op::txn(Txn::new().when([is_own]).then([Op::delete(key)]));
        loop {
            self.take_reports();
            if self.share.working().next().is_none() {
                return;
            }
            let releases = self.share.batch(self.now()).releases;
            let txn = Txn::new().then(releases.iter().map(|owned| self.release(owned)));
            if (leaves || !releases.is_empty())
                && let Ok(request) = txn.then(leaves.then(|| leave.clone())).into_wire()
            {
                match txn_call(&inner.calls.ungated(), &request, Repeat::Safe).await {
                    Ok(_) => {
                        leaves = false;
                        self.released(&releases);
                    }
                    Err(_) => pause(&inner, &mut self.backoff).await,
                }
            } else if let Some(report) = self.reports.recv().await {
                self.take(report);
            }
        }
    }
}
