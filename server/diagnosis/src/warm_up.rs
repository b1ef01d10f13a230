//! Why a member's registry has incomplete views, and for how much longer.

use std::time::Duration;

use quorate_proto::v1::{RegistryWait, RegistryWaitReason as Reason};
use quorate_server_base::readable::duration;

use super::checks::{Finding, warning};
use super::view::MemberView;

impl MemberView {
    fn waits(&self) -> impl Iterator<Item = &RegistryWait> {
        self.report.iter().flat_map(|report| &report.registry_waits)
    }

    /// One clause for each reason.
    pub fn registry_waits(&self) -> impl Iterator<Item = String> {
        self.waits()
            .map(|wait| format!("registry incomplete: {}", explain(wait).0))
    }
}

pub(super) fn findings(member: &MemberView) -> impl Iterator<Item = Finding> {
    member.waits().map(explain).map(|(clause, advice)| {
        let problem = format!(
            "has an incomplete registry, so DNS and the other front ends give no lists: {clause}"
        );
        warning("registry_incomplete", problem, advice)
    })
}

/// A clause, and the next step.
fn explain(wait: &RegistryWait) -> (String, &'static str) {
    let patience = "wait; SDKs keep their cached instances meanwhile";
    let (cause, advice) = match wait.reason() {
        Reason::GracePeriod => ("clients to register again", patience),
        Reason::ClientsReturning => ("clients that are still returning", patience),
        Reason::ReplicaUnreachable => (
            "an unreachable replica",
            "start or reconnect the members that are down; if they stay down, a restart with a shorter \
             --registry-warm-up shortens the wait",
        ),
        Reason::NoReplica => (
            "any of their replicas",
            "start the data nodes that are down; with a quorum, others replace them after --data-node-patience",
        ),
    };
    let left = wait.left_ms.map(|ms| {
        format!(
            " up to {}",
            duration(Duration::from_secs(ms.div_ceil(1_000)))
        )
    });
    (
        format!(
            "{} slots wait{} for {cause}",
            wait.slots,
            left.unwrap_or_default()
        ),
        advice,
    )
}
