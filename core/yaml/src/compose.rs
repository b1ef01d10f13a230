//! Builds nodes from a parser's events: anchors, merge keys and repeated keys, within the limits.

use std::collections::HashMap;

use yaml_rust2::parser::Tag;

use crate::node::{Kind, Location, Node, Scalar, Style};
use crate::{Error, Limit, Repeats, Rules, Why};

/// The memory that a caller's copy of one node takes, without its text.
const BYTES_PER_COPY: usize = 72;
/// Beyond this many copied bytes, tags are dropped. A directive can make a short tag stand for a long one.
const MAX_BYTES_WITH_TAGS: usize = 16 << 20;
const STANDARD_TAGS: &str = "tag:yaml.org,2002:";

pub(crate) enum Event {
    /// The start of a node, with its anchor and its tag.
    Node(Start, Option<String>, Option<Tag>),
    Alias(String),
    /// The end of a list, a mapping or the text.
    End,
}

pub(crate) enum Start {
    Scalar(String, Style, Location),
    Sequence,
    Mapping,
}

/// `next` yields each event with its line.
pub(crate) fn compose(
    next: &mut dyn FnMut() -> Result<(Event, usize), Error>,
    rules: &Rules,
) -> Result<Vec<Node>, Error> {
    let mut composer = Composer {
        next,
        rules,
        anchors: HashMap::new(),
        values: 0,
        size: 0,
        copied_bytes: 0,
    };
    let mut documents = Vec::new();
    while let Some(root) = composer.node(0, false)? {
        documents.push(root);
        if rules.only_first {
            break;
        }
    }
    Ok(documents)
}

struct Composer<'a> {
    next: &'a mut dyn FnMut() -> Result<(Event, usize), Error>,
    rules: &'a Rules,
    /// `None` until the anchored node ends. A document may use the anchors of an earlier one.
    anchors: HashMap<String, Option<Node>>,
    values: usize,
    size: usize,
    copied_bytes: usize,
}

impl Composer<'_> {
    /// The next node; `None` at the end of a collection or of the text.
    fn node(&mut self, depth: usize, is_key: bool) -> Result<Option<Node>, Error> {
        let (event, line) = (self.next)()?;
        let (start, anchor, tag) = match event {
            Event::End => return Ok(None),
            Event::Alias(name) => return self.alias(&name, line, depth, is_key).map(Some),
            Event::Node(start, anchor, tag) => (start, anchor, tag),
        };
        self.values += usize::from(!is_key);
        self.size += match &start {
            Start::Scalar(text, ..) => 1 + text.len(),
            Start::Sequence | Start::Mapping => 1,
        };
        self.check(line, depth)?;
        if let Some(name) = &anchor {
            self.anchors.insert(name.clone(), None);
        }
        let kind = match start {
            Start::Scalar(text, style, location) => Kind::Scalar(Scalar {
                text,
                style,
                is_tagged_string: tag.as_ref().is_some_and(|tag| tag.suffix == "str"),
                location,
            }),
            Start::Sequence => {
                let items = std::iter::from_fn(|| self.node(depth + 1, false).transpose());
                Kind::Sequence(items.collect::<Result<_, _>>()?)
            }
            Start::Mapping => Kind::Mapping(self.mapping(depth + 1)?),
        };
        let node = Node::new(line, kind, tag.and_then(|tag| self.kept_tag(tag)));
        if let Some(name) = anchor {
            self.count_copy(&node, depth)?;
            // An inner anchor of the same name is the later one.
            let known = self.anchors.entry(name).or_default();
            known.get_or_insert_with(|| node.copy());
        }
        Ok(Some(node))
    }

    fn alias(
        &mut self,
        name: &str,
        line: usize,
        depth: usize,
        is_key: bool,
    ) -> Result<Node, Error> {
        let unknown = || Why::Syntax("found an unknown anchor".to_owned()).at(line);
        let node = match self.anchors.get(name).ok_or_else(unknown)?.clone() {
            Some(anchored) => Node { line, ..anchored },
            None => return Err(Why::Cycle.at(line)),
        };
        self.values += usize::from(!is_key);
        self.size += node.content.weight.values + node.content.weight.text_bytes;
        self.count_copy(&node, depth)?;
        Ok(node)
    }

    fn count_copy(&mut self, node: &Node, depth: usize) -> Result<(), Error> {
        let weight = node.content.weight;
        self.values += weight.values;
        self.copied_bytes += BYTES_PER_COPY * weight.values + weight.text_bytes + weight.tag_bytes;
        self.check(node.line, depth + weight.height)?;
        match self.copied_bytes > self.rules.max_copied_bytes {
            true => Err(Why::Exceeds(Limit::CopiedBytes).at(node.line)),
            false => Ok(()),
        }
    }

    fn check(&self, line: usize, depth: usize) -> Result<(), Error> {
        let limit = match self.rules {
            rules if self.values > rules.max_values => Limit::Values,
            rules if self.size > rules.max_size => Limit::Size,
            rules if depth > rules.max_depth => Limit::Depth,
            _ => return Ok(()),
        };
        Err(Why::Exceeds(limit).at(line))
    }

    fn kept_tag(&mut self, tag: Tag) -> Option<Box<str>> {
        let tag = (self.copied_bytes <= MAX_BYTES_WITH_TAGS).then(|| written(tag))?;
        self.copied_bytes += tag.len();
        (self.copied_bytes <= MAX_BYTES_WITH_TAGS).then_some(tag)
    }

    fn mapping(&mut self, depth: usize) -> Result<Vec<(Node, Node)>, Error> {
        let repeats = self.rules.repeats;
        let mut entries = Entries::default();
        while let Some(key) = self.node(depth, true)? {
            if key.scalar().is_none() && repeats != Repeats::LastWins {
                return Err(Why::ComplexKey.at(key.line));
            }
            let missing = || Why::Syntax("expected a value".to_owned()).at(key.line);
            let value = self.node(depth, false)?.ok_or_else(missing)?;
            let is_merge = key.scalar().is_some_and(|key| {
                key.text == "<<" && (key.is_plain() || self.rules.merges_quoted_key)
            });
            match value.kind() {
                Kind::Sequence(others) if is_merge => entries.merge(others, repeats)?,
                Kind::Mapping(_) if is_merge => {
                    entries.merge(std::slice::from_ref(&value), repeats)?;
                }
                _ if is_merge && repeats != Repeats::LastWins => {
                    return Err(Why::NotMergeable.at(key.line));
                }
                _ => entries.insert(key, value, repeats)?,
            }
        }
        entries.all.shrink_to_fit();
        Ok(entries.all)
    }
}

