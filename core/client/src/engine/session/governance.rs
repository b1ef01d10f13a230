//! The session's messages about policies and traffic.
//!
//! What the server sends waits in an inbox, because policies belong to the client and not to one of its sessions.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use quorate_proto::v1::{self, session_command::Body};
use quorate_types::{Backoff, Error, ServiceKey};

use super::deadlines::Deadlines;

/// Bounds of the report interval that a server may ask for.
const MIN_REPORT_INTERVAL: Duration = Duration::from_millis(10);
const MAX_REPORT_INTERVAL: Duration = Duration::from_secs(3600);

/// Something that a server has sent.
#[derive(Debug, PartialEq)]
pub(crate) enum News {
    /// With the id of the cluster.
    Policy(ServiceKey, u64, v1::ServicePolicy),
    Refusal(ServiceKey, Error),
    Ejections(v1::FleetEjections),
    Quotas(v1::FleetQuotas),
}

#[derive(Debug, Default)]
pub(crate) struct Governance {
    /// Whether a session is open on the present stream.
    is_open: bool,
    cluster: u64,
    report_interval: Option<Duration>,
    identity: v1::SessionIdentity,
    identity_is_unsent: bool,
    /// The services whose policy is wanted without their instances.
    watches: BTreeMap<ServiceKey, Backoff>,
    unsent_watches: BTreeSet<ServiceKey>,
    retries: Deadlines<ServiceKey>,
    confirmations: BTreeMap<ServiceKey, v1::SessionConfirmPolicy>,
    report: Option<v1::TrafficReport>,
    demand: Option<v1::FleetDemand>,
    pub(super) inbox: Vec<News>,
}

impl Governance {
    /// How often the present server wants traffic reports, if it does.
    pub(crate) fn report_interval(&self) -> Option<Duration> {
        self.report_interval
    }

    /// Replaces an unsent report. Without a server that wants it, the report is dropped.
    pub(crate) fn report(&mut self, report: v1::TrafficReport) {
        self.report = self.report_interval.map(|_| report);
    }

    /// Replaces the unsent demand for fleet limits. Without an open session, it is dropped.
    pub(crate) fn demand(&mut self, demand: Option<v1::FleetDemand>) {
        self.demand = demand.filter(|_| self.is_open);
    }

    pub(super) fn identify(&mut self, identity: v1::SessionIdentity) {
        self.identity = identity;
        self.identity_is_unsent = true;
    }

    /// The identity for `SessionOpen`.
    pub(super) fn introduce(&mut self) -> v1::SessionIdentity {
        self.identity_is_unsent = false;
        self.identity.clone()
    }

    pub(super) fn watch(&mut self, service: &ServiceKey) {
        self.watches.entry(service.clone()).or_default();
        self.unsent_watches.insert(service.clone());
    }

    pub(super) fn confirm(&mut self, service: ServiceKey, confirmation: v1::SessionConfirmPolicy) {
        if self.is_open {
            self.confirmations.insert(service, confirmation);
        }
    }

    pub(super) fn session_opened(&mut self, opened: &v1::SessionOpened) {
        self.is_open = true;
        self.cluster = opened.cluster_id;
        let interval = Duration::from_millis(opened.traffic_interval_ms.into());
        self.report_interval =
            (!interval.is_zero()).then(|| interval.clamp(MIN_REPORT_INTERVAL, MAX_REPORT_INTERVAL));
        self.unsent_watches.extend(self.watches.keys().cloned());
    }

    pub(super) fn session_broken(&mut self) {
        (self.is_open, self.report_interval) = (false, None);
        (self.report, self.demand) = (None, None);
        self.retries.clear_all();
        self.confirmations.clear();
    }

    pub(super) fn received(&mut self, service: ServiceKey, policy: v1::ServicePolicy) {
        self.inbox.push(News::Policy(service, self.cluster, policy));
    }

    /// The servers reject the client itself.
    pub(super) fn rejected(&mut self, error: &Error) {
        let refusal = |service: &ServiceKey| News::Refusal(service.clone(), error.clone());
        self.inbox.extend(self.watches.keys().map(refusal));
    }

    pub(super) fn refused(
        &mut self,
        now: Instant,
        service: ServiceKey,
        error: Error,
        random: &mut fastrand::Rng,
    ) {
        if let Some(backoff) = self.watches.get_mut(&service) {
            self.retries
                .set(service.clone(), now + backoff.jittered(random.f64()));
        }
        self.inbox.push(News::Refusal(service, error));
    }

    pub(super) fn retry_due(&mut self, now: Instant) {
        while let Some(service) = self.retries.pop_due(now) {
            self.unsent_watches.insert(service);
        }
    }

    pub(super) fn next_retry(&self) -> Option<Instant> {
        self.retries.next()
    }

    /// The identity if it has changed. It goes first, because the server attributes what follows to it.
    pub(super) fn next_identity(&mut self) -> Option<Body> {
        std::mem::take(&mut self.identity_is_unsent).then(|| Body::Identify(self.identity.clone()))
    }

    pub(super) fn next_watch(&mut self) -> Option<ServiceKey> {
        self.unsent_watches.pop_first()
    }

    /// The next confirmation, demand or report.
    pub(super) fn next_notice(&mut self) -> Option<Body> {
        let confirmation = self.confirmations.pop_first();
        confirmation
            .map(|(_, confirmation)| Body::ConfirmPolicy(confirmation))
            .or_else(|| self.demand.take().map(Body::Demand))
            .or_else(|| self.take_report())
    }

    pub(super) fn take_report(&mut self) -> Option<Body> {
        self.report.take().map(Body::Traffic)
    }
}
