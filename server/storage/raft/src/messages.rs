//! Between openraft's messages and those on the wire.

use quorate_proto::v1::append_answer::Outcome as AppendOutcome;
use quorate_proto::v1::{self as wire, RefusalReason};

use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteRequest,
    VoteResponse,
};

use crate::encoding::{
    Unreadable, decode_entry, encode_entry, log_id_from_wire, log_id_to_wire, vote_from_wire,
    vote_to_wire,
};
use crate::types::{LogId, TypeConfig, Vote};

pub(crate) fn append_to_wire(request: &AppendEntriesRequest<TypeConfig>) -> wire::AppendRequest {
    wire::AppendRequest {
        vote: Some(vote_to_wire(&request.vote)),
        previous: request.prev_log_id.as_ref().map(log_id_to_wire),
        entries: request
            .entries
            .iter()
            .map(|entry| encode_entry(entry).into())
            .collect(),
        committed: request.leader_commit.as_ref().map(log_id_to_wire),
    }
}

pub(crate) fn append_from_wire(
    request: wire::AppendRequest,
) -> Result<AppendEntriesRequest<TypeConfig>, Unreadable> {
    let entries: Result<Vec<_>, _> = request.entries.into_iter().map(decode_entry).collect();
    let entries = entries?;
    let previous: Option<LogId> = request.previous.as_ref().map(log_id_from_wire);
    // openraft takes for granted that they are in order.
    let first = previous.map_or(0, |id| id.index + 1);
    for (entry, expected) in entries.iter().zip(first..) {
        let index = entry.log_id.index;
        if index != expected {
            let why = format_args!("found entry {index}, expected entry {expected}");
            return Err(Unreadable::new("an append request", why));
        }
    }
    Ok(AppendEntriesRequest {
        vote: required_vote("an append request", request.vote.as_ref())?,
        prev_log_id: previous,
        entries,
        leader_commit: request.committed.as_ref().map(log_id_from_wire),
    })
}

pub(crate) fn appended_to_wire(answer: &AppendResult<TypeConfig>) -> wire::AppendAnswer {
    let done = wire::Done {};
    let outcome = match answer {
        Ok(_) => AppendOutcome::Appended(done),
        Err(AppendError::Conflict { .. }) => AppendOutcome::Conflict(done),
        Err(AppendError::HigherVote(vote)) => AppendOutcome::HigherVote(vote_to_wire(vote)),
    };
    wire::AppendAnswer {
        outcome: Some(outcome),
    }
}

/// The response to an append of the entries after `previous`, up to `last`.
pub(crate) fn appended_from_wire(
    answer: &wire::AppendAnswer,
    previous: Option<LogId>,
    last: Option<LogId>,
) -> Result<AppendResult<TypeConfig>, Unreadable> {
    let invalid = |why| Unreadable::new("an append response", why);
    Ok(match &answer.outcome {
        Some(AppendOutcome::Appended(_)) => Ok(last),
        Some(AppendOutcome::Conflict(_)) => Err(AppendError::Conflict {
            log_id: previous.ok_or_else(|| invalid("a conflict before the first entry"))?,
            hint: None,
        }),
        Some(AppendOutcome::HigherVote(vote)) => Err(AppendError::HigherVote(vote_from_wire(vote))),
        None => return Err(invalid("the message is empty")),
    })
}

pub(crate) fn vote_request_to_wire(request: &VoteRequest<TypeConfig>) -> wire::VoteRequest {
    wire::VoteRequest {
        vote: Some(vote_to_wire(&request.vote)),
        last_log: request.last_log_id.as_ref().map(log_id_to_wire),
        leadership_transfer: request.leadership_transfer_from.is_some(),
    }
}

/// The wire does not name the leader behind a transfer. Reads and leases do not rely on openraft's lease, so a transfer
/// overrides that of `own`, the receiver's vote, unless that is of the candidate's term already.
pub(crate) fn vote_request_from_wire(
    request: &wire::VoteRequest,
    own: Option<Vote>,
) -> Result<VoteRequest<TypeConfig>, Unreadable> {
    let vote = required_vote("a vote request", request.vote.as_ref())?;
    Ok(VoteRequest {
        vote,
        last_log_id: request.last_log.as_ref().map(log_id_from_wire),
        leadership_transfer_from: own
            .filter(|own| request.leadership_transfer && own.leader_id.term < vote.leader_id.term),
    })
}

pub(crate) fn vote_answer_to_wire(answer: &VoteResponse<TypeConfig>) -> wire::VoteAnswer {
    wire::VoteAnswer {
        vote: Some(vote_to_wire(&answer.vote)),
        granted: answer.vote_granted,
        last_log: answer.last_log_id.as_ref().map(log_id_to_wire),
    }
}

pub(crate) fn vote_answer_from_wire(
    answer: &wire::VoteAnswer,
) -> Result<VoteResponse<TypeConfig>, Unreadable> {
    Ok(VoteResponse {
        vote: required_vote("a vote response", answer.vote.as_ref())?,
        vote_granted: answer.granted,
        last_log_id: answer.last_log.as_ref().map(log_id_from_wire),
    })
}

pub(crate) fn take_over_to_wire(
    request: &TransferLeaderRequest<TypeConfig>,
) -> wire::TakeOverRequest {
    wire::TakeOverRequest {
        leader: Some(vote_to_wire(request.from_leader())),
        to: *request.to_node_id(),
        last_log: request.last_log_id().map(log_id_to_wire),
    }
}

pub(crate) fn take_over_from_wire(
    request: &wire::TakeOverRequest,
) -> Result<TransferLeaderRequest<TypeConfig>, Unreadable> {
    Ok(TransferLeaderRequest::new(
        required_vote("a leadership transfer request", request.leader.as_ref())?,
        request.to,
        request.last_log.as_ref().map(log_id_from_wire),
    ))
}

fn required_vote(what: &str, vote: Option<&quorate_proto::log::Vote>) -> Result<Vote, Unreadable> {
    vote.map(vote_from_wire)
        .ok_or_else(|| Unreadable::new(what, "the vote is missing"))
}

/// An answer that says that nothing was done.
pub(crate) fn refusal(reason: RefusalReason, message: impl std::fmt::Display) -> wire::Refusal {
    wire::Refusal {
        reason: reason.into(),
        message: message.to_string(),
    }
}

/// As [`refusal`], for a request that makes no sense.
pub(crate) fn invalid(why: impl std::fmt::Display) -> wire::Refusal {
    refusal(RefusalReason::Invalid, why)
}
