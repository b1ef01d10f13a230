//! Turns findings into changes of the stored alerts. A condition must last before it fires or resolves an alert.
//!
//! Only the time for which a condition has lasted is in memory. A new leader starts it again, which delays a
//! transition but never repeats one.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::time::Duration;

use prost::Message;
use quorate_proto::v1;
use quorate_share::Tally;

use crate::rules::{Condition, Finding};
use crate::stopwatch::{Now, Stopwatch};

/// Maximum number of alerts. Namespaces share this limit and the next. Further alerts fire when others have resolved.
pub const MAX_ALERTS: usize = 10_000;
/// With its headroom, it fits in the 64 MiB that older command lines accept as a listing.
const MAX_BYTES: usize = 32 << 20;
/// Summaries that are rewritten in one round. Each takes a write to the Raft log.
const MAX_UPDATES: usize = 500;

pub(crate) type Identity = (String, Option<v1::ServiceKey>);

pub(crate) fn identity(alert: &v1::Alert) -> Identity {
    (alert.name.clone(), alert.service.clone())
}

/// The alerts of each namespace. Those of the cluster have none, and are root's.
#[derive(Default)]
struct Room {
    count: Tally<String>,
    bytes: Tally<String>,
}

impl Room {
    fn namespace(alert: &v1::Alert) -> &str {
        alert.service.as_ref().map_or("", |key| &key.namespace)
    }

    fn admits(&self, alert: &v1::Alert) -> bool {
        let usage = |of: &Tally<String>| of.usage(Self::namespace(alert), alert.service.is_none());
        usage(&self.count).admits(1, MAX_ALERTS)
            && usage(&self.bytes).admits(alert.encoded_len(), MAX_BYTES)
    }

    fn add(&mut self, alert: &v1::Alert) {
        let namespace = Self::namespace(alert);
        self.count.add(namespace.to_owned(), 1);
        self.bytes.add(namespace.to_owned(), alert.encoded_len());
    }
}

/// The conditions that disagree with their stored alert, and since when.
#[derive(Debug)]
pub struct Tracker {
    delay: Duration,
    transitions: Stopwatch<Identity>,
    outdated: Stopwatch<Identity>,
}

impl Tracker {
    /// An alert resolves after `delay`, and also fires after it unless its rule says otherwise.
    pub fn new(delay: Duration) -> Self {
        Self {
            delay,
            transitions: Stopwatch::default(),
            outdated: Stopwatch::default(),
        }
    }

    /// The alerts that resolve, fire, or get a new summary now, in that order. They are returned again until they are
    /// among the `stored` ones.
    pub fn changes(
        &mut self,
        stored: &[v1::Alert],
        findings: Vec<Finding>,
        now: Now,
    ) -> Vec<v1::Alert> {
        self.transitions.next_round();
        self.outdated.next_round();
        let mut has_lasted = |identity: Identity, time: Option<Duration>| {
            self.transitions.age(identity, Duration::ZERO, now) >= time.unwrap_or(self.delay)
        };
        let firing = stored.iter().filter(|alert| alert.ends_at_ms == 0);
        let mut firing: HashMap<_, _> = firing.map(|alert| (identity(alert), alert)).collect();
        let mut room = Room::default();
        stored.iter().for_each(|alert| room.add(alert));
        let (mut fired, mut updated) = (Vec::new(), Vec::new());
        for finding in findings {
            let identity = (finding.name.to_owned(), finding.service.clone());
            match (firing.remove(&identity), finding.condition) {
                (None, Condition::Holds(summary))
                    if has_lasted(identity.clone(), finding.pending) =>
                {
                    let alert = v1::Alert {
                        name: finding.name.to_owned(),
                        service: finding.service,
                        summary,
                        starts_at_ms: now.unix_ms,
                        labels: finding.labels,
                        ..v1::Alert::default()
                    };
                    if room.admits(&alert) {
                        room.add(&alert);
                        fired.push(alert);
                    }
                }
                (Some(alert), Condition::Holds(summary) | Condition::Lingers(summary))
                    if summary != alert.summary =>
                {
                    let age = self.outdated.age(identity, Duration::ZERO, now);
                    let mut alert = alert.clone();
                    alert.summary = summary;
                    updated.push((age, alert));
                }
                _ => {}
            }
        }
        firing.retain(|identity, _| has_lasted(identity.clone(), None));
        let resolved = firing.into_values().map(|alert| v1::Alert {
            // Alertmanager rejects an end before the start, which a leader with a slower clock would give.
            ends_at_ms: now.unix_ms.max(alert.starts_at_ms + 1),
            ..alert.clone()
        });
        updated.sort_by_key(|(age, _)| Reverse(*age));
        let updated = updated
            .into_iter()
            .take(MAX_UPDATES)
            .map(|(_, alert)| alert);
        resolved.chain(fired).chain(updated).collect()
    }

    /// Notes that a change was stored, so that the next one has to last for itself.
    pub fn stored(&mut self, alert: &v1::Alert) {
        self.transitions.reset(&identity(alert));
        self.outdated.reset(&identity(alert));
    }

    /// The services with an alert that is about to fire or resolve.
    pub fn pending(&self) -> impl Iterator<Item = &v1::ServiceKey> {
        self.transitions
            .keys()
            .filter_map(|(_, service)| service.as_ref())
    }

    /// Applies a change to the `current` stored alert; `None` if another leader's change has overtaken it.
    pub fn merge(change: &v1::Alert, current: Option<v1::Alert>) -> Option<v1::Alert> {
        let deliveries = match current {
            Some(current) if current.ends_at_ms == 0 => {
                (current.starts_at_ms == change.starts_at_ms).then_some(current.deliveries)?
            }
            _ if change.ends_at_ms > 0 => return None,
            Some(resolved) if resolved.starts_at_ms == change.starts_at_ms => return None,
            resolved => crate::delivery::inherited(resolved.unwrap_or_default().deliveries),
        };
        Some(v1::Alert {
            deliveries,
            ..change.clone()
        })
    }
}
