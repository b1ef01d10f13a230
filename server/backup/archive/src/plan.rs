//! Chooses the range and the place in it that a restore's target means.

use quorate_server_base::failure::{Exit, Failure};
use quorate_server_base::readable;

use crate::{LogName, Name, Range};

/// How many ranges an error lists.
const MAX_LISTED: usize = 3;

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
        let newest = &ranges[ranges.len() - 1];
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
            Target::Latest if range == newest || rivals(range, newest) => {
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
        let is_other = |other: &Range| other.first().history != range.first().history;
        if found.iter().any(|(_, other, _)| is_other(other))
            || (target == Target::Latest && found.len() > 1)
        {
            let message = format!(
                "the target fits several histories of a cluster that was emptied or restored: {}; see 'quorate snapshot list \
                 --backups', and give one backup instead of the location, with a target: without one, all changes after that backup are lost",
                listed(found.iter().map(|(_, range, _)| *range))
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
        let has_clock_stepped = matches!(target, Target::Time(_)) && found.len() > 1;
        Ok(Self {
            range,
            stop,
            has_clock_stepped,
        })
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

/// Whether `range` is not just an earlier part of the cluster that has written `newest`.
fn rivals(range: &Range, newest: &Range) -> bool {
    let is_concurrent = range.first().history != newest.first().history
        && range.until_ms() > newest.newest().unix_ms;
    is_concurrent || range.last_index() > newest.last_index()
}

fn listed<'a>(ranges: impl ExactSizeIterator<Item = &'a Range>) -> String {
    let skipped = ranges.len().saturating_sub(MAX_LISTED);
    let mut texts = Vec::from_iter(ranges.skip(skipped).map(Range::to_string));
    texts.extend((skipped > 0).then(|| format!("and {skipped} more in 'quorate snapshot list'")));
    texts.join(", ")
}
