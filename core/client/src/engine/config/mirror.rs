//! A copy of the keys under a prefix, which moves by whole revisions and can undo the latest ones.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use quorate_types::{Error, ErrorCode};

use super::snapshot::{ConfigSnapshot, ConfigValue, without_byte_order_mark};
use crate::kv::KeyValue;
use crate::watch::{EventKind, KeyEvent};

/// The maximum number of keys in a configuration.
pub const MAX_KEYS: usize = 10_000;
/// The maximum size of a configuration's keys and values, in bytes.
pub const MAX_BYTES: usize = 16 << 20;
/// How many revisions can be undone. Their old values take at most [`MAX_BYTES`].
const MAX_UNDO: usize = 256;

/// Fails if a configuration is more than `factor` times as large as the maximum.
pub(crate) fn check_size(keys: usize, bytes: usize, factor: usize) -> Result<(), Error> {
    let (max_keys, max_bytes) = (MAX_KEYS * factor, MAX_BYTES * factor);
    let excess = if keys > max_keys {
        format!("{max_keys} keys")
    } else if bytes > max_bytes {
        format!("{} MiB", max_bytes >> 20)
    } else {
        return Ok(());
    };
    Err(Error::new(
        ErrorCode::ResourceExhausted,
        format!("the prefix has more than {excess}; delete keys or use a longer prefix"),
    ))
}

#[derive(Clone, Debug, Default)]
pub(super) struct Mirror {
    /// Whether the values are JSON. They then lose a byte order mark, so that every language's parser accepts them.
    json: bool,
    /// The values, by key without the prefix. Keys that are not UTF-8 are counted here, but left out of snapshots.
    values: BTreeMap<Arc<[u8]>, ConfigValue>,
    bytes: usize,
    revision: i64,
    undo: VecDeque<Undo>,
    undo_bytes: usize,
    /// Whether a [fork](Self::fork) has the current state.
    is_forked: bool,
}

/// The state before one revision.
#[derive(Clone, Debug)]
struct Undo {
    revision: i64,
    values: Vec<(Arc<[u8]>, Option<ConfigValue>)>,
}

impl Undo {
    fn bytes(&self) -> usize {
        let sizes = self
            .values
            .iter()
            .map(|(key, value)| key.len() + value.as_ref().map_or(0, |value| value.bytes().len()));
        sizes.sum()
    }
}

impl Mirror {
    pub(super) fn new(json: bool) -> Self {
        Self {
            json,
            ..Self::default()
        }
    }

    pub(super) fn revision(&self) -> i64 {
        self.revision
    }

    pub(super) fn keys(&self) -> usize {
        self.values.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Takes a read of the whole prefix. Returns whether it differs from the copy.
    pub(super) fn replace(&mut self, prefix: &str, revision: i64, kvs: &[KeyValue]) -> bool {
        let json = self.json;
        self.replace_with(revision, kvs.iter().map(|kv| entry(prefix, kv, json)))
    }

    /// The same for values by their keys.
    pub(super) fn replace_with(
        &mut self,
        revision: i64,
        values: impl Iterator<Item = (Arc<[u8]>, ConfigValue)>,
    ) -> bool {
        let mut read = Self::new(self.json);
        for (key, value) in values {
            read.set(key, Some(value));
        }
        let is_same = self.revision <= revision
            && self.keys() == read.keys()
            && std::iter::zip(&self.values, &read.values).all(|(old, new)| {
                old.0 == new.0
                    && old.1.mod_revision() == new.1.mod_revision()
                    && old.1.is_secret() == new.1.is_secret()
                    && old.1.has_bytes_of(new.1)
            });
        if !is_same {
            *self = read;
        }
        self.revision = revision;
        !is_same
    }

    /// Applies all events of one revision, or none if the result is too large.
    pub(super) fn apply(&mut self, prefix: &str, events: &[KeyEvent]) -> Result<(), Error> {
        let mut undo = Undo {
            revision: self.revision,
            values: Vec::with_capacity(events.len()),
        };
        for event in events {
            let (key, value) = entry(prefix, &event.kv, self.json);
            let value = (event.kind == EventKind::Put).then_some(value);
            undo.values.push((Arc::clone(&key), self.set(key, value)));
            self.revision = event.kv.mod_revision;
        }
        if let Err(error) = check_size(self.keys(), self.bytes, 1) {
            self.restore(undo);
            return Err(error);
        }
        if !std::mem::take(&mut self.is_forked) {
            self.undo_bytes += undo.bytes();
            self.undo.push_back(undo);
        }
        while self.undo.len() > MAX_UNDO || self.undo_bytes > MAX_BYTES {
            self.forget_oldest();
        }
        Ok(())
    }

    /// A copy that can go back through the states that no earlier copy has had.
    pub(super) fn fork(&mut self) -> Self {
        let undo = std::mem::take(&mut self.undo);
        let undo_bytes = std::mem::take(&mut self.undo_bytes);
        self.is_forked = true;
        Self {
            undo,
            undo_bytes,
            ..self.clone()
        }
    }

    fn forget_oldest(&mut self) {
        if let Some(oldest) = self.undo.pop_front() {
            self.undo_bytes -= oldest.bytes();
        }
    }

    /// Goes back one revision, if it can.
    pub(super) fn undo(&mut self) -> bool {
        let Some(undo) = self.undo.pop_back() else {
            return false;
        };
        self.undo_bytes -= undo.bytes();
        self.restore(undo);
        true
    }

    pub(super) fn snapshot(&self) -> ConfigSnapshot {
        let values = self.values.iter();
        let named = values.filter(|(key, _)| str::from_utf8(key).is_ok());
        ConfigSnapshot::new(
            self.revision,
            named.map(|(_, value)| value.clone()).collect(),
        )
    }

    fn restore(&mut self, undo: Undo) {
        self.revision = undo.revision;
        for (key, value) in undo.values.into_iter().rev() {
            self.set(key, value);
        }
    }

    fn set(&mut self, key: Arc<[u8]>, value: Option<ConfigValue>) -> Option<ConfigValue> {
        let length = key.len();
        let size = |value: &Option<ConfigValue>| {
            (value.as_ref()).map_or(0, |value| length + value.bytes().len())
        };
        self.bytes += size(&value);
        let old = match value {
            Some(value) => self.values.insert(key, value),
            None => self.values.remove(&key),
        };
        self.bytes -= size(&old);
        old
    }
}

fn entry(prefix: &str, kv: &KeyValue, json: bool) -> (Arc<[u8]>, ConfigValue) {
    let key = kv.key.get(prefix.len()..).unwrap_or_default();
    let bytes = if json {
        without_byte_order_mark(&kv.value)
    } else {
        &kv.value[..]
    };
    let value = ConfigValue::new(&String::from_utf8_lossy(key), bytes, kv.mod_revision);
    (key.into(), value)
}
