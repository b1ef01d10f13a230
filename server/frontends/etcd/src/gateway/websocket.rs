//! Carries one call over a WebSocket: the client's messages are its request body, and each line of the response is a
//! text message.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures::{SinkExt, StreamExt, TryStreamExt, stream};
use http::request::Parts;
use http::{Method, Response, header};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Body as _, Frame};
use quorate_gateway::Route;
use quorate_server_api::caller::cookie;
use quorate_server_api::request_body::RequestBody;
use quorate_server_api::websocket;
use quorate_server_api::websocket::{Fragment, Handshake, Socket};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::{Error, Message};
use tonic::Status;
use tonic::body::Body;

use super::{Gateway, errors, requests};

/// Responds to an upgrade request, and serves the call in a task of its own.
pub(super) fn accept(
    gateway: Arc<Gateway>,
    route: &'static Route,
    mut parts: Parts,
) -> Result<Response<Body>, Status> {
    let handshake = Handshake::take(&mut parts).map_err(Status::invalid_argument)?;
    // A browser adds cookies by itself, whichever page asks it to connect.
    if gateway.browsers.trusts(&parts.uri, &parts.headers)
        && let Some(token) = cookie(&parts.headers, "token")
    {
        parts.headers.append(header::AUTHORIZATION, token);
    }
    parts.method = Method::POST;
    let max_bytes = gateway.max_json_bytes();
    Ok(handshake.accept(max_bytes, move |socket| {
        relay(gateway, route, parts, socket)
    }))
}

async fn relay(
    gateway: Arc<Gateway>,
    route: &'static Route,
    parts: Parts,
    mut socket: Socket,
) -> Result<(), Error> {
    let (sender, receiver) = mpsc::channel(1);
    let frames = ReceiverStream::new(receiver).map_ok(Frame::data);
    let body = if route.streams_requests {
        RequestBody::Local(Body::new(StreamBody::new(frames)))
    } else {
        RequestBody::local_with_deadline(Body::new(StreamBody::new(frames.take(1))))
    };
    let response = stream::once(gateway.call(route, parts, body));
    let mut fragments = pin!(response.flat_map(move |response| {
        let response = response.unwrap_or_else(|status| errors::unary(&status));
        fragments(route, response.into_body())
    }));
    let mut unsent: Option<Result<Bytes, Status>> = None;
    loop {
        tokio::select! {
            fragment = fragments.next() => match fragment {
                Some(fragment) => websocket::send(&mut socket, fragment).await?,
                None => return websocket::close(socket, CloseCode::Normal, "").await,
            },
            permit = sender.reserve(), if unsent.is_some() => {
                // Without a permit, the call takes no more requests.
                if let (Ok(permit), Some(request)) = (permit, unsent.take()) {
                    permit.send(request);
                }
            }
            received = socket.next(), if unsent.is_none() => match received {
                Some(Ok(Message::Text(text))) => unsent = Some(Ok(text.into())),
                Some(Ok(Message::Binary(bytes))) => unsent = Some(Ok(bytes)),
                Some(Ok(Message::Close(_))) | None => return socket.flush().await,
                Some(Ok(_)) => {}
                Some(Err(Error::Capacity(_))) => {
                    let reason = requests::too_large(gateway.max_json_bytes());
                    return websocket::close(socket, CloseCode::Size, reason.message()).await;
                }
                Some(Err(error)) => return Err(error),
            },
        }
    }
}

/// A message for each line of a stream, or one message in as many fragments as the body has frames.
fn fragments(route: &'static Route, body: Body) -> impl futures::Stream<Item = Fragment> {
    stream::unfold((body, true), move |(mut body, is_first)| async move {
        let mut text = body.frame().await?.ok()?.into_data().ok()?;
        if route.streams_responses && text.ends_with(b"\n") {
            text.truncate(text.len() - 1);
        }
        let is_last = route.streams_responses || body.is_end_stream();
        let fragment = Fragment {
            text,
            is_first,
            is_last,
        };
        Some((fragment, (body, is_last)))
    })
}
