//! The events of yaml-rust2, a parser of YAML 1.2, with a bound on its lookahead.

use std::cell::Cell;
use std::str::Chars;

use yaml_rust2::parser::{Event as Parsed, Parser};
use yaml_rust2::scanner::TScalarStyle;

use crate::compose::{Event, Start, compose};
use crate::node::{Location, Node, Style};
use crate::{Error, Limit, Rules, Why};

/// The parser keeps every token of a collection in brackets until it knows whether that is a key. They take about half so
/// many bytes. Brackets in a quoted string count too, so a lower limit would refuse a large JSON text in one.
const MAX_LOOKAHEAD: usize = 125 << 20;
/// Before an event, the parser may already have read so many letters of the next collection.
const BUFFERED_LETTERS: usize = 32;

pub(crate) fn load(text: &str, rules: &Rules) -> Result<Vec<Node>, Error> {
    // A block scalar that reaches the limit holds no tokens, so the next attempt reads it without one.
    let mut blocks = Vec::new();
    loop {
        let known = blocks.len();
        let result = attempt(text, rules, &mut blocks);
        if blocks.len() == known {
            return result;
        }
    }
}

/// `blocks` has the numbers of the events that are known to be large block scalars.
fn attempt(text: &str, rules: &Rules, blocks: &mut Vec<usize>) -> Result<Vec<Node>, Error> {
    let (lookahead, is_limited) = (&Cell::new(0), &Cell::new(true));
    let mut parser = Parser::new(Letters {
        letters: text.chars(),
        since_bracket: BUFFERED_LETTERS,
        is_limited,
        lookahead,
    });
    let mut events = 0;
    let mut next = || {
        loop {
            events += 1;
            is_limited.set(rules.limits_lookahead && !blocks.contains(&events));
            let next = parser.next_token();
            if lookahead.replace(0) > MAX_LOOKAHEAD {
                if let Ok((Parsed::Scalar(_, written, ..), _)) = next
                    && style(written) == Style::Block
                {
                    blocks.push(events);
                }
                return Err(Why::Exceeds(Limit::Values).at(0));
            }
            let (parsed, mark) = next
                .map_err(|error| Why::Syntax(error.info().to_owned()).at(error.marker().line()))?;
            if let Some(event) = event(parsed, mark.line(), mark.col()) {
                return Ok((event, mark.line()));
            }
        }
    };
    compose(&mut next, rules)
}

fn event(parsed: Parsed, line: usize, column: usize) -> Option<Event> {
    let (start, anchor, tag) = match parsed {
        Parsed::Scalar(text, written, anchor, tag) => {
            let location = Location::Start { line, column };
            (Start::Scalar(text, style(written), location), anchor, tag)
        }
        Parsed::SequenceStart(anchor, tag) => (Start::Sequence, anchor, tag),
        Parsed::MappingStart(anchor, tag) => (Start::Mapping, anchor, tag),
        Parsed::Alias(anchor) => return Some(Event::Alias(anchor.to_string())),
        Parsed::SequenceEnd | Parsed::MappingEnd | Parsed::StreamEnd => return Some(Event::End),
        _ => return None,
    };
    let anchor = (anchor > 0).then(|| anchor.to_string());
    Some(Event::Node(start, anchor, tag))
}

fn style(written: TScalarStyle) -> Style {
    match written {
        TScalarStyle::Plain => Style::Plain,
        TScalarStyle::SingleQuoted => Style::SingleQuoted,
        TScalarStyle::DoubleQuoted => Style::DoubleQuoted,
        TScalarStyle::Literal | TScalarStyle::Folded => Style::Block,
    }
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
