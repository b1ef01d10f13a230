//! Plans a transaction against one revision, and writes the plan if no operation has failed.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message as _;
use quorate_proto::etcdserverpb::DeleteRangeRequest;
use quorate_proto::log::{
    Amendment, ConsulFailure, ConsulOperation, ConsulOutcome, ConsulReason, ConsulSession,
    ConsulTxn, ConsulVerb as Verb,
};
use quorate_proto::mvccpb::{ConsulAttributes, KeyValue};

use super::sessions::{holder, is_delayed, session, stored};
use crate::browse::with_prefix;
use crate::catalog::Catalog;
use crate::error::{EtcdError, Stop};
use crate::index::Query;
use crate::key_range::KeyRange;
use crate::store::Store;
use crate::view::Reader;
use crate::writing::Writing;

/// Consul's limit of a lock delay.
const MAX_DELAY_MS: u64 = 60_000;

/// Whether the verb stores a value.
#[must_use]
pub fn is_put(verb: Verb) -> bool {
    matches!(verb, Verb::Set | Verb::Cas | Verb::Lock | Verb::Unlock)
}

pub(super) fn is_write(verb: Verb) -> bool {
    is_put(verb) || matches!(verb, Verb::Delete | Verb::DeleteCas | Verb::DeleteTree)
}

/// Whether a transaction needs no log entry.
#[must_use]
pub fn is_read_only(txn: &ConsulTxn) -> bool {
    !txn.operations
        .iter()
        .any(|operation| is_write(operation.verb()))
}

/// The keys that an operation names.
pub(super) fn range_of(operation: &ConsulOperation) -> KeyRange {
    match operation.verb() {
        Verb::GetTree | Verb::DeleteTree => with_prefix(operation.key.as_bytes(), &[]),
        _ => KeyRange::borrowed(operation.key.as_bytes(), &[]),
    }
}

/// The effect of the operations so far: first the deletions, then the writes.
#[derive(Default)]
struct Plan {
    deleted: Vec<KeyRange>,
    written: BTreeMap<Bytes, KeyValue>,
    outcome: ConsulOutcome,
}

struct Planner<'a> {
    reader: &'a Reader<'a>,
    catalog: &'a Catalog,
    returns_writes: bool,
    plan: Plan,
}

fn plan(reader: &Reader<'_>, catalog: &Catalog, txn: &ConsulTxn) -> Result<Plan, Stop> {
    let mut planner = Planner {
        reader,
        catalog,
        returns_writes: txn.returns_writes,
        plan: Plan::default(),
    };
    for (position, operation) in (0..).zip(&txn.operations) {
        let range = range_of(operation);
        if range.start.is_empty() {
            return Err(EtcdError::EmptyKey.into());
        }
        let found = range
            .single()
            .map(|key| planner.get(key))
            .transpose()?
            .flatten();
        if let Some(reason) = planner.run(operation, range, found.as_ref())? {
            planner.plan.outcome.failures.push(ConsulFailure {
                operation: position,
                reason: reason.into(),
                found: found.as_ref().map(without_value),
            });
        }
        let outcome = &mut planner.plan.outcome;
        outcome.result_ends.push(outcome.results.len() as u32);
    }
    let mut plan = planner.plan;
    if !plan.outcome.failures.is_empty() {
        plan.deleted.clear();
        plan.written.clear();
        plan.outcome.results.clear();
    }
    Ok(plan)
}

/// The key is copied, because it shares its memory with the value.
fn without_value(kv: &KeyValue) -> KeyValue {
    KeyValue {
        key: Bytes::copy_from_slice(&kv.key),
        value: Bytes::new(),
        ..kv.clone()
    }
}

