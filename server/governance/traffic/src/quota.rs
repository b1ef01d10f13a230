//! Divides each fleet limit among the processes that enforce it.
//!
//! Every replica knows every process's demand, so a new primary divides as its predecessor did. Above the limit, shares
//! are proportional to demand, so a call is equally likely to be refused at each process. Below it, each process gets
//! its demand and an equal part of the rest.

use std::collections::HashMap;

use quorate_proto::v1::{TrafficLimit, TrafficName};

/// How long the demands of a silent node's clients count, in milliseconds. They keep their shares while they move to
/// another node.
const NODE_TTL: u64 = 5_000;
/// The part of an exhausted limit that is divided equally, so that an idle process can admit its first calls.
const RESERVE: f64 = 0.02;

#[derive(Default)]
pub(crate) struct Quotas {
    /// By service and limit, then by client. A client that moves to another node therefore counts once.
    limits: HashMap<(Option<TrafficName>, String), HashMap<u64, Claim>>,
}

struct Claim {
    /// As a part of the limit. Claiming more than all of it gains nothing.
    demand: f64,
    node: u64,
    seen: u64,
}

impl Quotas {
    /// Forgets the demands of a node's clients, and those that have expired.
    pub(crate) fn withdraw(&mut self, now: u64, node: u64) {
        self.limits.retain(|_, claims| {
            claims.retain(|_, claim| claim.node != node && now < claim.seen + NODE_TTL);
            !claims.is_empty()
        });
    }

    pub(crate) fn add(&mut self, now: u64, node: u64, demands: &[TrafficLimit]) {
        for limit in demands {
            let key = (limit.service.clone(), limit.limit.clone());
            let claims = self.limits.entry(key).or_default();
            for (client, demand) in limit.clients.iter().zip(&limit.values) {
                let claim = Claim {
                    demand: demand.clamp(0.0, 1.0),
                    node,
                    seen: now,
                };
                claims.insert(*client, claim);
            }
        }
    }

    /// Replaces each demand with its share. The shares of all processes add up to 1.
    pub(crate) fn divide(&self, mut limit: TrafficLimit) -> Option<TrafficLimit> {
        let key = (limit.service.clone(), limit.limit.clone());
        let claims = self.limits.get(&key)?;
        let demand: f64 = claims.values().map(|claim| claim.demand).sum();
        let spare = (1.0 - demand).max(RESERVE * demand);
        let equal_part = spare / claims.len() as f64;
        for (client, value) in limit.clients.iter().zip(&mut limit.values) {
            *value = ((claims.get(client)?.demand + equal_part) / (demand + spare)).min(1.0);
        }
        Some(limit)
    }
}
