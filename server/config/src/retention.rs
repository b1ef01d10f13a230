//! How much history is kept: the value of `--auto-compaction-retention`, which depends on the mode.

use std::time::Duration;

use quorate_types::input;

use super::values::Period;

/// What `--auto-compaction-retention` counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum CompactionMode {
    /// Keep the history of a period of time
    #[default]
    Periodic,
    /// Keep a number of revisions
    Revision,
}

/// How much history automatic compaction keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// What was written in this time; never zero.
    Period(Duration),
    /// This many revisions; at least one.
    Revisions(i64),
}

/// The retention that keeps what the quota allows.
pub(crate) const QUOTA: &str = "quota";

impl Retention {
    /// Reads it as the mode has it; `None` is no compaction on a schedule.
    ///
    /// # Errors
    /// What would be valid.
    pub(crate) fn parse(mode: CompactionMode, text: &str) -> Result<Option<Self>, String> {
        match mode {
            _ if text == QUOTA => Ok(None),
            CompactionMode::Periodic => {
                // A plain number is hours, as in etcd.
                let Period(period) = Period::parse(text, Some(Duration::from_secs(3600))).map_err(|cause| {
                    format!(
                        "invalid 'auto-compaction-retention' '{text}': {cause}. Periodic mode expects hours or a \
                         duration; 0 disables automatic compaction"
                    )
                })?;
                Ok((!period.is_zero()).then_some(Self::Period(period)))
            }
            CompactionMode::Revision => {
                let revisions: i64 = input::count(text).map_err(|_| {
                    format!(
                        "invalid 'auto-compaction-retention' '{text}': revision mode expects a number of \
                         revisions; 0 disables automatic compaction"
                    )
                })?;
                Ok((revisions > 0).then_some(Self::Revisions(revisions)))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periods_are_hours_or_have_units() {
        let read = |text: &str| Retention::parse(CompactionMode::Periodic, text);
        let seconds = |seconds| Ok(Some(Retention::Period(Duration::from_secs(seconds))));
        assert_eq!(read("1"), seconds(3600));
        assert_eq!(read("10m"), seconds(600));
        assert_eq!(read("1h30m"), seconds(5400));
        assert_eq!(read("7d"), seconds(7 * 86_400));
        for off in ["0", "0s"] {
            assert_eq!(read(off), Ok(None));
        }
        for bad in [
            "",
            "h",
            "-1",
            "1x",
            "1h30",
            "99999999999999999999",
            "9999999999999999h",
        ] {
            let error = read(bad).unwrap_err();
            assert!(error.contains("expects hours"), "{bad}: {error}");
        }
    }

    #[test]
    fn revisions_are_a_number() {
        let read = |text: &str| Retention::parse(CompactionMode::Revision, text);
        assert_eq!(read("1000"), Ok(Some(Retention::Revisions(1000))));
        assert_eq!(read("0"), Ok(None));
        for bad in ["", "1h", "-1", "99999999999999999999"] {
            assert!(read(bad).is_err(), "{bad}");
        }
    }
}
