//! The callers that register, update and deregister instances, and how they wait for a server.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use quorate_types::{Error, Instance, ServiceKey};
use tokio::sync::oneshot;

use super::{Core, SessionDriver, closed, now};
use crate::engine::session::Ticket;
use crate::engine::session::registrations::{InstanceUpdate, Name, Owner};
use crate::holding::Hold;
use crate::registration::{Standing, Wildcard};

impl SessionDriver {
    /// Registers an instance and waits until a server has it. If this future is dropped, nothing
    /// stays registered.
    pub(crate) async fn register(
        &self,
        service: ServiceKey,
        instance: Instance,
        hold: Option<Arc<Hold>>,
        located: Option<(Wildcard, IpAddr)>,
    ) -> Result<Arc<Standing>, Error> {
        let name = Name::new((service, instance.id.clone()));
        let (mut waiting, standing) = self.ask(|core, now, ticket| {
            core.last_number += 1;
            let owner = core.last_number;
            let standing = Arc::new(Standing::new(Arc::clone(&name), owner, hold));
            if standing.hold.is_some() {
                core.leader_bound.insert(owner, Arc::clone(&standing));
            }
            core.located.extend(located.map(|located| (owner, located)));
            core.standings.insert(owner, Arc::downgrade(&standing));
            self.shared.identify(core, &name.0, &instance);
            core.engine.change(now, &name, ticket, |primary| {
                primary.register(now, &name.0, instance, owner, ticket);
            });
            standing
        })?;
        waiting.withdraw = Some(Arc::clone(&standing));
        let answer = waiting.wait().await;
        if answer.is_err() {
            self.shared.core.lock().forget(standing.owner);
        }
        standing.revision.store(answer?, Ordering::Relaxed);
        Ok(standing)
    }

    /// Changes a registration and waits until a server has it.
    pub(crate) async fn update(
        &self,
        standing: &Standing,
        update: InstanceUpdate,
    ) -> Result<u64, Error> {
        let (waiting, ()) = self.ask(|core, now, ticket| {
            core.withdraw_former_leaders(now);
            let name = standing.name();
            core.engine.change(now, &name, ticket, |primary| {
                primary.update(now, &name, standing.owner, update, ticket);
            });
        })?;
        waiting.wait().await
    }

    /// Ends a registration and waits until a server knows.
    pub(crate) async fn deregister(&self, standing: &Standing) -> Result<(), Error> {
        self.note_former(&standing.name());
        let (waiting, ()) = self.ask(|core, now, ticket| {
            core.forget(standing.owner);
            let name = standing.name();
            core.engine.change(now, &name, ticket, |primary| {
                primary.deregister(now, &name, standing.owner, Some(ticket));
            });
        })?;
        waiting.wait().await.map(drop)
    }

    /// A registration with all its updates, unless it has ended.
    pub(crate) fn instance(&self, standing: &Standing) -> Option<Instance> {
        let core = self.shared.core.lock();
        let (registrations, name) = (&core.engine.primary.registrations, standing.name());
        registrations.instance(&name, standing.owner).cloned()
    }

    /// The registrations that end with this leadership.
    pub(crate) fn bound_to(&self, hold: &Arc<Hold>) -> Vec<Arc<Standing>> {
        let core = self.shared.core.lock();
        let is_own = |own: &Arc<Hold>| Arc::ptr_eq(own, hold);
        let bound = core.leader_bound.values();
        let bound = bound.filter(|standing| standing.hold.as_ref().is_some_and(is_own));
        bound.cloned().collect()
    }

    /// Records the result of a registration's health check, and wakes the session's task.
    pub(crate) fn set_health(&self, standing: &Standing, healthy: bool) {
        let mut core = self.shared.core.lock();
        let registrations = &mut core.engine.primary.registrations;
        registrations.set_health(&standing.name(), standing.owner, healthy);
        self.shared.wake.notify_one();
    }

    /// The ids that other programs have taken, by service.
    pub(crate) fn displaced(&self) -> BTreeMap<ServiceKey, BTreeMap<String, Owner>> {
        let core = self.shared.core.lock();
        let mut services = BTreeMap::<_, BTreeMap<_, _>>::new();
        for standing in core
            .displaced
            .iter()
            .filter_map(|owner| core.standing(*owner))
        {
            let (service, id) = Arc::unwrap_or_clone(standing.name());
            services
                .entry(service)
                .or_default()
                .insert(id, standing.owner);
        }
        services
    }

    /// Registers a displaced instance again, without waiting.
    pub(crate) fn reclaim(&self, owner: Owner) {
        let mut core = self.shared.core.lock();
        core.displaced.remove(&owner);
        if let Some(standing) = core.standing(owner) {
            let registrations = &mut core.engine.primary.registrations;
            registrations.reclaim(&standing.name(), owner);
        }
        self.shared.wake.notify_one();
    }

