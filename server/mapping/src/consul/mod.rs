//! How Consul's services correspond to instances: their tags, metadata, weights and health. Names follow [`crate::name`].

pub mod hash;
pub mod packed_tags;
#[cfg(test)]
mod tests;

use quorate_types::instance::DEFAULT_WEIGHT;
use quorate_types::{Error, Instance, InstanceStatus, input};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::instance::{Metadata, address, label};
use crate::{invalid, name};

/// The start of the metadata keys that are not part of `Meta`.
pub const PREFIX: &str = "consul.";
/// A JSON array, or comma-separated text. Any provider may set it.
pub const TAGS: &str = "consul.tags";
/// The service of the servers themselves.
pub const SERVERS: &str = "consul";
/// The service whose persistent instances store nodes. They take no calls.
pub const NODES: &str = "_consul-node";
/// The ID of the check that stands for a node's maintenance mode, and the start of that for an instance's.
pub const NODE_MAINTENANCE: &str = "_node_maintenance";
pub const SERVICE_MAINTENANCE: &str = "_service_maintenance:";
/// The largest of Consul's weights that an instance's weight can express.
pub const MAX_EXACT_WEIGHT: u16 = u16::MAX / DEFAULT_WEIGHT;

const MAX_META_ENTRIES: usize = 64;
const MAX_META_KEY: usize = 128;
const MAX_META_VALUE: usize = 512;

/// The status of a check, ordered from best to worst. It is stored on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CheckStatus {
    Passing,
    Warning,
    #[default]
    Critical,
}

impl CheckStatus {
    pub fn name(self) -> &'static str {
        match self {
            Self::Passing => "passing",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }

    pub fn from_name(name: &str) -> Option<Self> {
        let all = [Self::Passing, Self::Warning, Self::Critical];
        all.into_iter().find(|status| status.name() == name)
    }

    /// The status of an instance without checks. Consul has no passing weight of 0, and most of its clients ignore
    /// weights.
    pub fn of(is_up: bool, weight: u32) -> Self {
        if is_up && weight > 0 {
            Self::Passing
        } else {
            Self::Critical
        }
    }
}

/// An instance whose ID is its address, before [`set_health`].
pub fn instance(host: &str, port: u16, tags: Vec<String>, mut meta: Metadata) -> Instance {
    if !tags.is_empty() {
        meta.insert(TAGS.to_owned(), Value::from(tags).to_string());
    }
    Instance {
        zone: label(&meta, "zone"),
        version: label(&meta, "version"),
        metadata: meta,
        ..Instance::new(address(host, port))
    }
}

/// Sets the status and the weight. `weights` are the [`weight`]s while passing and while warning.
pub fn set_health(
    instance: &mut Instance,
    worst: CheckStatus,
    is_in_maintenance: bool,
    weights: [u16; 2],
) {
    instance.weight = weights[usize::from(worst == CheckStatus::Warning)];
    instance.status = match worst {
        _ if is_in_maintenance => InstanceStatus::Draining,
        CheckStatus::Critical => InstanceStatus::Down,
        CheckStatus::Passing | CheckStatus::Warning => InstanceStatus::Up,
    };
}

pub fn is_maintenance(check_id: &str) -> bool {
    check_id == NODE_MAINTENANCE || check_id.starts_with(SERVICE_MAINTENANCE)
}

/// An instance's weight for one of Consul's, whose default is 1.
pub fn weight(theirs: u16) -> u16 {
    theirs.min(MAX_EXACT_WEIGHT) * DEFAULT_WEIGHT
}

/// The divisor that gives Consul's weights for those of a service's instances, and keeps their ratios exact.
pub fn weight_unit(mut weights: impl Iterator<Item = u32>) -> u32 {
    let unit = u32::from(DEFAULT_WEIGHT);
    if weights.all(|weight| weight.is_multiple_of(unit)) {
        unit
    } else {
        1
    }
}

/// An instance's tags, in their order.
pub fn tags(metadata: &Metadata) -> Vec<String> {
    let Some(text) = metadata.get(TAGS) else {
        return packed_tags::unpack(metadata).unwrap_or_default();
    };
    serde_json::from_str(text).unwrap_or_else(|_| input::list(text).map(str::to_owned).collect())
}

/// An instance's `Meta`.
pub fn meta<'a>(
    metadata: &'a Metadata,
    zone: &'a str,
    version: &'a str,
) -> impl Iterator<Item = (&'a str, &'a str)> {
    let own = metadata
        .iter()
        .map(|(key, value)| (key.as_str(), value.as_str()));
    let labels = [("version", version), ("zone", zone)].into_iter();
    own.filter(|(key, _)| !key.starts_with(PREFIX))
        .chain(labels.filter(|(key, value)| !value.is_empty() && !metadata.contains_key(*key)))
}

/// The key under which Consul itself can store an entry of `Meta`. `None` if it is reserved or too long.
pub fn storable_key(key: &str, value: &str) -> Option<String> {
    (fits(key, value) && !key.starts_with("consul-"))
        .then(|| key.replace(|one: char| !one.is_ascii_alphanumeric() && one != '-', "_"))
}

fn fits(key: &str, value: &str) -> bool {
    (1..=MAX_META_KEY).contains(&key.len()) && value.len() <= MAX_META_VALUE
}

/// # Errors
/// A node's metadata exceeds Consul's limits.
pub fn check_node_meta(meta: &Metadata) -> Result<(), Error> {
    if meta.len() <= MAX_META_ENTRIES && meta.iter().all(|(key, value)| fits(key, value)) {
        return Ok(());
    }
    Err(invalid(format!(
        "a node's metadata may have {MAX_META_ENTRIES} entries, with keys of 1 to {MAX_META_KEY} bytes and values of up to {MAX_META_VALUE}"
    )))
}

/// A node's ID in lower case.
///
/// # Errors
/// The text is neither empty nor a UUID.
pub fn node_id(text: &str) -> Result<String, Error> {
    let is_uuid = text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && text
            .chars()
            .all(|one| one == '-' || one.is_ascii_hexdigit());
    (is_uuid || text.is_empty())
        .then(|| text.to_ascii_lowercase())
        .ok_or_else(|| invalid("a node's ID must be a UUID"))
}

/// The same text for all stored service names that Consul takes for one.
pub fn folded(service: &str) -> String {
    name::unescape(service).to_lowercase()
}
