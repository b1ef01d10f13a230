//! The busiest and the failing services of all namespaces, and the problems that their calls show.
//!
//! Ranking needs every service's statistics from the data nodes, so all callers share one ranking per report interval.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_alert::Problem;
use quorate_proto::v1;
use quorate_server_base::service_error::ServiceError;
use quorate_server_diagnosis::call_problems;
use quorate_server_node::member::Member;
use quorate_traffic::view::{self, CallProblem};
use quorate_types::ServiceKey;
use serde::Serialize;
use tokio::time::{Instant, timeout_at};
use utoipa::ToSchema;

use super::admin::Admin;
use super::registry_admission::ALL_NAMESPACES;
use super::{Caller, Service};

const DEFAULT_LIMIT: usize = 10;
const MAX_LIMIT: usize = 100;
/// Timeout for all pages together. It leaves time to pass over one replica that hangs.
const RANKING_TIMEOUT: Duration = Duration::from_secs(4);

/// The services with the most calls and with the most errors, over the last six report intervals.
#[derive(Debug, Serialize, ToSchema)]
pub struct Top {
    /// The services with the most calls, highest rate first.
    busiest: Vec<TopService>,
    /// The services of which at least 5% of the calls failed, by falling error ratio.
    failing: Vec<TopService>,
    /// The number of failing services, whatever the limit.
    failing_total: usize,
    /// The services whose policies refused at least 5% of the calls, by falling refusal ratio.
    refusing: Vec<TopService>,
    /// The services in neither list whose share of calls that succeed has dropped by a fifth or more, the lowest first.
    /// Absent without any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    declining: Vec<DecliningService>,
    /// The services with the problem `unsuccessful`, highest rate first. Absent without any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unsuccessful: Vec<TopService>,
    /// The number of services that had calls.
    total: usize,
    /// The calls per second of all of them.
    rate: f64,
    /// Why calls may be missing, for people. Empty if the result is complete.
    partial: Vec<String>,
    /// The user may not discover every service, and only those that it may are counted.
    filtered: bool,
}

/// The calls to one service.
#[derive(Clone, Debug, Serialize, ToSchema)]
struct TopService {
    namespace: String,
    name: String,
    /// Calls per second.
    rate: f64,
    /// Errors as a part of the calls that were neither cancelled nor refused, from 0 to 1.
    error_ratio: f64,
    /// The calls that caller lists and limits refused, from 0 to 1. They are not errors.
    refusal_ratio: f64,
    shares: view::Shares,
    /// As in a service's traffic.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    success_ratio: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    problem: Option<CallProblem>,
    /// Null if no call reported a latency.
    #[schema(required)]
    p99_ms: Option<f64>,
}

/// A service of whose calls fewer succeed than before.
#[derive(Clone, Debug, Serialize, ToSchema)]
struct DecliningService {
    namespace: String,
    name: String,
    /// From 0 to 1.
    success_ratio: f64,
    /// The same in the hour before.
    success_dropped_from: f64,
}

/// Every service that had calls, by falling rate.
pub(super) struct Ranking {
    services: Vec<TopService>,
    declining: Vec<DecliningService>,
    partial: Vec<String>,
    pub(super) calls: HashMap<ServiceKey, Calls>,
}

/// The calls to one service.
pub(super) struct Calls {
    pub(super) total: view::Figures,
    pub(super) problems: Vec<Problem>,
}

impl Admin {
    /// The ranking of this report interval, or after `patience` the previous one.
    pub(super) async fn ranking_within(&self, patience: Duration) -> Option<Arc<Ranking>> {
        let interval = self.member.traffic().interval();
        let ranking = Box::pin(rank(self.member.clone()));
        self.ranking
            .get_or_previous(interval, patience, ranking)
            .await
    }
}

