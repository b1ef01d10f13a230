//! A tree as text in its format, for a document that differs from its content by what it inherits or by its secrets.

use std::fmt::Write as _;

use quorate_proto::v1::ConfigFormat;

use crate::tree::{Kind, Node, Quotes, Scalar, field};

/// The text with each secret in the place of its placeholder, and nothing else changed. `None` if a place is unknown.
pub(crate) fn splice(format: ConfigFormat, text: &str, sections: &mut [Node]) -> Option<String> {
    let mut filled = Vec::new();
    for section in sections {
        let _ = section.each_scalar(&mut |_, scalar| {
            filled.extend(scalar.is_secret.then(|| scalar.clone()));
            Ok(())
        });
    }
    filled.sort_by_key(|one| one.span.as_ref().map(|span| span.start));
    // An alias has the place of its anchor.
    filled.dedup_by_key(|one| one.span.clone());
    let (mut out, mut done) = (String::new(), 0);
    for Scalar {
        text: value, span, ..
    } in filled
    {
        let span = span?;
        out.push_str(text.get(done..span.start)?);
        out.push_str(&match format {
            ConfigFormat::Properties => property(&value, false),
            ConfigFormat::Env => variable(&value),
            _ => quoted(&value),
        });
        done = span.end;
    }
    Some(out + text.get(done..)?)
}

/// Comments are lost.
pub(crate) fn render(format: ConfigFormat, tree: &Node) -> String {
    let mut out = String::new();
    match (format, &tree.kind) {
        (_, Kind::Scalar(text)) => out.push_str(&text.text),
        (ConfigFormat::Yaml, _) => {
            yaml(&mut out, tree, 0);
            out = format!("{}\n", out.trim_start());
        }
        (ConfigFormat::Toml, _) => toml(&mut out, "", tree),
        (ConfigFormat::Properties, Kind::Map(map)) => {
            for (key, value) in map {
                if let Kind::Scalar(value) = &value.kind {
                    let (key, value) = (property(key, true), property(&value.text, false));
                    let _ = writeln!(out, "{key}={value}");
                }
            }
        }
        _ => out = serde_json::to_string_pretty(tree).unwrap_or_default() + "\n",
    }
    out
}

/// Follows a key's colon, or an item's dash.
fn yaml(out: &mut String, node: &Node, indent: usize) {
    if let Some(tag) = &node.tag {
        let _ = write!(out, " {tag}");
    }
    let mut entry = |head: &str, value| {
        let _ = write!(out, "\n{:indent$}{head}", "");
        yaml(out, value, indent + 2);
    };
    match &node.kind {
        Kind::Map(map) if !map.is_empty() => {
            for (key, value) in map {
                entry(&format!("{}:", spelled(key, value.key_quotes)), value);
            }
        }
        Kind::List(items) if !items.is_empty() => items.iter().for_each(|item| entry("-", item)),
        Kind::Map(_) => out.push_str(" {}"),
        Kind::List(_) => out.push_str(" []"),
        Kind::Scalar(value) => drop(write!(out, " {}", scalar(value))),
    }
}

/// A line with a dotted key for each value.
fn toml(out: &mut String, key: &str, node: &Node) {
    match &node.kind {
        Kind::Map(map) if key.is_empty() || !map.is_empty() => {
            map.iter()
                .for_each(|(inner, value)| toml(out, &field(key, &name(inner)), value));
        }
        _ => drop(writeln!(out, "{key} = {}", inline_toml(node))),
    }
}

fn inline_toml(node: &Node) -> String {
    match &node.kind {
        Kind::Map(map) => {
            let fields = map
                .iter()
                .map(|(key, value)| format!("{} = {}", name(key), inline_toml(value)));
            format!("{{{}}}", Vec::from_iter(fields).join(", "))
        }
        Kind::List(items) => format!(
            "[{}]",
            Vec::from_iter(items.iter().map(inline_toml)).join(", ")
        ),
        Kind::Scalar(value) => scalar(value),
    }
}

/// A key of TOML.
fn name(key: &str) -> String {
    spelled(key, Quotes::for_name(key))
}

fn scalar(value: &Scalar) -> String {
    spelled(&value.text, value.quotes)
}

fn spelled(text: &str, quotes: Quotes) -> String {
    match quotes {
        _ if text.contains(char::is_control) => quoted(text),
        Quotes::None => text.to_owned(),
        Quotes::Single => format!("'{}'", text.replace('\'', "''")),
        Quotes::Double => quoted(text),
    }
}

/// A string that YAML, JSON and TOML read alike.
fn quoted(text: &str) -> String {
    let escaped = text.chars().map(|letter| match letter {
        '"' | '\\' => format!("\\{letter}"),
        '\n' => "\\n".to_owned(),
        _ if letter.is_control() || "\u{2028}\u{2029}\u{feff}\u{fffe}\u{ffff}".contains(letter) => {
            format!("\\u{:04x}", u32::from(letter))
        }
        _ => letter.to_string(),
    });
    format!("\"{}\"", String::from_iter(escaped))
}

/// A value of a `.env` file, in single quotes if they can hold it. A shell and Compose expand no `$` in those.
fn variable(text: &str) -> String {
    // Only some readers know escapes in single quotes.
    if !(text.contains(['\'', '\r']) || text.contains(r"\\") || text.ends_with('\\')) {
        return format!("'{text}'");
    }
    let text = text.replace('\\', r"\\").replace('"', "\\\"");
    format!("\"{}\"", text.replace('\r', r"\r"))
}

/// In ASCII, since some readers of properties expect Latin-1.
fn property(text: &str, is_key: bool) -> String {
    let escaped = text
        .encode_utf16()
        .enumerate()
        .map(|(index, unit)| match u8::try_from(unit) {
            Ok(b'\\') => "\\\\".to_owned(),
            Ok(byte @ (b' ' | b'=' | b':' | b'#' | b'!')) if is_key || index == 0 => {
                format!("\\{}", char::from(byte))
            }
            Ok(byte @ b' '..=b'~') => char::from(byte).to_string(),
            _ => format!("\\u{unit:04x}"),
        });
    escaped.collect()
}
