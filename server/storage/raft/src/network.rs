//! openraft's way to other members, over [`Peers`].
//!
//! Failures are `Unreachable`, not network errors, so that openraft backs off instead of retrying at once. So is a
//! pre-vote without an answer: openraft's default would count it as granted.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use openraft::OptionalSend;
use openraft::base::{BoxFuture, BoxStream};
use openraft::entry::RaftEntry as _;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};

use quorate_store::Store;
use tokio::sync::oneshot;

use crate::encoding::{vote_from_wire, vote_to_wire};
use crate::leadership::Leadership;
use crate::machine::Checkpoint;
use crate::messages;
use crate::peers::{PeerAnswer, PeerRequest, Peers};
use crate::propose::Backlog;
use crate::snapshot;
use crate::trim::Receivers;
use crate::types::{Entry, Member, TypeConfig, Vote};

/// Appends on their way to one member at a time. With a batch in each entry, a few fill any line.
const APPENDS_IN_FLIGHT: usize = 16;
/// How long word of a commit waits for an entry that is about to follow.
const PIGGYBACK_WITHIN: Duration = Duration::from_millis(2);

type Append = AppendEntriesRequest<TypeConfig>;
type Snapshot = openraft::type_config::alias::SnapshotOf<TypeConfig, Checkpoint>;
type RpcError = RPCError<TypeConfig>;
type AppendResult = Result<openraft::raft::AppendResult<TypeConfig>, RpcError>;

/// Makes connections to members.
#[derive(Clone)]
pub(crate) struct Network {
    pub(crate) peers: Arc<dyn Peers>,
    /// What a snapshot is made of.
    pub(crate) store: Store,
    /// Told of what others are told to be committed.
    pub(crate) leadership: Arc<Leadership>,
    /// To whom there is one on its way.
    pub(crate) receivers: Receivers,
    pub(crate) backlog: Backlog,
    /// How long an append may take to be on the disk there.
    pub(crate) append_within: Duration,
}

/// A connection to one member.
#[derive(Clone)]
pub(crate) struct Peer {
    network: Network,
    id: u64,
    /// As it was when the connection was made; for people.
    name: String,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, member: &Member) -> Peer {
        // It may be new to all but openraft.
        self.peers.meet(target, member);
        Peer {
            network: self.clone(),
            id: target,
            name: member.name.clone(),
        }
    }
}

impl Peer {
    fn unreachable(&self, why: impl std::fmt::Display) -> RpcError {
        let (name, id) = (&self.name, self.id);
        RPCError::Unreachable(Unreachable::from_string(format!(
            "member {name} ({id:x}): {why}"
        )))
    }

    /// Sends a request; it is on its way, in order, when this returns.
    fn ask(
        &self,
        request: PeerRequest,
        within: Duration,
    ) -> impl Future<Output = Result<PeerAnswer, RpcError>> + Send + use<> {
        let call = self.network.peers.call(self.id, request);
        let peer = self.clone();
        async move {
            match tokio::time::timeout(within, call).await {
                Ok(Ok(PeerAnswer::Refused(refusal))) => Err(peer.unreachable(refusal.message)),
                Ok(Ok(answer)) => Ok(answer),
                Ok(Err(error)) => Err(peer.unreachable(error)),
                Err(_) => Err(peer.unreachable(format_args!("no response within {within:?}"))),
            }
        }
    }

    fn append(&self, request: &Append) -> impl Future<Output = AppendResult> + Send + use<> {
        let previous = request.prev_log_id;
        let last = request.entries.last().map(Entry::log_id).or(previous);
        if let Some(committed) = &request.leader_commit {
            self.network.leadership.commits(committed.index);
        }
        let request = PeerRequest::Append(messages::append_to_wire(request));
        let asked = self.ask(request, self.network.append_within);
        let peer = self.clone();
        async move {
            match asked.await? {
                PeerAnswer::Append(answer) => messages::appended_from_wire(&answer, previous, last)
                    .map_err(|error| peer.unreachable(error)),
                other => Err(peer.mismatch(&other)),
            }
        }
    }

    async fn ask_for_vote(
        &self,
        request: PeerRequest,
        within: Duration,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        match self.ask(request, within).await? {
            PeerAnswer::Vote(answer) => {
                messages::vote_answer_from_wire(&answer).map_err(|error| self.unreachable(error))
            }
            other => Err(self.mismatch(&other)),
        }
    }

    fn mismatch(&self, answer: &PeerAnswer) -> RpcError {
        let got = std::mem::discriminant(answer);
        self.unreachable(format_args!("unexpected response type ({got:?})"))
    }
}

impl RaftNetworkV2<TypeConfig> for Peer {
    type SnapshotData = Checkpoint;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> AppendResult {
        self.append(&request).await
    }

