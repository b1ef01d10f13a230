//! Nacos's default limits on an instance, and how a copy meets them.

use std::time::Duration;

use quorate_mapping::instance::Metadata;
use quorate_mapping::nacos::host::{BEAT_INTERVAL, BEAT_TIMEOUT, DEFAULT_BEAT_INTERVAL_MS};

/// Nacos drops an address without beats after this time, whatever its instances' timeouts are.
pub(in crate::bridge) const CLIENT_EXPIRY: Duration = Duration::from_secs(180);
/// The metadata with the times in ms after which an instance without beats is unhealthy, and is removed.
const TIMEOUTS: [&str; 2] = [BEAT_TIMEOUT, "preserved.ip.delete.timeout"];
const MAX_CLUSTER: usize = 64;
/// Maximum total length of the metadata's keys and values, in UTF-16 units.
const MAX_METADATA: usize = 1_024;

/// A zone with only the characters of a cluster's name.
pub(super) fn respelled(zone: &str) -> String {
    let legal = |one: char| {
        if one.is_ascii_alphanumeric() {
            one
        } else {
            '-'
        }
    };
    zone.chars().take(MAX_CLUSTER).map(legal).collect()
}

pub(super) fn is_timing(key: &str) -> bool {
    TIMEOUTS.contains(&key) || key == BEAT_INTERVAL
}

/// Lets a copy last for `keep` without beats.
pub(super) fn set_timeouts(metadata: &mut Metadata, keep: Duration) {
    metadata.remove(BEAT_INTERVAL);
    // The timeouts must not be below the interval.
    let is_short = keep < Duration::from_millis(DEFAULT_BEAT_INTERVAL_MS.into());
    let keys = TIMEOUTS
        .into_iter()
        .chain(is_short.then_some(BEAT_INTERVAL));
    metadata.extend(keys.map(|key| (key.to_owned(), keep.as_millis().to_string())));
}

/// The metadata without the timeouts, if it fits only so. A copy that needs a running bridge is better than none.
pub(super) fn shortened(mut metadata: Metadata) -> Option<Metadata> {
    let fits = |metadata: &Metadata| {
        let texts = metadata.keys().chain(metadata.values());
        texts.flat_map(|text| text.encode_utf16()).count() <= MAX_METADATA
    };
    let was_too_long = !fits(&metadata);
    metadata.retain(|key, _| !is_timing(key));
    (was_too_long && fits(&metadata)).then_some(metadata)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_zone_becomes_a_cluster_name() {
        assert_eq!(
            ["", "eu-1", "dc_1", "eu.1", "zü"].map(respelled),
            ["", "eu-1", "dc-1", "eu-1", "z-"]
        );
        assert_eq!(respelled(&"a".repeat(65)).len(), 64);
    }

    #[test]
    fn no_timeout_is_below_the_interval() {
        for (keep, interval) in [(3, Some("3000")), (5, None)] {
            let mut metadata = Metadata::from([(BEAT_INTERVAL.into(), "60000".into())]);
            set_timeouts(&mut metadata, Duration::from_secs(keep));
            assert_eq!(metadata.get(BEAT_INTERVAL).map(String::as_str), interval);
        }
    }

    #[test]
    fn the_timeouts_go_only_if_that_helps() {
        for (size, helps) in [(957, false), (958, true), (1_024, true), (1_025, false)] {
            let own = Metadata::from([("k".into(), "é".repeat(size - 1))]);
            let mut metadata = own.clone();
            set_timeouts(&mut metadata, CLIENT_EXPIRY);
            assert_eq!(shortened(metadata), helps.then_some(own));
        }
    }
}
