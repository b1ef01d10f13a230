//! The states that a set of backups and log files can restore.

use std::fmt;

use quorate_server_base::readable;

use crate::format::CLOCK_TOLERANCE_MS;
use crate::{LogName, NO_HISTORY, Name, Stop};

/// Backups of one history, and the log from the first of them, without a gap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range {
    /// The backups, sorted by log index; never empty.
    pub backups: Vec<Name>,
    pub logs: Vec<LogName>,
    /// Whether the archive has later entries, to which neither this range nor a later backup leads.
    pub ends_at_gap: bool,
}

/// The times of a file's first and last change.
struct Span {
    from_ms: u64,
    until_ms: u64,
    /// The log file, and the index up to which earlier files have its entries.
    log: Option<(LogName, u64)>,
    last: u64,
}

impl Range {
    /// All ranges, by cluster and then by the time of their end. Each member's own directory numbers its backups from 1.
    pub fn all(backups: &[Name], logs: &[LogName]) -> Vec<Self> {
        let (mut backups, mut logs) = (backups.to_vec(), logs.to_vec());
        backups.sort_by_key(|one| (one.cluster_id, one.history, one.index, one.number));
        logs.sort();
        let mut ranges: Vec<Self> = Vec::new();
        for history in backups.chunk_by(|one, other| {
            (one.cluster_id, one.history) == (other.cluster_id, other.history)
        }) {
            let mut logs = logs
                .iter()
                .filter(|log| log.follows(&history[0]))
                .peekable();
            let mut backups = history.iter().peekable();
            while let Some(first) = backups.next() {
                let (mut reach, mut own) = (first.index, Vec::new());
                // Files overlap if two leaders have written them.
                while let Some(log) = logs.next_if(|log| log.first <= reach + 1) {
                    if log.last > reach {
                        reach = log.last;
                        own.push(*log);
                    }
                }
                let later = std::iter::from_fn(|| backups.next_if(|one| one.index <= reach));
                ranges.push(Self {
                    backups: [first].into_iter().chain(later).copied().collect(),
                    logs: own,
                    ends_at_gap: logs.peek().is_some(),
                });
            }
        }
        // The log files beyond all that their history can restore: one before them is missing, or its first backup is.
        logs.retain(|log| {
            let mut own = ranges.iter().filter(|it| it.first().history == log.history);
            own.all(|range| range.last_index() < log.last)
        });
        for range in &mut ranges {
            let cluster_id = range.first().cluster_id;
            let last = range.last_index();
            let until_ms = range.until_ms();
            let is_later = |log: &LogName| {
                log.cluster_id == cluster_id && log.last > last && log.until_ms > until_ms
            };
            range.ends_at_gap |= logs.iter().any(is_later);
        }
        ranges.sort_by_cached_key(|it| (it.first().cluster_id, it.until_ms(), *it.newest()));
        ranges
    }

    pub fn first(&self) -> &Name {
        &self.backups[0]
    }

    pub fn newest(&self) -> &Name {
        &self.backups[self.backups.len() - 1]
    }

    /// Whether it was written with a log archive.
    pub(crate) fn has_log(&self) -> bool {
        self.first().history != NO_HISTORY
    }

    pub fn last_index(&self) -> u64 {
        self.logs.last().map_or(self.first().index, |log| log.last)
    }

    pub fn last_revision(&self) -> i64 {
        let revisions = self.logs.iter().map(|log| log.revision);
        revisions.fold(self.newest().revision, i64::max)
    }

    /// The time of its last change or backup.
    pub fn until_ms(&self) -> u64 {
        self.spans().last().map_or(0, |span| span.until_ms)
    }

    /// Each place where the clock has passed `unix_ms`, paired with the length of the interval of time around it.
    pub(crate) fn stops_at(&self, unix_ms: u64) -> Vec<(u64, Stop)> {
        let (spans, mut stops) = (self.spans(), Vec::new());
        for (at, span) in spans.iter().enumerate() {
            if let Some((log, after)) = span.log
                && (span.from_ms..span.until_ms).contains(&unix_ms)
            {
                stops.push((
                    span.until_ms - span.from_ms,
                    Stop::Time {
                        log,
                        after,
                        unix_ms,
                    },
                ));
            }
            let next_ms = spans
                .get(at + 1)
                .map_or(span.until_ms + 1, |next| next.from_ms);
            if (span.until_ms..next_ms).contains(&unix_ms) {
                stops.push((next_ms - span.until_ms, Stop::Index(span.last)));
            }
        }
        stops
    }

    fn spans(&self) -> Vec<Span> {
        let of_backup = |backup: &Name| Span {
            from_ms: backup.unix_ms,
            until_ms: backup.unix_ms,
            log: None,
            last: backup.index,
        };
        let mut spans = vec![of_backup(self.first())];
        let (mut last, mut until_ms) = (self.first().index, self.first().unix_ms);
        for log in &self.logs {
            let has_stepped = log.first > last && log.from_ms + CLOCK_TOLERANCE_MS < until_ms;
            let from_ms = if has_stepped {
                log.from_ms
            } else {
                log.from_ms.max(until_ms)
            };
            until_ms = log.until_ms.max(from_ms);
            spans.push(Span {
                from_ms,
                until_ms,
                log: Some((*log, last)),
                last: log.last,
            });
            last = log.last;
        }
        // It shows that nothing has changed until its time.
        if self.newest().index == last && self.newest().unix_ms > until_ms {
            spans.push(of_backup(self.newest()));
        }
        spans
    }
}

impl fmt::Display for Range {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = |ms: u64| readable::time(ms.cast_signed()).unwrap_or_default();
        let (from, until) = (time(self.first().unix_ms), time(self.until_ms()));
        write!(
            f,
            "revisions {} to {} ({from} to {until})",
            self.first().revision,
            self.last_revision()
        )
    }
}
