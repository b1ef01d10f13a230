//! Chooses the range and the place in it that a restore's target means.

use quorate_server_base::failure::{Exit, Failure};
use quorate_server_base::readable;

use crate::{LogName, Name, Range};

/// How many ranges an error lists.
const MAX_LISTED: usize = 3;
/// How long after a new leader's first backup the former leader's last file may be dated, as their clocks differ.
const HANDOVER_MS: u64 = 60_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The end of the archive.
    Latest,
    Revision(i64),
    /// In Unix ms.
    Time(u64),
}

/// Where a replay ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// After this entry.
    Index(u64),
    /// Before the command that passes this revision.
    Revision(i64),
    /// Before the first entry of `log` that has an index above `after`, and a time above `unix_ms`.
    Time {
        log: LogName,
        after: u64,
        unix_ms: u64,
    },
}

#[derive(Debug)]
pub struct Plan<'a> {
    pub range: &'a Range,
    pub stop: Stop,
    /// Whether the clock has passed the target's time more than once.
    pub has_clock_stepped: bool,
}

impl<'a> Plan<'a> {
    /// `ranges` is not empty, and in the order of [`Range::all`].
    ///
    /// # Errors
    /// The target is in no range, or in more than one history.
    pub fn new(ranges: &'a [Range], target: Target) -> Result<Self, Failure> {
        let (plan, mut rivals) = Self::with_rivals(ranges, target)?;
        let range = plan.range;
        if !rivals.is_empty() {
            rivals.push(range);
            let message = format!(
                "the target fits several histories of a cluster that was emptied or restored: {}; see 'quorate snapshot list \
                 --backups', and give one backup instead of the location, with a target: without one, all changes after that backup are lost",
                listed(rivals.into_iter())
            );
            return Err(Failure::new(Exit::Usage, message));
        }
        if target == Target::Latest && range.ends_at_gap {
            let message = format!(
                "the log archive lacks the entries after index {}, and has later ones; put the missing file back, or restore \
                 {range} with --to-revision {}, which loses all later changes",
                range.last_index(),
                range.last_revision()
            );
            return Err(Failure::new(Exit::Storage, message));
        }
        Ok(plan)
    }

    /// The plan in the history that reaches furthest, and the ranges that by their names may give the target another meaning.
    pub(crate) fn with_rivals(
        ranges: &'a [Range],
        target: Target,
    ) -> Result<(Self, Vec<&'a Range>), Failure> {
        let reach = |range: &&Range| (range.last_index(), *range.newest());
        let newest = ranges.iter().max_by_key(reach).unwrap_or(&ranges[0]);
        let mut clusters = Vec::from_iter(
            ranges
                .iter()
                .map(|range| format!("{:x}", range.first().cluster_id)),
        );
        clusters.dedup();
        if clusters.len() > 1 {
            let clusters = clusters.join(", ");
            let message = format!(
                "the location has backups of several clusters ({clusters}); see 'quorate snapshot list', and choose one with --cluster-id"
            );
            return Err(Failure::new(Exit::Usage, message));
        }
        let stops = |range: &Range| match target {
            Target::Revision(revision)
                if (range.first().revision..=range.last_revision()).contains(&revision) =>
            {
                vec![(0, Stop::Revision(revision))]
            }
            Target::Time(unix_ms) => range.stops_at(unix_ms),
            Target::Latest if range == newest => {
                vec![(0, Stop::Index(range.last_index()))]
            }
            Target::Revision(_) | Target::Latest => Vec::new(),
        };
        let found = ranges.iter().flat_map(|range| {
            stops(range)
                .into_iter()
                .map(move |(width, stop)| (width, range, stop))
        });
        let found = Vec::from_iter(found);
        let furthest = found.iter().map(|(_, range, _)| *range).max_by_key(reach);
        let history = furthest.map(|range| range.first().history);
        let (mut found, others): (Vec<_>, Vec<_>) = found
            .into_iter()
            .partition(|(_, range, _)| Some(range.first().history) == history);
        found.sort_by_key(|(_, range, _)| *range.newest());
        // A clock that jumps past the time leaves a wider interval than one that runs past it. Of equals, the last wins.
        let Some(&(_, range, stop)) = found.iter().rev().min_by_key(|(width, ..)| *width) else {
            let target = match target {
                Target::Time(ms) => readable::time(ms.cast_signed()).unwrap_or_default(),
                Target::Revision(revision) => format!("revision {revision}"),
                Target::Latest => "the end".to_owned(),
            };
            let advice = match newest.ends_at_gap {
                true => {
                    "the log archive lacks a file after that, so put the file back, or choose one inside, which loses all later changes"
                }
                false => "choose one inside, or give none for the newest state",
            };
            let message = format!(
                "the target, {target}, is outside what can be restored: {}; {advice}",
                listed(ranges.iter())
            );
            return Err(Failure::new(Exit::NotFound, message));
        };
        let mut rivals = Vec::from_iter(others.into_iter().map(|(_, other, _)| other));
        if target == Target::Latest {
            rivals.extend(ranges.iter().filter(|other| may_be_later(other, range)));
        }
        rivals.dedup();
        rivals.retain(|other| !precedes(other, range));
        let plan = Self {
            range,
            stop,
            has_clock_stepped: matches!(target, Target::Time(_)) && found.len() > 1,
        };
        Ok((plan, rivals))
    }

    /// The newest backup that is not beyond this index and revision, and the log files from there up to that index.
    pub fn files(&self, max_index: u64, max_revision: i64) -> (Name, Vec<LogName>) {
        let mut backups = self.range.backups.iter();
        let backup = backups.rfind(|one| one.index <= max_index && one.revision <= max_revision);
        let backup = *backup.unwrap_or(self.range.first());
        let mut reach = backup.index;
        let logs = self.range.logs.iter().filter(|log| log.follows(&backup));
        let logs = logs.take_while(|log| std::mem::replace(&mut reach, log.last) < max_index);
        (backup, logs.copied().collect())
    }
}

/// Whether `range` may have been written after `furthest`, as by a cluster that was emptied.
fn may_be_later(range: &Range, furthest: &Range) -> bool {
    let is_other = range.first().history != furthest.first().history;
    let is_concurrent = is_other && range.until_ms() > furthest.newest().unix_ms;
    is_concurrent || ((is_other || !range.has_log()) && range.newest() > furthest.newest())
}

/// Whether `range` ends before `later` begins, by index, revision and time alike.
fn precedes(range: &Range, later: &Range) -> bool {
    let start = later.first();
    range.last_index() < start.index
        && range.last_revision() <= start.revision
        && range.first().unix_ms < start.unix_ms
        && range.until_ms() <= start.unix_ms + HANDOVER_MS
}

fn listed<'a>(ranges: impl ExactSizeIterator<Item = &'a Range>) -> String {
    let skipped = ranges.len().saturating_sub(MAX_LISTED);
    let mut texts = Vec::from_iter(ranges.skip(skipped).map(Range::to_string));
    texts.extend((skipped > 0).then(|| format!("and {skipped} more in 'quorate snapshot list'")));
    texts.join(", ")
}
