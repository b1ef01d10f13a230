//! Selects a release's listeners by its target and by the *bucket*, which orders listeners by a hash of their host.

use std::collections::BTreeMap;
use std::net::IpAddr;

use quorate_proto::v1::{ConfigGray, ConfigListener, ConfigTarget};
use quorate_rollout::releases::{WITHIN_ADDRESS, WITHIN_HOST};
use quorate_types::{Error, ErrorCode, Selector, ServiceKey, input, worker};
use xxhash_rust::xxh3::xxh3_64_with_seed;

const MAX_ADDRESSES: usize = 64;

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
        let Some(target) = target else {
            return Ok(Self::default());
        };
        let (selector, addresses) = (target.selector.parse::<Selector>()?, &target.addresses);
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

/// The listeners that get a gray version.
#[derive(Debug, PartialEq, Eq)]
pub enum GrayRule {
    Beta(Target),
    Tag(String),
}

impl GrayRule {
    pub fn of(gray: &ConfigGray) -> Self {
        match &*gray.tag {
            "" => Self::Beta(Target {
                selector: Selector::default(),
                addresses: gray.addresses.clone(),
            }),
            tag => Self::Tag(tag.to_owned()),
        }
    }

    pub fn includes(&self, listener: &ConfigListener, source: Option<IpAddr>) -> bool {
        match self {
            Self::Beta(target) => target.includes(listener, source),
            Self::Tag(tag) => listener.labels.get("tag") == Some(tag),
        }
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
    let address = worker::endpoint_id(process);
    let bucket = (hash(&listener.host) & !WITHIN_HOST) | (hash(&address) % WITHIN_HOST);
    match address == **process {
        true => bucket,
        false => (bucket & !WITHIN_ADDRESS) | (hash(process) % WITHIN_ADDRESS),
    }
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
