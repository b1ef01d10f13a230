//! A registry session that a front end holds for a client whose connection keeps its instances registered.

use std::collections::{BTreeSet, HashMap};

use futures::FutureExt as _;
use quorate_proto::v1::session_command::Body as Command;
use quorate_proto::v1::session_event::Body as Event;
use quorate_proto::{convert, v1};
use quorate_registry::{Session, SessionEnd};
use quorate_types::{Error, ErrorCode, Instance, ServiceKey};

use super::{Caller, RegistryService};

/// Dropping it detaches the session, so its instances stay for their TTL.
pub struct ConnectionSession {
    session: Session,
    last_request: u64,
    /// The ids that it may have registered.
    held: HashMap<ServiceKey, BTreeSet<String>>,
}

impl RegistryService {
    /// The session has the caller's rights for as long as it lasts. `name` is for operators.
    pub fn open_session(
        &self,
        caller: &Caller,
        id: String,
        name: String,
    ) -> Result<ConnectionSession, Error> {
        let (registry, user) = self.admit_user(caller)?;
        let open = Command::Open(v1::SessionOpen {
            client_id: id,
            client_name: name,
            ..Default::default()
        });
        let commands = vec![v1::SessionCommand {
            request_id: 0,
            body: Some(open),
        }];
        let session =
            registry.open_as(self.session_rights(user), v1::SessionRequest { commands })?;
        if let Some(source) = caller.source {
            session.set_source(source);
        }
        Ok(ConnectionSession {
            session,
            last_request: 0,
            held: HashMap::new(),
        })
    }
}

impl ConnectionSession {
    /// Makes these the session's only instances of a service. If one is rejected, none is added or removed.
    pub async fn replace(
        &mut self,
        service: &ServiceKey,
        instances: &[Instance],
    ) -> Result<(), Error> {
        let wanted = BTreeSet::from_iter(instances.iter().map(|one| one.id.clone()));
        let held = self.held.entry(service.clone()).or_default();
        let before = held.clone();
        // First, because the request may be cancelled.
        held.extend(wanted.iter().cloned());
        let register = |one: &Instance| {
            Command::Register(v1::SessionRegister {
                service: Some(service.into()),
                instance: Some(one.into()),
                ..Default::default()
            })
        };
        let registered = self.execute(instances.iter().map(register).collect()).await;
        let (kept, others) = if registered.is_ok() {
            (wanted, before)
        } else {
            (before, wanted)
        };
        let deregister = |id: &String| {
            Command::Deregister(v1::SessionDeregister {
                service: Some(service.into()),
                id: id.clone(),
            })
        };
        self.execute(others.difference(&kept).map(deregister).collect())
            .await?;
        if kept.is_empty() {
            self.held.remove(service);
        } else {
            self.held.insert(service.clone(), kept);
        }
        registered
    }

    /// Keeps the instances for another TTL.
    ///
    /// # Errors
    /// The session has ended, so the client must connect and register again.
    pub fn heartbeat(&mut self) -> Result<(), Error> {
        self.session
            .handle(v1::SessionRequest::default())
            .map_err(ended)?;
        while let Some(unread) = self.session.next().now_or_never() {
            self.note_removals(&unread.map_err(ended)?);
        }
        Ok(())
    }

    /// Waits for an event, such as the loss of an instance. Safe to cancel.
    pub async fn changed(&mut self) -> Result<(), Error> {
        let response = self.session.next().await.map_err(ended)?;
        self.note_removals(&response);
        Ok(())
    }

    /// Whether an instance is still wanted: nobody has deregistered it.
    pub fn wants(&self, service: &ServiceKey, id: &str) -> bool {
        self.held.get(service).is_some_and(|ids| ids.contains(id))
    }

    /// Whether another client has taken an instance's id, or that id keeps it apart from the workers at its address.
    pub fn is_displaced(&self, service: &ServiceKey, instance: &Instance) -> bool {
        !self.session.owns(service, &instance.id)
            || (instance.endpoint_id() != instance.address
                && self.session.sees_workers_at(service, &instance.address))
    }

    fn note_removals(&mut self, response: &v1::SessionResponse) {
        for event in &response.events {
            if let Some(Event::Evicted(evicted)) = &event.body
                && let Some(removal) = &evicted.removal
                && matches!(
                    removal.reason(),
                    v1::RemovalReason::Deregistered | v1::RemovalReason::Operator
                )
                && let Ok(service) = convert::service_key(evicted.service.as_ref())
                && let Some(ids) = self.held.get_mut(&service)
            {
                ids.remove(&removal.id);
            }
        }
    }

    /// Returns the first failure, once all commands are acknowledged.
    async fn execute(&mut self, commands: Vec<Command>) -> Result<(), Error> {
        let (first, mut pending, mut result) = (self.last_request + 1, commands.len(), Ok(()));
        if pending == 0 {
            return result;
        }
        self.last_request += pending as u64;
        let commands = commands.into_iter().zip(first..);
        let commands = commands
            .map(|(body, request_id)| v1::SessionCommand {
                request_id,
                body: Some(body),
            })
            .collect();
        self.session
            .handle(v1::SessionRequest { commands })
            .map_err(ended)?;
        while pending > 0 {
            let response = self.session.next().await.map_err(ended)?;
            self.note_removals(&response);
            for event in response.events {
                if let Some(Event::Ack(ack)) = event.body
                    && ack.request_id >= first
                {
                    pending -= 1;
                    if let Some(code) = ack.code.try_into().ok().and_then(ErrorCode::from_number) {
                        result = result.and(Err(Error::new(code, ack.message)));
                    }
                }
            }
        }
        result
    }
}

fn ended(why: SessionEnd) -> Error {
    why.error()
        .unwrap_or_else(|| Error::new(ErrorCode::Unavailable, "the session has ended"))
}
