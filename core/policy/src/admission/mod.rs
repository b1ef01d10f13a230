//! The provider's side of a policy: verification, the deny list, the allow list, concurrency limits, then rate limits.
//!
//! A call takes from all limits that match it or from none. One lock per service covers that decision; a permitted
//! call to a service without limits takes no lock, and neither does releasing a [`Permit`].

mod limiter;
mod rate;
mod refusal;
#[cfg(test)]
mod tests;

use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use antidote::Mutex;
use arc_swap::ArcSwap;
use quorate_balance::Moment;

use self::limiter::Limiter;
use self::refusal::Tally;
pub use self::refusal::{Refusal, RefusalCount, RefusalReason};
use crate::call::Call;
use crate::model::{Callers, Limit, Policy};

/// Decides which calls one service accepts in this process. Keep it across policy changes.
#[derive(Debug, Default)]
pub struct Admitter {
    rules: ArcSwap<Rules>,
    state: Mutex<State>,
    admitted: AtomicU64,
}

#[derive(Debug, Default)]
struct Rules {
    callers: Callers,
    has_limits: bool,
}

#[derive(Debug, Default)]
struct State {
    limiters: Vec<Limiter>,
    /// For each limiter, whether its limit is per caller.
    per_caller: Vec<bool>,
    refusals: Tally,
    /// The latest time seen: threads may reach the lock in another order than they read the clock.
    now: Moment,
}

/// An admitted call. It counts against concurrency limits until it is dropped.
#[derive(Debug, Default)]
#[must_use = "dropping the permit ends the call for concurrency limits"]
pub struct Permit {
    /// The reference count of each is the number of calls in flight, plus one.
    slots: Vec<Arc<()>>,
    audited: bool,
}

impl Permit {
    /// Whether the call counts against a concurrency limit until this is dropped.
    #[must_use]
    pub fn holds_slot(&self) -> bool {
        !self.slots.is_empty()
    }

    /// Whether the caller lists would have denied the call, were they not in audit mode.
    #[must_use]
    pub fn audited(&self) -> bool {
        self.audited
    }
}

impl Admitter {
    /// Puts a policy in force. A limit that keeps its name keeps its calls in flight, its used burst and its share.
    pub fn set_policy(&self, policy: &Policy) {
        let mut state = self.state.lock();
        let mut previous = mem::take(&mut state.limiters);
        for limit in &policy.limits {
            let same = previous.iter().position(|old| old.continues_as(limit));
            let same = same.map(|index| previous.swap_remove(index));
            state.limiters.push(Limiter::new(limit.clone(), same));
        }
        state.per_caller = policy.limits.iter().map(Limit::is_per_caller).collect();
        self.rules.store(Arc::new(Rules {
            callers: policy.callers.clone(),
            has_limits: !policy.limits.is_empty(),
        }));
    }

    /// Decides one call. The clock's resolution must be finer than the time in which a limit's burst refills.
    ///
    /// # Errors
    /// A [`Refusal`] by the caller lists or by a limit.
    pub fn admit(&self, call: &Call<'_>, now: Moment) -> Result<Permit, Refusal> {
        let rules = self.rules.load();
        let caller = call.get_caller();
        let is_permitted = rules.callers.permits_call(call);
        let mut permit = Permit::default();
        if is_permitted && !rules.has_limits {
            if rules.callers.has_rules() {
                self.admitted.fetch_add(1, Ordering::Relaxed);
            }
            return Ok(permit);
        }
        let mut state = self.state.lock();
        if !is_permitted {
            if !rules.callers.audit {
                state.refusals.count(caller, RefusalReason::Denied);
                if rules.callers.verified && !call.is_verified() {
                    return Err(Refusal::Unverified);
                }
                let caller = caller.map(str::to_owned);
                return Err(Refusal::Denied { caller });
            }
            state.refusals.count(caller, RefusalReason::Audited);
            permit.audited = true;
        }
        state.take(call, now, &mut permit)?;
        self.admitted.fetch_add(1, Ordering::Relaxed);
        Ok(permit)
    }

    /// For each fleet limit, the calls that needed it since the last time, whether it admitted them or not. Calls that
    /// a local limit refused are left out, since a larger share would not have helped them.
    pub fn take_demand(&self) -> Vec<(Arc<str>, u64)> {
        let mut state = self.state.lock();
        let fleet = state.limiters.iter_mut().filter(|l| l.is_fleet());
        fleet
            .map(|limiter| (limiter.name().clone(), mem::take(&mut limiter.demand)))
            .collect()
    }

    /// The calls among a fleet limit's [demand](Self::take_demand) that were refused since the last time.
    pub fn take_shortfall(&self, limit: &str) -> u64 {
        let mut state = self.state.lock();
        let limiter = state
            .limiters
            .iter_mut()
            .find(|limiter| &**limiter.name() == limit);
        limiter.map_or(0, |limiter| mem::take(&mut limiter.shortfall))
    }

    /// Sets this process's fraction, from 0 to 1, of a fleet limit's rate and burst. It is 1 until the first call.
    pub fn set_share(&self, limit: &str, share: f64) {
        let mut state = self.state.lock();
        let mut fleet = state.limiters.iter_mut().filter(|l| l.is_fleet());
        if let Some(limiter) = fleet.find(|limiter| &**limiter.name() == limit)
            && !share.is_nan()
        {
            limiter.share = share.clamp(0.0, 1.0);
        }
    }

    /// The calls that were let in since the last time, while the policy had caller lists or limits.
    pub fn take_admitted(&self) -> u64 {
        self.admitted.swap(0, Ordering::Relaxed)
    }

    /// The refused and audited calls since the last time.
    pub fn take_refusals(&self) -> Vec<RefusalCount> {
        let tally = mem::take(&mut self.state.lock().refusals);
        tally.into_counts()
    }
}

impl State {
    fn take(&mut self, call: &Call<'_>, now: Moment, permit: &mut Permit) -> Result<(), Refusal> {
        self.now = self.now.max(now);
        let mut refusing = None;
        let mut is_refused_locally = false;
        for (limiter, is_per_caller) in self.limiters.iter_mut().zip(&self.per_caller) {
            if let Some(wait) = limiter.check(call, self.now) {
                is_refused_locally |= !limiter.is_fleet();
                // A limit per caller comes first: as overload, the call would be retried elsewhere and evade it. Then
                // concurrency, then the rate limit with the longest wait.
                let rank = (*is_per_caller, limiter.is_concurrency(), wait);
                if refusing.as_ref().is_none_or(|(other, _)| rank > *other) {
                    refusing = Some((rank, limiter.name().clone()));
                }
            }
        }
        for limiter in self.limiters.iter_mut().filter(|l| l.matched()) {
            limiter.demand += u64::from(!is_refused_locally);
            if refusing.is_none() {
                permit.slots.extend(limiter.commit(self.now));
            } else {
                limiter.shortfall += u64::from(!is_refused_locally);
            }
        }
        let Some(((is_per_caller, _, retry_after), limit)) = refusing else {
            return Ok(());
        };
        let reason = RefusalReason::Limited(limit.clone());
        self.refusals.count(call.get_caller(), reason);
        Err(Refusal::Limited {
            limit,
            retry_after,
            is_per_caller,
        })
    }
}
