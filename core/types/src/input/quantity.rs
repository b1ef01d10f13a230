//! Numbers with and without units: durations, sizes, counts and percentages.

use std::time::Duration;

use super::trim;
use crate::error::Error;

/// Nanoseconds in a second.
const SECOND: u128 = 1_000_000_000;
/// An `f64` holds every integer up to 2^53.
const MAX_EXACT_FLOAT: f64 = 9_007_199_254_740_992.0;

/// Parses a duration such as `250ms`, `1.5s`, `1m30s`, `2 hours`, `7d` or `PT30S`.
///
/// A number alone counts in `default_unit`. Without a default unit, only 0 may stand alone.
///
/// # Errors
/// If the text is malformed, ambiguous, negative or too large.
pub fn duration(text: &str, default_unit: Option<Duration>) -> Result<Duration, Error> {
    let expected = || {
        Error::invalid(
            "expected a duration such as 250ms, 1.5s or 1m30s; the units are ms, s, m, h, d and w",
        )
    };
    let text = normalize(text)?;
    if let Ok(number) = text.parse::<f64>() {
        return match default_unit {
            _ if !number.is_finite() => Err(expected()),
            _ if number == 0.0 => Ok(Duration::ZERO),
            Some(unit) => {
                Duration::try_from_secs_f64(number * unit.as_secs_f64()).map_err(|_| too_large())
            }
            None => Err(Error::invalid(format!(
                "the unit is missing; write {number}s for seconds or {number}ms for milliseconds"
            ))),
        };
    }
    // ISO 8601, as Java prints a duration.
    let mut rest = text.strip_prefix("pt").unwrap_or(&text);
    let mut nanos = 0u128;
    loop {
        let (number, unit, after) = term(rest).ok_or_else(expected)?;
        let unit = match unit {
            "ns" => 1,
            "us" | "µs" | "μs" => 1_000,
            "ms" | "msec" | "millis" | "millisecond" | "milliseconds" => 1_000_000,
            "s" | "sec" | "secs" | "second" | "seconds" => SECOND,
            "m" | "min" | "mins" | "minute" | "minutes" => 60 * SECOND,
            "h" | "hr" | "hrs" | "hour" | "hours" => 3_600 * SECOND,
            "d" | "day" | "days" => 86_400 * SECOND,
            "w" | "week" | "weeks" => 604_800 * SECOND,
            "" if after.is_empty() => {
                return Err(Error::invalid(format!(
                    "the last number, {number}, has no unit; write a duration such as 1h30m"
                )));
            }
            _ => return Err(expected()),
        };
        let sum = scale(number, unit).and_then(|part| nanos.checked_add(part));
        nanos = sum.ok_or_else(too_large)?;
        rest = after;
        if rest.is_empty() {
            let seconds = u64::try_from(nanos / SECOND).map_err(|_| too_large())?;
            return Ok(Duration::new(seconds, (nanos % SECOND) as u32));
        }
    }
}

/// Parses a number of bytes such as `4096`, `8GB` (powers of 1000), or `1.5GiB` or `8Gi` (powers of 1024), rounded down
/// to whole bytes.
///
/// # Errors
/// If the text is malformed, negative or too large, or ambiguous like `8G`, which is decimal in Kubernetes and binary in
/// Docker.
pub fn size(text: &str) -> Result<u64, Error> {
    let expected = || Error::invalid("expected a size such as 4096, 512MiB, 8Gi or 1.5GB");
    if let Ok(bytes) = count(text) {
        return Ok(bytes);
    }
    let text = normalize(text)?;
    let Some((number, unit, "")) = term(&text) else {
        return Err(expected());
    };
    if matches!(unit, "" | "b" | "byte" | "bytes") {
        return count(number);
    }
    let (index, prefix) = (1u32..)
        .zip(['k', 'm', 'g', 't'])
        .find(|(_, prefix)| unit.starts_with(*prefix))
        .ok_or_else(expected)?;
    let base: u128 = match &unit[1..] {
        "b" => 1000,
        "i" | "ib" => 1024,
        "" => {
            let size = format!("{number}{}", prefix.to_ascii_uppercase());
            return Err(Error::invalid(format!(
                "the unit is ambiguous; write {size}iB for powers of 1024 or {size}B for powers of 1000"
            )));
        }
        _ => return Err(expected()),
    };
    let bytes = scale(number, base.pow(index)).and_then(|bytes| u64::try_from(bytes).ok());
    bytes.ok_or_else(too_large)
}

