//! What replicas are told, in any order and any number of times.

use proptest::prelude::*;
use quorate_proto::v1;
use quorate_proto::v1::registry_request::Body;
use quorate_types::Instance;

use super::clients::*;
use crate::record::Draft;

/// What a node says that has registered an instance, or removed it, at a revision.
fn message(revision: u64, member_id: u64, id: u8, removed: bool) -> v1::RegistryRequest {
    let id = format!("h:{id}");
    let mut service = v1::RegistryServiceFacts {
        service: key("web"),
        ..Default::default()
    };
    if removed {
        let reason = v1::RemovalReason::Deregistered.into();
        let removal = Some(v1::Removal {
            id,
            reason,
            revision,
            removed_at_ms: EPOCH,
        });
        service.removals.push(v1::RegistryRemoval {
            removal,
            claim: revision,
            member_id,
            ..Default::default()
        });
    } else {
        let record = Draft::new(Instance::new(id)).into_record(revision);
        service.instances.push(v1::RegistryInstance {
            claim: revision,
            ..record.to_peer()
        });
    }
    let runs = vec![v1::RegistryRun {
        member_id,
        epoch: 1,
        silent_ms: 0,
    }];
    v1::RegistryRequest {
        epoch: 1,
        clock: revision,
        body: Some(Body::Changes(v1::RegistryFacts {
            runs,
            services: vec![service],
            users: Vec::new(),
        })),
        ..Default::default()
    }
}

proptest! {
    #[test]
    fn any_interleaving_ends_with_the_last_word_on_each_instance(
        history in prop::collection::vec((1..4u64, 0..4u8, any::<bool>()), 1..20),
        seed: u64,
    ) {
        let mut last = std::collections::BTreeMap::new();
        let mut messages = Vec::new();
        let mut random = fastrand::Rng::with_seed(seed);
        for (revision, (member, id, removed)) in (1..).zip(history) {
            last.insert(id, (!removed).then_some(revision));
            messages.extend(vec![(member, message(revision, member, id, removed)); random.usize(1..3)]);
        }
        random.shuffle(&mut messages);
        let world = World::new();
        for (member, message) in messages {
            drop(world.registry.answer(member, message));
        }
        let mut found = world.discover("web").instances;
        found.sort_by_key(|instance| instance.id.clone());
        prop_assert!(found.iter().map(|instance| instance.revision).eq(last.into_values().flatten()));
    }

    #[test]
    fn any_bytes_read_as_a_record(packed: Vec<u8>) {
        let wire = v1::RegistryInstance { packed, ..Default::default() };
        crate::record::Record::from_peer(wire).unwrap().to_wire();
    }
}
