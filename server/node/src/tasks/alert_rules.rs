//! The leader checks the alert rules once per report interval, and stores the alerts that fire, change or resolve.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_alert::{Finding, Now, Retention, Servers, Tracker};
use quorate_policy::{Alerts, Scope};
use quorate_proto::convert;
use quorate_proto::v1::{self, Alert};
use quorate_registry::Registry;
use quorate_server_base::blocking::away;
use quorate_server_base::clock::now_ms;
use quorate_server_base::quota::DISK_RESERVE;
use quorate_server_catalog::{alert_history, alerts, configs, policies, rollouts};
use quorate_store::Catalog;
use quorate_types::{Error, ServiceKey};
use tokio::time::Instant;

use super::leading;
use crate::member::Member;

/// For so many report intervals a condition must hold by default, and must be over before its alert resolves.
const DELAY_INTERVALS: u32 = 3;
/// The default window, in report intervals.
const WINDOW_INTERVALS: u32 = 6;
/// Services in one page of a listing or a traffic query.
const PAGE: u32 = 1_000;

/// The least time between two queries of the members.
const MIN_SURVEY_INTERVAL: Duration = Duration::from_secs(1);

/// Both clocks, with the monotonic one counted from `started`.
pub(super) fn now(started: Instant) -> Now {
    Now {
        unix_ms: now_ms(),
        monotonic: started.elapsed(),
    }
}

/// Runs until this future is dropped.
pub async fn evaluate(member: Member) {
    let servers = Mutex::default();
    tokio::join!(survey(&member, &servers), check(member.clone(), &servers));
}

/// Collects the members' reports. It runs beside the checks, which must not wait for a member that is down.
async fn survey(member: &Member, servers: &Mutex<Servers>) {
    let (interval, started) = (member.traffic().interval(), Instant::now());
    loop {
        tokio::time::sleep(interval.max(MIN_SURVEY_INTERVAL)).await;
        if leading::term(member).is_some() {
            let members = member.survey().await.members;
            servers.lock().observe(members, started.elapsed());
        } else {
            *servers.lock() = Servers::default();
        }
    }
}

async fn check(member: Member, servers: &Mutex<Servers>) {
    let (interval, started) = (member.traffic().interval(), Instant::now());
    let new_tracker = || Tracker::new(interval * DELAY_INTERVALS);
    let (mut last_term, mut tracker, mut retention) = (None, new_tracker(), Retention::default());
    loop {
        tokio::time::sleep(interval).await;
        let term = leading::term(&member);
        if std::mem::replace(&mut last_term, term) != term {
            tracker = new_tracker();
        }
        if term.is_none() {
            continue;
        }
        let catalog = member.catalog();
        let stored = alerts::all(&catalog);
        let firing = stored
            .iter()
            .filter(|alert| alert.ends_at_ms == 0 && !quorate_alert::is_of_document(alert));
        let alerting = firing
            .flat_map(|alert| &alert.service)
            .chain(tracker.pending());
        let round = Round {
            member: &member,
            registry: member.registry(),
            alerting: alerting
                .flat_map(|key| convert::service_key(Some(key)))
                .collect(),
            catalog,
            uptime: started.elapsed(),
        };
        let mut findings = Box::pin(round.findings()).await;
        findings.extend(servers.lock().findings(2 * DISK_RESERVE));
        findings.extend(member.backups().lock().findings(std::time::Instant::now()));
        // The checks take time, in which another member may have become the leader.
        if leading::term(&member) != term {
            continue;
        }
        let stored = store(&member, &mut tracker, findings, now(started)).await;
        if let Err(error) = stored.and(forget(&member, &mut retention, now(started)).await) {
            tracing::warn!(%error, "cannot store alerts; will retry");
        }
    }
}

