//! Tells [`Peers`] who there is, as the newest membership in the log has it.

use std::collections::BTreeMap;
use std::sync::Arc;

use openraft::async_runtime::watch::WatchReceiver as _;

use crate::peers::Peers;
use crate::types::{Member, Raft};

/// Follows the membership until consensus stops.
pub(crate) async fn follow(raft: Raft, member_id: u64, peers: Arc<dyn Peers>) {
    let mut metrics = raft.server_metrics();
    let mut known: BTreeMap<u64, Member> = BTreeMap::new();
    loop {
        let members: BTreeMap<u64, Member> = {
            let metrics = metrics.borrow_and_update();
            let members = metrics.membership_config.membership().nodes();
            let others = members.filter(|(id, _)| **id != member_id);
            others.map(|(id, member)| (*id, member.clone())).collect()
        };
        for id in known.keys().filter(|id| !members.contains_key(id)) {
            peers.part(*id);
        }
        for (id, member) in &members {
            if known.get(id) != Some(member) {
                peers.meet(*id, member);
            }
        }
        known = members;
        if metrics.changed().await.is_err() {
            return;
        }
    }
}
