//! Bounds the memory of open gzip requests. tonic inflates a message before any access check, and keeps the result
//! while the request is open, so a few kilobytes on the wire could hold megabytes.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http::Request;
use hyper::body::{Body, Frame};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::Status;

use super::request_body::{BoxError, RequestBody};

/// Maximum total size that all open gzip requests may inflate to.
const TOTAL_BYTES: usize = 512 << 20;
/// DEFLATE's highest ratio.
const MAX_RATIO: usize = 1032;
/// A compression flag and a length.
const PREFIX_BYTES: usize = 5;

#[derive(Clone)]
pub(super) struct GzipBudget {
    free: Arc<Semaphore>,
    max_message_bytes: usize,
}

impl GzipBudget {
    pub(super) fn new(max_message_bytes: usize) -> Self {
        Self {
            free: Arc::new(Semaphore::new(TOTAL_BYTES)),
            max_message_bytes: max_message_bytes.min(TOTAL_BYTES),
        }
    }

    /// Makes a compressed request reserve what its largest message can inflate to, until its body is dropped.
    pub(super) fn apply(&self, request: Request<RequestBody>) -> Request<RequestBody> {
        // Cheaper than hashing the name.
        let mut names = request.headers().keys();
        if !names.any(|name| name.as_str() == "grpc-encoding") {
            return request;
        }
        request.map(|body| {
            RequestBody::Local(tonic::body::Body::new(Reserving {
                body,
                budget: self.clone(),
                prefix: Vec::new(),
                remaining: 0,
                reserved: None,
            }))
        })
    }
}

struct Reserving {
    body: RequestBody,
    budget: GzipBudget,
    /// The bytes of the next message's prefix that have arrived.
    prefix: Vec<u8>,
    /// The bytes of the current message that have not arrived.
    remaining: usize,
    reserved: Option<OwnedSemaphorePermit>,
}

impl Reserving {
    fn scan(&mut self, mut data: &[u8]) -> Result<(), Status> {
        loop {
            let skipped = self.remaining.min(data.len());
            self.remaining -= skipped;
            let Some((&byte, rest)) = data[skipped..].split_first() else {
                return Ok(());
            };
            data = rest;
            self.prefix.push(byte);
            if let Ok([flag, length @ ..]) = <[u8; PREFIX_BYTES]>::try_from(&self.prefix[..]) {
                self.prefix.clear();
                self.remaining = u32::from_be_bytes(length) as usize;
                if flag != 0 {
                    self.reserve(self.remaining.saturating_mul(MAX_RATIO))?;
                }
            }
        }
    }

    fn reserve(&mut self, bytes: usize) -> Result<(), Status> {
        let bytes = bytes.min(self.budget.max_message_bytes);
        let reserved = self.reserved.as_ref();
        if reserved.is_some_and(|reserved| reserved.num_permits() >= bytes) {
            return Ok(());
        }
        self.reserved = None;
        let permit = Arc::clone(&self.budget.free).try_acquire_many_owned(bytes as u32);
        self.reserved = Some(permit.map_err(|_| {
            Status::resource_exhausted(
                "too many compressed requests are open; retry, or turn compression off",
            )
        })?);
        Ok(())
    }
}

impl Body for Reserving {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context)).transpose()?;
        if let Some(data) = frame.as_ref().and_then(Frame::data_ref) {
            self.scan(data)?;
        }
        Poll::Ready(frame.map(Ok))
    }
}
