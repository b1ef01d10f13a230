//! The changes that give a standby the traffic policies of its source.

use std::collections::BTreeMap;

use prost::Message;
use quorate_proto::v1::{MirrorRegistryRequest, PolicyRevision};
use quorate_server_catalog::policies::scope_of;

use super::cluster::Cluster;
use super::registry::REQUEST_BYTES;
use super::stop::Stop;

/// The revisions by `NAMESPACE/NAME`.
pub(super) fn by_name(all: Vec<PolicyRevision>) -> BTreeMap<String, PolicyRevision> {
    let named = |one: PolicyRevision| Some((scope_of(one.service.as_ref()).ok()?.to_string(), one));
    all.into_iter().filter_map(named).collect()
}

/// Whether a revision affects clients other than by its absence.
pub(super) fn is_live(one: &PolicyRevision) -> bool {
    !one.deleted || one.split.is_some()
}

/// The requests, in order, without the mirror's id. The documents are fetched only if one differs.
pub(super) async fn changes(
    source: &Cluster,
    standby: &Cluster,
) -> Result<Vec<MirrorRegistryRequest>, Stop> {
    let (wanted, present) = (
        by_name(source.policies(false).await?),
        by_name(standby.policies(false).await?),
    );
    let extra = present
        .iter()
        .filter(|(name, one)| is_live(one) && !wanted.contains_key(*name));
    let removals = extra.map(|(_, one)| MirrorRegistryRequest {
        remove_policies: one.service.clone().into_iter().collect(),
        ..Default::default()
    });
    let mut requests: Vec<_> = removals.collect();
    if wanted
        .iter()
        .all(|(name, one)| present.get(name) == Some(one))
    {
        return Ok(requests);
    }
    let is_new = |(name, one): &(String, PolicyRevision)| {
        let without_contents = PolicyRevision {
            text: String::new(),
            json: String::new(),
            ..one.clone()
        };
        present.get(name) != Some(&without_contents)
    };
    let all = by_name(source.policies(true).await?).into_iter();
    let mut new: Vec<_> = all.filter(is_new).map(|(_, one)| one).collect();
    // Clients take one policy for each time of change, so what has changed together must arrive together.
    new.sort_by_key(|one| one.changed_at_ms);
    let mut request = MirrorRegistryRequest::default();
    let mut bytes = 0;
    for together in new.chunk_by(|a, b| a.changed_at_ms == b.changed_at_ms) {
        let size: usize = together.iter().map(Message::encoded_len).sum();
        if bytes > 0 && bytes + size > REQUEST_BYTES {
            requests.push(std::mem::take(&mut request));
            bytes = 0;
        }
        request.put_policies.extend_from_slice(together);
        bytes += size;
    }
    requests.push(request);
    Ok(requests)
}
