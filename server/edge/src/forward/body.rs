//! The body of a member's response on its way to the client.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{BoxFuture, Fuse, FusedFuture as _};
use http::{HeaderMap, Response, Version};
use hyper::body::{Body, Frame, Incoming, SizeHint};
use quorate_server_api::budget::{Pacer, StreamKind};
use quorate_server_api::grpc_stream::PREFIX_BYTES;
use quorate_server_api::http::is_grpc;
use quorate_server_base::service_error::{ServiceError, nothing_done, server_stopped};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::lost;
use super::pool::Lease;

/// A response is not paused before this many bytes, so that small ones do not wait behind unread streams.
const UNPACED_BYTES: usize = 32 << 10;

pub(super) struct Relayed {
    /// `None` after the end.
    body: Option<Incoming>,
    /// `None` unless it is gRPC.
    framing: Option<Framing>,
    passed: usize,
    pacer: Option<Pacer>,
    drained: Fuse<BoxFuture<'static, ()>>,
    /// Is cancelled when this edge node has ended the request's body.
    half_closed: Option<CancellationToken>,
    _lease: Arc<Lease>,
}

impl Relayed {
    pub(super) fn response(
        response: Response<Incoming>,
        lease: Arc<Lease>,
        drained: BoxFuture<'static, ()>,
        half_closed: Option<CancellationToken>,
        is_paced: bool,
    ) -> Response<tonic::body::Body> {
        let (mut head, body) = response.into_parts();
        head.version = Version::default();
        head.extensions.clear();
        if let Some(code) = head.headers.get(Status::GRPC_STATUS) {
            // For the request metrics.
            let code = tonic::Code::from_bytes(code.as_bytes());
            head.extensions.insert(code);
        }
        let body = Self {
            body: Some(body).filter(|body| !body.is_end_stream()),
            framing: is_grpc(&head.headers).then(Framing::default),
            passed: 0,
            pacer: is_paced.then(|| Pacer::new(StreamKind::Subscription)),
            drained: drained.fuse(),
            half_closed,
            _lease: lease,
        };
        Response::from_parts(head, tonic::body::Body::new(body))
    }

    /// Ends the body with an error, which gRPC sends in trailers. In HTTP, only an aborted response shows
    /// that it is incomplete.
    fn fail(&mut self, error: ServiceError) -> Result<Frame<Bytes>, Status> {
        self.body = None;
        let (status, mut trailers) = (Status::from(error), HeaderMap::new());
        if self.framing.is_none() {
            return Err(status);
        }
        status.add_header(&mut trailers)?;
        Ok(Frame::trailers(trailers))
    }
}

impl Body for Relayed {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        let Some(body) = &mut this.body else {
            return Poll::Ready(None);
        };
        let may_end = match &this.framing {
            Some(framing) => framing.is_between_messages(),
            None => body.size_hint().exact().is_none(),
        };
        let is_drained =
            this.drained.is_terminated() || this.drained.poll_unpin(context).is_ready();
        if is_drained && may_end {
            return Poll::Ready(Some(this.fail(server_stopped())));
        }
        if let Some(pacer) = this.pacer.as_mut().filter(|_| this.passed > UNPACED_BYTES) {
            ready!(pacer.poll_room(context));
        }
        let frame = match ready!(Pin::new(body).poll_frame(context)) {
            Some(Ok(frame)) => frame,
            None if this.framing.is_none() => return Poll::Ready(None),
            _ => return Poll::Ready(Some(this.fail(lost()))),
        };
        if let Some(data) = frame.data_ref() {
            this.passed = this.passed.saturating_add(data.len());
            this.framing.iter_mut().for_each(|one| one.advance(data));
            return Poll::Ready(Some(Ok(frame)));
        }
        this.body = None;
        let half_closed = this.half_closed.as_ref();
        Poll::Ready(Some(
            match half_closed.is_some_and(CancellationToken::is_cancelled) {
                true => this.fail(nothing_done(server_stopped())),
                false => Ok(frame),
            },
        ))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        let body = self.body.as_ref();
        body.map_or_else(|| SizeHint::with_exact(0), Body::size_hint)
    }
}

/// Finds the boundaries of gRPC messages.
#[derive(Default)]
struct Framing {
    /// The bytes of the next message's prefix that have passed, and the last four of them.
    prefix: usize,
    length: u32,
    remaining: usize,
}

impl Framing {
    fn advance(&mut self, mut data: &[u8]) {
        loop {
            let skipped = self.remaining.min(data.len());
            self.remaining -= skipped;
            let Some((byte, rest)) = data[skipped..].split_first() else {
                return;
            };
            data = rest;
            self.length = self.length << 8 | u32::from(*byte);
            self.prefix = (self.prefix + 1) % PREFIX_BYTES;
            if self.prefix == 0 {
                self.remaining = self.length as usize;
            }
        }
    }

    fn is_between_messages(&self) -> bool {
        self.prefix == 0 && self.remaining == 0
    }
}
