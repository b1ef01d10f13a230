//! etcd's descriptions of a member and its cluster, in JSON.

use axum::Json;
use axum::extract::State;
use axum::response::IntoResponse;
use quorate_server_base::version::ETCD_VERSION;
use quorate_server_node::member::Member;
use serde_json::{Value, json};

pub(super) async fn version(State(member): State<Member>) -> Json<Value> {
    Json(json!({
        "etcdserver": ETCD_VERSION,
        "etcdcluster": member.etcd_cluster_version(),
        "storage": member.etcd_cluster_version(),
        "quorate": env!("CARGO_PKG_VERSION"),
    }))
}

/// The members, without the fields that are empty.
pub(super) async fn members(State(member): State<Member>) -> impl IntoResponse {
    let members = member.node().status().members.into_iter().map(|one| {
        let mut fields = json!({ "id": one.id, "peerURLs": one.member.peer_urls });
        if one.is_learner {
            fields["isLearner"] = true.into();
        }
        if !one.member.name.is_empty() {
            fields["name"] = one.member.name.into();
        }
        if !one.member.client_urls.is_empty() {
            fields["clientURLs"] = one.member.client_urls.into();
        }
        fields
    });
    let cluster_id = format!("{:x}", member.options().cluster_id);
    (
        [("x-etcd-cluster-id", cluster_id)],
        Json(Value::from_iter(members)),
    )
}

/// Go's `expvar` page, without the Go runtime's `memstats`.
pub(super) async fn variables(State(member): State<Member>) -> Json<Value> {
    let (status, id) = (member.status(), member.options().member_id);
    // No arguments: they can hold secrets, and this page needs no login.
    let program = std::env::args_os().next().unwrap_or_default();
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    Json(json!({
        "cmdline": [program.to_string_lossy()],
        "file_descriptor_limit": limit.unwrap_or(u64::MAX),
        "raft.status": {
            "id": format!("{id:x}"),
            "term": status.raft_term,
            "commit": status.raft_index,
            "applied": status.raft_applied_index,
            "lead": format!("{:x}", status.leader),
            "raftState": if status.leader == id { "StateLeader" } else { "StateFollower" },
        },
    }))
}
