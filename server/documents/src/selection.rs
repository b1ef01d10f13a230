//! Which listeners get a version in release.
//!
//! Each listener has a *bucket*, which orders it by a hash of its host. A step stores a *cut* in that order, so every
//! member chooses the same listeners, a restarted program stays on its side, and a later step only adds some.

use std::collections::BTreeMap;
use std::net::IpAddr;

use quorate_proto::v1::{ConfigListener, ConfigListenerState, ConfigRelease, ConfigTarget};
use quorate_types::{Error, ErrorCode, Selector, ServiceKey, input};
use xxhash_rust::xxh3::xxh3_64_with_seed;

const MAX_ADDRESSES: usize = 64;
/// The bits of a bucket that order the listeners of one host.
const WITHIN_HOST: u64 = u32::MAX as u64;

/// A [`ConfigTarget`] that has been read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Target {
    selector: Selector,
    addresses: Vec<String>,
}

impl Target {
    /// # Errors
    /// `InvalidArgument`.
    pub fn new(target: Option<&ConfigTarget>) -> Result<Self, Error> {
        let Some(ConfigTarget {
            selector,
            addresses,
        }) = target
        else {
            return Ok(Self::default());
        };
        let selector: Selector = selector.parse()?;
        let why = if selector.subset.is_some() || selector.consumer.is_some() {
            "a release selects by zone=, version= and metadata.KEY=; for a share of the listeners, give steps".to_owned()
        } else if addresses.len() > MAX_ADDRESSES || addresses.iter().any(|one| one.len() > 300) {
            format!(
                "a release has at most {MAX_ADDRESSES} addresses, of up to 300 bytes; select by a label instead"
            )
        } else {
            let addresses = addresses.iter().map(|one| input::address(one).to_owned());
            return Ok(Self {
                selector,
                addresses: addresses.collect(),
            });
        };
        Err(Error::new(ErrorCode::InvalidArgument, why))
    }

    pub fn is_given(&self) -> bool {
        *self != Self::default()
    }

    /// `source` is the address that the listener connects from.
    pub fn includes(&self, listener: &ConfigListener, source: Option<IpAddr>) -> bool {
        let instances = || {
            listener
                .instances
                .iter()
                .filter_map(|one| one.instance.as_ref())
        };
        let admits = |zone: &str, version: &str, labels: &BTreeMap<String, String>| {
            let has_label =
                |key: &str, value: &str| labels.get(key).is_some_and(|own| own == value);
            self.selector
                .admits(zone.as_bytes(), version.as_bytes(), has_label)
        };
        let is_at = |address: &String| {
            let is = |host: &str| {
                host.trim_matches(['[', ']'])
                    .eq_ignore_ascii_case(address.trim_matches(['[', ']']))
            };
            is(&listener.host)
                || source.is_some_and(|source| address.parse() == Ok(source.to_canonical()))
                || instances().any(|one| {
                    is(&one.address)
                        || one
                            .address
                            .rsplit_once(':')
                            .is_some_and(|(host, _)| is(host))
                })
        };
        self.is_given()
            && (admits(&listener.zone, "", &listener.labels)
                || instances().any(|one| admits(&one.zone, &one.version, &one.metadata)))
            && (self.addresses.is_empty() || self.addresses.iter().any(is_at))
    }
}

/// Below `u64::MAX`, so that a cut can include every bucket.
pub fn bucket(document: &ServiceKey, listener: &ConfigListener) -> u64 {
    let hash = |text: &str| xxh3_64_with_seed(text.as_bytes(), document.stable_hash());
    let instance = listener
        .instances
        .first()
        .and_then(|one| one.instance.as_ref());
    let process = instance.map_or(&listener.id, |instance| &instance.id);
    (hash(&listener.host) & !WITHIN_HOST) | (hash(process) % WITHIN_HOST)
}

pub fn is_chosen(release: &ConfigRelease, listener: &ConfigListenerState) -> bool {
    listener.is_targeted || listener.bucket < release.cut
}

/// Chooses `percent` of the listeners: at least one, and all only if there is no other. `None` adds none to the target's.
pub fn choose(
    release: &mut ConfigRelease,
    percent: Option<u32>,
    listeners: &[ConfigListenerState],
) {
    let present = Vec::from_iter(listeners.iter().filter(|one| !one.is_gone));
    let others = present.iter().filter(|one| !one.is_targeted);
    let mut buckets = Vec::from_iter(others.map(|one| one.bucket));
    buckets.sort_unstable();
    if let Some(percent) = percent {
        let all = present.len();
        let wanted = ((all * percent as usize + 50) / 100)
            .min(all.saturating_sub(1))
            .max(1);
        let more = wanted.saturating_sub(all - buckets.len());
        if let Some(&last) = more.checked_sub(1).and_then(|index| buckets.get(index)) {
            // A whole host is chosen also for the programs that start there later.
            let splits_host = buckets
                .get(more)
                .is_some_and(|next| next ^ last <= WITHIN_HOST);
            release.cut = release.cut.max(if splits_host {
                last + 1
            } else {
                last | WITHIN_HOST
            });
        }
    }
    let chosen = present.iter().filter(|one| is_chosen(release, one)).count();
    (release.expected_canary, release.expected_stable) =
        (chosen as u32, (present.len() - chosen) as u32);
}

/// Reads a listener's labels, such as `tier=gold,rack=7`.
///
/// # Errors
/// A message for the user.
pub fn labels(text: &str) -> Result<BTreeMap<String, String>, String> {
    let label = |item: &str| {
        let (key, value) = item
            .split_once('=')
            .ok_or_else(|| format!("the label {item:?} is not KEY=VALUE"))?;
        Ok((key.trim().to_owned(), value.trim().to_owned()))
    };
    input::list(text).map(label).collect()
}
