//! Wald's sequential probability ratio test, on the side that each bad call falls on.
//!
//! If the canary is as good as stable, a bad call is the canary's with probability `s`, its share of the calls. If it
//! is `worse` times as bad, with `q = worse·s / (1 + (worse − 1)·s)`. For `a` bad calls of the canary and `b` of stable,
//! the log-likelihood ratio is `a·ln(q/s) + b·ln((1−q)/(1−s))`. With independent calls and an equal canary, it ever
//! reaches ln 300 with a probability of at most 1/300, however often it is looked at. No base rate is needed, so a fault
//! that hits both sides is not held against the canary.
//!
//! A rollout's canary has no calls before it, and its hosts may be a little worse than stable's. So its score is that of
//! `worse` less that of a small factor, and the bound on wrong rollbacks holds up to this factor.

use std::f64::consts::LN_10;
use std::fmt;

use quorate_proto::v1::TrafficSuccess;
use quorate_traffic::success::{DROP, TOLERANCE};

/// The score at which a canary is rolled back: ln 300, which is 1% for the three judged steps of the default plan.
pub const ROLLBACK_SCORE: f64 = 5.703_782_474_656_201;
/// One caller's failures are not independent of each other, so a minority caller needs a second one to agree.
const CALLER_CAP: f64 = ROLLBACK_SCORE / 2.0;
/// The log-likelihood ratio at which a rate is above a bound: ln 1000, because it is that of the best-fitting rate.
const BOUND_SCORE: f64 = 3.0 * LN_10;
/// Healthy hosts differ, so a canary may be worse by this power of `worse`: by 15% with the default of 2.
const HOSTS_PART: f64 = 0.2;

/// Calls, and the bad ones among them. Sums saturate.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Rate {
    pub(crate) calls: u64,
    pub(crate) bad: u64,
}

impl From<TrafficSuccess> for Rate {
    fn from(success: TrafficSuccess) -> Self {
        Self {
            calls: success.calls,
            bad: success.unsuccessful,
        }
    }
}

impl From<Rate> for TrafficSuccess {
    fn from(rate: Rate) -> Self {
        Self {
            calls: rate.calls,
            unsuccessful: rate.bad,
            overloaded: 0,
        }
    }
}

impl std::iter::Sum for Rate {
    fn sum<I: Iterator<Item = Self>>(rates: I) -> Self {
        rates.fold(Self::default(), Self::plus)
    }
}

impl Rate {
    pub(crate) fn with_ratio(calls: u64, ratio: f64) -> Self {
        let bad = (calls as f64 * ratio.min(1.0)).round() as u64;
        Self { calls, bad }
    }

    pub(crate) fn is_mostly_bad(&self) -> bool {
        self.ratio() >= 0.5
    }

    pub(crate) fn plus(self, other: Self) -> Self {
        Self {
            calls: self.calls.saturating_add(other.calls),
            bad: self.bad.saturating_add(other.bad),
        }
    }

    pub(crate) fn less(self, other: Self) -> Self {
        Self {
            calls: self.calls.saturating_sub(other.calls),
            bad: self.bad.saturating_sub(other.bad),
        }
    }

    /// 0 without calls.
    pub(crate) fn ratio(self) -> f64 {
        (self.bad as f64 / self.calls.max(1) as f64).min(1.0)
    }

    /// Whether it is above a bound by more than chance explains.
    pub(crate) fn is_clearly_above(self, bound: f64) -> bool {
        self.ratio() > bound && self.distance(bound) >= BOUND_SCORE
    }

    /// The log-likelihood ratio of its own share against another.
    pub(crate) fn distance(self, other: f64) -> f64 {
        let term = |seen: f64, expected: f64| match seen > 0.0 {
            true => seen * (seen / expected).ln(),
            false => 0.0,
        };
        self.calls as f64 * (term(self.ratio(), other) + term(1.0 - self.ratio(), 1.0 - other))
    }
}

