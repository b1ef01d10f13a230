//! Transcodes a gRPC response to a JSON response.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use futures::{FutureExt, Stream, StreamExt, stream};
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Response};
use http_body_util::{Full, StreamBody};
use hyper::body::{Body as _, Frame};
use quorate_gateway::{InvalidProtobuf, Route, Writer};
use quorate_server_api::budget::{Chunk, Scope};
use quorate_server_api::grpc_stream::PREFIX_BYTES;
use quorate_server_base::service_error::too_late;
use tokio::time::{Instant, Sleep};
use tonic::body::Body;
use tonic::{Code, Status};

use super::errors;

/// A larger response is transcoded in pieces of about this size, as the client reads them. Its JSON can be several
/// times as large as the message that the budget has admitted.
const PIECE_BYTES: usize = 64 << 10;

pub(super) fn json_response(body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    let json = HeaderValue::from_static("application/json");
    response.headers_mut().insert(CONTENT_TYPE, json);
    response
}

/// The response of an RPC that has one message.
pub(super) async fn single(
    route: &Route,
    mut messages: Messages,
) -> Result<Response<Body>, Status> {
    let message = messages.next().await;
    let message = message.ok_or_else(|| Status::internal("an RPC ended without a response"))??;
    if message.len() > PIECE_BYTES {
        return Ok(json_response(Body::new(Pieces {
            room: Some(Scope::meter(message.clone())),
            writer: Writer::new(route.response, message),
        })));
    }
    let mut json = Vec::new();
    write_all(route, message, &mut json)?;
    Ok(json_response(Body::new(Full::new(Bytes::from(json)))))
}

/// The response of a streaming RPC. Its headers wait for the first message, so that an error can set the HTTP status.
///
/// Each line is one frame, and so one chunk in HTTP/1.1: some clients parse every chunk as a whole message.
pub(super) async fn stream(route: &'static Route, messages: Messages) -> Response<Body> {
    let mut lines = messages.map(move |message| {
        let mut line = br#"{"result":"#.to_vec();
        write_all(route, message?, &mut line)?;
        line.extend_from_slice(b"}\n");
        Ok::<_, Status>(Bytes::from(line))
    });
    let first = lines.next().await;
    if let Some(Err(status)) = &first {
        return errors::stream(status);
    }
    let frames = stream::iter(first).chain(lines).map(|line| {
        let line = line.unwrap_or_else(|status| errors::line(&status));
        Ok::<_, Status>(Frame::data(line))
    });
    json_response(Body::new(StreamBody::new(frames)))
}

fn write_all(route: &Route, message: Bytes, json: &mut Vec<u8>) -> Result<(), Status> {
    let mut writer = Writer::new(route.response, message);
    writer.write(json, usize::MAX).map_err(internal)
}

fn internal(error: InvalidProtobuf) -> Status {
    Status::internal(error.to_string())
}

/// The encoded messages of a gRPC response, and then its error if it has one.
pub(super) struct Messages {
    /// `None` once it has ended.
    body: Option<Body>,
    error: Option<Status>,
    /// The rest of the latest frame. A frame of this server's encoders holds whole messages.
    unread: Bytes,
    /// Counts `unread` in the budget.
    room: Option<Chunk>,
    deadline: Option<Pin<Box<Sleep>>>,
}

impl Messages {
    pub(super) fn new(response: Response<Body>, deadline: Option<Instant>) -> Self {
        let error = Status::from_header_map(response.headers());
        Self {
            body: error.is_none().then(|| response.into_body()),
            error,
            unread: Bytes::new(),
            room: None,
            deadline: deadline.map(|deadline| Box::pin(tokio::time::sleep_until(deadline))),
        }
    }

    fn end(&mut self, status: Option<Status>) {
        self.body = None;
        self.error = status;
    }

    fn take_message(&mut self) -> Result<Bytes, Status> {
        let mut rest = std::mem::take(&mut self.unread);
        let room = self.room.take();
        let length = rest
            .get(1..)
            .and_then(|mut prefix| prefix.try_get_u32().ok());
        let end = length.map(|length| PREFIX_BYTES + length as usize);
        let end = end.filter(|end| *end <= rest.len());
        let mut message = rest.split_to(end.ok_or_else(|| internal(InvalidProtobuf))?);
        message.advance(PREFIX_BYTES);
        if !rest.is_empty() {
            self.room = room.or_else(|| Some(Scope::meter(rest.clone())));
            self.unread = rest;
        }
        Ok(message)
    }
}

impl Stream for Messages {
    type Item = Result<Bytes, Status>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        while this.unread.is_empty() {
            let Some(body) = &mut this.body else {
                let error = this.error.take().filter(|status| status.code() != Code::Ok);
                return Poll::Ready(error.map(Err));
            };
            if let Some(deadline) = &mut this.deadline
                && deadline.poll_unpin(context).is_ready()
            {
                this.end(Some(too_late().into()));
                continue;
            }
            match ready!(Pin::new(body).poll_frame(context)).transpose() {
                Ok(Some(frame)) => match frame.into_data() {
                    Ok(data) => this.unread = data,
                    Err(frame) => this.end(frame.trailers_ref().and_then(Status::from_header_map)),
                },
                end => this.end(end.err()),
            }
        }
        Poll::Ready(Some(this.take_message()))
    }
}

/// The body of a large response.
struct Pieces {
    writer: Writer,
    /// The message's room in the budget. It moves into the last piece.
    room: Option<Chunk>,
}

struct Piece {
    json: Vec<u8>,
    _room: Option<Chunk>,
}

impl AsRef<[u8]> for Piece {
    fn as_ref(&self) -> &[u8] {
        &self.json
    }
}

impl hyper::body::Body for Pieces {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Self { writer, room } = self.get_mut();
        if writer.is_done() {
            return Poll::Ready(None);
        }
        let mut json = Vec::new();
        writer.write(&mut json, PIECE_BYTES).map_err(internal)?;
        let _room = room.take_if(|_| writer.is_done());
        Poll::Ready(Some(Ok(Frame::data(Bytes::from_owner(Piece {
            json,
            _room,
        })))))
    }

    fn is_end_stream(&self) -> bool {
        self.writer.is_done()
    }
}
