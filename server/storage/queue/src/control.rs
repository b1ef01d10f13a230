//! An operator's commands. One that covers many items does a bounded part, and says where to continue.

use quorate_proto::v1::queue_control::Verb;
use quorate_proto::v1::queue_refusal::Reason;
use quorate_proto::v1::{QueueControl, QueueOutcome, QueueRefusal};

use crate::layout::{DEAD, DUE, LEASED_DELAYS, NAMES, OPEN, OWNERS, PAUSED, READY};
use crate::places::{Located, Place};
use crate::record::{Header, Record};
use crate::settings::refusal;
use crate::sweep::{MAX_MOVED, MAX_MOVED_BYTES};
use crate::{KeysMut, Queue, Stated};

impl<K: KeysMut> Queue<K> {
    pub(crate) fn control(
        &mut self,
        stated: &Stated,
        control: &QueueControl,
    ) -> Result<QueueOutcome, K::Error> {
        let (mut outcome, settings) = (QueueOutcome::default(), self.settings()?);
        self.sweep(&settings)?;
        let up_to = match control.up_to_revision {
            0 => self.keys.revision(),
            revision => revision,
        };
        let (verb, paused) = (control.verb(), self.layout.key(PAUSED, ""));
        if matches!(verb, Verb::Purge | Verb::Remove) {
            self.keep_open(&settings)?;
        }
        let mut has_more = false;
        match verb {
            Verb::Sweep => {}
            Verb::Open => outcome.refusal = self.open(stated)?,
            Verb::Reset => self.reset()?,
            Verb::Pause => self.keys.put(paused, Vec::new(), 0),
            Verb::Resume => _ = self.keys.delete(&paused),
            Verb::Purge | Verb::PurgeDead => {
                (outcome.count, has_more) = self.purge(verb == Verb::Purge, up_to)?;
            }
            Verb::RequeueDead => (outcome.count, has_more) = self.requeue(up_to)?,
            Verb::Retry | Verb::Remove => {
                let id = control.id.as_bytes();
                let Some((place, record)) = self.find(id)? else {
                    return Ok(outcome);
                };
                let has_owner = self.keys.get(&self.layout.key(OWNERS, id))?.is_some();
                if verb == Verb::Remove {
                    self.remove(id, &place);
                } else if has_owner && !record.header.delayed {
                    let cause = "a consumer has the item; wait for its end, or remove it";
                    outcome.refusal = Some(refusal(Reason::FailedPrecondition, cause));
                } else {
                    self.retry(record, &place);
                }
                outcome.count = 1;
            }
        }
        outcome.continues_at = if has_more { up_to } else { 0 };
        Ok(outcome)
    }

    fn open(&mut self, stated: &Stated) -> Result<Option<QueueRefusal>, K::Error> {
        let merged = self.settings()?.merged(stated);
        if merged.is_ok_and(|settings| !settings.is_conditional()) {
            let cause = "it has no condition; check the name, or state opens_on_release to release it before its first use";
            return Ok(Some(refusal(Reason::FailedPrecondition, cause)));
        }
        let stored = self.state(stated)?;
        if stored.is_ok() {
            self.keys.put(self.layout.key(OPEN, ""), Vec::new(), 0);
        }
        Ok(stored.err())
    }

    /// Makes an item ready. A dead letter starts again, as if it had never been delivered.
    fn retry(&mut self, mut record: Record, from: &Place) {
        if *from == Place::Dead {
            record.header = Header {
                put: record.header.put,
                trace: record.header.trace,
                ..Header::default()
            };
        }
        self.file(&mut record, Some(from), &Place::Ready);
    }

    /// Returns the number of items, and whether there may be more.
    fn requeue(&mut self, up_to: i64) -> Result<(u64, bool), K::Error> {
        let (mut count, mut bytes) = (0, 0);
        for id in self.ids(DEAD, MAX_MOVED, up_to)? {
            if let Some(record) = self.read(&id, &Place::Dead)? {
                (count, bytes) = (count + 1, bytes + record.value.len());
                self.retry(record, &Place::Dead);
            }
            if bytes >= MAX_MOVED_BYTES {
                return Ok((count as u64, true));
            }
        }
        Ok((count as u64, count == MAX_MOVED))
    }

    /// The same. It reads no value.
    fn purge(&mut self, is_total: bool, up_to: i64) -> Result<(u64, bool), K::Error> {
        let mut doomed: Vec<Located> = Vec::new();
        let directories = [
            (DEAD, Place::Dead),
            (LEASED_DELAYS, Place::Claimed),
            (READY, Place::Ready),
        ];
        for (directory, place) in &directories[..if is_total { 3 } else { 1 }] {
            let ids = self.ids(directory, MAX_MOVED, up_to)?;
            doomed.extend(ids.into_iter().map(|id| (id, place.clone())));
        }
        let mut entries = Vec::new();
        if is_total {
            doomed.extend(self.inbox(MAX_MOVED, up_to)?);
            entries = (self.keys).first(&self.layout.directory(DUE), MAX_MOVED, up_to)?;
            for (entry, _) in &entries {
                let (time, id) = self.layout.due_of(entry);
                doomed.push((id.to_vec(), Place::Delayed(time)));
            }
            // A Go consumer leaves the name of an item behind.
            entries.extend((self.keys).first(&self.layout.directory(NAMES), MAX_MOVED, up_to)?);
        }
        let has_more = doomed.len().max(entries.len()) >= MAX_MOVED;
        let removed = doomed.iter().filter(|(id, place)| self.remove(id, place));
        let count = removed.count() as u64;
        for (entry, _) in entries {
            self.keys.delete(&entry);
        }
        Ok((count, has_more))
    }
}
