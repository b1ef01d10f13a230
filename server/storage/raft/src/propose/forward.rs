//! Batches of a member that does not lead: sent to the leader, whose answers are passed on once they can be read
//! here too.
//!
//! A batch that may have arrived is never sent again. If the leader is lost meanwhile, its callers are told that
//! nobody knows what became of it. One that has handed the leadership over still answers: what it did not take is sent
//! to the next.

use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::join_all;
use quorate_proto::log::CommandBatch;
use quorate_proto::v1::forward_outcome::Outcome as WireOutcome;
use quorate_proto::v1::{
    Done, ForwardAnswer, ForwardOutcome, ForwardRequest, Refusal, RefusalReason,
};
use quorate_store::{EtcdError, Reply, Store};

use super::{Answer, Applied, Pending, Place, Proposer, Replier, Shared, Waiting};
use crate::error::ProposeError;
use crate::messages::{invalid, refusal};
use crate::peers::{PeerAnswer, PeerError, PeerRequest};
use crate::routing::{Leader, Route};
use crate::types::Payload;
use crate::{answering, encoding};

/// How long a leader that was replaced may take to say what became of a batch, unless it was silent.
const LAST_WORD_WITHIN: Duration = Duration::from_millis(500);

/// Sends a batch to the leader.
pub(super) fn submit(place: Place, leader: Leader, batch: Vec<Pending<Replier>>) {
    let shared = Arc::clone(&place.shared);
    if batch.iter().any(|pending| pending.passed_on) {
        // Not further: the member that has passed it on looks for the leader itself.
        return Shared::retry(place, batch);
    }
    let (payload, waiting) = Waiting::of(batch);
    let request = PeerRequest::Forward(ForwardRequest {
        batch: payload.encoded().clone(),
    });
    let call = shared.parts.peers.call(leader.id, request);
    let runtime = shared.parts.runtime.clone();
    runtime.spawn(async move {
        let mut place = Some(place);
        let replaced = || async {
            let mut routing = shared.parts.routing.clone();
            let _ = routing.wait_for(|route| *route != Route::To(leader)).await;
        };
        let last_word = async {
            replaced().await;
            // The next batch goes to the next leader meanwhile.
            place = None;
            tokio::time::sleep(LAST_WORD_WITHIN).await;
        };
        let silent = shared
            .parts
            .evidence
            .until_silent(leader)
            .then(|()| replaced());
        let answer = tokio::select! {
            biased;
            answer = call => answer,
            () = last_word => Err(PeerError::unanswered("the leader changed")),
            () = silent => Err(PeerError::unanswered("the leader is silent")),
            () = tokio::time::sleep(shared.answer_within) => {
                return answer_all(waiting, &ProposeError::Timeout);
            }
        };
        let place = place.unwrap_or_else(|| Place::extra(&shared));
        answered(place, payload, waiting, answer).await;
    });
}

async fn answered(
    place: Place,
    payload: Payload,
    waiting: Vec<Waiting>,
    answer: Result<PeerAnswer, PeerError>,
) {
    let shared = Arc::clone(&place.shared);
    match answer {
        Ok(PeerAnswer::Forward(answer)) if answer.outcomes.len() == waiting.len() => {
            let index = answer.index;
            let settled = if answer.outcomes.iter().any(wants_a_leader) {
                let batch = Waiting::into_batch(payload, waiting);
                let both = batch.into_iter().zip(answer.outcomes);
                let (again, settled): (Vec<_>, Vec<_>) =
                    both.partition(|(_, outcome)| wants_a_leader(outcome));
                let again = again.into_iter().map(|(pending, _)| pending);
                Shared::retry(place, again.collect());
                let settled = settled.into_iter();
                settled
                    .map(|(pending, outcome)| (pending.reply, outcome))
                    .collect()
            } else {
                // The next batch is sent while this one is applied here.
                drop(place);
                let repliers = waiting.into_iter().map(|waiting| waiting.reply);
                repliers.zip(answer.outcomes).collect()
            };
            pass_on(&shared, index, settled).await;
        }
        Ok(PeerAnswer::Refused(refused)) if was_not_taken(&refused) => {
            Shared::retry(place, Waiting::into_batch(payload, waiting));
        }
        Err(error) if !error.sent => {
            tracing::debug!(%error, "the leader is unreachable");
            Shared::retry(place, Waiting::into_batch(payload, waiting));
        }
        Ok(PeerAnswer::Refused(refused)) => answer_all(waiting, &unanswered(&refused)),
        Ok(_) | Err(_) => answer_all(waiting, &ProposeError::LeaderChanged),
    }
}

