//! YAML 1.2, with anchors and the merge key `<<`.

use std::cell::Cell;
use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::str::Chars;

use yaml_rust2::Yaml;
use yaml_rust2::parser::{Event, Parser, Tag};
use yaml_rust2::scanner::TScalarStyle;

use super::{Source, check_depth, json_real, repeated, too_many_nodes};
use crate::tree::{Kind, Map, Node, Place, Problem, Quotes};

/// Maximum total size of the values that anchors and aliases copy. A few lines can otherwise stand for gigabytes.
const MAX_COPIED_BYTES: usize = 16 << 20;
const BYTES_PER_COPY: usize = 72;
/// The parser keeps every token of a collection in brackets until it knows whether that is a key. They take about half so
/// many bytes. Brackets in a quoted string count too, so a lower limit would refuse a large JSON text in one.
const MAX_LOOKAHEAD: usize = 125 << 20;
/// Before an event, the parser may already have read so many letters of the next collection.
const BUFFERED_LETTERS: usize = 32;

struct Reader<'a> {
    source: &'a Source<'a>,
    parser: Parser<Letters<'a>>,
    lookahead: &'a Cell<usize>,
    is_limited: &'a Cell<bool>,
    /// The number of events so far, and the numbers of those that are known to be large block scalars.
    events: usize,
    blocks: &'a mut Vec<usize>,
    /// The column of the latest event.
    column: usize,
    anchors: HashMap<usize, Node>,
    copied: usize,
}

/// The text. It ends early when the parser has read too far ahead.
struct Letters<'a> {
    letters: Chars<'a>,
    /// The bytes of the tokens from the first bracket after the latest event on.
    lookahead: &'a Cell<usize>,
    since_bracket: usize,
    is_limited: &'a Cell<bool>,
}

impl Iterator for Letters<'_> {
    type Item = char;

    fn next(&mut self) -> Option<char> {
        let count = self.lookahead.get();
        let letter = self.letters.next().filter(|_| count <= MAX_LOOKAHEAD)?;
        self.since_bracket = if "[{".contains(letter) {
            0
        } else {
            self.since_bracket + 1
        };
        if self.is_limited.get() && (count > 0 || self.since_bracket < BUFFERED_LETTERS) {
            // With the scalar that may come with it.
            self.lookahead.set(
                count
                    + match letter {
                        ':' | '?' => 1_024,
                        ',' => 512,
                        '[' | ']' | '{' | '}' | '&' | '*' | '!' | '"' | '\'' => 256,
                        _ => 1,
                    },
            );
        }
        Some(letter)
    }
}

pub(super) fn parse(source: &Source<'_>) -> Result<Vec<Node>, Problem> {
    // A block scalar that reaches the limit holds no tokens, so the next attempt reads it without one.
    let mut blocks = Vec::new();
    loop {
        let known = blocks.len();
        let result = sections(source, &mut blocks);
        if blocks.len() == known {
            return result;
        }
        source.nodes.set(0);
    }
}

fn sections(source: &Source<'_>, blocks: &mut Vec<usize>) -> Result<Vec<Node>, Problem> {
    let (lookahead, is_limited) = (&Cell::new(0), &Cell::new(true));
    let mut reader = Reader {
        source,
        parser: Parser::new(Letters {
            letters: source.text.chars(),
            since_bracket: BUFFERED_LETTERS,
            is_limited,
            lookahead,
        }),
        lookahead,
        is_limited,
        events: 0,
        blocks,
        column: 0,
        anchors: HashMap::new(),
        copied: 0,
    };
    let mut sections = Vec::new();
    loop {
        let node = match reader.next()? {
            (Event::StreamEnd, _) => return Ok(sections),
            (Event::StreamStart | Event::DocumentStart | Event::DocumentEnd, _) => continue,
            first => reader.node(first, 0)?,
        };
        if matches!(&node.kind, Kind::Scalar(one) if one.quotes == Quotes::None && one.text.is_empty())
        {
            continue;
        }
        if !sections.is_empty() && !source.given.has_sections() {
            return Err(node.place.problem(
                "",
                "a second YAML document begins here; sections need cluster version 6, see 'quorate cluster-version'",
            ));
        }
        sections.push(node);
    }
}

