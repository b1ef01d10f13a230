//! Turns findings into the transitions of stored alerts. A condition must last before it fires or resolves an alert.
//!
//! Only the time for which a condition has lasted is in memory. A new leader starts it again, which delays a
//! transition but never repeats one.

use std::collections::HashMap;
use std::time::Duration;

use quorate_proto::v1;

use crate::rules::{Condition, Finding};

/// Further alerts fire when others have resolved.
pub const MAX_ALERTS: usize = 10_000;

type Identity = (String, Option<v1::ServiceKey>);

/// The conditions that disagree with their stored alert, and since when.
#[derive(Debug)]
pub struct Tracker {
    delay: Duration,
    since_ms: HashMap<Identity, u64>,
}

impl Tracker {
    /// An alert resolves after `delay`, and also fires after it unless its rule says otherwise.
    pub fn new(delay: Duration) -> Self {
        let since_ms = HashMap::new();
        Self { delay, since_ms }
    }

    /// The alerts that fire or resolve now. They are returned again until they are among the `stored` ones.
    pub fn transitions(
        &mut self,
        stored: &[v1::Alert],
        findings: Vec<Finding>,
        now_ms: u64,
    ) -> Vec<v1::Alert> {
        let before = std::mem::take(&mut self.since_ms);
        let mut has_lasted = |identity: Identity, time: Option<Duration>| {
            let since = before
                .get(&identity)
                .map_or(now_ms, |since| now_ms.min(*since));
            self.since_ms.insert(identity, since);
            Duration::from_millis(now_ms - since) >= time.unwrap_or(self.delay)
        };
        let mut firing: HashMap<Identity, _> = stored
            .iter()
            .filter(|alert| alert.ends_at_ms == 0)
            .map(|alert| ((alert.name.clone(), alert.service.clone()), alert))
            .collect();
        let room = MAX_ALERTS.saturating_sub(stored.len());
        let mut changed = Vec::new();
        for finding in findings {
            let identity = (finding.name.to_owned(), finding.service.clone());
            if firing.remove(&identity).is_none()
                && let Condition::Holds(summary) = finding.condition
                && has_lasted(identity, finding.pending)
                && changed.len() < room
            {
                changed.push(v1::Alert {
                    name: finding.name.to_owned(),
                    service: finding.service,
                    summary,
                    starts_at_ms: now_ms,
                    labels: finding.labels,
                    ..v1::Alert::default()
                });
            }
        }
        for (identity, alert) in firing {
            if has_lasted(identity, None) {
                changed.push(v1::Alert {
                    // Alertmanager rejects an end before the start, which a leader with a slower clock would give.
                    ends_at_ms: now_ms.max(alert.starts_at_ms + 1),
                    ..alert.clone()
                });
            }
        }
        changed
    }

    /// Notes that a transition was stored, so that the next one has to last for itself.
    pub fn stored(&mut self, alert: &v1::Alert) {
        self.since_ms
            .remove(&(alert.name.clone(), alert.service.clone()));
    }
}
