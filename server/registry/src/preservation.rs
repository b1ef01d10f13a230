//! Self-preservation: silence takes only so many instances at a time, so that a broken network does
//! not empty services whose instances are well.
//!
//! Whoever was silent for too long beyond the budget stays, as a *suspect*, and is looked at again
//! until it is back or the budget has grown back for it. So this ends by itself: with the default,
//! everything that is really dead is gone within some seven minutes.
//!
//! The budget for all services is shared among namespaces. Users cannot be its holders: nodes that decide about the
//! same instances do not all know them, and one user may register for every team.
//!
//! The node that keeps an instance decides, and the others follow. Where a node is silent itself,
//! each of the others decides by the same rule and in the same order, so they differ for seconds at
//! most.

use quorate_share::{Tally, divide};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_types::ServiceKey;

use crate::options::EvictionBudget;
use crate::overrides::{Overrides, eviction_percent};
use crate::plane::Plane;
use crate::record::Record;
use crate::service::{Service, What};
use crate::sweep::Due;

/// So many of a service may go at a time whatever its size, or small ones would never forget.
const LEAST_OF_SERVICE: usize = 5;
/// The same for all services together.
const LEAST_OF_NODE: usize = 100;
/// In which time an operator's budget grows back where the server has none.
const REFILL: Duration = Duration::from_secs(60);
/// After which time suspects are looked at again, in milliseconds.
pub(crate) const AGAIN: u64 = 5_000;

/// The node's budget refills in steps of at least so many milliseconds, since each looks at all who have used it.
const REFILL_STEP: u64 = 100;

/// What silence may still take of a service. Grows back steadily.
#[derive(Debug, Default)]
pub(crate) struct Allowance {
    /// When it will have grown back whole, on the lease clock in microseconds.
    whole_at: u64,
    /// The most instances there were since it was whole: what is left of a service that dies must
    /// not make it die ever more slowly.
    size: usize,
}

/// The same for all services. An eviction costs the time in which the budget refills by one.
#[derive(Default)]
struct SharedAllowance {
    /// The microseconds that each namespace has spent, and that have not been refilled.
    spent: Tally<Box<str>>,
    /// On the lease clock.
    refilled_at: u64,
    /// As in [`Allowance`].
    size: usize,
}

/// What is kept beyond the budget.
#[derive(Default)]
pub(crate) struct Preservation {
    state: Mutex<State>,
    /// The workers beyond the first at each address, in all services.
    pub(crate) extra_workers: AtomicUsize,
}

#[derive(Default)]
struct State {
    of_node: SharedAllowance,
    /// Services with suspects, and how many they had when they were looked at last.
    suspects: HashMap<Arc<ServiceKey>, u64>,
}

// === impl Allowance ===

impl Allowance {
    /// What one removal costs, in microseconds, if there is room for it.
    fn cost(&mut self, now: u64, size: usize, least: usize, budget: EvictionBudget) -> Option<u64> {
        let now = now * 1_000;
        if self.whole_at <= now {
            self.whole_at = now;
            self.size = 0;
        }
        self.size = self.size.max(size);
        let cost = cost_of_one(self.size, least, budget);
        (self.whole_at + cost <= now + budget.refill.as_micros() as u64).then_some(cost)
    }
}

impl SharedAllowance {
    /// As [`Allowance::cost`].
    fn cost(
        &mut self,
        now: u64,
        namespace: &str,
        size: usize,
        budget: EvictionBudget,
    ) -> Option<u64> {
        self.refill(now);
        let usage = self.spent.usage(namespace, false);
        if usage.total == 0 {
            self.size = 0;
        }
        self.size = self.size.max(size);
        let cost = cost_of_one(self.size, LEAST_OF_NODE, budget);
        usage
            .admits(cost as usize, budget.refill.as_micros() as usize)
            .then_some(cost)
    }

    /// Divides the time that has passed equally among the namespaces.
    fn refill(&mut self, now: u64) {
        let elapsed = now.saturating_sub(self.refilled_at);
        if elapsed < REFILL_STEP {
            return;
        }
        self.refilled_at = now;
        let spent = self.spent.iter().map(|(name, spent)| (name.clone(), spent));
        let (namespaces, spent): (Vec<_>, Vec<_>) = spent.unzip();
        for (namespace, part) in namespaces
            .iter()
            .zip(divide(elapsed as usize * 1_000, &spent))
        {
            self.spent.remove(&**namespace, part);
        }
    }
}