/// Parses a non-negative whole number such as `1000000`, `1_000_000`, `1,000,000`, `1e6` or `3.0` into an integer type.
///
/// # Errors
/// If the text is malformed, negative, fractional or too large for `T`, or ambiguous like `1.000`.
pub fn count<T: TryFrom<u64>>(text: &str) -> Result<T, Error> {
    let expected = || Error::invalid("expected a non-negative whole number without a unit");
    let groups: Vec<&str> = trim(text).split(['_', ',']).collect();
    let is_grouped = groups[1..].iter().all(|group| group.len() == 3);
    if !is_grouped || groups[0].is_empty() {
        return Err(expected());
    }
    let digits = groups.concat();
    let is_thousands = |(whole, rest): (&str, &str)| {
        matches!(whole.parse(), Ok(1..=999u16)) && rest.len() == 3 && rest.parse::<u16>().is_ok()
    };
    if digits.split_once('.').is_some_and(is_thousands) {
        return Err(Error::invalid(
            "the '.' is ambiguous; write a whole number without a thousands separator",
        ));
    }
    let number = match (digits.parse::<u64>(), digits.parse::<f64>()) {
        (Ok(number), _) => Some(number),
        (_, Ok(float)) if float >= 0.0 && float.fract() == 0.0 => {
            (float < MAX_EXACT_FLOAT).then_some(float as u64)
        }
        _ => return Err(expected()),
    };
    number
        .and_then(|number| T::try_from(number).ok())
        .ok_or_else(|| {
            let mut limits = [32, 48, 56].into_iter().map(|shift| u64::MAX >> shift);
            let is_narrow = T::try_from(1 << 32).is_err();
            match limits.find(|&limit| is_narrow && T::try_from(limit).is_ok()) {
                Some(max) => Error::invalid(format!("expected a whole number from 0 to {max}")),
                None => too_large(),
            }
        })
}

/// Parses a whole percentage from 0 to 100, with or without `%`.
///
/// # Errors
/// If the text is malformed or out of range, or ambiguous like `0.15`.
pub fn percent(text: &str) -> Result<u8, Error> {
    let text = trim(text);
    let is_fraction = |number: f64| number > 0.0 && number <= 1.0;
    if text.contains('.') && text.parse().is_ok_and(is_fraction) {
        return Err(Error::invalid(
            "a fraction is ambiguous here; write a percentage such as 15%",
        ));
    }
    count::<u8>(text.strip_suffix('%').unwrap_or(text))
        .ok()
        .filter(|&number| number <= 100)
        .ok_or_else(|| Error::invalid("expected a whole percentage from 0% to 100%, such as 15%"))
}

/// Parses a non-negative number, where `15%` is 0.15.
///
/// # Errors
/// If the text is malformed or negative.
pub fn fraction(text: &str) -> Result<f64, Error> {
    let text = normalize(text)?;
    let (number, divisor) = match text.strip_suffix('%') {
        Some(number) => (number.trim_end(), 100.0),
        None => (text.as_str(), 1.0),
    };
    let number = number
        .parse()
        .ok()
        .filter(|number: &f64| number.is_finite());
    number
        .map(|number| number / divisor)
        .ok_or_else(|| Error::invalid("expected a number such as 0.5, or a percentage such as 50%"))
}

/// Lower case, without a plus sign and digit separators.
fn normalize(text: &str) -> Result<String, Error> {
    let text = trim(text);
    if text.starts_with('-') && text.parse::<f64>() != Ok(0.0) {
        return Err(Error::invalid("the value must not be negative"));
    }
    if text.contains(',') {
        return Err(Error::invalid(
            "the ',' is ambiguous; write decimals with a '.', and no thousands separator",
        ));
    }
    let unsigned = text.strip_prefix('+').unwrap_or(text);
    if unsigned.starts_with(['+', '_']) || text.starts_with("+-") {
        return Err(Error::invalid("expected a number"));
    }
    Ok(unsigned.replace('_', "").to_lowercase())
}

/// Splits off a decimal number and the unit after it, which may be empty. Returns both and the remaining text.
fn term(text: &str) -> Option<(&str, &str, &str)> {
    let rest = text.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    let number = &text[..text.len() - rest.len()];
    number.parse::<f64>().ok()?;
    let rest = rest.trim_start();
    let after = rest.trim_start_matches(char::is_alphabetic);
    Some((
        number,
        &rest[..rest.len() - after.len()],
        after.trim_start(),
    ))
}

/// A number from [`term`] times `unit`, exactly and rounded down; `None` on overflow.
fn scale(number: &str, unit: u128) -> Option<u128> {
    let (whole, decimals) = number.split_once('.').unwrap_or((number, ""));
    // Further digits are less than a nanosecond or a byte in every unit.
    let decimals = &decimals[..decimals.len().min(18)];
    let mantissa: u128 = format!("0{whole}{decimals}").parse().ok()?;
    Some(mantissa.checked_mul(unit)? / 10u128.pow(decimals.len() as u32))
}

fn too_large() -> Error {
    Error::invalid("the value is too large")
}
