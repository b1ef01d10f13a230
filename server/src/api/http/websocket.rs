//! Sends a service's events over a WebSocket.

use std::pin::pin;
use std::task::ready;
use std::time::Duration;

use axum::response::{IntoResponse, Response};
use bytes::Buf;
use futures::{SinkExt, StreamExt};
use http::{HeaderValue, StatusCode, header};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use tokio::io::AsyncWriteExt;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{CloseCode, Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};

use super::error::HttpError;
use super::events::{KEEPALIVE_INTERVAL, text};
use super::json::Event;
use crate::api::budget::{Pacer, Scope, StreamKind};
use crate::service::ServiceWatch;

/// How long a client may take to close its side.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The largest message of a client, which has nothing to send.
const MAX_MESSAGE_BYTES: usize = 4 << 10;
/// Enough for a control frame. The default is 128 KiB per connection.
const READ_BUFFER_BYTES: usize = 256;

type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// Accepts a valid upgrade request with this `Sec-WebSocket-Key`.
pub(super) fn accept(
    upgrade: OnUpgrade,
    key: &HeaderValue,
    protocols: Option<&HeaderValue>,
    mut watch: ServiceWatch,
) -> Response {
    let account = Scope::account();
    let task = tokio::spawn(Scope::new(account.clone()).run(Box::pin(async move {
        if let Err(error) = send_events(upgrade, &mut watch).await {
            tracing::debug!(%error, "WebSocket failed");
        }
    })));
    if let Some(account) = account {
        account.served_by(task.abort_handle());
    }
    let accept = derive_accept_key(key.as_bytes());
    let headers = [
        (header::CONNECTION, "upgrade"),
        (header::UPGRADE, "websocket"),
        (header::SEC_WEBSOCKET_ACCEPT, accept.as_str()),
    ];
    // A browser that sends its token as a subprotocol fails unless one is selected.
    let has_token = protocols.is_some_and(|offered| offered.as_bytes().starts_with(b"Bearer,"));
    let selected = has_token.then_some([(header::SEC_WEBSOCKET_PROTOCOL, "Bearer")]);
    (StatusCode::SWITCHING_PROTOCOLS, selected, headers).into_response()
}

async fn send_events(upgrade: OnUpgrade, watch: &mut ServiceWatch) -> Result<(), Error> {
    let upgraded = TokioIo::new(upgrade.await.map_err(std::io::Error::other)?);
    let config = WebSocketConfig::default()
        .read_buffer_size(READ_BUFFER_BYTES)
        .max_frame_size(Some(MAX_MESSAGE_BYTES))
        .max_message_size(Some(MAX_MESSAGE_BYTES));
    let mut socket = Socket::from_raw_socket(upgraded, Role::Server, Some(config)).await;
    let mut awaits_pong = false;
    let end = loop {
        tokio::select! {
            event = next_event(watch) => match event {
                Ok(text) => send_text(&mut socket, text).await?,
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
    send_text(&mut socket, text(&Event::End(end.told()))).await?;
    let close = CloseFrame {
        code: CloseCode::Away,
        reason: "see the last message".into(),
    };
    socket.close(Some(close)).await?;
    // Closing a socket with unread data resets it, and the client might lose the last message.
    let until_closed = async { while let Some(Ok(_)) = socket.next().await {} };
    drop(tokio::time::timeout(CLOSE_TIMEOUT, until_closed).await);
    Ok(())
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

/// Writes a message past tungstenite, whose write buffer would stay as large as the largest message.
async fn send_text(socket: &mut Socket, text: String) -> Result<(), Error> {
    let mut header = Vec::new();
    let frame = FrameHeader {
        opcode: OpCode::Data(Data::Text),
        ..FrameHeader::default()
    };
    frame.format(text.len() as u64, &mut header)?;
    let mut frame = header.as_slice().chain(Scope::meter(text.into()));
    // A pong may be partly written.
    socket.flush().await?;
    socket.get_mut().write_all_buf(&mut frame).await?;
    Ok(())
}
