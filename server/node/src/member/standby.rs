//! Proposes changes of the standby state, and reports that state.

use std::time::{SystemTime, UNIX_EPOCH};

use quorate_auth::Actor;
use quorate_proto::log::command::Op;
use quorate_proto::v1::standby_change::Change;
use quorate_proto::v1::{StandbyChange, StandbyState, StandbyStatusResponse};
use quorate_server_base::service_error::ServiceError;

use super::Member;

impl Member {
    pub async fn change_standby(&self, by: Actor<'_>, change: Change) -> Result<(), ServiceError> {
        let change = Some(change);
        let op = Op::Standby(StandbyChange { change });
        self.propose(by, Vec::new(), op).await.map(drop)
    }

    /// The state as it is applied here.
    pub fn standby_status(&self) -> StandbyStatusResponse {
        let (revision, state) = self.store().standby();
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        StandbyStatusResponse {
            header: Some(self.header_at(revision)),
            state: Some(state).filter(|state| *state != StandbyState::default()),
            now_ms: now.unwrap_or_default().as_millis() as u64,
            ..StandbyStatusResponse::default()
        }
    }
}
