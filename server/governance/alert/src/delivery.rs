//! Tracks the alerts that are still to be sent to each receiver. The record is stored with the alert, so it passes to
//! the next leader.

use std::time::Duration;

use quorate_proto::v1::{Alert, AlertDelivery};

use crate::stopwatch::{Now, Stopwatch};
use crate::tracker::{Identity, identity};

/// For how long a resolution is offered to a receiver that does not accept it.
const RESOLUTION_TIMEOUT: Duration = Duration::from_secs(3_600);
/// The time of a record that is about the alert's previous firing.
const EARLIER_FIRING: u64 = 0;

fn last_delivery(alert: &Alert, receiver: u64) -> Option<&AlertDelivery> {
    alert.deliveries.iter().find(|one| one.receiver == receiver)
}

/// Whether the receiver has yet to accept the alert's current state. A silence holds back a firing, but not the
/// resolution of one that the receiver has.
fn is_owed(alert: &Alert, receiver: u64) -> bool {
    match last_delivery(alert, receiver) {
        Some(last) if alert.ends_at_ms > 0 => !last.resolved,
        Some(last) if !last.resolved && last.at_ms != EARLIER_FIRING => false,
        _ => alert.silence.is_none(),
    }
}

/// The records for an alert that fires again before all receivers have its resolution. Those are still owed one.
pub(crate) fn inherited(mut deliveries: Vec<AlertDelivery>) -> Vec<AlertDelivery> {
    deliveries.retain(|one| !one.resolved);
    for one in &mut deliveries {
        one.at_ms = EARLIER_FIRING;
    }
    deliveries
}

/// One request to a receiver: alerts with the same name.
#[derive(Clone, Debug, Default)]
pub struct Notification {
    /// If any alert of the group fires, one of these does.
    pub alerts: Vec<Alert>,
    /// How many of them, from the first on, are recorded once the receiver has accepted them.
    pub due: usize,
    /// The number of the group's other firing alerts.
    pub omitted: usize,
}

/// Decides what one receiver is sent.
#[derive(Debug)]
pub struct Outbox {
    receiver: u64,
    repeat: Option<Duration>,
    /// The age of each alert's last delivery, keyed by the alert and the time of that delivery.
    ages: Stopwatch<(Identity, u64)>,
}

impl Outbox {
    /// The receiver is reminded of a firing alert after each `repeat`.
    pub fn new(receiver: u64, repeat: Option<Duration>) -> Self {
        let ages = Stopwatch::default();
        Self {
            receiver,
            repeat,
            ages,
        }
    }

    /// The requests for the `stored` alerts, which are sorted by name and have their silences. Each request has at most
    /// `size` alerts. With `refresh`, they also have all firing alerts that the receiver already knows.
    pub fn notifications(
        &mut self,
        stored: &[Alert],
        refresh: bool,
        size: usize,
        now: Now,
    ) -> Vec<Notification> {
        self.ages.next_round();
        let (mut notifications, receiver) = (Vec::new(), self.receiver);
        let is_firing = |alert: &&Alert| {
            let is_known = last_delivery(alert, receiver).is_some_and(|last| !last.resolved);
            alert.ends_at_ms == 0 && (is_known || alert.silence.is_none())
        };
        for group in stored.chunk_by(|one, next| one.name == next.name) {
            let firing = Vec::from_iter(group.iter().filter(is_firing));
            let (mut sent, mut rest): (Vec<_>, Vec<_>) =
                group.iter().partition(|one| self.is_due(one, now));
            let mut due = sent.len();
            rest.retain(|one| refresh && is_firing(one));
            sent.append(&mut rest);
            // One place is for a firing alert, since a request with only resolved ones would resolve the group.
            for batch in sent.chunks(size - 1) {
                let mut alerts = Vec::from_iter(batch.iter().copied().cloned());
                if !batch.iter().any(is_firing) {
                    alerts.extend(firing.first().copied().cloned());
                }
                notifications.push(Notification {
                    omitted: firing.len() - alerts.iter().filter(is_firing).count(),
                    due: due.min(batch.len()),
                    alerts,
                });
                due = due.saturating_sub(batch.len());
            }
        }
        notifications
    }

    fn is_due(&mut self, alert: &Alert, now: Now) -> bool {
        let last = last_delivery(alert, self.receiver).filter(|_| alert.ends_at_ms == 0);
        let needs_reminder = last.zip(self.repeat).is_some_and(|(last, repeat)| {
            let key = (identity(alert), last.at_ms);
            self.ages.age(key, now.since(last.at_ms), now) >= repeat
        });
        is_owed(alert, self.receiver) || (needs_reminder && alert.silence.is_none())
    }
}

/// Records in `stored` that the receiver accepted `sent`, unless the alert has fired anew since. Records of receivers
/// that are not `configured` any more are dropped.
pub fn mark_delivered(
    stored: &mut Alert,
    sent: &Alert,
    receiver: u64,
    configured: &[u64],
    at_ms: u64,
) {
    if stored.starts_at_ms != sent.starts_at_ms {
        return;
    }
    let is_kept =
        |one: &AlertDelivery| one.receiver != receiver && configured.contains(&one.receiver);
    stored.deliveries.retain(is_kept);
    stored.deliveries.push(AlertDelivery {
        receiver,
        at_ms,
        resolved: sent.ends_at_ms > 0,
    });
}

/// Decides when resolved alerts are forgotten. A new leader starts their timeouts again.
#[derive(Debug, Default)]
pub struct Retention(Stopwatch<(Identity, u64)>);

impl Retention {
    /// The resolved `stored` alerts, with their silences, that no receiver needs any more.
    pub fn settled(&mut self, mut stored: Vec<Alert>, receivers: &[u64], now: Now) -> Vec<Alert> {
        self.0.next_round();
        stored.retain(|alert| {
            let key = (identity(alert), alert.ends_at_ms);
            alert.ends_at_ms > 0
                && (self.0.age(key, Duration::ZERO, now) >= RESOLUTION_TIMEOUT
                    || !receivers.iter().any(|receiver| is_owed(alert, *receiver)))
        });
        stored
    }
}
