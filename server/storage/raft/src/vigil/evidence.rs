//! A member's evidence that its leader is gone or silent; see [`failover`](super::failover).

use std::sync::Arc;

use openraft::raft::{VoteRequest, VoteResponse};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::routing::Leader;
use crate::types::{TypeConfig, Vote};

/// A cheap handle to the evidence about the leader's process.
#[derive(Clone, Default)]
pub(crate) struct Evidence {
    /// The sender of each open stream to this member.
    streams: watch::Sender<Vec<u64>>,
    /// The vote of the leader whose process is gone.
    gone: Arc<Mutex<Option<Vote>>>,
    /// The vote of the leader that is silent.
    silent: watch::Sender<Option<Vote>>,
}

/// Counts as an open stream from a member until it is dropped.
pub(crate) struct OpenStream {
    streams: watch::Sender<Vec<u64>>,
    from: u64,
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        self.streams.send_modify(|streams| {
            if let Some(position) = streams.iter().position(|from| *from == self.from) {
                streams.swap_remove(position);
            }
        });
    }
}

impl Evidence {
    pub(crate) fn stream_from(&self, from: u64) -> OpenStream {
        let streams = self.streams.clone();
        streams.send_modify(|streams| streams.push(from));
        OpenStream { streams, from }
    }

    /// Waits until a member has an open stream to this one, or until it has none.
    pub(super) async fn until_stream(&self, from: u64, is_open: bool) {
        let mut streams = self.streams.subscribe();
        // The sender lives as long as self.
        let _ = streams.wait_for(|all| all.contains(&from) == is_open).await;
    }

    pub(super) fn set_gone(&self, leader: Option<Vote>) {
        *self.gone.lock() = leader;
    }

    pub(super) fn set_silent(&self, leader: Option<Vote>) {
        self.silent
            .send_if_modified(|known| std::mem::replace(known, leader) != leader);
    }

    /// Waits until this member takes a leader for silent.
    pub(crate) async fn until_silent(&self, leader: Leader) {
        let mut silent = self.silent.subscribe();
        // The sender lives as long as self.
        let _ = silent.wait_for(|vote| *vote == Some(leader.vote())).await;
    }

    /// Whether to grant a pre-vote that openraft has rejected only for its leader's lease: that of a failover if the
    /// leader is gone or silent, or the leader's own, as after a restart that was too quick for a refused connection.
    pub(crate) fn grants(
        &self,
        request: &VoteRequest<TypeConfig>,
        own: &VoteResponse<TypeConfig>,
    ) -> bool {
        let suspects = [*self.gone.lock(), *self.silent.borrow()];
        let is_gone =
            request.leadership_transfer_from.is_some() && suspects.contains(&Some(own.vote));
        (is_gone || request.vote.leader_id.node_id == own.vote.leader_id.node_id)
            && request.vote.leader_id.term > own.vote.leader_id.term
            && request.last_log_id >= own.last_log_id
    }
}
