//! Policies come from both clusters, and traffic reports go to both. Ejections and quotas use one: the backup while the
//! primary is down.

use std::time::Instant;

use quorate_proto::v1;
use quorate_types::ServiceKey;

use super::{Sessions, is_live};
use crate::engine::policies::Contact;
use crate::engine::promotion::Site;
use crate::engine::session::governance::{Governance, News};

/// The ejections and limit shares that the servers have computed from the traffic of all clients.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct FleetDecisions {
    pub(crate) ejections: Vec<v1::FleetEjections>,
    pub(crate) shares: Vec<v1::LimitShare>,
}

impl Sessions {
    pub(crate) fn identify(&mut self, identity: &v1::SessionIdentity) {
        self.each(|session| session.governance.identify(identity.clone()));
    }

    /// Receives a service's policy from now on, whether or not the client subscribes to the service.
    pub(crate) fn watch_policy(&mut self, now: Instant, service: &ServiceKey) {
        self.policies.watch(now, service);
        self.each(|session| {
            session.governance.watch(service);
            session.need_server();
        });
    }

    /// Moves the servers' news into [`policies`](Self::policies). The driver must put the changes in force before it
    /// sends the next message, which confirms them.
    pub(crate) fn take_news(&mut self, now: Instant) -> FleetDecisions {
        let mut decisions = FleetDecisions::default();
        let reporting = self.reporting_site();
        let backup = self.backup.as_ref().map(|_| Site::Backup);
        for site in [Site::Primary].into_iter().chain(backup) {
            for news in std::mem::take(&mut self.session(site).governance.inbox) {
                match news {
                    News::Policy(service, cluster, wire) => {
                        if let Some(confirmation) =
                            self.policies.received(&service, site, cluster, wire)
                        {
                            self.session(site).governance.confirm(service, confirmation);
                        }
                    }
                    News::Refusal(service, error) if site == Site::Primary => {
                        self.policies.refused(&service, error);
                    }
                    News::Ejections(ejections) if site == reporting => {
                        decisions.ejections.push(ejections);
                    }
                    News::Quotas(quotas) if site == reporting => {
                        decisions.shares.extend(quotas.limits);
                    }
                    _ => {}
                }
            }
        }
        for site in [Site::Primary].into_iter().chain(backup) {
            for (service, confirmation) in self.policies.take_corrections(site) {
                self.session(site).governance.confirm(service, confirmation);
            }
        }
        let contact = match self.primary.last_failure() {
            Some(_) => Contact::Failed,
            None if is_live(&self.primary) => Contact::Live,
            None => Contact::Connecting,
        };
        self.policies.advance(now, contact);
        if self.policies.has_grown() {
            self.forget_policies();
        }
        decisions
    }

    /// Either cluster may be the promoted one, whose rollouts and alerts need the reports.
    pub(crate) fn report(&mut self, report: v1::TrafficReport) {
        if let Some(backup) = &mut self.backup {
            backup.session.governance.report(report.clone());
        }
        self.primary.governance.report(report);
    }

    /// The session that sets the report interval, and takes the demand for fleet limits.
    pub(crate) fn reporting(&mut self) -> &mut Governance {
        &mut self.session(self.reporting_site()).governance
    }

    /// Forgets the policies that no server sends any more. A server sends each once, so all others must stay.
    pub(super) fn forget_policies(&mut self) {
        let backup = self.backup.as_ref().map(|backup| &backup.session);
        let sessions = [Some(&self.primary), backup];
        self.policies.retain(|service| {
            sessions.iter().flatten().any(|session| {
                session.subscriptions.involves(service) || session.registrations.involves(service)
            })
        });
    }

    fn reporting_site(&self) -> Site {
        match &self.backup {
            Some(backup) if backup.primary_is_down() => Site::Backup,
            _ => Site::Primary,
        }
    }
}
