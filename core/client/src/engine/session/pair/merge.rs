//! One service's instances while the primary is unreachable or its view is still incomplete.
//!
//! A switch between clusters removes no instance by itself:
//! 1. The backup's view leads. What it removes, under the rules of [`crate::engine::view`], is gone.
//! 2. An instance that only the primary knew stays, since nothing expires while its cluster is unreachable.
//! 3. A primary that is back adds what only it lists, unless the backup has a tombstone for it.
//! 4. The merge ends when the primary's view is complete and has the same instances. A primary that lost its state can
//!    be complete before the providers have reconnected, so a difference is believed only after [`RETURN_TIMEOUT`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_proto::v1;
use quorate_types::{Instance, InstanceList};

use super::Shown;
use crate::engine::session::subscriptions::Subscription;
use crate::engine::view::CacheState;

/// Three times a client's longest pause between attempts to connect.
pub(super) const RETURN_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct Merge {
    instances: InstanceList,
    /// The backup's view at the last update.
    of_backup: InstanceList,
    /// The instances began as the disk cache or the configuration, which give way to any complete view.
    is_cached: bool,
    primary_complete_since: Option<Instant>,
}

impl Merge {
    pub(super) fn new(primary: &Subscription) -> Self {
        Self {
            instances: primary.view.instances().clone(),
            of_backup: InstanceList::default(),
            is_cached: !primary.view.is_from_server(),
            primary_complete_since: None,
        }
    }

    /// Takes in both views. Returns when the merge ends, if that is known.
    pub(super) fn update(
        &mut self,
        now: Instant,
        primary: &Subscription,
        backup: &Subscription,
    ) -> Option<Instant> {
        self.combine(primary, backup);
        let is_complete = primary.in_contact && primary.view.complete();
        let since = self.primary_complete_since.unwrap_or(now);
        self.primary_complete_since = is_complete.then_some(since);
        let theirs = primary.view.instances();
        if is_complete && pairwise(theirs, &self.instances, |a, b| a.same_content(b)) {
            return Some(now);
        }
        let would_empty =
            theirs.is_empty() && backup.in_contact && !backup.view.instances().is_empty();
        (is_complete && !would_empty).then(|| since + RETURN_TIMEOUT)
    }

    fn combine(&mut self, primary: &Subscription, backup: &Subscription) {
        let of_backup = backup.view.instances();
        let drops_cached = self.is_cached && backup.view.complete() && !of_backup.is_empty();
        self.is_cached &= !drops_cached;
        let is_gone = |instance: &Instance| {
            drops_cached
                || (lists(&self.of_backup, instance) && !lists(of_backup, instance))
                || backup.view.has_removed(instance)
                || (primary.in_contact && primary.view.has_removed(instance))
        };
        let kept = self.instances.iter().filter(|instance| !is_gone(instance));
        let from_primary = primary.view.visible().filter(|_| primary.in_contact);
        let from_primary = from_primary.filter(|instance| !backup.view.has_removed(instance));
        let from_backup = of_backup.iter().filter(|_| backup.in_contact);
        let mut merged = BTreeMap::new();
        for instance in kept.chain(from_primary).chain(from_backup) {
            merged.insert(instance.id.as_str(), instance);
        }
        let merged: InstanceList = merged.into_values().cloned().collect();
        if !pairwise(&merged, &self.instances, Arc::ptr_eq) {
            self.instances = merged;
        }
        self.of_backup = of_backup.clone();
    }

    pub(super) fn shown<'a>(
        &'a self,
        primary: &'a Subscription,
        backup: &'a Subscription,
    ) -> Shown<'a> {
        let is_exact = pairwise(&self.instances, backup.view.instances(), Arc::ptr_eq);
        Shown {
            instances: &self.instances,
            departures: backup.view.departures(),
            state: Some(if backup.in_contact || primary.in_contact {
                CacheState::Live
            } else {
                CacheState::Stale
            }),
            version: backup.view.version().filter(|_| is_exact),
            complete: is_exact && backup.view.complete(),
            resyncs: primary.resyncs,
            refused: primary.refused.as_ref(),
        }
    }

    /// The merged view, for the disk cache. It has no version, so it is never the base of a delta.
    pub(super) fn to_snapshot(&self) -> v1::ServiceSnapshot {
        v1::ServiceSnapshot {
            version: Some(v1::ViewVersion::default()),
            instances: self.instances.iter().map(|one| (&**one).into()).collect(),
            ..Default::default()
        }
    }
}

fn lists(instances: &InstanceList, instance: &Instance) -> bool {
    instances.get(&instance.id).is_some()
}

fn pairwise(
    one: &InstanceList,
    other: &InstanceList,
    is_same: impl Fn(&Arc<Instance>, &Arc<Instance>) -> bool,
) -> bool {
    one.len() == other.len() && one.iter().zip(other.iter()).all(|(a, b)| is_same(a, b))
}
