//! When a call is late enough for a copy at another endpoint, and how many copies a service can afford.
//!
//! The delay comes from the recent latencies of like calls, so a slow route is not copied for being slow.

use std::collections::HashMap;
use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::latency::{OVERDUE, millis};

/// The latencies kept for each kind of call.
const WINDOW: usize = 256;
/// The delay is computed anew after this many calls. A kind with fewer has none.
const REFRESH: usize = 16;
/// About one call in this many takes longer than the delay.
const LATE_ONE_IN: usize = 64;
/// The kinds of calls kept for a service: 256 KiB at most.
const MAX_KINDS: usize = 256;
/// A copy costs as much credit as this many calls earn. That bounds the extra load when all endpoints become slow.
const CALLS_PER_COPY: u32 = 40;
/// The copies that saved credit pays for. Calls to an endpoint that has just hung need them all at once.
const BURST: u32 = 100;
/// After this many overdue successes in a row, the service is slow as a whole, and a copy would only add to its load.
const OVERLOADED_ROW: u32 = 3;

/// The calls whose latencies a call is compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallKind {
    /// Stands in while the path has too few calls, as one with a user's name in it always has.
    any_path: u64,
    path: u64,
}

impl CallKind {
    /// `names` are the call's route, method and so on. All path segments with a digit count as the same, except
    /// those with a dot, such as gRPC's `shop.v1.Items`.
    #[must_use]
    pub fn new(names: &[&str], path: &str) -> Self {
        let mix = |hash, text: &str| xxh3_64_with_seed(text.as_bytes(), hash);
        let is_id = |segment: &str| {
            segment.contains(|character: char| character.is_ascii_digit()) && !segment.contains('.')
        };
        let any_path = names.iter().copied().fold(0, mix);
        let segments = (path.split('/')).map(|segment| if is_id(segment) { "0" } else { segment });
        Self {
            any_path,
            path: segments.fold(any_path, mix),
        }
    }
}

/// The hedging state of one service.
#[derive(Debug, Default)]
pub struct Hedges {
    kinds: HashMap<u64, Latencies>,
    /// The credit that copies have spent and calls have not yet earned back.
    debt: u32,
    /// The latest successes in a row that were overdue.
    overdue: u32,
}

impl Hedges {
    /// Notes the start of a call, and returns after how long it is late. `None` until like calls have succeeded.
    pub fn begin(&mut self, kind: CallKind) -> Option<Duration> {
        self.debt = self.debt.saturating_sub(1);
        Duration::try_from_secs_f32(self.limits(kind)?.delay / 1000.0).ok()
    }

    fn limits(&self, kind: CallKind) -> Option<Limits> {
        let limits = |key| self.kinds.get(&key)?.limits;
        limits(kind.path).or_else(|| limits(kind.any_path))
    }

    /// Whether the service can take a copy and `is_allowed` agrees. Spends the credit if so.
    pub fn spend(&mut self, is_allowed: impl FnOnce() -> bool) -> bool {
        let debt = self.debt + CALLS_PER_COPY;
        let is_granted =
            self.overdue < OVERLOADED_ROW && debt <= BURST * CALLS_PER_COPY && is_allowed();
        if is_granted {
            self.debt = debt;
        }
        is_granted
    }

    /// Notes the success of an attempt that began `handicap` after its call. A call that its copy has won must count as
    /// late, but a slow endpoint's own latency would put an end to hedging when it is needed.
    pub fn record(&mut self, kind: CallKind, latency: Duration, handicap: Duration) {
        let limits = self.limits(kind);
        self.overdue = match limits.is_some_and(|limits| millis(latency) > limits.overdue) {
            true => self.overdue.saturating_add(1),
            false => 0,
        };
        let latency = latency.saturating_add(handicap);
        for key in [kind.any_path, kind.path] {
            if self.kinds.len() >= MAX_KINDS && !self.kinds.contains_key(&key) {
                self.keep_recent_kinds();
            }
            self.kinds.entry(key).or_default().add(millis(latency));
        }
    }

    /// Keeps the kinds that have had enough calls lately, unless that frees too little.
    fn keep_recent_kinds(&mut self) {
        (self.kinds).retain(|_, latencies| std::mem::take(&mut latencies.is_in_use));
        if self.kinds.len() > MAX_KINDS / 2 {
            self.kinds.retain(|key, _| key % 2 == 0);
        }
    }
}

/// In milliseconds.
#[derive(Clone, Copy, Debug)]
struct Limits {
    overdue: f32,
    delay: f32,
}

#[derive(Debug, Default)]
struct Latencies {
    /// A ring, in milliseconds.
    recent: Vec<f32>,
    next: usize,
    limits: Option<Limits>,
    /// Whether the delay has been computed since the last eviction.
    is_in_use: bool,
}

