//! Transcodes a JSON request body to a gRPC request body. As in etcd, the content type is ignored.

use bytes::{Buf, Bytes, BytesMut};
use futures::stream;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::Frame;
use quorate_gateway::{InvalidJson, Route, Splitter};
use quorate_server_api::grpc_stream::PREFIX_BYTES;
use quorate_server_api::request_body::RequestBody;
use tonic::Status;
use tonic::body::Body;

/// Reads a body that holds one request.
pub(super) async fn single(
    route: &Route,
    mut body: RequestBody,
    max_bytes: usize,
) -> Result<Body, Status> {
    let mut json = BytesMut::new();
    while let Some(piece) = next_piece(&mut body).await? {
        if json.len() + piece.len() > max_bytes {
            drop(json);
            // Most clients read the response only after they have sent everything.
            while next_piece(&mut body).await?.is_some() {}
            return Err(too_large(max_bytes));
        }
        if json.is_empty() && hyper::body::Body::is_end_stream(&body) {
            return Ok(Body::new(Full::new(encode(route, &piece)?)));
        }
        json.extend_from_slice(&piece);
    }
    Ok(Body::new(Full::new(encode(route, &json)?)))
}

/// Passes on each request of a body as soon as it is complete.
pub(super) fn stream(route: &'static Route, body: RequestBody, max_bytes: usize) -> Body {
    let objects = Objects {
        body,
        unread: Bytes::new(),
        max_bytes,
        is_first: true,
    };
    Body::new(StreamBody::new(stream::try_unfold(
        objects,
        move |mut objects| async move {
            let Some(json) = objects.next().await? else {
                return Ok::<_, Status>(None);
            };
            Ok(Some((Frame::data(encode(route, &json)?), objects)))
        },
    )))
}

/// The JSON objects of a body.
struct Objects {
    body: RequestBody,
    unread: Bytes,
    /// Maximum size of one JSON object.
    max_bytes: usize,
    is_first: bool,
}

impl Objects {
    async fn next(&mut self) -> Result<Option<Vec<u8>>, Status> {
        let (mut json, mut splitter) = (Vec::new(), Splitter::default());
        loop {
            if json.is_empty() {
                let blank = self.unread.len() - self.unread.trim_ascii_start().len();
                self.unread.advance(blank);
                match self.unread.first() {
                    None | Some(b'{') => {}
                    Some(_) if self.is_first => {
                        return Err(Status::invalid_argument("a request must be a JSON object"));
                    }
                    // etcd serves the requests before stray text too.
                    Some(_) => return Ok(None),
                }
            }
            let end = splitter.end_of_object(&self.unread);
            let piece = self.unread.split_to(end.unwrap_or(self.unread.len()));
            if json.len() + piece.len() > self.max_bytes {
                return Err(too_large(self.max_bytes));
            }
            json.extend_from_slice(&piece);
            drop(piece);
            if end.is_some() {
                self.is_first = false;
                return Ok(Some(json));
            }
            match next_piece(&mut self.body).await? {
                Some(piece) => self.unread = piece,
                None if json.is_empty() => return Ok(None),
                None => return Err(invalid(InvalidJson::Truncated)),
            }
        }
    }
}

async fn next_piece(body: &mut RequestBody) -> Result<Option<Bytes>, Status> {
    let frame = body.frame().await.transpose().map_err(Status::from_error)?;
    Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
}

/// One message with gRPC's prefix.
fn encode(route: &Route, json: &[u8]) -> Result<Bytes, Status> {
    let mut message = Vec::with_capacity(PREFIX_BYTES + json.len());
    message.resize(PREFIX_BYTES, 0);
    quorate_gateway::parse(route.request, json, &mut message).map_err(invalid)?;
    let length =
        u32::try_from(message.len() - PREFIX_BYTES).map_err(|_| too_large(u32::MAX as usize))?;
    message[1..PREFIX_BYTES].copy_from_slice(&length.to_be_bytes());
    Ok(message.into())
}

fn invalid(error: InvalidJson) -> Status {
    Status::invalid_argument(error.to_string())
}

pub(super) fn too_large(max_bytes: usize) -> Status {
    Status::resource_exhausted(format!(
        "the request's JSON is larger than {max_bytes} bytes; send less, or raise the server's --max-request-size"
    ))
}
