//! Go's grammar for the values of flags.

/// `strconv.ParseBool`.
pub(super) fn boolean(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

/// `strconv.ParseUint` with base 0: the prefixes `0x`, `0o`, `0b` and `0`, and underscores between digits.
pub(super) fn unsigned(text: &str) -> Option<u64> {
    let (radix, digits) = match text.as_bytes() {
        [b'0', b'x' | b'X', ..] => (16, &text[2..]),
        [b'0', b'o' | b'O', ..] => (8, &text[2..]),
        [b'0', b'b' | b'B', ..] => (2, &text[2..]),
        [b'0', ..] => (8, text),
        _ => (10, text),
    };
    let is_misplaced = text.starts_with('_') || text.ends_with('_') || text.contains("__");
    if is_misplaced || digits.contains('+') {
        return None;
    }
    u64::from_str_radix(&digits.replace('_', ""), radix).ok()
}

/// `strconv.ParseInt` with base 0.
pub(super) fn integer(text: &str) -> Option<i64> {
    let (sign, digits) = sign(text);
    i64::try_from(sign * i128::from(unsigned(digits)?)).ok()
}

/// `time.ParseDuration`, in nanoseconds.
pub(super) fn duration(text: &str) -> Option<i64> {
    let (sign, mut rest) = sign(text);
    if rest == "0" {
        return Some(0);
    }
    let is_numeric = |letter: char| letter.is_ascii_digit() || letter == '.';
    let mut nanos = 0i128;
    loop {
        let (number, after) = rest.split_at(rest.find(|letter| !is_numeric(letter))?);
        let (unit, after) = after.split_at(after.find(is_numeric).unwrap_or(after.len()));
        let unit: i64 = match unit {
            "ns" => 1,
            "us" | "µs" | "μs" => 1_000,
            "ms" => 1_000_000,
            "s" => 1_000_000_000,
            "m" => 60_000_000_000,
            "h" => 3_600_000_000_000,
            _ => return None,
        };
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        if whole.is_empty() && fraction.is_empty() {
            return None;
        }
        let whole: i64 = format!("0{whole}").parse().ok()?;
        let fraction: f64 = format!("0.{fraction}0").parse().ok()?;
        let part = i128::from(whole) * i128::from(unit) + (fraction * unit as f64).round() as i128;
        (nanos, rest) = (nanos.checked_add(part)?, after);
        if rest.is_empty() {
            return i64::try_from(sign * nanos).ok();
        }
    }
}

fn sign(text: &str) -> (i128, &str) {
    match text.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_have_gos_prefixes() {
        for text in [
            "1000",
            "+1000",
            "1_000",
            "0x3e8",
            "0X_3E8",
            "01750",
            "0o1750",
            "0b1111101000",
        ] {
            assert_eq!(integer(text), Some(1000), "{text}");
        }
        assert_eq!(integer("-9223372036854775808"), Some(i64::MIN));
        for bad in [
            "",
            "08",
            "0x",
            "_1",
            "1_",
            "1__0",
            "++1",
            "0x+1",
            " 1",
            "1e3",
            "9223372036854775808",
        ] {
            assert_eq!(integer(bad), None, "{bad}");
        }
        assert_eq!(unsigned("+1"), None);
    }

    #[test]
    fn durations_are_gos() {
        for text in ["1.5h", "+90m", "1h30m", ".5h1.h", "5400000000µs", "30m1h"] {
            assert_eq!(duration(text), Some(5_400_000_000_000), "{text}");
        }
        assert_eq!((duration("-0"), duration("-1ns")), (Some(0), Some(-1)));
        for bad in [
            "", "1", "00", "s", ".s", "1d", "1H", "1h 30m", "1h30", "1.2.3s", "2562048h",
        ] {
            assert_eq!(duration(bad), None, "{bad}");
        }
    }
}
