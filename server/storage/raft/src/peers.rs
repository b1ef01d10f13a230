//! The way to the other members, as this room needs it. Sockets are the business of whoever implements it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use quorate_proto::v1::{peer_answer, peer_request};
use quorate_store::EtcdError;

use crate::membership::Removal;
use crate::types::Member;

/// A request to another member.
pub type PeerRequest = peer_request::Body;
/// Its answer.
pub type PeerAnswer = peer_answer::Body;
/// An answer on its way. Dropping it gives up waiting; the request may arrive all the same.
pub type PeerCall = BoxFuture<'static, Result<PeerAnswer, PeerError>>;

/// A vote, as it is sent.
pub type WireVote = quorate_proto::log::Vote;
/// The pieces of a snapshot, read as they are asked for.
pub type SnapshotPieces = BoxStream<'static, Result<Bytes, EtcdError>>;

/// Sends requests to members.
pub trait Peers: Send + Sync + 'static {
    /// Where a member is reached from now on. Told before it is called, and whenever that changes.
    fn meet(&self, id: u64, member: &Member);

    /// It is a member no longer: the way to it ends, and with it what is under way there.
    fn part(&self, id: u64);

    /// For how long the connection to a member has been up; `None` if it is down or unknown.
    fn connected_for(&self, _id: u64) -> Option<Duration> {
        None
    }

    /// Tries new connections to a member, and returns whether all its addresses refuse them, as they do when its host is
    /// up and its process is not.
    fn refuses_connections(&self, _id: u64) -> BoxFuture<'static, bool> {
        std::future::ready(false).boxed()
    }

    /// Sends a request to a member, and returns its answer.
    ///
    /// The request is behind those sent to that member before, and arrives behind them or not at all, from the
    /// moment this returns: whether or not the answer is waited for. There is no limit in time: waiting is ended by
    /// the connection's end, or by whoever waits.
    fn call(&self, id: u64, request: PeerRequest) -> PeerCall;

    /// Sends a member the whole state, and returns the vote it has when that is taken over. Dropping the future
    /// ends it.
    fn send_snapshot(
        &self,
        id: u64,
        vote: WireVote,
        pieces: SnapshotPieces,
    ) -> BoxFuture<'static, Result<WireVote, PeerError>>;
}

/// Why a request has no answer.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{why}")]
pub struct PeerError {
    /// Whether it may have arrived all the same.
    pub sent: bool,
    /// For people.
    pub why: String,
}

impl PeerError {
    /// The request did not leave this process.
    #[must_use]
    pub fn not_sent(why: impl Into<String>) -> Self {
        let why = why.into();
        Self { sent: false, why }
    }

    /// Nobody knows whether the request arrived.
    #[must_use]
    pub fn unanswered(why: impl Into<String>) -> Self {
        let why = why.into();
        Self { sent: true, why }
    }
}

/// Peers whose answers are listened to, whoever asked: one may say that this member was removed.
pub(crate) struct Attentive {
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) removal: Removal,
}

impl Peers for Attentive {
    fn meet(&self, id: u64, member: &Member) {
        self.peers.meet(id, member);
    }

    fn part(&self, id: u64) {
        self.peers.part(id);
    }

    fn connected_for(&self, id: u64) -> Option<Duration> {
        self.peers.connected_for(id)
    }

    fn refuses_connections(&self, id: u64) -> BoxFuture<'static, bool> {
        self.peers.refuses_connections(id)
    }

    fn call(&self, id: u64, request: PeerRequest) -> PeerCall {
        let removal = self.removal.clone();
        let call = self.peers.call(id, request);
        call.inspect(move |answer| removal.note(answer)).boxed()
    }

    fn send_snapshot(
        &self,
        id: u64,
        vote: WireVote,
        pieces: SnapshotPieces,
    ) -> BoxFuture<'static, Result<WireVote, PeerError>> {
        self.peers.send_snapshot(id, vote, pieces)
    }
}

/// For a member that will always be alone: it reaches nobody.
#[derive(Clone, Copy, Debug)]
pub struct NoPeers;

impl Peers for NoPeers {
    fn meet(&self, _id: u64, _member: &Member) {}

    fn part(&self, _id: u64) {}

    fn call(&self, id: u64, _request: PeerRequest) -> PeerCall {
        no_transport(id)
    }

    fn send_snapshot(
        &self,
        id: u64,
        _vote: WireVote,
        _pieces: SnapshotPieces,
    ) -> BoxFuture<'static, Result<WireVote, PeerError>> {
        no_transport(id)
    }
}

fn no_transport<T: Send + 'static>(id: u64) -> BoxFuture<'static, Result<T, PeerError>> {
    let why = format!("member {id:x} is unreachable: this member has no peer transport");
    std::future::ready(Err(PeerError::not_sent(why))).boxed()
}