/// The canary, and the route's other targets.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Sides {
    pub(crate) canary: Rate,
    pub(crate) stable: Rate,
}

impl Sides {
    pub(crate) fn plus(self, other: Self) -> Self {
        Self {
            canary: self.canary.plus(other.canary),
            stable: self.stable.plus(other.stable),
        }
    }

    fn calls(&self) -> f64 {
        self.canary.calls as f64 + self.stable.calls as f64
    }

    /// Whether the canary's share of bad calls is above stable's by more than the tolerance.
    pub(crate) fn differ(&self) -> bool {
        self.canary.ratio() > self.stable.ratio() + TOLERANCE
    }

    /// The same with the good calls in place of the bad ones.
    pub(crate) fn inverse(&self) -> Self {
        let [canary, stable] = [self.canary, self.stable].map(|side| Rate {
            bad: side.calls.saturating_sub(side.bad),
            ..side
        });
        Self { canary, stable }
    }

    /// The evidence for the factor `worse` against one that unequal hosts explain, for a canary without a past.
    pub(crate) fn beyond_hosts(&self, worse: f64) -> f64 {
        self.log_ratio(worse) - self.log_ratio(worse.powf(HOSTS_PART))
    }

    /// The same with a drop of the good calls, for a share that is high already.
    pub(crate) fn success_score(&self, worse: f64) -> f64 {
        self.beyond_hosts(worse).max(self.inverse().log_ratio(DROP))
    }

    pub(crate) fn log_ratio(&self, worse: f64) -> f64 {
        if self.canary.calls == 0 || self.stable.calls == 0 {
            return 0.0;
        }
        let share = self.canary.calls as f64 / self.calls();
        let per_stable = -((worse - 1.0) * share).ln_1p();
        self.canary.bad as f64 * (worse.ln() + per_stable) + self.stable.bad as f64 * per_stable
    }
}

impl fmt::Display for Sides {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { canary, stable } = self;
        write!(
            f,
            "canary {} of {}, stable {} of {}",
            canary.bad, canary.calls, stable.bad, stable.calls
        )
    }
}

/// The evidence of one kind of bad call.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Comparison {
    /// The calls of all callers.
    pub(crate) all: Sides,
    /// The sum of the callers' scores, in which those with a minority of the calls are capped.
    pub(crate) total: f64,
    /// The highest score of a single caller, without the cap.
    pub(crate) highest: f64,
}

impl Comparison {
    pub(crate) fn of(callers: &[Sides], worse: f64) -> Self {
        Self::by(callers, |sides| sides.beyond_hosts(worse))
    }

    /// Whether it leans against the canary. Enough good calls outweigh a few bad ones.
    pub(crate) fn is_inconclusive(&self) -> bool {
        self.total > 0.0 && self.all.differ()
    }

    pub(crate) fn by(callers: &[Sides], score: impl Fn(&Sides) -> f64) -> Self {
        let all = callers
            .iter()
            .fold(Sides::default(), |sum, one| sum.plus(*one));
        let has_both = |one: &&Sides| one.canary.calls > 0 && one.stable.calls > 0;
        let compared: f64 = callers.iter().filter(has_both).map(Sides::calls).sum();
        let (mut total, mut highest) = (0.0, 0.0_f64);
        for one in callers {
            // Callers differ in their own error rates, so each is compared with itself where it can be. A sticky
            // split may keep one on the canary alone; its comparison with the others is weaker, and always capped.
            let is_one_sided = one.stable.calls == 0;
            let stable = if is_one_sided { all.stable } else { one.stable };
            let sides = Sides { stable, ..*one };
            // Every kind of bad call has the same tolerance.
            let own = score(&sides).min(if sides.differ() { f64::MAX } else { 0.0 });
            let is_capped = is_one_sided || one.calls() * 2.0 < compared;
            let cap = if is_capped { CALLER_CAP } else { f64::MAX };
            total += own.clamp(-cap, cap);
            highest = highest.max(own);
        }
        Self {
            all,
            total,
            highest,
        }
    }
}
