//! Java's properties, in UTF-8. The keys stay flat, since `a` and `a.b` may both have a value.

use std::str::Chars;

use super::{Source, untyped};
use crate::tree::{Kind, Map, Node, Problem};

const BLANKS: [char; 3] = [' ', '\t', '\x0c'];

pub(super) fn parse(source: &Source<'_>) -> Result<Vec<Node>, Problem> {
    let lines = source.text.lines().flat_map(|line| line.split('\r'));
    let mut lines = lines.zip(1..);
    let (mut sections, mut map, mut last_comment) = (Vec::new(), Map::new(), None);
    while let Some((whole, number)) = lines.next() {
        let first = whole.trim_start_matches(BLANKS);
        let comment = first.get(..1).filter(|mark| ["#", "!"].contains(mark));
        if comment.is_none() {
            last_comment = None;
        } else if source.given.has_sections() {
            // As in Spring, dashes beside a comment are a part of it.
            if comment != last_comment
                && first == whole
                && first[1..].trim_end_matches(BLANKS) == "---"
            {
                sections.extend(Some(std::mem::take(&mut map)).filter(|map| !map.is_empty()));
            } else {
                if map.is_empty() {
                    map = sections.pop().unwrap_or_default();
                }
                last_comment = comment;
            }
        }
        if first.is_empty() || comment.is_some() {
            continue;
        }
        let (mut line, mut last, place) = (first.to_owned(), first, source.line(number));
        while (last.len() - last.trim_end_matches('\\').len()) % 2 == 1 {
            line.pop();
            let next = lines.next().map_or(&last[last.len()..], |(next, _)| next);
            last = next.trim_start_matches(BLANKS);
            line.push_str(last);
        }
        let (key, value) = split(&line);
        let before_value = line.len() - value.len();
        let span = source.offset(first) + before_value..source.offset(last) + last.len();
        let invalid = || place.problem(key, "\\u must have four hexadecimal digits of a character");
        let (key, value) = unescape(key).zip(unescape(value)).ok_or_else(invalid)?;
        let mut kind = untyped(value);
        source.locate(&mut kind, |_| (before_value < first.len()).then_some(span));
        // As in Java, a later line wins.
        if map.insert(key, Node::new(place, kind)).is_none() {
            source.count_node(place)?;
        }
    }
    sections.push(map);
    let section = |map| Node::new(source.line(0), Kind::Map(map));
    Ok(sections.into_iter().map(section).collect())
}

fn split(line: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = line.find(|letter: char| {
        let ends = !is_escaped && (BLANKS.contains(&letter) || "=:".contains(letter));
        is_escaped = !is_escaped && letter == '\\';
        ends
    });
    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(BLANKS);
    let value = rest.strip_prefix(['=', ':']).unwrap_or(rest);
    (key, value.trim_start_matches(BLANKS))
}

fn unescape(text: &str) -> Option<String> {
    let (mut units, mut letters) = (Vec::new(), text.chars());
    while let Some(letter) = letters.next() {
        let letter = match (letter == '\\').then(|| letters.next()).flatten() {
            Some('u') => {
                units.push(code_unit(&mut letters)?);
                continue;
            }
            Some('t') => '\t',
            Some('n') => '\n',
            Some('r') => '\r',
            Some('f') => '\x0c',
            other => other.unwrap_or(letter),
        };
        units.extend_from_slice(letter.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).ok()
}

fn code_unit(letters: &mut Chars<'_>) -> Option<u16> {
    (0..4).try_fold(0, |unit, _| {
        Some(unit << 4 | letters.next()?.to_digit(16)? as u16)
    })
}
