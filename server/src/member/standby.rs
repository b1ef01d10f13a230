//! Proposes changes of the standby state, and reports that state.

use std::time::{SystemTime, UNIX_EPOCH};

use quorate_auth::Actor;
use quorate_proto::log::command::Op;
use quorate_proto::v1::standby_change::Change;
use quorate_proto::v1::{StandbyChange, StandbyState, StandbyStatusResponse};
use tonic::Status;

use super::Member;
use crate::version;

impl Member {
    pub(crate) async fn change_standby(&self, by: Actor<'_>, change: Change) -> Result<(), Status> {
        self.require_version(version::STANDBY, "standby clusters")
            .await?;
        let change = Some(change);
        let op = Op::Standby(StandbyChange { change });
        self.propose(by, Vec::new(), op).await.map(drop)
    }

    /// The state as it is applied here.
    pub(crate) fn standby_status(&self) -> StandbyStatusResponse {
        let (revision, state) = self.store().standby();
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        StandbyStatusResponse {
            header: Some(self.header_at(revision)),
            state: Some(state).filter(|state| *state != StandbyState::default()),
            now_ms: now.unwrap_or_default().as_millis() as u64,
        }
    }
}

/// How far a standby is behind its source.
pub(crate) struct Lag {
    /// As of the mirror's last report.
    pub(crate) revisions: i64,
    /// The age of the newest complete state; until there is one, the time as a standby.
    pub(crate) seconds: f64,
}

impl Lag {
    /// `None` unless the cluster is a standby.
    pub(crate) fn of(status: &StandbyStatusResponse) -> Option<Self> {
        let state = status.state.as_ref().filter(|state| state.is_standby)?;
        let since_ms = match state.synced_at_ms {
            0 => state.since_ms,
            synced => synced,
        };
        Some(Self {
            revisions: (state.source_revision - status.header?.revision).max(0),
            seconds: status.now_ms.saturating_sub(since_ms) as f64 / 1e3,
        })
    }
}
