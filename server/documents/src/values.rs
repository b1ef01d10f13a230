//! A tree as the keys and values that an SDK reads.

use std::collections::BTreeMap;

use quorate_proto::v1::{ConfigEntry, ConfigValues};

use crate::merge::Merged;
use crate::tree::{Kind, Node, Place, Problem, field};

const MAX_KEYS: usize = 10_000;
/// Maximum total size of the keys and values. A secret counts with the size of its placeholder.
const MAX_BYTES: usize = 4 << 20;
/// The key of a text, and of a list at the top.
const CONTENT: &str = "content";

/// Checks the limits without building any key, and so before any work that does.
pub(crate) fn check_size(tree: &Node) -> Result<(), Problem> {
    fn add(node: &Node, key_bytes: usize, sum: &mut (usize, usize)) -> Result<(), Problem> {
        let dot = usize::from(key_bytes > 0);
        let value_bytes = match &node.kind {
            Kind::Map(map) if !map.is_empty() => {
                let mut entries = map.iter();
                return entries
                    .try_for_each(|(name, one)| add(one, key_bytes + dot + name.len(), sum));
            }
            Kind::List(items) if !items.is_empty() => {
                return items.iter().try_for_each(|one| add(one, key_bytes, sum));
            }
            Kind::Scalar(scalar) if !node.is_blank() && !scalar.is_secret => scalar.text.len(),
            _ => 0,
        };
        *sum = (sum.0 + 1, sum.1 + key_bytes + value_bytes);
        match sum.0 > MAX_KEYS || sum.1 > MAX_BYTES {
            true => Err(too_large(node.place)),
            false => Ok(()),
        }
    }
    add(tree, 0, &mut (0, 0))
}

fn too_large(place: Place) -> Problem {
    let why = format!(
        "a document has at most {MAX_KEYS} values and {} MiB of them, with those that it inherits; split it",
        MAX_BYTES >> 20
    );
    place.problem("", why)
}

/// Keys are like `db.hosts[0]`. With `as_json`, each value is JSON, and a list is one value.
///
/// # Errors
/// There are too many, or one document has two fields with the same key.
pub(crate) fn values(merged: &Merged, as_json: bool) -> Result<ConfigValues, Problem> {
    let mut flat = Flat {
        as_json,
        entries: BTreeMap::new(),
        bytes: 0,
    };
    let tree = &merged.tree;
    match &tree.kind {
        Kind::Map(map) if map.is_empty() => {}
        Kind::Map(_) => flat.add(String::new(), tree)?,
        _ => flat.add(CONTENT.to_owned(), tree)?,
    }
    for (key, value) in &merged.covered {
        flat.add(key.clone(), value)?;
    }
    let entries = flat.entries.into_iter();
    let entries = entries.map(|(key, (_, value, is_secret))| ConfigEntry {
        key,
        value,
        is_secret,
    });
    Ok(ConfigValues {
        entries: entries.collect(),
    })
}

struct Flat {
    as_json: bool,
    /// With each value, whether it has a secret.
    entries: BTreeMap<String, (Place, String, bool)>,
    bytes: usize,
}

impl Flat {
    fn add(&mut self, key: String, node: &Node) -> Result<(), Problem> {
        let value = match &node.kind {
            Kind::Map(map) if !map.is_empty() => {
                return map
                    .iter()
                    .try_for_each(|(name, value)| self.add(field(&key, name), value));
            }
            _ if self.as_json => {
                let mut sorted = node.clone();
                sorted.normalize();
                serde_json::to_string(&sorted).unwrap_or_default()
            }
            Kind::List(items) if !items.is_empty() => {
                let mut items = items.iter().enumerate();
                return items
                    .try_for_each(|(index, item)| self.add(format!("{key}[{index}]"), item));
            }
            Kind::Scalar(scalar) if scalar.literal.as_deref() != Some("null") => {
                scalar.text.clone()
            }
            _ => String::new(),
        };
        let (place, is_secret) = (node.place, node.has_secret());
        self.bytes += key.len() + if is_secret { 0 } else { value.len() };
        if self.entries.len() >= MAX_KEYS || self.bytes > MAX_BYTES {
            return Err(too_large(place));
        }
        let earlier = self.entries.get(&key);
        let differs = earlier
            .is_some_and(|(_, other, was_secret)| is_secret || *was_secret || *other != value);
        match earlier.map(|(other, ..)| *other) {
            Some(other) if other.layer == place.layer && differs => Err(place.problem(
                &key,
                format!("line {} has the same key in another spelling", other.line),
            )),
            Some(other) if other.layer > place.layer => Ok(()),
            _ => {
                self.entries.insert(key, (place, value, is_secret));
                Ok(())
            }
        }
    }
}
