//! Limits the time that the body of an HTTP/1 request may take. HTTP/2 has pings to find a client that has stalled.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Version};
use hyper::body::{Body, Frame, Incoming, SizeHint};
use tokio::time::Sleep;
use tonic::Status;

/// Longer than the HTTP API's own timeout, which responds with a JSON error.
const BODY_TIMEOUT: Duration = Duration::from_secs(40);

pub(super) type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// A request body. One type serves all requests, so that each gRPC service is compiled once.
pub enum RequestBody<B = Incoming> {
    /// From a connection. It fails when it is late.
    Remote {
        body: B,
        deadline: Option<Pin<Box<Sleep>>>,
    },
    /// Made by the JSON gateway, or wrapped by a check.
    Local(tonic::body::Body),
}

impl<B: Body> RequestBody<B> {
    pub(super) fn wrap(request: Request<B>) -> Request<Self> {
        let is_timed = request.version() < Version::HTTP_2 && !request.body().is_end_stream();
        let deadline = is_timed.then(timer);
        request.map(|body| Self::Remote { body, deadline })
    }

    /// Removes the deadline, for a stream of requests, which may pause for any time.
    pub fn without_deadline(mut self) -> Self {
        if let Self::Remote { deadline, .. } = &mut self {
            *deadline = None;
        }
        self
    }
}

impl RequestBody {
    pub fn local_with_deadline(body: tonic::body::Body) -> Self {
        let deadline = Some(timer());
        Self::Local(tonic::body::Body::new(RequestBody::Remote {
            body,
            deadline,
        }))
    }
}

fn timer() -> Pin<Box<Sleep>> {
    Box::pin(tokio::time::sleep(BODY_TIMEOUT))
}

impl<B: Body<Data = Bytes, Error: Into<BoxError>> + Unpin> Body for RequestBody<B> {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let (body, deadline) = match self.get_mut() {
            Self::Remote { body, deadline } => (body, deadline),
            Self::Local(body) => return Pin::new(body).poll_frame(context).map_err(Into::into),
        };
        let frame = Pin::new(body).poll_frame(context);
        if frame.is_pending()
            && let Some(deadline) = deadline
            && deadline.as_mut().poll(context).is_ready()
        {
            let message = format!("the request body did not arrive within {BODY_TIMEOUT:?}");
            return Poll::Ready(Some(Err(Status::deadline_exceeded(message).into())));
        }
        frame.map_err(Into::into)
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Remote { body, .. } => body.is_end_stream(),
            Self::Local(body) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Remote { body, .. } => body.size_hint(),
            Self::Local(body) => body.size_hint(),
        }
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::{BodyExt, StreamBody};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_an_http1_body_has_a_deadline() {
        for (version, fails) in [(Version::HTTP_11, true), (Version::HTTP_2, false)] {
            let stalled = futures::stream::pending::<Result<Frame<Bytes>, Status>>();
            let request = Request::builder().version(version);
            let request = request.body(StreamBody::new(stalled)).unwrap();
            let body = RequestBody::wrap(request).into_body().collect();
            let read = tokio::time::timeout(BODY_TIMEOUT * 2, body).await;
            assert_eq!(matches!(read, Ok(Err(_))), fails);
        }
    }
}
