//! What a client can say in a session.

use crate::holders::Holder;
use crate::plane::Tenure;
use std::sync::Arc;

use parking_lot::MutexGuard;
use quorate_proto::convert;
use quorate_proto::v1;
use quorate_proto::v1::session_command::Body as Command;
use quorate_proto::v1::session_event::Body as Event;
use quorate_types::instance::check_metadata;
use quorate_types::{Error, ErrorCode, RemovalReason, ServiceKey};

use super::held::Held;
use super::open::event;
use super::{Reporter, Session, SessionEnd};
use crate::plane::{Changes, Standing};
use crate::record::Record;
use crate::service::Reading;
use crate::view::Tombstone;

// === impl Session ===

impl Session {
    /// Does what the client asks and queues the answers. Any message is a sign of life.
    ///
    /// # Errors
    /// Why the connection has ended; the rest of the message is not done then, and
    /// [`next`](Self::next) gives the same reason after the answers so far.
    pub fn handle(&self, request: v1::SessionRequest) -> Result<(), SessionEnd> {
        self.check_open()?;
        self.check_flood(request.commands.len())?;
        self.state.touch(self.plane.lease.now());
        for command in request.commands {
            if let Err(why) = self.check_open().and_then(|()| self.execute(command)) {
                self.mailbox.end(why.clone());
                return Err(why);
            }
        }
        let mut held = self.lock_held();
        self.plane.tell_interval(&mut held);
        self.update_vacated(&mut held);
        drop(held);
        self.mailbox.wake();
        Ok(())
    }

    fn check_open(&self) -> Result<(), SessionEnd> {
        self.mailbox.ended().map_or(Ok(()), Err)
    }

    fn check_flood(&self, commands: usize) -> Result<(), SessionEnd> {
        let limit = self.plane.options.limits.queued_acks;
        if self.mailbox.waiting() + commands <= limit {
            return Ok(());
        }
        let why = SessionEnd::Refused(Error::new(
            ErrorCode::ResourceExhausted,
            format!(
                "more than {limit} commands are pending or have unread responses; read the \
                 responses or send fewer commands at once"
            ),
        ));
        self.mailbox.end(why.clone());
        Err(why)
    }

    fn execute(&self, command: v1::SessionCommand) -> Result<(), SessionEnd> {
        let v1::SessionCommand { request_id, body } = command;
        // Held until the answer is queued, so that news of the same instance come after it.
        let mut held = self.lock_held();
        let result = match body {
            Some(Command::Register(register)) => {
                let majority = register.majority;
                match self.register(&mut held, register) {
                    Ok(standing) => {
                        self.acknowledge(held, request_id, standing, majority);
                        return Ok(());
                    }
                    Err(error) => Err(error),
                }
            }
            Some(Command::Update(update)) => match self.update(&mut held, update) {
                Ok(standing) => {
                    self.acknowledge(held, request_id, standing, false);
                    return Ok(());
                }
                Err(error) => Err(error),
            },
            Some(Command::Deregister(deregister)) => self.deregister(&mut held, &deregister),
            Some(Command::Subscribe(subscribe)) => self.subscribe(&held, &subscribe),
            Some(Command::Unsubscribe(unsubscribe)) => self.unsubscribe(&held, &unsubscribe),
            Some(Command::Identify(identity)) => self.identify(&identity),
            Some(Command::WatchPolicy(watch)) => self.watch_policy(&held, &watch),
            Some(Command::ConfirmPolicy(confirm)) => self.confirm_policy(&confirm),
            Some(Command::Traffic(report)) => {
                drop(held);
                if let Some(sink) = self.plane.traffic.get() {
                    sink.report(&Reporter(self), report);
                }
                Ok(v1::SessionAck::default())
            }
            Some(Command::Demand(demand)) => {
                drop(held);
                if let Some(sink) = self.plane.traffic.get() {
                    sink.demand(&Reporter(self), demand);
                }
                Ok(v1::SessionAck::default())
            }
            Some(Command::Heartbeat(_)) => {
                self.mailbox.push_heartbeat_ack(None);
                Ok(v1::SessionAck::default())
            }
            Some(Command::Close(_)) => {
                drop(held);
                self.close();
                self.answer(request_id, Ok(v1::SessionAck::default()));
                return Err(SessionEnd::Closed);
            }
            Some(Command::Open(_)) => {
                let error =
                    Error::new(ErrorCode::FailedPrecondition, "the session is already open");
                if request_id == 0 {
                    return Err(SessionEnd::Refused(error));
                }
                Err(error)
            }
            None => Err(Error::new(
                ErrorCode::Unimplemented,
                "this server does not support the command",
            )),
        };
        self.answer(request_id, result);
        Ok(())
    }

