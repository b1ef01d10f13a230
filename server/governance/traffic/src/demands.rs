//! The current demand of a node's clients for fleet limits.

use crate::pool::{Holder, Pool};
use std::collections::{HashMap, HashSet};

use quorate_proto::v1::TrafficLimit;
use quorate_types::ServiceKey;

use crate::collector::{Session, Source};
use crate::name::traffic_name;

/// How long a process's demand counts without being repeated, in milliseconds.
const TTL: u64 = 5_000;
/// For so many milliseconds after it begins to enforce a limit, a process also gets shares between ticks.
const NEW_FOR: u64 = 1_000;
/// Maximum number of demands of one process, and of all.
const MAX_LIMITS: usize = 256;
const MAX_DEMANDS: usize = 100_000;

/// A process's demand for one fleet limit.
#[derive(Clone, Debug)]
pub struct Demand {
    /// The service that has the limit.
    pub service: ServiceKey,
    /// The limit's name.
    pub limit: String,
    /// The demand divided by the limit's rate.
    pub ratio: f64,
    /// The same for the calls that were refused.
    pub refused_ratio: f64,
    /// The limit's rate.
    pub per_second: f64,
    /// The limit's burst.
    pub burst: u32,
}

#[derive(Default)]
pub(crate) struct Demands {
    by_client: HashMap<u64, Process>,
    pool: Pool<MAX_DEMANDS>,
    /// The latest `since` of a process.
    newest: u64,
}

struct Process {
    holder: Holder,
    session: Session,
    /// When it last added a limit.
    since: u64,
    seen: u64,
    demands: Vec<Demand>,
}

impl Demands {
    pub(crate) fn replace(&mut self, now: u64, source: Source, demands: Vec<Demand>) {
        let before = self.remove(source.client);
        let holder = source.holder(demands.first().map(|one| &one.service));
        if demands.is_empty() || !self.pool.take(holder, demands.len()) {
            return;
        }
        let before = before.filter(|before| {
            let known: HashSet<_> = before.demands.iter().map(key).collect();
            demands.iter().all(|one| known.contains(&key(one)))
        });
        let since = before.map_or(now, |before| before.since);
        if since == now {
            self.newest = now;
        }
        let process = Process {
            holder,
            session: source.session,
            since,
            seen: now,
            demands,
        };
        self.by_client.insert(source.client, process);
    }

    pub(crate) fn session(&self, client: u64) -> Option<Session> {
        self.by_client.get(&client).map(|process| process.session)
    }

    /// Forgets a process, unless it has opened another session.
    pub(crate) fn forget(&mut self, client: u64, session: Session) {
        if self.session(client) == Some(session) {
            self.remove(client);
        }
    }

    pub(crate) fn has_newcomers(&self, now: u64) -> bool {
        self.newest.abs_diff(now) < NEW_FOR
    }

    /// The demands by limit, of all processes or of the `newcomers_only`.
    pub(crate) fn current(
        &mut self,
        now: u64,
        newcomers_only: bool,
    ) -> Vec<(ServiceKey, TrafficLimit)> {
        let processes = &mut self.by_client;
        processes.retain(|_, process| process.seen.abs_diff(now) < TTL);
        self.pool = processes
            .values()
            .map(|one| (one.holder, one.demands.len()))
            .collect();
        let is_wanted =
            |process: &Process| !newcomers_only || process.since.abs_diff(now) < NEW_FOR;
        let mut limits: HashMap<_, TrafficLimit> = HashMap::new();
        for (client, process) in processes.iter().filter(|(_, one)| is_wanted(one)) {
            for demand in &process.demands {
                let limit = limits.entry(key(demand)).or_default();
                limit.clients.push(*client);
                limit.values.push(demand.ratio);
                limit.admitted.push(demand.ratio - demand.refused_ratio);
                (limit.per_second, limit.burst) = (demand.per_second, demand.burst);
            }
        }
        let limits = limits.into_iter().map(|((key, name), mut limit)| {
            (limit.service, limit.limit) = (Some(traffic_name(key)), name.to_owned());
            (key.clone(), limit)
        });
        limits.collect()
    }

    fn remove(&mut self, client: u64) -> Option<Process> {
        let process = self.by_client.remove(&client)?;
        self.pool.release(process.holder, process.demands.len());
        Some(process)
    }
}

/// The demands that one process may have: plausible ones, each limit once.
pub(crate) fn valid(demands: impl Iterator<Item = Demand>) -> Vec<Demand> {
    let mut seen = HashSet::new();
    let demands = demands
        .filter(|one| one.ratio >= 0.0 && seen.insert((one.service.clone(), one.limit.clone())));
    demands.take(MAX_LIMITS).collect()
}

fn key(demand: &Demand) -> (&ServiceKey, &str) {
    (&demand.service, &demand.limit)
}
