//! Loads a YAML document as etcd's library does: a later key replaces an earlier one, and `<<` merges mappings.
//!
//! `yaml_rust2`'s own loader does neither, and loses whether a scalar was quoted.

use std::collections::HashMap;

use yaml_rust2::Event;
use yaml_rust2::parser::Parser;
use yaml_rust2::scanner::TScalarStyle;

/// Maximum nesting of lists and mappings. etcd's settings need four levels.
const MAX_DEPTH: usize = 16;
/// Maximum number of nodes plus bytes of text, with aliases expanded.
const MAX_SIZE: usize = 100_000;

#[derive(Clone, Debug)]
pub(super) enum Node {
    Null,
    /// Without quotes, so its text decides its type.
    Plain(String),
    Quoted(String),
    Sequence(Vec<Node>),
    /// Each key once.
    Mapping(Vec<(String, Node)>),
}

/// The first document of a text.
///
/// # Errors
/// One sentence with the line.
pub(super) fn load(text: &str) -> Result<Node, String> {
    let mut parser = Parser::new_from_str(text);
    // Of each open collection: its anchor, the size before it, and its items.
    let mut open: Vec<(usize, usize, Vec<Node>)> = Vec::new();
    let mut anchors: HashMap<usize, (Node, usize)> = HashMap::new();
    let mut size = 0;
    loop {
        let (event, mark) = parser.next_token().map_err(|error| error.to_string())?;
        let line = mark.line();
        let start = size;
        let is_mapping = event == Event::MappingEnd;
        let finished = match event {
            Event::StreamEnd => return Ok(Node::Null),
            Event::SequenceStart(anchor, _) | Event::MappingStart(anchor, _) => {
                open.push((anchor, start, Vec::new()));
                size += 1;
                None
            }
            Event::SequenceEnd | Event::MappingEnd => {
                let (anchor, start, items) = open.pop().unwrap_or_default();
                let node = match is_mapping {
                    true => mapping(items)
                        .ok_or_else(|| format!("line {line}: a key is not a scalar"))?,
                    false => Node::Sequence(items),
                };
                Some((anchor, start, node))
            }
            Event::Scalar(text, style, anchor, tag) => {
                size += 1 + text.len();
                let is_plain = tag.map_or(style == TScalarStyle::Plain, |tag| tag.suffix != "str");
                let node = match text.as_str() {
                    _ if !is_plain => Node::Quoted(text),
                    "" | "~" | "null" | "Null" | "NULL" => Node::Null,
                    _ => Node::Plain(text),
                };
                Some((anchor, start, node))
            }
            Event::Alias(anchor) => {
                let (node, expanded) = anchors.get(&anchor).cloned().unwrap_or((Node::Null, 1));
                size += expanded;
                Some((0, start, node))
            }
            _ => None,
        };
        let depth = open.len() + finished.as_ref().map_or(0, |(_, _, node)| node.depth());
        if depth > MAX_DEPTH || size > MAX_SIZE {
            return Err(format!(
                "line {line}: the settings exceed {MAX_DEPTH} levels of nesting, or {MAX_SIZE} bytes with aliases \
                 expanded; remove the keys that are not etcd flags"
            ));
        }
        let Some((anchor, start, node)) = finished else {
            continue;
        };
        if anchor != 0 {
            anchors.insert(anchor, (node.clone(), size - start));
        }
        match open.last_mut() {
            Some((_, _, items)) => items.push(node),
            None => return Ok(node),
        }
    }
}

/// From keys and values in turn; `None` if a key is not a scalar.
fn mapping(items: Vec<Node>) -> Option<Node> {
    let mut entries = Vec::new();
    let mut items = items.into_iter();
    while let Some((key, value)) = items.next().zip(items.next()) {
        match (key, value) {
            (Node::Plain(key), Node::Mapping(merged)) if key == "<<" => entries.extend(merged),
            (Node::Plain(key), Node::Sequence(all)) if key == "<<" => {
                // The first of several takes precedence.
                for one in all.into_iter().rev() {
                    if let Node::Mapping(merged) = one {
                        entries.extend(merged);
                    }
                }
            }
            (Node::Plain(key) | Node::Quoted(key), value) => entries.push((key, value)),
            _ => return None,
        }
    }
    entries.reverse();
    entries.sort_by(|(one, _), (other, _)| one.cmp(other));
    entries.dedup_by(|(one, _), (other, _)| one == other);
    Some(Node::Mapping(entries))
}

impl Node {
    fn depth(&self) -> usize {
        let below = match self {
            Self::Sequence(items) => items.iter().map(Self::depth).max(),
            Self::Mapping(entries) => entries.iter().map(|(_, value)| value.depth()).max(),
            _ => return 0,
        };
        1 + below.unwrap_or(0)
    }
}
