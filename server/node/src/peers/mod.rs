//! The connections between members: one stream to each member this one asks something of, over which everything
//! goes, many requests in one message.
//!
//! - `link`: the stream to one member: connecting, sending, answers, and what happens when it breaks;
//! - `link_metrics`: whether that stream is up, and its round-trip times;
//! - `snapshot`: the whole state, for a member that is far behind;
//! - `outbox`: what waits to be sent, on either side;
//! - `parts`: answers that are too large for one message;
//! - `envelope`: who speaks to whom, checked on every message;
//! - `emptied`: whether this server has taken the place of a member that lost its data;
//! - `admission`, `ledger`: whether two members have the same history, checked on every connection.
//!
//! The other side is [`server`].

mod admission;
mod emptied;
mod envelope;
mod ledger;
pub mod link;
mod link_metrics;
mod outbox;
mod parts;
pub mod server;
mod snapshot;

use std::collections::HashMap;
use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use quorate_proto::v1::peer_answer::Body as PeerAnswer;
use quorate_proto::v1::{Refusal, RefusalReason};
use quorate_raft::{Member, PeerCall, PeerError, PeerRequest, Peers, SnapshotPieces, WireVote};
use quorate_server_base::peer_client::is_refused;
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;

pub use self::admission::Admission;
pub use self::emptied::Bootstrapped;
pub use self::envelope::{Party, Refused};
use self::link::Link;
pub use self::link_metrics::{LinkMetrics, RequestKind};
pub(crate) use self::outbox::Outbox;
pub(crate) use self::parts::split;

/// The ways to all other members.
pub struct PeerLinks {
    /// This member.
    party: Party,
    admission: Arc<Admission>,
    /// Where the connections live.
    runtime: Handle,
    links: Mutex<HashMap<u64, Link>>,
}

impl PeerLinks {
    /// No connections yet: they are made when there is something to send.
    pub fn new(party: Party, admission: Arc<Admission>, runtime: Handle) -> Self {
        Self {
            party,
            admission,
            runtime,
            links: Mutex::default(),
        }
    }

    /// Ends the pause before the next attempt to reach a member, which has just connected to this one.
    pub fn end_pause(&self, id: u64) {
        if let Some(link) = self.links.lock().get(&id) {
            link.end_pause();
        }
    }

    /// The metrics of the link to a member, if there is one.
    pub fn metrics(&self, id: u64) -> Option<Arc<LinkMetrics>> {
        self.links.lock().get(&id).map(Link::metrics)
    }
}

impl Peers for PeerLinks {
    fn meet(&self, id: u64, member: &Member) {
        let mut links = self.links.lock();
        links
            .entry(id)
            .and_modify(|link| link.moved(member))
            .or_insert_with(|| Link::start(self, id, member));
    }

    fn part(&self, id: u64) {
        self.links.lock().remove(&id);
    }

    fn connected_for(&self, id: u64) -> Option<std::time::Duration> {
        self.metrics(id)?.connected_for()
    }

    fn refuses_connections(&self, id: u64) -> BoxFuture<'static, bool> {
        let urls = self.links.lock().get(&id).map(Link::urls);
        let urls = urls.unwrap_or_default().into_iter();
        let probes = join_all(urls.map(|url| async move { is_refused(&url).await }));
        probes
            .map(|refused| !refused.is_empty() && !refused.contains(&false))
            .boxed()
    }

    fn call(&self, id: u64, request: PeerRequest) -> PeerCall {
        match self.links.lock().get(&id) {
            Some(link) => link.call(request).boxed(),
            None => std::future::ready(Err(stranger(id))).boxed(),
        }
    }

    /// Over a connection of its own, so that it holds up nothing else.
    fn send_snapshot(
        &self,
        id: u64,
        vote: WireVote,
        pieces: SnapshotPieces,
    ) -> BoxFuture<'static, Result<WireVote, PeerError>> {
        let link = self
            .links
            .lock()
            .get(&id)
            .map(|link| (link.urls(), link.metrics()));
        let Some((urls, metrics)) = link else {
            return std::future::ready(Err(stranger(id))).boxed();
        };
        let sending = snapshot::send(self.party.clone(), id, urls, vote, pieces, metrics);
        // The pieces are read by threads of this runtime; whoever asks has none.
        let sending = AbortOnDropHandle::new(self.runtime.spawn(sending));
        let sent = sending
            .map(|sent| sent.unwrap_or_else(|error| Err(PeerError::unanswered(error.to_string()))));
        sent.boxed()
    }
}

fn stranger(id: u64) -> PeerError {
    PeerError::not_sent(format!("{id:x} is not a member of this cluster"))
}

/// The response to a peer's request that this member does not serve.
pub(crate) fn refusal(reason: RefusalReason, message: &str) -> PeerAnswer {
    let (reason, message) = (reason.into(), message.to_owned());
    PeerAnswer::Refused(Refusal { reason, message })
}