/// Whether a command was not proposed because whoever was asked does not lead any more: the next leader can have it.
fn wants_a_leader(outcome: &ForwardOutcome) -> bool {
    match &outcome.outcome {
        Some(WireOutcome::Unanswered(refused)) => was_not_taken(refused),
        _ => false,
    }
}

/// Answers when the outcomes, up to this index, can be read here: whoever has written something here finds it here.
async fn pass_on(shared: &Arc<Shared>, index: u64, outcomes: Vec<(Replier, ForwardOutcome)>) {
    let mut applied = shared.parts.applied.clone();
    let reached = applied.wait_for(|applied| *applied >= Some(index));
    let reached = tokio::time::timeout(shared.answer_within, reached).await;
    answering::together(|| {
        for (reply, outcome) in outcomes {
            let answer = match reached {
                Ok(Ok(_)) => outcome_from_wire(outcome, index),
                Ok(Err(_)) => Err(shared.lost()),
                Err(_) => Err(ProposeError::Timeout),
            };
            // Those who gave up are gone.
            let _ = reply.send(answer);
        }
    });
}

pub(super) fn answer_all(waiting: Vec<Waiting>, error: &ProposeError) {
    for waiting in waiting {
        let _ = waiting.reply.send(Err(error.clone()));
    }
}

/// Proposes what another member has passed on. Its commands wait with those of this member.
pub(crate) async fn accept(
    proposer: &Proposer,
    store: &Store,
    request: ForwardRequest,
) -> Result<ForwardAnswer, Refusal> {
    let batch =
        encoding::decode::<CommandBatch>("a forwarded batch", request.batch).map_err(invalid)?;
    let proposed = batch.commands.into_iter().map(|command| async {
        // Whoever passed it on has done so too, but perhaps by other rules: an older version's.
        store
            .validate_forwarded(&command)
            .map_err(ProposeError::Etcd)?;
        proposer.enqueue(command, true).await
    });
    let mut answers = Box::pin(join_all(proposed));
    // All of them are queued when they are polled first, and so go together here, too.
    let gathering = proposer.gather();
    let first = futures::poll!(&mut answers);
    drop(gathering);
    let answers = match first {
        Poll::Ready(answers) => answers,
        Poll::Pending => answers.await,
    };
    let indexes = answers.iter().filter_map(|answer| answer.as_ref().ok());
    Ok(ForwardAnswer {
        index: indexes.map(|applied| applied.index).max().unwrap_or(0),
        outcomes: answers.into_iter().map(outcome_to_wire).collect(),
    })
}

fn outcome_to_wire(answer: Answer) -> ForwardOutcome {
    let outcome = match answer {
        Ok(Applied { reply, .. }) => match reply {
            Reply::Put(response) => WireOutcome::Put(response),
            Reply::DeleteRange(response) => WireOutcome::DeleteRange(response),
            Reply::Txn(response) => WireOutcome::Txn(response),
            Reply::Compact(response) => WireOutcome::Compact(response),
            Reply::LeaseGrant(response) => WireOutcome::LeaseGrant(response),
            Reply::LeaseRevoke(response) => WireOutcome::LeaseRevoke(response),
            Reply::LeaseCheckpoint => WireOutcome::LeaseCheckpoint(Done {}),
            Reply::Alarm(response) => WireOutcome::Alarm(response),
            Reply::Amended(done) => WireOutcome::Amended(done),
            Reply::V2(outcome) => WireOutcome::V2(outcome),
            Reply::Consul(outcome) => WireOutcome::Consul(outcome),
            Reply::Queue(outcome) => WireOutcome::Queue(outcome),
        },
        Err(ProposeError::Etcd(error)) => WireOutcome::Refused(error.message().to_owned()),
        Err(error) => WireOutcome::Unanswered(unanswered_to_wire(&error)),
    };
    ForwardOutcome {
        outcome: Some(outcome),
    }
}

