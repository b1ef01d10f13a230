//! Under `p2c`, a drawn endpoint that is slow or failing gives its call to a better one.
//!
//! Two draws alone would leave the worse of two endpoints a quarter of the calls. So a suspect endpoint is compared
//! with a *panel*: the whole pool if that is small, and otherwise a sample. Slowness is relative to the panel, so a
//! service that is slow everywhere keeps its weights, and a slow endpoint returns when the others are overloaded.

use crate::alias::AliasTable;
use crate::chooser::Chooser;
use crate::history::{TIMED_OUT, slow_above};
use fastrand::Rng;

const PANEL: usize = 12;

/// An endpoint that could take the call. Latencies are in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
struct Candidate {
    index: usize,
    weight: f32,
    reliability: f32,
    /// The latency of its successes, if it is known and worth having.
    usual: Option<f32>,
    /// The lowest latency among its latest calls.
    delay: f32,
    /// For how long its latest calls have all had no response.
    silence: f32,
    /// The calls in flight and the latest slow ones, per weight.
    backlog: f32,
}

/// The limits beyond which a candidate is slow.
struct Limits {
    /// The latency limit that half of the panel's weight sets. `certain_latency` is the one that 60% sets.
    latency: f32,
    certain_latency: f32,
    backlog: f32,
}

impl Limits {
    /// Most of the weight sets the standard. A faster minority overrules it only by a wide margin: that may be a
    /// canary that responds to everything with 404.
    fn of(panel: &[Candidate]) -> Self {
        let known = || {
            panel
                .iter()
                .filter_map(|one| Some((one.usual?, one.weight)))
        };
        let weight_up_to = |limit| {
            known()
                .filter(|one| one.0 <= limit)
                .map(|one| one.1)
                .sum::<f32>()
        };
        let limit = |part: f32| {
            let enough = part * weight_up_to(f32::INFINITY);
            let by = |(usual, _)| {
                if weight_up_to(usual) >= enough {
                    slow_above(usual)
                } else {
                    6.0 * usual + 150.0
                }
            };
            known().map(by).fold(f32::INFINITY, f32::min)
        };
        let least_backlog = panel
            .iter()
            .map(|one| one.backlog)
            .fold(f32::INFINITY, f32::min);
        Self {
            latency: limit(0.5),
            certain_latency: limit(0.6),
            backlog: 2.0 * least_backlog,
        }
    }

    /// The part of its weight that the candidate keeps. Silence alone does not count, because streams are silent too.
    fn fitness(&self, one: &Candidate) -> f32 {
        if one.delay == TIMED_OUT || (one.silence > self.latency && one.backlog > self.backlog) {
            return 0.0;
        }
        // The share falls from the limit to twice the limit: an endpoint that is barely slow may only have had a queue.
        let share = |limit: f32| (2.0 - one.delay / limit).clamp(0.0, 1.0).powi(2);
        // Of two halves, either may be the broken one, so the slower keeps a quarter of the calls.
        one.reliability * share(self.latency).max(share(self.certain_latency) / 3.0)
    }
}

/// The result of a comparison.
pub(crate) struct Comparison {
    /// The part of its calls that the drawn endpoint keeps: 0 if it is slow, and 1 if no other is better.
    pub(crate) fitness: f32,
    /// The endpoint for its other calls, drawn by weight times fitness. It can be the same one.
    pub(crate) substitute: usize,
}

impl<P> Chooser<'_, P> {
    #[cold]
    pub(crate) fn compare(&self, drawn: usize, alias: &AliasTable, rng: &mut Rng) -> Comparison {
        let (mut panel, mut count) = ([Candidate::default(); PANEL], 0);
        let all = self.pool.members.len();
        for position in 0..all.min(PANEL) {
            let (index, weight) = match all {
                ..=PANEL => (position, self.pool.shares[position].weight),
                _ => (alias.draw(rng) as usize, 1.0),
            };
            if weight > 0.0 && self.is_candidate(&self.pool.members[index]) {
                panel[count] = self.candidate(index, weight);
                count += 1;
            }
        }
        let limits = Limits::of(&panel[..count]);
        let (mut sum, mut substitute) = (0.0, drawn);
        for one in &panel[..count] {
            let weight = one.weight * limits.fitness(one);
            sum += weight;
            if rng.f32() * sum < weight {
                substitute = one.index;
            }
        }
        let fitness = if sum > 0.0 {
            limits.fitness(&self.candidate(drawn, 0.0))
        } else {
            1.0
        };
        Comparison {
            fitness,
            substitute,
        }
    }

    fn candidate(&self, index: usize, weight: f32) -> Candidate {
        let stats = &self.pool.members[index].stats;
        let (history, reliability) = (&stats.history, stats.history.reliability());
        let delay = f32::from(history.slow_calls().min().unwrap_or(0));
        let slow_calls = history.slow_calls().filter(|latency| *latency > 0).count();
        Candidate {
            usual: history
                .mean()
                .filter(|_| reliability > 0.1)
                .map(|mean| mean.max(delay)),
            silence: history.silence(self.ctx.now).unwrap_or(0.0),
            backlog: (stats.outstanding() as f32 + slow_calls as f32)
                * self.pool.shares[index].unit,
            index,
            weight,
            reliability,
            delay,
        }
    }
}
