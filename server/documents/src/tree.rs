//! A document's values, with the place of each in its text.

use std::fmt;
use std::ops::Range;

use indexmap::IndexMap;
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;

pub(crate) const MAX_DEPTH: usize = 64;

/// A map that keeps the author's order of keys.
pub(crate) type Map = IndexMap<String, Node>;

#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) place: Place,
    pub(crate) kind: Kind,
    /// In YAML: its tag, as it can be written.
    pub(crate) tag: Option<Box<str>>,
    /// In YAML: the quotes of its key.
    pub(crate) key_quotes: Quotes,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Quotes {
    None,
    Single,
    #[default]
    Double,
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
    Map(Map),
    List(Vec<Node>),
    Scalar(Scalar),
}

#[derive(Clone, Debug)]
pub(crate) struct Scalar {
    /// A string's characters, or any other value as its author spelled it, so that `1.10` does not become `1.1`.
    pub(crate) text: String,
    /// The value as JSON, unless it is a string.
    pub(crate) literal: Option<String>,
    pub(crate) quotes: Quotes,
    pub(crate) is_secret: bool,
    /// The value's byte range in the text, if it has the placeholder of a secret.
    pub(crate) span: Option<Range<usize>>,
}

/// A problem in a document, with its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub(crate) place: Place,
    pub(crate) field: String,
    pub(crate) message: String,
    /// Whether a schema misses a value, which another section may have.
    pub(crate) is_omission: bool,
}

impl Place {
    pub(crate) fn problem(self, field: &str, message: impl Into<String>) -> Problem {
        Problem {
            place: self,
            field: format!("{field:.200}"),
            message: format!("{:.300}", message.into()),
            is_omission: false,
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
            write!(f, "{}: ", self.field)?;
        }
        f.write_str(&self.message)
    }
}

impl Quotes {
    /// The quotes that a key needs in both YAML and TOML.
    pub(crate) fn for_name(key: &str) -> Self {
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "_-".contains(letter);
        match !key.is_empty() && !key.starts_with('-') && key.chars().all(is_plain) {
            true => Self::None,
            false => Self::Double,
        }
    }
}

impl Kind {
    pub(crate) fn string(text: impl Into<String>) -> Self {
        Self::quoted(text, Quotes::Double)
    }

    pub(crate) fn quoted(text: impl Into<String>, quotes: Quotes) -> Self {
        Self::Scalar(Scalar {
            text: text.into(),
            literal: None,
            quotes,
            is_secret: false,
            span: None,
        })
    }

    pub(crate) fn bare(text: impl Into<String>, literal: Option<String>) -> Self {
        Self::Scalar(Scalar {
            text: text.into(),
            literal,
            quotes: Quotes::None,
            is_secret: false,
            span: None,
        })
    }
}

impl Node {
    pub(crate) fn new(place: Place, mut kind: Kind) -> Self {
        // Spare capacity would be most of a tree of small collections.
        match &mut kind {
            Kind::Map(map) => map.shrink_to_fit(),
            Kind::List(list) => list.shrink_to_fit(),
            Kind::Scalar(_) => {}
        }
        Self {
            place,
            kind,
            tag: None,
            key_quotes: Quotes::default(),
        }
    }

    pub(crate) fn empty(place: Place) -> Self {
        Self::new(place, Kind::Map(Map::new()))
    }

    /// Whether it is a null or an empty map, as a key is whose entries are all commented out.
    pub(crate) fn is_blank(&self) -> bool {
        match &self.kind {
            Kind::Map(map) => map.is_empty(),
            Kind::List(_) => false,
            Kind::Scalar(scalar) => scalar.literal.as_deref() == Some("null"),
        }
    }

    /// Sorts its maps, and drops its tags and its choice of quotes.
    pub(crate) fn normalize(&mut self) {
        self.tag = None;
        match &mut self.kind {
            Kind::Map(map) => {
                map.sort_unstable_keys();
                for (key, value) in map {
                    value.key_quotes = Quotes::for_name(key);
                    value.normalize();
                }
            }
            Kind::List(list) => list.iter_mut().for_each(Self::normalize),
            Kind::Scalar(scalar) if scalar.quotes == Quotes::Single => {
                scalar.quotes = Quotes::Double;
            }
            Kind::Scalar(_) => {}
        }
    }

    /// The number of nodes in the tree, including this one.
    pub(crate) fn count(&self) -> usize {
        1 + self.children().into_iter().map(Self::count).sum::<usize>()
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

/// Serializes the tree as JSON, with every digit of its numbers.
impl Serialize for Node {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.kind {
            Kind::Map(map) => serializer.collect_map(map),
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
