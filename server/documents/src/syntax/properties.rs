//! Java's properties, in UTF-8. The keys stay flat, since `a` and `a.b` may both have a value.

use std::collections::BTreeMap;
use std::str::Chars;

use super::{Source, json_number};
use crate::tree::{Kind, Node, Problem};

const BLANKS: [char; 3] = [' ', '\t', '\x0c'];

pub(super) fn parse(source: &Source<'_>) -> Result<Node, Problem> {
    let text = source.text.replace("\r\n", "\n").replace('\r', "\n");
    let mut lines = text
        .lines()
        .map(|line| line.trim_start_matches(BLANKS))
        .zip(1..);
    let mut map = BTreeMap::new();
    while let Some((first, number)) = lines.next() {
        if first.is_empty() || first.starts_with(['#', '!']) {
            continue;
        }
        let (mut line, mut last, place) = (first.to_owned(), first, source.line(number));
        while (last.len() - last.trim_end_matches('\\').len()) % 2 == 1 {
            line.pop();
            last = lines.next().map_or("", |(next, _)| next);
            line.push_str(last);
        }
        let (key, value) = split(&line);
        let invalid = || place.problem(key, "\\u must have four hexadecimal digits of a character");
        let (key, value) = unescape(key).zip(unescape(value)).ok_or_else(invalid)?;
        let literal = json_number(&value)
            .or_else(|| ["true", "false"].contains(&&*value).then(|| value.clone()));
        // As in Java, a later line wins.
        map.insert(
            key,
            Node {
                place,
                kind: Kind::bare(value, literal),
            },
        );
    }
    Ok(Node {
        place: source.line(0),
        kind: Kind::Map(map),
    })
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
    (
        key,
        rest.strip_prefix(['=', ':'])
            .unwrap_or(rest)
            .trim_start_matches(BLANKS),
    )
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
