//! The sender of a request, and how long its streams are served.

use crate::throttle::Passed;
use std::net::IpAddr;
use std::task::Poll;

use futures::future::BoxFuture;
use futures::{FutureExt, Stream, StreamExt, stream};
use quorate_auth::AuthError;
use quorate_server_base::service_error::{ServiceError, denied, no_leader, server_stopped};
use quorate_server_node::auth::{Credentials, Identity, LoginSource};
use quorate_server_node::member::Member;

/// The credentials, origin and options of a request's sender, in any protocol. A stream keeps the caller that opened
/// it.
#[derive(Clone, Debug, Default)]
pub struct Caller {
    pub credentials: Credentials,
    pub login_source: LoginSource,
    /// The SDK's `quorate-login: local`: a login is checked against this member's copy, and needs no quorum.
    pub wants_local_login: bool,
    /// etcd's `hasleader`: without a leader, the caller wants an error at once, not a wait or a stale response.
    pub requires_leader: bool,
    /// The SDK's `quorate-progress: compaction`: idle watches get a progress notification after each compaction. etcd
    /// sends none then, so other clients get none.
    pub wants_compaction_progress: bool,
    /// The CLI's `quorate-roles: exact`: a member is listed as a learner for as long as it has no vote.
    pub wants_exact_roles: bool,
    /// `quorate snapshot save`, which gets Quorate's own format in etcd mode too.
    pub wants_native_snapshot: bool,
    /// `quorate snapshot save --stale`, which gets the member's own state without a quorum.
    pub accepts_stale_snapshot: bool,
    /// A grant adds to the role's rights on the same scope. In etcd's API, it replaces them.
    pub adds_rights: bool,
    /// The address that the request came from, unless it names a proxy on its way.
    pub source: Option<IpAddr>,
    /// Whether only an edge node on another host has seen `source`.
    pub is_source_reported: bool,
    /// The id of the edge node that has forwarded the request.
    pub edge: Option<u64>,
    /// Whether a read-only edge node has forwarded the request.
    pub is_read_only: bool,
    /// The namespace, in a protocol whose every request names one.
    pub namespace: Option<Box<str>>,
    pub passed: Passed,
}

/// The error for a write through a read-only edge node.
pub fn read_only_edge() -> ServiceError {
    quorate_server_base::service_error::read_only()
        .with_message("this edge node is read-only; send writes to another server")
}

impl Caller {
    /// For the requests that may read or write. A read-only edge node itself rejects those that always write.
    pub(crate) fn require_writable(&self) -> Result<(), ServiceError> {
        match self.is_read_only {
            true => Err(read_only_edge()),
            false => Ok(()),
        }
    }
    /// The caller that a stream keeps: it stays this user after the token has expired.
    pub(crate) fn pinned(&self, identity: Identity) -> Self {
        Self {
            credentials: identity.into(),
            ..self.clone()
        }
    }

    /// The same caller without its credentials.
    #[must_use]
    pub fn anonymous(&self) -> Self {
        self.pinned(Identity::Anonymous)
    }

    /// Resolves with the error that ends this caller's streams: the member stops, or is cut off from a leader that
    /// the caller requires. An ordinary election is too short to count as cut off.
    pub(super) fn end_of_stream(&self, member: &Member) -> BoxFuture<'static, ServiceError> {
        let (requires_leader, member) = (self.requires_leader, member.clone());
        Box::pin(async move {
            tokio::select! {
                () = member.stopping().cancelled_owned() => server_stopped(),
                () = member.node().cut_off(), if requires_leader => no_leader(),
            }
        })
    }

    /// Passes `responses` on until the [end of the stream](Self::end_of_stream), or until a right is `lost`.
    pub(super) fn while_served<T, S: Stream<Item = Result<T, ServiceError>> + Unpin>(
        &self,
        member: &Member,
        lost: BoxFuture<'static, AuthError>,
        mut responses: S,
    ) -> impl Stream<Item = Result<T, ServiceError>> + use<T, S> {
        let mut end = self.end_of_stream(member).fuse();
        let mut lost = lost.fuse();
        stream::poll_fn(move |context| {
            if let Poll::Ready(status) = end.poll_unpin(context) {
                return Poll::Ready(Some(Err(status)));
            }
            let response = responses.poll_next_unpin(context);
            // Afterwards, so that nothing is sent that was written after the right was revoked.
            match lost.poll_unpin(context) {
                Poll::Ready(error) => Poll::Ready(Some(Err(denied(error)))),
                Poll::Pending => response,
            }
        })
    }
}
