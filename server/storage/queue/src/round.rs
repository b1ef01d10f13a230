//! A consumer's round: it finishes its items, claims for its free lanes, and joins or leaves the waiters.

use quorate_proto::v1::queue_finish::{Result as Finished, Verb};
use quorate_proto::v1::{QueueFinish, QueueItem, QueueOutcome, QueueRound};
use serde::{Deserialize, Serialize};

use crate::layout::{MARKERS, OWNERS, PAUSED, WAITERS};
use crate::places::Place;
use crate::read::WINDOW;
use crate::settings::Settings;
use crate::{Found, Keys, KeysMut, Queue, Stated};

/// A round claims no further item once it has this many bytes.
const MAX_CLAIMED_BYTES: usize = 1 << 20;
/// A queue grants no lease past a limit once it has this many consumers.
const MAX_GRANTED_CONSUMERS: usize = 64;

/// A consumer's last round, on its lease. A repeat gets its outcome from here, and a late copy has no effect.
#[derive(Default, Deserialize, Serialize)]
pub(crate) struct Marker {
    sequence: u64,
    token: i64,
    /// The index and result of each finish that has failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    failed: Vec<(usize, i32)>,
    pub(crate) holder: String,
}

impl<K: Keys> Queue<K> {
    pub(crate) fn marker(&self, lease: i64) -> Result<Option<Marker>, K::Error> {
        let row = self.keys.get(&self.layout.of_lease(MARKERS, lease))?;
        Ok(row.and_then(|row| serde_json::from_slice(&row.value).ok()))
    }

    /// The outcome of the consumer's last round. It is not drained, so that the consumer asks again.
    fn repeat(&self, round: &QueueRound, marker: &Marker) -> Result<QueueOutcome, K::Error> {
        let mut results = vec![Finished::Done.into(); round.finishes.len()];
        for &(index, result) in &marker.failed {
            if let Some(place) = results.get_mut(index) {
                *place = result;
            }
        }
        let own = |(key, modified): &Found| {
            if *modified != marker.token {
                return Ok(None);
            }
            let record = self.read(self.layout.name_in(OWNERS, key), &Place::Claimed)?;
            let claim = Some((marker.token, round.lease));
            let record = record.filter(|record| record.header.claim == claim);
            Ok(record.map(|record| record.into_item(self.now_ms)))
        };
        let bounds = (round.wanted as usize, marker.token);
        Ok(QueueOutcome {
            results,
            claimed: self.scan(self.layout.directory(OWNERS), bounds, own)?,
            token: marker.token,
            has_lease: true,
            ..QueueOutcome::default()
        })
    }
}

impl<K: KeysMut> Queue<K> {
    pub(crate) fn round(
        &mut self,
        stated: &Stated,
        round: &QueueRound,
    ) -> Result<QueueOutcome, K::Error> {
        let marker = self.marker(round.lease)?;
        if let Some(marker) = marker.filter(|marker| marker.sequence >= round.sequence) {
            return self.repeat(round, &marker);
        }
        let mut outcome = QueueOutcome {
            has_lease: self.keys.has_lease(round.lease),
            ..QueueOutcome::default()
        };
        let settings = match self.state(stated)? {
            Ok(settings) => settings,
            Err(refusal) => {
                outcome.refusal = Some(refusal);
                self.settings()?
            }
        };
        for finish in &round.finishes {
            outcome.results.push(self.finish(finish, &settings)?.into());
        }
        if round.wanted > 0 && outcome.refusal.is_none() {
            self.sweep(&settings)?;
            self.claim(round, &settings, &mut outcome)?;
        }
        if outcome.has_lease {
            self.wait(round, &outcome)?;
            let results = outcome.results.iter().copied().enumerate();
            let marker = Marker {
                sequence: round.sequence,
                token: outcome.token,
                failed: Vec::from_iter(results.filter(|&(_, end)| end != Finished::Done as i32)),
                holder: round.holder.clone(),
            };
            let value = serde_json::to_vec(&marker).unwrap_or_default();
            let key = self.layout.of_lease(MARKERS, round.lease);
            self.keys.put(key, value, round.lease);
        }
        Ok(outcome)
    }

