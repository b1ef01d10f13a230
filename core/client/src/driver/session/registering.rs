//! The callers that register, update and deregister instances, and how they wait for a server.

use std::sync::Arc;
use std::time::Instant;

use quorate_types::{Error, Instance, ServiceKey};
use tokio::sync::oneshot;

use super::{Core, SessionDriver, closed, now};
use crate::engine::session::Ticket;
use crate::engine::session::registrations::{InstanceUpdate, Name, Owner};
use crate::holding::Hold;
use crate::registration::Standing;

impl SessionDriver {
    /// Registers an instance and waits until a server has it. If this future is dropped, nothing
    /// stays registered.
    pub(crate) async fn register(
        &self,
        service: ServiceKey,
        instance: Instance,
        hold: Option<Arc<Hold>>,
    ) -> Result<(Arc<Standing>, u64), Error> {
        let name = Name::new((service, instance.id.clone()));
        let (standing, waiting) = {
            let mut core = self.shared.core.lock();
            let (ticket, answer) = core.ticket()?;
            core.last_number += 1;
            let owner = core.last_number;
            let standing = Arc::new(Standing::new(Arc::clone(&name), owner, hold));
            if standing.hold.is_some() {
                core.leader_bound.insert(owner, Arc::clone(&standing));
            }
            core.standings.insert(owner, Arc::downgrade(&standing));
            self.shared.identify(&mut core, &name.0, &instance);
            let now = now();
            core.engine.change(now, &name, ticket, |primary| {
                primary.register(now, &name.0, instance, owner, ticket);
            });
            core.settle();
            let waiting = Waiting {
                driver: self.clone(),
                ticket,
                answer: Some(answer),
                withdraw: Some((name, owner)),
            };
            (standing, waiting)
        };
        self.shared.wake.notify_one();
        let answer = waiting.wait().await;
        if answer.is_err() {
            self.shared.core.lock().forget(standing.owner);
        }
        let revision = answer?;
        standing.set_revision(revision);
        Ok((standing, revision))
    }

    /// Changes a registration and waits until a server has it.
    pub(crate) async fn update(
        &self,
        standing: &Standing,
        update: InstanceUpdate,
    ) -> Result<u64, Error> {
        self.ask(|core, now, ticket| {
            core.withdraw_former_leaders(now);
            core.engine.change(now, &standing.name, ticket, |primary| {
                primary.update(now, &standing.name, standing.owner, update, ticket);
            });
        })?
        .wait()
        .await
    }

    /// Ends a registration and waits until a server knows.
    pub(crate) async fn deregister(&self, standing: &Standing) -> Result<(), Error> {
        self.note_former(&standing.name);
        self.ask(|core, now, ticket| {
            core.forget(standing.owner);
            core.engine.change(now, &standing.name, ticket, |primary| {
                primary.deregister(now, &standing.name, standing.owner, Some(ticket));
            });
        })?
        .wait()
        .await?;
        Ok(())
    }

    /// A registration with all its updates, unless it has ended.
    pub(crate) fn instance(&self, standing: &Standing) -> Option<Instance> {
        let core = self.shared.core.lock();
        core.engine
            .primary
            .instance(&standing.name, standing.owner)
            .cloned()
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
    pub(crate) fn set_health(&self, name: &Name, owner: Owner, healthy: bool) {
        self.shared
            .core
            .lock()
            .engine
            .primary
            .set_health(name, owner, healthy);
        self.shared.wake.notify_one();
    }

    /// After the next break, the session reconnects as promptly as after the first.
    pub(crate) fn reset_backoff(&self) {
        self.shared.core.lock().engine.primary.reset_backoff();
    }

    /// Ends a registration without waiting.
    pub(crate) fn deregister_in_background(&self, name: &Name, owner: Owner) {
        self.note_former(name);
        let mut core = self.shared.core.lock();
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

    fn ask(&self, question: impl FnOnce(&mut Core, Instant, Ticket)) -> Result<Waiting, Error> {
        let mut core = self.shared.core.lock();
        let (ticket, answer) = core.ticket()?;
        question(&mut core, now(), ticket);
        core.settle();
        drop(core);
        self.shared.wake.notify_one();
        Ok(Waiting {
            driver: self.clone(),
            ticket,
            answer: Some(answer),
            withdraw: None,
        })
    }
}

impl Core {
    /// Deregisters the instances whose leadership has ended, and stops their health checks.
    pub(super) fn withdraw_former_leaders(&mut self, now: Instant) {
        let bound = &mut self.leader_bound;
        for (owner, standing) in bound.extract_if(|_, one| one.has_outlived_leadership()) {
            self.standings.remove(&owner);
            standing.checking.lock().take();
            if !self.closed {
                let primary = &mut self.engine.primary;
                primary.deregister(now, &standing.name, owner, None);
            }
        }
    }

    fn forget(&mut self, owner: Owner) {
        self.standings.remove(&owner);
        self.leader_bound.remove(&owner);
    }
}

/// A caller that waits for a server's response. Dropping it cancels the wait.
struct Waiting {
    driver: SessionDriver,
    ticket: Ticket,
    answer: Option<oneshot::Receiver<Result<u64, Error>>>,
    /// The registration to remove if the wait is cancelled, since the caller then has no handle to
    /// end it.
    withdraw: Option<(Name, Owner)>,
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
            Some((name, owner)) => self.driver.deregister_in_background(name, *owner),
            None => self.driver.shared.wake.notify_one(),
        }
    }
}
