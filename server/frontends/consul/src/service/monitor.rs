//! How the leader of its slot derives a live instance from its checks. It counts the results of the probes, and times
//! the TTL checks that stand among others.

use std::time::{Duration, Instant};

use quorate_proto::{convert, v1};
use quorate_server_base::clock::now_ms;
use quorate_server_base::extensions::{Monitor, Outcome, Upkeep};

use super::{DefinedCheck, Registration};
use crate::record::{CheckStatus, REPLACES};
use crate::status::{CheckState, States};

/// How long the member that stored a registration gets to publish its first statuses, and how often that is checked.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(1);
const PUBLISH_POLL: Duration = Duration::from_millis(50);
/// Up to this age, a definition is taken for new, and not for one that another leader has probed before.
const NEW_FOR_MS: u64 = 5_000;
/// The time between reviews, with a TTL check and without one.
const TTL_INTERVAL: Duration = Duration::from_secs(1);
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// How the leader of its slot treats an instance that was registered through Consul's API.
pub(crate) fn upkeep_of(definition: &v1::PersistentInstance) -> Option<Upkeep> {
    let one = Registration::of(definition.clone())?;
    let is_monitored = one.record.is_monitored();
    Some(Upkeep {
        has_heartbeats: one.record.has_ttl() && !is_monitored,
        monitor: is_monitored.then(|| Box::new(Checks::new(one)) as Box<dyn Monitor>),
        replaced_key: Some(REPLACES),
    })
}

struct Checks {
    registration: Registration,
    /// Empty in maintenance mode.
    probes: Vec<Probed>,
    timers: Vec<Timer>,
    is_new: bool,
    first_review: Option<Instant>,
    /// The live instance's revision, and when that last changed or was renewed.
    renewed: Option<(u64, Instant)>,
}

struct Probed {
    defined: DefinedCheck,
    /// Number of consecutive successes.
    successes: u32,
    failures: u32,
    verdict: Option<CheckState>,
    /// The last result, while too few in a row agree for a verdict.
    unconfirmed: Option<CheckState>,
}

struct Timer {
    id: String,
    ttl: Duration,
    /// The count of heartbeats, and when it was first seen.
    seen: Option<(u32, Instant)>,
}

impl Checks {
    fn new(registration: Registration) -> Self {
        let (mut probes, mut timers) = (Vec::new(), Vec::new());
        for defined in registration.checks() {
            if defined.probe.is_none() {
                timers.push(Timer {
                    ttl: Duration::from_millis(defined.check.details.ttl_ms.into()),
                    id: defined.check.id,
                    seen: None,
                });
            } else if registration.record.maintenance.is_none() {
                probes.push(Probed {
                    defined,
                    successes: 0,
                    failures: 0,
                    verdict: None,
                    unconfirmed: None,
                });
            }
        }
        Self {
            is_new: now_ms().abs_diff(registration.record.changed_at_ms) < NEW_FOR_MS,
            registration,
            probes,
            timers,
            first_review: None,
            renewed: None,
        }
    }

    fn states(&mut self, live: Option<&v1::Instance>, now: Instant) -> States {
        let mut states = States::of(live);
        for probe in &mut self.probes {
            // As in Consul, a check's first result decides by itself.
            if probe.verdict.is_none() && (self.is_new || live.is_none()) {
                probe.verdict = probe.unconfirmed.take();
            }
            if let Some(verdict) = probe.verdict.clone() {
                states.0.insert(probe.defined.check.id.clone(), verdict);
            }
        }
        for timer in &mut self.timers {
            let Some(state) = states.0.get_mut(&timer.id) else {
                continue;
            };
            let seen = timer.seen.filter(|(beats, _)| *beats == state.beats);
            let (_, since) = *timer.seen.insert(seen.unwrap_or((state.beats, now)));
            if state.status != CheckStatus::Critical && now - since >= state.lifetime(timer.ttl) {
                *state = CheckState {
                    beats: state.beats,
                    ..CheckState::expired()
                };
            }
        }
        states
    }
}