    fn finish(&mut self, finish: &QueueFinish, settings: &Settings) -> Result<Finished, K::Error> {
        let (id, claim) = (finish.id.as_bytes(), Some((finish.token, finish.lease)));
        let owner = self.keys.get(&self.layout.key(OWNERS, id))?;
        let is_held = owner.map(|owner| (owner.created, owner.lease)) == claim;
        // The value stays unread.
        if is_held && finish.verb() == Verb::Ack {
            self.remove(id, &Place::Claimed);
            return Ok(Finished::Done);
        }
        let Some((from, mut record)) = self.find(id)? else {
            return Ok(Finished::Absent);
        };
        let header = &mut record.header;
        if header.claim.take() != claim {
            return Ok(Finished::Lost);
        }
        // A sweep has taken the end of the lease for a crash, but the consumer lives.
        header.deaths = header
            .deaths
            .saturating_sub(u32::from(from != Place::Claimed));
        header.shared = false;
        let to = match finish.verb() {
            Verb::Ack => {
                self.remove(id, &from);
                return Ok(Finished::Done);
            }
            Verb::Postpone => {
                header.deliveries = header.deliveries.saturating_sub(1);
                self.after_delay(finish.delay_ms)
            }
            verb => {
                header.error.clone_from(&finish.error);
                match verb == Verb::Reject || header.deliveries >= settings.max_deliveries() {
                    true => Place::Dead,
                    false => self.after_delay(finish.delay_ms),
                }
            }
        };
        self.file(&mut record, Some(&from), &to);
        Ok(Finished::Done)
    }

    fn claim(
        &mut self,
        round: &QueueRound,
        settings: &Settings,
        outcome: &mut QueueOutcome,
    ) -> Result<(), K::Error> {
        let wanted = round.wanted as usize;
        let front = match self.has(PAUSED)? || !self.is_open(settings)? {
            true => Vec::new(),
            false => self.front(wanted)?,
        };
        outcome.is_drained = front.len() < wanted;
        if !outcome.has_lease && round.grant_seconds > 0 && !front.is_empty() {
            outcome.has_lease = self.count(MARKERS)? < MAX_GRANTED_CONSUMERS
                && self.keys.grant(round.lease, round.grant_seconds);
        }
        if front.is_empty() || !outcome.has_lease {
            return Ok(());
        }
        self.keep_open(settings)?;
        outcome.token = self.keys.revision();
        let mut bytes = 0;
        for (id, from) in front {
            if bytes >= MAX_CLAIMED_BYTES {
                outcome.is_drained = false;
                break;
            }
            let Some(mut record) = self.read(&id, &from)? else {
                continue;
            };
            let header = &mut record.header;
            header.deliveries = header.deliveries.saturating_add(1);
            (header.claim, header.shared) = (Some((outcome.token, round.lease)), round.shares);
            self.file(&mut record, Some(&from), &Place::Claimed);
            let item: QueueItem = record.into_item(self.now_ms);
            bytes += item.value.len() + item.last_error().len() + item.id.len();
            outcome.claimed.push(item);
        }
        Ok(())
    }

    /// A waiter that has got an item goes to the back, so that workers take turns.
    fn wait(&mut self, round: &QueueRound, outcome: &QueueOutcome) -> Result<(), K::Error> {
        let own = self.layout.of_lease(WAITERS, round.lease);
        let is_waiter = self.keys.get(&own)?.is_some();
        if round.overtakes && is_waiter {
            let waiters = self.keys.oldest(&self.layout.directory(WAITERS), WINDOW)?;
            for (key, _) in waiters.iter().take_while(|(key, _)| *key != own) {
                self.keys.delete(key);
            }
        }
        if !(round.waits && outcome.is_drained) {
            self.keys.delete(&own);
        } else if !is_waiter || !outcome.claimed.is_empty() {
            self.keys.put(own, Vec::new(), round.lease);
        }
        Ok(())
    }
}
