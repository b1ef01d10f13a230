//! Loads YAML or JSON text, with the line of each field, and bounds what aliases expand to.
//!
//! Every scalar but null becomes a string, and the field decides its type: the version `1.10` and the zone `no` stay
//! text. `yaml_rust2`'s own loader guesses types and keeps no lines.

use std::collections::HashMap;

use serde_json::{Map, Value};
use yaml_rust2::parser::Parser;
use yaml_rust2::scanner::TScalarStyle;
use yaml_rust2::{Event, ScanError};

use super::{Lines, MAX_DOCUMENT_BYTES};
use crate::problem::{MAX_PROBLEMS, Problem, child};

/// Levels of lists and mappings. A valid document has at most six.
const MAX_DEPTH: usize = 12;
/// Nodes plus bytes of text, with aliases expanded.
const MAX_SIZE: usize = 2 * MAX_DOCUMENT_BYTES;

pub(super) struct Loaded {
    pub(super) value: Value,
    pub(super) lines: Lines,
    /// The problems that leave the rest of the document readable.
    pub(super) problems: Vec<Problem>,
}

/// A list or mapping whose end has not been read.
struct Open {
    value: Value,
    path: String,
    anchor: usize,
    /// The document's size before it.
    start: usize,
    /// The key whose value comes next.
    key: Option<String>,
    /// The mappings of its `<<` key.
    merged: Vec<Value>,
}

#[derive(Default)]
struct Loader {
    open: Vec<Open>,
    /// The anchored values, each with its size.
    anchors: HashMap<usize, (Value, usize)>,
    size: usize,
    root: Option<Value>,
    lines: Lines,
    problems: Vec<Problem>,
}

pub(super) fn load(text: &str) -> Result<Loaded, Problem> {
    let text = prepare(text)?;
    let mut parser = Parser::new_from_str(&text);
    let mut loader = Loader::default();
    loop {
        match parser.next_token().map_err(|error| syntax(&error, &text))? {
            (Event::StreamEnd, _) => break,
            (event, mark) => {
                let line = mark.line() as u32;
                let result = loader.event(event, line);
                result.map_err(|(message, fix)| at(line, message, fix))?;
            }
        }
    }
    let fix = "start with \"service: NAME\"";
    Ok(Loaded {
        value: (loader.root).ok_or_else(|| at(1, "the document is empty", fix))?,
        lines: loader.lines,
        problems: loader.problems,
    })
}

fn at(line: u32, message: impl Into<String>, fix: &str) -> Problem {
    Problem {
        line: Some(line),
        ..Problem::new("", message, fix)
    }
}

/// Rejects what the parser would misread, and rewrites the valid tabs and escapes that it would reject.
fn prepare(text: &str) -> Result<String, Problem> {
    if text.len() > MAX_DOCUMENT_BYTES {
        let message = format!("the document has {} bytes", text.len());
        let fix =
            format!("shorten it to {MAX_DOCUMENT_BYTES}, for example with namespace defaults");
        return Err(Problem::new("", message, fix));
    }
    let text = text.trim_start_matches('\u{feff}');
    // The parser takes a NUL for the end of the text.
    let is_forbidden = |c: char| c.is_control() && !matches!(c, '\t' | '\n' | '\r');
    if let Some(index) = text.find(is_forbidden) {
        let line = text[..index].split('\n').count() as u32;
        let fix = "remove it, and save the file as UTF-8";
        return Err(at(line, "the text has a control character", fix));
    }
    if serde_json::from_str::<Value>(text).is_err() {
        return Ok(text.replace(":\t", ": "));
    }
    Ok(join_surrogates(&text.replace('\t', " ")))
}

/// Replaces the escaped surrogate pairs of valid JSON, which YAML does not have, with their characters.
fn join_surrogates(json: &str) -> String {
    let mut joined = String::new();
    let mut rest = json;
    while let Some(index) = rest.find('\\') {
        joined.push_str(&rest[..index]);
        let escape = &rest[index..];
        let pair = escape.get(..r"\ud83d\ude00".len());
        let pair = pair
            .filter(|pair| pair.starts_with("\\u"))
            .and_then(|pair| {
                let decoded: String = serde_json::from_str(&format!("\"{pair}\"")).ok()?;
                (decoded.chars().count() == 1).then_some((decoded, pair.len()))
            });
        let (text, length) = pair.unwrap_or_else(|| (escape.chars().take(2).collect(), 2));
        joined.push_str(&text);
        rest = escape.get(length..).unwrap_or_default();
    }
    joined + rest
}

fn syntax(error: &ScanError, text: &str) -> Problem {
    let line = error.marker().line().min(text.lines().count()).max(1);
    let content = text.lines().nth(line - 1).unwrap_or_default();
    let fix = if content.trim_start_matches(' ').starts_with('\t') {
        "indent with spaces, not tabs"
    } else if text.lines().take(line).any(|line| line.contains('\u{a0}')) {
        "replace the non-breaking spaces on or before this line with ordinary ones"
    } else if content.contains('*') && error.info().contains("anchor") {
        "put quotes around a value that starts with *"
    } else {
        "check the indentation, brackets and quotes up to this line"
    };
    let message = format!("invalid YAML or JSON: {}", error.info().escape_debug());
    at(line as u32, message.replace("\\'", "'"), fix)
}

fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(fields) => 1 + fields.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

/// A message and a fix.
type Fatal = (&'static str, &'static str);

impl Loader {
    fn event(&mut self, event: Event, line: u32) -> Result<(), Fatal> {
        let start = self.size;
        match event {
            Event::SequenceStart(anchor, _) => self.start(Vec::<Value>::new().into(), anchor, line),
            Event::MappingStart(anchor, _) => self.start(Map::new().into(), anchor, line),
            Event::SequenceEnd | Event::MappingEnd => self.end(line),
            Event::Scalar(text, style, anchor, _) => {
                let is_null = style == TScalarStyle::Plain
                    && matches!(text.as_str(), "" | "~" | "null" | "Null" | "NULL");
                // As after a final `---`.
                if is_null && self.open.is_empty() {
                    return Ok(());
                }
                self.begin(1 + text.len(), 0, line)?;
                let value = if is_null { Value::Null } else { text.into() };
                self.finish(value, anchor, start, line)
            }
            Event::Alias(anchor) => {
                let inside = ("an alias is inside its own anchor", "remove it");
                let (value, size) = self.anchors.get(&anchor).cloned().ok_or(inside)?;
                self.begin(size, depth(&value), line)?;
                self.finish(value, 0, start, line)
            }
            _ => Ok(()),
        }
    }

    /// Accounts for a node that starts on `line`, and returns its path.
    fn begin(&mut self, size: usize, depth: usize, line: u32) -> Result<String, Fatal> {
        self.size += size;
        if self.root.is_some() {
            let fix = "put each service's document in a file of its own";
            return Err(("a second document starts here", fix));
        }
        if self.size > MAX_SIZE {
            let message = "the document is too large with its aliases expanded";
            return Err((message, "use fewer aliases"));
        }
        if self.open.len() + depth > MAX_DEPTH {
            let fix = "check the brackets and the indentation";
            return Err(("lists and mappings are nested too deeply", fix));
        }
        let Some(parent) = self.open.last() else {
            return Ok(String::new());
        };
        Ok(match (&parent.value, &parent.key) {
            (Value::Array(items), _) => {
                let path = format!("{}[{}]", parent.path, items.len());
                self.lines.0.entry(path.clone()).or_insert(line);
                path
            }
            (_, key) => child(&parent.path, key.as_deref().unwrap_or_default()),
        })
    }

    fn start(&mut self, value: Value, anchor: usize, line: u32) -> Result<(), Fatal> {
        let start = self.size;
        let path = self.begin(1, 1, line)?;
        self.open.push(Open {
            value,
            path,
            anchor,
            start,
            key: None,
            merged: Vec::new(),
        });
        Ok(())
    }

    fn end(&mut self, line: u32) -> Result<(), Fatal> {
        let Some(mut open) = self.open.pop() else {
            return Ok(());
        };
        for other in open.merged {
            let (Value::Object(own), Value::Object(other)) = (&mut open.value, other) else {
                return Err((
                    "the value of << is not a mapping",
                    "give it an alias of one",
                ));
            };
            for (key, value) in other {
                own.entry(key).or_insert(value);
            }
        }
        self.finish(open.value, open.anchor, open.start, line)
    }

    /// Adds a complete node to its parent.
    fn finish(
        &mut self,
        value: Value,
        anchor: usize,
        start: usize,
        line: u32,
    ) -> Result<(), Fatal> {
        if anchor != 0 {
            let anchored = (value.clone(), self.size - start);
            self.anchors.insert(anchor, anchored);
        }
        let Some(parent) = self.open.last_mut() else {
            self.root = Some(value);
            return Ok(());
        };
        match (&mut parent.value, parent.key.take(), value) {
            (Value::Array(items), _, value) => items.push(value),
            (_, Some(key), Value::Array(others)) if key == "<<" => parent.merged.extend(others),
            (_, Some(key), other) if key == "<<" => parent.merged.push(other),
            (Value::Object(fields), Some(key), value) => {
                fields.entry(key).or_insert(value);
            }
            (fields, _, Value::String(key)) => {
                let path = child(&parent.path, &key);
                let first = *self.lines.0.entry(path.clone()).or_insert(line);
                if fields.get(&key).is_some() && self.problems.len() <= MAX_PROBLEMS {
                    let message = format!("duplicate key, first given on line {first}");
                    let problem = at(line, message, "remove one of the two, or combine them");
                    self.problems.push(Problem {
                        field: path,
                        ..problem
                    });
                }
                parent.key = Some(key);
            }
            _ => {
                let fix = "write NAME: VALUE, and put quotes around a value that starts with {";
                return Err(("a key is not a name", fix));
            }
        }
        Ok(())
    }
}
