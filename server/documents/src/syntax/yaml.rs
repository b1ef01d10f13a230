//! YAML 1.2, with anchors and the merge key `<<`.

use std::collections::{BTreeMap, HashMap};
use std::str::Chars;

use yaml_rust2::Yaml;
use yaml_rust2::parser::{Event, Parser};
use yaml_rust2::scanner::TScalarStyle;

use super::{Source, check_depth, json_real, repeated};
use crate::tree::{Kind, Node, Place, Problem};

/// Of all that anchors and aliases copy. A few lines can otherwise stand for gigabytes.
const MAX_COPIED_BYTES: usize = 16 << 20;

struct Reader<'a> {
    source: &'a Source<'a>,
    parser: Parser<Chars<'a>>,
    anchors: HashMap<usize, Node>,
    copied: usize,
}

pub(super) fn parse(source: &Source<'_>) -> Result<Node, Problem> {
    let mut reader = Reader {
        source,
        parser: Parser::new_from_str(source.text),
        anchors: HashMap::new(),
        copied: 0,
    };
    let mut document = None;
    loop {
        let node = match reader.next()? {
            (Event::StreamEnd, _) => break,
            (Event::StreamStart | Event::DocumentStart | Event::DocumentEnd, _) => continue,
            first => reader.node(first, 0)?,
        };
        let place = node.place;
        let is_empty =
            matches!(&node.kind, Kind::Scalar(one) if one.is_bare && one.text.is_empty());
        if !is_empty && document.replace(node).is_some() {
            return Err(place.problem(
                "",
                "a second YAML document begins here; publish each one by itself",
            ));
        }
    }
    Ok(document.unwrap_or(Node {
        place: source.line(0),
        kind: Kind::Map(BTreeMap::new()),
    }))
}

impl Reader<'_> {
    fn next(&mut self) -> Result<(Event, Place), Problem> {
        match self.parser.next_token() {
            Ok((event, mark)) => Ok((event, self.source.line(mark.line()))),
            Err(error) => {
                let hint = match error.info().starts_with("unexpected character") {
                    true => "; put the value in quotes",
                    false => "",
                };
                let place = self.source.line(error.marker().line());
                Err(place.problem("", format!("{}{hint}", error.info())))
            }
        }
    }

    fn node(&mut self, (event, place): (Event, Place), depth: usize) -> Result<Node, Problem> {
        check_depth(place, depth)?;
        let (kind, anchor) = match event {
            Event::Scalar(text, style, anchor, tag) => {
                let is_plain =
                    style == TScalarStyle::Plain && tag.is_none_or(|tag| tag.suffix != "str");
                (
                    if is_plain {
                        plain(text)
                    } else {
                        Kind::string(text)
                    },
                    anchor,
                )
            }
            Event::SequenceStart(anchor, _) => (self.list(depth)?, anchor),
            Event::MappingStart(anchor, _) => (self.map(depth)?, anchor),
            Event::Alias(anchor) => {
                let known = self.anchors.get(&anchor);
                let known =
                    known.ok_or_else(|| place.problem("", "an alias is inside its own anchor"))?;
                charge(&mut self.copied, known, place, depth)?;
                return Ok(known.clone());
            }
            _ => return Err(place.problem("", "expected a value")),
        };
        let node = Node { place, kind };
        if anchor > 0 {
            charge(&mut self.copied, &node, place, depth)?;
            self.anchors.insert(anchor, node.clone());
        }
        Ok(node)
    }

    fn list(&mut self, depth: usize) -> Result<Kind, Problem> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                (Event::SequenceEnd, _) => return Ok(Kind::List(items)),
                first => items.push(self.node(first, depth + 1)?),
            }
        }
    }

    fn map(&mut self, depth: usize) -> Result<Kind, Problem> {
        let (mut map, mut merged) = (BTreeMap::new(), Vec::new());
        loop {
            let Node { place, kind } = match self.next()? {
                (Event::MappingEnd, _) => break,
                first => self.node(first, depth + 1)?,
            };
            let Kind::Scalar(key) = kind else {
                return Err(place.problem("", "a key must be one value; put it in quotes"));
            };
            let first = self.next()?;
            let value = Node {
                place,
                ..self.node(first, depth + 1)?
            };
            match value.kind {
                Kind::List(maps) if key.is_bare && key.text == "<<" => merged.extend(maps),
                _ if key.is_bare && key.text == "<<" => merged.push(value),
                _ if map.contains_key(&key.text) => return Err(repeated(place, &key.text)),
                _ => drop(map.insert(key.text, value)),
            }
        }
        for other in merged {
            let Kind::Map(other) = other.kind else {
                return Err(other.place.problem("<<", "only a map can be merged"));
            };
            for (key, value) in other {
                map.entry(key).or_insert(value);
            }
        }
        Ok(Kind::Map(map))
    }
}

/// Counts a copy of `node` at `depth`.
fn charge(copied: &mut usize, node: &Node, place: Place, depth: usize) -> Result<(), Problem> {
    check_depth(place, depth)?;
    *copied += size_of::<Node>()
        + match &node.kind {
            Kind::Map(map) => map.keys().map(String::len).sum(),
            Kind::List(_) => 0,
            Kind::Scalar(scalar) => scalar.text.len(),
        };
    if *copied > MAX_COPIED_BYTES {
        return Err(place.problem(
            "",
            format!(
                "the aliases stand for more than {} MiB",
                MAX_COPIED_BYTES >> 20
            ),
        ));
    }
    let mut children = node.children().into_iter();
    children.try_for_each(|child| charge(copied, child, place, depth + 1))
}

fn plain(text: String) -> Kind {
    let literal = match Yaml::from_str(&text) {
        // A postal code or a file mode, whose zero matters.
        _ if matches!(text.as_bytes(), [b'0', b'0'..=b'9', ..]) => None,
        Yaml::Null => Some("null".to_owned()),
        Yaml::Boolean(flag) => Some(flag.to_string()),
        Yaml::Integer(number) => Some(number.to_string()),
        Yaml::Real(real) => json_real(&real),
        _ => None,
    };
    Kind::bare(text, literal)
}
