//! The edge nodes whose connections to this member have ended lately, so that a census can name those that it misses.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_proto::v1::{EdgeContact, EdgeNode};

use quorate_share::displaced;

use super::Member;

/// An edge node that was killed looks like one that is cut off, so each is forgotten after this time.
const RETENTION: Duration = Duration::from_secs(3_600);
const MAX_REMEMBERED: usize = 1_000;
const MAX_LISTED: usize = 100;

/// The recently disconnected edge nodes, oldest first.
#[derive(Default)]
pub struct FormerEdges(Mutex<VecDeque<Former>>);

struct Former {
    ended: Instant,
    /// The edge node's join token or user. The list's capacity is shared among these.
    credential: Arc<str>,
    contact: EdgeContact,
}

impl Member {
    pub fn former_edges(&self) -> &FormerEdges {
        &self.0.former_edges
    }
}

impl FormerEdges {
    /// Notes the end of a connection. `is_lost`: the edge node has not said that it stops.
    pub fn add(&self, edge: &EdgeNode, credential: &Arc<str>, is_lost: bool) {
        let mut all = self.0.lock();
        all.retain(|one| one.contact.id != edge.id);
        all.push_back(Former {
            ended: Instant::now(),
            credential: Arc::clone(credential),
            contact: EdgeContact {
                id: edge.id,
                name: edge.name.clone(),
                ago_ms: 0,
                is_lost,
            },
        });
        if all.len() > MAX_REMEMBERED {
            let mut held = BTreeMap::<&str, usize>::new();
            for one in &*all {
                *held.entry(&one.credential).or_default() += 1;
            }
            let largest = displaced(held, MAX_REMEMBERED, |_| false);
            if let Some(oldest) = all.iter().position(|one| Some(&*one.credential) == largest) {
                all.remove(oldest);
            }
        }
    }

    pub(super) fn list(&self) -> Vec<EdgeContact> {
        let mut all = self.0.lock();
        all.retain(|one| one.ended.elapsed() < RETENTION);
        let contacts = all.iter().map(|one| EdgeContact {
            ago_ms: one.ended.elapsed().as_millis() as u64,
            ..one.contact.clone()
        });
        contacts.collect()
    }
}

/// Reduces all members' contacts to the edge nodes whose latest connection was lost.
pub(super) fn keep_lost(contacts: &mut Vec<EdgeContact>) {
    contacts.sort_unstable_by_key(|one| (one.id, one.ago_ms, one.is_lost));
    contacts.dedup_by_key(|one| one.id);
    contacts.retain(|one| one.is_lost);
    contacts.sort_unstable_by_key(|one| one.ago_ms);
    contacts.truncate(MAX_LISTED);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_credential_does_not_displace_the_edge_nodes_of_another() {
        let former = FormerEdges::default();
        for id in 0..=MAX_REMEMBERED as u64 + 1 {
            let edge = EdgeNode {
                id,
                ..EdgeNode::default()
            };
            former.add(&edge, &if id == 0 { "quiet" } else { "flood" }.into(), true);
        }
        let ids = Vec::from_iter(former.list().iter().map(|one| one.id));
        assert_eq!((ids.len(), &ids[..2]), (MAX_REMEMBERED, &[0, 3][..]));
    }
}
