//! Finds the histories that are copies of one log, as those from several members' directories are.
//!
//! An entry has its term and the time of its proposal, so two logs that share one are equal up to it.

use prost::Message as _;
use quorate_proto::log::LogEntry;
use xxhash_rust::xxh3::xxh3_64;

use crate::{Destination, Identities, LogName, Plan, Range, Target};

/// The last entry with commands up to some index, as far as a range's files record it.
#[derive(Default)]
struct LastEntry {
    entry: Option<LogEntry>,
    /// 0 if it is unknown.
    fingerprint: u64,
}

impl LastEntry {
    fn is_same(&self, other: &Self) -> bool {
        if let (Some(own), Some(other)) = (&self.entry, &other.entry) {
            return own == other;
        }
        // The start files of earlier releases have only the fingerprint, which without encryption is this hash.
        let fingerprint = |one: &Self| match (&one.entry, one.fingerprint) {
            (Some(entry), 0) => xxh3_64(&entry.encode_to_vec()),
            (_, stored) => stored,
        };
        fingerprint(self) != 0 && fingerprint(self) == fingerprint(other)
    }
}

impl Destination {
    /// Leaves out the ranges that compete for `target` with one that has the same log, and at least as much of it.
    pub async fn without_duplicates(
        &self,
        ranges: &[Range],
        target: Target,
        identities: &Identities,
    ) -> anyhow::Result<Vec<Range>> {
        let mut kept = ranges.to_vec();
        let Ok((plan, mut rivals)) = Plan::with_rivals(ranges, target) else {
            return Ok(kept);
        };
        rivals.retain(|it| it.has_log() && plan.range.has_log());
        for rival in rivals {
            let end = rival.last_index();
            let theirs = self.last_entry(rival, end, identities).await?;
            let index = end.max(plan.range.first().index);
            if theirs.is_same(&self.last_entry(plan.range, index, identities).await?) {
                kept.retain(|range| range != rival);
            }
        }
        Ok(kept)
    }

    async fn last_entry(
        &self,
        range: &Range,
        index: u64,
        identities: &Identities,
    ) -> anyhow::Result<LastEntry> {
        let logs = range.logs.iter().rev().filter(|log| log.first <= index);
        let mut found = LastEntry::default();
        for name in logs.map(LogName::to_string).chain([range.first().start()]) {
            let file = self.read(&name, identities).await?;
            let is_within = |entry: &LogEntry| entry.id.is_some_and(|id| id.index <= index);
            if found.fingerprint == 0 && file.entries.iter().all(is_within) {
                found.fingerprint = file.fingerprint;
            }
            found.entry = file.entries.into_iter().rfind(is_within);
            if found.entry.is_some() {
                break;
            }
        }
        Ok(found)
    }
}
