//! JSON. A raw value is a slice of the text, which gives its line.

use std::fmt;

use serde::de::{Deserializer as _, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::{Source, check_depth, repeated};
use crate::tree::{Kind, Map, Node, Problem};

pub(super) fn parse(source: &Source<'_>) -> Result<Node, Problem> {
    node(source, read(source, source.text, serde_json::from_str)?, 0)
}

/// Parses a slice of the text.
fn read<'a, T>(
    source: &Source<'a>,
    part: &'a str,
    parse: impl FnOnce(&'a str) -> serde_json::Result<T>,
) -> Result<T, Problem> {
    parse(part).map_err(|error| {
        let first = source.at(source.offset(part)).line;
        let message = error.to_string();
        let message = message
            .rsplit_once(" at line ")
            .map_or(&*message, |(message, _)| message);
        let message = extension(part, &error).unwrap_or(message);
        source
            .line(first + error.line().saturating_sub(1))
            .problem("", message)
    })
}

/// Names the extension of JSON at an error's position. Parsers such as .NET's accept these, but a file's reader may not.
fn extension(text: &str, error: &serde_json::Error) -> Option<&'static str> {
    let earlier = text
        .split_inclusive('\n')
        .take(error.line().checked_sub(1)?);
    let at = earlier.map(str::len).sum::<usize>() + error.column().checked_sub(1)?;
    let (before, rest) = text.split_at_checked(at).filter(|_| error.is_syntax())?;
    match rest.as_bytes() {
        [b'/', b'/' | b'*', ..] => Some(
            "a comment is not valid JSON; remove it, or publish a file that programs parse themselves as text (--format text)",
        ),
        [b'}' | b']', ..] if before.trim_end().ends_with(',') => {
            Some("a trailing comma is not valid JSON; remove the comma before the closing bracket")
        }
        _ => None,
    }
}

fn node<'a>(source: &Source<'a>, raw: &'a RawValue, depth: usize) -> Result<Node, Problem> {
    let text = raw.get();
    let place = source.at(source.offset(text));
    check_depth(place, depth)?;
    source.count_node(place)?;
    let mut kind = match text.as_bytes().first() {
        Some(b'{') => {
            let pairs = |text| serde_json::Deserializer::from_str(text).deserialize_map(Pairs);
            let mut map = Map::new();
            for (key, value) in read(source, text, pairs)? {
                let value = node(source, value, depth + 1)?;
                if map.contains_key(&key) {
                    return Err(repeated(value.place, &key));
                }
                map.insert(key, value);
            }
            Kind::Map(map)
        }
        Some(b'[') => {
            let items: Vec<&RawValue> = read(source, text, serde_json::from_str)?;
            let items = items.into_iter().map(|item| node(source, item, depth + 1));
            Kind::List(items.collect::<Result<_, _>>()?)
        }
        Some(b'"') => Kind::string(read(source, text, serde_json::from_str::<String>)?),
        _ => {
            // Rejects a number that is out of range.
            read(source, text, serde_json::from_str::<serde_json::Value>)?;
            Kind::bare(text, Some(text.to_owned()))
        }
    };
    let start = source.offset(text);
    source.locate(&mut kind, |_| Some(start..start + text.len()));
    Ok(Node::new(place, kind))
}

/// Reads an object's fields, also those that it has twice.
struct Pairs;

impl<'a> Visitor<'a> for Pairs {
    type Value = Vec<(String, &'a RawValue)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}
