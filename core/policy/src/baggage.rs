//! The lane in a W3C `baggage` header: `key=value;properties` members, separated by commas.
//!
//! Join several headers with commas first. Headers that this module writes leave out malformed members, and those
//! beyond the standard's 64 members and 8,192 bytes. The lane goes first, so it is never the one left out.

use std::borrow::Cow;

use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};

/// The header's name.
pub const HEADER: &str = "baggage";

const LANE: &str = "lane";
const MAX_MEMBERS: usize = 64;
const MAX_BYTES: usize = 8192;
/// The bytes that a value cannot contain, and `+`, which some readers take for a space.
const ESCAPED: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b',')
    .add(b';')
    .add(b'\\')
    .add(b'%')
    .add(b'+');

/// The value of the first `lane` member, unless it is empty. Allocates only if that value is percent-encoded.
#[must_use]
pub fn lane(baggage: &str) -> Option<Cow<'_, str>> {
    let rest = baggage.split(',').find_map(|member| {
        let rest = member.trim_ascii_start().strip_prefix(LANE)?;
        rest.trim_ascii_start().strip_prefix('=')
    })?;
    let value = rest.split(';').next()?.trim_ascii();
    (!value.is_empty()).then(|| percent_decode_str(value).decode_utf8_lossy())
}

/// The baggage with this lane in place of its own, or with none. Send no header if the result is empty.
#[must_use]
pub fn with_lane(baggage: &str, lane: Option<&str>) -> String {
    let lane = lane.filter(|lane| !lane.is_empty());
    let lane = lane.map(|lane| format!("{LANE}={}", utf8_percent_encode(lane, ESCAPED)));
    let others = members(baggage).filter(|(key, _)| *key != LANE);
    join(lane.as_deref(), others)
}

/// The members of an outgoing request's `own` baggage, and those of the `incoming` request's that have other keys.
#[must_use]
pub fn merge(own: &str, incoming: &str) -> String {
    let own_keys: Vec<&str> = members(own).take(MAX_MEMBERS).map(|(key, _)| key).collect();
    let inherited = members(incoming).filter(|(key, _)| !own_keys.contains(key));
    let all = members(own).chain(inherited);
    let lane = all.clone().find(|(key, _)| *key == LANE);
    let others = all.filter(|(key, _)| *key != LANE);
    join(lane.map(|(_, member)| member), others)
}

/// The key and the whole text of each member that is fit for a header.
fn members(baggage: &str) -> impl Iterator<Item = (&str, &str)> + Clone {
    baggage.split(',').filter_map(|member| {
        let member = member.trim_ascii();
        let key = member.split_once('=')?.0.trim_ascii_end();
        let is_printable = member.bytes().all(|b| matches!(b, b'\t' | b' '..=b'~'));
        (is_printable && !key.is_empty()).then_some((key, member))
    })
}

fn join<'a>(lane: Option<&'a str>, others: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let mut header = String::new();
    let mut count = 0;
    for member in lane.into_iter().chain(others.map(|(_, member)| member)) {
        let separator = if count == 0 { "" } else { "," };
        if count < MAX_MEMBERS && header.len() + separator.len() + member.len() <= MAX_BYTES {
            header.extend([separator, member]);
            count += 1;
        }
    }
    header
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn reads_the_lane_in_every_spelling() {
        for (baggage, expected) in [
            ("lane=blue", Some("blue")),
            ("a=1 ,\tlane = blue ;ttl=3, b=2", Some("blue")),
            ("lane=bl%75e%20sky,lane=red", Some("blue sky")),
            ("lanes=red,plane=red,a=lane=red,b=1;lane=red", None),
            ("Lane=red", None),
            ("lane=", None),
            ("lane", None),
        ] {
            assert_eq!(lane(baggage).as_deref(), expected, "{baggage}");
        }
    }

    #[test]
    fn other_members_travel_on_unchanged() {
        let baggage = "a=%20;p, lane=red,junk,b=\r\n2,lane =green,c=3";
        assert_eq!(with_lane(baggage, None), "a=%20;p,c=3");
        assert_eq!(with_lane(baggage, Some("a,b")), "lane=a%2Cb,a=%20;p,c=3");
        assert_eq!(merge("c=4", baggage), "lane=red,c=4,a=%20;p");
        assert_eq!(merge("lane=blue", "lane=red"), "lane=blue");
    }

    #[test]
    fn the_lane_survives_the_bounds() {
        for width in [1, 1000] {
            let member = |index| format!("k{index}={},", "v".repeat(width));
            let baggage = (0..100).map(member).collect::<String>() + "lane=red";
            for header in [merge("", &baggage), with_lane(&baggage, Some("red"))] {
                assert_eq!(lane(&header).as_deref(), Some("red"));
                assert!(header.len() <= MAX_BYTES);
                assert_eq!(header.split(',').count(), if width == 1 { 64 } else { 9 });
            }
        }
    }

    proptest! {
        #![proptest_config(crate::seeded())]

        #[test]
        fn a_lane_reads_back_and_a_stripped_one_is_gone(
            baggage in "(lane|[=,; \t\n%aé]){0,20}",
            name in ".{1,20}",
        ) {
            let header = with_lane(&baggage, Some(&name));
            prop_assert_eq!(lane(&header), Some(name.into()));
            prop_assert!(header.is_ascii() && !header.contains('\n'));
            let stripped = with_lane(&baggage, None);
            prop_assert_eq!(lane(&stripped), None);
        }
    }
}