impl Planner<'_> {
    /// Returns why the operation fails, if it does.
    fn run(
        &mut self,
        operation: &ConsulOperation,
        range: KeyRange,
        found: Option<&KeyValue>,
    ) -> Result<Option<ConsulReason>, Stop> {
        let verb = operation.verb();
        let held_by = found.and_then(holder);
        let has_index = found.is_some_and(|kv| kv.mod_revision.cast_unsigned() == operation.index);
        let mut locker = None;
        if verb == Verb::Lock {
            if is_delayed(self.catalog, &range.start) {
                return Ok(Some(ConsulReason::LockDelay));
            }
            locker = operation.session.and_then(|id| session(self.catalog, id));
        }
        let holds = match verb {
            Verb::Lock if locker.is_none() => return Ok(Some(ConsulReason::NoSession)),
            Verb::Unlock if operation.session.is_none() => {
                return Ok(Some(ConsulReason::NoSession));
            }
            // A key with any other lease belongs to an etcd client.
            Verb::Lock => found.is_none_or(|kv| kv.lease == 0) || held_by == operation.session,
            Verb::Unlock | Verb::CheckSession => found.is_some() && held_by == operation.session,
            Verb::Get => found.is_some(),
            Verb::CheckNotExists => found.is_none(),
            Verb::CheckIndex => has_index,
            Verb::Cas => has_index || (found.is_none() && operation.index == 0),
            Verb::DeleteCas => has_index || found.is_none(),
            Verb::GetOrEmpty | Verb::GetTree | Verb::Set | Verb::Delete | Verb::DeleteTree => true,
        };
        if !holds {
            return Ok(Some(ConsulReason::Condition));
        }
        match verb {
            Verb::Get | Verb::GetOrEmpty => self.report(found.cloned().unwrap_or(KeyValue {
                key: range.start,
                ..KeyValue::default()
            }))?,
            Verb::GetTree => self.get_tree(&range)?,
            Verb::CheckIndex | Verb::CheckSession => {
                self.report(found.map(without_value).unwrap_or_default())?
            }
            Verb::CheckNotExists => {}
            Verb::Set | Verb::Cas | Verb::Lock | Verb::Unlock => {
                self.put(operation, range.start, found, locker)?
            }
            Verb::Delete | Verb::DeleteCas | Verb::DeleteTree => {
                self.plan.written.retain(|key, _| !range.contains(key));
                self.plan.deleted.push(range);
            }
        }
        Ok(None)
    }

    fn is_deleted(&self, key: &[u8]) -> bool {
        self.plan.deleted.iter().any(|range| range.contains(key))
    }

    fn get(&self, key: &[u8]) -> Result<Option<KeyValue>, Stop> {
        let written = self.plan.written.get(key);
        if written.is_some() || self.is_deleted(key) {
            return Ok(written.cloned());
        }
        let found = self.reader.lookup(key, self.reader.revision)?;
        Ok(found
            .map(|(row, _)| self.reader.key_value(row))
            .transpose()?)
    }

    fn get_tree(&mut self, range: &KeyRange) -> Result<(), Stop> {
        let mut tree = BTreeMap::new();
        for seen in self
            .reader
            .select(range, &Query::all(self.reader.revision))?
        {
            let kv = self.reader.key_value(seen.revision)?;
            // Also if it is left out: the room bounds the rows that every member reads.
            self.reader.take_room(&kv)?;
            if !self.is_deleted(&kv.key) {
                tree.insert(kv.key.clone(), kv);
            }
        }
        for kv in self
            .plan
            .written
            .values()
            .filter(|kv| range.contains(&kv.key))
        {
            self.reader.take_room(kv)?;
            tree.insert(kv.key.clone(), kv.clone());
        }
        self.plan.outcome.results.extend(tree.into_values());
        Ok(())
    }

    fn report(&mut self, kv: KeyValue) -> Result<(), Stop> {
        self.reader.take_room(&kv)?;
        self.plan.outcome.results.push(kv);
        Ok(())
    }

    fn put(
        &mut self,
        operation: &ConsulOperation,
        key: Bytes,
        found: Option<&KeyValue>,
        locker: Option<ConsulSession>,
    ) -> Result<(), Stop> {
        let old = found
            .and_then(|kv| kv.consul.as_deref().copied())
            .unwrap_or_default();
        let held_by = found.and_then(holder);
        let (lease, mut attributes) = match (locker, held_by) {
            (Some(session), None) => acquired(&session, old.lock_index.saturating_add(1)),
            (Some(_), Some(id)) => (id.lease, old),
            _ if operation.verb() == Verb::Unlock => (
                0,
                ConsulAttributes {
                    lock_index: old.lock_index,
                    ..ConsulAttributes::default()
                },
            ),
            (None, Some(id)) => (
                id.lease,
                ConsulAttributes {
                    lock_index: 0,
                    ..old
                },
            ),
            (None, None) => (0, ConsulAttributes::default()),
        };
        attributes.flags = operation.flags;
        let is_same =
            |kv: &&KeyValue| kv.value == operation.value && kv.lease == lease && old == attributes;
        let new = match found.filter(is_same) {
            Some(same) => same.clone(),
            None => {
                let revision = self.reader.revision + 1;
                let new = KeyValue {
                    key: key.clone(),
                    value: Bytes::copy_from_slice(&operation.value),
                    create_revision: found.map_or(revision, |kv| kv.create_revision),
                    mod_revision: revision,
                    lease,
                    consul: stored(attributes),
                    ..KeyValue::default()
                };
                self.plan.written.insert(key, new.clone());
                new
            }
        };
        if self.returns_writes {
            self.report(without_value(&new))?;
        }
        Ok(())
    }
}

