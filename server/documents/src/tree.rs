//! A document's values, with the place of each in its text.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashSet};
use std::fmt;

use serde::{Serialize, Serializer};
use serde_json::value::RawValue;

pub(crate) const MAX_DEPTH: usize = 64;

#[derive(Clone, Debug)]
pub struct Node {
    pub(crate) place: Place,
    pub(crate) kind: Kind,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Place {
    /// The index of its document among those that were merged.
    pub(crate) layer: usize,
    /// From 1; 0 if unknown.
    pub(crate) line: usize,
}

#[derive(Clone, Debug)]
pub(crate) enum Kind {
    Map(BTreeMap<String, Node>),
    List(Vec<Node>),
    Scalar(Scalar),
}

#[derive(Clone, Debug)]
pub(crate) struct Scalar {
    /// A string's characters, or any other value as its author spelled it, so that `1.10` does not become `1.1`.
    pub(crate) text: String,
    /// Its JSON, unless it is a string.
    pub(crate) literal: Option<String>,
    /// Whether it stood without quotes.
    pub(crate) is_bare: bool,
    pub(crate) is_secret: bool,
}

/// What is wrong with a document, and where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub(crate) place: Place,
    pub(crate) field: String,
    pub(crate) message: String,
}

impl Place {
    pub(crate) fn problem(self, field: &str, message: impl Into<String>) -> Problem {
        Problem {
            place: self,
            field: field.to_owned(),
            message: message.into(),
        }
    }
}

impl Problem {
    /// The index of its document among those that were merged.
    pub fn layer(&self) -> usize {
        self.place.layer
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.place.line > 0 {
            write!(f, "line {}: ", self.place.line)?;
        }
        if !self.field.is_empty() {
            write!(f, "{:.200}: ", self.field)?;
        }
        write!(f, "{:.300}", self.message)
    }
}

impl Kind {
    pub(crate) fn string(text: impl Into<String>) -> Self {
        Self::Scalar(Scalar {
            text: text.into(),
            literal: None,
            is_bare: false,
            is_secret: false,
        })
    }

    pub(crate) fn bare(text: impl Into<String>, literal: Option<String>) -> Self {
        Self::Scalar(Scalar {
            text: text.into(),
            literal,
            is_bare: true,
            is_secret: false,
        })
    }
}

impl Node {
    /// Lays a later document over this one. Maps are merged key by key; any other value is replaced, also where
    /// the two spell its key differently, as `a.b` and `a: {b}`, or `list[0]` and `list[1]`.
    pub fn merge(&mut self, later: Self) {
        let mut replaced = HashSet::new();
        later.collect_keys("", &mut replaced);
        self.remove_keys("", &replaced);
        self.merge_maps(later);
    }

    fn collect_keys(&self, key: &str, keys: &mut HashSet<String>) {
        match &self.kind {
            Kind::Map(map) => {
                for (name, value) in map {
                    value.collect_keys(&field(key, name), keys);
                }
            }
            _ => drop(keys.insert(without_index(key).to_owned())),
        }
    }

    /// Returns whether anything is left of this value.
    fn remove_keys(&mut self, key: &str, keys: &HashSet<String>) -> bool {
        match &mut self.kind {
            Kind::Map(map) if !map.is_empty() => {
                map.retain(|name, value| value.remove_keys(&field(key, name), keys));
                !map.is_empty()
            }
            _ => !keys.contains(without_index(key)),
        }
    }

    fn merge_maps(&mut self, later: Self) {
        self.place = later.place;
        match (&mut self.kind, later.kind) {
            (Kind::Map(own), Kind::Map(later)) => {
                for (key, value) in later {
                    match own.entry(key) {
                        Entry::Occupied(old) => old.into_mut().merge_maps(value),
                        Entry::Vacant(new) => drop(new.insert(value)),
                    }
                }
            }
            (own, later) => *own = later,
        }
    }

    pub(crate) fn children(&self) -> Vec<&Self> {
        match &self.kind {
            Kind::Map(map) => map.values().collect(),
            Kind::List(list) => list.iter().collect(),
            Kind::Scalar(_) => Vec::new(),
        }
    }

    /// Visits the scalars, until one fails.
    pub(crate) fn each_scalar(
        &mut self,
        visit: &mut impl FnMut(Place, &mut Scalar) -> Result<(), Problem>,
    ) -> Result<(), Problem> {
        match &mut self.kind {
            Kind::Map(map) => map.values_mut().try_for_each(|one| one.each_scalar(visit)),
            Kind::List(list) => list.iter_mut().try_for_each(|one| one.each_scalar(visit)),
            Kind::Scalar(scalar) => visit(self.place, scalar),
        }
    }

    pub(crate) fn has_secret(&self) -> bool {
        matches!(&self.kind, Kind::Scalar(scalar) if scalar.is_secret)
            || self.children().into_iter().any(Self::has_secret)
    }
}

/// The field `key` of the field `parent`, which is empty at the top.
pub(crate) fn field(parent: &str, key: &str) -> String {
    match parent {
        "" => key.to_owned(),
        parent => format!("{parent}.{key}"),
    }
}

/// The key of the list, for a key like `hosts[0].name`.
fn without_index(key: &str) -> &str {
    let mut brackets = key.match_indices('[').map(|(at, _)| at);
    let index = brackets.find(|at| key[at + 1..].starts_with(|next: char| next.is_ascii_digit()));
    &key[..index.unwrap_or(key.len())]
}

/// As JSON, with every digit of its numbers.
impl Serialize for Node {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.kind {
            Kind::Map(map) => map.serialize(serializer),
            Kind::List(list) => list.serialize(serializer),
            Kind::Scalar(Scalar {
                literal: Some(literal),
                ..
            }) => {
                let raw = serde_json::from_str::<&RawValue>(literal);
                raw.map_err(serde::ser::Error::custom)?
                    .serialize(serializer)
            }
            Kind::Scalar(scalar) => scalar.text.serialize(serializer),
        }
    }
}
