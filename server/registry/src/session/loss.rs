//! How a session loses registrations without asking: by silence, or because others take or remove
//! them.

use std::sync::Arc;

use quorate_types::{RemovalReason, ServiceKey};

use super::held::Held;
use super::{SessionEnd, SessionState};
use crate::plane::Plane;
use crate::preservation::AGAIN;
use crate::sweep::Due;
use crate::view::Tombstone;

impl Plane {
    /// Removes what the silence of a session has outlived, at most `limit` registrations, and
    /// ends the session if nothing is left to wait for. `at` is when this was scheduled. Returns
    /// how much was done.
    pub(crate) fn expire_session(
        &self,
        state: &Arc<SessionState>,
        at: u64,
        now: u64,
        limit: usize,
    ) -> usize {
        let mut held = state.held.lock();
        if held.ended || held.scheduled != at {
            return 1; // Scheduled anew since.
        }
        held.scheduled = u64::MAX;
        let silence = now.saturating_sub(state.last_sign());
        let ttl = self.session_ttl(&held);
        let lost = held.up_to_ttl(silence, limit);
        let done = 1 + lost.len();
        let mut has_suspects = false;
        for (key, record) in lost {
            let removed = self.remove_own(state, &key, record.id(), RemovalReason::SessionLost);
            if removed.is_none() && self.is_owner(&key, record.id(), state) {
                has_suspects = true;
                continue;
            }
            held.remove(&key, record.id());
            if let Some((tombstone, _)) = removed {
                held.evict(key, tombstone, self.options.limits.instances_per_session);
            }
        }
        if held.len() > 0 || silence < ttl {
            self.tell_interval(&mut held);
            if has_suspects {
                // No later than what is heard from now on may end.
                held.scheduled = now + held.shortest_ttl().unwrap_or(AGAIN).min(AGAIN);
                let due = Due::Session(Arc::downgrade(state));
                self.deadlines.add(held.scheduled, due);
            } else {
                self.schedule_session(state, &mut held, now);
            }
            return done;
        }
        held.ended = true;
        held.forget_evictions();
        let mailbox = held.mailbox.take();
        drop(held);
        self.sessions.remove(state);
        if let Some(mailbox) = mailbox {
            mailbox.end(SessionEnd::Expired);
        }
        self.counters.sessions.subtract(1);
        self.counters.sessions_expired.add(1);
        tracing::debug!(session = state.id, silence_ms = silence, "session expired");
        done
    }

    /// Another client registered or removed an instance of this session, which is told.
    pub(crate) fn displace(
        &self,
        state: &Arc<SessionState>,
        key: &Arc<ServiceKey>,
        tombstone: Tombstone,
    ) {
        let id = tombstone.id.as_bytes();
        let mut held = state.held.lock();
        // It may have registered again in the meantime.
        if self.is_owner(key, id, state) || !held.remove(key, id) {
            return;
        }
        let limit = self.options.limits.instances_per_session;
        held.evict(key.clone(), tombstone, limit);
        self.tell_interval(&mut held);
    }

    /// Tells the attached client how often to send a sign of life, if that has changed.
    pub(super) fn tell_interval(&self, held: &mut Held) {
        let interval = self.heartbeat_interval(held);
        if let Some(mailbox) = &held.mailbox
            && held.told_interval != interval
        {
            mailbox.push_heartbeat_ack(Some(interval));
            held.told_interval = interval;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_types::{Instance, ServiceKey};

    use crate::record::Draft;
    use crate::tests::{World, instance, register};
    use crate::view::Tombstone;

    #[test]
    fn a_late_displacement_of_an_instance_taken_back_does_nothing() {
        let world = World::new();
        let client = world.open("a");
        client.ok(register("web", instance("i", 3)));
        let key = Arc::new(ServiceKey::new("", "web").unwrap());
        let session = &client.session;
        let taken = Draft::new(Instance {
            id: "i".to_owned(),
            ..Instance::new("h:1")
        });
        let record = taken.into_record(1);
        let late = Tombstone::replaced(&record, session.plane.lease.moment());
        session.plane.displace(&session.state, &key, late);
        // Forgotten by its owner, it would stay for ever.
        world.pass(3_000);
        assert!(world.ids("web").is_empty());
    }
}
