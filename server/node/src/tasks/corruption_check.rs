//! Makes sure that members hold the same: the leader has all of them hash their history, periodically and after a
//! member has connected, and turns an alarm on for those that differ from the majority. Such a member ends, and says
//! why: its answers can't be trusted.
//!
//! A check proceeds in slices of the history with pauses in between, so its load does not depend on the store's size, and
//! a compaction costs it only one slice.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use quorate_proto::etcdserverpb::AlarmType;
use quorate_proto::etcdserverpb::alarm_request::AlarmAction;
use quorate_proto::v1::HashRequest;
use quorate_raft::{PeerAnswer, PeerRequest};
use quorate_server_base::failure::{Exit, Failure};
use quorate_store::HashKv;
use tokio::time::Instant;

use crate::member::Member;
use crate::member::hash_check::{Hashed, Verdict, compare};
use crate::peers::Admission;

/// How long a member may take to hash its history.
const HASHED_WITHIN: Duration = Duration::from_secs(600);
/// How often it is tried again at once if history is compacted meanwhile.
const ATTEMPTS: usize = 5;
/// After a slice, the check pauses so many times as long as the hashing took. However often members reconnect, hashing
/// then takes about 2% of the time.
const PAUSE_FACTOR: u32 = 50;
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// How often to look whether this member's own state is doubted.
const EVERY: Duration = Duration::from_millis(250);

/// Compares the members again and again, until this future is dropped.
pub async fn compare_members(member: Member, admission: Arc<Admission>, interval: Duration) {
    let mut pause = Duration::ZERO;
    loop {
        let connected = async {
            tokio::time::sleep(pause).await;
            admission.connected.notified().await;
            while !member.node().is_leader() {
                member.node().leadership_changes(MIN_PAUSE).await;
            }
        };
        // A check is due either way.
        let _ = tokio::time::timeout(interval, connected).await;
        let (mut after, last) = (0, member.store().revision());
        pause = Duration::ZERO;
        while after < last && member.node().is_leader() {
            tokio::time::sleep(pause).await;
            let (end, hashing) = compare_slice(&member, &admission, after, last).await;
            (after, pause) = (end, hashing * PAUSE_FACTOR);
        }
        pause = pause.max(MIN_PAUSE);
    }
}

/// Compares the slice that follows revision `after`. Returns its last revision, and how long this member has hashed.
async fn compare_slice(
    member: &Member,
    admission: &Admission,
    after: i64,
    last: i64,
) -> (i64, Duration) {
    let (mut end, mut hashing) = (last, Duration::ZERO);
    for _ in 0..ATTEMPTS {
        let began = Instant::now();
        let own = member.hash_next_slice(after, last).await;
        hashing += began.elapsed();
        let Ok(own) = own else { continue };
        end = own.revision;
        if compare_once(member, admission, after, own).await {
            break;
        }
    }
    (end, hashing)
}

/// Compares the other members' hashes with this one's. Returns false if a compaction got in the way.
async fn compare_once(
    member: &Member,
    admission: &Admission,
    after_revision: i64,
    own: HashKv,
) -> bool {
    let revision = own.revision;
    let own = Hashed {
        compacted_revision: own.compacted_revision,
        hash: own.hash,
    };
    let own_id = member.options().member_id;
    let members = member.node().status().members;
    let others = members.iter().filter(|known| known.id != own_id);
    let asked = join_all(others.map(|known| async move {
        let request = PeerRequest::Hash(HashRequest {
            revision,
            after_revision,
        });
        let call = member.peers().call(known.id, request);
        match tokio::time::timeout(HASHED_WITHIN, call).await {
            Ok(Ok(PeerAnswer::Hash(answer))) => {
                let hashed = Hashed {
                    compacted_revision: answer.compacted_revision,
                    hash: answer.hash,
                };
                Some((known.id, Some(hashed)))
            }
            // It has not caught up to the revision, or has compacted it.
            Ok(Ok(_)) => Some((known.id, None)),
            // Who is away is compared when it is back.
            _ => None,
        }
    }));
    let responses: Vec<_> = asked.await.into_iter().flatten().collect();
    let hashes = responses
        .iter()
        .filter_map(|&(id, hashed)| Some((id, hashed?)));
    let mut said: BTreeMap<u64, Hashed> = hashes.collect();
    if said.len() < responses.len() {
        // Again after the pause: hashing at once would compete with the member that is catching up.
        admission.connected.notify_one();
    }
    said.insert(own_id, own);
    let verdict = compare(&said, members.len());
    match &verdict {
        Verdict::Same => tracing::debug!(revision, members = said.len(), "corruption check passed"),
        Verdict::NotComparable => {}
        Verdict::Undecided => {
            tracing::error!(
                revision,
                ?said,
                "corruption check failed: the members' hashes differ, and no majority agrees"
            );
            // It is nobody's in particular.
            doubt(member, 0).await;
        }
        Verdict::Differ(odd) => {
            tracing::error!(
                revision,
                ?said,
                "corruption check failed: some members' hashes differ from the majority's"
            );
            for id in odd {
                doubt(member, *id).await;
            }
        }
    }
    verdict != Verdict::NotComparable
}

async fn doubt(member: &Member, member_id: u64) {
    let raised = member.set_alarm(AlarmAction::Activate, member_id, AlarmType::Corrupt);
    if let Err(status) = raised.await {
        tracing::warn!(%status, "cannot raise the CORRUPT alarm; the next check will retry");
    }
}

/// Returns when this member is admitted and its state is not doubted: no client may be answered before.
pub async fn until_trusted(member: Member, admission: Arc<Admission>) {
    admission.until_open().await;
    while member.is_doubted() {
        tokio::time::sleep(EVERY).await;
    }
}

/// Returns when the majority has found this member's state to differ, with what to do.
pub async fn is_doubted(member: &Member) -> Failure {
    loop {
        if member.is_doubted() {
            // It may have been taken back while this one was away.
            let known = member.node().read_barrier().await;
            if known.is_ok() && member.is_doubted() {
                break;
            }
        }
        tokio::time::sleep(EVERY).await;
    }
    let (path, id) = (&member.options().data_dir, member.options().member_id);
    Failure::new(
        Exit::Storage,
        format!(
            "data directory {}: its data differs from the majority's, so this member \
             serves no requests; check its disk and memory, then remove member {id:016x} from the cluster and \
             --join again with an empty directory",
            path.display()
        ),
    ).caused_by_damage()
}
