//! Endpoints that a pick chooses from, with the algorithm's table. A pool never changes, but for its health counts
//! and a lazily built table; a change makes a new one.

use crate::alias::AliasTable;
use crate::chooser::PanicRule;
use crate::config::{Algorithm, BalancerConfig};
use crate::endpoint::Endpoint;
use crate::gate::{Admission, Gate};
use crate::maglev::MaglevTable;
use crate::moment::{Moment, saturating_nanos};
use crate::slow_start;
use crate::stats::EndpointStats;
use crate::stride::StrideTable;
use fastrand::Rng;
use quorate_types::worker;
use std::sync::atomic::{AtomicIsize, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// An endpoint with its statistics.
#[derive(Debug)]
pub(crate) struct Member<P> {
    pub(crate) endpoint: Arc<Endpoint<P>>,
    pub(crate) stats: Arc<EndpointStats>,
    /// Where its statistics are in `slots`.
    pub(crate) slot: u32,
    /// When the endpoint came up, in nanoseconds on the caller's clock; negative if before the clock's origin.
    pub(crate) up_since: i64,
}

impl<P> Clone for Member<P> {
    fn clone(&self) -> Self {
        Self {
            endpoint: self.endpoint.clone(),
            stats: self.stats.clone(),
            ..*self
        }
    }
}

/// The member with this id, or with a worker of this id, among members sorted by id.
pub(crate) fn find<'a, P>(members: &'a [Member<P>], id: &str) -> Option<&'a Member<P>> {
    let search = |id: &str| members.binary_search_by(|m| (*m.endpoint.id).cmp(id));
    members.get(
        search(id)
            .or_else(|_| search(&worker::endpoint_id(id)))
            .ok()?,
    )
}

impl<P> Member<P> {
    fn up(&self, now: Moment) -> Duration {
        let now = i64::try_from(now.as_nanos()).unwrap_or(i64::MAX);
        Duration::from_nanos(u64::try_from(now.saturating_sub(self.up_since)).unwrap_or(0))
    }
}

/// A member's effective weight, stored at the member's index.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Share {
    /// The weight that counts now. 0 gets nothing.
    pub(crate) weight: f32,
    /// The mean weight divided by its own.
    pub(crate) unit: f32,
    /// The part of the configured weight that counts now.
    pub(crate) warmth: f32,
}

#[derive(Debug)]
pub(crate) enum Table {
    Random(AliasTable),
    Stride(StrideTable),
    P2c(AliasTable),
    Maglev,
}

/// All endpoints of a service or a [`Group`](crate::Group) of them, and their health.
#[derive(Debug)]
pub struct Pool<P> {
    /// Sorted by id, so that all clients build the same tables.
    pub(crate) members: Arc<[Member<P>]>,
    pub(crate) shares: Box<[Share]>,
    /// `None` if there is nothing to draw.
    pub(crate) table: Option<Table>,
    /// The first pick that needs it builds it, and later pools are built with it, so a pool that is never picked by
    /// hash does not pay for it.
    maglev: OnceLock<Arc<MaglevTable>>,
    /// The position of the round robin. Later pools continue from it.
    pub(crate) sequence: Arc<AtomicU64>,
    /// Members that can be drawn.
    pub(crate) eligible: usize,
    /// Members with a weight.
    pub(crate) weighted: usize,
    /// The number of *shut* members: those with a weight that are ejected or have a tripped breaker. Reports keep it
    /// current; a rebuild counts again.
    shut: AtomicIsize,
    /// The maximum number of shut members before picks ignore health (panic mode).
    most_shut: isize,
    /// No shut member accepts a call before this millisecond. Saves a scan per pick while all are shut.
    next_due: AtomicU64,
    /// Whether slow start lowers a share.
    pub(crate) is_warming: bool,
    /// Whether the pool was in panic when it was built, and a member had reported overload.
    pub(crate) has_overloaded: bool,
    /// From when on time alone may have changed the shares; `None` if it never does.
    pub(crate) expires: Option<Moment>,
}

