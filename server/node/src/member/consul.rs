//! Proposes changes of Consul's keys and sessions.

use quorate_auth::Actor;
use quorate_proto::log::command::Op;
use quorate_proto::log::consul_write::Change;
use quorate_proto::log::{ConsulOutcome, ConsulSession, ConsulWrite};
use quorate_raft::Reply;
use quorate_server_base::service_error::{ServiceError, from_code};
use quorate_share::Usage;
use quorate_store::consul::session_count;
use quorate_types::ErrorCode;

use super::{Member, mismatch};

/// Maximum number of Consul sessions. Every member has all sessions in memory.
const MAX_SESSIONS: usize = 65_536;

impl Member {
    /// The value of `--consul-datacenter`, once the front end has started.
    pub fn consul_datacenter(&self) -> &std::sync::OnceLock<String> {
        &self.0.consul_datacenter
    }

    pub async fn write_consul(
        &self,
        by: Actor<'_>,
        change: Change,
    ) -> Result<ConsulOutcome, ServiceError> {
        let op = Op::Consul(Box::new(ConsulWrite {
            change: Some(change),
        }));
        match self.propose(by, Vec::new(), op).await? {
            Reply::Consul(outcome) => Ok(outcome),
            other => Err(mismatch(&other)),
        }
    }

    /// Creates a session, within the limits on leases and on sessions.
    pub async fn create_consul_session(
        &self,
        by: Actor<'_>,
        session: ConsulSession,
    ) -> Result<(), ServiceError> {
        let (_reservation, others) =
            self.reserve_lease(by, session.id.unwrap_or_default().lease)?;
        let total = session_count(&self.catalog()) + others;
        let is_root = self.is_root(by);
        // A user's leases include its sessions, and are counted already.
        let held = match by {
            Actor::User { name, .. } if self.auth_state().is_enabled() => {
                total.min(self.store().leases().usage(name, is_root).held + others)
            }
            _ => total,
        };
        let usage = Usage {
            total,
            held,
            is_root,
        };
        if !usage.admits(1, MAX_SESSIONS) {
            let why = format!(
                "session limit reached ({MAX_SESSIONS}); destroy unused sessions, or give them a TTL"
            );
            return Err(from_code(ErrorCode::ResourceExhausted, &why));
        }
        self.write_consul(by, Change::CreateSession(session))
            .await
            .map(drop)
    }
}