    /// Sends what there is without waiting for the answers to what was sent before.
    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, AppendResult>, RpcError>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let peer = self.clone();
        let backlog = self.network.backlog.clone();
        let requests = Box::pin(piggyback(requests, move || backlog.is_there()));
        let mut latest = None;
        let sent = requests.map(move |request| {
            // openraft purges nothing that an open stream has yet to send, so a slow member could fill the disk.
            let answered = match request.entries.first() {
                Some(entry) if peer.network.receivers.is_cut(entry.log_id.index) => {
                    Err(peer.unreachable("too far behind the log"))
                }
                _ => Ok(peer.append(&request)),
            };
            let (ends, ended) = oneshot::channel::<()>();
            let earlier = latest.replace(ended);
            async move {
                // The timeout starts when the append before has ended: on a slow line, all in flight take longer than one.
                if let Some(earlier) = earlier {
                    let _ = earlier.await;
                }
                let answer = answered?.await?;
                drop(ends);
                Ok(answer)
            }
        });
        let answers = sent.buffered(APPENDS_IN_FLIGHT);
        // What follows a failure was sent in vain. Looking for it would wait for the next request.
        let until_failure = stream::unfold(Some(answers), |answers| async {
            let mut answers = answers?;
            let answer: AppendResult = answers.next().await?;
            let goes_on = matches!(answer, Ok(Ok(_)));
            Some((answer, goes_on.then_some(answers)))
        });
        let answers: BoxStream<'s, AppendResult> = Box::pin(until_failure);
        Box::pin(std::future::ready(Ok(answers)))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let request = PeerRequest::Vote(messages::vote_request_to_wire(&request));
        self.ask_for_vote(request, option.soft_ttl()).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let request = PeerRequest::PreVote(messages::vote_request_to_wire(&request));
        self.ask_for_vote(request, option.soft_ttl()).await
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let request = PeerRequest::TakeOver(messages::take_over_to_wire(&request));
        match self.ask(request, option.soft_ttl()).await? {
            PeerAnswer::TakeOver(_) => Ok(Ok(())),
            other => Err(self.mismatch(&other)),
        }
    }

    /// Sends the state as it is when this begins, which is no older than the snapshot openraft knows of.
    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let name = self.name.clone();
        tracing::info!(
            to = format_args!("{:x}", self.id),
            name,
            "sending a snapshot: the entries the member needs are no longer in the log"
        );
        let last = snapshot.meta.last_log_id.map_or(0, |id| id.index);
        let (network, store) = (&self.network, &self.network.store);
        let sending = Arc::new(network.receivers.send(self.id, last, store.stored_bytes()));
        let pieces = snapshot::pieces(store.clone()).inspect_ok({
            let sending = Arc::clone(&sending);
            move |piece| sending.sent(piece.len())
        });
        let sent = network
            .peers
            .send_snapshot(self.id, vote_to_wire(&vote), pieces.boxed());
        let transfer = async {
            let error = match sent.await {
                Ok(vote) => {
                    sending.arrived();
                    return Ok(SnapshotResponse::new(vote_from_wire(&vote)));
                }
                Err(error) => error,
            };
            tracing::warn!(to = format_args!("{:x}", self.id), name, %error, "snapshot transfer failed");
            let fails_again = error.sent && sending.failed(error.to_string());
            drop(sending);
            if fails_again {
                // Each attempt reads the leases and the first rows, and a cause such as a full disk lasts.
                tokio::time::sleep(network.append_within).await;
            }
            let why = format!("snapshot to member {name} ({:x}): {error}", self.id);
            Err(StreamingError::Unreachable(Unreachable::from_string(why)))
        };
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            result = transfer => result,
        }
    }
}

/// Leaves out appends that only tell of a commit, if the next one is about to tell the same.
/// Answers are cumulative, so the next one's stands for both.
fn piggyback(
    appends: impl Stream<Item = Append> + Unpin,
    expects_more: impl Fn() -> bool,
) -> impl Stream<Item = Append> {
    stream::unfold(
        (appends.fuse(), expects_more),
        |(mut appends, expects_more)| async {
            let mut append = appends.next().await?;
            if append.entries.is_empty()
                && expects_more()
                && let Ok(Some(next)) = tokio::time::timeout(PIGGYBACK_WITHIN, appends.next()).await
            {
                append = next;
            }
            Some((append, (appends, expects_more)))
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{EntryPayload, LogId};

    fn append(entries: u64) -> Append {
        let vote = Vote::new_committed(1, 1);
        let entry = |index| Entry {
            log_id: LogId::new(vote.leader_id, index),
            payload: EntryPayload::Blank,
        };
        Append {
            vote,
            prev_log_id: None,
            leader_commit: None,
            entries: (0..entries).map(entry).collect(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn word_of_a_commit_goes_with_an_entry_that_is_expected_and_else_by_itself() {
        for (expects_more, sent, waited) in [
            (true, &[1, 2, 0][..], PIGGYBACK_WITHIN),
            (false, &[1, 0, 2, 0], Duration::ZERO),
        ] {
            let began = tokio::time::Instant::now();
            let appends = stream::iter([1, 0, 2, 0].map(append)).chain(stream::pending());
            let sizes = piggyback(appends, || expects_more).map(|append| append.entries.len());
            assert_eq!(sizes.take(sent.len()).collect::<Vec<_>>().await, sent);
            assert_eq!(began.elapsed(), waited);
        }
    }
}
