//! The files' paths in a backup location. They hold all that is needed to choose the files for a restore.
//!
//! ```text
//! quorate-CLUSTER-NUMBER-TIME-HISTORY-INDEX-rREVISION.db               a backup
//! quorate-CLUSTER-log/BACKUP.start                                     what a replay from that backup needs
//! quorate-CLUSTER-log/HISTORY-FIRST-LAST-rREVISION-FROM-UNTIL.log      log entries
//! ```

use std::fmt;

use chrono::{DateTime, NaiveDateTime};

const TIME: &str = "%Y%m%dT%H%M%S%.3fZ";

/// The history of a backup that is taken without a log archive.
pub const NO_HISTORY: u64 = 0;

/// A cluster's backups are ordered by their numbers, so a wrong clock cannot make a new one the first to be deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name {
    pub cluster_id: u64,
    pub number: u64,
    pub unix_ms: u64,
    pub history: u64,
    /// The log index that the member had applied. It falls only if the cluster has lost its data, or was restored.
    pub index: u64,
    pub revision: i64,
}

/// A file with the log entries from `first` to `last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogName {
    pub cluster_id: u64,
    pub history: u64,
    pub first: u64,
    pub last: u64,
    /// The entries reach at least this revision.
    pub revision: i64,
    /// The time of the first entry, and the latest time of any.
    pub from_ms: u64,
    pub until_ms: u64,
}

/// The folder of a cluster's log archive, with a slash.
pub(crate) fn log_folder(cluster_id: u64) -> String {
    format!("quorate-{cluster_id:x}-log/")
}

fn fields<const N: usize>(text: &str) -> Option<[&str; N]> {
    Vec::from_iter(text.split('-')).try_into().ok()
}

fn hex(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok()
}

/// Parses a number below 2^62, so that incrementing it cannot overflow.
fn index(text: &str) -> Option<u64> {
    text.parse().ok().filter(|index| *index < 1 << 62)
}

fn parse_time(text: &str) -> Option<u64> {
    let time = NaiveDateTime::parse_from_str(text, TIME).ok()?;
    time.and_utc().timestamp_millis().try_into().ok()
}

fn time(unix_ms: u64) -> impl fmt::Display {
    let time = DateTime::from_timestamp_millis(unix_ms.cast_signed());
    time.unwrap_or_default().format(TIME)
}

impl Name {
    /// `None` for any other file.
    pub fn parse(text: &str) -> Option<Self> {
        let [_, cluster, number, time, history, at, revision] = fields(text.strip_suffix(".db")?)?;
        let name = Self {
            cluster_id: hex(cluster)?,
            number: number.parse().ok()?,
            unix_ms: parse_time(time)?,
            history: hex(history)?,
            index: index(at)?,
            revision: revision.strip_prefix('r')?.parse().ok()?,
        };
        (name.to_string() == text).then_some(name)
    }

    /// The path of its start file.
    pub fn start(&self) -> String {
        format!("{}{self}.start", log_folder(self.cluster_id))
    }

    /// The backup whose start file has this path.
    pub fn of_start(path: &str) -> Option<Self> {
        Self::parse(path.split_once('/')?.1.strip_suffix(".start")?)
    }
}

impl LogName {
    /// `None` for any other file.
    pub fn parse(path: &str) -> Option<Self> {
        let (folder, file) = path.strip_suffix(".log")?.split_once('/')?;
        let [_, cluster, _] = fields(folder)?;
        let [history, first, last, revision, from, until] = fields(file)?;
        let name = Self {
            cluster_id: hex(cluster)?,
            history: hex(history)?,
            first: index(first)?,
            last: index(last)?,
            revision: revision.strip_prefix('r')?.parse().ok()?,
            from_ms: parse_time(from)?,
            until_ms: parse_time(until)?,
        };
        (name.to_string() == path).then_some(name)
    }

    /// Whether it has entries that come after this backup.
    pub fn follows(&self, backup: &Name) -> bool {
        (self.cluster_id, self.history) == (backup.cluster_id, backup.history)
            && self.last > backup.index
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            cluster_id,
            number,
            history,
            index,
            revision,
            ..
        } = self;
        let time = time(self.unix_ms);
        write!(
            f,
            "quorate-{cluster_id:x}-{number:08}-{time}-{history:016x}-{index}-r{revision}.db"
        )
    }
}

impl fmt::Display for LogName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            history,
            first,
            last,
            revision,
            ..
        } = self;
        let folder = log_folder(self.cluster_id);
        let from = time(self.from_ms);
        let until = time(self.until_ms);
        write!(
            f,
            "{folder}{history:016x}-{first:012}-{last:012}-r{revision}-{from}-{until}.log"
        )
    }
}
