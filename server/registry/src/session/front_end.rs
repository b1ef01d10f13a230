//! For a front end that serves its clients without sessions: one [`Feed`] per service, one [`Consumer`] per client.

use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use prost::Message;
use quorate_proto::v1;
use quorate_proto::v1::session_event::Body as Event;
use quorate_types::{Error, ServiceKey};

use super::{Session, SessionEnd};
use crate::audience::{Connection, Roles};
use crate::plane::Plane;
use crate::service::Reading;
use crate::subscription::{Mailbox, Notice};
use crate::{PolicyGaps, Registry, Requester, ServicePolicy, ServiceWatch};

/// The instances, the policy and the ejections of one service.
#[derive(Debug)]
pub struct Feed {
    watch: ServiceWatch,
    consumer: Consumer,
    service: Arc<ServiceKey>,
}

/// A change of a [`Feed`].
#[derive(Debug)]
pub enum FeedEvent {
    /// A snapshot or a delta.
    Instances(v1::WatchServiceResponse),
    /// The policy has changed, or the ejections if there is a list. [`Feed::policy`] returns the policy.
    Governance(Option<v1::FleetEjections>),
}

/// A client that counts as a subscriber in the call graph, and in the census of a policy.
pub struct Consumer {
    plane: Arc<Plane>,
    connection: Arc<Connection>,
    services: HashSet<Arc<ServiceKey>>,
}

impl Registry {
    /// Follows one service. It counts as a watch. `knows_standby` is for clients that have priorities.
    ///
    /// # Errors
    /// As [`watch`](Self::watch).
    pub fn feed(
        &self,
        requester: &dyn Requester,
        service: &ServiceKey,
        knows_standby: bool,
    ) -> Result<Feed, Error> {
        let reading = Reading::default().knowing_standby(knows_standby);
        let watch = ServiceWatch::reading(&self.plane, requester, service.clone(), reading)?;
        watch.subscription.is_feed.store(true, Relaxed);
        let mut consumer = Consumer::new(&self.plane, "", None, watch.mailbox().clone());
        let service = Arc::new(service.clone());
        let roles = Roles {
            relays: true,
            ..Roles::default()
        };
        consumer.join(&service, roles);
        Ok(Feed {
            watch,
            consumer,
            service,
        })
    }

    /// A client without services. `name` and `source` tell operators which one it is.
    #[must_use]
    pub fn consumer(
        &self,
        name: &str,
        source: Option<IpAddr>,
        caller: Option<ServiceKey>,
        gaps: &'static PolicyGaps,
    ) -> Consumer {
        // A mailbox that has ended takes nothing: the client is served from feeds.
        let mailbox = Arc::new(Mailbox::default());
        mailbox.end(SessionEnd::Detached);
        let consumer = Consumer::new(&self.plane, name, Some(gaps), mailbox);
        *consumer.connection.caller.lock() = caller;
        if let Some(source) = source {
            consumer.connection.source.get_or_init(|| source);
        }
        consumer
    }
}

impl Session {
    /// Whether this node knows of a worker at an address.
    #[must_use]
    pub fn sees_workers_at(&self, service: &ServiceKey, address: &str) -> bool {
        let slot = self.plane.slots.lock(service);
        slot.get(service)
            .is_some_and(|service| service.workers.are_at(address.as_bytes()))
    }

    /// Whether an instance is this session's. No event tells it that a client of another node has taken one.
    #[must_use]
    pub fn owns(&self, service: &ServiceKey, id: &str) -> bool {
        self.plane.is_owner(service, id.as_bytes(), &self.state)
    }
}

impl Feed {
    /// The service's effective policy. Its revision is 0 if there has never been one.
    #[must_use]
    pub fn policy(&self) -> Arc<ServicePolicy> {
        let policies = &self.consumer.plane.policies;
        policies.get(&self.service).unwrap_or_default()
    }

    /// The next change. Dropping the future loses nothing.
    ///
    /// # Errors
    /// `Unavailable` when the server stops.
    pub async fn next(&self) -> Result<FeedEvent, Error> {
        let mailbox = self.watch.mailbox();
        loop {
            if let Some((_, mut notices)) = mailbox.take_notices() {
                let encoded = notices[Notice::Ejections as usize].take();
                let event = encoded.and_then(|bytes| v1::SessionEvent::decode(bytes).ok()?.body);
                return Ok(FeedEvent::Governance(match event {
                    Some(Event::Ejections(list)) => Some(list),
                    _ => None,
                }));
            }
            if let Some(response) = self.watch.try_next()? {
                return Ok(FeedEvent::Instances(response));
            }
            mailbox.woken().await;
        }
    }
}

impl Consumer {
    fn new(
        plane: &Arc<Plane>,
        name: &str,
        gaps: Option<&'static PolicyGaps>,
        mailbox: Arc<Mailbox>,
    ) -> Self {
        let connection = Connection {
            session: plane.sessions.next_id(),
            client_name: name.into(),
            source: OnceLock::new(),
            has_governance: true,
            is_supported: true,
            gaps,
            is_for_sidecar: false,
            caller: Mutex::default(),
            mailbox,
        };
        Self {
            plane: plane.clone(),
            connection: Arc::new(connection),
            services: HashSet::new(),
        }
    }

    /// States whether the client calls a service, and whether it provides it.
    pub fn set_roles(&mut self, service: &ServiceKey, calls: bool, provides: bool) {
        if calls || provides {
            let roles = Roles {
                calls,
                provides,
                relays: false,
            };
            self.join(&Arc::new(service.clone()), roles);
        } else if self.services.remove(service) {
            self.plane.audiences.leave(service, &self.connection);
        }
    }

    /// Records that the client has a policy in force, or why it has rejected that policy.
    pub fn confirm(&self, service: &ServiceKey, policy: &ServicePolicy, error: Option<&str>) {
        let version = match error {
            None => (policy.revision, policy.changed_at_ms),
            Some(_) => (0, 0),
        };
        let audiences = &self.plane.audiences;
        audiences.confirm(service, &self.connection, version, error.map(Into::into));
    }

    fn join(&mut self, service: &Arc<ServiceKey>, roles: Roles) {
        let (audiences, policies) = (&self.plane.audiences, &self.plane.policies);
        audiences.join(service, &self.connection, roles, policies);
        self.services.insert(service.clone());
    }
}

impl std::fmt::Debug for Consumer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Consumer").field(&self.connection).finish()
    }
}

impl Drop for Consumer {
    fn drop(&mut self) {
        for service in &self.services {
            self.plane.audiences.leave(service, &self.connection);
        }
    }
}
