//! The health and the restarts of a rollout's instances, as the leader sees them across evaluations.

use std::collections::HashMap;

use quorate_proto::v1::RolloutCheckState as State;
use quorate_types::InstanceStatus::{self, Down, Draining, Starting, Up};

use crate::checks::{Checks, EXITS, HEALTH};
use crate::incidents::{Incidents, SUSPICIOUS_CHANCE, USUAL_GAP_MS, times};

/// A canary has vanished when it is missing in this many evaluations in a row. An instance is down for good after as
/// many.
pub(crate) const MAX_ABSENCES: u32 = 3;
/// Beyond so many instances, those that have left are forgotten.
const MAX_REMEMBERED: usize = 10_000;

/// An instance of one of the route's targets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sighting {
    pub(crate) id: String,
    pub(crate) is_canary: bool,
    pub(crate) status: InstanceStatus,
}

/// One leader's observations of one rollout's instances.
#[derive(Clone, Debug, Default)]
pub struct History {
    tracks: HashMap<String, Track>,
    /// The time of the latest evaluation.
    looking_ms: u64,
    /// The consecutive evaluations in which no instance of the canary could take calls.
    pub(crate) absences: u32,
}

#[derive(Clone, Debug, Default)]
struct Track {
    is_canary: bool,
    /// `None` while it is not registered.
    status: Option<InstanceStatus>,
    has_been_up: bool,
    up_ms: u64,
    /// The evaluations since the instance went from up to down.
    down_for: u32,
    /// How often it went down, and how often it stayed so.
    downs: u64,
    long_downs: u64,
    restarts: u64,
}

impl History {
    /// `sightings` must be complete.
    pub(crate) fn update(&mut self, sightings: &[Sighting], looking_ms: u64) {
        let passed = looking_ms.saturating_sub(std::mem::replace(&mut self.looking_ms, looking_ms));
        let now = HashMap::<_, _>::from_iter(sightings.iter().map(|one| (&one.id, one)));
        if self.tracks.len() > MAX_REMEMBERED {
            self.tracks.retain(|id, _| now.contains_key(id));
        }
        for one in sightings {
            self.tracks.entry(one.id.clone()).or_default().is_canary = one.is_canary;
        }
        for (id, track) in &mut self.tracks {
            let status = now.get(id).map(|one| one.status);
            let before = std::mem::replace(&mut track.status, status);
            track.up_ms += if before == Some(Up) { passed } else { 0 };
            let is_back = matches!(
                (before, status),
                (None, Some(_)) | (Some(Up | Down), Some(Starting))
            );
            track.restarts += u64::from(is_back && track.has_been_up);
            track.has_been_up |= status == Some(Up);
            let has_fallen = status == Some(Down) && (before == Some(Up) || track.down_for > 0);
            track.down_for = if has_fallen { track.down_for + 1 } else { 0 };
            track.downs += u64::from(track.down_for == 1);
            track.long_downs += u64::from(track.down_for == MAX_ABSENCES);
        }
    }

    /// The incidents of the canary and of stable.
    fn incidents(&self, count: fn(&Track) -> u64) -> [Incidents; 2] {
        [true, false].map(|side| {
            let tracks = self.tracks.values().filter(|one| one.is_canary == side);
            tracks.fold(Incidents::default(), |sum, one| Incidents {
                count: sum.count + count(one),
                at_risk_ms: sum.at_risk_ms + one.up_ms,
                processes: sum.processes + 1,
            })
        })
    }

    pub(crate) fn judge(&self, sightings: &[Sighting], checks: &mut Checks) {
        let [canary, stable] = [true, false].map(|side| {
            let own = sightings
                .iter()
                .filter(|one| one.is_canary == side && one.status != Draining);
            Incidents {
                count: own.clone().filter(|one| one.status == Down).count() as u64,
                processes: own.count() as u64,
                at_risk_ms: 0,
            }
        });
        let down = format!(
            "{} of {} instances of the canary are down",
            canary.count, canary.processes
        );
        match canary.processes {
            0 => checks.note(HEALTH, State::NotChecked, "the canary has no instance"),
            all if canary.count * 2 >= all && canary.is_one_sided(stable) => {
                checks.note(HEALTH, State::Pending, down)
            }
            _ => checks.note(HEALTH, State::Passed, down),
        }
        // Only the leader's look has a history.
        if !self.tracks.is_empty() {
            let detail = "no instance of the canary keeps restarting";
            checks.note(EXITS, State::Passed, detail);
        }
        // A short downtime counts when it repeats, and a restart when it is not the first, which may be a deployment.
        let downs: fn(&Track) -> u64 = |one| {
            if one.downs >= 3 {
                one.downs
            } else {
                one.long_downs
            }
        };
        let restarts: fn(&Track) -> u64 = |one| one.restarts.saturating_sub(1);
        for (name, count, verb) in [
            (HEALTH, downs, "went down"),
            (EXITS, restarts, "restarted again"),
        ] {
            let [canary, stable] = self.incidents(count);
            let state = match canary.chance(stable, USUAL_GAP_MS) {
                _ if !canary.is_one_sided(stable) => continue,
                chance if chance < canary.rollback_chance() => State::Failed,
                ..SUSPICIOUS_CHANCE => State::Pending,
                _ => continue,
            };
            let (own, others) = (times(canary.count), times(stable.count));
            let why = format!("instances of the canary {verb} {own}, and stable's {others}");
            checks.note(name, state, why);
        }
    }
}