    /// The addresses of this host that were published in the place of a wildcard.
    pub(crate) fn published_hosts(&self) -> BTreeSet<IpAddr> {
        let core = self.shared.core.lock();
        core.located.values().map(|(_, host)| *host).collect()
    }

    /// Publishes the registrations that are at `lost` at `host` instead, without waiting.
    pub(crate) fn relocate(&self, lost: IpAddr, host: IpAddr) {
        let mut core = self.shared.core.lock();
        let moved = Vec::from_iter(core.located.extract_if(|_, (_, at)| *at == lost));
        for (owner, (wildcard, _)) in moved {
            let Some(standing) = core.standing(owner) else {
                continue;
            };
            let (registrations, name) = (&mut core.engine.primary.registrations, standing.name());
            if let Some(mut instance) = registrations.instance(&name, owner).cloned() {
                wildcard.move_to(host, &mut instance);
                let name = registrations.relocate(&name, owner, instance);
                standing.name.store(name);
                core.located.insert(owner, (wildcard, host));
            }
        }
        core.settle();
        self.shared.wake.notify_one();
    }

    /// After the next break, the session reconnects as promptly as after the first.
    pub(crate) fn reset_backoff(&self) {
        self.shared.core.lock().engine.primary.reset_backoff();
    }

    /// Ends a registration without waiting.
    pub(crate) fn deregister_in_background(&self, standing: &Standing) {
        let mut core = self.shared.core.lock();
        let (name, owner) = (&standing.name(), standing.owner);
        self.note_former(name);
        core.forget(owner);
        if !core.closed {
            core.engine.primary.deregister(now(), name, owner, None);
            core.settle();
        }
        drop(core);
        self.shared.wake.notify_one();
    }

    fn note_former(&self, name: &Name) {
        if let Some(provider) = self.shared.providers.load().get(name.0.name()) {
            *provider.former_instance.lock() = Some(name.1.clone());
        }
    }

    fn ask<T>(
        &self,
        question: impl FnOnce(&mut Core, Instant, Ticket) -> T,
    ) -> Result<(Waiting, T), Error> {
        let mut core = self.shared.core.lock();
        let (ticket, answer) = core.ticket()?;
        let asked = question(&mut core, now(), ticket);
        core.settle();
        drop(core);
        self.shared.wake.notify_one();
        let waiting = Waiting {
            driver: self.clone(),
            ticket,
            answer: Some(answer),
            withdraw: None,
        };
        Ok((waiting, asked))
    }
}

impl Core {
    /// Deregisters the instances whose leadership has ended, and stops their health checks.
    pub(super) fn withdraw_former_leaders(&mut self, now: Instant) {
        let bound = &mut self.leader_bound;
        let ended = bound.extract_if(|_, standing| standing.has_outlived_leadership());
        for (owner, standing) in Vec::from_iter(ended) {
            self.forget(owner);
            standing.checking.lock().take();
            if !self.closed {
                let primary = &mut self.engine.primary;
                primary.deregister(now, &standing.name(), owner, None);
            }
        }
    }

    fn forget(&mut self, owner: Owner) {
        self.standings.remove(&owner);
        self.leader_bound.remove(&owner);
        self.displaced.remove(&owner);
        self.located.remove(&owner);
    }

    fn standing(&self, owner: Owner) -> Option<Arc<Standing>> {
        self.standings.get(&owner)?.upgrade()
    }
}

/// A caller that waits for a server's response. Dropping it cancels the wait.
struct Waiting {
    driver: SessionDriver,
    ticket: Ticket,
    answer: Option<oneshot::Receiver<Result<u64, Error>>>,
    /// The registration to remove if the wait is cancelled, since the caller then has no handle to
    /// end it.
    withdraw: Option<Arc<Standing>>,
}

impl Waiting {
    async fn wait(mut self) -> Result<u64, Error> {
        let Some(answer) = self.answer.as_mut() else {
            return Err(closed());
        };
        // The sender only goes away unanswered with the task.
        let answer = answer.await.unwrap_or_else(|_| Err(closed()));
        self.answer = None;
        answer
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        if self.answer.is_none() {
            return;
        }
        {
            let mut core = self.driver.shared.core.lock();
            // The answer may be there already, unread.
            if core.answers.remove(&self.ticket).is_some() {
                core.engine.abandon(self.ticket);
                core.settle();
            }
        }
        match &self.withdraw {
            Some(standing) => self.driver.deregister_in_background(standing),
            None => self.driver.shared.wake.notify_one(),
        }
    }
}