impl Monitor for Checks {
    fn probes(&self) -> Vec<(String, v1::CheckProbe)> {
        let probes = self.probes.iter().map(|one| {
            let DefinedCheck { check, probe } = one.defined.clone();
            (check.target.unwrap_or_default(), probe.unwrap_or_default())
        });
        probes.collect()
    }

    fn agent_probe(&self, probe: usize) -> Option<v1::AgentProbe> {
        self.registration.agent_probe(&self.probes[probe].defined)
    }

    /// Counts a probe's result. As in Consul, a warning counts as a success.
    fn record(&mut self, probe: usize, outcome: Outcome) -> bool {
        let one = &mut self.probes[probe];
        let settings = one.defined.probe.as_ref().and_then(|it| it.probe.as_ref());
        let (rise, fall) = settings.map_or((1, 1), |it| (it.rise, it.fall));
        let warn_after = one.defined.check.details.warn_after.unwrap_or(fall);
        (one.successes, one.failures) = match outcome {
            Outcome::Failed(_) => (0, one.failures.saturating_add(1)),
            _ => (one.successes.saturating_add(1), 0),
        };
        let is_critical =
            (one.verdict.as_ref()).is_some_and(|old| old.status == CheckStatus::Critical);
        let (status, output, is_confirmed) = match &outcome {
            Outcome::Passed => (CheckStatus::Passing, "", one.successes >= rise),
            Outcome::Busy(why) => (CheckStatus::Warning, &**why, one.successes >= rise),
            Outcome::Failed(why) if (warn_after..fall).contains(&one.failures) => (
                CheckStatus::Warning,
                &**why,
                !is_critical && one.verdict.is_some(),
            ),
            Outcome::Failed(why) => (CheckStatus::Critical, &**why, one.failures >= fall),
        };
        if !is_confirmed {
            one.unconfirmed = Some(CheckState::new(status, output));
            return one.verdict.is_none();
        }
        // A new output alone is not worth a push to every subscriber.
        let turns = one.verdict.as_ref().is_none_or(|old| old.status != status);
        if turns {
            let (service, id) = (&self.registration.service, &self.registration.instance.id);
            let check = &one.defined.check.id;
            match status {
                CheckStatus::Passing => {
                    tracing::info!(%service, id, check, "a Consul check passes")
                }
                _ => tracing::warn!(%service, id, check, why = output, "a Consul check fails"),
            }
            one.verdict = Some(CheckState::new(status, output));
        }
        turns
    }

    fn review(
        &mut self,
        live: Option<&v1::Instance>,
        now: Instant,
    ) -> (Option<v1::Instance>, Duration) {
        let age = now - *self.first_review.get_or_insert(now);

        if age < PUBLISH_TIMEOUT && !self.registration.is_published(live) {
            return (None, PUBLISH_POLL);
        }
        let interval = match self.timers[..] {
            [] => PROBE_INTERVAL,
            _ => TTL_INTERVAL,
        };
        let states = self.states(live, now);
        let new = self.registration.live(&states);
        let is_due = match live {
            // After a restart, clients keep an absent instance, but not one that is down. So every check gets its chance.
            None => {
                self.probes.iter().all(|one| one.verdict.is_some())
                    && self.timers.iter().all(|one| age >= one.ttl)
            }
            Some(live) => {
                let renewed = self.renewed.filter(|(seen, _)| *seen == live.revision);
                let (_, since) = *self.renewed.insert(renewed.unwrap_or((live.revision, now)));
                let known = convert::instance(Some(live.clone()));
                self.timers.is_empty()
                    || now - since >= Duration::from_millis(new.ttl.as_millis().into()) / 3
                    || !known.is_ok_and(|known| known.same_content(&new))
            }
        };
        if is_due {
            self.renewed = None;
        }
        (is_due.then(|| (&new).into()), interval)
    }
}
