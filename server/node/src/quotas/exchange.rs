//! How a member learns the instances and watches at the others. In a small cluster it polls them all. In a large one it
//! asks the *collector*, which polls for everybody, so the messages grow with the number of members and not its square.
//!
//! The collector is the responding member with the lowest id. That needs no quorum, and no agreement: any member polls
//! for whoever asks it.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use quorate_proto::v1;
use quorate_raft::{PeerAnswer, PeerRequest};
use quorate_server_base::blocking::away;
use quorate_server_base::quota_terms::Resource::{Instances, Watches};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::report::{self, ClusterUse, Reports, cluster_watches};
use crate::member::Member;

pub(super) const EXCHANGE_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum interval between exchanges, since rejected watches trigger extra ones.
const MIN_EXCHANGE_INTERVAL: Duration = Duration::from_millis(100);
/// A member that takes longer counts as having no clients.
pub(super) const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(1);
/// Above the interval, so that the collector's own polls serve all regular requests.
const MAX_AGE: Duration = Duration::from_millis(1_250);
/// The collector may have to wait for one poll, and make another.
const COLLECTOR_TIMEOUT: Duration = Duration::from_millis(2_500);
/// The collectors that a member tries before it polls by itself.
const COLLECTORS: usize = 2;

#[derive(Default)]
pub(super) struct Exchange {
    /// When the last update of the use at the other members began.
    updated: Mutex<Option<Instant>>,
    /// When the last poll began, and its result. A lock of its own, because two members may ask each other.
    polled: Mutex<Option<(Instant, Arc<Reports>)>>,
}

/// The other members' reports, from a poll that began `since` then.
async fn poll(member: &Member, since: Instant) -> Arc<Reports> {
    let mut polled = member.quotas().0.exchange.polled.lock().await;
    match &*polled {
        Some((at, reports)) if *at >= since => return Arc::clone(reports),
        Some((at, _)) => sleep_until(*at + MIN_EXCHANGE_INTERVAL).await,
        None => {}
    }
    let (began, request) = (Instant::now(), v1::QuotaReportRequest::default());
    let reports = Arc::new(report::ask_others(member, request, EXCHANGE_TIMEOUT).await);
    *polled = Some((began, Arc::clone(&reports)));
    reports
}

/// Responds to the member `from`, as its collector if it asks for that.
pub(crate) async fn answer(
    member: Member,
    from: u64,
    request: v1::QuotaReportRequest,
) -> PeerAnswer {
    let Some(max_age) = request.max_age_ms else {
        return PeerAnswer::QuotaReport(report::of_member(&member, request).await);
    };
    let now = Instant::now();
    let since = now.checked_sub(Duration::from_millis(max_age.into()));
    let reports = Box::pin(poll(&member, since.unwrap_or(now))).await;
    let own = report::of_member(&member, request).await;
    let sum = away(move || {
        let mut total = reports.total_without(from);
        total.add(own);
        Ok(total.into_report())
    });
    PeerAnswer::QuotaReport(sum.await.unwrap_or_default())
}

/// The use at the other members. `None` if this member has to poll them itself.
async fn ask_collector(member: &Member, max_age: Duration) -> Option<ClusterUse> {
    let (registry, own) = (member.registry(), member.options().member_id);
    registry.slowdown()?;
    let mut candidates = registry.members();
    candidates.retain(|one| one.id < own && one.down_ms == 0 && one.node.is_some());
    for collector in candidates.into_iter().take(COLLECTORS) {
        let request = PeerRequest::QuotaReport(v1::QuotaReportRequest {
            all: false,
            max_age_ms: Some(max_age.as_millis() as u32),
        });
        let call = member.peers().call(collector.id, request);
        if let Ok(Ok(PeerAnswer::QuotaReport(report))) = timeout(COLLECTOR_TIMEOUT, call).await {
            let mut total = ClusterUse::default();
            total.add(report);
            return Some(total);
        }
    }
    None
}

/// Updates the use at the other members, unless they have been asked `since` then.
pub(super) async fn update(member: &Member, since: Instant) {
    update_within(member, since, Duration::ZERO).await;
}

/// `max_age` is that of a collector's poll.
async fn update_within(member: &Member, since: Instant, max_age: Duration) {
    let shared = &member.quotas().0;
    let mut updated = shared.exchange.updated.lock().await;
    match *updated {
        Some(at) if at >= since => return,
        Some(at) => sleep_until(at + MIN_EXCHANGE_INTERVAL).await,
        None => {}
    }
    let began = Instant::now();
    let (others, age) = match Box::pin(ask_collector(member, max_age)).await {
        Some(others) => (others, max_age),
        None => {
            let own = member.options().member_id;
            (poll(member, began).await.total_without(own), Duration::ZERO)
        }
    };
    *updated = began.checked_sub(age);
    for (subject, account) in &shared.table.load().accounts {
        let used = others.subjects.get(subject).map(|[used, _]| *used);
        for resource in [Instances, Watches] {
            account.counts.elsewhere[resource].store(resource.of(used).unwrap_or(0), Relaxed);
        }
        account.counts.peak_watches[0].fetch_max(cluster_watches(member, account), Relaxed);
    }
}

pub(super) async fn exchange_regularly(member: &Member) {
    loop {
        let next = sleep(EXCHANGE_INTERVAL);
        if !member.quotas().0.table.load().accounts.is_empty() {
            update_within(member, Instant::now(), MAX_AGE).await;
        }
        next.await;
    }
}