impl<P> Pool<P> {
    /// Builds the tables. `previous` lends what is costly and did not change.
    pub(crate) fn build(
        config: &BalancerConfig,
        members: Arc<[Member<P>]>,
        previous: Option<&Self>,
        now: Moment,
    ) -> Self {
        let weighted = members.iter().filter(|m| m.endpoint.weight > 0).count();
        let gates = || {
            members
                .iter()
                .filter(|m| m.endpoint.weight > 0)
                .map(|m| m.stats.gate.load())
        };
        let shut = gates().filter(|&gate| gate != Gate::Closed).count() as isize;
        let most_shut = most_shut(config.panic_threshold, weighted);
        let has_overloaded = shut > most_shut
            && (members.iter()).any(|m| m.endpoint.weight > 0 && m.stats.is_overloaded(now));
        let warmth = warmth(config, &members, now);
        let mut shares: Box<[Share]> = members
            .iter()
            .zip(&warmth)
            .map(|(m, &warmth)| Share {
                weight: f32::from(m.endpoint.weight) * warmth,
                unit: 0.0,
                warmth,
            })
            .collect();
        let admitted = |member: &Member<P>| {
            member.endpoint.weight > 0
                && (member.stats.gate.admission(now) != Admission::Refuse
                    || shut > most_shut && (!has_overloaded || member.stats.is_overloaded(now)))
        };
        let mut drawn: Vec<(u32, f64)> = Vec::with_capacity(weighted);
        drawn.extend(
            (0..)
                .zip(members.iter().zip(&shares))
                .filter(|(_, (member, _))| admitted(member))
                .map(|(index, (_, share))| (index, f64::from(share.weight))),
        );
        let mean = drawn.iter().map(|d| d.1).sum::<f64>() / drawn.len().max(1) as f64;
        for share in shares.iter_mut().filter(|s| s.weight > 0.0) {
            share.unit = mean as f32 / share.weight;
        }
        let table = (!drawn.is_empty()).then(|| match config.algorithm {
            Algorithm::WeightedRandom => Table::Random(AliasTable::new(&drawn)),
            Algorithm::WeightedRoundRobin => Table::Stride(StrideTable::new(&drawn)),
            Algorithm::P2c => Table::P2c(AliasTable::new(&drawn)),
            Algorithm::Maglev => Table::Maglev,
        });
        let maglev = match previous {
            Some(previous) if table.is_some() && previous.maglev.get().is_some() => {
                OnceLock::from(maglev(&members, Some(previous)))
            }
            _ => OnceLock::new(),
        };
        let sequence = previous.map_or_else(
            // Clients that start together should not start with the same endpoint.
            || Arc::new(AtomicU64::new(Rng::with_seed(config.seed).u64(..))),
            |previous| previous.sequence.clone(),
        );
        let is_warming = shares.iter().any(|share| share.warmth < 1.0);
        let expires = if shut > 0 || is_warming {
            Some(now)
        } else {
            // Slow start is suspended, and may resume when the next member is warm.
            let left = warming(config, &members, now).map(|m| config.slow_start.window - m.up(now));
            left.min().map(|left| now.after(left))
        };
        Self {
            is_warming,
            has_overloaded,
            expires,
            members,
            shares,
            table,
            maglev,
            sequence,
            eligible: drawn.len(),
            weighted,
            shut: AtomicIsize::new(shut),
            most_shut,
            next_due: AtomicU64::new(0),
        }
    }

    /// The number of endpoints with a weight.
    #[must_use]
    #[inline]
    pub fn size(&self) -> usize {
        self.weighted
    }

    /// The number of endpoints with a weight that are neither shut nor in `exclude`.
    #[must_use]
    #[inline]
    pub fn available(&self, exclude: &[&str]) -> usize {
        let is_open = |m: &&Member<P>| m.endpoint.weight > 0 && m.stats.gate.load() == Gate::Closed;
        let excluded = exclude.iter().filter_map(|id| find(&self.members, id));
        let shut = self.shut.load(Ordering::Relaxed).max(0) as usize;
        (self.weighted).saturating_sub(shut + excluded.filter(is_open).count())
    }

    /// Whether an endpoint that counts as shut accepts a call now: its probe is due, or its ejection has ended.
    #[must_use]
    pub fn is_due(&self, now: Moment) -> bool {
        let now = now.as_millis();
        if now < self.next_due.load(Ordering::Relaxed) {
            return false;
        }
        let mut next = u64::MAX;
        for member in self.members.iter().filter(|m| m.endpoint.weight > 0) {
            match member.stats.gate.load() {
                Gate::Closed => {}
                gate if gate.admission(now) != Admission::Refuse => return true,
                // The probe's report can make it due at any time.
                Gate::Probing { .. } => next = now,
                Gate::Tripped { until } | Gate::Ejected { until } => next = next.min(until),
            }
        }
        self.next_due.store(next, Ordering::Relaxed);
        false
    }

