//! Decides when a starting member's copy of the users and roles is good enough to judge requests by.
//!
//! A copy that says "enabled" always is. One that says "disabled" may only be empty or old, and would open the cluster.

use std::sync::Arc;
use std::time::Duration;

use crate::auth::Auth;
use crate::member::Member;
use crate::peers::Admission;

/// How long the other members may take to report, since requests are rejected meanwhile.
const REPORT_TIMEOUT: Duration = Duration::from_millis(300);
/// Long enough for an election.
const READY_TIMEOUT: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(5);

/// Lets the first connections wait for the copy instead of being rejected. A member that needs longer, such as one that
/// joins, must respond to health checks meanwhile.
pub async fn briefly_after(admitted: impl Future<Output = ()>, auth: Auth) {
    admitted.await;
    let _ = tokio::time::timeout(2 * REPORT_TIMEOUT, auth.until_has_copy()).await;
}

/// Delays the announcement that a member is ready. Its copy may depend on members that start only after it.
pub async fn before_ready(auth: &Auth) {
    let _ = tokio::time::timeout(READY_TIMEOUT, auth.until_has_copy()).await;
}

/// Tells `auth` when the member may serve by its own copy. Returns only why that copy makes the member's settings unsafe.
pub async fn enforce(
    member: Member,
    admission: Arc<Admission>,
    auth: Auth,
    has_joined: bool,
    is_expected: bool,
) -> String {
    // An empty directory may be a lost one. By default, a plaintext member serves discovery before its first quorum.
    let listeners = &member.options().tls.listeners;
    let must_confirm = !has_joined
        && member.node().status().applied == 0
        && (is_expected || listeners.iter().any(|listener| listener.accepts_tls));
    admission.until_open().await;
    // The entry that added this member is newer than everything that the cluster had then.
    let is_added = || {
        let status = member.node().status();
        let mut members = status.members.iter();
        status.applied > 0 && members.any(|known| known.id == status.member_id)
    };
    while has_joined && !is_added() {
        tokio::time::sleep(POLL).await;
    }
    let state = member.auth_state();
    let is_alone = member.node().status().members.len() == 1;
    if !state.is_enabled()
        && !is_alone
        && (must_confirm || state.is_configured() || is_enabled_elsewhere(&member).await)
    {
        member.set_awaits_users(true);
        while !member.auth_state().is_enabled() && member.read_barrier().await.is_err() {
            tracing::warn!(
                "rejecting client requests until there is a quorum: authentication may have been enabled without \
                 this member"
            );
            tokio::time::sleep(REPORT_TIMEOUT).await;
        }
        member.set_awaits_users(false);
    }
    if let Err(why) = auth.exposure().check(member.auth_state().is_enabled()) {
        return why.to_owned();
    }
    auth.set_has_copy();
    auth.until_exposed().await
}

/// For a member whose copy has no users, silence counts as disabled: a cluster without any must serve discovery with no quorum.
async fn is_enabled_elsewhere(member: &Member) -> bool {
    let statuses = member.member_statuses(REPORT_TIMEOUT).await;
    let mut reports = statuses.into_iter().filter_map(|status| status.report);
    reports.any(|report| report.auth_enabled)
}