    /// Tells the replicas, and the client when enough of them have it.
    fn acknowledge(
        &self,
        held: MutexGuard<'_, Held>,
        request_id: u64,
        standing: Standing,
        majority: bool,
    ) {
        let Standing { key, record, .. } = &standing;
        let announced = self.plane.announce(&standing, majority, || {
            let (state, mailbox) = (self.state.clone(), self.mailbox.clone());
            let (key, record) = (key.clone(), record.clone());
            move |outcome: Result<u64, Error>| {
                let held = state.held.lock();
                let result = outcome.map(|revision| ack_of(&record, revision));
                let ack = ack_event(request_id, result);
                // If it was lost meanwhile, that has to be the last word.
                mailbox.push(ack.into_iter().chain(held.eviction(&key, record.id())));
            }
        });
        if announced != Ok(false) {
            let result = announced.map(|_| ack_of(record, record.revision()));
            self.answer(request_id, result);
        }
        drop(held);
        if let Some(previous) = &standing.displaced {
            let replaced = Tombstone::replaced(record, self.plane.lease.moment());
            self.plane.displace(previous, key, replaced);
        }
    }

    fn register(&self, held: &mut Held, register: v1::SessionRegister) -> Result<Standing, Error> {
        let key = convert::service_key(register.service.as_ref())?;
        self.require_register(&key, register.resumes > 0)?;
        let instance = convert::instance(register.instance)?;
        check_not_ended(held)?;
        let limit = self.plane.options.limits.instances_per_session;
        // The client was away when its instance was removed, and would otherwise put it back unawares.
        if register.resumes > 0
            && let Some(removal) =
                self.plane
                    .deregistered_since(&key, &instance.id, register.resumes)
        {
            let why = format!("instance {} of service {key} was deregistered", instance.id);
            held.remove(&key, instance.id.as_bytes());
            held.evict(key.into(), removal, limit);
            return Err(Error::new(ErrorCode::NotFound, why));
        }
        self.plane.check_registration(&key, &instance)?;
        if held.len() >= limit && !held.contains(&key, instance.id.as_bytes()) {
            return Err(Error::new(
                ErrorCode::ResourceExhausted,
                format!("instance limit reached ({limit} per session)"),
            ));
        }
        self.plane
            .check_quotas(self.requester(), &key, &instance.id, register.resumes > 0)?;
        self.state.note_resumed(register.resumes);
        let (plane, tenure) = (&self.plane, Tenure::Session(&self.state));
        let standing = plane.register(key, instance, register.resumes, tenure, self.requester())?;
        held.put(standing.key.clone(), standing.record.clone());
        self.update_roles(held, &standing.key);
        self.plane
            .schedule_session(&self.state, held, self.state.last_sign());
        Ok(standing)
    }

    fn update(&self, held: &mut Held, update: v1::SessionUpdate) -> Result<Standing, Error> {
        let key = convert::service_key(update.service.as_ref())?;
        self.require_register(&key, false)?;
        let changes = Changes {
            status: update.status.map(convert::status).transpose()?,
            weight: update.weight.map(check_weight).transpose()?,
            metadata: update.metadata.map(|metadata| metadata.entries),
        };
        if let Some(metadata) = &changes.metadata {
            check_metadata(metadata)?;
        }
        check_not_ended(held)?;
        let standing = self.plane.update(&key, &update.id, changes, &self.state)?;
        held.put(standing.key.clone(), standing.record.clone());
        Ok(standing)
    }