    /// Whether the endpoint with this id belongs to the pool.
    #[must_use]
    pub fn contains(&self, id: &str) -> bool {
        find(&self.members, id).is_some()
    }

    /// The ids of the endpoints that a pick can return under this rule, sorted.
    pub fn candidates(&self, rule: PanicRule) -> impl Iterator<Item = &str> {
        let panic = self.panics(rule);
        let weighted = self.members.iter().filter(|m| m.endpoint.weight > 0);
        weighted
            .filter(move |m| panic || m.stats.gate.load() == Gate::Closed)
            .map(|m| &*m.endpoint.id)
    }

    /// Whether so few endpoints are available that a pick under this rule ignores health.
    #[must_use]
    #[inline]
    pub fn panics(&self, rule: PanicRule) -> bool {
        rule == PanicRule::Allowed && self.shut.load(Ordering::Relaxed) > self.most_shut
    }

    /// Records that the endpoint in `slot` has become unavailable (1) or available (−1) since the pool was built.
    pub(crate) fn count_shut(&self, slot: u32, change: isize) {
        let mut members = self.members.iter();
        if members.any(|m| m.slot == slot && m.endpoint.weight > 0) {
            self.shut.fetch_add(change, Ordering::Relaxed);
            self.next_due.store(0, Ordering::Relaxed);
        }
    }

    /// The Maglev table. There must be a member with a weight.
    #[inline]
    pub(crate) fn maglev(&self) -> &MaglevTable {
        self.maglev.get_or_init(|| maglev(&self.members, None))
    }
}

/// How many of `all` members may be unavailable before health is ignored. Always fewer than `all`.
fn most_shut(panic_threshold: f64, all: usize) -> isize {
    let healthy = (panic_threshold.clamp(0.0, 1.0) * all as f64)
        .ceil()
        .max(1.0) as isize;
    all as isize - healthy
}

/// The members that are within the window of slow start.
fn warming<'a, P>(
    config: &'a BalancerConfig,
    members: &'a [Member<P>],
    now: Moment,
) -> impl Iterator<Item = &'a Member<P>> {
    let applies = config.algorithm != Algorithm::Maglev;
    (members.iter())
        .filter(move |m| applies && m.endpoint.weight > 0 && m.up(now) < config.slow_start.window)
}

/// The part of its weight each member gets.
fn warmth<P>(config: &BalancerConfig, members: &[Member<P>], now: Moment) -> Vec<f32> {
    let weighted = members.iter().filter(|m| m.endpoint.weight > 0).count();
    let warming = warming(config, members, now).count();
    if warming == 0 || slow_start::suspended(warming, weighted) {
        return vec![1.0; members.len()];
    }
    members
        .iter()
        .map(|m| slow_start::factor(&config.slow_start, m.up(now)) as f32)
        .collect()
}

/// The previous table if ids and weights are the same: 65,537 slots take milliseconds.
/// It covers shut members, too: a key comes back to its endpoint when that does.
fn maglev<P>(members: &[Member<P>], previous: Option<&Pool<P>>) -> Arc<MaglevTable> {
    let key = |m: &Member<P>| (m.endpoint.id.clone(), m.endpoint.weight);
    if let Some(previous) = previous
        && let Some(table) = previous.maglev.get()
        && previous.members.iter().map(key).eq(members.iter().map(key))
    {
        return table.clone();
    }
    let weighted: Vec<_> = (0..)
        .zip(members)
        .filter(|(_, m)| m.endpoint.weight > 0)
        .map(|(index, m)| (index, sticky_name(m), m.endpoint.weight))
        .collect();
    Arc::new(MaglevTable::new(&weighted))
}

/// The id; but the address for a web server's worker, whose id is `ADDRESS#PID` and changes with each restart.
fn sticky_name<P>(member: &Member<P>) -> Arc<str> {
    let endpoint = &member.endpoint;
    match endpoint.id.rsplit_once('#') {
        Some((address, _)) if *address == *endpoint.address => endpoint.address.clone(),
        _ => endpoint.id.clone(),
    }
}

/// The time at which an endpoint of this age came up, in nanoseconds on the caller's clock.
pub(crate) fn up_since(now: Moment, age: Duration) -> i64 {
    let signed = |nanos: u64| i64::try_from(nanos).unwrap_or(i64::MAX);
    signed(now.as_nanos()).saturating_sub(signed(saturating_nanos(age)))
}
