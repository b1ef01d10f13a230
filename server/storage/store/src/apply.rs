//! What the log does to the state: batches in, outcomes out. No clock, no randomness.

use std::sync::Arc;

use quorate_proto::etcdserverpb::{
    AlarmResponse, CompactionResponse, DeleteRangeResponse, LeaseGrantResponse,
    LeaseRevokeResponse, PutResponse, TxnResponse,
};
use quorate_proto::log::bounded_write::Write;
use quorate_proto::log::command::Op;
use quorate_proto::log::{Command, ConsulOutcome};
use quorate_proto::v1::QueueOutcome;

use crate::error::{EtcdError, Stop, StoreFault};
use crate::range::header;
use crate::writing::Writing;

/// The last log entry applied, and what the owner of the log wants to remember with it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AppliedMark {
    /// The entry's index; 0 before the first.
    pub index: u64,
    /// Opaque here: the log's owner encodes the entry's identity and the membership in it.
    pub raft_state: Vec<u8>,
}

/// A command, and the proposer's wall clock in its entry.
#[derive(Clone, Debug, PartialEq)]
pub struct CommandWithTime {
    /// What to do.
    pub command: Command,
    /// Unix ms.
    pub proposed_at_ms: u64,
    /// The index of its log entry.
    pub entry: u64,
    /// Whether a caller on this member waits for the outcome. If not, the reply contains no keys or values.
    pub is_awaited: bool,
}

/// Committed commands to apply together; may be empty to move the mark.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ApplyBatch {
    /// In log order.
    pub commands: Vec<CommandWithTime>,
    /// Where the log stands after them.
    pub mark: AppliedMark,
}

/// The answer to an applied command. Headers carry the revision only.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// To a Put.
    Put(PutResponse),
    /// To a DeleteRange.
    DeleteRange(DeleteRangeResponse),
    /// To a Txn.
    Txn(TxnResponse),
    /// To a Compact; the rows go later, see [`crate::Store::compaction_step`].
    Compact(CompactionResponse),
    /// To a LeaseGrant.
    LeaseGrant(LeaseGrantResponse),
    /// To a LeaseRevoke.
    LeaseRevoke(LeaseRevokeResponse),
    /// To a LeaseCheckpoint.
    LeaseCheckpoint,
    /// To an Alarm: what it changed.
    Alarm(AlarmResponse),
    /// To an Amendment: whether it was made. Also to an AuthChange or a StandbyChange, which is made unless it is rejected.
    Amended(bool),
    /// To a V2Write: its event, or the v2 error with which it was rejected.
    V2(Box<quorate_v2::V2Outcome>),
    /// To a ConsulWrite; empty unless that is a transaction.
    Consul(ConsulOutcome),
    /// To a QueueChange.
    Queue(Box<QueueOutcome>),
}

/// What became of one command.
pub type Outcome = Result<Reply, EtcdError>;

/// The user of a command that can grant a lease.
fn grantor(op: &Op) -> Option<Arc<str>> {
    let Op::Attributed(attributed) = op else {
        return None;
    };
    let is_grant = matches!(
        attributed.command.as_ref()?.op,
        Some(Op::LeaseGrant(_) | Op::Consul(_) | Op::Queue(_))
    );
    (is_grant && !attributed.user.is_empty()).then(|| attributed.user.as_str().into())
}

