//! The times of a cron expression or a period, in a time zone.

use std::fmt;
use std::time::Duration;

use croner::Cron;
use croner::parser::{CronParser, FixedTimeRule, Seconds};
use jiff::Timestamp;
use quorate_types::input;

use crate::period::{Period, TimeZone, time_zone};
use crate::{from_millis, millis};

const MIN_PERIOD: Duration = Duration::from_millis(100);
const MAX_PERIOD: Duration = Duration::from_secs(3660 * 86_400);
const MAX_TEXT_BYTES: usize = 1024;

/// The times at which a job is due.
#[derive(Clone, Debug)]
pub struct Timetable {
    rule: Rule,
    when: String,
    zone: TimeZone,
}

#[derive(Clone, Debug)]
enum Rule {
    Cron(Box<Cron>),
    Period(Period),
}

impl Timetable {
    /// `when` is a cron expression of five fields, or six with seconds first; or a period such as `15m` or `every 15m`.
    /// An empty `zone` is UTC.
    ///
    /// # Errors
    /// A message that says what is wrong.
    pub fn parse(when: &str, zone: &str) -> Result<Self, String> {
        if when.len().max(zone.len()) > MAX_TEXT_BYTES {
            return Err(format!(
                "a schedule or a zone has at most {MAX_TEXT_BYTES} bytes"
            ));
        }
        let zone = match input::trim(zone) {
            "" => TimeZone::UTC,
            name => time_zone(name).map_err(|cause| format!("invalid zone {name:?}: {cause}"))?,
        };
        let text = Vec::from_iter(input::trim(when).split_whitespace()).join(" ");
        let text = text.to_lowercase();
        let period = text.trim_start_matches('@').trim_start_matches("every ");
        let (rule, when) = match input::duration(period, Some(Duration::from_secs(1))) {
            Ok(length) if (MIN_PERIOD..=MAX_PERIOD).contains(&length) => {
                let length = Duration::from_millis((length.as_secs_f64() * 1000.0).round() as u64);
                let zone = zone.clone();
                (Rule::Period(Period { length, zone }), every(length))
            }
            Ok(_) => {
                return Err(format!(
                    "the period {when:?} is not between 100 ms and 10 years"
                ));
            }
            Err(_) => {
                let parser = CronParser::builder()
                    .seconds(Seconds::Optional)
                    .sloppy_ranges(true)
                    .fixed_time_rule(FixedTimeRule::NoWildcard);
                let cron = parser.build().parse(&text).map_err(|cause| {
                    format!(
                        "invalid schedule {when:?}: expected a period such as 15m, or a cron expression such as \"30 2 * * mon-fri\" ({cause})"
                    )
                })?;
                (Rule::Cron(Box::new(cron)), text)
            }
        };
        let timetable = Self { rule, when, zone };
        match timetable.next_after(0) {
            Some(_) => Ok(timetable),
            None => Err(format!("the schedule {:?} matches no date", timetable.when)),
        }
    }

    /// The cron expression or the period, in the form that is stored.
    #[must_use]
    pub fn when(&self) -> &str {
        &self.when
    }

    /// The zone's name.
    #[must_use]
    pub fn zone(&self) -> &str {
        self.zone.iana_name().unwrap_or("UTC")
    }

    /// The first scheduled time after `time`; `None` if there is no more.
    #[must_use]
    pub fn next_after(&self, time: i64) -> Option<i64> {
        match &self.rule {
            Rule::Period(period) => period.next_after(from_millis(time)).map(millis),
            Rule::Cron(cron) => {
                let second = Timestamp::from_second(time.div_euclid(1000)).ok()?;
                let next =
                    cron.find_next_occurrence(&second.to_zoned_datetime(self.zone.clone()), false);
                Some(next.ok()?.timestamp().as_millisecond())
            }
        }
    }

    /// The last scheduled time from `from` to `to`, both included.
    #[must_use]
    pub fn latest(&self, from: i64, to: i64) -> Option<i64> {
        let next = |time| self.next_after(time).filter(|next| *next <= to);
        let (mut latest, mut none_after) = (next(from - 1)?, to);
        // A bisection, because a long grace period has very many times.
        while let Some(later) = next(latest) {
            let middle = later.midpoint(none_after);
            match next(middle) {
                Some(beyond) => latest = beyond,
                None => (latest, none_after) = (later, middle),
            }
        }
        Some(latest)
    }
}