impl Latencies {
    fn add(&mut self, latency: f32) {
        match self.recent.get_mut(self.next) {
            Some(oldest) => *oldest = latency,
            None => self.recent.push(latency),
        }
        self.next = (self.next + 1) % WINDOW;
        if self.next.is_multiple_of(REFRESH) {
            let mut sorted = self.recent.clone();
            sorted.sort_unstable_by(f32::total_cmp);
            let last = sorted.len() - 1;
            let overdue = OVERDUE.above(sorted[last / 2]);
            // An attempt that is cancelled before it is overdue would not count against a hung endpoint.
            let delay = sorted[last - last / LATE_ONE_IN].max(overdue);
            self.limits = Some(Limits { overdue, delay });
            self.is_in_use = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use fastrand::Rng;

    const CALLS: usize = 5000;

    fn kind(path: &str) -> CallKind {
        CallKind::new(&["main", "GET"], path)
    }

    /// Makes a call whose attempts take these milliseconds. Returns its latency, and whether it had a copy.
    fn call(hedges: &mut Hedges, kind: CallKind, first: f64, copy: f64) -> (f64, bool) {
        let delay = hedges.begin(kind).map(|delay| delay.as_secs_f64() * 1000.0);
        let delay = delay.filter(|delay| *delay < first && hedges.spend(|| true));
        let latency = delay.map_or(first, |delay| first.min(delay + copy));
        let handicap = delay.filter(|_| latency < first).unwrap_or_default();
        let duration = |millis: f64| Duration::from_secs_f64(millis / 1000.0);
        hedges.record(kind, duration(latency - handicap), duration(handicap));
        (latency, delay.is_some())
    }

    /// A Pareto distribution: one call in 100 takes over 20 times the least.
    fn heavy_tail(rng: &mut Rng, least: f64) -> f64 {
        least / (1.0 - rng.f64()).powf(0.66)
    }

    #[test]
    fn no_route_of_a_healthy_service_gets_3_percent_more_requests() {
        for seed in 0..5 {
            let (mut hedges, mut rng) = (Hedges::default(), Rng::with_seed(seed));
            let (mut calls, mut copies) = ([0, 0], [0, 0]);
            for number in 0..10 * CALLS {
                let route = usize::from(number % 20 == 0);
                let (name, least) = [("items", 20.0), ("reports", 2000.0)][route];
                let kind = kind(&format!("/{name}/{number}"));
                let [first, copy] = [(); 2].map(|()| heavy_tail(&mut rng, least));
                calls[route] += 1;
                copies[route] += usize::from(call(&mut hedges, kind, first, copy).1);
            }
            for (calls, copies) in calls.into_iter().zip(copies) {
                let share = copies as f64 / f64::from(calls);
                assert!((0.005..0.03).contains(&share), "seed {seed}: {share}");
            }
        }
    }

    #[test]
    fn a_slow_endpoint_does_not_end_hedging() {
        let mut hedges = Hedges::default();
        for number in 0..CALLS {
            let is_slow = (1000..1200).contains(&number) && number % 4 == 0;
            let first = if is_slow { 3000.0 } else { 5.0 };
            assert!(call(&mut hedges, kind("/"), first, 5.0).0 < 150.0);
        }
    }

    #[test]
    fn copies_stop_while_all_queues_grow() {
        let mut hedges = Hedges::default();
        let mut copies = |latencies: &mut dyn Iterator<Item = f64>| {
            let calls = latencies.map(|latency| call(&mut hedges, kind("/"), latency, latency));
            calls.filter(|(_, has_copy)| *has_copy).count()
        };
        assert_eq!(copies(&mut [10.0; WINDOW].into_iter()), 0);
        assert_eq!(copies(&mut (10..110).map(|tens| f64::from(tens * 10))), 3);
        assert_eq!(copies(&mut [10.0, 5000.0].into_iter()), 1);
    }

    #[test]
    fn the_credit_bounds_the_copies_when_every_call_is_late() {
        let mut hedges = Hedges::default();
        let copies = (0..CALLS).filter(|_| {
            hedges.begin(kind("/"));
            hedges.spend(|| true)
        });
        assert_eq!(copies.count(), 100 + (CALLS - 1) / 40);
    }

    #[test]
    fn paths_with_names_share_a_delay_and_evict_no_busy_path() {
        let (mut hedges, mut rng) = (Hedges::default(), Rng::with_seed(1));
        for _ in 0..CALLS {
            let name: String = (0..8).map(|_| rng.lowercase()).collect();
            call(&mut hedges, kind(&format!("/users/{name}")), 100.0, 100.0);
            call(&mut hedges, kind("/ping"), 1.0, 1.0);
            assert!(hedges.kinds.len() <= MAX_KINDS);
        }
        let mut delay = |path| hedges.begin(kind(path)).unwrap().as_millis();
        assert!(delay("/users/unseen") >= 99 && delay("/ping") < 30);
    }
}
