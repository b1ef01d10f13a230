//! Reads a date and a time as people write them.

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime, TimeZone};
use quorate_types::input;

/// Parses RFC 3339 and its usual abbreviations, or Unix seconds. A time without an offset is in `zone`, and is rejected if
/// summer time skips or repeats it.
pub(crate) fn unix_ms(text: &str, zone: &impl TimeZone) -> Option<u64> {
    let text = input::trim(text).to_uppercase();
    let is_utc = text.ends_with("UTC");
    let text = text.trim_end_matches("UTC").trim_end().replace('T', " ");
    let in_zone = |time: NaiveDateTime| {
        if is_utc {
            return Some(time.and_utc());
        }
        Some(zone.from_local_datetime(&time).single()?.to_utc())
    };
    let date = ["%Y-%m-%d", "%Y/%m/%d", "%Y%m%d"]
        .into_iter()
        .find_map(|format| {
            let date = NaiveDate::parse_from_str(&text, format)
                .ok()
                .filter(|_| text.len() >= 8)?;
            in_zone(date.and_time(NaiveTime::MIN))
        });
    let date_and_time = ["%Y-%m-%d %H:%M:%S%.f", "%Y-%m-%d %H:%M"]
        .into_iter()
        .find_map(|format| {
            let zoned = DateTime::parse_from_str(&text, &format!("{format} %#z"));
            let plain = || in_zone(NaiveDateTime::parse_from_str(&text, format).ok()?);
            zoned.ok().map(|time| time.to_utc()).or_else(plain)
        });
    let seconds = match date.or(date_and_time) {
        Some(time) => time.timestamp_micros() as f64 / 1e6,
        None => text.trim_start_matches('@').parse().ok()?,
    };
    let millis = (seconds * 1e3).round();
    (0.0..1e18).contains(&millis).then_some(millis as u64)
}