impl Service {
    /// `limit` applies to each list; 0 is the default.
    pub async fn top(&self, caller: &Caller, limit: u32) -> Result<Top, ServiceError> {
        let member = self.admit_anyone(caller)?;
        let (admin, user) = self.admit_operator(caller)?;
        let filtered = user.admit_listing(ALL_NAMESPACES)?;
        let (interval, ranking) = (member.traffic().interval(), Box::pin(rank(member.clone())));
        let ranking = admin.ranking.get(interval, ranking).await?;
        let is_visible = |namespace: &str, name: &str| {
            let key = || v1::ServiceKey {
                namespace: namespace.to_owned(),
                name: name.to_owned(),
            };
            !filtered || user.may_discover(Some(&key()))
        };
        let mut visible = Vec::from_iter(
            ranking
                .services
                .iter()
                .filter(|one| is_visible(&one.namespace, &one.name)),
        );
        let declining = ranking
            .declining
            .iter()
            .filter(|one| is_visible(&one.namespace, &one.name));
        let mut unsuccessful = visible.clone();
        unsuccessful.retain(|one| one.problem == Some(CallProblem::Unsuccessful));
        // The other lists and the sums are of the calls that callers report.
        visible.retain(|one| one.rate > 0.0);
        let mut failing = visible.clone();
        failing.retain(|one| one.error_ratio >= view::FAILING_RATIO);
        failing.sort_by(|one, other| other.error_ratio.total_cmp(&one.error_ratio));
        let mut refusing = visible.clone();
        refusing.retain(|one| one.refusal_ratio >= view::FAILING_RATIO);
        refusing.sort_by(|one, other| other.refusal_ratio.total_cmp(&one.refusal_ratio));
        let limit = match limit {
            0 => DEFAULT_LIMIT,
            limit => MAX_LIMIT.min(limit as usize),
        };
        let first = |all: &[&TopService]| Vec::from_iter(all.iter().copied().take(limit).cloned());
        Ok(Top {
            busiest: first(&visible),
            failing: first(&failing),
            failing_total: failing.len(),
            refusing: first(&refusing),
            declining: declining.take(limit).cloned().collect(),
            unsuccessful: first(&unsuccessful),
            total: visible.len(),
            rate: visible.iter().fold(0.0, |sum, one| sum + one.rate),
            partial: ranking.partial.clone(),
            filtered,
        })
    }
}

async fn rank(member: Member) -> Ranking {
    let ((totals, mut partial), (by_instance, more)) = tokio::join!(
        Box::pin(query_all(&member, false)),
        Box::pin(query_all(&member, true))
    );
    partial.extend(more);
    partial.sort();
    partial.dedup();
    let mut declining = Vec::from_iter(totals.iter().filter_map(decline));
    declining.sort_by(|one, other| one.success_ratio.total_cmp(&other.success_ratio));
    let mut services = Vec::from_iter(totals.iter().filter_map(summarize));
    services.sort_by(|one, other| other.rate.total_cmp(&one.rate));
    let outliers = by_instance
        .into_iter()
        .map(|service| (service.qualified_name, service.rows));
    let mut outliers: HashMap<_, _> = outliers.collect();
    let calls = totals.into_iter().filter_map(|mut service| {
        let total = Some(service.rows.pop()?.figures).filter(view::Figures::has_calls)?;
        let outliers = outliers.remove(&service.qualified_name).unwrap_or_default();
        let problems = call_problems(Some(&total), &outliers);
        Some((
            ServiceKey::new(&service.namespace, &service.name).ok()?,
            Calls { total, problems },
        ))
    });
    Ranking {
        services,
        declining,
        partial,
        calls: calls.collect(),
    }
}

/// The totals of all services, or their outliers `by_instance`; and why calls may be missing.
async fn query_all(member: &Member, by_instance: bool) -> (Vec<view::Service>, Vec<String>) {
    let deadline = Instant::now() + RANKING_TIMEOUT;
    let (mut services, mut partial) = (Vec::new(), Vec::new());
    let mut query = v1::TrafficQuery {
        namespace: ALL_NAMESPACES.to_owned(),
        limit: u32::MAX,
        by_instance,
        served: by_instance,
        ..v1::TrafficQuery::default()
    };
    loop {
        let page = timeout_at(deadline, member.traffic().query(query.clone())).await;
        let page = page.map_err(|_| format!("the data nodes took more than {RANKING_TIMEOUT:?}"));
        let mut page = match page.and_then(|page| page.map_err(|error| error.message().to_owned()))
        {
            Ok(page) => page,
            Err(why) => {
                partial.push(why);
                break;
            }
        };
        query.after = page.next.take();
        partial.append(&mut page.partial);
        for mut service in view::Traffic::from(page).services {
            service.rows.retain(|row| !by_instance || row.is_outlier);
            services.extend((!service.rows.is_empty()).then_some(service));
        }
        if query.after.is_none() {
            break;
        }
    }
    (services, partial)
}

fn decline(service: &view::Service) -> Option<DecliningService> {
    let figures = &service.rows.first()?.figures;
    let is_listed = matches!(
        figures.problem,
        Some(CallProblem::Failing | CallProblem::Refused)
    );
    Some(DecliningService {
        success_dropped_from: figures.success_dropped_from.filter(|_| !is_listed)?,
        success_ratio: figures.success_ratio?,
        namespace: service.namespace.clone(),
        name: service.name.clone(),
    })
}

/// An ungrouped query has one row for each service.
fn summarize(service: &view::Service) -> Option<TopService> {
    let figures = &service.rows.first()?.figures;
    figures.has_calls().then(|| TopService {
        namespace: service.namespace.clone(),
        name: service.name.clone(),
        rate: figures.rate,
        error_ratio: figures.error_ratio.unwrap_or(0.0),
        refusal_ratio: figures.refusal_ratio.unwrap_or(0.0),
        shares: figures.shares,
        success_ratio: figures.success_ratio,
        problem: figures.problem,
        p99_ms: figures.p99_ms,
    })
}