async fn store(
    member: &Member,
    tracker: &mut Tracker,
    findings: Vec<Finding>,
    now: Now,
) -> Result<(), Error> {
    let changes = tracker.changes(&alerts::all(&member.catalog()), findings, now);
    for batch in changes.chunks(alerts::BATCH) {
        // Each with whether it was firing before.
        let mut merged: Vec<(Alert, bool)> = Vec::new();
        let change = |catalog: &Catalog| {
            let merge = |change: &Alert| {
                let current = alerts::current(catalog, change);
                let was_firing = current.as_ref().is_some_and(|one| one.ends_at_ms == 0);
                Some((Tracker::merge(change, current)?, was_firing))
            };
            merged = batch.iter().filter_map(merge).collect();
            let put = Vec::from_iter(merged.iter().map(|(alert, _)| alert.clone()));
            let mut amendment = alerts::change(catalog, &put, &[]);
            alert_history::record(catalog, &put, &mut amendment);
            Ok((!put.is_empty()).then_some(amendment))
        };
        if !leading::amend(member, change).await? {
            continue;
        }
        for (alert, was_firing) in merged {
            tracker.stored(&alert);
            let (name, summary) = (&alert.name, &alert.summary);
            if alert.ends_at_ms > 0 {
                tracing::info!(alert = name, summary, "alert resolved");
            } else if !was_firing {
                tracing::warn!(alert = name, summary, "alert is firing");
            }
        }
    }
    Ok(())
}

/// Deletes the resolved alerts that no receiver needs any more.
async fn forget(member: &Member, retention: &mut Retention, now: Now) -> Result<(), Error> {
    let receivers = member.options().receivers.ids();
    let mut forget = |catalog: &Catalog| {
        let mut settled = retention.settled(alerts::with_silences(catalog), &receivers, now);
        settled.truncate(alerts::BATCH);
        Ok((!settled.is_empty()).then(|| alerts::change(catalog, &[], &settled)))
    };
    while leading::amend(member, &mut forget).await? {}
    Ok(())
}

/// One check of all rules.
struct Round<'a> {
    member: &'a Member,
    registry: &'a Registry,
    catalog: Catalog,
    /// The services with an alert that fires, or is about to.
    alerting: BTreeSet<ServiceKey>,
    uptime: Duration,
}