#[derive(Default)]
struct Entries {
    all: Vec<(Node, Node)>,
    /// The index of each scalar key's first entry, and whether that is merged.
    indexes: HashMap<String, (usize, bool)>,
}

impl Entries {
    fn push(&mut self, key: Node, value: Node, is_merged: bool) {
        if let Some(key) = key.scalar() {
            let index = self.indexes.entry(key.text.clone());
            index.or_insert((self.all.len(), is_merged));
        }
        self.all.push((key, value));
    }

    fn insert(&mut self, key: Node, value: Node, repeats: Repeats) -> Result<(), Error> {
        let name = key.scalar().map(|key| key.text.as_str());
        match name.and_then(|name| self.indexes.get_mut(name)) {
            Some((index, is_merged)) if *is_merged || repeats == Repeats::LastWins => {
                (self.all[*index], *is_merged) = ((key, value), false);
            }
            Some(_) if repeats == Repeats::Fail => {
                return Err(Why::RepeatedKey(name.unwrap_or_default().to_owned()).at(key.line));
            }
            _ => self.push(key, value, false),
        }
        Ok(())
    }

    /// The first of several mappings takes precedence.
    fn merge(&mut self, others: &[Node], repeats: Repeats) -> Result<(), Error> {
        if repeats == Repeats::LastWins {
            for other in others.iter().rev() {
                if let Kind::Mapping(entries) = other.kind() {
                    for (key, value) in entries {
                        self.insert(key.copy(), value.copy(), repeats)?;
                    }
                }
            }
            return Ok(());
        }
        for other in others {
            let Kind::Mapping(entries) = other.kind() else {
                return Err(Why::NotMergeable.at(other.line));
            };
            // A key that the merged mapping itself repeats stays repeated.
            let earlier = self.all.len();
            for (key, value) in entries {
                let known = key.scalar().and_then(|key| self.indexes.get(&key.text));
                if known.is_none_or(|(index, _)| *index >= earlier) {
                    self.push(key.copy(), value.copy(), true);
                }
            }
        }
        Ok(())
    }
}

/// A resolved tag as its handle and its suffix.
pub(crate) fn split_tag(mut tag: String) -> Tag {
    let mut handles = [STANDARD_TAGS, "!"].into_iter();
    let handle = handles.find(|handle| tag.starts_with(handle) && tag != "!");
    let suffix = tag.split_off(handle.map_or(0, str::len));
    Tag {
        handle: tag,
        suffix,
    }
}

fn written(Tag { handle, suffix }: Tag) -> Box<str> {
    let is_plain =
        |letter: char| letter.is_ascii_alphanumeric() || "-#;/?:@&=+$_.~*'()".contains(letter);
    match &*handle {
        "" if suffix == "!" => suffix,
        "!" if suffix.chars().all(is_plain) => format!("!{suffix}"),
        STANDARD_TAGS if suffix.chars().all(is_plain) => format!("!!{suffix}"),
        _ => {
            let whole = (handle + &suffix).into_bytes().into_iter().map(char::from);
            let escaped = whole.map(|letter| match is_plain(letter) || "!,[]".contains(letter) {
                true => letter.to_string(),
                false => format!("%{:02X}", u32::from(letter)),
            });
            format!("!<{}>", String::from_iter(escaped))
        }
    }
    .into()
}
