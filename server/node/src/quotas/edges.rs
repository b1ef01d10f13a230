//! The quotas between a member and its edge nodes. While there is a quota, the member asks each of them once a second for
//! its instances, and sends the number of all others with the request.

use std::collections::HashMap;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use quorate_proto::v1::{self, edge_request, edge_response};
use quorate_registry::Registry;
use quorate_server_base::quota_terms::Resource::Instances;
use quorate_server_base::quota_terms::Subject;
use tokio::time::sleep;

use super::Quotas;
use super::admit::live_instances;
use super::exchange::{EXCHANGE_INTERVAL, EXCHANGE_TIMEOUT};
use super::report::{self, ClusterUse};
use crate::edge::Edge;
use crate::member::Member;

/// An edge node may first have to measure a second's requests. Below the timeout between members.
const LISTING_TIMEOUT: Duration = Duration::from_millis(2_500);

/// Puts the quotas in force at an edge node before it returns. The future keeps them current, until it is dropped.
pub fn keep(edge: &Edge, registry: Registry) -> impl Future<Output = ()> + use<> {
    super::follow(edge.quotas.clone(), edge.catalog.clone(), registry)
}

/// An edge node's response to its upstream.
pub async fn answer(
    quotas: Quotas,
    registry: Registry,
    request: v1::EdgeQuotaRequest,
) -> v1::QuotaReport {
    if let Some(report) = request.elsewhere {
        let mut elsewhere = ClusterUse::default();
        elsewhere.add(report);
        for (subject, account) in &quotas.0.table.load().accounts {
            account.counts.elsewhere[Instances].store(instances(&elsewhere, subject), Relaxed);
        }
    }
    report::of_node(quotas, None, registry, request.request.unwrap_or_default()).await
}

fn instances(used: &ClusterUse, subject: &Subject) -> u64 {
    used.subjects
        .get(subject)
        .and_then(|[used, _]| used.instances)
        .unwrap_or(0)
}

fn report_of<'a>(instances: impl Iterator<Item = (&'a Subject, u64)>) -> v1::QuotaReport {
    let entries = instances
        .filter(|(_, count)| *count > 0)
        .map(|(subject, count)| v1::QuotaUse {
            subject: subject.to_wire(),
            used: Some(v1::QuotaAmounts {
                instances: Some(count),
                ..Default::default()
            }),
            ..Default::default()
        });
    v1::QuotaReport {
        entries: entries.collect(),
    }
}

/// The reports of a member's edge nodes, by id. One that does not respond counts as having no clients.
async fn ask(
    member: &Member,
    request: impl Fn(u64) -> v1::EdgeQuotaRequest,
    timeout: Duration,
) -> Vec<(u64, v1::QuotaReport)> {
    let Some(edges) = member.traffic().edges() else {
        return Vec::new();
    };
    let calls = edges.call_all(&|id| edge_request::Body::Quotas(request(id)), timeout);
    let reports = calls
        .await
        .into_iter()
        .filter_map(|reply| match reply.response {
            Some(edge_response::Body::Quotas(report)) => Some((reply.id, report)),
            _ => None,
        });
    reports.collect()
}

/// The use at a member's edge nodes. Only a listing waits for them.
pub(super) async fn current_use(member: &Member, request: v1::QuotaReportRequest) -> ClusterUse {
    let mut total = ClusterUse::default();
    if request.all {
        let request = |_| v1::EdgeQuotaRequest {
            request: Some(request),
            elsewhere: None,
        };
        for (_, report) in ask(member, request, LISTING_TIMEOUT).await {
            total.add(report);
        }
    } else {
        let table = member.quotas().0.table.load();
        let accounts = table.accounts.values();
        total.add(report_of(
            accounts.map(|one| (&one.subject, one.counts.at_edges.load(Relaxed))),
        ));
    }
    total
}

pub(super) async fn exchange_regularly(member: &Member) {
    let registry = member.registry();
    // By edge node: its part of `at_edges`.
    let mut last = HashMap::<u64, ClusterUse>::new();
    loop {
        let next = sleep(EXCHANGE_INTERVAL);
        let table = member.quotas().0.table.load_full();
        let accounts = table.accounts.values();
        let everywhere = Vec::from_iter(
            accounts.map(|one| (&one.subject, live_instances(registry.kept_instances(), one))),
        );
        let request = |id| {
            let own = |subject| last.get(&id).map_or(0, |own| instances(own, subject));
            let others = everywhere
                .iter()
                .map(|(subject, all)| (*subject, all.saturating_sub(own(*subject))));
            v1::EdgeQuotaRequest {
                request: None,
                elsewhere: Some(report_of(others)),
            }
        };
        let reports = match everywhere.is_empty() {
            true => Vec::new(),
            false => ask(member, request, EXCHANGE_TIMEOUT).await,
        };
        last.clear();
        for (id, report) in reports {
            let own = last.entry(id).or_default();
            own.add(report);
            own.subjects
                .retain(|subject, _| table.accounts.contains_key(subject));
        }
        for (subject, account) in &table.accounts {
            let sum = last.values().map(|own| instances(own, subject)).sum();
            account.counts.at_edges.store(sum, Relaxed);
        }
        next.await;
    }
}
