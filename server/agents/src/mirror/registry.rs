//! The changes that give a standby the overrides and persistent instances of its source.

use std::collections::BTreeMap;

use prost::Message;
use quorate_proto::v1::{DecisionsResponse, MirrorRegistryRequest, PersistentInstance};

/// A request is closed when it has reached this size.
pub(super) const REQUEST_BYTES: usize = 256 << 10;

/// The persistent instances by `NAMESPACE/SERVICE/ID`.
pub(super) fn instances(registry: &DecisionsResponse) -> BTreeMap<String, &PersistentInstance> {
    let name = |one: &PersistentInstance| {
        let service = one.service.clone().unwrap_or_default();
        let id = one.instance.as_ref().map_or("", |instance| &instance.id);
        format!("{}/{}/{id}", service.namespace, service.name)
    };
    registry
        .instances
        .iter()
        .map(|one| (name(one), one))
        .collect()
}

/// The requests, in order, without the mirror's id; none if both sides are equal.
pub(super) fn changes(
    source: &DecisionsResponse,
    standby: &DecisionsResponse,
) -> Vec<MirrorRegistryRequest> {
    let mut requests = Requests::default();
    // The order of overrides matters, and new ones come last. So the longest start of the source's list stays.
    let mut wanted = source.overrides.iter().peekable();
    for old in &standby.overrides {
        if wanted.next_if_eq(&old).is_none() {
            requests
                .with_room_for(old)
                .remove_overrides
                .push(old.clone());
        }
    }
    for new in wanted {
        requests.with_room_for(new).add_overrides.push(new.clone());
    }
    let (wanted, present) = (instances(source), instances(standby));
    for (_, &old) in present
        .iter()
        .filter(|(name, _)| !wanted.contains_key(*name))
    {
        requests
            .with_room_for(old)
            .remove_instances
            .push(old.clone());
    }
    for (_, &new) in wanted
        .iter()
        .filter(|(name, new)| present.get(*name) != Some(*new))
    {
        requests.with_room_for(new).put_instances.push(new.clone());
    }
    requests.all
}

#[derive(Default)]
struct Requests {
    all: Vec<MirrorRegistryRequest>,
    /// The size of the last one.
    bytes: usize,
}

impl Requests {
    fn with_room_for(&mut self, change: &impl Message) -> &mut MirrorRegistryRequest {
        if self.all.is_empty() || self.bytes >= REQUEST_BYTES {
            self.all.push(MirrorRegistryRequest::default());
            self.bytes = 0;
        }
        self.bytes += change.encoded_len();
        let last = self.all.len() - 1;
        &mut self.all[last]
    }
}
