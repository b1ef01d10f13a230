//! A client's sessions: one with the primary cluster and, if it has backup endpoints, one with the backup.
//!
//! Callers act on the primary's session, whose redo log stays the one record of what is wanted. The backup's session
//! copies that log ([`backup`]) and subscribes to the same services, so that its views are current when the primary
//! becomes unreachable. While it is, or its views are still incomplete after a restart, callers see a [`merge`] of both
//! views.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_proto::v1;
use quorate_types::{Error, Instance, InstanceList, ServiceKey};

use self::backup::Backup;
use super::connection::Phase;
use super::registrations::{Name, Registrations};
use super::{Ends, Output, Session, Settings, Ticket};
use crate::engine::policies::Policies;
use crate::engine::promotion::Site;
use crate::engine::view::{CacheState, Departed, Version};
use crate::metrics::BackupMetrics;

mod backup;
mod governing;
mod merge;
#[cfg(test)]
mod tests;
mod waiting;

/// How long closing waits for a cluster that is not connected, if the other one is.
const CLOSE_TIMEOUT_OF_ABSENT: Duration = Duration::from_millis(500);

/// A service as callers see it.
#[derive(Debug)]
pub(crate) struct Shown<'a> {
    pub(crate) instances: &'a InstanceList,
    pub(crate) departures: &'a Arc<[Departed]>,
    pub(crate) state: Option<CacheState>,
    pub(crate) version: Option<Version>,
    pub(crate) complete: bool,
    pub(crate) resyncs: u64,
    pub(crate) refused: Option<&'a Error>,
}

/// The client's sessions with its primary cluster and any backup cluster.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    pub(crate) primary: Session,
    backup: Option<Box<Backup>>,
    pub(crate) policies: Policies,
}

impl Sessions {
    /// `backup` has the same client id, so that both clusters select the same subsets.
    pub(crate) fn new(
        settings: Settings,
        backup: Option<Settings>,
        random: &mut fastrand::Rng,
    ) -> Self {
        // Shorter than the request timeout, so that the first `admit` gets a decision within that.
        let policies = Policies::new(settings.request_timeout.mul_f64(0.8));
        let mut primary = Session::new(settings, random.fork());
        let backup = backup.map(|settings| {
            primary.registrations = Registrations::journaled(false);
            Box::new(Backup::new(settings, random.fork()))
        });
        Self {
            primary,
            backup,
            policies,
        }
    }

    /// The session for the events of a stream. Its end goes through [`ended`](Self::ended) or
    /// [`rejected`](Self::rejected).
    pub(crate) fn session(&mut self, site: Site) -> &mut Session {
        match (site, &mut self.backup) {
            (Site::Backup, Some(backup)) => &mut backup.session,
            _ => &mut self.primary,
        }
    }

    pub(crate) fn ended(&mut self, site: Site, now: Instant, why: &str) {
        if let Some(backup) = &mut self.backup {
            backup.rejects[site as usize] = false;
        }
        self.session(site).ended(now, why);
    }

    /// A rejection by the backup ends nothing. A passing one by the primary, such as a TLS failure, is an outage unless
    /// the backup rejects the client too.
    pub(crate) fn rejected(&mut self, site: Site, now: Instant, error: &Error, ends: Ends) {
        let Some(backup) = &mut self.backup else {
            return self.primary.rejected(now, error, ends);
        };
        if site == Site::Primary && ends == Ends::Calls && !backup.rejects[Site::Backup as usize] {
            return self.ended(site, now, error.message());
        }
        let did_reject = std::mem::replace(&mut backup.rejects[site as usize], true);
        if site == Site::Primary {
            return self.primary.rejected(now, error, ends);
        }
        if !did_reject {
            tracing::warn!(%error, "the backup cluster rejects the client; retrying");
        }
        backup.session.rejected(now, error, Ends::Calls);
    }

    pub(crate) fn timer(&mut self, now: Instant) {
        self.each(|session| {
            if session.next_timer().is_some_and(|at| at <= now) {
                session.timer(now);
            }
        });
    }

    /// When to call [`timer`](Self::timer), and [`take_outputs`](Self::take_outputs) after it.
    pub(crate) fn next_timer(&self) -> Option<Instant> {
        let backup = self.backup.as_ref().and_then(|backup| backup.next_timer());
        let timers = [
            self.primary.next_timer(),
            backup,
            self.policies.next_timer(),
        ];
        timers.into_iter().flatten().min()
    }

