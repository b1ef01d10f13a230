//! The edge nodes whose connections to this member have ended lately, so that a census can name those that it misses.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_proto::v1::{EdgeContact, EdgeNode};

use super::Member;

/// An edge node that was killed looks like one that is cut off, so each is forgotten after this time.
const RETENTION: Duration = Duration::from_secs(3_600);
const MAX_REMEMBERED: usize = 1_000;
const MAX_LISTED: usize = 100;

/// The oldest first.
#[derive(Default)]
pub struct FormerEdges(Mutex<VecDeque<(Instant, EdgeContact)>>);

impl Member {
    pub fn former_edges(&self) -> &FormerEdges {
        &self.0.former_edges
    }
}

impl FormerEdges {
    /// Notes the end of a connection. `is_lost`: the edge node has not said that it stops.
    pub fn add(&self, edge: &EdgeNode, is_lost: bool) {
        let mut all = self.0.lock();
        all.retain(|(_, one)| one.id != edge.id);
        if all.len() >= MAX_REMEMBERED {
            all.pop_front();
        }
        let contact = EdgeContact {
            id: edge.id,
            name: edge.name.clone(),
            ago_ms: 0,
            is_lost,
        };
        all.push_back((Instant::now(), contact));
    }

    pub(super) fn list(&self) -> Vec<EdgeContact> {
        let mut all = self.0.lock();
        all.retain(|(at, _)| at.elapsed() < RETENTION);
        let contacts = all.iter().map(|(at, one)| EdgeContact {
            ago_ms: at.elapsed().as_millis() as u64,
            ..one.clone()
        });
        contacts.collect()
    }
}

/// Of all members' contacts, keeps the edge nodes whose latest connection was lost.
pub(super) fn keep_lost(contacts: &mut Vec<EdgeContact>) {
    contacts.sort_unstable_by_key(|one| (one.id, one.ago_ms, one.is_lost));
    contacts.dedup_by_key(|one| one.id);
    contacts.retain(|one| one.is_lost);
    contacts.sort_unstable_by_key(|one| one.ago_ms);
    contacts.truncate(MAX_LISTED);
}
