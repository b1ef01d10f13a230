//! Writes a registration's live instance: after a change, without waiting for its slot's leader, and at a heartbeat.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_server_service::Permitted;
use quorate_types::{Error, Instance};
use tokio::time::{Instant, sleep};

use super::edit::unknown;
use super::{ConsulService, Name, Registration};
use crate::status::{CheckState, States};

const REPLICATION_TIMEOUT: Duration = Duration::from_millis(250);
const REPLICATION_POLL: Duration = Duration::from_millis(10);

/// The last heartbeats, or first states, of checks that share their instance with others, by instance and check ID.
pub(super) type Heartbeats = HashMap<(Name, String), (Arc<Registration>, CheckState)>;

impl ConsulService {
    /// A check keeps its state, or gets the one in `first`. Nothing is kept if the instance `is_new`.
    pub(super) async fn publish(
        &self,
        user: &Permitted,
        name: &Name,
        first: &States,
        is_new: bool,
    ) {
        self.renew(user, name).await;
        let _turn = self.live_turns.first(name).await;
        let current = self.current(name);
        if let Some(one) = current.filter(|one| one.record.check.is_some()) {
            let mut states = first.clone();
            if !is_new {
                let live = user.instance(&one.service, &name.id).await;
                match live.filter(|live| one.rival_in(live).is_none()) {
                    Some(live) => states.0.extend(States::of(Some(&live)).0),
                    None => states
                        .0
                        .extend(self.last_states(&one).unwrap_or_default().0.0),
                }
            }
            self.remember(&one, &states, one.instance.ttl.as_duration());
            for (check, state) in first
                .0
                .iter()
                .filter(|(check, state)| states.0.get(*check) == Some(state))
            {
                if let Some(ttl) = one.ttl_of(check) {
                    self.saved_beats.note(&one, check, state, ttl);
                }
            }
            register(user, &one, &one.live(&states)).await;
            // A heartbeat at a member that has not received this write would drop the other checks' first states.
            if one.record.is_monitored() {
                let mut heartbeats = self.heartbeats.lock();
                for (check, state) in states.0 {
                    heartbeats.insert((name.clone(), check), (Arc::clone(&one), state));
                }
            }
        }
    }

    /// Registers what neither a heartbeat nor a probe keeps alive: an instance without a check, or a held removal.
    pub(super) async fn renew(&self, user: &Permitted, name: &Name) {
        let (stored, current, is_held) = {
            let directory = self.directory();
            let current = directory.by_id.get(name).cloned();
            (
                directory.stored(name),
                current,
                directory.held.contains_key(name),
            )
        };
        let service = current.as_ref().map(|one| &one.service);
        if let Some(gone) = stored.filter(|one| Some(&one.service) != service)
            && !self.is_taken(&gone).await
        {
            register(user, &gone, &gone.deregistered()).await;
        }
        if let Some(one) = current.filter(|one| one.record.check.is_none())
            && !(is_held && self.is_taken(&one).await)
        {
            register(user, &one, &one.live(&States::default())).await;
        }
    }

    /// Sets the state of a TTL check, and restarts its TTL. An earlier heartbeat has only some time `left` of that.
    pub(super) async fn beat(
        &self,
        user: &Permitted,
        one: Arc<Registration>,
        check: &str,
        mut state: CheckState,
        left: Option<Duration>,
    ) -> Result<(), Error> {
        let name = one.name();
        let _turn = self.live_turns.first(&name).await;
        // A heartbeat must not bring back what a change has just removed.
        let current = self.current(&name);
        let one = current.filter(|one| one.record.has_check(check));
        let one = one.ok_or_else(|| unknown("check", &Name::new(&name.namespace, check)))?;
        let is_shared = one.record.is_monitored();
        let mut states = States::default();
        if is_shared {
            states = published_states(user, &one).await;
            state.beats = beats(&states, check).wrapping_add(1);
        }
        states.0.insert(check.to_owned(), state.clone());
        let left = left.or_else(|| one.ttl_of(check)).unwrap_or_default();
        let live = (&one.live_for(&states, left)).into();
        user.register_persistent(&one.service, live).await?;
        self.remember(&one, &states, left);
        self.saved_beats.note(&one, check, &state, left);
        if is_shared {
            let key = (name, check.to_owned());
            self.heartbeats.lock().insert(key, (one, state));
        }
        Ok(())
    }

    /// Repeats the heartbeats that another member has overwritten, when it wrote another check's state at the same time.
    pub(super) async fn confirm(&self, heartbeats: Heartbeats) {
        for ((name, check), (one, state)) in heartbeats {
            tokio::task::consume_budget().await;
            let _turn = self.live_turns.first(&name).await;
            let Some(live) = self.server.instance(&one.service, &name.id).await else {
                continue;
            };
            let mut states = States::of(Some(&live));
            let is_current = self.directory().by_id.get(&name) == Some(&one);
            let is_lost = (states.0.get(&check)).is_none_or(|live| live.beats < state.beats);
            if is_current && is_lost && one.record.has_check(&check) {
                states.0.insert(check.clone(), state.clone());
                register(&self.server, &one, &one.live(&states)).await;
                // This write can be crossed too.
                let key = (name.clone(), check);
                self.heartbeats.lock().entry(key).or_insert((one, state));
            }
        }
    }
}

/// The states in the live instance. Waits briefly for one that another member has just published.
async fn published_states(user: &Permitted, one: &Registration) -> States {
    let deadline = Instant::now() + REPLICATION_TIMEOUT;
    loop {
        let live = user.instance(&one.service, &one.instance.id).await;
        if one.is_published(live.as_ref()) || Instant::now() >= deadline {
            return States::of(live.as_ref());
        }
        sleep(REPLICATION_POLL).await;
    }
}

fn beats(states: &States, check: &str) -> u32 {
    states.0.get(check).map_or(0, |state| state.beats)
}

/// After a failure the registration stands all the same, and the next renewal or heartbeat tries again.
pub(super) async fn register(user: &Permitted, one: &Registration, instance: &Instance) {
    let registered = user.register_persistent(&one.service, instance.into());
    if let Err(error) = registered.await {
        tracing::warn!(service = %one.service, id = instance.id, %error, "cannot register a Consul instance");
    }
}
