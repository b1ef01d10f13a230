//! The oldest worker of a group writes the plans. It decides from one read of the keys, and keeps no state.

use std::collections::HashMap;
use std::convert::Infallible;
use std::time::Duration;

use quorate_partition::records::Set;
use quorate_partition::{Change, Group, keys};
use quorate_types::{Backoff, Error};
use tokio::time::{Instant, sleep_until};

use super::Partitions;
use super::worker::Worker;
use crate::engine::protocol::Wake;
use crate::kv::{
    Compare, Comparison, Op, Order, PutOptions, RangeOptions, RangeResult, SortBy, Txn,
};
use crate::lease::grant_unrenewed;
use crate::waiting::{deletion, event};

/// A pause of this many times its duration follows each round, so that a burst of changes shares few rounds.
const PAUSE_FACTOR: u32 = 3;
/// An outage makes a round long, which must not delay the next.
const MAX_PAUSE: Duration = Duration::from_millis(250);
/// The bounds of one transaction, below the server's defaults. A larger plan is written alone.
const MAX_WRITES: usize = 100;
const MAX_BYTES: usize = 256 << 10;

/// Runs until an error that no retry can cure. `created` is the create revision of the worker's key.
pub(super) async fn coordinate(worker: &Worker, lease: i64, created: i64) -> Error {
    let mut backoff = Backoff::default();
    loop {
        let Err(error) = wait_and_plan(worker, lease, created, &mut backoff).await;
        if let Err(error) = worker.retry_after(error, &mut backoff).await {
            return error;
        }
    }
}

async fn wait_and_plan(
    worker: &Worker,
    lease: i64,
    created: i64,
    backoff: &mut Backoff,
) -> Result<Infallible, Error> {
    let (group, client) = (&worker.group, &worker.group.client);
    let predecessor = RangeOptions::prefix(group.key(keys::WORKERS, ""))
        .max_create_revision(created - 1)
        .sort(SortBy::CreateRevision, Order::Descending)
        .keys_only()
        .limit(1);
    loop {
        let older = client.range(predecessor.clone()).await?;
        let Some(kv) = older.kvs.first() else { break };
        deletion(&client.inner, kv.key.to_vec(), older.revision + 1).await?;
    }
    loop {
        let began = Instant::now();
        let (mut keys, read) = group.read_from(keys::PAUSED).await?;
        group.check_set(keys.set)?;
        keys.set = Some(Set { count: group.count });
        replan(worker, lease, &keys, &read).await?;
        backoff.reset();
        let next = Instant::now() + (PAUSE_FACTOR * began.elapsed()).min(MAX_PAUSE);
        let wake = Wake::after(group.key(keys::PAUSED, ""), read.revision);
        drop((keys, read));
        event(&client.inner, wake.up_to(group.end())).await?;
        sleep_until(next).await;
    }
}

async fn replan(
    worker: &Worker,
    lease: i64,
    keys: &Group,
    read: &RangeResult,
) -> Result<(), Error> {
    let group = &worker.group;
    let key = |id: &str| group.key(keys::PLANS, id);
    let leased = read.kvs.iter().filter(|kv| kv.lease != 0);
    let leases: HashMap<&[u8], i64> = leased.map(|kv| (&kv.key[..], kv.lease)).collect();
    let timer = |id: &str| leases.get(key(id).as_bytes()).copied();
    let send = |writes: Vec<Op>| {
        let is_member = Compare::lease(worker.key(), Comparison::Equal, lease);
        group.client.txn(Txn::new().when([is_member]).then(writes))
    };
    let (mut writes, mut bytes) = (Vec::new(), 0);
    for change in keys.replan(|id| timer(id).is_some()) {
        let (id, value, timer) = match change {
            Change::Delete(id) => (id, None, 0),
            Change::Put(id, plan) => (id, Some(plan.encode()), 0),
            Change::Reserve(id, plan) => {
                let timer = match timer(&id) {
                    Some(timer) => timer,
                    None => {
                        grant_unrenewed(&group.client.inner, plan.terms.grace_s.into())
                            .await?
                            .id
                    }
                };
                (id, Some(plan.encode()), timer)
            }
        };
        let size = key(&id).len() + value.as_ref().map_or(0, Vec::len);
        if writes.len() == MAX_WRITES || (bytes > 0 && bytes + size > MAX_BYTES) {
            send(std::mem::take(&mut writes)).await?;
            bytes = 0;
        }
        bytes += size;
        writes.push(match value {
            Some(value) => Op::put_with(key(&id), value, PutOptions::new().lease(timer)),
            None => Op::delete(key(&id)),
        });
    }
    if !writes.is_empty() {
        send(writes).await?;
    }
    Ok(())
}

impl Partitions {
    /// Reads the group's keys from this directory on.
    pub(super) async fn read_from(&self, directory: &str) -> Result<(Group, RangeResult), Error> {
        let range = RangeOptions::between(self.key(directory, ""), self.end());
        let (read, prefix) = (self.client.range(range).await?, self.key("", "").len());
        let entries = read.kvs.iter();
        let entries = entries.map(|kv| (&kv.key[prefix..], &kv.value[..], kv.create_revision));
        Ok((Group::read(entries), read))
    }
}
