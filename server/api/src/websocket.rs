//! The server's side of a WebSocket, within the budget: the handshake, sending and closing.

use quorate_scheduler::Lane;
use std::time::Duration;

use bytes::{Buf, Bytes};
use futures::{SinkExt, StreamExt};
use http::request::Parts;
use http::{HeaderValue, Method, Response, StatusCode, header};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use tokio::io::AsyncWriteExt;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Error;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{CloseCode, Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};

use super::budget::Scope;

/// How long a client may take to close its side.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// Enough for a control frame. The default is 128 KiB per connection.
const READ_BUFFER_BYTES: usize = 256;
/// Only control frames are buffered. By default, the pongs to a client that does not read would grow without a bound.
const MAX_WRITE_BUFFER_BYTES: usize = 4096;

pub type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// A valid upgrade request.
pub struct Handshake {
    upgrade: OnUpgrade,
    /// The value of `Sec-WebSocket-Accept`.
    accept: String,
    has_token: bool,
}

impl Handshake {
    /// # Errors
    /// What the request lacks.
    pub fn take(request: &mut Parts) -> Result<Self, &'static str> {
        let (headers, upgrade) = (&request.headers, request.extensions.remove::<OnUpgrade>());
        let upgrade = upgrade.filter(|_| request.method == Method::GET);
        let upgrade = upgrade.ok_or("a WebSocket needs a GET request in HTTP/1.1")?;
        if headers
            .get(header::SEC_WEBSOCKET_VERSION)
            .is_none_or(|version| version != "13")
        {
            return Err("a WebSocket needs the header Sec-WebSocket-Version: 13");
        }
        let key = headers.get(header::SEC_WEBSOCKET_KEY);
        let key = key.ok_or("a WebSocket needs the header Sec-WebSocket-Key")?;
        let protocols = headers.get(header::SEC_WEBSOCKET_PROTOCOL);
        Ok(Self {
            upgrade,
            accept: derive_accept_key(key.as_bytes()),
            has_token: protocols.is_some_and(|offered| offered.as_bytes().starts_with(b"Bearer")),
        })
    }

    /// Returns the response, and then runs `handler` in a task that takes over the connection's account.
    pub fn accept<B: Default, F: Future<Output = Result<(), Error>> + Send>(
        self,
        max_message_bytes: usize,
        handler: impl FnOnce(Socket) -> F + Send + 'static,
    ) -> Response<B> {
        let config = WebSocketConfig::default()
            .read_buffer_size(READ_BUFFER_BYTES)
            .write_buffer_size(0)
            .max_write_buffer_size(MAX_WRITE_BUFFER_BYTES)
            .max_frame_size(Some(max_message_bytes))
            .max_message_size(Some(max_message_bytes));
        let (account, upgrade) = (Scope::account(), self.upgrade);
        let serving = Scope::inherit().run(Box::pin(async move {
            let Ok(upgraded) = upgrade.await else { return };
            let socket =
                Socket::from_raw_socket(TokioIo::new(upgraded), Role::Server, Some(config)).await;
            if let Err(error) = handler(socket).await {
                tracing::debug!(%error, "WebSocket failed");
            }
        }));
        let task = tokio::spawn(quorate_scheduler::inherit(Lane::Streams, Box::pin(serving)));
        if let Some(account) = account {
            account.served_by(task.abort_handle());
        }
        let mut response = Response::default();
        *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
        let headers = response.headers_mut();
        headers.insert(header::CONNECTION, HeaderValue::from_static("upgrade"));
        headers.insert(header::UPGRADE, HeaderValue::from_static("websocket"));
        let accept = HeaderValue::try_from(self.accept).expect("base64 is a valid header value");
        headers.insert(header::SEC_WEBSOCKET_ACCEPT, accept);
        // A browser that sends its token as a subprotocol fails unless one is selected.
        if self.has_token {
            headers.insert(
                header::SEC_WEBSOCKET_PROTOCOL,
                HeaderValue::from_static("Bearer"),
            );
        }
        response
    }
}

/// A text message, or a part of one.
pub struct Fragment {
    pub text: Bytes,
    pub is_first: bool,
    pub is_last: bool,
}

impl From<String> for Fragment {
    fn from(message: String) -> Self {
        Self {
            text: message.into(),
            is_first: true,
            is_last: true,
        }
    }
}

/// Writes past tungstenite, whose write buffer would stay as large as the largest message.
pub async fn send(socket: &mut Socket, fragment: Fragment) -> Result<(), Error> {
    let mut header = Vec::new();
    let frame = FrameHeader {
        opcode: OpCode::Data(if fragment.is_first {
            Data::Text
        } else {
            Data::Continue
        }),
        is_final: fragment.is_last,
        ..FrameHeader::default()
    };
    frame.format(fragment.text.len() as u64, &mut header)?;
    let mut frame = header.as_slice().chain(Scope::meter(fragment.text));
    // A pong may be partly written.
    socket.flush().await?;
    socket.get_mut().write_all_buf(&mut frame).await?;
    // TLS may hold back the end.
    Ok(socket.get_mut().flush().await?)
}

/// `reason` has at most 123 bytes.
pub async fn close(mut socket: Socket, code: CloseCode, reason: &str) -> Result<(), Error> {
    let reason = reason.into();
    socket.close(Some(CloseFrame { code, reason })).await?;
    // Closing a socket with unread data resets it, and the client might lose the last message.
    let until_closed = async { while let Some(Ok(_)) = socket.next().await {} };
    drop(tokio::time::timeout(CLOSE_TIMEOUT, until_closed).await);
    Ok(())
}
