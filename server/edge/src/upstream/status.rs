//! The state of the cluster as edge nodes get it. It is computed once for all of them.

use std::time::Duration;

use quorate_proto::v1::{ClusterIdentity, SessionNode, UpstreamMember, UpstreamStatus};
use quorate_server_base::authority::records;
use quorate_server_catalog::installation;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Inner, Upstream};

const INTERVAL: Duration = Duration::from_millis(250);

impl Upstream {
    pub(super) async fn publish_status(&self) {
        let mut had_edges = false;
        loop {
            tokio::time::sleep(INTERVAL).await;
            let has_edges = self.0.status.receiver_count() > 0;
            if std::mem::replace(&mut had_edges, has_edges) || has_edges {
                self.update_status();
                self.0.registry.set_edges(self.referrals());
            }
        }
    }

    pub(super) fn update_status(&self) {
        let Inner {
            member,
            registry,
            status,
            ..
        } = &*self.0;
        let (options, seen) = (member.options(), registry.members());
        let members = member.node().status().members.into_iter().map(|known| {
            let seen = seen
                .binary_search_by_key(&known.id, |one| one.id)
                .ok()
                .map(|at| &seen[at]);
            let node = seen
                .filter(|one| one.down_ms == 0)
                .and_then(|one| one.node.as_ref());
            UpstreamMember {
                id: known.id,
                client_urls: known.member.client_urls,
                state: node.map_or(0, |node| xxh3_64_with_seed(&node.whole, 1)),
            }
        });
        let identity = self.identity();
        let now = UpstreamStatus {
            installation_id: identity.installation_id,
            epoch: identity.epoch,
            standbys: installation::standbys(&member.catalog()),
            cluster_id: options.cluster_id,
            member_id: options.member_id,
            cluster_version: options.cluster_version.get(),
            has_leader: member.has_leader(),
            members: members.collect(),
            traffic_interval_ms: member.traffic().interval().as_millis() as u32,
            has_current_protocol_rules: true,
            has_exact_protocol_rules: true,
            consul_datacenter: member
                .consul_datacenter()
                .get()
                .cloned()
                .unwrap_or_default(),
            max_request_bytes: options.max_request_bytes as u64,
            max_response_bytes: options.max_answer_bytes as u64,
            authority_revision: records::authority(&member.catalog())
                .map_or(0, |cas| cas.revision()),
            ..UpstreamStatus::default()
        };
        if *status.borrow() != now {
            status.send_replace(now);
        }
    }

    pub(super) fn identity(&self) -> ClusterIdentity {
        installation::identity(&self.0.member.catalog(), self.0.member.options().cluster_id)
    }

    fn referrals(&self) -> Vec<SessionNode> {
        let all = self.connections();
        let open = all.iter().filter(|one| one.node.takes_referrals);
        let nodes = open.map(|one| SessionNode {
            addresses: one.node.addresses.clone(),
            sessions: one.load.lock().sessions,
        });
        nodes.collect()
    }
}
