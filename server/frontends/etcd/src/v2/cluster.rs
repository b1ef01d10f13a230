//! The handlers of `/v2/members`, `/v2/machines` and `/v2/stats`.

use axum::Extension;
use axum::extract::{Path, Request, State};
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use quorate_proto::etcdserverpb::{MemberAddRequest, MemberRemoveRequest, MemberUpdateRequest};
use quorate_server_service::{Caller, Service, V2Cluster, V2Service};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::error::ClusterError;
use super::{json, read_body};

const MAX_BODY_BYTES: usize = 64 << 10;

type Handled = Result<Response, ClusterError>;

#[derive(Deserialize)]
struct PeerUrls {
    #[serde(rename = "peerURLs", default)]
    urls: Vec<String>,
}

pub(super) async fn list(State(v2): State<V2Service>, caller: Extension<Caller>) -> Handled {
    let members = Vec::from_iter(described(&v2.cluster(&caller).await?).map(|(_, one)| one));
    Ok(found(&json!({"members": members})))
}

pub(super) async fn leader(State(v2): State<V2Service>, caller: Extension<Caller>) -> Handled {
    let cluster = v2.cluster(&caller).await?;
    let leader = described(&cluster).find(|(id, _)| Some(*id) == cluster.leader);
    let none = || ClusterError(StatusCode::SERVICE_UNAVAILABLE, "During election".into());
    Ok(found(&leader.ok_or_else(none)?.1))
}

pub(super) async fn machines(State(v2): State<V2Service>, caller: Extension<Caller>) -> Handled {
    let members = v2.cluster(&caller).await?.members.into_iter();
    let mut urls = Vec::from_iter(members.flat_map(|one| one.client_ur_ls));
    urls.sort();
    Ok(urls.join(", ").into_response())
}

pub(super) async fn add(
    State(v2): State<V2Service>,
    caller: Extension<Caller>,
    request: Request,
) -> Handled {
    let request = MemberAddRequest {
        peer_ur_ls: peer_urls(request).await?,
        is_learner: false,
    };
    let added = v2.shared().member_add(&caller, request).await?;
    let added = Service::added(added);
    let document = describe(added.id, &added.name, &added.peer_ur_ls, &[]);
    Ok(json::respond(StatusCode::CREATED, json::line(&document)))
}

pub(super) async fn update(
    State(v2): State<V2Service>,
    caller: Extension<Caller>,
    Path(id): Path<String>,
    request: Request,
) -> Handled {
    let request = MemberUpdateRequest {
        id: parse_id(&id)?,
        peer_ur_ls: peer_urls(request).await?,
    };
    v2.shared().member_update(&caller, request).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

pub(super) async fn remove(
    State(v2): State<V2Service>,
    caller: Extension<Caller>,
    Path(id): Path<String>,
) -> Handled {
    let request = MemberRemoveRequest { id: parse_id(&id)? };
    v2.shared().member_remove(&caller, request).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

pub(super) async fn own_stats(State(v2): State<V2Service>, caller: Extension<Caller>) -> Handled {
    let cluster = v2.cluster(&caller).await?;
    let leads = cluster.leader == Some(cluster.own_id);
    Ok(found(&json!({
        "name": cluster.own_name,
        "id": hex(cluster.own_id),
        "state": if leads { "StateLeader" } else { "StateFollower" },
        "startTime": json::time(cluster.started_ms),
        "leaderInfo": {
            "leader": cluster.leader.map(hex).unwrap_or_default(),
            "uptime": format!("{}s", cluster.leader_uptime.as_secs_f64()),
            "startTime": json::time(cluster.leader_since_ms),
        },
        "sendAppendRequestCnt": cluster.links.iter().map(|link| link.appends).sum::<u64>(),
    })))
}

pub(super) async fn leader_stats(
    State(v2): State<V2Service>,
    caller: Extension<Caller>,
) -> Handled {
    let cluster = v2.cluster(&caller).await?;
    if cluster.leader != Some(cluster.own_id) {
        let message = "not current leader".to_owned();
        return Err(ClusterError(StatusCode::FORBIDDEN, message));
    }
    let followers = Map::from_iter(cluster.links.iter().map(|link| {
        let average_ms = link.total_time.as_secs_f64() * 1e3 / link.appends.max(1) as f64;
        let counts = json!({"fail": link.disconnects, "success": link.appends});
        let follower = json!({"latency": {"average": average_ms}, "counts": counts});
        (hex(link.to), follower)
    }));
    Ok(found(
        &json!({"leader": hex(cluster.own_id), "followers": followers}),
    ))
}

pub(super) async fn store_stats(State(v2): State<V2Service>, caller: Extension<Caller>) -> Handled {
    Ok(found(&Value::from_iter(v2.counters(&caller).await?)))
}

fn found(document: &Value) -> Response {
    json::respond(StatusCode::OK, json::line(document))
}

fn described(cluster: &V2Cluster) -> impl Iterator<Item = (u64, Value)> {
    cluster.members.iter().map(|one| {
        let document = describe(one.id, &one.name, &one.peer_ur_ls, &one.client_ur_ls);
        (one.id, document)
    })
}

fn describe(id: u64, name: &str, peer_urls: &[String], client_urls: &[String]) -> Value {
    json!({"id": hex(id), "name": name, "peerURLs": peer_urls, "clientURLs": client_urls})
}

fn hex(id: u64) -> String {
    format!("{id:x}")
}

fn parse_id(text: &str) -> Result<u64, ClusterError> {
    u64::from_str_radix(text, 16)
        .map_err(|_| ClusterError(StatusCode::NOT_FOUND, format!("No such member: {text}")))
}

async fn peer_urls(request: Request) -> Result<Vec<String>, ClusterError> {
    let (parts, body) = request.into_parts();
    let kind = parts.headers.get(CONTENT_TYPE);
    let kind = kind.and_then(|kind| kind.to_str().ok()?.split(';').next());
    let kind = kind.unwrap_or_default().trim();
    if !kind.eq_ignore_ascii_case("application/json") {
        let message = format!("Bad Content-Type {kind}, accept application/json");
        return Err(ClusterError(StatusCode::UNSUPPORTED_MEDIA_TYPE, message));
    }
    let given = serde_json::from_slice::<PeerUrls>(&read_body(body, MAX_BODY_BYTES).await?);
    given.map(|given| given.urls).map_err(|error| {
        let message = format!("expected {{\"peerURLs\": [\"http://HOST:PORT\"]}}: {error}");
        ClusterError(StatusCode::BAD_REQUEST, message)
    })
}
