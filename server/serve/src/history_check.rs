//! Decides whether this member may take part in its cluster, by comparing its history with all other members', and
//! saves what it knows of theirs.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use quorate_raft::MemberStatus;
use quorate_server_base::peer_client;
use quorate_server_data_dir::DataDir;
use quorate_server_node::member::Member;
use quorate_server_node::peers::{Admission, Bootstrapped};

/// Pause between two rounds of comparisons, while some member differs.
const ROUND_INTERVAL: Duration = Duration::from_millis(500);
/// How often the marks are saved while they change.
const SAVE_INTERVAL: Duration = Duration::from_secs(5);

/// The outcome of a round of history comparisons for this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Admitted,
    /// Some voters differ, and neither side is a majority.
    Undecided,
    Outvoted,
}

/// `compatible` and `differing` count voters; this member is among the first if it votes.
fn verdict(compatible: usize, differing: usize, voters: usize) -> Verdict {
    if differing == 0 || compatible > voters / 2 {
        Verdict::Admitted
    } else if differing > voters / 2 {
        Verdict::Outvoted
    } else {
        Verdict::Undecided
    }
}

/// Compares at startup, and again whenever a peer differs. A member that does not respond within an election timeout
/// counts for neither side, so it cannot stop a restart.
pub(super) async fn admit(
    member: Member,
    admission: Arc<Admission>,
    bootstrapped: Option<Bootstrapped>,
) {
    if let Some(bootstrapped) = bootstrapped {
        bootstrapped.await_callers(&member).await;
    }
    let own = member.options().member_id;
    let mut last_logged = String::new();
    loop {
        let members = member.node().status().members;
        let responses = join_all(members.iter().map(|known| async {
            if known.id == own {
                return Some(None);
            }
            let compared = compare(&admission, known);
            let timeout = member.options().timing.election;
            tokio::time::timeout(timeout, compared).await.ok()?
        }))
        .await;
        let (mut voters, mut compatible, mut differing) = (0, 0, Vec::new());
        for (known, response) in members.iter().zip(responses) {
            if known.is_learner {
                continue;
            }
            voters += 1;
            match response {
                Some(Some(why)) => differing.push(format!("'{}' ({why})", known.member.name)),
                Some(None) => compatible += 1,
                None => {}
            }
        }
        let names = differing.join(", ");
        match verdict(compatible, differing.len(), voters) {
            Verdict::Admitted => {
                admission.open();
                admission.differed.notified().await;
            }
            Verdict::Outvoted => {
                return admission.reject(format!(
                    "its history differs from that of a majority of the voters, {names}; it was wiped, or is left \
                     from an earlier restore or bootstrap with the same cluster ID"
                ));
            }
            Verdict::Undecided if names == last_logged => {}
            Verdict::Undecided => {
                tracing::error!(
                    "this member's history differs from that of {names}, and neither side is a majority of the \
                     voters; start the other members, or stop the one that was wiped or is left from an earlier restore"
                );
                last_logged = names;
            }
        }
        tokio::time::sleep(ROUND_INTERVAL).await;
    }
}

/// Why a member's history differs, if it does. `None` if it does not respond.
async fn compare(admission: &Admission, known: &MemberStatus) -> Option<Option<&'static str>> {
    for url in &known.member.peer_urls {
        if let Ok(channel) = peer_client::connect(url).await
            && let Ok(difference) = admission.compare(known.id, channel).await
        {
            return Some(difference);
        }
    }
    None
}

/// Saves the marks of the other members whenever they have changed, a last time when this member stops.
pub(super) async fn save_marks(member: Member, admission: Arc<Admission>, data_dir: Arc<DataDir>) {
    let stopping = member.stopping();
    let mut saved = data_dir.peer_marks();
    let mut is_failing = false;
    loop {
        let is_last = tokio::select! {
            () = admission.met.notified() => false,
            () = tokio::time::sleep(SAVE_INTERVAL) => false,
            () = stopping.cancelled() => true,
        };
        let members = member.node().status().members;
        let marks = admission.marks(|peer| members.iter().any(|known| known.id == peer));
        if marks != saved {
            let (data_dir, to_save) = (Arc::clone(&data_dir), marks.clone());
            let written = tokio::task::spawn_blocking(move || data_dir.save_peer_marks(&to_save));
            match written.await.unwrap_or_else(|error| Err(error.into())) {
                Ok(()) => (saved, is_failing) = (marks, false),
                Err(_) if is_failing => {}
                Err(error) => {
                    tracing::warn!(%error, "cannot save the other members' log positions; retrying");
                    is_failing = true;
                }
            }
        }
        if is_last {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_majority_decides_a_difference_and_silence_is_none() {
        for (compatible, differing, voters, expected) in [
            (0, 0, 0, Verdict::Admitted),
            (1, 0, 3, Verdict::Admitted),
            (2, 1, 3, Verdict::Admitted),
            (1, 1, 3, Verdict::Undecided),
            (1, 1, 2, Verdict::Undecided),
            (2, 2, 5, Verdict::Undecided),
            (1, 2, 3, Verdict::Outvoted),
            (0, 1, 1, Verdict::Outvoted),
        ] {
            assert_eq!(verdict(compatible, differing, voters), expected);
        }
    }
}
