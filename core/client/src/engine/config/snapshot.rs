//! The immutable values that a program reads.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

/// A JSON document without the mark that Windows tools put before it, and that many parsers reject.
#[must_use]
pub fn without_byte_order_mark(mut json: &[u8]) -> &[u8] {
    while let Some(rest) = json.strip_prefix("\u{feff}".as_bytes()) {
        json = rest;
    }
    json
}

/// One key of a configuration, with its value. Cheap to clone. `Debug` does not show the value.
#[derive(Clone)]
pub struct ConfigValue(Arc<Value>);

struct Value {
    key: Arc<str>,
    bytes: Box<[u8]>,
    mod_revision: i64,
    is_secret: bool,
    json: OnceLock<serde_json::Result<serde_json::Value>>,
}

impl ConfigValue {
    /// Copies `bytes`, which may be a slice of a much larger response.
    pub(crate) fn new(key: &str, bytes: &[u8], mod_revision: i64) -> Self {
        Self::of_document(key, bytes, mod_revision, false)
    }

    /// A document's value. A secret one keeps the document out of the disk cache.
    pub(crate) fn of_document(key: &str, bytes: &[u8], mod_revision: i64, is_secret: bool) -> Self {
        Self(Arc::new(Value {
            key: key.into(),
            bytes: bytes.into(),
            mod_revision,
            is_secret,
            json: OnceLock::new(),
        }))
    }

    /// The key, without the prefix.
    #[must_use]
    pub fn key(&self) -> &str {
        &self.0.key
    }

    /// The value as it is stored. The `json` option removes a byte order mark.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        &self.0.bytes
    }

    /// The value, if it is UTF-8.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        str::from_utf8(self.bytes()).ok()
    }

    /// The value, if it is JSON. It is decoded only once.
    #[must_use]
    pub fn json(&self) -> Option<&serde_json::Value> {
        self.decoded().as_ref().ok()
    }

    /// The revision of the key's last change; in a document, its version.
    #[must_use]
    pub fn mod_revision(&self) -> i64 {
        self.0.mod_revision
    }

    pub(crate) fn is_secret(&self) -> bool {
        self.0.is_secret
    }

    pub(super) fn decoded(&self) -> &serde_json::Result<serde_json::Value> {
        (self.0.json).get_or_init(|| serde_json::from_slice(without_byte_order_mark(self.bytes())))
    }

    pub(super) fn has_bytes_of(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.bytes() == other.bytes()
    }
}

impl fmt::Debug for ConfigValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConfigValue")
            .field("key", &self.key())
            .field("mod_revision", &self.mod_revision())
            .finish_non_exhaustive()
    }
}

/// All values of a configuration at one revision. Cheap to clone; never changes.
#[derive(Clone, Default)]
pub struct ConfigSnapshot(pub(crate) Arc<Values>);

#[derive(Default)]
pub(crate) struct Values {
    revision: i64,
    sorted: Vec<ConfigValue>,
    by_key: HashMap<Arc<str>, ConfigValue>,
}

impl Values {
    /// Whether these stand in for the first accepted values. No store has revision 0.
    pub(crate) fn is_unset(&self) -> bool {
        self.revision == 0
    }

    pub(crate) fn get(&self, key: &str) -> Option<&ConfigValue> {
        self.by_key.get(key)
    }
}

impl ConfigSnapshot {
    /// `sorted` is in the order of its keys.
    pub(crate) fn new(revision: i64, sorted: Vec<ConfigValue>) -> Self {
        let by_key = sorted
            .iter()
            .map(|value| (Arc::clone(&value.0.key), value.clone()))
            .collect();
        Self(Arc::new(Values {
            revision,
            sorted,
            by_key,
        }))
    }

    /// The store's revision at which the prefix had exactly these values. It can decrease when the cluster is restored.
    /// For a document it is the version, which also decreases when a release is rolled back.
    #[must_use]
    pub fn revision(&self) -> i64 {
        self.0.revision
    }

    /// The value of a key, which is given without the prefix.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&ConfigValue> {
        self.0.get(key)
    }

    /// The values, in the order of their keys.
    #[must_use]
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &ConfigValue> {
        self.0.sorted.iter()
    }

    /// The number of keys.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.sorted.len()
    }

    /// Whether there is no key.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.sorted.is_empty()
    }

    /// The keys that were added, removed or given another value since `older`, sorted.
    #[must_use]
    pub fn changed_keys<'a>(&'a self, older: &'a Self) -> Vec<&'a str> {
        let is_unchanged = |new: &ConfigValue| {
            older
                .get(new.key())
                .is_some_and(|old| old.has_bytes_of(new))
        };
        let written = self.iter().filter(|new| !is_unchanged(new));
        let removed = older.iter().filter(|old| self.get(old.key()).is_none());
        let mut keys: Vec<_> = written.chain(removed).map(ConfigValue::key).collect();
        keys.sort_unstable();
        keys
    }
}

impl fmt::Debug for ConfigSnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConfigSnapshot")
            .field("revision", &self.revision())
            .field("keys", &self.len())
            .finish()
    }
}
