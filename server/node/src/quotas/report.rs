//! The use of quotas. Every member's store has the leases and the bytes. Instances, watches and requests are counted at
//! the node that serves their client. Members ask each other for them, and respond for their edge nodes too.

use std::collections::HashMap;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::future::join_all;
use quorate_proto::v1;
use quorate_raft::{PeerAnswer, PeerRequest};
use quorate_registry::{KeptInstances, Registry};
use quorate_server_base::blocking::away;
use quorate_server_base::quota_terms::Resource::{
    Instances, Leases, Requests, StoredBytes, Watches,
};
use quorate_server_base::quota_terms::{Resource, Subject};
use quorate_server_catalog::quotas::{Coverage, KeyRanges};
use quorate_store::Store;
use tokio::time::{Instant, sleep, timeout};

use super::admit::live_instances;
use super::exchange::EXCHANGE_INTERVAL;
use super::table::Account;
use super::{Quotas, edges};
use crate::member::Member;

/// How long clients have at least to resume their watches and instances, after a member has started or the watches have ended.
const RESUME_PERIOD: Duration = Duration::from_secs(60);
/// A member may first have to measure a second's requests.
const LISTING_TIMEOUT: Duration = Duration::from_secs(3);

/// The sum of members' reports.
#[derive(Default)]
pub struct ClusterUse {
    /// The use and the rejections. Requests are those at the busiest member.
    pub subjects: HashMap<Subject, [v1::QuotaAmounts; 2]>,
    /// The names of the members that did not report.
    pub unreachable: Vec<String>,
}

impl ClusterUse {
    pub(super) fn into_report(self) -> v1::QuotaReport {
        let entries = self
            .subjects
            .into_iter()
            .map(|(subject, [used, rejections])| v1::QuotaUse {
                subject: subject.to_wire(),
                quota: None,
                used: Some(used),
                rejections: Some(rejections),
            });
        v1::QuotaReport {
            entries: entries.collect(),
        }
    }

    pub(super) fn add(&mut self, report: v1::QuotaReport) {
        for entry in report.entries {
            let Ok(subject) = Subject::of(entry.subject.as_ref()) else {
                continue;
            };
            let [used, rejections] = self.subjects.entry(subject).or_default();
            for resource in Resource::ALL {
                let merge = if resource == Requests {
                    u64::max
                } else {
                    u64::saturating_add
                };
                let sum = resource.field(used).get_or_insert(0);
                let part = resource.of(entry.used);
                *sum = merge(*sum, part.unwrap_or(0));
                let sum = resource.field(rejections).get_or_insert(0);
                *sum = sum.saturating_add(resource.of(entry.rejections).unwrap_or(0));
            }
        }
    }
}

pub(super) fn instances(kept: KeptInstances<'_>, subject: &Subject) -> u64 {
    match subject {
        Subject::User(name) => kept.of_user(name) as u64,
        Subject::Namespace(name) => kept.in_namespace(name) as u64,
    }
}

pub(super) fn stored_bytes(store: &Store, keys: &KeyRanges) -> u64 {
    keys.0
        .iter()
        .map(|(key, end)| store.live_bytes(key, end))
        .sum()
}

pub(super) fn leases(store: &Store, users: &[String]) -> u64 {
    users
        .iter()
        .map(|user| store.leases().usage(user, false).held as u64)
        .sum()
}

fn watches(member: &Member, users: &[String]) -> u64 {
    let tally = member.options().limits.watches_by_user.lock();
    users
        .iter()
        .map(|user| tally.usage(user, false).held as u64)
        .sum()
}

pub(super) fn cluster_watches(member: &Member, account: &Account) -> u64 {
    watches(member, &account.users) + account.counts.elsewhere[Watches].load(Relaxed)
}

/// The part of a subject's use that is in the store.
pub fn stored_use(
    store: &Store,
    users: &[String],
    keys: &KeyRanges,
    resource: Resource,
) -> Option<u64> {
    match resource {
        StoredBytes => Some(stored_bytes(store, keys)),
        Leases => Some(leases(store, users)),
        Instances | Watches | Requests => None,
    }
}

/// The part of a subject's use that is counted at this node, and its rejections here. Only a member has watches.
fn local_use(
    quotas: &Quotas,
    member: Option<&Member>,
    registry: &Registry,
    subject: &Subject,
    users: &[String],
) -> v1::QuotaUse {
    let shared = &quotas.0;
    let (requests, table) = (shared.meter.last(), shared.table.load());
    let anonymous = match subject {
        Subject::Namespace(name) => requests.namespaces.get(name),
        Subject::User(_) => None,
    };
    let of_users = users.iter().filter_map(|user| requests.users.get(user));
    let rejections = table.accounts.get(subject).map(|account| {
        Resource::amounts(|resource| Some(account.counts.rejections[resource].load(Relaxed)))
    });
    v1::QuotaUse {
        subject: subject.to_wire(),
        quota: None,
        used: Some(v1::QuotaAmounts {
            instances: Some(instances(registry.kept_instances(), subject)),
            watches: member.map(|member| watches(member, users)),
            requests_per_second: Some(of_users.chain(anonymous).sum()),
            ..Default::default()
        }),
        rejections,
    }
}

/// A quota's limits, use and rejections.
pub type CurrentUse = (Subject, [Option<v1::QuotaAmounts>; 3]);

