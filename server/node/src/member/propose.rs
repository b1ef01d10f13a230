//! Proposes a command: the checks before it enters the log, and the bound on its response.

use std::sync::atomic::Ordering;

use prost::Message as _;
use quorate_auth::Actor;
use quorate_proto::log::bounded_write::Write;
use quorate_proto::log::command::Op;
use quorate_proto::log::{BoundedWrite, Command};
use quorate_proto::v1::ServiceScope;
use quorate_raft::{ProposeError, Reply};
use quorate_server_base::service_error::{self, ServiceError};
use quorate_store::EtcdError;

use super::{Member, propose_error};
use crate::executor;

impl Member {
    pub(super) fn ensure_writable(&self) -> Result<(), ServiceError> {
        if self.0.options.read_only {
            return Err(service_error::read_only());
        }
        Ok(())
    }

    /// `operates` is for an amendment: see [`amend_for`](Self::amend_for).
    pub(super) async fn propose(
        &self,
        by: Actor<'_>,
        operates: Vec<ServiceScope>,
        op: Op,
    ) -> Result<Reply, ServiceError> {
        self.ensure_writable()?;
        if !self.0.has_recorded_floor.load(Ordering::Relaxed) {
            Box::pin(self.record_floor()).await?;
        }
        if self.0.replaced_epoch.load(Ordering::Relaxed) != 0 {
            Box::pin(self.demote_if_replaced()).await?;
        }
        let _reserved = self.0.quotas.reserve(&self.0.store, by, &op)?;
        let command = Command { op: Some(op) };
        if command.encoded_len() > self.0.options.max_request_bytes {
            // etcd tells first what else is wrong with it.
            self.0
                .store
                .validate(&command)
                .map_err(service_error::refused)?;
            return Err(
                service_error::too_large().over_size_limit(self.0.options.max_request_bytes)
            );
        }
        let op = command.op.map(|op| self.bound_response(op));
        let is_bounded = matches!(op, Some(Op::Bounded(_) | Op::Consul(_)));
        let command = self.attribute(by, operates, Command { op });
        executor::gather_this_turn(&self.0.node);
        let _handoff = quorate_scheduler::hand_off();
        if is_bounded {
            return Box::pin(self.propose_bounded(command)).await;
        }
        self.0
            .node
            .propose(command)
            .await
            .map_err(propose_error::unanswered)
    }

    /// Proposes a command of the server itself, also at a read-only member, and waits until it is applied here.
    pub async fn propose_own(&self, op: Op) -> Result<(), ServiceError> {
        let command = self.attribute(Actor::Server, Vec::new(), Command { op: Some(op) });
        let node = &self.0.node;
        node.propose(command)
            .await
            .map_err(propose_error::unanswered)?;
        node.read_barrier().await.map_err(propose_error::unanswered)
    }

    /// Attaches the response size limit to a write that can return many keys.
    fn bound_response(&self, op: Op) -> Op {
        let write = match op {
            Op::DeleteRange(request) if request.prev_kv => Write::DeleteRange(request),
            Op::Txn(request) => Write::Txn(request),
            other => return other,
        };
        Op::Bounded(BoundedWrite {
            max_response_bytes: self.0.options.max_answer_bytes as u64,
            write: Some(write),
        })
    }

    /// Proposes again while other large responses fill the log entry. Each entry completes at least one of them.
    async fn propose_bounded(&self, command: Command) -> Result<Reply, ServiceError> {
        let deadline = tokio::time::Instant::now() + self.0.options.timing.answer;
        loop {
            match self.0.node.propose(command.clone()).await {
                Err(ProposeError::Etcd(EtcdError::EntryFull))
                    if tokio::time::Instant::now() < deadline => {}
                outcome => return outcome.map_err(propose_error::unanswered),
            }
        }
    }
}
