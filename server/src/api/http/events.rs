//! What changes in a service, pushed: as server-sent events, or over a WebSocket to who asks for one. Both carry the
//! same documents, and never a backlog: a slow reader gets fewer and newer ones.

use std::convert::Infallible;
use std::time::Duration;

use axum::extract::State;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::ws::{CloseFrame, Message, WebSocket, WebSocketUpgrade, close_code};
use axum::response::sse::{Event as SentEvent, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures::{Stream, stream};
use http::{HeaderMap, HeaderValue, header};
use quorate_proto::v1;
use quorate_types::ErrorCode;
use serde::Deserialize;

use super::error::HttpError;
use super::extract::{Asked, Names};
use super::json::Event;
use super::services::key;
use super::{Api, index};
use crate::service::{Caller, ServiceWatch};

/// How often a reader hears something, if only that this server is there.
const SIGN_OF_LIFE: Duration = Duration::from_secs(15);
/// How long a WebSocket's reader may take for one message.
const PATIENCE: Duration = Duration::from_secs(30);
/// How long it may take to close its side.
const GOODBYE: Duration = Duration::from_secs(1);
/// Largest message of a client, which has nothing to say.
const LARGEST_MESSAGE: usize = 4 << 10;

/// Which service, and what its reader knows.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Following {
    namespace: String,
    select: String,
    index: Option<String>,
}

/// Everything first, then each change; or only what has changed since an index.
pub(super) async fn follow(
    State(api): State<Api>,
    caller: Caller,
    Names(name): Names<String>,
    Asked(following): Asked<Following>,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
    headers: HeaderMap,
) -> Result<Response, HttpError> {
    // A browser says by itself, when it connects again, what it had last.
    let last = headers.get("last-event-id");
    let last = last.map(|id| String::from_utf8_lossy(id.as_bytes()).into_owned());
    let known = match last.or(following.index) {
        Some(index) => index::read(&index)?,
        None => None,
    };
    // Some clients offer to go on with HTTP/2, which is no reason to refuse them.
    let upgrade_to = headers.get(header::UPGRADE).map(HeaderValue::as_bytes);
    let wants_socket = upgrade_to.is_some_and(|to| to.eq_ignore_ascii_case(b"websocket"));
    if wants_socket && !api.origins.may_connect(&headers) {
        return Err(HttpError::new(
            ErrorCode::PermissionDenied,
            "this origin is not allowed to open a WebSocket; allow it with 'quorate serve --cors'",
        ));
    }
    let watch = api.registry.watch(
        &caller,
        &v1::WatchServiceRequest {
            service: Some(key(&following.namespace, &name)),
            known,
            selector: following.select,
        },
    )?;
    if !wants_socket {
        let alive = KeepAlive::new().interval(SIGN_OF_LIFE);
        return Ok(Sse::new(events(watch)).keep_alive(alive).into_response());
    }
    match upgrade {
        Ok(upgrade) => Ok(upgrade
            .max_message_size(LARGEST_MESSAGE)
            .on_upgrade(|socket| converse(socket, watch))),
        Err(error) => Err(HttpError::invalid(error.body_text())),
    }
}

fn events(watch: ServiceWatch) -> impl Stream<Item = Result<SentEvent, Infallible>> {
    stream::unfold(Some(watch), |watch| async {
        let watch = watch?;
        Some(match watch.next().await {
            Ok(news) => (Ok(sent(&news.into())), Some(watch)),
            Err(end) => (Ok(sent(&Event::End(HttpError::from(end).told()))), None),
        })
    })
}

fn sent(event: &Event<'_>) -> SentEvent {
    let sent = SentEvent::default().event(event.name()).data(text(event));
    match event.index() {
        Some(index) => sent.id(index),
        None => sent,
    }
}

async fn converse(mut socket: WebSocket, watch: ServiceWatch) {
    let mut silent = false;
    let end = loop {
        let message = tokio::select! {
            news = watch.next() => match news {
                Ok(news) => Message::text(text(&news.into())),
                Err(end) => break HttpError::from(end),
            },
            // Pings are answered by reading. Nothing else is expected.
            heard = socket.recv() => match heard {
                Some(Ok(_)) => {
                    silent = false;
                    continue;
                }
                Some(Err(_)) | None => return,
            },
            () = tokio::time::sleep(SIGN_OF_LIFE) => {
                if silent {
                    return; // It did not answer the last ping.
                }
                silent = true;
                Message::Ping(Default::default())
            }
        };
        if !said(&mut socket, message).await {
            return;
        }
    };
    let last = Message::text(text(&Event::End(end.told())));
    let close = CloseFrame {
        code: close_code::AWAY,
        reason: "see the last message".into(),
    };
    if said(&mut socket, last).await && said(&mut socket, Message::Close(Some(close))).await {
        // Left with something unread, the socket would be reset, and the last message perhaps never heard.
        let until_closed = async { while let Some(Ok(_)) = socket.recv().await {} };
        drop(tokio::time::timeout(GOODBYE, until_closed).await);
    }
}

/// Whether it was taken in time.
async fn said(socket: &mut WebSocket, message: Message) -> bool {
    let said = tokio::time::timeout(PATIENCE, socket.send(message));
    matches!(said.await, Ok(Ok(())))
}

fn text(event: &Event<'_>) -> String {
    serde_json::to_string(event).expect("a document without maps of odd keys is JSON")
}