/// Each quota's figures, without asking another node. Requests and rejections are this node's. An edge node has only
/// the resources that it checks itself.
pub fn current(quotas: &Quotas, member: Option<&Member>, registry: &Registry) -> Vec<CurrentUse> {
    let table = quotas.0.table.load();
    let checked = |amounts: Option<v1::QuotaAmounts>| {
        Some(Resource::amounts(|resource| {
            let is_checked = member.is_some() || matches!(resource, Instances | Requests);
            resource.of(amounts).filter(|_| is_checked)
        }))
    };
    let all = table.accounts.iter().map(|(subject, account)| {
        let local = local_use(quotas, member, registry, subject, &account.users);
        let used = Resource::amounts(|resource| {
            if resource == Instances {
                return Some(live_instances(registry.kept_instances(), account));
            }
            let stored = member.and_then(|member| {
                stored_use(member.store(), &account.users, &account.keys, resource)
            });
            Some(
                stored.or(resource.of(local.used))?
                    + account.counts.elsewhere[resource].load(Relaxed),
            )
        });
        (
            subject.clone(),
            [account.limits, Some(used), local.rejections].map(checked),
        )
    });
    all.collect()
}

/// This member's report, with the use at its edge nodes: for a listing the current one, else their last instances.
pub(super) async fn of_member(member: &Member, request: v1::QuotaReportRequest) -> v1::QuotaReport {
    let own = of_node(
        member.quotas().clone(),
        Some(member.clone()),
        member.registry().clone(),
        request,
    );
    if member.traffic().edges().is_none() {
        return own.await;
    }
    let (own, mut total) = tokio::join!(own, edges::current_use(member, request));
    total.add(own);
    total.into_report()
}

/// The use at this node. It may look at every user, so it is not built on the thread that sends heartbeats.
pub(super) async fn of_node(
    quotas: Quotas,
    member: Option<Member>,
    registry: Registry,
    request: v1::QuotaReportRequest,
) -> v1::QuotaReport {
    if request.all {
        quotas.0.meter.warm_up().await;
    }
    let report = away(move || {
        let entry = |subject: &Subject, users: &[String]| {
            local_use(&quotas, member.as_ref(), &registry, subject, users)
        };
        let mut entries = if request.all {
            let catalog = member
                .as_ref()
                .map_or_else(|| quotas.0.catalog.lock().clone(), Member::catalog);
            let coverage = Coverage::new(&catalog);
            let (mut subjects, requests) = (coverage.subjects(), quotas.0.meter.last());
            let namespaces = registry.kept_instances().namespaces().into_iter();
            subjects.extend(
                namespaces
                    .chain(requests.namespaces.keys().cloned())
                    .map(Subject::Namespace),
            );
            Vec::from_iter(subjects.iter().map(|one| entry(one, coverage.users(one))))
        } else {
            let table = quotas.0.table.load();
            Vec::from_iter(
                table
                    .accounts
                    .values()
                    .map(|one| entry(&one.subject, &one.users)),
            )
        };
        entries.retain(|entry| {
            Resource::ALL
                .iter()
                .any(|one| one.of(entry.used).max(one.of(entry.rejections)) > Some(0))
        });
        Ok(v1::QuotaReport { entries })
    });
    report.await.unwrap_or_default()
}

/// The responses of the other members.
#[derive(Default)]
pub(super) struct Reports {
    by_member: Vec<(u64, v1::QuotaReport)>,
    unreachable: Vec<String>,
}

impl Reports {
    pub(super) fn total_without(&self, member: u64) -> ClusterUse {
        let mut total = ClusterUse::default();
        total.unreachable.clone_from(&self.unreachable);
        for (_, report) in self.by_member.iter().filter(|(id, _)| *id != member) {
            total.add(report.clone());
        }
        total
    }
}

pub(super) async fn ask_others(
    member: &Member,
    request: v1::QuotaReportRequest,
    limit: Duration,
) -> Reports {
    let members = member.node().status().members.into_iter();
    let others = members.filter(|known| known.id != member.options().member_id);
    let answers = join_all(others.map(|known| async move {
        let call = member
            .peers()
            .call(known.id, PeerRequest::QuotaReport(request));
        (timeout(limit, call).await, known)
    }));
    let mut total = Reports::default();
    for (answer, known) in answers.await {
        match answer {
            Ok(Ok(PeerAnswer::QuotaReport(report))) => total.by_member.push((known.id, report)),
            _ if known.member.name.is_empty() => total.unreachable.push(format!("{:x}", known.id)),
            _ => total.unreachable.push(known.member.name),
        }
    }
    total
}

/// The use of all users and namespaces at all members.
pub async fn collect(member: Member) -> ClusterUse {
    let request = v1::QuotaReportRequest {
        all: true,
        max_age_ms: None,
    };
    let others = ask_others(&member, request, LISTING_TIMEOUT);
    let (others, own) = tokio::join!(others, of_member(&member, request));
    let mut total = others.total_without(member.options().member_id);
    total.add(own);
    total
}

/// Keeps the numbers of instances and watches that may be resumed beyond a quota.
pub(super) async fn note_peaks(quotas: &Quotas, registry: &Registry) {
    let mut period = Instant::now();
    loop {
        let table = quotas.0.table.load_full();
        for account in table.accounts.values() {
            let used = live_instances(registry.kept_instances(), account);
            account.counts.earlier_instances.observe(used);
        }
        if period.elapsed() >= RESUME_PERIOD {
            period = Instant::now();
            for account in table.accounts.values() {
                let [current, previous] = &account.counts.peak_watches;
                previous.store(current.swap(0, Relaxed), Relaxed);
                account.counts.earlier_instances.end_period();
            }
        }
        sleep(EXCHANGE_INTERVAL).await;
    }
}
