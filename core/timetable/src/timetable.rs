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
        let (is_capital_m, text) = (text.ends_with('M'), text.to_lowercase());
        let period = text.trim_start_matches('@').trim_start_matches("every ");
        let (rule, when) = match input::duration(period, Some(Duration::from_secs(1))) {
            Ok(_) if is_capital_m && !period.contains(['t', 'h']) => {
                return Err(format!(
                    "the period {when:?} could be months or minutes; write m for minutes, or a cron expression such as \"0 0 1 * *\""
                ));
            }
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
                let cron =
                    cron(&text).map_err(|cause| format!("invalid schedule {when:?}: {cause}"))?;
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

/// Parses an expression in lower case, with single spaces.
fn cron(text: &str) -> Result<Cron, String> {
    let fields = Vec::from_iter(text.split(' '));
    let first = if fields.len() == 5 { 2 } else { 3 };
    let [day, month, weekday] = [0, 1, 2].map(|at| fields.get(first + at).copied().unwrap_or(""));
    // Only Quartz and its kin need a question mark. They count the weekdays from 1 for Sunday, and AWS ends with the year.
    let mut weekdays = (weekday.split(',')).flat_map(|entry| entry.split(['/', '#']).next());
    if text.contains('?') && weekdays.any(|days| days.contains(|c: char| c.is_ascii_digit())) {
        return Err(
            "Quartz and cron number the weekdays differently; write their names, such as mon-fri"
                .to_owned(),
        );
    }
    if month.contains('?') {
        return Err("six fields begin with the seconds; remove the year at the end".to_owned());
    }
    // In cron, either day field is enough only if neither begins with a star.
    let needs_both = [day, weekday].iter().any(|field| field.starts_with('*'));
    let parser = CronParser::builder()
        .seconds(Seconds::Optional)
        .sloppy_ranges(true)
        .dom_and_dow(needs_both)
        .fixed_time_rule(FixedTimeRule::NoWildcard);
    parser.build().parse(text).map_err(|cause| {
        format!("expected a period such as 15m, or a cron expression such as \"30 2 * * mon-fri\" ({cause})")
    })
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
            "1H30M",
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
            "1M",
            "every 3 M",
            "0 0 3 ? * 2",
            "0 0 3 ? * 6#3",
            "0 0 3 ? * mon,6L",
            "0 3 * * ? *",
        ] {
            assert!(Timetable::parse(wrong, "").is_err(), "{wrong}");
        }
        assert!(Timetable::parse("1h", "Mars/Olympus").is_err());
    }

    proptest! {
        /// The model is Vixie cron's test of a day.
        #[test]
        fn a_line_has_the_days_that_cron_gives_it(
            (day, days) in prop::sample::select(vec![
                ("*", Vec::from_iter(1..=31)),
                ("*/1", Vec::from_iter(1..=31)),
                ("*/10", vec![1, 11, 21, 31]),
                ("1-31/10", vec![1, 11, 21, 31]),
                ("5,*/20", vec![1, 5, 21]),
                ("*/20,5", vec![1, 5, 21]),
                ("13", vec![13]),
            ]),
            (weekday, weekdays) in prop::sample::select(vec![
                ("*", Vec::from_iter(0..7)),
                ("*/2", vec![0, 2, 4, 6]),
                ("0-6", Vec::from_iter(0..7)),
                ("7", vec![0]),
                ("5-7", vec![5, 6, 0]),
                ("mon,fri", vec![1, 5]),
            ]),
            seconds in prop::sample::select(&["", "0 "][..]),
        ) {
            let timetable = Timetable::parse(&format!("{seconds}0 0 {day} * {weekday}"), "").unwrap();
            let (from, to) = (at("2027-01-01T00:00Z"), at("2028-01-01T00:00Z"));
            let is_due = |time: &i64| {
                let date = Timestamp::from_millisecond(*time).unwrap().to_zoned_datetime(TimeZone::UTC);
                let matches = (days.contains(&date.day()), weekdays.contains(&date.weekday().to_sunday_zero_offset()));
                match day.starts_with('*') || weekday.starts_with('*') {
                    true => matches.0 && matches.1,
                    false => matches.0 || matches.1,
                }
            };
            let expected = Vec::from_iter((from..to).step_by(86_400_000).filter(is_due));
            prop_assert_eq!(Vec::from_iter(times(&timetable, from - 1).take_while(|time| *time < to)), expected);
        }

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
