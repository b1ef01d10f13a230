//! Between openraft's types and what is on disk.
//!
//! The disk format is ours (`quorate/log.proto`), so that an openraft upgrade never touches it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use quorate_proto::log as wire;
use quorate_proto::log::log_entry::Payload as WirePayload;

use crate::membership::Roll;
use crate::types::{
    Entry, EntryPayload, LeaderId, LogId, Member, Membership, Payload, StoredMembership, Suffrage,
    Vote,
};

/// What could not be read, and why, as a clause for a person.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Unreadable {
    #[error("{0}")]
    Malformed(String),
    /// Well-formed, but with content that only a newer release writes.
    #[error("{0} has a field or value unknown to this release; run the newer release")]
    Unknown(&'static str),
}

impl Unreadable {
    pub(crate) fn new(what: &str, why: impl std::fmt::Display) -> Self {
        Self::Malformed(format!("cannot decode {what}: {why}"))
    }
}

/// Decodes a message, and names it if that fails.
///
/// prost drops unknown fields, which would let members apply the same entry differently. Every release encodes
/// canonically, so a message that would encode to another length has lost something.
pub(crate) fn decode<M: prost::Message + Default>(
    what: &'static str,
    bytes: Bytes,
) -> Result<M, Unreadable> {
    let length = bytes.len();
    let message = M::decode(bytes).map_err(|error| Unreadable::new(what, error))?;
    if message.encoded_len() != length {
        return Err(Unreadable::Unknown(what));
    }
    Ok(message)
}

pub(crate) fn log_id_to_wire(id: &LogId) -> wire::LogId {
    wire::LogId {
        term: id.leader_id.term,
        leader: id.leader_id.node_id,
        index: id.index,
    }
}

pub(crate) fn log_id_from_wire(id: &wire::LogId) -> LogId {
    let leader_id = LeaderId {
        term: id.term,
        node_id: id.leader,
    };
    LogId::new(leader_id, id.index)
}

pub(crate) fn encode_log_id(id: &LogId) -> Vec<u8> {
    log_id_to_wire(id).encode_to_vec()
}

pub(crate) fn decode_log_id(bytes: &[u8]) -> Result<LogId, Unreadable> {
    let id: wire::LogId = decode("a log position", Bytes::copy_from_slice(bytes))?;
    Ok(log_id_from_wire(&id))
}

pub(crate) fn encode_entry(entry: &Entry) -> Vec<u8> {
    let payload = match &entry.payload {
        EntryPayload::Blank => None,
        EntryPayload::Normal(payload) => Some(WirePayload::Batch(payload.encoded().clone())),
        EntryPayload::Membership(membership) => {
            Some(WirePayload::Membership(membership_to_wire(membership)))
        }
    };
    let id = Some(log_id_to_wire(&entry.log_id));
    wire::LogEntry { id, payload }.encode_to_vec()
}

pub(crate) fn decode_entry(bytes: Bytes) -> Result<Entry, Unreadable> {
    let entry: wire::LogEntry = decode("a log entry", bytes)?;
    let id = entry
        .id
        .ok_or_else(|| Unreadable::new("a log entry", "the id is missing"))?;
    let payload = match entry.payload {
        None => EntryPayload::Blank,
        Some(WirePayload::Batch(encoded)) => EntryPayload::Normal(Payload::received(encoded)),
        Some(WirePayload::Membership(membership)) => {
            EntryPayload::Membership(membership_from_wire(membership)?)
        }
    };
    Ok(Entry {
        log_id: log_id_from_wire(&id),
        payload,
    })
}

pub(crate) fn vote_to_wire(vote: &Vote) -> wire::Vote {
    wire::Vote {
        term: vote.leader_id.term,
        candidate: vote.leader_id.node_id,
        committed: vote.committed,
    }
}

pub(crate) fn vote_from_wire(vote: &wire::Vote) -> Vote {
    Vote {
        leader_id: LeaderId {
            term: vote.term,
            node_id: vote.candidate,
        },
        committed: vote.committed,
    }
}

pub(crate) fn encode_vote(vote: &Vote) -> Vec<u8> {
    vote_to_wire(vote).encode_to_vec()
}

pub(crate) fn decode_vote(bytes: &[u8]) -> Result<Vote, Unreadable> {
    let vote: wire::Vote = decode("a vote", Bytes::copy_from_slice(bytes))?;
    Ok(vote_from_wire(&vote))
}

pub(crate) fn encode_truncation(after: Option<&LogId>) -> Vec<u8> {
    let after = after.map(log_id_to_wire);
    wire::Truncation { after }.encode_to_vec()
}

