//! The grammar against examples, and against values that the tests compute and then spell in many ways.

use std::fmt::Debug;
use std::time::Duration;

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::*;
use crate::ErrorCode;

const SECONDS: Option<Duration> = Some(Duration::from_secs(1));

#[track_caller]
fn assert_causes<T: Debug>(parse: impl Fn(&str) -> Result<T, Error>, cases: &[(&str, &str)]) {
    for (text, cause) in cases {
        let error = parse(text).expect_err(text);
        assert_eq!(error.code(), ErrorCode::InvalidArgument);
        assert!(error.message().contains(cause), "{text:?}: {error}");
    }
}

#[test]
fn durations() {
    for (text, millis) in [
        ("0", 0),
        ("1m30s", 90_000),
        (".5s", 500),
        ("2 Hours 1 min", 7_260_000),
        ("PT1M0.25S", 60_250),
        ("1_500ms", 1_500),
        ("2000µs", 2),
    ] {
        let expected = Duration::from_millis(millis);
        assert_eq!(duration(text, None), Ok(expected), "{text}");
    }
    let hours = Some(Duration::from_secs(3600));
    assert_eq!(duration("1.5", hours), Ok(Duration::from_secs(5400)));
    assert_causes(
        |text| duration(text, None),
        &[
            ("15", "15s for seconds or 15ms"),
            ("1h30", "30, has no unit"),
            ("1,5s", "','"),
            ("-1s", "negative"),
            ("99999999999999999999s", "too large"),
            ("1y", "the units are"),
            ("1.2.3s", "expected"),
            ("1 000ms", "expected"),
            ("nan", "expected"),
            ("s", "expected"),
            ("pt", "expected"),
            ("", "expected"),
        ],
    );
}

#[test]
fn sizes() {
    for (text, bytes) in [
        ("4096", 4096),
        ("4,096", 4096),
        ("8e+09", 8_000_000_000),
        ("12 B", 12),
        ("1.5GiB", 3 << 29),
    ] {
        assert_eq!(size(text), Ok(bytes), "{text}");
    }
    assert_causes(
        size,
        &[
            ("8g", "8GiB for powers of 1024 or 8GB"),
            ("1,5GB", "','"),
            ("1.5", "whole number"),
            ("-1", "negative"),
            ("99999999999GiB", "too large"),
            ("1GiB1", "expected"),
            ("1gigs", "expected"),
            ("KiB", "expected"),
        ],
    );
}

#[test]
fn counts() {
    for text in ["1000000", "+1_000_000", "1,000,000", "1e+06", "1000000.0"] {
        assert_eq!(count(text), Ok(1_000_000u32), "{text}");
    }
    assert_causes(
        count::<u16>,
        &[
            ("1.000", "ambiguous"),
            ("65536", "0 to 65535"),
            ("1e30", "0 to 65535"),
            ("1,5", "whole"),
            (",100", "whole"),
            ("1.5", "whole"),
            ("-1", "non-negative"),
            ("1k", "unit"),
            ("inf", "whole"),
            ("", "whole"),
        ],
    );
    assert_causes(count::<u64>, &[("18446744073709551616", "too large")]);
}

#[test]
fn percentages() {
    for text in ["15", "15%", " 15 % ", "15.0"] {
        assert_eq!(percent(text), Ok(15), "{text}");
    }
    assert_eq!((percent("1"), percent("0")), (Ok(1), Ok(0)));
    assert_causes(
        percent,
        &[
            ("0.15", "ambiguous"),
            ("1.0", "ambiguous"),
            ("101%", "100%"),
            ("1.5%", "whole"),
        ],
    );
    assert_eq!((fraction("50 %"), fraction("0.5")), (Ok(0.5), Ok(0.5)));
    assert_causes(fraction, &[("0,5", "','"), ("inf", "expected")]);
}