impl Round<'_> {
    async fn findings(&self) -> Vec<Finding> {
        let mut findings = Vec::from_iter(quorate_alert::eviction_budget(&self.registry.members()));
        for (service, rollout) in rollouts::all(&self.catalog) {
            let rules = self.rules(&service).unwrap_or_default();
            findings.extend(quorate_alert::rollout(&service, &rules, &rollout));
        }
        let catalog = self.catalog.clone();
        let releases = move || {
            let all = configs::unsettled(&catalog);
            Ok(Vec::from_iter(all.filter_map(|(key, rollout)| {
                quorate_alert::release(&key, &rollout)
            })))
        };
        findings.extend(away(releases).await.unwrap_or_default());
        for (namespace, services) in self.namespaces() {
            self.check_namespace(&namespace, services, &mut findings)
                .await;
            // This thread also expires leases.
            tokio::task::yield_now().await;
        }
        findings
    }

    /// The rules of a service's effective policy, if it has any.
    fn rules(&self, service: &ServiceKey) -> Option<Alerts> {
        let rules = self.registry.policy(service)?.policy.alerts.clone();
        (rules != Alerts::default()).then_some(rules)
    }

    fn defaults_have_rules(&self, namespace: &str) -> bool {
        let defaults = policies::defaults(&self.catalog, namespace);
        defaults.is_some_and(|defaults| defaults.policy().alerts != Alerts::default())
    }

    /// The namespaces with rules, each with the services whose own document makes them subject to some.
    fn namespaces(&self) -> BTreeMap<String, BTreeSet<ServiceKey>> {
        let mut namespaces = BTreeMap::<_, BTreeSet<_>>::new();
        for scope in policies::scopes(&self.catalog) {
            let namespace = scope.namespace().to_owned();
            match scope {
                Scope::Service(service) if self.rules(&service).is_some() => {
                    namespaces.entry(namespace).or_default().insert(service);
                }
                Scope::Namespace(_) if self.defaults_have_rules(&namespace) => {
                    namespaces.entry(namespace).or_default();
                }
                _ => {}
            }
        }
        namespaces
    }

    async fn check_namespace(
        &self,
        namespace: &str,
        mut services: BTreeSet<ServiceKey>,
        findings: &mut Vec<Finding>,
    ) {
        let listed = self.capacities(namespace).await.ok();
        services.extend(listed.iter().flat_map(|listed| listed.keys().cloned()));
        // The registry forgets an empty service, which must not end its alert.
        let alerting = self.alerting.iter();
        services.extend(alerting.filter(|key| key.namespace() == namespace).cloned());
        let mut windows = BTreeMap::<_, Vec<_>>::new();
        for service in services {
            let Some(rules) = self.rules(&service) else {
                continue;
            };
            let check = |capacity| quorate_alert::instances(&service, &rules, capacity);
            if check(
                listed
                    .as_ref()
                    .and_then(|listed| listed.get(&service)?.as_ref()),
            )
            .is_some()
            {
                let confirmed = match listed {
                    Some(_) => self.confirmed_capacity(&service).await,
                    None => None,
                };
                findings.extend(quorate_alert::instances(
                    &service,
                    &rules,
                    confirmed.as_ref(),
                ));
            }
            let rate = rules
                .error_rate
                .or(rules.success_rate)
                .or(rules.refusal_rate);
            if rate.is_some() || rules.latency.is_some() {
                let interval = self.member.traffic().interval();
                let window = rules
                    .window
                    .unwrap_or(interval * WINDOW_INTERVALS)
                    .max(interval);
                windows.entry(window).or_default().push((service, rules));
            }
        }
        for (window, services) in windows {
            let queried = self.calls(namespace, window).await;
            let (mut totals, is_complete) = queried.unwrap_or_default();
            // After a restart, the history fills for one window.
            let may_be_missing = !is_complete || self.uptime < window;
            for (service, rules) in services {
                let total = totals.remove(service.name()).unwrap_or_default();
                findings.extend(quorate_alert::traffic(
                    &service,
                    &rules,
                    total,
                    may_be_missing,
                ));
            }
        }
    }

    /// The registered services, without the names that are only read.
    async fn capacities(
        &self,
        namespace: &str,
    ) -> Result<BTreeMap<ServiceKey, Option<v1::ServiceCapacity>>, Error> {
        let mut request = v1::ListServicesRequest {
            namespace: namespace.to_owned(),
            limit: PAGE,
            ..Default::default()
        };
        let mut counts = BTreeMap::new();
        loop {
            let page = self.registry.list_services(&request).await?;
            let listed = page.services.iter();
            for one in listed.filter(|one| one.capacity.is_some() || one.instances > 0) {
                counts.insert(
                    convert::service_key(one.service.as_ref())?,
                    one.capacity.clone(),
                );
            }
            request.after = page.services.last().and_then(|last| last.service.clone());
            if !page.more || request.after.is_none() {
                return Ok(counts);
            }
            tokio::task::yield_now().await;
        }
    }

    /// A service's capacity, if its instance list is complete. A listing does not say whether the registry is still
    /// warming up.
    async fn confirmed_capacity(&self, service: &ServiceKey) -> Option<v1::ServiceCapacity> {
        let (capacity, is_complete) = self.registry.capacity(service).await.ok()?;
        is_complete.then_some(capacity)
    }

    /// The trusted callers' calls to each service, by its name, and whether none can be missing.
    async fn calls(
        &self,
        namespace: &str,
        window: Duration,
    ) -> Result<(BTreeMap<String, v1::TrafficRow>, bool), Error> {
        let mut query = v1::TrafficQuery {
            namespace: namespace.to_owned(),
            window_ms: window.as_millis() as u64,
            trusted_only: true,
            limit: PAGE,
            ..Default::default()
        };
        let mut is_complete = true;
        let mut calls = BTreeMap::new();
        loop {
            let page = self.member.traffic().query(query.clone()).await?;
            is_complete &= page.partial.is_empty();
            // Without a grouping, a service has one row.
            let services = page.services.into_iter();
            calls.extend(services.filter_map(|mut one| Some((one.service?.name, one.rows.pop()?))));
            query.after = page.next;
            if query.after.is_none() {
                return Ok((calls, is_complete));
            }
        }
    }
}
