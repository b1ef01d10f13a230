//! What other members ask of this one.

use futures::FutureExt as _;
use openraft::raft::AppendEntriesRequest;
use quorate_proto::v1::change_request::Change;
use quorate_proto::v1::{
    AnnounceAnswer, AnnounceRequest, AppendRequest, ChangeRequest, Done, ForwardRequest,
    ReadIndexAnswer, ReadIndexRequest, Refusal, RefusalReason, TakeOverRequest, VoteRequest,
};
use quorate_store::{Incoming, Received, StoreFault};

use super::{Inner, Node};
use crate::fault::Fault;
use crate::messages::{self, invalid, refusal};
use crate::peers::{PeerAnswer, PeerRequest, WireVote};
use crate::propose::{self, unanswered_to_wire};
use crate::routing::Route;
use crate::types::{LeaderId, TypeConfig, Vote};
use crate::{encoding, snapshot};

impl Node {
    /// Why a request of that member is not to be answered, if so: it was removed, or is none. To be asked before
    /// anything is done for it.
    #[must_use]
    pub fn turns_away(&self, from: u64, request: &PeerRequest) -> Option<Refusal> {
        let roll = self.inner.rolls.borrow();
        // Before anything is applied, nobody is known.
        if roll.get(from).is_some() || roll.membership.log_id().is_none() {
            return None;
        }
        if roll.has_removed(from) {
            let message = "this member was removed from the cluster";
            return Some(refusal(RefusalReason::Removed, message));
        }
        // Who has missed something learns of new members from these very messages (Ongaro's thesis, 4.1).
        let is_raft = matches!(
            request,
            PeerRequest::Append(_)
                | PeerRequest::Vote(_)
                | PeerRequest::PreVote(_)
                | PeerRequest::Confirm(_)
                | PeerRequest::TakeOver(_)
        );
        // Who wants to be a member may say so.
        let asks_to_join = matches!(
            request,
            PeerRequest::Change(ChangeRequest { change: Some(Change::Add(member)), .. }) if member.id == from
        );
        let message = "the sender is not a known member of this cluster";
        (!is_raft && !asks_to_join).then(|| refusal(RefusalReason::Stranger, message))
    }

    /// Notes that a member has a stream of requests to this one, until the result is dropped. A leader with such a
    /// stream is replaced only after the election timeout.
    #[must_use]
    pub fn stream_from(&self, member: u64) -> impl Send + use<> {
        self.inner.evidence.stream_from(member)
    }

    /// Answers another member. Requests of one member must be given in the order they were sent, and each answer
    /// polled once before the next is asked for: that keeps what is appended in order.
    pub async fn answer(&self, from: u64, request: PeerRequest) -> PeerAnswer {
        let inner = &self.inner;
        // What a poll does must not depend on how much the task has done before: see above.
        let answer = tokio::task::unconstrained(async {
            match request {
                PeerRequest::Append(_)
                | PeerRequest::Vote(_)
                | PeerRequest::PreVote(_)
                | PeerRequest::TakeOver(_)
                    if inner.aside.is_on() =>
                {
                    Err(stopped("its disk hangs"))
                }
                PeerRequest::Append(request) => inner.append(request).await,
                PeerRequest::Vote(request) => inner.vote(&request).await,
                PeerRequest::PreVote(request) => inner.pre_vote(&request).await,
                PeerRequest::Forward(request) => inner.forwarded(request).boxed().await,
                // Not a word of it goes through consensus.
                PeerRequest::Confirm(request) => Ok(PeerAnswer::Confirm(
                    inner.log.confirm(from, request.wants_promise),
                )),
                PeerRequest::ReadIndex(request) => inner.read_index(from, request).await,
                PeerRequest::Announce(request) => inner.announced(from, request).boxed().await,
                PeerRequest::Change(request) => inner.changed(request).boxed().await,
                PeerRequest::TakeOver(request) => inner.take_over(&request).boxed().await,
                PeerRequest::LeaseRenew(_)
                | PeerRequest::LeaseTimeLeft(_)
                | PeerRequest::Hash(_)
                | PeerRequest::Version(_)
                | PeerRequest::PolicyCensus(_)
                | PeerRequest::ConfigCensus(_)
                | PeerRequest::QuotaReport(_)
                | PeerRequest::Report(_)
                | PeerRequest::TrafficBatch(_)
                | PeerRequest::TrafficQuery(_)
                | PeerRequest::TrafficFetch(_)
                | PeerRequest::Registry(_)
                | PeerRequest::Edges(_)
                | PeerRequest::AgentProbe(_)
                | PeerRequest::Detour(_) => Err(invalid("not a Raft request")),
            }
        });
        answer.await.unwrap_or_else(PeerAnswer::Refused)
    }

    /// A place for the state another member sends. Blocks for the disk.
    ///
    /// # Errors
    /// The disk failed.
    pub fn receive_snapshot(&self) -> Result<Incoming, StoreFault> {
        self.inner.store.receive()
    }

    /// Takes a state over that the leader with this vote has sent, if it is ahead of this member's; the vote this
    /// member has then.
    ///
    /// # Errors
    /// It is not of this cluster, or the member stops.
    pub async fn install_snapshot(
        &self,
        vote: &WireVote,
        state: Received,
    ) -> Result<WireVote, Refusal> {
        let inner = &self.inner;
        let snapshot = snapshot::received(state, inner.config.cluster_id).map_err(invalid)?;
        let vote = encoding::vote_from_wire(vote);
        let last = snapshot.meta.last_log_id;
        if last.is_some_and(|last| last.leader_id > vote.leader_id) {
            // It was replaced before it began to read the state out, and has applied what came after it.
            let why = "the sender was no longer the leader when it created the snapshot";
            return Err(refusal(RefusalReason::NotLeader, why));
        }
        inner.contact.heard();
        let installed = inner.raft.install_full_snapshot(vote, snapshot).await;
        let installed = installed.map_err(stopped)?;
        Ok(encoding::vote_to_wire(&installed.vote))
    }

