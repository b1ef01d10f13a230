//! The leader checks the alert rules once per report interval, and stores the alerts that fire or resolve.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_alert::{Finding, Tracker};
use quorate_policy::{Alerts, Scope};
use quorate_proto::convert;
use quorate_proto::v1::{self, Alert};
use quorate_registry::Registry;
use quorate_server_base::clock::now_ms;
use quorate_server_catalog::{alerts, policies, rollouts};
use quorate_store::Catalog;
use quorate_types::{Error, ServiceKey};
use tokio::time::Instant;

use super::leading;
use crate::member::{Member, observation};

/// For so many report intervals a condition must hold by default, and must be over before its alert resolves.
const DELAY_INTERVALS: u32 = 3;
/// The default window, in report intervals.
const WINDOW_INTERVALS: u32 = 6;
/// Services in one page of a listing or a traffic query.
const PAGE: u32 = 1_000;

/// Runs until this future is dropped.
pub async fn evaluate(member: Member, registry: Registry) {
    let (interval, started) = (member.traffic().interval(), Instant::now());
    let new_tracker = || Tracker::new(interval * DELAY_INTERVALS);
    let (mut last_term, mut tracker) = (None, new_tracker());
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
        let alerting = alerts::all(&catalog).into_iter();
        let alerting =
            alerting.filter_map(|alert| convert::service_key(Some(&alert.service?)).ok());
        let round = Round {
            member: &member,
            registry: &registry,
            alerting: alerting.collect(),
            catalog,
            uptime: started.elapsed(),
        };
        let findings = Box::pin(round.findings()).await;
        // The checks take time, in which another member may have become the leader.
        if leading::term(&member) == term
            && let Err(error) = store(&member, &mut tracker, findings).await
        {
            tracing::warn!(%error, "cannot store alerts; will retry");
        }
    }
}

async fn store(
    member: &Member,
    tracker: &mut Tracker,
    findings: Vec<Finding>,
) -> Result<(), Error> {
    let (stored, now_ms) = (alerts::all(&member.catalog()), now_ms());
    let mut transitions = tracker.transitions(&stored, findings, now_ms);
    // Resolutions come first, because they make room.
    transitions.sort_by_key(|alert| alert.ends_at_ms == 0);
    for batch in transitions.chunks(alerts::BATCH) {
        if batch.iter().all(|alert| alert.ends_at_ms == 0) && alerts::is_full(&member.catalog()) {
            break;
        }
        // A previous leader's last transitions may only now have been applied.
        let is_new = |catalog: &Catalog, alert: &Alert| {
            let is_firing = alerts::current(catalog, alert).is_some_and(|old| old.ends_at_ms == 0);
            is_firing == (alert.ends_at_ms > 0)
        };
        let change = |catalog: &Catalog| {
            let are_new = batch.iter().all(|alert| is_new(catalog, alert));
            Ok(are_new.then(|| alerts::change(catalog, batch, &[])))
        };
        if !leading::amend(member, change).await? {
            break;
        }
        for alert in batch {
            tracker.stored(alert);
            let (name, summary) = (&alert.name, &alert.summary);
            match alert.ends_at_ms {
                0 => tracing::warn!(alert = name, summary, "alert is firing"),
                _ => tracing::info!(alert = name, summary, "alert resolved"),
            }
        }
    }
    let receivers = member.options().receivers.ids();
    let forget = |catalog: &Catalog| {
        let mut settled = alerts::all(catalog);
        settled.retain(|alert| quorate_alert::is_settled(alert, &receivers, now_ms));
        Ok((!settled.is_empty())
            .then(|| alerts::change(catalog, &[], &settled[..settled.len().min(alerts::BATCH)])))
    };
    while leading::amend(member, forget).await? {}
    Ok(())
}

/// One check of all rules.
struct Round<'a> {
    member: &'a Member,
    registry: &'a Registry,
    catalog: Catalog,
    /// The services that have an alert.
    alerting: BTreeSet<ServiceKey>,
    uptime: Duration,
}

impl Round<'_> {
    async fn findings(&self) -> Vec<Finding> {
        let mut findings = Vec::from_iter(quorate_alert::eviction_budget(&self.registry.members()));
        for (service, rollout) in rollouts::all(&self.catalog) {
            let rules = self.rules(&service).unwrap_or_default();
            findings.extend(quorate_alert::failed_rollout(&service, &rules, &rollout));
        }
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
        let listed = self.instance_counts(namespace).await.ok();
        services.extend(listed.iter().flat_map(|listed| listed.keys().cloned()));
        // A service that only the defaults cover is checked while the registry lists it, or cannot rule it out.
        for key in self
            .alerting
            .iter()
            .filter(|key| key.namespace() == namespace)
        {
            if !services.contains(key)
                && (listed.is_none() || self.confirmed_count(key).await.is_none())
            {
                services.insert(key.clone());
            }
        }
        let mut windows = BTreeMap::<_, Vec<_>>::new();
        for service in services {
            let Some(rules) = self.rules(&service) else {
                continue;
            };
            if let Some(min) = rules.min_healthy {
                let up = match listed.as_ref().map(|listed| listed.get(&service).copied()) {
                    Some(Some(up)) if up >= min => Some(up),
                    Some(_) => self.confirmed_count(&service).await,
                    None => None,
                };
                findings.extend(quorate_alert::instances(&service, &rules, up));
            }
            if rules.error_rate.or(rules.refusal_rate).is_some() || rules.latency.is_some() {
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

    /// The healthy instances of each service that the registry knows.
    async fn instance_counts(&self, namespace: &str) -> Result<BTreeMap<ServiceKey, u32>, Error> {
        let mut request = v1::ListServicesRequest {
            namespace: namespace.to_owned(),
            limit: PAGE,
            ..Default::default()
        };
        let mut counts = BTreeMap::new();
        loop {
            let page = self.registry.list_services(&request).await?;
            for one in &page.services {
                counts.insert(convert::service_key(one.service.as_ref())?, one.up);
            }
            request.after = page.services.last().and_then(|last| last.service.clone());
            if !page.more || request.after.is_none() {
                return Ok(counts);
            }
            tokio::task::yield_now().await;
        }
    }

    /// A listing does not say whether the registry is still warming up, but a snapshot does.
    async fn confirmed_count(&self, service: &ServiceKey) -> Option<u32> {
        let snapshot = observation::snapshot(self.registry, service).await?;
        let up = snapshot
            .instances
            .iter()
            .filter(|one| observation::is_healthy(one));
        snapshot.complete.then(|| up.count() as u32)
    }

    /// The calls to each service, by its name, and whether none can be missing.
    async fn calls(
        &self,
        namespace: &str,
        window: Duration,
    ) -> Result<(BTreeMap<String, v1::TrafficRow>, bool), Error> {
        let mut query = v1::TrafficQuery {
            namespace: namespace.to_owned(),
            window_ms: window.as_millis() as u64,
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
