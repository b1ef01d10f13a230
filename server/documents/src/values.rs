//! A tree as the keys and values that an SDK reads.

use std::collections::BTreeMap;

use quorate_proto::v1::{ConfigEntry, ConfigValues};

use crate::tree::{Kind, Node, Place, Problem, field};

const MAX_KEYS: usize = 10_000;
/// Of keys and values. A secret counts as little as its placeholder.
const MAX_BYTES: usize = 4 << 20;
/// The key of a text, and of a list at the top.
const CONTENT: &str = "content";

/// Keys are like `db.hosts[0]`. With `as_json`, each value is JSON, and a list is one value.
///
/// # Errors
/// There are too many, or one document has two fields with the same key.
pub fn values(tree: &Node, as_json: bool) -> Result<ConfigValues, Problem> {
    let mut flat = Flat {
        as_json,
        entries: BTreeMap::new(),
        bytes: 0,
    };
    match &tree.kind {
        Kind::Map(map) if map.is_empty() => {}
        Kind::Map(_) => flat.add(String::new(), tree)?,
        _ => flat.add(CONTENT.to_owned(), tree)?,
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
            _ if self.as_json => serde_json::to_string(node).unwrap_or_default(),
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
            let why = format!(
                "a document has at most {MAX_KEYS} values and {} MiB of them, with those that it inherits; split it",
                MAX_BYTES >> 20
            );
            return Err(place.problem("", why));
        }
        match self.entries.get(&key).map(|(other, ..)| *other) {
            Some(other) if other.layer == place.layer => Err(place.problem(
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
