//! The loaded values. An alias shares its anchor's content.

use std::ops::Range;
use std::rc::Rc;

/// A scalar, a list or a mapping, at one place of the text.
#[derive(Clone, Debug)]
pub struct Node {
    /// From 1.
    pub line: usize,
    /// Whether it is an alias, or the key or the value of a merged entry.
    pub is_copy: bool,
    pub(crate) content: Rc<Content>,
}

#[derive(Debug)]
pub(crate) struct Content {
    kind: Kind,
    tag: Option<Box<str>>,
    pub(crate) weight: Weight,
}

/// The measures of a node with its aliases expanded.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Weight {
    /// The number of nodes, without the keys that are scalars.
    pub(crate) values: usize,
    pub(crate) text_bytes: usize,
    pub(crate) tag_bytes: usize,
    /// The number of levels below the node.
    pub(crate) height: usize,
}

/// The content of a node.
#[derive(Debug)]
pub enum Kind {
    /// One value.
    Scalar(Scalar),
    /// A list.
    Sequence(Vec<Node>),
    /// Keys and values in the author's order, with those of `<<` in its place.
    Mapping(Vec<(Node, Node)>),
}

/// One value, of no type yet.
#[derive(Debug)]
pub struct Scalar {
    /// The value, without quotes and escapes.
    pub text: String,
    /// The way in which it is written.
    pub style: Style,
    /// Whether it has a tag such as `!!str`.
    pub is_tagged_string: bool,
    pub(crate) location: Location,
}

/// The way in which a scalar is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// Without quotes.
    Plain,
    /// In `'`.
    SingleQuoted,
    /// In `"`.
    DoubleQuoted,
    /// After `|` or `>`.
    Block,
}

/// A scalar's place, as each parser reports it.
#[derive(Debug)]
pub(crate) enum Location {
    /// The first letter, or that of a block's content. The line is from 1, and the column in characters from 0.
    Start { line: usize, column: usize },
    /// With its anchor, its tag, and a block's trailing line breaks.
    Bytes(Range<usize>),
}

impl Node {
    pub(crate) fn new(line: usize, kind: Kind, tag: Option<Box<str>>) -> Self {
        let mut weight = Weight {
            values: 1,
            text_bytes: 0,
            tag_bytes: tag.as_ref().map_or(0, |tag| tag.len()),
            height: 0,
        };
        match &kind {
            Kind::Scalar(scalar) => weight.text_bytes = scalar.text.len(),
            Kind::Sequence(items) => items.iter().for_each(|item| weight.add(item)),
            Kind::Mapping(entries) => {
                for (key, value) in entries {
                    match key.scalar() {
                        Some(key) => weight.text_bytes += key.text.len(),
                        None => weight.add(key),
                    }
                    weight.add(value);
                }
            }
        }
        Self {
            line,
            is_copy: false,
            content: Rc::new(Content { kind, tag, weight }),
        }
    }

    pub(crate) fn copy(&self) -> Self {
        Self {
            is_copy: true,
            ..self.clone()
        }
    }

    /// The node's scalar, items or entries.
    pub fn kind(&self) -> &Kind {
        &self.content.kind
    }

    /// The node's tag, in a spelling that needs no `%TAG` directive.
    pub fn tag(&self) -> Option<&str> {
        self.content.tag.as_deref()
    }

    /// The node's scalar; `None` for a list or a mapping.
    pub fn scalar(&self) -> Option<&Scalar> {
        match self.kind() {
            Kind::Scalar(scalar) => Some(scalar),
            _ => None,
        }
    }
}

impl Weight {
    fn add(&mut self, child: &Node) {
        let child = child.content.weight;
        self.values += child.values;
        self.text_bytes += child.text_bytes;
        self.tag_bytes += child.tag_bytes;
        self.height = self.height.max(child.height + 1);
    }
}

impl Scalar {
    /// Whether its text decides its type.
    pub fn is_plain(&self) -> bool {
        self.style == Style::Plain && !self.is_tagged_string
    }

    /// Whether its text is a spelling of null, whatever its style.
    pub fn spells_null(&self) -> bool {
        matches!(&*self.text, "" | "~" | "null" | "Null" | "NULL")
    }

    /// The scalar's byte range in the loaded text, with its quotes or its block's header. `line_starts` has the byte
    /// offsets of the lines after the first.
    pub fn span(&self, text: &str, line_starts: &[usize]) -> Option<Range<usize>> {
        match &self.location {
            Location::Start { line, column } => {
                let line = (line.checked_sub(2)).map_or(Some(&0), |at| line_starts.get(at))?;
                self.span_from(text, line + text[*line..].char_indices().nth(*column)?.0)
            }
            Location::Bytes(range) => {
                let mut rest = text.get(range.clone())?;
                while rest.starts_with(['&', '!']) {
                    rest = rest.split_once(char::is_whitespace)?.1.trim_start();
                }
                let start = range.end - rest.len();
                Some(start..start + rest.trim_end().len())
            }
        }
    }

    fn span_from(&self, text: &str, start: usize) -> Option<Range<usize>> {
        let mut letters = text[start..].char_indices().peekable();
        let (at, last) = match self.style {
            Style::SingleQuoted | Style::DoubleQuoted => {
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
            Style::Plain | Style::Block => {
                let visible = self.text.chars().filter(|letter| !letter.is_whitespace());
                letters
                    .filter(|(_, letter)| !letter.is_whitespace())
                    .nth(visible.count().checked_sub(1)?)?
            }
        };
        let end = start + at + last.len_utf8();
        match self.style {
            Style::Block => Some(text[..start].rfind(['|', '>'])?..end),
            _ => Some(start..end),
        }
    }
}
