//! Times, durations, sizes and lease IDs as people read them. JSON output keeps the numbers.

use std::time::Duration;

use chrono::{DateTime, SecondsFormat};
use serde_json::Value;

/// A column of a table. Its name, which is also the JSON field, gives the unit of its numbers.
///
/// | Name | Heading | Cell |
/// |---|---|---|
/// | `at_ms`, `started_at_ms` | `TIME`, `STARTED` | `2026-01-02T03:04:05.678Z` |
/// | `interval_ms`, `ttl_seconds`, `seconds_ago` | `INTERVAL`, `TTL`, `AGE` | `1m30s` |
/// | `bytes`, `bytes_before`, `quota_bytes` | `SIZE`, `SIZE BEFORE`, `QUOTA` | `1.5MiB` |
/// | `lease` | `LEASE` | `694d7a1b2c3d4e5f` |
pub struct Column {
    pub heading: String,
    format: fn(&Value) -> Option<String>,
}

impl Column {
    pub fn named(name: &str) -> Self {
        let new = |heading: &str, format| Self {
            heading: heading.to_uppercase().replace('_', " "),
            format,
        };
        let date: fn(&Value) -> _ = |value| time(value.as_i64()?);
        let millis: fn(&Value) -> _ = |value| seconds_as_text(value.as_f64()? / 1e3);
        let seconds: fn(&Value) -> _ = |value| seconds_as_text(value.as_f64()?);
        let bytes: fn(&Value) -> _ = |value| value.as_u64().map(size);
        let suffixes = [
            ("_at_ms", date),
            ("_ms", millis),
            ("_seconds", seconds),
            ("_bytes", bytes),
        ];
        match name {
            "at_ms" => new("time", date),
            "seconds_ago" => new("age", seconds),
            "lease" => new(name, |value| match value.as_i64()? {
                0 => Some("-".to_owned()),
                id => Some(lease_id(id)),
            }),
            _ if name.starts_with("bytes") => new(&name.replacen("bytes", "size", 1), bytes),
            _ => suffixes
                .into_iter()
                .find_map(|(suffix, format)| Some(new(name.strip_suffix(suffix)?, format)))
                .unwrap_or_else(|| new(name, |_| None)),
        }
    }

    /// The value in this column's unit, or `None` if there is no unit or the value is not such a number.
    pub fn readable(&self, value: &Value) -> Option<String> {
        (self.format)(value)
    }
}

fn seconds_as_text(seconds: f64) -> Option<String> {
    Duration::try_from_secs_f64(seconds).ok().map(duration)
}

/// Unix time in milliseconds as an RFC 3339 date in UTC, or `None` if it is out of range.
pub fn time(millis: i64) -> Option<String> {
    let time = DateTime::from_timestamp_millis(millis)?;
    Some(time.to_rfc3339_opts(SecondsFormat::Millis, true))
}

/// A duration in its two largest units, spelt as flags accept it: `0.4ms`, `250ms`, `1.5s`, `1m30s`, `3d4h`.
pub fn duration(duration: Duration) -> String {
    let seconds = duration.as_secs_f64();
    let rounded = seconds.round() as u64;
    let two = |large: u64, large_unit: char, small: u64, small_unit: char| {
        let (count, rest) = (rounded / large, rounded % large / small);
        match rest {
            0 => format!("{count}{large_unit}"),
            _ => format!("{count}{large_unit}{rest}{small_unit}"),
        }
    };
    match rounded {
        _ if duration.is_zero() => "0s".to_owned(),
        _ if seconds < 0.9995 => format!("{}ms", three_digits(seconds * 1e3)),
        ..60 => format!("{}s", three_digits(seconds)),
        60..3_600 => two(60, 'm', 1, 's'),
        3_600..86_400 => two(3_600, 'h', 60, 'm'),
        86_400.. => two(86_400, 'd', 3_600, 'h'),
    }
}

/// A size in powers of 1024, spelt as flags accept it: `512B`, `1.5MiB`, `8GiB`.
pub fn size(bytes: u64) -> String {
    let (mut number, mut unit) = (bytes as f64, "B");
    for larger in ["KiB", "MiB", "GiB", "TiB"] {
        if number >= 1023.5 {
            (number, unit) = (number / 1024.0, larger);
        }
    }
    format!("{}{unit}", three_digits(number))
}

/// A lease ID as etcdctl prints it.
pub fn lease_id(id: i64) -> String {
    match id {
        ..0 => format!("-{:015x}", id.unsigned_abs()),
        _ => format!("{id:016x}"),
    }
}

/// At most two decimals, fewer where they would exceed three digits, and no trailing zeros.
fn three_digits(number: f64) -> f64 {
    let scale = match number {
        ..10.0 => 100.0,
        ..100.0 => 10.0,
        _ => 1.0,
    };
    (number * scale).round() / scale
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use quorate_types::input;
    use serde_json::json;

    use super::*;

    #[test]
    fn the_name_of_a_column_gives_its_heading_and_unit() {
        for (name, value, expected) in [
            ("at_ms", json!(1_500), "TIME 1970-01-01T00:00:01.500Z"),
            ("seen_at_ms", json!(0), "SEEN 1970-01-01T00:00:00.000Z"),
            ("fsync_ms", json!(0.42), "FSYNC 0.42ms"),
            ("interval_ms", json!(1_500), "INTERVAL 1.5s"),
            ("ttl_seconds", json!(3_600), "TTL 1h"),
            ("seconds_ago", json!(0), "AGE 0s"),
            ("seconds_ago", json!(90), "AGE 1m30s"),
            ("seconds_ago", json!(273_700), "AGE 3d4h"),
            ("bytes", json!(1_023), "SIZE 1023B"),
            ("bytes_before", json!(1_048_575), "SIZE BEFORE 1MiB"),
            ("quota_bytes", json!(3u64 << 29), "QUOTA 1.5GiB"),
            ("lease", json!(255), "LEASE 00000000000000ff"),
            ("lease", json!(0), "LEASE -"),
            ("bytes", json!(null), "SIZE ?"),
            ("skew_ms", json!(-3), "SKEW ?"),
            ("mod_revision", json!(4_096), "MOD REVISION ?"),
        ] {
            let column = Column::named(name);
            let cell = column.readable(&value).unwrap_or("?".to_owned());
            assert_eq!(format!("{} {cell}", column.heading), expected);
        }
    }

    proptest! {
        #[test]
        fn flags_read_back_nearly_the_same_value(number in 1u64..1 << 50, shift in 0..50u32) {
            let number: u64 = (number >> shift).max(1);
            let is_near = |read: u128| read.abs_diff(number.into()) * 20 <= u128::from(number);
            prop_assert!(is_near(input::size(&size(number)).unwrap().into()));
            let text = duration(Duration::from_millis(number));
            prop_assert!(is_near(input::duration(&text, None).unwrap().as_millis()), "{}", text);
        }
    }
}
