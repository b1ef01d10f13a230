//! Response bodies that count their bytes until they are sent, and that pause while there is no room.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use futures::FutureExt;
use futures::future::BoxFuture;
use hyper::body::{Body, Frame, SizeHint};
use tonic::Status;

use super::{Account, Hold, Scope, StreamKind};

/// About what h2 needs to queue a frame, in bytes.
const CHUNK_OVERHEAD: usize = 256;

/// Part of a response. The transport drops it when the last byte is written, which releases its room.
pub struct Chunk {
    bytes: Bytes,
    /// The room for what `_earlier` does not cover.
    rest: Hold,
    _earlier: Vec<Hold>,
}

impl Chunk {
    pub(super) fn new(bytes: Bytes, account: Option<&Arc<Account>>, earlier: Vec<Hold>) -> Self {
        let rest = account.map_or_else(Hold::default, |account| {
            let covered = earlier.iter().map(Hold::bytes).sum();
            let length = bytes.len();
            account.queued.fetch_add(length as u64, Ordering::Relaxed);
            account.buffer(length.saturating_sub(covered) + CHUNK_OVERHEAD)
        });
        Self {
            bytes,
            rest,
            _earlier: earlier,
        }
    }
}

impl Buf for Chunk {
    fn remaining(&self) -> usize {
        self.bytes.len()
    }

    fn chunk(&self) -> &[u8] {
        &self.bytes
    }

    fn advance(&mut self, count: usize) {
        self.bytes.advance(count);
        if let Some(account) = self.rest.account() {
            account.count_sent(count);
        }
    }
}

impl Drop for Chunk {
    fn drop(&mut self) {
        if self.has_remaining() {
            self.advance(self.remaining());
        }
    }
}

/// A response body in the scope of its request.
pub struct Metered {
    pub(super) body: tonic::body::Body,
    pub(super) scope: Scope,
}

impl Body for Metered {
    type Data = Chunk;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Chunk>, Status>>> {
        let Self { body, scope } = self.get_mut();
        scope.enter(|| {
            let frame = Pin::new(body).poll_frame(context);
            frame.map_ok(|frame| frame.map_data(Scope::meter))
        })
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Decides when a stream of the current scope may produce its next message.
pub struct Pacer {
    account: Option<Arc<Account>>,
    kind: StreamKind,
    waiting: Option<BoxFuture<'static, ()>>,
}

impl Pacer {
    pub fn new(kind: StreamKind) -> Self {
        Self {
            account: Scope::account(),
            kind,
            waiting: None,
        }
    }

    /// After `Pending`, other streams queue behind this one: poll it again when woken, or drop it.
    pub fn poll_room(&mut self, context: &mut Context<'_>) -> Poll<()> {
        loop {
            if let Some(waiting) = &mut self.waiting {
                ready!(waiting.poll_unpin(context));
                self.waiting = None;
            }
            match &self.account {
                Some(account) if !account.has_room(self.kind) => {
                    self.waiting = Some(Arc::clone(account).wait_for_room(self.kind).boxed());
                }
                _ => return Poll::Ready(()),
            }
        }
    }
}

/// A streaming body that is polled only while there is room. It must wrap everything that produces frames: hyper stops
/// polling a body that has a frame to send.
pub struct Paced<B> {
    body: B,
    pacer: Pacer,
}

impl<B> Paced<B> {
    pub fn new(body: B, kind: StreamKind) -> Self {
        let pacer = Pacer::new(kind);
        Self { body, pacer }
    }
}

impl<B: Body + Unpin> Body for Paced<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        ready!(self.pacer.poll_room(context));
        Pin::new(&mut self.body).poll_frame(context)
    }
}
