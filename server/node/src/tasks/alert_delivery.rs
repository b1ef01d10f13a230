//! The leader sends the stored alerts to each receiver, and stores that the receiver has accepted them.
//!
//! Receivers have independent loops, so one that hangs delays no other. Nothing is queued: each round sends the
//! difference between the catalog and what the receiver has accepted.

use std::time::Duration;

use futures::future::join_all;
use quorate_alert::Outbox;
use quorate_http::Backoff;
use quorate_proto::v1::Alert;
use quorate_server_base::clock::now_ms;
use quorate_server_base::receivers::{Kind, PostError, Receiver};
use quorate_server_catalog::alerts;
use quorate_store::Catalog;
use tokio::time::Instant;

use super::{alert_rules, leading};
use crate::member::Member;

/// The longest time between two rounds, and the first pause after a failure.
const MAX_TICK: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(60);
/// Alertmanager resolves an alert that was not repeated for its `resolve_timeout`, 5 minutes by default.
const ALERTMANAGER_REPEAT: Duration = Duration::from_secs(60);

/// Runs until this future is dropped.
pub async fn deliver(member: Member) {
    let receivers = member.options().receivers.all.clone();
    let repeat = member.options().receivers.repeat;
    let deliveries = receivers.into_iter().map(|receiver| Delivery {
        member: member.clone(),
        // Repeats to an Alertmanager are harmless and frequent, so they are not recorded.
        outbox: Outbox::new(
            receiver.id,
            repeat.filter(|_| receiver.kind == Kind::Webhook),
        ),
        started: Instant::now(),
        receiver,
        unrecorded: Vec::new(),
        refreshed: None,
        idle: None,
    });
    join_all(Vec::from_iter(deliveries.map(Delivery::run))).await;
}

struct Delivery {
    member: Member,
    receiver: Receiver,
    outbox: Outbox,
    started: Instant,
    /// Accepted by the receiver, but not yet recorded in the catalog.
    unrecorded: Vec<Alert>,
    /// When an Alertmanager last got all firing alerts from this member.
    refreshed: Option<Instant>,
    /// The version of the catalog in which nothing was due, and when that was.
    idle: Option<(u64, Instant)>,
}

impl Delivery {
    async fn run(mut self) {
        let tick = self.member.traffic().interval().min(MAX_TICK);
        let (mut pause, mut last_term) = (tick, None);
        let mut backoff = Backoff::new(2 * tick, MAX_PAUSE);
        loop {
            tokio::time::sleep(pause).await;
            let term = leading::term(&self.member);
            // A new leader skips a round, in which its predecessor can record its last delivery.
            let is_in_charge = std::mem::replace(&mut last_term, term) == term && term.is_some();
            match Box::pin(self.round(is_in_charge)).await {
                Ok(()) => {
                    backoff.reset();
                    pause = tick;
                }
                Err(why) => {
                    pause = backoff.pause();
                    tracing::warn!(receiver = ?self.receiver, why, retry_in = ?pause, "cannot deliver alerts");
                }
            }
        }
    }

    async fn round(&mut self, is_in_charge: bool) -> Result<(), String> {
        self.record().await?;
        if !is_in_charge {
            return Ok(());
        }
        let repeat = self.member.options().receivers.repeat;
        let refresh = repeat.map_or(ALERTMANAGER_REPEAT, |repeat| {
            repeat.min(ALERTMANAGER_REPEAT)
        });
        let is_webhook = self.receiver.kind == Kind::Webhook;
        let refreshes = !is_webhook && self.refreshed.is_none_or(|last| last.elapsed() >= refresh);
        let pending = |delivery: &mut Self| {
            let stored = alerts::with_silences(&delivery.member.catalog());
            let now = alert_rules::now(delivery.started);
            delivery
                .outbox
                .notifications(&stored, refreshes, alerts::BATCH, now)
        };
        // Decoding every alert in every round would delay the other tasks of this thread.
        let version = self.member.catalog().version();
        if self
            .idle
            .is_some_and(|(seen, at)| seen == version && at.elapsed() < refresh / 4)
        {
            return Ok(());
        }
        if pending(self).is_empty() {
            self.idle = Some((version, Instant::now()));
            return Ok(());
        }
        // Only the newest catalog shows what another leader has sent.
        if self.member.read_barrier().await.is_err() {
            return Ok(());
        }
        let (pending, source) = (pending(self), self.member.options().alert_source());
        let mut rejection = None;
        for mut notification in pending {
            if leading::term(&self.member).is_none() {
                return Ok(());
            }
            let receivers = &self.member.options().receivers;
            match receivers.post(&self.receiver, &source, &notification).await {
                Ok(()) => {}
                // It may accept the other requests.
                Err(error @ PostError::Rejected(_)) => {
                    rejection = Some(error);
                    continue;
                }
                Err(error) => return Err(error.to_string()),
            }
            notification.alerts.truncate(notification.due);
            self.unrecorded = notification.alerts;
            self.record().await?;
        }
        if let Some(error) = rejection {
            return Err(error.to_string());
        }
        if refreshes {
            self.refreshed = Some(Instant::now());
        }
        Ok(())
    }

    /// Also after this member has lost the leadership, so that its successor does not send the alerts again.
    async fn record(&mut self) -> Result<(), String> {
        if self.unrecorded.is_empty() {
            return Ok(());
        }
        let configured = self.member.options().receivers.ids();
        let change = |catalog: &Catalog| {
            let marked = self.unrecorded.iter().filter_map(|sent| {
                let mut stored = alerts::current(catalog, sent)?;
                quorate_alert::mark_delivered(
                    &mut stored,
                    sent,
                    self.receiver.id,
                    &configured,
                    now_ms(),
                );
                Some(stored)
            });
            Ok(Some(alerts::change(catalog, &Vec::from_iter(marked), &[])))
        };
        let recorded = leading::amend(&self.member, change).await;
        recorded.map_err(|error| format!("cannot record a delivery: {error}"))?;
        self.unrecorded.clear();
        Ok(())
    }
}
