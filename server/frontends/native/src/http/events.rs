//! What changes in a service, pushed: as server-sent events, or over a WebSocket to who asks for one. Both carry the
//! same documents, and never a backlog: a slow reader gets fewer and newer ones.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use axum::response::IntoResponse;
use axum::response::sse::{Event as SentEvent, KeepAlive, Sse};
use futures::{Stream, stream};
use http::request::Parts;
use quorate_proto::v1;
use quorate_server_api::budget::{Paced, StreamKind};
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Names};
use quorate_server_api::http::routing::Routes;
use quorate_server_api::http::wants_websocket;
use quorate_server_api::websocket::Handshake;
use quorate_server_service::ServiceWatch;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::routes;

use super::call::{Call, RawReply};
use super::json::Event;
use super::services::key;
use super::{Api, index, websocket};

/// How often an idle stream carries a comment or a ping.
pub(super) const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);

pub(super) fn routes() -> Routes<Api> {
    vec![routes!(follow_service)]
}

/// Which service, and what its reader knows.
#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Following {
    /// Namespace of the service.
    #[param(default = "default")]
    namespace: String,
    /// Selector: comma-separated conditions that an instance must all match, from `zone=Z`, `version=V` and
    /// `metadata.KEY=VALUE`. Add `subset=K,consumer=NAME` for a stable subset of at most K instances per consumer name.
    select: String,
    /// Resume after this index instead of starting with a snapshot.
    index: Option<String>,
}

/// Streams a service's changes.
///
/// Streams server-sent events, each named after its `event` field. If the request is a WebSocket upgrade, the same JSON
/// documents are sent as messages. The stream starts with a snapshot, followed by changes. Changes are coalesced for a
/// slow reader.
#[utoipa::path(
    get,
    path = "/v1/services/{service}/events",
    params(
        Following,
        ("Last-Event-ID" = Option<String>, Header, description = "Same as `index`. Browsers send it when they reconnect."),
    ),
    responses(
        (status = 200, description = "A stream of events", content_type = "text/event-stream", body = Event),
        (status = 101, description = "Upgraded to a WebSocket"),
    ),
)]
async fn follow_service(
    Call(api, caller): Call<Api>,
    Names(name): Names<String>,
    Asked(following): Asked<Following>,
    mut head: Parts,
) -> RawReply {
    let headers = &head.headers;
    // A browser says by itself, when it connects again, what it had last.
    let last = headers.get("last-event-id");
    let last = last.map(|id| String::from_utf8_lossy(id.as_bytes()).into_owned());
    let known = match last.or(following.index) {
        Some(index) => index::read(&index)?,
        None => None,
    };
    let request = v1::WatchServiceRequest {
        service: Some(key(&following.namespace, &name)),
        known,
        selector: following.select,
    };
    let watch = api.registry.watch(&caller, &request)?;
    if !wants_websocket(headers) {
        let alive = KeepAlive::new().interval(KEEPALIVE_INTERVAL);
        let response = Sse::new(events(watch)).keep_alive(alive).into_response();
        return Ok(response.map(|body| Body::new(Paced::new(body, StreamKind::Subscription))));
    }
    let handshake = Handshake::take(&mut head).map_err(HttpError::invalid)?;
    Ok(websocket::accept(handshake, watch))
}

fn events(watch: ServiceWatch) -> impl Stream<Item = Result<SentEvent, Infallible>> {
    stream::unfold(Some(watch), |watch| async {
        let mut watch = watch?;
        Some(match watch.next().await {
            Ok(news) => (Ok(sent(&news.into())), Some(watch)),
            Err(end) => (Ok(sent(&Event::End(HttpError::from(end).document()))), None),
        })
    })
}

fn sent(event: &Event) -> SentEvent {
    let sent = SentEvent::default().event(event.name()).data(text(event));
    match event.index() {
        Some(index) => sent.id(index),
        None => sent,
    }
}

pub(super) fn text(event: &Event) -> String {
    serde_json::to_string(event).expect("a document without maps of odd keys is JSON")
}