#[test]
fn words_lists_and_addresses() {
    assert_eq!((boolean("True"), boolean("OFF\r")), (Ok(true), Ok(false)));
    assert_causes(boolean, &[("2", "true or false"), ("", "true or false")]);
    assert!(is_name(" ReadOnly_PROXY", "read-only-proxy"));
    assert!(!is_name("proxy", "read-only-proxy"));
    let items: Vec<_> = list("\u{feff}\"a:1\", b:2,\r\nc:3,").collect();
    assert_eq!(items, ["a:1", "b:2", "c:3"]);
    assert_eq!(address(" HTTP://Host:1/ "), "Host:1");
    assert_eq!(address("https://host:1"), "https://host:1");
    let error = named("ttl", "x\n", boolean).unwrap_err();
    assert_eq!(
        error.message(),
        "invalid ttl \"x\\n\": expected true or false"
    );
}

/// A number of thousandths, its decimal spelling, and a space or none before the unit.
fn decimal() -> impl Strategy<Value = (u64, String)> {
    (0..100_000u64, prop_oneof![Just(0), 0..1000u64], " ?").prop_map(|(whole, part, space)| {
        let text = match part {
            0 => format!("{whole}{space}"),
            _ => format!("{whole}.{part:03}{space}"),
        };
        (whole * 1000 + part, text)
    })
}

/// The text in mixed letter case, with padding.
fn disguise(text: &str, upper: u64, padding: &str) -> String {
    let letters = text.chars().enumerate().map(|(index, letter)| {
        if (upper >> (index % 64)) & 1 == 1 {
            letter.to_ascii_uppercase()
        } else {
            letter
        }
    });
    format!("{padding}{}{padding}", letters.collect::<String>())
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(15), ..ProptestConfig::default() })]

    #[test]
    fn a_duration_is_the_sum_of_its_terms(
        terms in proptest::collection::vec((decimal(), select(vec![
            ("ms", 1u64), ("s", 1000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000), ("w", 604_800_000),
        ])), 1..4),
        separator in " ?",
        upper in any::<u64>(),
        padding in "[ \t\r\n\u{feff}\"]{0,2}",
    ) {
        let micros = terms.iter().map(|((number, _), (_, millis))| number * millis).sum();
        let spelled: Vec<_> = terms.iter().map(|((_, number), (unit, _))| format!("{number}{unit}")).collect();
        let text = disguise(&spelled.join(&separator), upper, &padding);
        prop_assert_eq!(duration(&text, None), Ok(Duration::from_micros(micros)));
        prop_assert_eq!(duration(&text, SECONDS), Ok(Duration::from_micros(micros)));
    }

    #[test]
    fn a_size_is_its_number_times_its_unit(
        (thousandths, number) in decimal(),
        (unit, bytes) in select(vec![
            ("kb", 1000u128), ("mb", 1_000_000), ("gb", 1_000_000_000), ("tb", 1_000_000_000_000),
            ("ki", 1 << 10), ("kib", 1 << 10), ("mi", 1 << 20), ("gib", 1 << 30), ("tib", 1 << 40),
        ]),
        upper in any::<u64>(),
        padding in "[ \t\r\n\u{feff}\"]{0,2}",
    ) {
        let text = disguise(&format!("{number}{unit}"), upper, &padding);
        prop_assert_eq!(size(&text).map(u128::from), Ok(u128::from(thousandths) * bytes / 1000));
    }

    /// Flags that count in seconds have always taken whatever Rust parses as a float.
    #[test]
    fn a_plain_number_of_seconds_is_a_float(text in "[+-]?[0-9]{0,4}\\.?[0-9]{0,4}([eE]-?[0-9]{1,2})?") {
        let float = text.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        prop_assert_eq!(duration(&text, SECONDS).ok(), float);
    }

    #[test]
    fn every_integer_is_a_count_and_a_size(number in any::<u64>()) {
        prop_assert_eq!(count(&number.to_string()), Ok(number));
        prop_assert_eq!(size(&number.to_string()), Ok(number));
    }

    #[test]
    fn any_text_is_a_value_or_an_error_of_one_line(text in "([0-9]{1,45}|[.,_%+ \n-]|[smhkgibeµİ]|\\PC){0,6}") {
        let errors = [
            duration(&text, None).err(), duration(&text, SECONDS).err(), size(&text).err(),
            count::<u8>(&text).err(), percent(&text).err(), fraction(&text).err(),
        ];
        for error in errors.into_iter().flatten() {
            prop_assert!(!error.message().contains('\n'));
        }
    }
}
