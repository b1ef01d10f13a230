//! The cluster's members, slots and findings, as this member sees them. Any user may read them, without a quorum.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;
use tonic::Status;

use super::{Caller, Service};
use crate::diagnosis::{ClusterReport, Observation, SlotReport};
use crate::member::Member;
use crate::member::v2::now_ms;
use crate::status::from_error;

/// For the other members' reports, and for the read that proves a quorum.
const REPORT_TIMEOUT: Duration = Duration::from_millis(1_500);
const MAX_REPORT_AGE: Duration = Duration::from_secs(1);

impl Service {
    pub(crate) async fn cluster_report(
        &self,
        caller: &Caller,
    ) -> Result<Arc<ClusterReport>, Status> {
        let member = self.admit_anyone(caller)?;
        let (admin, _) = self.admit_operator(caller).map_err(from_error)?;
        let observing = Box::pin(observe(member.clone()));
        admin.report.get(MAX_REPORT_AGE, observing).await
    }

    pub(crate) fn slot_report(&self, caller: &Caller) -> Result<SlotReport, Status> {
        self.admit_anyone(caller)?;
        let (admin, _) = self.admit_operator(caller).map_err(from_error)?;
        Ok(admin.placement().into())
    }
}

async fn observe(member: Member) -> ClusterReport {
    let checked_at_ms = now_ms();
    let reading = async {
        let barrier = || timeout(REPORT_TIMEOUT, member.read_barrier());
        member.has_leader() && matches!(barrier().await, Ok(Ok(())))
    };
    let (has_quorum, members) = tokio::join!(reading, member.member_statuses(REPORT_TIMEOUT));
    let seen = Observation {
        status: member.status(),
        has_quorum,
        members,
    };
    ClusterReport::new(seen, member.options().cluster_version.get(), checked_at_ms)
}
