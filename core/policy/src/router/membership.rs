//! The subsets and the lane of an instance. Clients and the server's `subset=K` selector must agree on them.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::{Policy, Subset};

/// The fields of an instance that a policy reads. `label` looks up a metadata key.
pub(super) struct Traits<'a, L> {
    pub(super) zone: &'a [u8],
    pub(super) version: &'a [u8],
    pub(super) label: L,
}

impl<'a, L: Fn(&str) -> Option<&'a [u8]>> Traits<'_, L> {
    pub(super) fn is_in(&self, subset: &Subset) -> bool {
        let has_label = |key: &str, value: &str| (self.label)(key) == Some(value.as_bytes());
        subset.selector.admits(self.zone, self.version, has_label)
    }

    /// An empty value is no lane, so that a deployment template can always set the label.
    pub(super) fn lane(&self, policy: &Policy) -> Option<&'a [u8]> {
        (self.label)(&policy.lanes.as_ref()?.label).filter(|lane| !lane.is_empty())
    }
}

/// A number that is equal for instances that the policy treats alike: same subsets, same lane and, if it has `zones`,
/// same zone. The `subset=K` selector keeps K instances of each stratum, or callers would lose canaries and lanes.
pub fn stratum<'a>(
    policy: &Policy,
    zone: &[u8],
    version: &[u8],
    label: impl Fn(&str) -> Option<&'a [u8]>,
) -> u64 {
    let traits = Traits {
        zone,
        version,
        label,
    };
    let subsets = policy.subsets.iter().filter(|subset| traits.is_in(subset));
    let subsets = subsets.fold(0, |seed, subset| {
        xxh3_64_with_seed(subset.name.as_bytes(), seed)
    });
    let zone = policy.zones.as_ref().map(|_| zone);
    // Within a lane there is no split, so its subsets do not matter.
    let class = (traits.lane(policy)).map_or(subsets, |lane| xxh3_64_with_seed(lane, 1));
    zone.map_or(class, |zone| xxh3_64_with_seed(zone, class))
}