impl Reader<'_> {
    fn next(&mut self) -> Result<(Event, Place), Problem> {
        self.events += 1;
        self.is_limited
            .set(self.source.given.is_limited && !self.blocks.contains(&self.events));
        let next = self.parser.next_token();
        if self.lookahead.replace(0) > MAX_LOOKAHEAD {
            if let Ok((Event::Scalar(_, TScalarStyle::Literal | TScalarStyle::Folded, ..), _)) =
                next
            {
                self.blocks.push(self.events);
            }
            return Err(too_many_nodes(self.source.line(0)));
        }
        match next {
            Ok((event, mark)) => {
                self.column = mark.col();
                Ok((event, self.source.line(mark.line())))
            }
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

    fn node(&mut self, first: (Event, Place), depth: usize) -> Result<Node, Problem> {
        self.source.count_node(first.1)?;
        self.key(first, depth)
    }

    /// A node that does not count against the limit.
    fn key(&mut self, (event, place): (Event, Place), depth: usize) -> Result<Node, Problem> {
        check_depth(place, depth)?;
        let (kind, anchor, tag) = match event {
            Event::Scalar(text, style, anchor, tag) => {
                let is_string = tag.as_ref().is_some_and(|tag| tag.suffix == "str");
                let mut kind = match style {
                    TScalarStyle::Plain if !is_string => plain(text),
                    _ => Kind::string(text),
                };
                if let (Kind::Scalar(scalar), TScalarStyle::SingleQuoted) = (&mut kind, style) {
                    scalar.quotes = Quotes::Single;
                }
                self.source
                    .locate(&mut kind, |value| self.span(place, style, value));
                (kind, anchor, tag)
            }
            Event::SequenceStart(anchor, tag) => (self.list(depth)?, anchor, tag),
            Event::MappingStart(anchor, tag) => (self.map(depth)?, anchor, tag),
            Event::Alias(anchor) => {
                let known = self.anchors.get(&anchor);
                let known =
                    known.ok_or_else(|| place.problem("", "an alias is inside its own anchor"))?;
                charge(self.source, &mut self.copied, known, place, depth)?;
                return Ok(known.clone());
            }
            _ => return Err(place.problem("", "expected a value")),
        };
        let tag = tag.map(written);
        // A directive can make a short tag stand for a long one.
        self.copied += tag.as_ref().map_or(0, |tag| tag.len());
        let node = Node {
            tag: tag.filter(|_| self.copied <= MAX_COPIED_BYTES),
            ..Node::new(place, kind)
        };
        if anchor > 0 {
            charge(self.source, &mut self.copied, &node, place, depth)?;
            self.anchors.insert(anchor, node.clone());
        }
        Ok(node)
    }

    /// The bytes of the latest scalar. The parser tells only where it begins.
    fn span(&self, place: Place, style: TScalarStyle, value: &str) -> Option<Range<usize>> {
        let (text, starts) = (self.source.text, &self.source.line_starts);
        let line = place
            .line
            .checked_sub(2)
            .map_or(Some(&0), |at| starts.get(at))?;
        let start = line + text[*line..].char_indices().nth(self.column)?.0;
        let mut letters = text[start..].char_indices().peekable();
        let (at, last) = match style {
            TScalarStyle::SingleQuoted | TScalarStyle::DoubleQuoted => {
                let (_, quote) = letters.next()?;
                loop {
                    match letters.next()? {
                        (_, '\\') if quote == '"' => drop(letters.next()),
                        (_, '\'')
                            if quote == '\''
                                && letters.next_if(|next| next.1 == quote).is_some() => {}
                        end if end.1 == quote => break end,
                        _ => {}
                    }
                }
            }
            // Without escapes, only white space differs between the text and the value.
            _ => {
                let count = value.chars().filter(|one| !one.is_whitespace()).count();
                letters
                    .filter(|(_, one)| !one.is_whitespace())
                    .nth(count.checked_sub(1)?)?
            }
        };
        let end = start + at + last.len_utf8();
        match style {
            TScalarStyle::Literal | TScalarStyle::Folded => {
                Some(text[..start].rfind(['|', '>'])?..end)
            }
            _ => Some(start..end),
        }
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
        let (mut map, mut merged) = (Map::new(), HashSet::new());
        loop {
            let Node { place, kind, .. } = match self.next()? {
                (Event::MappingEnd, _) => return Ok(Kind::Map(map)),
                first => self.key(first, depth + 1)?,
            };
            let Kind::Scalar(key) = kind else {
                return Err(place.problem("", "a key must be one value; put it in quotes"));
            };
            let first = self.next()?;
            let value = Node {
                place,
                key_quotes: key.quotes,
                ..self.node(first, depth + 1)?
            };
            if key.quotes != Quotes::None || key.text != "<<" {
                if map.contains_key(&key.text) && !merged.remove(&key.text) {
                    return Err(repeated(place, &key.text));
                }
                map.insert(key.text, value);
                continue;
            }
            let others = match value.kind {
                Kind::List(maps) => maps,
                _ => vec![value],
            };
            for other in others {
                let Kind::Map(other) = other.kind else {
                    return Err(other.place.problem("<<", "only a map can be merged"));
                };
                for (key, value) in other {
                    if !map.contains_key(&key) {
                        merged.insert(key.clone());
                        map.insert(key, value);
                    }
                }
            }
        }
    }
}

fn written(Tag { handle, suffix }: Tag) -> Box<str> {
    let is_plain = |one: char| one.is_ascii_alphanumeric() || "-#;/?:@&=+$_.~*'()".contains(one);
    match &*handle {
        "" if suffix == "!" => suffix,
        "!" if suffix.chars().all(is_plain) => format!("!{suffix}"),
        "tag:yaml.org,2002:" if suffix.chars().all(is_plain) => format!("!!{suffix}"),
        _ => {
            let whole = (handle + &suffix).into_bytes().into_iter().map(char::from);
            let escaped = whole.map(|one| match is_plain(one) || "!,[]".contains(one) {
                true => one.to_string(),
                false => format!("%{:02X}", u32::from(one)),
            });
            format!("!<{}>", String::from_iter(escaped))
        }
    }
    .into()
}

/// Counts a copy of `node` at `depth`.
fn charge(
    source: &Source<'_>,
    copied: &mut usize,
    node: &Node,
    place: Place,
    depth: usize,
) -> Result<(), Problem> {
    check_depth(place, depth)?;
    source.count_node(place)?;
    *copied += BYTES_PER_COPY
        + node.tag.as_ref().map_or(0, |tag| tag.len())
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
    children.try_for_each(|child| charge(source, copied, child, place, depth + 1))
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
