//! The settings that all users of a queue share: a JSON object, to which each adds the fields that it states.

use quorate_types::{Error, ErrorCode};
use serde_json::{Map, Value, json};

use super::keys::{Keys, OPEN, SETTINGS};
use crate::kv::{Compare, Comparison, KeyValue, Op, Txn};

/// The number of deliveries after which an item is set aside, in a queue that states none.
pub const DEFAULT_MAX_DELIVERIES: u32 = 10;
/// A consumer reads this many keys to confirm the size.
const MAX_OPENING_SIZE: u64 = 100_000;

pub(crate) const KIND: &str = "kind";
pub(crate) const FIFO: &str = "fifo";
pub(crate) const PRIORITY: &str = "priority";
pub(crate) const MAX_DELIVERIES: &str = "max_deliveries";
const OPENS: &str = "opens";
/// Set by a reset: the conditions apply until a handle states its own.
const OPENS_REPLACEABLE: &str = "opens_replaceable";
pub(crate) const AT_SIZE: &str = "at_size";
pub(crate) const ON_ITEM: &str = "on_item";
pub(crate) const ON_RELEASE: &str = "on_release";

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Settings {
    /// Unknown fields are kept.
    fields: Map<String, Value>,
    /// The revision of the stored settings that these come from; 0 if there are none.
    revision: i64,
}

impl Settings {
    /// Decodes the settings key, which may be missing.
    pub(crate) fn stored(kv: Option<&KeyValue>) -> Result<Self, String> {
        let Some(kv) = kv else {
            return Ok(Self::default());
        };
        let fields = serde_json::from_slice(&kv.value);
        Ok(Self {
            fields: fields.map_err(|_| "its stored settings are not a JSON object")?,
            revision: kv.mod_revision,
        })
    }

    pub(crate) fn set(&mut self, field: &str, value: impl Into<Value>) {
        self.fields.insert(field.to_owned(), value.into());
    }

    pub(crate) fn add_condition(&mut self, condition: &str, value: impl Into<Value>) {
        self.fields.entry(OPENS).or_insert(Value::Null)[condition] = value.into();
    }

    pub(crate) fn check(&self) -> Result<(), Error> {
        let message = if self.fields.get(MAX_DELIVERIES) == Some(&0.into()) {
            "max_deliveries must be at least 1".to_owned()
        } else if let Some(size) = self.opening_size()
            && !(1..=MAX_OPENING_SIZE).contains(&size)
        {
            format!("opens_at_size must be from 1 to {MAX_OPENING_SIZE}, not {size}")
        } else {
            return Ok(());
        };
        Err(Error::new(ErrorCode::InvalidArgument, message))
    }

    /// These settings and the `stated` ones together, or the description of a conflict.
    pub(crate) fn merged(&self, stated: &Self) -> Result<Self, String> {
        let mut merged = self.clone();
        if stated.is_conditional() && merged.fields.remove(OPENS_REPLACEABLE).is_some() {
            merged.fields.remove(OPENS);
        }
        for (field, value) in &stated.fields {
            let stored = merged.fields.entry(field).or_insert_with(|| value.clone());
            if stored != value {
                return Err(format!("its setting {field} is {stored}, not {value}"));
            }
        }
        Ok(merged)
    }

    /// Holds while the stored settings are those that these come from.
    pub(crate) fn are_current(&self, keys: &Keys) -> Compare {
        Compare::mod_revision(keys.state(SETTINGS), Comparison::Equal, self.revision)
    }

    /// Replaces the stored settings that these come from.
    pub(crate) fn store(&self, keys: &Keys) -> Txn {
        let text = Value::Object(self.fields.clone()).to_string();
        let put = Op::put(keys.state(SETTINGS), text);
        Txn::new().when([self.are_current(keys)]).then([put])
    }

    /// Removes the settings in `kv`, except those whose loss would reorder items or deliver held ones.
    pub(crate) fn reset(keys: &Keys, kv: Option<&KeyValue>, was_opened: bool) -> Txn {
        let stored = Self::stored(kv).unwrap_or_default();
        let mut kept = Self {
            fields: Map::new(),
            revision: kv.map_or(0, |kv| kv.mod_revision),
        };
        if stored.is_priority() {
            kept.set(KIND, PRIORITY);
        }
        if let Some(conditions) = stored.fields.get(OPENS).filter(|_| !was_opened) {
            kept.set(OPENS, conditions.clone());
            kept.set(OPENS_REPLACEABLE, true);
        }
        let txn = if kept.fields.is_empty() {
            let delete = Op::delete(keys.state(SETTINGS));
            Txn::new().when([kept.are_current(keys)]).then([delete])
        } else {
            kept.store(keys)
        };
        if was_opened {
            txn.then([Op::delete(keys.state(OPEN))])
        } else {
            txn.when([Compare::missing(keys.state(OPEN))])
        }
    }

    /// The settings in effect. The kind and the conditions are null if none are stored.
    pub(crate) fn summary(&self) -> Value {
        json!({
            KIND: self.fields.get(KIND),
            MAX_DELIVERIES: self.max_deliveries(),
            OPENS: self.fields.get(OPENS),
        })
    }

    pub(crate) fn has_kind(&self) -> bool {
        self.fields.contains_key(KIND)
    }

    pub(crate) fn is_priority(&self) -> bool {
        self.fields.get(KIND).is_some_and(|kind| kind == PRIORITY)
    }

    pub(crate) fn max_deliveries(&self) -> u64 {
        let stated = self.fields.get(MAX_DELIVERIES).and_then(Value::as_u64);
        stated.unwrap_or(DEFAULT_MAX_DELIVERIES.into())
    }

    pub(crate) fn is_conditional(&self) -> bool {
        self.fields.contains_key(OPENS)
    }

    pub(crate) fn opening_size(&self) -> Option<u64> {
        self.fields.get(OPENS)?.get(AT_SIZE)?.as_u64()
    }

    pub(crate) fn opening_item(&self) -> Option<&str> {
        self.fields.get(OPENS)?.get(ON_ITEM)?.as_str()
    }
}