pub(crate) fn decode_truncation(bytes: &[u8]) -> Result<Option<LogId>, Unreadable> {
    let truncation: wire::Truncation = decode("a truncation", Bytes::copy_from_slice(bytes))?;
    Ok(truncation.after.as_ref().map(log_id_from_wire))
}

/// Whose log it is.
pub type Identity = wire::LogIdentity;

pub(crate) fn encode_identity(identity: Identity) -> Vec<u8> {
    identity.encode_to_vec()
}

pub(crate) fn decode_identity(bytes: &[u8]) -> Result<Identity, Unreadable> {
    decode("the log's identity", Bytes::copy_from_slice(bytes))
}

/// How far the state is applied, and who belongs to the cluster there. Stored with the state, in its transactions.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct AppliedState {
    pub(crate) last_applied: Option<LogId>,
    pub(crate) roll: Arc<Roll>,
}

pub(crate) fn encode_applied(cluster_id: u64, state: &AppliedState) -> Vec<u8> {
    let state = wire::AppliedState {
        cluster_id,
        last_applied: state.last_applied.as_ref().map(log_id_to_wire),
        membership_id: state.roll.membership.log_id().as_ref().map(log_id_to_wire),
        membership: Some(membership_to_wire(state.roll.membership.membership())),
        removed: state.roll.removed.clone(),
    };
    state.encode_to_vec()
}

/// Reads the applied state and the id of the cluster it belongs to. Nothing at all is the empty state.
pub(crate) fn decode_applied(bytes: &[u8]) -> Result<(Option<u64>, AppliedState), Unreadable> {
    if bytes.is_empty() {
        return Ok((None, AppliedState::default()));
    }
    let state: wire::AppliedState = decode("the applied state", Bytes::copy_from_slice(bytes))?;
    let membership = membership_from_wire(state.membership.unwrap_or_default())?;
    let roll = Roll {
        membership: StoredMembership::new(
            state.membership_id.as_ref().map(log_id_from_wire),
            membership,
        ),
        removed: state.removed,
    };
    let applied = AppliedState {
        last_applied: state.last_applied.as_ref().map(log_id_from_wire),
        roll: Arc::new(roll),
    };
    Ok((Some(state.cluster_id), applied))
}

pub(crate) fn member_to_wire(id: u64, member: &Member) -> wire::Member {
    let suffrage = match member.suffrage {
        Suffrage::OnPromotion => wire::Suffrage::Unspecified,
        Suffrage::OnceInSync => wire::Suffrage::OnceInSync,
        Suffrage::Never => wire::Suffrage::Never,
    };
    wire::Member {
        id,
        name: member.name.clone(),
        peer_urls: member.peer_urls.clone(),
        client_urls: member.client_urls.clone(),
        suffrage: suffrage.into(),
    }
}

pub(crate) fn member_from_wire(member: wire::Member) -> (u64, Member) {
    let suffrage = match member.suffrage() {
        wire::Suffrage::Unspecified => Suffrage::OnPromotion,
        wire::Suffrage::OnceInSync => Suffrage::OnceInSync,
        wire::Suffrage::Never => Suffrage::Never,
    };
    let details = Member {
        name: member.name,
        peer_urls: member.peer_urls,
        client_urls: member.client_urls,
        suffrage,
    };
    (member.id, details)
}

fn membership_to_wire(membership: &Membership) -> wire::Membership {
    let voters = membership
        .get_joint_config()
        .iter()
        .map(|ids| wire::VoterSet {
            ids: ids.iter().copied().collect(),
        });
    let members = membership
        .nodes()
        .map(|(&id, member)| member_to_wire(id, member));
    wire::Membership {
        voters: voters.collect(),
        members: members.collect(),
    }
}

fn membership_from_wire(membership: wire::Membership) -> Result<Membership, Unreadable> {
    if membership.voters.is_empty() && membership.members.is_empty() {
        return Ok(Membership::default());
    }
    let is_known = |member: &wire::Member| wire::Suffrage::try_from(member.suffrage).is_ok();
    if !membership.members.iter().all(is_known) {
        return Err(Unreadable::Unknown("the membership"));
    }
    let voters: Vec<BTreeSet<u64>> = membership
        .voters
        .into_iter()
        .map(|set| set.ids.into_iter().collect())
        .collect();
    let members: BTreeMap<u64, Member> = membership
        .members
        .into_iter()
        .map(member_from_wire)
        .collect();
    Membership::new(voters, members).map_err(|error| Unreadable::new("the membership", error))
}

#[cfg(test)]
mod tests;
