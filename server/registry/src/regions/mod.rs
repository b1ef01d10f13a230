//! Links between the clusters of different regions (docs/internals/regions.md).
//!
//! - `export`: the home cluster's side of one stream; `import`: one member's side of a link, over all its streams;
//! - `copies`: how imported instances are stored, marked and removed;
//! - `failover`: which of them consumers see.

mod copies;
mod export;
mod failover;
mod import;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use parking_lot::{Mutex, RwLock};
use quorate_proto::v1;
use quorate_types::{SLOTS, ServiceKey};

pub(crate) use self::copies::Copies;
pub use self::export::Export;
use self::export::Exports;
pub(crate) use self::failover::Failover;
pub use self::import::{Import, SourceId};
use crate::Registry;
use crate::plane::{Plane, publish};

/// A drain moves in steps of so many percent, because each is pushed to the subscribers of every linked service.
const DRAIN_STEP: u64 = 5;

#[derive(Default)]
pub(crate) struct Regions {
    state: RwLock<State>,
    pub(crate) exports: Exports,
    /// The last reported state of each import, by region.
    imports: Mutex<BTreeMap<String, v1::ImportState>>,
    /// The copies in this node's memory.
    pub(crate) copies: AtomicUsize,
}

#[derive(Default)]
struct State {
    settings: Option<v1::RegionSettings>,
    drained: u8,
    /// When `drained` last moved, or got a new target; on the lease clock.
    moved_at: u64,
}

impl State {
    /// Moves the drain toward its target. Returns whether it has moved.
    fn advance(&mut self, now: u64) -> bool {
        let Some(settings) = &self.settings else {
            return false;
        };
        let (from, to) = (
            u64::from(self.drained),
            settings.drain_percent.min(100).into(),
        );
        let step_ms = settings.ramp_ms * DRAIN_STEP / 100;
        let steps = now
            .saturating_sub(self.moved_at)
            .checked_div(step_ms)
            .unwrap_or(100);
        let distance = from.abs_diff(to).min(steps * DRAIN_STEP);
        self.drained = if to > from {
            from + distance
        } else {
            from - distance
        } as u8;
        self.moved_at += steps * step_ms;
        distance > 0
    }
}

impl Regions {
    pub(crate) fn drained(&self) -> u8 {
        self.state.read().drained
    }
}

impl Registry {
    /// Sets the cluster's region. A node that starts during a drain goes straight to its end.
    /// It may look at every service.
    pub fn set_region(&self, settings: Option<v1::RegionSettings>) {
        let (plane, mut state) = (&self.plane, self.plane.regions.state.write());
        let before = state.drained;
        if state.settings.is_none() {
            state.drained = settings
                .as_ref()
                .map_or(0, |it| it.drain_percent.min(100) as u8);
        }
        let now = plane.lease.now();
        if state.settings != settings {
            (state.settings, state.moved_at) = (settings, now);
        }
        state.advance(now);
        let has_moved = state.drained != before;
        drop(state);
        if has_moved {
            plane.review_failover(|_| true);
        }
    }

    /// This node's part of the links; `None` while the cluster has no region.
    #[must_use]
    pub fn links_report(&self) -> Option<v1::LinksReport> {
        let regions = &self.plane.regions;
        let state = regions.state.read();
        let (region, drained) = (state.settings.as_ref()?.name.clone(), state.drained);
        drop(state);
        Some(v1::LinksReport {
            region,
            drained_percent: drained.into(),
            imports: regions.imports.lock().values().cloned().collect(),
            export_streams: regions.exports.regions(),
        })
    }
}

impl Plane {
    pub(crate) fn advance_drain(&self, now: u64) {
        let has_moved = self.regions.state.write().advance(now);
        if has_moved {
            self.review_failover(|_| true);
        }
    }

    /// The drain percentage and the policy, which determine a service's failover together with its instances.
    pub(crate) fn failover(&self, key: &ServiceKey) -> Failover {
        let policy = self.policies.get(key);
        let policy = policy.map(|it| Arc::clone(&it.policy));
        Failover::new(self.regions.drained(), policy)
    }

    /// Applies a change of the drain or of policies to the services that have copies.
    pub(crate) fn review_failover(&self, is_affected: impl Fn(&ServiceKey) -> bool) {
        if self.copy_count() == 0 {
            return;
        }
        let moment = self.lease.moment();
        for number in 0..SLOTS {
            let (mut slot, mut subscribers) = (self.slots.lock_number(number), Vec::new());
            for service in slot.services_mut() {
                if service.copy_count() > 0 && is_affected(service.key()) {
                    service.set_failover(self.failover(service.key()), moment);
                    subscribers.push(service.subscribers());
                }
            }
            drop(slot);
            publish(subscribers);
        }
    }
}
