//! The starts of periods, which count from 1970 on the clock of a time zone.

use std::time::{Duration, SystemTime};

pub use jiff::tz::TimeZone;
use jiff::tz::{Offset, TimeZoneDatabase};
use jiff::{SignedDuration, Timestamp};
use quorate_types::input;

/// The usual step of summer time.
pub const CLOCK_CHANGE: Duration = Duration::from_secs(3600);

/// A length of time in a zone.
#[derive(Clone, Debug)]
pub struct Period {
    /// It must not be zero.
    pub length: Duration,
    /// The zone whose clock it follows.
    pub zone: TimeZone,
}

impl Period {
    /// Rounds down and not to the nearest: a scheduler fires at or after its time by the same clock, whatever its skew.
    #[must_use]
    pub fn start(&self, time: SystemTime) -> SystemTime {
        self.checked_start(time).unwrap_or(SystemTime::UNIX_EPOCH)
    }

    /// The first start after `time`.
    pub(crate) fn next_after(&self, time: SystemTime) -> Option<SystemTime> {
        if self.length <= CLOCK_CHANGE {
            let next = self.checked_start(self.checked_start(time)?.checked_add(self.length)?)?;
            return Some(if next > time {
                next
            } else {
                next + self.length
            });
        }
        // A change of the clocks can reorder the starts next to it.
        let now = Timestamp::try_from(time).ok()?;
        let offset = SignedDuration::from_secs(self.zone.to_offset(now).seconds().into());
        let length = i128::try_from(self.length.as_nanos()).ok()?;
        let current = (now.as_duration() + offset).as_nanos().div_euclid(length);
        let start = |number: i128| {
            let local = Timestamp::from_nanosecond(number * length).ok()?;
            self.zone.to_timestamp(Offset::UTC.to_datetime(local)).ok()
        };
        let starts = (current - 1..=current + 2).filter_map(start);
        starts.filter(|start| *start > now).min()?.try_into().ok()
    }

    fn checked_start(&self, time: SystemTime) -> Option<SystemTime> {
        let time = Timestamp::try_from(time).ok()?;
        let offset = self.zone.to_offset(time);
        let local = time.as_duration() + SignedDuration::from_secs(offset.seconds().into());
        let length = i128::try_from(self.length.as_nanos()).ok()?;
        let excess = local.as_nanos().checked_rem_euclid(length)?;
        let start = Timestamp::from_nanosecond(time.as_nanosecond() - excess).ok()?;
        // The hour that the end of summer time repeats has short periods of its own.
        if self.length <= CLOCK_CHANGE {
            return start.try_into().ok();
        }
        // The offset may have been another at the start.
        let start = self.zone.to_timestamp(offset.to_datetime(start));
        start.ok()?.try_into().ok()
    }
}

/// Prefers the host's database, which its scheduler follows too. A container may have none, so one is built in.
///
/// # Errors
/// If neither has the zone.
pub fn time_zone(name: &str) -> Result<TimeZone, &'static str> {
    let name = input::trim(name);
    let zone = TimeZone::get(name).or_else(|_| TimeZoneDatabase::bundled().get(name));
    let zone = zone.ok().filter(|zone| !zone.is_unknown());
    zone.ok_or("expected the IANA name of a time zone, such as Europe/London or UTC")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_follows_the_clock_of_its_zone() {
        let at = |text: &str| SystemTime::try_from(text.parse::<Timestamp>().unwrap()).unwrap();
        #[rustfmt::skip]
        let cases = [
            ("UTC", 1, "2027-01-01T00:01:00Z", "2027-01-01T00:01Z"),
            ("UTC", 1, "2027-01-01T00:01:59.999Z", "2027-01-01T00:01Z"),
            ("UTC", 7 * 1440, "2027-01-01T12:00Z", "2026-12-31T00:00Z"),
            ("Asia/Kolkata", 60, "2027-01-01T10:10+05:30", "2027-01-01T10:00+05:30"),
            // Days of 23 and 25 hours.
            ("Europe/London", 1440, "2027-03-28T23:59+01:00", "2027-03-28T00:00Z"),
            ("Europe/London", 1440, "2027-03-29T00:30+01:00", "2027-03-29T00:00+01:00"),
            ("Europe/London", 1440, "2027-10-31T23:30Z", "2027-10-31T00:00+01:00"),
            // The repeated hour.
            ("Europe/London", 60, "2027-10-31T01:30+01:00", "2027-10-31T01:00+01:00"),
            ("Europe/London", 60, "2027-10-31T01:30Z", "2027-10-31T01:00Z"),
            // A midnight that is skipped, and one that is repeated.
            ("America/Havana", 1440, "2023-03-12T01:30-04:00", "2023-03-12T01:00-04:00"),
            ("America/Havana", 1440, "2023-11-05T00:30-05:00", "2023-11-05T00:00-04:00"),
        ];
        for (name, minutes, now, start) in cases {
            let period = Period {
                length: Duration::from_secs(60 * minutes),
                zone: TimeZoneDatabase::bundled().get(name).unwrap(),
            };
            assert_eq!(period.start(at(now)), at(start), "{name} {now}");
            assert_eq!(period.start(at(start)), at(start), "{name} {start}");
        }
    }
}