/// In microseconds.
fn cost_of_one(size: usize, least: usize, budget: EvictionBudget) -> u64 {
    let share = size * usize::from(budget.percent) / 100;
    budget.refill.as_micros() as u64 / share.max(least) as u64
}

// === impl Plane ===

impl Plane {
    /// Whether an instance may go for its silence; it counts as gone then. `now` on the lease clock.
    pub(crate) fn may_evict(
        &self,
        service: &mut Service,
        record: &Record,
        overrides: &Overrides,
        now: u64,
    ) -> bool {
        if !service.workers.pays(record, now) {
            return true;
        }
        let (usual, given) = (
            self.options.eviction_budget,
            eviction_percent(overrides, service.key()),
        );
        let refill = usual.map_or(REFILL, |usual| usual.refill);
        let budget = given
            .map(|percent| EvictionBudget { percent, refill })
            .or(usual);
        let Some(budget) = budget.filter(|_| given != Some(100)) else {
            return true;
        };
        let size = service.len() - service.copy_count() - service.workers.extra();
        let uncounted = self.copy_count() + self.preservation.extra_workers.load(Relaxed);
        let all = (self.counters.instances.get() as usize).saturating_sub(uncounted);
        let key = service.key().clone();
        let of_service = &mut service.allowance;
        let mut state = self.preservation.state.lock();
        let costs = (
            of_service.cost(now, size, LEAST_OF_SERVICE, budget),
            match given {
                None => state.of_node.cost(now, key.namespace(), all, budget),
                Some(0) => None,
                Some(_) => Some(0),
            },
        );
        if let (Some(of_service_cost), Some(of_node_cost)) = costs {
            of_service.whole_at += of_service_cost;
            state
                .of_node
                .spent
                .add(key.namespace().into(), of_node_cost as usize);
            return true;
        }
        if !state.suspects.contains_key(&key) {
            if state.suspects.is_empty() {
                tracing::warn!(
                    service = %key,
                    budget_percent = budget.percent,
                    "eviction budget exhausted; keeping expired instances until they return or the budget refills"
                );
            }
            let at = self.lease.moment().unix;
            service.timeline.add(at, "", What::Preserved);
            state.suspects.insert(key.clone(), 0);
            self.deadlines.add(now, Due::Suspects(key));
        }
        false
    }

    /// Counts the suspects of a service, until there are none.
    pub(crate) fn count_suspects(&self, key: &Arc<ServiceKey>, now: u64) -> usize {
        let count = |service: &Service| service.suspects(now) as u64;
        let suspects = self.slots.lock(key).get(key).map_or(0, count);
        let mut state = self.preservation.state.lock();
        let before = state.suspects.insert(key.clone(), suspects).unwrap_or(0);
        self.counters.suspects.add(suspects);
        self.counters.suspects.subtract(before);
        if suspects > 0 {
            self.deadlines.add(now + AGAIN, Due::Suspects(key.clone()));
            return 1;
        }
        state.suspects.remove(key);
        if state.suspects.is_empty() {
            tracing::info!(
                "no expired instances are kept any more: all have returned or been evicted"
            );
        }
        1
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const BUDGET: EvictionBudget = EvictionBudget {
        percent: 15,
        refill: Duration::from_secs(60),
    };

    fn spend(allowance: &mut Allowance, now: u64, size: usize) -> bool {
        let cost = allowance.cost(now, size, 5, BUDGET);
        allowance.whole_at += cost.unwrap_or(0);
        cost.is_some()
    }

    #[test]
    fn a_share_goes_at_once_and_the_rest_steadily() {
        let mut allowance = Allowance::default();
        let mut left = 1_000;
        while spend(&mut allowance, 0, left) {
            left -= 1;
        }
        assert_eq!(left, 850);
        for second in 0..400 {
            while left > 0 && spend(&mut allowance, second * 1_000, left) {
                left -= 1;
            }
        }
        assert_eq!(left, 0, "it ends");
        // Nothing is saved up beyond the whole.
        let later = 10_000_000;
        let went = (0..1_000).filter(|_| spend(&mut allowance, later, 1_000));
        assert_eq!(went.count(), 150);
    }

    #[test]
    fn small_services_may_go_whole() {
        let mut allowance = Allowance::default();
        let went = (0..20).filter(|n| spend(&mut allowance, 0, 20 - n));
        assert_eq!(went.count(), 5);
        assert!(!spend(&mut allowance, 11_999, 15));
        assert!(spend(&mut allowance, 12_000, 15));
    }
}