    /// Takes out what the driver must do, each with the site whose stream it concerns.
    pub(crate) fn take_outputs(&mut self, now: Instant) -> Vec<(Site, Output)> {
        match &mut self.backup {
            Some(backup) => backup.reconcile(now, &mut self.primary),
            None => {
                let outputs = self.primary.take_outputs().into_iter();
                outputs.map(|output| (Site::Primary, output)).collect()
            }
        }
    }

    /// Has `change` register, update or deregister `name` in the primary's session. Either cluster may acknowledge it.
    pub(crate) fn change(
        &mut self,
        now: Instant,
        name: &Name,
        ticket: Ticket,
        change: impl FnOnce(&mut Session),
    ) {
        change(&mut self.primary);
        if let Some(backup) = &mut self.backup {
            backup.await_change(now, &mut self.primary, name, ticket);
        }
    }

    pub(crate) fn abandon(&mut self, ticket: Ticket) {
        self.primary.abandon(ticket);
        if let Some(backup) = &mut self.backup {
            backup.waiting.remove(ticket);
        }
    }

    /// Subscribes to a service in both sessions. The disk cache and the configured instances belong to the primary's
    /// view.
    pub(crate) fn follow(
        &mut self,
        now: Instant,
        service: &ServiceKey,
        configured: Vec<Instance>,
        loads: bool,
    ) {
        self.primary.follow(service, configured, loads);
        if let Some(backup) = &mut self.backup {
            backup.follow(now, service);
        }
    }

    pub(crate) fn leave(&mut self, service: &ServiceKey) {
        self.each(|session| session.leave(service));
        if let Some(backup) = &mut self.backup {
            backup.merges.remove(service);
        }
    }

    /// [`Output::Closed`] follows when both sessions have ended.
    pub(crate) fn close(&mut self, now: Instant, patience: Duration) {
        let any_is_live = self
            .backup
            .as_ref()
            .is_some_and(|backup| is_live(&backup.session) || is_live(&self.primary));
        self.each(|session| {
            if any_is_live && !is_live(session) {
                session.close(now, patience.min(CLOSE_TIMEOUT_OF_ABSENT));
            } else {
                session.close(now, patience);
            }
        });
    }

    pub(crate) fn shown(&self, service: &ServiceKey) -> Option<Shown<'_>> {
        let primary = self.primary.subscriptions.get(service)?;
        let shown = Shown {
            instances: primary.view.instances(),
            departures: primary.view.departures(),
            state: primary.view.state(primary.in_contact),
            version: primary.view.version(),
            complete: primary.view.complete(),
            resyncs: primary.resyncs,
            refused: primary.refused.as_ref(),
        };
        let Some(backup) = &self.backup else {
            return Some(shown);
        };
        let other = backup.session.subscriptions.get(service)?;
        Some(match backup.merges.get(service) {
            Some(merge) => merge.shown(primary, other),
            None if backup.withholds(service, &primary.view) => Shown {
                state: None,
                ..shown
            },
            None if shown.state.is_none() && backup.primary_is_down() => Shown {
                refused: shown.refused.or(other.refused.as_ref()),
                ..shown
            },
            None => shown,
        })
    }

    /// The cluster id and the snapshot of a service, for the disk cache.
    pub(crate) fn snapshot(&self, service: &ServiceKey) -> Option<(u64, v1::ServiceSnapshot)> {
        if let Some(backup) = &self.backup
            && let Some(merge) = backup.merges.get(service)
        {
            let cluster = self.primary.cluster.or(backup.session.cluster)?;
            return Some((cluster, merge.to_snapshot()));
        }
        let view = &self.primary.subscriptions.get(service)?.view;
        Some((self.primary.cluster?, view.to_snapshot()))
    }

    /// Why no cluster is connected, once each has been tried.
    pub(crate) fn last_failure(&self) -> Option<Cow<'_, str>> {
        let primary = self.primary.last_failure()?;
        Some(match &self.backup {
            Some(backup) => format!("{primary}; backup {}", backup.session.last_failure()?).into(),
            None => primary.into(),
        })
    }

    pub(crate) fn count(&self, metrics: &mut BackupMetrics) {
        if let Some(backup) = &self.backup {
            metrics.connected = is_live(&backup.session);
            metrics.services = backup.merges.len() as u64;
            if metrics.connected {
                metrics.registrations = backup.session.registrations.accepted() as u64;
            }
        }
    }

    fn each(&mut self, mut act: impl FnMut(&mut Session)) {
        act(&mut self.primary);
        if let Some(backup) = &mut self.backup {
            act(&mut backup.session);
        }
    }
}

fn is_live(session: &Session) -> bool {
    matches!(session.phase, Phase::Live(_))
}
