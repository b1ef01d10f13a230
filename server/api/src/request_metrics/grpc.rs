//! The kinds of RPCs, and the end of a streaming one.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use bytes::Bytes;
use http::HeaderMap;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use tonic::body::Body;
use tonic::{Code, Status};

use super::Timer;

/// The `grpc_type` of an RPC whose request and response are single messages.
pub(crate) const UNARY: &str = "unary";

pub(super) fn status_in(headers: &HeaderMap) -> Code {
    // Cheaper than hashing the name: a success has one header.
    let mut headers = headers.iter();
    let status = headers.find(|(name, _)| name.as_str() == "grpc-status");
    status.map_or(Code::Ok, |(_, code)| Code::from_bytes(code.as_bytes()))
}

/// The body of a stream's response. It counts the stream's end, which is a cancellation if it is dropped early.
pub(super) struct TimedStream {
    pub(super) body: Body,
    pub(super) timer: Timer,
}

impl HttpBody for TimedStream {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        let code = match &frame {
            Some(Ok(frame)) => match frame.trailers_ref() {
                Some(trailers) => Some(status_in(trailers)),
                None => self.body.is_end_stream().then_some(Code::Ok),
            },
            Some(Err(status)) => Some(status.code()),
            None => Some(Code::Ok),
        };
        if let Some(code) = code {
            self.timer.count(code as u16, Instant::now());
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