/// The lease and the attributes of a key that a session has just acquired.
fn acquired(session: &ConsulSession, lock_index: u64) -> (i64, ConsulAttributes) {
    let id = session.id.unwrap_or_default();
    let delay_ms = session.lock_delay_ns.div_ceil(1_000_000).min(MAX_DELAY_MS);
    let attributes = ConsulAttributes {
        flags: 0,
        lock_index,
        session_nonce: id.nonce,
        // Clients ask for 1 ms because they cannot ask for 0. Ending a delay takes a commit, which is longer.
        lock_delay_ms: if delay_ms > 1 { delay_ms as u32 } else { 0 },
        ends_with_session: session.deletes_keys,
    };
    (id.lease, attributes)
}

impl Store {
    /// Runs a transaction that [only reads](is_read_only) on the local state.
    ///
    /// # Errors
    /// The response is too large, or a standby's copy is incomplete.
    pub fn read_consul_txn(&self, txn: &ConsulTxn) -> Result<ConsulOutcome, EtcdError> {
        self.read_with_catalog(false, |reader, catalog| {
            Ok(plan(reader.if_complete()?, catalog, txn)?.outcome)
        })
    }
}

impl Writing<'_> {
    pub(super) fn consul_txn(&mut self, txn: &ConsulTxn) -> Result<ConsulOutcome, Stop> {
        let limit = usize::try_from(txn.max_response_bytes).unwrap_or(usize::MAX);
        let (catalog, mut planned) = (self.standing.catalog.clone(), Plan::default());
        let mut amended = None;
        if let Some(encoded) = txn.amendment.as_deref() {
            let next = amended.insert(catalog.clone());
            if !Amendment::decode(encoded).is_ok_and(|amendment| next.amend(amendment)) {
                planned.outcome.is_outdated = true;
                return Ok(planned.outcome);
            }
        }
        self.check_response_size(Some(limit), |meter| {
            planned = meter.read(|reader| plan(reader, &catalog, txn))?;
            Ok(())
        })?;
        if !planned.written.is_empty() {
            self.check_space()?;
        }
        if let Some(amended) = amended.filter(|_| planned.outcome.failures.is_empty()) {
            self.standing.catalog = amended;
        }
        for range in planned.deleted {
            self.delete_range(&DeleteRangeRequest {
                key: range.start.to_vec(),
                range_end: range.range_end().to_vec(),
                prev_kv: false,
            })?;
        }
        for kv in planned.written.into_values() {
            self.put_next(kv);
        }
        if !self.responses.is_awaited() {
            planned.outcome.results = Vec::new();
        }
        Ok(planned.outcome)
    }
}
