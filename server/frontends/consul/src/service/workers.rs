//! One entry for the processes that share an address, because Consul's clients balance over the entries that they get.

use std::collections::{BTreeMap, HashSet};

use quorate_mapping::nacos::host;
use quorate_proto::{convert, v1};
use quorate_types::Instance;
use quorate_types::worker::WorkerId;

use crate::record::RECORD;

/// Merges Nacos's connections and the SDKs' workers at each address and zone. The entry has an ID that outlasts its
/// workers. A Consul registration always stays as it is. The input and the result are sorted by ID.
pub(super) fn merged(instances: Vec<v1::Instance>) -> Vec<v1::Instance> {
    let is_worker = |one: &v1::Instance| WorkerId::of(&one.id, &one.address, &one.zone).is_some();
    let may_merge = |one: &v1::Instance| !one.metadata.contains_key(RECORD);
    let workers = instances
        .iter()
        .filter(|&one| is_worker(one) && may_merge(one));
    let shared: HashSet<String> = workers.map(|one| one.address.clone()).collect();
    if shared.is_empty() {
        return instances;
    }
    let mut all: Vec<v1::Instance> = Vec::new();
    let mut groups: BTreeMap<(String, String), Vec<Instance>> = BTreeMap::new();
    for one in instances {
        if shared.contains(&one.address)
            && may_merge(&one)
            && let Ok(worker) = convert::instance(Some(one.clone()))
        {
            groups
                .entry(host::endpoint(&worker))
                .or_default()
                .push(worker);
        } else {
            all.push(one);
        }
    }
    for ((id, zone), mut group) in groups {
        if group.iter().any(|one| one.id != id) {
            group = host::endpoints(group);
            for one in &mut group {
                // The ID of a copy from another region ends with its origin.
                one.id = id.replacen(&one.address, &host::id(&one.address, &zone), 1);
            }
        }
        all.extend(group.iter().map(v1::Instance::from));
    }
    all.sort_by(|a, b| a.id.cmp(&b.id));
    all
}
