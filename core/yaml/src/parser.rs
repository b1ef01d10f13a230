//! The events of granit-parser: YAML 1.2, with the indentation that libyaml and SnakeYAML accept too.

use granit_parser::{ErrorKind, Event as Parsed, Parser, ScalarStyle, ScanError, Span, options};

use crate::compose::{Event, Start, compose, split_tag};
use crate::node::{Location, Node, Style};
use crate::{Error, Limit, Rules, Why};

/// Reads the root of each of a text's documents.
///
/// # Errors
/// The first mistake, or a limit.
pub fn load(text: &str, rules: &Rules) -> Result<Vec<Node>, Error> {
    // Above the limit that `compose` checks, which also counts aliases.
    let depth = rules.max_depth + 2;
    let options = options! {
        block_scalar_eof_without_line_feed: true,
        block_nesting_limit: depth,
        flow_nesting_limit: depth,
    };
    let parser = Parser::new_from_str_with_options(text, options);
    let mut events = parser.filter_map(|parsed| match parsed {
        Ok((parsed, span)) => Some(Ok((event(text, parsed, span)?, span.start.line()))),
        Err(error) => Some(Err(mistake(&error))),
    });
    compose(&mut || events.next().unwrap_or(Ok((Event::End, 0))), rules)
}

fn mistake(error: &ScanError) -> Error {
    let why = match error.kind() {
        ErrorKind::RecursionLimitExceeded => Why::Exceeds(Limit::Depth),
        _ => Why::Syntax(error.info().to_string()),
    };
    why.at(error.marker().line())
}

fn event(text: &str, parsed: Parsed<'_>, span: Span) -> Option<Event> {
    let anchor = parsed.anchor_id().map(|id| id.to_string());
    let tag = (parsed.tag()).map(|tag| split_tag([tag.handle(), tag.suffix()].concat()));
    let start = match parsed {
        Parsed::Scalar { value, style, .. } => {
            let mut bytes = span.byte_range().unwrap_or_default();
            let (value, style) = match style {
                ScalarStyle::Plain { implicit: true, .. } => ("".into(), Style::Plain),
                ScalarStyle::Plain { .. } => (value, Style::Plain),
                ScalarStyle::SingleQuoted { .. } => (value, Style::SingleQuoted),
                ScalarStyle::DoubleQuoted { .. } => (value, Style::DoubleQuoted),
                _ => (value, Style::Block),
            };
            // A block's span begins after its header.
            if style == Style::Block && !value.is_empty() {
                bytes.start = text[..bytes.start].rfind(['|', '>']).unwrap_or(bytes.start);
            }
            Start::Scalar(value.into_owned(), style, Location::Bytes(bytes))
        }
        Parsed::SequenceStart { .. } => Start::Sequence,
        Parsed::MappingStart { .. } => Start::Mapping,
        Parsed::Alias { anchor_id, .. } => return Some(Event::Alias(anchor_id.to_string())),
        Parsed::SequenceEnd { .. } | Parsed::MappingEnd { .. } => return Some(Event::End),
        _ => return None,
    };
    Some(Event::Node(start, anchor, tag))
}