/// A period in its largest whole unit.
fn every(length: Duration) -> String {
    let millis = length.as_millis();
    let units = [
        (86_400_000, "d"),
        (3_600_000, "h"),
        (60_000, "m"),
        (1000, "s"),
    ];
    let unit = units.into_iter().find(|unit| millis.is_multiple_of(unit.0));
    let (size, name) = unit.unwrap_or((1, "ms"));
    format!("every {}{name}", millis / size)
}

impl fmt::Display for Timetable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} in {}", self.when, self.zone())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn at(text: &str) -> i64 {
        text.parse::<Timestamp>().unwrap().as_millisecond()
    }

    fn times(timetable: &Timetable, after: i64) -> impl Iterator<Item = i64> {
        std::iter::successors(timetable.next_after(after), |time| {
            timetable.next_after(*time)
        })
    }

    #[test]
    fn summer_time_neither_skips_nor_repeats_a_fixed_time() {
        let (spring, autumn) = ("2027-03-27T23:45Z", "2027-10-30T23:45Z");
        #[rustfmt::skip]
        let cases = [
            ("30 2 * * *", spring, ["2027-03-28T03:00+02:00", "2027-03-29T02:30+02:00"]),
            ("30 2,14 * * *", autumn, ["2027-10-31T02:30+02:00", "2027-10-31T14:30+01:00"]),
            ("30 * * * *", spring, ["2027-03-28T01:30+01:00", "2027-03-28T03:30+02:00"]),
            ("30 * * * *", autumn, ["2027-10-31T02:30+02:00", "2027-10-31T02:30+01:00"]),
            ("1h", autumn, ["2027-10-31T02:00+02:00", "2027-10-31T02:00+01:00"]),
            ("1d", spring, ["2027-03-29T00:00+02:00", "2027-03-30T00:00+02:00"]),
            ("1d", autumn, ["2027-11-01T00:00+01:00", "2027-11-02T00:00+01:00"]),
        ];
        for (when, after, expected) in cases {
            let timetable = Timetable::parse(when, "Europe/Berlin").unwrap();
            let found = Vec::from_iter(times(&timetable, at(after)).take(2));
            assert_eq!(found, expected.map(at), "{when} after {after}");
        }
    }

    #[test]
    fn usual_spellings_are_one_schedule() {
        let stored = |when, zone| Timetable::parse(when, zone).unwrap().to_string();
        for when in [
            "90m",
            "1h30m",
            " 5400 ",
            "Every 90 minutes",
            "@every 1.5h",
            "PT90M",
        ] {
            assert_eq!(stored(when, ""), "\"every 90m\" in UTC");
        }
        assert_eq!(
            stored("0/5  2\t* * MON\n", "europe/berlin"),
            "\"0/5 2 * * mon\" in Europe/Berlin"
        );
        assert_eq!(stored("@daily", "utc"), "\"@daily\" in UTC");
        for wrong in [
            "",
            "0",
            "1ms",
            "* * *",
            "61 * * * *",
            "0 0 30 2 *",
            "@reboot",
            "-5m",
        ] {
            assert!(Timetable::parse(wrong, "").is_err(), "{wrong}");
        }
        assert!(Timetable::parse("1h", "Mars/Olympus").is_err());
    }

    proptest! {
        /// Replicas ask at different moments, and must get the same times.
        #[test]
        fn the_times_do_not_depend_on_when_one_asks(
            when in prop::sample::select(&["30 2 * * *", "15 1-3 * * *", "*/20 * * * *", "0 */2 * * *", "25m", "1h", "90m", "2h", "1d"][..]),
            (zone, change) in prop::sample::select(&[
                ("Europe/Berlin", "2027-03-28T01:00Z"),
                ("Europe/Berlin", "2027-10-31T01:00Z"),
                ("Australia/Lord_Howe", "2027-04-03T15:00Z"),
                ("America/Havana", "2023-03-12T05:00Z"),
            ][..]),
            offset in -10_000_000..10_000_000_i64,
        ) {
            let timetable = Timetable::parse(when, zone).unwrap();
            let (from, now) = (at(change) - 100_000_000, at(change) + offset);
            let all = || times(&timetable, from - 1);
            prop_assert_eq!(timetable.next_after(now), all().find(|time| *time > now));
            prop_assert_eq!(timetable.latest(from, now), all().take_while(|time| *time <= now).last());
        }
    }
}