fn outcome_from_wire(outcome: ForwardOutcome, index: u64) -> Answer {
    let reply = match outcome.outcome {
        Some(WireOutcome::Put(response)) => Reply::Put(response),
        Some(WireOutcome::DeleteRange(response)) => Reply::DeleteRange(response),
        Some(WireOutcome::Txn(response)) => Reply::Txn(response),
        Some(WireOutcome::Compact(response)) => Reply::Compact(response),
        Some(WireOutcome::LeaseGrant(response)) => Reply::LeaseGrant(response),
        Some(WireOutcome::LeaseRevoke(response)) => Reply::LeaseRevoke(response),
        Some(WireOutcome::LeaseCheckpoint(Done {})) => Reply::LeaseCheckpoint,
        Some(WireOutcome::Alarm(response)) => Reply::Alarm(response),
        Some(WireOutcome::Amended(done)) => Reply::Amended(done),
        Some(WireOutcome::V2(outcome)) => Reply::V2(outcome),
        Some(WireOutcome::Consul(outcome)) => Reply::Consul(outcome),
        Some(WireOutcome::Queue(outcome)) => Reply::Queue(outcome),
        Some(WireOutcome::Refused(text)) => return Err(refused(&text)),
        Some(WireOutcome::Unanswered(refused)) => return Err(unanswered(&refused)),
        None => return Err(ProposeError::LeaderChanged),
    };
    Ok(Applied { reply, index })
}

/// A refusal with etcd's text, as the leader sent it.
pub(crate) fn refused(text: &str) -> ProposeError {
    let known = EtcdError::all().find(|error| error.message() == text);
    // A newer leader's word for it: it did not take effect, but there is no knowing why.
    known.map_or(ProposeError::LeaderChanged, ProposeError::Etcd)
}

/// Whether another attempt may go better, and does no harm.
fn was_not_taken(refused: &Refusal) -> bool {
    matches!(
        refused.reason(),
        RefusalReason::NotLeader | RefusalReason::Stranger
    )
}

/// What the leader said, as this member's callers hear it.
pub(crate) fn unanswered(refused: &Refusal) -> ProposeError {
    match refused.reason() {
        // The leader may not have heard of a new member yet.
        RefusalReason::NotLeader | RefusalReason::Stranger => {
            ProposeError::NoLeader { leader: None }
        }
        RefusalReason::Removed => ProposeError::Stopped,
        RefusalReason::TooManyRequests => ProposeError::TooManyRequests,
        RefusalReason::Timeout => ProposeError::Timeout,
        RefusalReason::TooLarge => ProposeError::TooLarge { bytes: 0, limit: 0 },
        // The leader stops, or has failed: what was under way there may still take effect.
        RefusalReason::LeaderChanged
        | RefusalReason::Stopped
        | RefusalReason::Invalid
        | RefusalReason::Unspecified => ProposeError::LeaderChanged,
    }
}

/// Why this member has no answer, for the one that asked.
pub(crate) fn unanswered_to_wire(error: &ProposeError) -> Refusal {
    let reason = match error {
        // Whoever asked may try again, wherever the leader is then.
        ProposeError::NoLeader { .. } | ProposeError::NotProposed | ProposeError::Stopped => {
            RefusalReason::NotLeader
        }
        ProposeError::LeaderChanged => RefusalReason::LeaderChanged,
        ProposeError::Timeout => RefusalReason::Timeout,
        ProposeError::TooManyRequests => RefusalReason::TooManyRequests,
        ProposeError::TooLarge { .. } => RefusalReason::TooLarge,
        ProposeError::Fault(_) => RefusalReason::Stopped,
        ProposeError::Etcd(_) => RefusalReason::Invalid,
    };
    refusal(reason, error)
}
