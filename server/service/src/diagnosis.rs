//! The cluster's members, slots and findings, as this member sees them. Any user may read them, without a quorum.

use std::sync::Arc;
use std::time::Duration;

use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::ServiceError;
use quorate_server_diagnosis::{ClusterReport, Observation, SlotReport};
use quorate_server_node::member::Member;
use tokio::time::timeout;

use super::{Caller, Service};

/// Timeout for the other members' reports, and for the read that proves a quorum.
pub(super) const REPORT_TIMEOUT: Duration = Duration::from_millis(1_500);
pub(super) const MAX_REPORT_AGE: Duration = Duration::from_secs(1);

impl Service {
    pub async fn cluster_report(
        &self,
        caller: &Caller,
    ) -> Result<Arc<ClusterReport>, ServiceError> {
        let (admin, _) = self.admit_at_member(caller)?;
        let observing = Box::pin(observe(admin.member.clone()));
        admin.report.get(MAX_REPORT_AGE, observing).await
    }

    pub fn slot_report(&self, caller: &Caller) -> Result<SlotReport, ServiceError> {
        let (admin, _) = self.admit_at_member(caller)?;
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