    /// Afterwards this session does not hold the instance; so it is no error if it did not.
    fn deregister(
        &self,
        held: &mut Held,
        deregister: &v1::SessionDeregister,
    ) -> Result<v1::SessionAck, Error> {
        let key = convert::service_key(deregister.service.as_ref())?;
        let id = deregister.id.as_bytes();
        let removed = self
            .plane
            .remove_own(&self.state, &key, id, RemovalReason::Deregistered);
        held.remove(&key, id);
        held.forget_eviction(&key, id);
        Ok(v1::SessionAck {
            revision: removed.map_or(0, |(tombstone, _)| tombstone.revision),
            ..Default::default()
        })
    }

    fn subscribe(
        &self,
        held: &Held,
        subscribe: &v1::SessionSubscribe,
    ) -> Result<v1::SessionAck, Error> {
        let key = convert::service_key(subscribe.service.as_ref())?;
        self.require(|rights| rights.check_discover(&key))?;
        let holder = Holder::of(self.requester(), key.namespace());
        let mut reading = Reading::new(&subscribe.selector, subscribe.known)?
            .of_session(self.connection.has_governance)
            .knowing_standby(self.connection.is_supported);
        self.plane.admit_reading(&key, &mut reading, holder)?;
        // A change right after this is news like any other.
        let ack = v1::SessionAck {
            revision: self.plane.newest(&key, &mut reading).unwrap_or(0),
            ..Default::default()
        };
        if let Some(subscription) = self.subscriptions.lock().get(&key) {
            *subscription.reading.lock() = reading;
            subscription.mark();
            return Ok(ack);
        }
        let charge = self.admit_subscription(holder)?;
        let shared = Arc::new(key.clone());
        self.expect_calls(held, &shared);
        let subscribed = self
            .plane
            .subscribe(key, &self.mailbox, reading, (holder, charge));
        let subscription = subscribed.inspect_err(|_| self.update_roles(held, &shared))?;
        let mut subscriptions = self.subscriptions.lock();
        subscriptions.insert(subscription.key.clone(), subscription);
        Ok(ack)
    }

    fn unsubscribe(
        &self,
        held: &Held,
        unsubscribe: &v1::SessionUnsubscribe,
    ) -> Result<v1::SessionAck, Error> {
        let key: ServiceKey = convert::service_key(unsubscribe.service.as_ref())?;
        let subscription = self.subscriptions.lock().remove(&key);
        if let Some(subscription) = subscription {
            self.plane.unsubscribe(&subscription);
            self.update_roles(held, &subscription.key);
        }
        Ok(v1::SessionAck::default())
    }

    fn answer(&self, request_id: u64, result: Result<v1::SessionAck, Error>) {
        self.mailbox.add(ack_event(request_id, result));
    }
}

fn ack_of(record: &Record, revision: u64) -> v1::SessionAck {
    v1::SessionAck {
        id: String::from_utf8_lossy(record.id()).into_owned(),
        ttl_ms: record.ttl().as_millis(),
        revision,
        ..Default::default()
    }
}

/// `None` if none is wanted.
pub(super) fn ack_event(
    request_id: u64,
    result: Result<v1::SessionAck, Error>,
) -> Option<v1::SessionEvent> {
    let ack = match result {
        Ok(ack) => v1::SessionAck { request_id, ..ack },
        Err(error) => v1::SessionAck {
            request_id,
            code: error.code().number().into(),
            message: error.message().to_owned(),
            ..Default::default()
        },
    };
    (request_id != 0).then_some(event(Event::Ack(ack)))
}

fn check_not_ended(held: &Held) -> Result<(), Error> {
    if held.ended {
        return Err(Error::new(
            ErrorCode::SessionExpired,
            "the session has ended: open a new one and register again",
        ));
    }
    Ok(())
}

fn check_weight(weight: u32) -> Result<u16, Error> {
    u16::try_from(weight).map_err(|_| {
        Error::new(
            ErrorCode::InvalidArgument,
            format!("weight {weight} exceeds the maximum of 65535"),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{World, key, request, subscribe};

    #[test]
    fn who_never_reads_cannot_fill_the_queue_by_changing_its_mind() {
        let world = World::new();
        let client = world.open("a");
        let unsubscribe = Command::Unsubscribe(v1::SessionUnsubscribe {
            service: key("web"),
        });
        for _ in 0..100 {
            let both = [(0, subscribe("web", None)), (0, unsubscribe.clone())];
            client.session.handle(request(both)).unwrap();
        }
        assert_eq!(client.session.mailbox.changed(), 0);
    }
}