impl Writing<'_> {
    /// Applies one command: all of it, or, if it is refused, nothing.
    pub(crate) fn apply(&mut self, command: CommandWithTime) -> Result<Outcome, StoreFault> {
        let time = &mut self.standing.proposed_at_ms;
        *time = (*time).max(command.proposed_at_ms);
        let op = command.command.op.ok_or_else(unknown_command)?;
        self.responses.begin(command.entry, command.is_awaited);
        match self.operation(op, command.proposed_at_ms) {
            Ok(reply) => {
                self.operations.count_command(&reply, &self.changes);
                self.finish_transaction();
                Ok(Ok(reply))
            }
            Err(Stop::Refused(error)) => {
                debug_assert!(self.is_untouched(), "rejected after a write");
                Ok(Err(error))
            }
            Err(Stop::Fault(fault)) => Err(fault),
        }
    }

    fn operation(&mut self, op: Op, proposed_at_ms: u64) -> Result<Reply, Stop> {
        let grantor = grantor(&op);
        let op = self.authorize(op).map_err(EtcdError::Auth)?;
        let op = op.ok_or_else(unknown_command)?;
        self.check_not_standby(&op)?;
        Ok(match op {
            Op::Put(mut request) => {
                request.prev_kv &= self.responses.is_awaited();
                self.check_space()?;
                self.check_lease(&request)?;
                self.check_put(&request)?;
                Reply::Put(self.put(request)?)
            }
            Op::DeleteRange(request) => self.write(Write::DeleteRange(request), None)?,
            Op::Txn(request) => self.write(Write::Txn(request), None)?,
            Op::Bounded(bounded) => {
                let write = bounded.write.ok_or_else(unknown_command)?;
                let limit = usize::try_from(bounded.max_response_bytes).unwrap_or(usize::MAX);
                self.write(write, Some(limit))?
            }
            Op::Compact(request) => Reply::Compact(self.compact(request.revision)?),
            Op::LeaseGrant(request) => {
                self.check_space()?;
                Reply::LeaseGrant(self.grant_lease(&request, grantor)?)
            }
            Op::LeaseRevoke(request) => Reply::LeaseRevoke(self.revoke_lease(request.id)?),
            Op::LeaseCheckpoint(request) => {
                self.checkpoint_leases(&request);
                Reply::LeaseCheckpoint
            }
            Op::Auth(request) => {
                let change = request.change.ok_or_else(unknown_command)?;
                let deleted = match &change {
                    quorate_auth::Change::DeleteUser(name) => Some(name.clone()),
                    _ => None,
                };
                let changed = self.standing.catalog.change_auth(change);
                changed.map_err(EtcdError::Auth)?;
                if let Some(user) = deleted {
                    self.disown_sessions(&user);
                }
                Reply::Amended(true)
            }
            Op::Standby(request) => {
                let change = request.change.ok_or_else(unknown_command)?;
                self.change_standby(change, proposed_at_ms)?;
                Reply::Amended(true)
            }
            Op::Attributed(_) => return Err(unknown_command().into()),
            Op::V2(write) => Reply::V2(Box::new(self.write_v2(&write)?)),
            Op::Consul(write) => {
                let change = write.change.ok_or_else(unknown_command)?;
                Reply::Consul(self.write_consul(change, grantor)?)
            }
            Op::Queue(change) => {
                let outcome = self.write_queue(*change, proposed_at_ms, grantor)?;
                Reply::Queue(Box::new(outcome))
            }
            Op::Alarm(request) => Reply::Alarm(self.alarm(&request)),
            Op::Amend(amendment) => Reply::Amended(self.standing.catalog.amend(amendment)),
        })
    }

    /// A write whose response can be large.
    fn write(&mut self, write: Write, max_response_bytes: Option<usize>) -> Result<Reply, Stop> {
        Ok(match write {
            Write::DeleteRange(mut request) => {
                self.check_response_size(max_response_bytes, |meter| meter.delete_range(&request))?;
                request.prev_kv &= self.responses.is_awaited();
                Reply::DeleteRange(self.delete_range(&request)?)
            }
            Write::Txn(request) => Reply::Txn(self.txn(request, max_response_bytes)?),
        })
    }

    /// Moves the compacted revision. From here on reads below it are refused.
    fn compact(&mut self, revision: i64) -> Result<CompactionResponse, EtcdError> {
        if revision <= self.standing.compacted {
            return Err(EtcdError::Compacted);
        }
        if revision > self.standing.revision {
            return Err(EtcdError::FutureRevision);
        }
        self.keep_prefix_indexes(revision);
        self.standing.compacted = revision;
        Ok(CompactionResponse {
            header: header(self.standing.revision),
        })
    }
}

/// Skipping the command would let this member's state drift from the others'.
fn unknown_command() -> StoreFault {
    StoreFault::damaged("the log contains a command unknown to this version; run the newer version")
}
