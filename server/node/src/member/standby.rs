//! Proposes changes of the standby state, and reports that state.

use std::sync::atomic::Ordering;

use quorate_auth::Actor;
use quorate_proto::log::command::Op;
use quorate_proto::v1::standby_change::Change;
use quorate_proto::v1::{StandbyChange, StandbyState, StandbyStatusResponse};
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::ServiceError;
use quorate_server_catalog::installation;

use super::Member;

impl Member {
    pub async fn change_standby(&self, by: Actor<'_>, change: Change) -> Result<(), ServiceError> {
        let change = Some(change);
        let op = Op::Standby(StandbyChange { change });
        self.propose(by, Vec::new(), op).await.map(drop)
    }

    /// Holds back this member's proposals until the primary of this epoch is demoted.
    pub(crate) fn set_replaced(&self, epoch: u64) {
        self.0.replaced_epoch.store(epoch, Ordering::Relaxed);
    }

    /// Demotes a [replaced](Self::set_replaced) cluster, unless it is a standby by now or has been promoted again.
    pub(crate) async fn demote_if_replaced(&self) -> Result<(), ServiceError> {
        let epoch = self.0.replaced_epoch.load(Ordering::Relaxed);
        if epoch == 0 {
            return Ok(());
        }
        self.read_barrier().await?;
        if installation::identity(&self.catalog(), self.options().cluster_id).epoch == epoch {
            let change = Some(Change::Demote(true));
            self.propose_own(Op::Standby(StandbyChange { change }))
                .await?;
        }
        self.0.replaced_epoch.store(0, Ordering::Relaxed);
        Ok(())
    }

    /// The state as it is applied here.
    pub fn standby_status(&self) -> StandbyStatusResponse {
        let (revision, state) = self.store().standby();

        StandbyStatusResponse {
            header: Some(self.header_at(revision)),
            state: Some(state).filter(|state| *state != StandbyState::default()),
            now_ms: now_ms(),
            ..StandbyStatusResponse::default()
        }
    }
}
