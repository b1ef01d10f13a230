//! Under `p2c`, a drawn endpoint that is slow or failing gives its call to a better one.
//!
//! Two draws alone would leave the worse of two endpoints a quarter of the calls. So a suspect endpoint is compared
//! with a *panel*: the whole pool if that is small, and otherwise a sample. Slowness is relative to the panel, so a
//! service that is slow everywhere keeps its weights, and a slow endpoint returns when the others are overloaded.

use crate::alias::AliasTable;
use crate::chooser::Chooser;
use crate::latency::{FAR_BEHIND, SLOW};
use crate::slow_row::TIMED_OUT;
use fastrand::Rng;

const PANEL: usize = 12;
/// The parts of the panel's weight that set the limit of latency, and that make it certain.
const HALF: f32 = 0.5;
const MAJORITY: f32 = 0.6;
/// The part of its weight that the slower of two halves keeps, which is a quarter of the calls. Either may be the broken one.
const SLOWER_HALF: f32 = 1.0 / 3.0;
/// A share falls from all at the limit of latency to nothing at this multiple: a barely slow endpoint may have had a queue.
const NO_SHARE_AT: f32 = 2.0;
/// A silent endpoint is avoided if its backlog is above this multiple of the panel's least.
const BACKLOG_FACTOR: f32 = 2.0;
/// The latency of a less reliable endpoint sets no standard.
const MIN_RELIABILITY: f32 = 0.1;
/// Calls are of one period if so many rounds over the endpoints lie between them at most.
const PERIOD_ROUNDS: u64 = 16;
/// Calls are alike if one takes at least this part of the other's time.
const ALIKE: f32 = 0.5;

/// An endpoint that could take the call. Latencies are in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
struct Candidate {
    index: usize,
    weight: f32,
    reliability: f32,
    /// The latency of its successes, if it is known and worth having.
    usual: Option<f32>,
    /// The lowest latency among its latest calls, if all were slow; otherwise 0.
    delay: f32,
    /// The pick number and the latency of its latest slow success.
    last_slow: (u64, f32),
    /// Whether its latest call was quick.
    is_quick: bool,
    /// Whether it is new, and may still be filling its caches.
    is_cold: bool,
    /// For how long its latest calls have all had no response.
    silence: f32,
    /// The calls in flight and the latest slow ones, per weight.
    backlog: f32,
}

/// The limits beyond which a candidate is slow.
struct Limits<'a> {
    panel: &'a [Candidate],
    /// The picks in a period.
    period: u64,
    /// The latency limit that `HALF` of the panel's weight sets, and the one that its `MAJORITY` sets.
    latency: f32,
    certain_latency: f32,
    backlog: f32,
}

impl<'a> Limits<'a> {
    /// Most of the weight sets the standard. A faster minority overrules it only by a wide margin: that may be a
    /// canary that responds to everything with 404.
    fn of(panel: &'a [Candidate], endpoints: usize) -> Self {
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
                    SLOW.above(usual)
                } else {
                    FAR_BEHIND.above(usual)
                }
            };
            known().map(by).fold(f32::INFINITY, f32::min)
        };
        let least_backlog = panel
            .iter()
            .map(|one| one.backlog)
            .fold(f32::INFINITY, f32::min);
        Self {
            panel,
            period: PERIOD_ROUNDS * endpoints as u64,
            latency: limit(HALF),
            certain_latency: limit(MAJORITY),
            backlog: BACKLOG_FACTOR * least_backlog,
        }
    }

    /// The part of its weight that the candidate keeps. Silence alone does not count, because streams are silent too.
    fn fitness(&self, one: &Candidate) -> f32 {
        if one.delay == TIMED_OUT || (one.silence > self.latency && one.backlog > self.backlog) {
            return 0.0;
        }
        if one.delay == 0.0 || one.is_cold || self.has_like_calls(one) {
            return one.reliability;
        }
        let share = |limit: f32| (NO_SHARE_AT - one.delay / limit).clamp(0.0, 1.0).powi(2);
        one.reliability * share(self.latency).max(SLOWER_HALF * share(self.certain_latency))
    }

    /// Whether an endpoint that is quick now took about as long in the same period. Then the calls were slow, as in a batch.
    fn has_like_calls(&self, slow: &Candidate) -> bool {
        self.panel.iter().any(|peer| {
            let (pick, latency) = peer.last_slow;
            peer.is_quick
                && latency >= ALIKE * slow.delay
                && pick.abs_diff(slow.last_slow.0) <= self.period
        })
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
        let limits = Limits::of(&panel[..count], all);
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
        let row = history.slow_row();
        let usual = history.mean().filter(|_| reliability > MIN_RELIABILITY);
        Candidate {
            usual: usual.map(|mean| mean.max(row.lowest())),
            delay: row.lowest(),
            last_slow: history.last_slow(),
            is_quick: row.is_empty(),
            is_cold: history.is_cold(self.ctx.now),
            silence: history.waiting.silence(self.ctx.now).unwrap_or(0.0),
            backlog: (stats.outstanding() as f32 + row.len() as f32) * self.pool.shares[index].unit,
            index,
            weight,
            reliability,
        }
    }
}
