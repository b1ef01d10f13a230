//! The sender of a request, and how long its streams are served.

use std::net::IpAddr;
use std::task::Poll;

use futures::future::BoxFuture;
use futures::{FutureExt, Stream, StreamExt, stream};
use tonic::Status;

use crate::member::Member;
use crate::status::{no_leader, server_stopped};

/// What is known about the sender of a request, whatever the protocol. A stream keeps the caller that opened it.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    /// etcd's `hasleader`: without a leader, the caller wants an error at once, not a wait or a stale response.
    pub(crate) requires_leader: bool,
    /// The SDK's `quorate-progress: compaction`: idle watches get a progress notification after each compaction. etcd
    /// sends none then, so other clients get none.
    pub(crate) wants_compaction_progress: bool,
    /// The address that the request came from, unless it names a proxy on its way.
    pub(crate) source: Option<IpAddr>,
}

impl Caller {
    /// Resolves with the error that ends this caller's streams: the member stops, or is cut off from a leader that
    /// the caller requires. An ordinary election is too short to count as cut off.
    pub(super) fn end_of_stream(&self, member: &Member) -> BoxFuture<'static, Status> {
        let (requires_leader, member) = (self.requires_leader, member.clone());
        Box::pin(async move {
            tokio::select! {
                () = member.stopping().cancelled_owned() => server_stopped(),
                () = member.node().cut_off(), if requires_leader => no_leader(),
            }
        })
    }

    /// Passes `responses` on until the [end of the stream](Self::end_of_stream).
    pub(super) fn while_served<T, S: Stream<Item = Result<T, Status>> + Unpin>(
        &self,
        member: &Member,
        mut responses: S,
    ) -> impl Stream<Item = Result<T, Status>> + use<T, S> {
        let mut end = self.end_of_stream(member).fuse();
        stream::poll_fn(move |context| match end.poll_unpin(context) {
            Poll::Ready(status) => Poll::Ready(Some(Err(status))),
            Poll::Pending => responses.poll_next_unpin(context),
        })
    }
}
