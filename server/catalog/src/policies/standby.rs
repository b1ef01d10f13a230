//! The records of deletions that a standby has beyond its source's.
//!
//! A demoted primary may have given clients a policy that its new source never received. Clients keep a policy until
//! they get a later record of it, so removing the document is not enough.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

use prost::Message;
use quorate_proto::v1::PolicyRevision;

use super::store::{CLOCK, CURRENT, DELETED, MAX_DELETED};

const ACTION: &str = "delete, since the mirror's source does not have it";
/// Number of its own deletion records that a standby may keep even if the source's records fill the limit.
const MIN_KEPT: usize = 1_000;

/// A catalog's contents by name.
type Documents = BTreeMap<String, Vec<u8>>;

/// The records that `standby` must have for the policies of which `source` knows nothing: a new one for each document,
/// and the newest of those that it already has.
pub fn own_deletions(source: &Documents, standby: &Documents) -> Documents {
    let is_unknown = |id: &str| {
        let mut names = [CURRENT, DELETED].into_iter();
        !names.any(|directory| source.contains_key(&format!("{directory}{id}")))
    };
    let unknown = |directory: &'static str| {
        let all = under(standby, directory).filter(|(id, _)| is_unknown(id));
        all.filter_map(|(id, content)| Some((id, PolicyRevision::decode(content).ok()?)))
    };
    let deletion = |old: PolicyRevision| PolicyRevision {
        service: old.service,
        // The standby takes over its source's counter.
        revision: clock(source).revision,
        // Later than all that its clients have, and no more: the source's next change must win.
        changed_at_ms: (clock(standby).changed_at_ms.max(old.changed_at_ms)).saturating_add(1),
        deleted: true,
        action: ACTION.to_owned(),
        ..PolicyRevision::default()
    };
    let new = unknown(CURRENT).map(|(id, old)| (id, deletion(old)));
    let mut records = Vec::from_iter(new.chain(unknown(DELETED)));
    records.sort_by_key(|(id, record)| (Reverse(record.changed_at_ms), *id));
    let room = MAX_DELETED.saturating_sub(under(source, DELETED).count());
    let kept = records.into_iter().take(room.max(MIN_KEPT));
    kept.map(|(id, record)| (format!("{DELETED}{id}"), record.encode_to_vec()))
        .collect()
}

/// The documents in a directory, by the rest of their names.
fn under<'a>(
    all: &'a Documents,
    directory: &'static str,
) -> impl Iterator<Item = (&'a str, &'a [u8])> {
    let from = all.range::<str, _>((Included(directory), Unbounded));
    from.map_while(move |(name, content)| Some((name.strip_prefix(directory)?, &content[..])))
}

fn clock(all: &Documents) -> PolicyRevision {
    let content = all.get(CLOCK).map_or(&[][..], Vec::as_slice);
    PolicyRevision::decode(content).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(directory: &str, times: std::ops::Range<u64>) -> Documents {
        let record = |changed_at_ms| PolicyRevision {
            changed_at_ms,
            ..PolicyRevision::default()
        };
        let named = |time| (format!("{directory}n {time}"), record(time).encode_to_vec());
        times.map(named).collect()
    }

    #[test]
    fn the_newest_records_stay_within_a_bound_and_yield_to_the_sources() {
        let (mut standby, mut source) = (records(DELETED, 0..2_000), records(CURRENT, 0..1));
        standby.extend(records(CURRENT, 2_000..2_001));
        let kept = own_deletions(&source, &standby);
        assert_eq!(kept.len(), 2_000);
        assert!(!kept.contains_key("policy-deleted/n 0"));
        assert_eq!(own_deletions(&source, &kept), kept);

        source.extend(records(DELETED, 10_000..20_000));
        let kept = own_deletions(&source, &kept);
        assert_eq!(kept.len(), MIN_KEPT);
        assert!(
            kept.contains_key("policy-deleted/n 2000")
                && !kept.contains_key("policy-deleted/n 1000")
        );
    }
}
