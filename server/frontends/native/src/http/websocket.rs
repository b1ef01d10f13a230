//! Sends a service's events over a WebSocket.

use std::pin::pin;
use std::task::ready;

use axum::response::Response;
use futures::{SinkExt, StreamExt};
use quorate_server_api::budget::{Pacer, StreamKind};
use quorate_server_api::http::error::HttpError;
use quorate_server_api::websocket::{Handshake, Socket, close, send};
use quorate_server_service::ServiceWatch;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::{Error, Message};

use super::events::{KEEPALIVE_INTERVAL, text};
use super::json::Event;

/// The largest message of a client, which has nothing to send.
const MAX_MESSAGE_BYTES: usize = 4 << 10;

pub(super) fn accept(handshake: Handshake, watch: ServiceWatch) -> Response {
    handshake.accept(MAX_MESSAGE_BYTES, |socket| send_events(socket, watch))
}

async fn send_events(mut socket: Socket, mut watch: ServiceWatch) -> Result<(), Error> {
    let mut awaits_pong = false;
    let end = loop {
        tokio::select! {
            event = next_event(&mut watch) => match event {
                Ok(text) => send(&mut socket, text.into()).await?,
                Err(end) => break end,
            },
            // Reading replies to pings. Nothing else is expected.
            received = socket.next() => match received.transpose()? {
                Some(Message::Close(_)) | None => return socket.flush().await,
                Some(_) => awaits_pong = false,
            },
            () = tokio::time::sleep(KEEPALIVE_INTERVAL) => {
                if awaits_pong {
                    return Ok(());
                }
                awaits_pong = true;
                socket.send(Message::Ping(Default::default())).await?;
            }
        }
    };
    send(&mut socket, text(&Event::End(end.document())).into()).await?;
    close(socket, CloseCode::Away, "see the last message").await
}

/// The next event as JSON, built only when the budget has room. Safe to cancel.
async fn next_event(watch: &mut ServiceWatch) -> Result<String, HttpError> {
    let (mut pacer, mut next) = (Pacer::new(StreamKind::Subscription), pin!(watch.next()));
    let response = std::future::poll_fn(|context| {
        ready!(pacer.poll_room(context));
        next.as_mut().poll(context)
    });
    Ok(text(&response.await?.into()))
}
