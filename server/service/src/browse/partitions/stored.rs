//! Reads a partition group from the store, within bounds: a user can store anything in a group's keys.

use quorate_partition::{Group, PartitionState, Status, WorkerState, keys};
use quorate_proto::etcdserverpb::RangeRequest;
use quorate_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use quorate_proto::mvccpb::KeyValue;
use quorate_server_diagnosis::partition_problems;
use quorate_store::{EtcdError, Store};

use super::PartitionGroup;
use crate::browse::search::{Recipe, under};

/// Maximum cost and size of the keys that are read of one group. The largest set needs less than half of either.
const MAX_COST: usize = 200_000;
const MAX_BYTES: usize = 32 << 20;
/// Keys that are longer after the group's prefix are ignored, since a worker's ID is copied for each of its partitions.
const MAX_RELATIVE_KEY_BYTES: usize = 512;
/// Reading this many bytes costs about as much as reading one more key.
const BYTES_PER_KEY: usize = 256;

pub(in crate::browse) struct StoredGroup {
    pub(in crate::browse) summary: PartitionGroup,
    pub(in crate::browse) status: Status,
    /// The work of reading it: about 3 for each owned partition.
    pub(in crate::browse) cost: usize,
}

/// Differs after any change of a group's keys: a put raises the revision, and a delete alone lowers the count.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::browse) struct Version {
    keys: i64,
    newest_revision: i64,
}

/// All keys but the checkpoints.
fn state_keys(prefix: &str) -> RangeRequest {
    RangeRequest {
        key: format!("{prefix}{}", keys::OWNERS).into(),
        ..under(prefix.to_owned())
    }
}

/// Takes the version from the store's index, which reads only one key.
pub(in crate::browse) fn version(store: &Store, name: &str) -> Result<Version, EtcdError> {
    let mut range = state_keys(&Recipe::Partitions.state_prefix(name));
    (range.keys_only, range.limit) = (true, 1);
    range.set_sort_target(SortTarget::Mod);
    range.set_sort_order(SortOrder::Descend);
    let found = store.range(&range)?;
    Ok(Version {
        keys: found.count,
        newest_revision: found.kvs.first().map_or(0, |kv| kv.mod_revision),
    })
}

pub(in crate::browse) fn read(store: &Store, name: &str) -> Result<StoredGroup, EtcdError> {
    let state_prefix = Recipe::Partitions.state_prefix(name);
    let mut range = state_keys(&state_prefix);
    range.limit = MAX_COST as i64;
    let found = store.range_chunk(&range, MAX_BYTES)?;
    let mut cost = 0;
    let affordable = found.kvs.iter().take_while(|kv| {
        cost += cost_of(kv);
        cost <= MAX_COST
    });
    let entries = affordable.filter_map(|kv| {
        let key = &kv.key[state_prefix.len()..];
        (key.len() <= MAX_RELATIVE_KEY_BYTES).then_some((key, &kv.value[..], kv.create_revision))
    });
    let status = Group::read(entries).status();
    let (workers, partitions) = (status.workers.iter(), status.partitions.iter());
    let present = workers.filter(|worker| worker.state != WorkerState::Away);
    let paused = partitions.filter(|partition| partition.state == PartitionState::Paused);
    let truncated = found.more || cost > MAX_COST;
    Ok(StoredGroup {
        summary: PartitionGroup {
            name: name.to_owned(),
            state_prefix,
            count: status.count,
            partitions: status.partitions.len(),
            workers: present.count(),
            unowned: status.unowned(),
            slow_handovers: status.slow_handovers(),
            paused: paused.count(),
            truncated,
            problems: if truncated {
                Vec::new()
            } else {
                partition_problems(&status)
            },
        },
        cost: cost.min(MAX_COST) + status.partitions.len(),
        status,
    })
}

/// Line breaks and quotes count, because each name in a plan or a JSON list is decoded into a string of its own.
fn cost_of(kv: &KeyValue) -> usize {
    let names = kv.value.iter().filter(|byte| matches!(byte, b'\n' | b'"'));
    (kv.key.len() + kv.value.len()).div_ceil(BYTES_PER_KEY) + names.count()
}
