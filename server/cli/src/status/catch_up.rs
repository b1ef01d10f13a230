//! The progress of a member that is far behind, as the leader reports it.

use quorate_proto::v1::CatchUp;
use quorate_server_base::readable::size;
use quorate_server_diagnosis::{ClusterView, MemberView};
use serde_json::{Value, json};

pub(super) fn of<'a>(cluster: &'a ClusterView, member: &MemberView) -> Option<&'a CatchUp> {
    let mut all = cluster.leader_report()?.catch_ups.iter();
    all.find(|one| member.is_up && one.member_id == member.id)
}

pub(super) fn summary(progress: &CatchUp) -> String {
    match (progress.snapshot_total_bytes, &progress.failure) {
        (0, Some(failure)) => format!("cannot catch up: {failure}"),
        (0, None) => format!("catching up: {} log entries left", progress.entries_behind),
        (total, _) => {
            let (sent, total) = (size(progress.snapshot_sent_bytes), size(total));
            format!("catching up: snapshot {sent} of {total}")
        }
    }
}

pub(super) fn fields(progress: &CatchUp) -> Value {
    json!({
        "snapshot_sent_bytes": progress.snapshot_sent_bytes,
        "snapshot_total_bytes": progress.snapshot_total_bytes,
        "entries_behind": progress.entries_behind,
        "failure": progress.failure,
    })
}
