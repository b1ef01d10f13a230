//! The state all parts of a registry share, and the changes to it that both sessions and unary
//! calls make. Each holds at most one slot's lock, and wakes subscribers after letting go of it.
//!
//! - `instances`: what clients of this node register, change and remove;
//! - `subscribers`: who wants to know, and what they are told.

mod instances;
mod subscribers;

use crate::holders::Pools;
use crate::regions::Regions;
use std::sync::{Arc, OnceLock};

use quorate_types::ServiceKey;
use tokio::sync::Notify;

use crate::audience::Audiences;
use crate::capacity::Ejections;
use crate::clock::Clock;
use crate::lease_clock::{LeaseClock, Moment};
use crate::metrics::Counters;
use crate::minority::Minority;
use crate::options::RegistryOptions;
use crate::owner::Lease;
use crate::pace::Behind;
use crate::persistent::Persistent;
use crate::policies::Policies;
use crate::preservation::Preservation;
use crate::record::Record;
use crate::replication::{Nodes, Receipts, Relay, Run, Runs};
use crate::revisions::Revisions;
use crate::service::{Context, Service};
use crate::session::{Sessions, Spread, TrafficSink};
use crate::slots::{Holding, Slots};
use crate::sweep::{Deadlines, Due};
use crate::users::Users;
use crate::warm_up::WarmUp;
use crate::watch::Watches;

pub(crate) use self::instances::{Changes, Standing, Tenure};
pub(crate) use self::subscribers::publish;

pub(crate) struct Plane {
    pub(crate) options: RegistryOptions,
    pub(crate) lease: LeaseClock,
    pub(crate) revisions: Revisions,
    pub(crate) slots: Slots,
    pub(crate) pools: Pools,
    /// Who keeps instances: this node and others.
    pub(crate) runs: Runs,
    /// What other nodes have yet to be told.
    pub(crate) relay: Relay,
    pub(crate) nodes: Nodes,
    pub(crate) receipts: Receipts,
    /// A mirror is no longer awaited.
    pub(crate) learnt: Notify,
    pub(crate) spread: Spread,
    pub(crate) sessions: Sessions,
    pub(crate) watches: Watches,
    pub(crate) deadlines: Deadlines,
    /// Whose subscribers are told in a moment.
    pub(crate) behind: Behind,
    pub(crate) persistent: Persistent,
    pub(crate) regions: Regions,
    pub(crate) policies: Policies,
    pub(crate) ejections: Ejections,
    pub(crate) audiences: Audiences,
    pub(crate) traffic: OnceLock<Arc<dyn TrafficSink>>,
    pub(crate) users: OnceLock<Box<dyn Users>>,
    pub(crate) preservation: Preservation,
    pub(crate) warm_up: WarmUp,
    pub(crate) minority: Minority,
    pub(crate) counters: Counters,
}

// === impl Plane ===

impl Plane {
    pub(crate) fn new(options: RegistryOptions, clock: Arc<dyn Clock>) -> Self {
        let lease = LeaseClock::new(clock);
        let warm_up = options
            .warm_up
            .filter(|duration| !duration.is_zero() && !options.is_edge);
        let holding = match warm_up {
            _ if options.is_edge => Holding::Foreign,
            Some(_) => Holding::Filling { since: 0 },
            None => Holding::Whole,
        };
        // Views of services nobody ever registered still need a version: the start.
        let floor = lease.moment().unix.as_micros() as u64;
        Self {
            slots: Slots::new(floor, holding, options.limits.clone()),
            pools: Pools::new(&options.limits),
            // This node is never silent to itself.
            runs: Runs::new(Run::new(options.member_id, options.epoch, i64::MAX)),
            relay: Relay::default(),
            nodes: Nodes::new(options.member_id, options.is_edge),
            receipts: Receipts::default(),
            learnt: Notify::new(),
            spread: Spread::default(),
            lease,
            revisions: Revisions::new(options.is_edge),
            sessions: Sessions::default(),
            watches: Watches::default(),
            deadlines: Deadlines::default(),
            behind: Behind::default(),
            persistent: Persistent::default(),
            regions: Regions::default(),
            policies: Policies::default(),
            ejections: Ejections::default(),
            audiences: Audiences::default(),
            traffic: OnceLock::new(),
            users: OnceLock::new(),
            preservation: Preservation::default(),
            minority: Minority::default(),
            warm_up: WarmUp::new(options.first_run && warm_up.is_some()),
            counters: Counters::default(),
            options,
        }
    }

    pub(crate) fn context(&self, moment: Moment) -> Context<'_> {
        Context {
            moment,
            me: &self.runs.me,
            revisions: &self.revisions,
            limits: &self.options.limits,
            copies: &self.regions.copies,
            extra_workers: &self.preservation.extra_workers,
        }
    }

    /// How long tombstones are kept, in milliseconds.
    pub(crate) fn retention(&self) -> u64 {
        self.options.tombstone_retention.as_millis() as u64
    }

    /// Has the sweeper forget a service's tombstones in time.
    pub(crate) fn schedule_trim(&self, service: &mut Service, moment: Moment) {
        if service.has_tombstones() && !service.trim_scheduled {
            service.trim_scheduled = true;
            let due = Due::Tombstones(service.key().clone());
            self.deadlines.add(moment.lease + self.retention(), due);
        }
    }

    /// Has the sweeper look at a lease by `deadline`, if it will not come earlier anyway.
    pub(crate) fn schedule_lease(
        &self,
        lease: &mut Lease,
        deadline: u64,
        now: u64,
        key: &Arc<ServiceKey>,
        record: &Record,
    ) {
        let at = Deadlines::within_horizon(deadline, now);
        if at < lease.scheduled {
            lease.scheduled = at;
            let id = record.id().into();
            self.deadlines.add(at, Due::Lease(key.clone(), id));
        }
    }
}
