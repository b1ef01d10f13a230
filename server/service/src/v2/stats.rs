//! The members and the statistics that the v2 API reports.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_proto::etcdserverpb as pb;
use quorate_raft::Suffrage;
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::ServiceError;
use quorate_server_node::member::Member;
use quorate_server_node::peers::{PeerLinks, RequestKind};
use quorate_v2::V2Action;

use super::V2Service;
use crate::Caller;

/// How etcd's counters begin, with the write that each counts.
const COUNTED: [(&str, Option<V2Action>); 7] = [
    ("gets", None),
    ("sets", Some(V2Action::Set)),
    ("delete", Some(V2Action::Delete)),
    ("update", Some(V2Action::Update)),
    ("create", Some(V2Action::Create)),
    ("compareAndSwap", Some(V2Action::CompareAndSwap)),
    ("compareAndDelete", Some(V2Action::CompareAndDelete)),
];
/// A change of leader that falls between two waits is noticed after this long.
const LEADER_POLL: Duration = Duration::from_secs(5);

/// The cluster as this member sees it.
pub struct V2Cluster {
    pub own_id: u64,
    pub own_name: String,
    pub leader: Option<u64>,
    /// Without proxies, which etcd does not count as members. Clients send writes to any member that is listed.
    pub members: Vec<pb::Member>,
    /// Unix ms.
    pub started_ms: u64,
    pub leader_since_ms: u64,
    pub leader_uptime: Duration,
    pub links: Vec<V2Link>,
}

/// This member's appends to another one.
pub struct V2Link {
    pub to: u64,
    pub appends: u64,
    pub total_time: Duration,
    pub disconnects: u64,
}

pub(super) struct Stats {
    /// Failures and successes, in the order of [`COUNTED`].
    requests: [[AtomicU64; 2]; COUNTED.len()],
    started_ms: u64,
    /// The last known leader, and since when.
    leader: Mutex<(Option<u64>, u64)>,
    links: Arc<PeerLinks>,
}

impl Stats {
    pub(super) fn new(links: Arc<PeerLinks>) -> Self {
        Self {
            requests: Default::default(),
            started_ms: now_ms(),
            leader: Mutex::new((None, now_ms())),
            links,
        }
    }

    /// Counts a write by its action, or a read if there is none.
    pub(super) fn count(&self, action: Option<V2Action>, succeeded: bool) {
        if let Some(at) = COUNTED.iter().position(|(_, counted)| *counted == action) {
            self.requests[at][usize::from(succeeded)].fetch_add(1, Relaxed);
        }
    }

    /// Runs until this future is dropped.
    pub(super) async fn track_leader(&self, member: &Member) {
        loop {
            self.leader_since(member.node().status().leader);
            member.node().leadership_changes(LEADER_POLL).await;
        }
    }

    fn leader_since(&self, leader: Option<u64>) -> u64 {
        let mut known = self.leader.lock();
        if known.0 != leader {
            *known = (leader, now_ms());
        }
        known.1
    }
}

impl V2Service {
    pub async fn cluster(&self, caller: &Caller) -> Result<V2Cluster, ServiceError> {
        let (member, _) = self.service.admit_user(caller).await?;
        let status = member.node().status();
        let members = status.members.into_iter();
        let members = members.filter(|known| known.member.suffrage != Suffrage::Never);
        let members = Vec::from_iter(members.map(|known| pb::Member {
            id: known.id,
            name: known.member.name,
            peer_ur_ls: known.member.peer_urls,
            client_ur_ls: known.member.client_urls,
            is_learner: known.is_learner,
        }));
        let others = members.iter().filter(|known| known.id != status.member_id);
        let links = others.filter_map(|other| {
            let link = self.stats.links.metrics(other.id)?;
            let appends = link.round_trips(RequestKind::Append);
            Some(V2Link {
                to: other.id,
                appends: appends.count(),
                total_time: appends.sum(),
                disconnects: link.disconnects(),
            })
        });
        let leader_since_ms = self.stats.leader_since(status.leader);
        Ok(V2Cluster {
            own_id: status.member_id,
            own_name: member.options().name.clone(),
            leader: status.leader,
            links: links.collect(),
            members,
            started_ms: self.stats.started_ms,
            leader_since_ms,
            leader_uptime: Duration::from_millis(now_ms().saturating_sub(leader_since_ms)),
        })
    }

    /// This member's counters since its start, by etcd's names.
    pub async fn counters(&self, caller: &Caller) -> Result<Vec<(String, u64)>, ServiceError> {
        self.service.admit_user(caller).await?;
        let mut counters = vec![
            ("expireCount".to_owned(), self.watchers.expired()),
            ("watchers".to_owned(), self.watchers.count()),
        ];
        for ((name, _), [failed, succeeded]) in COUNTED.iter().zip(&self.stats.requests) {
            counters.push((format!("{name}Success"), succeeded.load(Relaxed)));
            counters.push((format!("{name}Fail"), failed.load(Relaxed)));
        }
        Ok(counters)
    }
}
