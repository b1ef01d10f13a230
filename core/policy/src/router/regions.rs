//! The order of regions. The server decides which remote instances take calls, and states their share in the weights.
//! It lists the others as standby. The SDKs and xDS keep that share whatever the zones and latencies are.

use quorate_types::origin::STANDBY_METADATA;
use quorate_types::{Instance, InstanceStatus};

/// The priority of remote instances that take calls. Those of zones are lower, and those of standby instances higher.
pub const REMOTE: usize = 1_000;

/// The rank of a standby instance.
#[must_use]
pub fn standby_rank(instance: &Instance) -> Option<u8> {
    let rank = (instance.status == InstanceStatus::Starting)
        .then(|| instance.metadata.get(STANDBY_METADATA));
    rank??.parse().ok()
}

/// Whether a balancer has an endpoint for an instance.
#[must_use]
pub fn is_endpoint(instance: &Instance) -> bool {
    instance.weight > 0
        && (instance.status == InstanceStatus::Up || standby_rank(instance).is_some())
}

/// The priority of an instance whose zone has the priority `of_zone`; `None` if it gets no calls. Zone names repeat, so
/// those of other regions mean nothing.
#[must_use]
pub fn priority(instance: &Instance, of_zone: Option<usize>) -> Option<usize> {
    let active = instance.region().map_or(of_zone, |_| Some(REMOTE))?;
    Some(standby_rank(instance).map_or(active, |rank| REMOTE + 1 + usize::from(rank)))
}

/// Whether an instance keeps its subset or lane from being empty, at a [`local_share`] in percent. Otherwise a small
/// drain would send a subset's whole share to the only region that has it.
#[must_use]
pub fn fills_subset(instance: &Instance, local_percent: Option<u64>) -> bool {
    local_percent.is_none_or(|local| {
        standby_rank(instance).is_none() && (instance.region().is_none() || local <= 50)
    })
}

/// The part of `all` that stays in this region; `None` if no instance is up.
pub fn local_share<'a>(instances: impl Iterator<Item = &'a Instance>, all: u64) -> Option<u64> {
    let (mut local, mut total) = (0, 0);
    for instance in instances.filter(|one| one.status == InstanceStatus::Up) {
        total += u64::from(instance.weight);
        local += u64::from(instance.region().map_or(instance.weight, |_| 0));
    }
    (total > 0).then(|| (all * local).div_ceil(total))
}
