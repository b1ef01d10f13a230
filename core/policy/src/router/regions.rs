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

/// The priority of an instance whose zone has the priority `of_zone`. Zone names repeat, so it counts only here.
#[must_use]
pub fn priority(instance: &Instance, of_zone: usize) -> usize {
    match standby_rank(instance) {
        Some(rank) => REMOTE + 1 + usize::from(rank),
        None if instance.region().is_some() => REMOTE,
        None => of_zone,
    }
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
