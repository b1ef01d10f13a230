//! Says on the leader what a new number of voters risks.

use quorate_server_base::voters;

use crate::member::Member;

/// Watches over the members until this future is dropped.
pub async fn watch(member: Member) {
    let mut known = None;
    loop {
        let status = member.node().status();
        let voters = status.members.iter().filter(|member| !member.is_learner);
        let voters = voters.count();
        let is_new = known.replace(voters).is_some_and(|before| before != voters);
        if is_new
            && status.is_leader
            && let Some(advice) = voters::advice(voters)
        {
            tracing::warn!("{advice}");
        }
        member.node().members_change(status.members_since).await;
    }
}