    /// The members, as this one knows them.
    #[must_use]
    pub fn members(&self) -> Vec<quorate_proto::log::Member> {
        let members = self.status().members.into_iter();
        members
            .map(|known| encoding::member_to_wire(known.id, &known.member))
            .collect()
    }
}

type Answer = Result<PeerAnswer, Refusal>;

impl Inner {
    async fn append(&self, request: AppendRequest) -> Answer {
        let request = messages::append_from_wire(request).map_err(|error| {
            if let encoding::Unreadable::Unknown(_) = error {
                self.fault.report(Fault::Unsupported(error.to_string()));
            }
            invalid(error)
        })?;
        self.ensure_same_history(&request)?;
        if !self.knows_newer_than(&request.vote.leader_id) {
            self.contact.heard();
        }
        let appended = self.raft.append_entries(request).await;
        let appended = appended.map_err(stopped)?;
        Ok(PeerAnswer::Append(messages::appended_to_wire(&appended)))
    }

    fn saved_vote(&self) -> Option<Vote> {
        self.log
            .newest_vote()
            .as_ref()
            .map(encoding::vote_from_wire)
    }

    fn knows_newer_than(&self, leader: &LeaderId) -> bool {
        let newest = self.log.newest_vote();
        newest.is_some_and(|vote| (vote.term, vote.candidate) > (leader.term, leader.node_id))
    }

    /// Ends this member if the leader has another entry where this one has a committed one: the two have different
    /// histories. It happens when only some initial members were restored, or when a majority has lost committed
    /// entries. Consensus would take the entries for the same, and the members would differ from then on.
    fn ensure_same_history(
        &self,
        request: &AppendEntriesRequest<TypeConfig>,
    ) -> Result<(), Refusal> {
        let entries = request.entries.iter().map(|entry| entry.log_id);
        let ids = request.prev_log_id.into_iter().chain(entries);
        let Some((there, here)) = self.log.first_conflict(ids) else {
            return Ok(());
        };
        // Looked up last: whoever committed the entry here had saved a vote for its leader before.
        if self.knows_newer_than(&request.vote.leader_id) {
            // It was replaced, and hears so from consensus.
            return Ok(());
        }
        let why = format!(
            "this member has committed entry {here}, but the leader has entry {there} at that \
             index; either the initial members were not all restored from the same snapshot, or \
             another member was started from an older copy of its directory"
        );
        self.fault.report(Fault::Damaged(why.clone()));
        Err(invalid(why))
    }

    async fn vote(&self, request: &VoteRequest) -> Answer {
        let request =
            messages::vote_request_from_wire(request, self.saved_vote()).map_err(invalid)?;
        let answer = self.raft.vote(request).await.map_err(stopped)?;
        if answer.vote_granted {
            // The candidate gets its time before this member stands itself.
            self.contact.heard();
        }
        Ok(PeerAnswer::Vote(messages::vote_answer_to_wire(&answer)))
    }

    async fn pre_vote(&self, request: &VoteRequest) -> Answer {
        let request =
            messages::vote_request_from_wire(request, self.saved_vote()).map_err(invalid)?;
        let mut answer = self.raft.pre_vote(request.clone()).await.map_err(stopped)?;
        answer.vote_granted |= self.evidence.grants(&request, &answer);
        Ok(PeerAnswer::Vote(messages::vote_answer_to_wire(&answer)))
    }

    async fn forwarded(&self, request: ForwardRequest) -> Answer {
        self.ensure_leader()?;
        let answer = propose::accept(&self.proposer, &self.store, request).await?;
        Ok(PeerAnswer::Forward(answer))
    }

    async fn read_index(&self, from: u64, request: ReadIndexRequest) -> Answer {
        self.ensure_leader()?;
        let index = match self.barrier.confirmed_by(from, request.vote.as_ref()) {
            Some(index) => index,
            None => {
                let confirmed = self.barrier.read_index().await;
                confirmed.map_err(|error| unanswered_to_wire(&error))?
            }
        };
        Ok(PeerAnswer::ReadIndex(ReadIndexAnswer { index }))
    }

    async fn announced(&self, from: u64, request: AnnounceRequest) -> Answer {
        self.ensure_leader()?;
        let described = self.asker.changer.describe(from, request).await;
        described.map_err(|error| unanswered_to_wire(&error))?;
        Ok(PeerAnswer::Announce(AnnounceAnswer {}))
    }

    async fn changed(&self, request: ChangeRequest) -> Answer {
        self.ensure_leader()?;
        let answer = self.asker.answer(request).await?;
        Ok(PeerAnswer::Change(answer))
    }

    async fn take_over(&self, request: &TakeOverRequest) -> Answer {
        let request = messages::take_over_from_wire(request).map_err(invalid)?;
        let taken = self.raft.handle_transfer_leader(request).await;
        taken.map_err(stopped)?.map_err(invalid)?;
        Ok(PeerAnswer::TakeOver(Done {}))
    }

    /// Who asks looks for the leader itself, so that nothing is passed on in a circle.
    fn ensure_leader(&self) -> Result<(), Refusal> {
        match *self.routing.borrow() {
            Route::Here(_) => Ok(()),
            Route::To(_) | Route::Nowhere => Err(refusal(
                RefusalReason::NotLeader,
                "this member is not the leader",
            )),
        }
    }
}

fn stopped(error: impl std::fmt::Display) -> Refusal {
    refusal(RefusalReason::Stopped, error)
}
