//! `.env` files, as python-dotenv reads them without expanding variables. A line that it would skip is a mistake here.

use super::{Source, untyped};
use crate::tree::{Kind, Map, Node, Problem, Quotes};

const BREAKS: [char; 2] = ['\r', '\n'];

pub(super) fn parse(source: &Source<'_>) -> Result<Node, Problem> {
    let (mut map, mut rest) = (Map::new(), source.text.trim_start());
    while !rest.is_empty() {
        let place = source.at(source.offset(rest));
        // No message quotes the line, which may be a part of a password.
        let mistake = |why| place.problem("", why);
        let expected = "expected NAME=VALUE, or a comment after #";
        if let Some(after) = rest.strip_prefix("export")
            && after.starts_with(is_blank)
        {
            rest = skip_blanks(after);
        }
        if !rest.starts_with('#') {
            let (key, after) = key(rest).ok_or_else(|| mistake(expected))?;
            rest = skip_blanks(after);
            // A name alone has no value.
            if let Some(after) = rest.strip_prefix('=') {
                let start = source.offset(skip_blanks(after));
                let unclosed = || mistake("the value's quote is never closed; close it");
                let mut kind;
                (kind, rest) = value(after).ok_or_else(unclosed)?;
                source.locate(&mut kind, |_| Some(start..source.offset(rest)));
                if !ends_line(rest) {
                    return Err(mistake(
                        "text follows the value's closing quote; put the whole value in quotes, and a \\ before each quote in it",
                    ));
                }
                // As in a shell, a later line wins.
                if map.insert(key.to_owned(), Node::new(place, kind)).is_none() {
                    source.count_node(place)?;
                }
            } else if !ends_line(rest) {
                return Err(mistake(expected));
            }
        }
        rest = rest[line(rest).len()..].trim_start();
    }
    Ok(Node::new(source.line(0), Kind::Map(map)))
}

fn is_blank(letter: char) -> bool {
    letter.is_whitespace() && !BREAKS.contains(&letter)
}

fn skip_blanks(text: &str) -> &str {
    text.trim_start_matches(is_blank)
}

fn line(text: &str) -> &str {
    &text[..text.find(BREAKS).unwrap_or(text.len())]
}

/// Whether at most a comment is left of the line.
fn ends_line(text: &str) -> bool {
    let next = skip_blanks(text).chars().next();
    next.is_none_or(|letter| letter == '#' || BREAKS.contains(&letter))
}

/// The name, and the text after it.
fn key(text: &str) -> Option<(&str, &str)> {
    let parts = match text.strip_prefix('\'') {
        Some(quoted) => quoted.split_once('\'')?,
        None => {
            let end = text.find(|letter: char| letter.is_whitespace() || "=#".contains(letter));
            text.split_at(end.unwrap_or(text.len()))
        }
    };
    (!parts.0.is_empty()).then_some(parts)
}

/// The value after an `=`, and the text after it. `None` if its quote is not closed.
fn value(text: &str) -> Option<(Kind, &str)> {
    let start = skip_blanks(text);
    if let Some(inner) = start.strip_prefix('\'') {
        return quoted(inner, '\'', Quotes::Single);
    }
    if let Some(inner) = start.strip_prefix('"') {
        return quoted(inner, '"', Quotes::Double);
    }
    // A comment begins only after a blank, so `COLOR=#fff` has a value.
    let whole = line(text);
    let mut marks = whole.match_indices('#').map(|(at, _)| &whole[..at]);
    let written = marks.find(|before| before.ends_with(is_blank));
    let written = written.unwrap_or(whole).trim_end();
    let value = skip_blanks(written).to_owned();
    Some((untyped(value), &text[written.len()..]))
}

fn quoted(text: &str, quote: char, quotes: Quotes) -> Option<(Kind, &str)> {
    let (mut value, mut letters) = (String::new(), text.chars());
    loop {
        let next = letters.next()?;
        let following = letters.clone().next();
        match (next, following.and_then(|letter| escaped(letter, quotes))) {
            ('\\', Some(letter)) => {
                value.push(letter);
                letters.next();
            }
            // A file from Windows has the same values.
            ('\r', _) => value.extend((following != Some('\n')).then_some('\n')),
            _ if next == quote => return Some((Kind::quoted(value, quotes), letters.as_str())),
            _ => value.push(next),
        }
    }
}

/// The meaning of a letter after a backslash. Before any other letter, the backslash stays.
fn escaped(letter: char, quotes: Quotes) -> Option<char> {
    Some(match letter {
        '\\' | '\'' => letter,
        _ if quotes == Quotes::Single => return None,
        '"' => letter,
        'a' => '\x07',
        'b' => '\x08',
        'f' => '\x0c',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\x0b',
        _ => return None,
    })
}
