//! Divides each fleet limit among the processes that enforce it.
//!
//! Every replica knows every process's demand, so a new primary divides as its predecessor did. Above the limit, shares
//! are proportional to demand, so a call is equally likely to be refused at each process. Below it, each process gets
//! its demand and an equal part of the rest.
//!
//! When a process gets only a few calls a second, chance decides where they arrive. So demand is averaged over several
//! calls per process, and while the fleet as a whole keeps to the limit, each process gets a few calls of slack.

use std::collections::{HashMap, HashSet};

use quorate_proto::v1::{TrafficLimit, TrafficName};

/// How long the demands of a silent node's clients count, in milliseconds. They keep their shares while they move to
/// another node.
const NODE_TTL: u64 = 5_000;
/// The part of an exhausted limit that is divided equally, so that an idle process can admit its first calls.
const RESERVE: f64 = 0.02;
/// Demand is averaged over the time in which the limit allows each process so many calls.
const AVERAGED_CALLS: f64 = 5.0;
/// The most that slack adds to a process's burst, and to its calls per second.
const SLACK_CALLS: f64 = 3.0;
/// The seconds from a change of demand until the processes have their new shares.
const REACTION: f64 = 3.0;
/// A process measures its first demand over a tenth of the usual time. After so many milliseconds it has sent another.
const FIRST_DEMAND_FOR: u64 = 2_000;

type Key = (Option<TrafficName>, String);

#[derive(Default)]
pub(crate) struct Quotas {
    /// The limits, by service and limit name.
    limits: HashMap<Key, Limit>,
}

#[derive(Default)]
struct Limit {
    /// The demands, by client. A client that moves to another node therefore counts once.
    claims: HashMap<u64, Claim>,
    /// 0 if no member has sent it.
    per_second: f64,
    burst: f64,
    /// The calls that the fleet has admitted ahead of the rate: the level of a leaky bucket.
    excess: f64,
    updated: u64,
}

struct Claim {
    /// The average, as a part of the limit. Claiming more than all of it gains nothing.
    demand: f64,
    /// The calls that it admitted by its latest report, as a part of the limit.
    admitted: f64,
    node: u64,
    since: u64,
    seen: u64,
}

fn key(limit: &TrafficLimit) -> Key {
    (limit.service.clone(), limit.limit.clone())
}

impl Quotas {
    /// Forgets the demands of a node's clients that are not `listed`, and those that have expired.
    pub(crate) fn withdraw(&mut self, now: u64, node: u64, listed: &[TrafficLimit]) {
        let clients =
            |limit: &TrafficLimit| HashSet::<u64>::from_iter(limit.clients.iter().copied());
        let listed: HashMap<_, _> = listed
            .iter()
            .map(|limit| (key(limit), clients(limit)))
            .collect();
        self.limits.retain(|key, limit| {
            let listed = listed.get(key);
            limit.claims.retain(|client, claim| {
                (claim.node != node || listed.is_some_and(|listed| listed.contains(client)))
                    && now < claim.seen + NODE_TTL
            });
            !limit.claims.is_empty()
        });
    }

    pub(crate) fn add(&mut self, now: u64, node: u64, demands: &[TrafficLimit]) {
        for wire in demands {
            let limit = self.limits.entry(key(wire)).or_default();
            if wire.per_second > 0.0 {
                (limit.per_second, limit.burst) = (wire.per_second, wire.burst.into());
            }
            limit.leak(now);
            let processes = limit.claims.len().max(wire.clients.len()) as f64;
            let period_ms = 1_000.0 * AVERAGED_CALLS * processes / limit.per_second;
            for (index, (client, latest)) in wire.clients.iter().zip(&wire.values).enumerate() {
                let claim = limit.claims.entry(*client).or_insert(Claim {
                    demand: 1.0 / processes,
                    admitted: 0.0,
                    node,
                    since: now,
                    seen: now.saturating_sub(1_000),
                });
                let weight = match period_ms {
                    1_000.0..f64::INFINITY => ((now - claim.seen) as f64 / period_ms).min(1.0),
                    _ => 1.0,
                };
                let latest = latest.clamp(0.0, f32::MAX.into());
                claim.demand = (claim.demand + weight * (latest - claim.demand)).clamp(0.0, 1.0);
                let admitted = wire
                    .admitted
                    .get(index)
                    .copied()
                    .filter(|part| (0.0..latest).contains(part));
                (claim.admitted, claim.node, claim.seen) = (admitted.unwrap_or(latest), node, now);
            }
        }
    }

    /// Replaces each demand with its share. Without slack, the shares of all processes add up to 1.
    pub(crate) fn divide(&self, mut wire: TrafficLimit) -> Option<TrafficLimit> {
        let limit = self.limits.get(&key(&wire))?;
        let demand: f64 = limit.claims.values().map(|claim| claim.demand).sum();
        let spare = (1.0 - demand).max(RESERVE * demand);
        let equal_part = spare / limit.claims.len() as f64;
        // A fleet that is far above its limit gets no slack at all, or it would alternate between surges and paying them back.
        let is_kept = limit.excess + (demand - 1.0).max(0.0) * limit.per_second * REACTION
            <= limit.tolerance();
        let slack = if is_kept { limit.slack() } else { 0.0 };
        for (client, value) in wire.clients.iter().zip(&mut wire.values) {
            let share = (limit.claims.get(client)?.demand + equal_part) / (demand + spare);
            *value = (share + slack).min(1.0);
        }
        wire.admitted.clear();
        Some(wire)
    }
}

impl Limit {
    /// Adds the calls admitted since the last time to the excess, and takes the rate from it.
    fn leak(&mut self, now: u64) {
        let seconds = (now - std::mem::replace(&mut self.updated, now)) as f64 / 1e3;
        let settled = self
            .claims
            .values()
            .filter(|claim| now >= claim.since + FIRST_DEMAND_FOR);
        let admitted: f64 = settled.map(|claim| claim.admitted).sum();
        // The fleet pays back what slack can have admitted, and no more, or a surge would be held against it for long.
        let lent = REACTION * self.claims.len() as f64 * self.slack() * self.per_second;
        let excess = self.excess + (admitted - 1.0) * self.per_second * seconds;
        self.excess = excess.clamp(0.0, self.tolerance() + lent);
    }

    /// The excess of a fleet that keeps to the limit: its burst, and the calls that reports of different phases bunch up.
    fn tolerance(&self) -> f64 {
        self.burst + self.claims.len() as f64 + SLACK_CALLS
    }

    /// The slack of one process, as a fraction of the limit.
    fn slack(&self) -> f64 {
        match self.per_second {
            0.0 => 0.0,
            rate => (SLACK_CALLS / rate.max(self.burst)).min(1.0),
        }
    }
}
