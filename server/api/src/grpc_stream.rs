//! Encodes the responses of a gRPC stream.
//!
//! tonic's encoder keeps one buffer per stream, which stays as large as the largest message that the stream ever sent.
//! Here each batch of messages has its own buffer, freed when it is written, so an idle stream holds none.

use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use http::HeaderMap;
use hyper::body::Frame;
use parking_lot::Mutex;
use prost::Message;
use quorate_server_base::service_error::ServiceError;
use quorate_server_service::Requests;
use tonic::body::Body;
use tonic::{Response, Status};

use super::budget::{Paced, StreamKind};
use super::grpc_size::Form;

/// Messages that are ready together are sent together, up to about this many bytes.
const BATCH_BYTES: usize = 32 << 10;
/// A compression flag and a length.
pub const PREFIX_BYTES: usize = 5;

/// The stream type of a generated handler that uses [`respond`].
pub type Placeholder<T> = stream::Empty<Result<T, Status>>;

/// Carries the real body past tonic. Extensions must be `Clone` and `Sync`.
#[derive(Clone)]
struct RealBody(Arc<Mutex<Body>>, Arc<OnceLock<Form>>);

/// The response of a streaming handler; [`install`] completes it. A stream without a `kind` is never paused.
pub fn respond<T: Message, E: Into<Status>>(
    messages: impl Stream<Item = Result<T, E>> + Unpin + Send + 'static,
    kind: Option<StreamKind>,
) -> Response<Placeholder<T>> {
    let form = Arc::<OnceLock<Form>>::default();
    let encoder = Encoder {
        messages: Some(messages),
        status: None,
        form: Arc::clone(&form),
    };
    let body = match kind {
        Some(kind) => Body::new(Paced::new(encoder, kind)),
        None => Body::new(encoder),
    };
    let mut response = Response::new(stream::empty());
    let body = RealBody(Arc::new(Mutex::new(body)), form);
    response.extensions_mut().insert(body);
    response
}

/// The requests of a stream, as the service takes them.
pub fn requests<T: Send + 'static>(stream: tonic::Streaming<T>) -> impl Requests<T> {
    stream.map(|request| request.map_err(ServiceError::from))
}

/// Replaces the placeholder of a response from [`respond`]. Others are unchanged.
pub fn install(response: http::Response<Body>) -> http::Response<Body> {
    install_with(response, Form::Etcd)
}

/// Does the work of [`install`], and sets the form of the stream's error for an oversized request.
pub(super) fn install_with(mut response: http::Response<Body>, form: Form) -> http::Response<Body> {
    if let Some(RealBody(body, encoder_form)) = response.extensions_mut().remove() {
        encoder_form.get_or_init(|| form);
        std::mem::swap(response.body_mut(), &mut *body.lock());
    }
    response
}

struct Encoder<S> {
    /// `None` after the end or the first error.
    messages: Option<S>,
    /// The status for the trailers, until they are sent.
    status: Option<Status>,
    /// Set when the body is installed.
    form: Arc<OnceLock<Form>>,
}

impl<T: Message, E: Into<Status>, S: Stream<Item = Result<T, E>> + Unpin> hyper::body::Body
    for Encoder<S>
{
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let mut batch = Vec::new();
        while batch.len() < BATCH_BYTES
            && let Some(messages) = &mut self.messages
            && let Poll::Ready(next) = messages.poll_next_unpin(context)
        {
            let next = next.map_or_else(|| Err(Status::ok("")), |next| next.map_err(E::into));
            if let Err(status) = next.and_then(|message| encode(&message, &mut batch)) {
                self.messages = None;
                let form = self.form.get().copied().unwrap_or_default();
                self.status = Some(form.translate(&status).unwrap_or(status));
            }
        }
        if !batch.is_empty() {
            return Poll::Ready(Some(Ok(Frame::data(batch.into()))));
        }
        if self.messages.is_some() {
            return Poll::Pending;
        }
        Poll::Ready(self.status.take().map(|status| {
            let mut trailers = HeaderMap::new();
            status.add_header(&mut trailers)?;
            Ok(Frame::trailers(trailers))
        }))
    }
}

fn encode(message: &impl Message, batch: &mut Vec<u8>) -> Result<(), Status> {
    let length = message.encoded_len();
    let prefix = u32::try_from(length).map_err(|_| {
        Status::resource_exhausted(format!("a message of {length} bytes is too large for gRPC"))
    })?;
    batch.reserve(PREFIX_BYTES + length);
    batch.push(0);
    batch.extend_from_slice(&prefix.to_be_bytes());
    message.encode_raw(batch);
    Ok(())
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;
    use tonic::Code;

    use super::*;

    #[tokio::test]
    async fn messages_are_batched_in_buffers_of_their_own_until_the_first_error() {
        let messages = [
            Ok("a".to_owned()),
            Ok("x".repeat(BATCH_BYTES)),
            Ok("b".to_owned()),
            Err(Status::aborted("stop")),
            Ok("never".to_owned()),
        ];
        let mut body = Encoder {
            messages: Some(stream::iter(messages)),
            status: None,
            form: Arc::default(),
        };
        let mut next = async || body.frame().await.map(Result::unwrap);
        let first = next().await.unwrap().into_data().unwrap();
        assert!(first.starts_with(b"\0\0\0\0\x03\n\x01a\0\0\0\x80\x04"));
        assert!(first.is_unique(), "the stream keeps the buffer");
        let second = next().await.unwrap().into_data().unwrap();
        assert_eq!(second, b"\0\0\0\0\x03\n\x01b"[..]);
        let trailers = next().await.unwrap().into_trailers().unwrap();
        let status = Status::from_header_map(&trailers).unwrap();
        assert_eq!((status.code(), status.message()), (Code::Aborted, "stop"));
        assert!(next().await.is_none());
    }
}
