//! Registrations that are not acknowledged yet, because no replica has them, or fewer than most.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_proto::{convert, v1};
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::{Telling, wire};
use crate::fact::Fact;
use crate::plane::{Plane, Standing};
use crate::record::Record;

/// After which time replicas are told again, in milliseconds.
const AGAIN: u64 = 500;
/// After which the client is told that they don't answer: before it gives up by itself.
const PATIENCE: u64 = 4_000;
/// Most that wait.
const MOST: usize = 1 << 17;

/// Gets the record's revision, or why it is not acknowledged. Called without any lock.
type Then = Box<dyn FnOnce(Result<u64, Error>) + Send>;

/// One registration that waits.
pub(super) struct Receipt {
    key: Arc<ServiceKey>,
    record: Arc<Record>,
    majority: bool,
    /// On the lease clock.
    since: u64,
    /// `None` once it is answered.
    waiting: Mutex<Option<Waiting>>,
}

struct Waiting {
    /// The replicas that have it.
    have: Vec<u64>,
    revision: u64,
    /// When they were told last, on the lease clock.
    told: u64,
    then: Then,
}

/// All that wait, the oldest first.
#[derive(Default)]
pub(crate) struct Receipts(Mutex<VecDeque<Arc<Receipt>>>);

impl Receipt {
    fn waits(&self) -> bool {
        self.waiting.lock().is_some()
    }

    fn end(&self, outcome: Result<(), Error>) {
        let waiting = self.waiting.lock().take();
        if let Some(waiting) = waiting {
            (waiting.then)(outcome.map(|()| waiting.revision));
        }
    }
}

impl Plane {
    /// Tells other nodes of a registration. Returns whether it can be acknowledged at once; if not, what `later` makes
    /// is called when it can, or never will.
    ///
    /// # Errors
    /// `ResourceExhausted` if too many wait. It stands all the same.
    pub(crate) fn announce<T>(
        &self,
        standing: &Standing,
        majority: bool,
        later: impl FnOnce() -> T,
    ) -> Result<bool, Error>
    where
        T: FnOnce(Result<u64, Error>) + Send + 'static,
    {
        let Standing {
            key, record, fact, ..
        } = standing;
        let mut telling = Telling::after(standing.former_keeper);
        let me = [self.options.member_id];
        let have = &me[..usize::from(standing.is_kept)];
        if self.are_enough(key, have, majority) {
            if standing.is_news {
                self.tell(key, fact, telling);
            }
            return Ok(true);
        }
        let now = self.lease.now();
        let waiting = Waiting {
            have: have.to_vec(),
            revision: record.revision(),
            told: now,
            then: Box::new(later()),
        };
        let receipt = Arc::new(Receipt {
            key: key.clone(),
            record: record.clone(),
            majority,
            since: now,
            waiting: Mutex::new(Some(waiting)),
        });
        let mut all = self.receipts.0.lock();
        while all.front().is_some_and(|first| !first.waits()) {
            all.pop_front();
        }
        if all.len() >= MOST {
            return Err(Error::new(
                ErrorCode::ResourceExhausted,
                format!("too many registrations waiting for replication (limit: {MOST})"),
            ));
        }
        all.push_back(receipt.clone());
        drop(all);
        telling.receipt = Some(receipt);
        self.tell(key, fact, telling);
        Ok(false)
    }

    fn are_enough(&self, key: &ServiceKey, have: &[u64], majority: bool) -> bool {
        if majority {
            self.nodes.routes().are_majority(key.slot().number(), have)
        } else {
            !have.is_empty()
        }
    }

    /// A node has taken the facts it was told, but for these.
    pub(super) fn heed(
        &self,
        member: u64,
        objections: v1::RegistryObjections,
        receipts: &[Arc<Receipt>],
    ) {
        let newer = objections.newer.unwrap_or_default();
        let overtaken = wire::names(&newer, true);
        let mut doubted = HashSet::new();
        for doubt in objections.doubts {
            if let Ok(key) = convert::service_key(doubt.service.as_ref()) {
                if doubt.deregistered {
                    self.undo_resumption(&key, &doubt.id, doubt.revision);
                }
                self.renew(&key, &doubt.id, doubt.revision);
                doubted.insert((Arc::new(key), doubt.id));
            }
        }
        let rejected = objections.rejected.into_iter().filter_map(|one| {
            let key = convert::service_key(one.service.as_ref()).ok()?;
            Some((Arc::new(key), one.id))
        });
        let rejected: HashSet<_> = rejected.collect();
        let mut again = Vec::new();
        for receipt in receipts.iter().filter(|receipt| receipt.waits()) {
            let (key, id) = (&receipt.key, receipt.record.id());
            let is_among = |names: &HashSet<_>| {
                !names.is_empty() && names.contains(&(key.clone(), id.to_vec()))
            };
            if is_among(&overtaken) {
                // Its client still waits, so it is later than what the replica has, whatever clocks say.
                self.claim_again(key, id);
                again.push(receipt);
            } else if is_among(&doubted) {
                again.push(receipt);
            } else if !is_among(&rejected)
                && !objections
                    .foreign_slots
                    .contains(&key.slot().number().into())
            {
                self.count(receipt, member);
            }
        }
        self.take_in(member, newer);
        again
            .into_iter()
            .for_each(|receipt| self.tell_again(receipt));
    }

    fn count(&self, receipt: &Receipt, member: u64) {
        let is_enough = receipt.waiting.lock().as_mut().is_some_and(|waiting| {
            if !waiting.have.contains(&member) {
                waiting.have.push(member);
            }
            self.are_enough(&receipt.key, &waiting.have, receipt.majority)
        });
        if is_enough {
            receipt.end(Ok(()));
        }
    }

    fn tell_again(&self, receipt: &Arc<Receipt>) {
        let context = self.context(self.lease.moment());
        let slot = self.slots.lock(&receipt.key);
        let is_kept = slot.is_kept();
        let fact = slot
            .get(&receipt.key)
            .and_then(|service| service.fact(receipt.record.id(), context));
        drop(slot);
        let is_own = |fact: &Fact| fact.keeper() == Some(self.options.member_id);
        let Some(fact) = fact.filter(is_own) else {
            // Something later has happened to it, of which the client hears by itself.
            return receipt.end(Ok(()));
        };
        if let Some(waiting) = &mut *receipt.waiting.lock() {
            waiting.revision = fact.stamp().revision;
            waiting.told = context.moment.lease;
        }
        let telling = Telling {
            receipt: Some(receipt.clone()),
            ..Telling::default()
        };
        self.tell(&receipt.key, &fact, telling);
        if is_kept {
            self.count(receipt, self.options.member_id);
        }
    }

    /// Says again what may have been lost, or went to nodes that are replicas no more; and gives up in time.
    pub(crate) fn sweep_receipts(&self, now: u64) {
        let is_late = |receipt: &&Arc<Receipt>| {
            receipt
                .waiting
                .lock()
                .as_ref()
                .is_some_and(|waiting| waiting.told + AGAIN <= now)
        };
        let mut all = self.receipts.0.lock();
        all.retain(|receipt| receipt.waits());
        let late: Vec<_> = all.iter().filter(is_late).cloned().collect();
        drop(all);
        for receipt in late {
            if now < receipt.since + PATIENCE {
                self.tell_again(&receipt);
                continue;
            }
            let who = if receipt.majority {
                "no majority"
            } else {
                "none"
            };
            let why = format!("{who} of the replicas of service {} responded", receipt.key);
            receipt.end(Err(Error::new(ErrorCode::Unavailable, why)));
        }
    }
}
