//! Splits a file into policy documents and validates them, with the line numbers of the file.

use std::collections::BTreeMap;

use quorate_policy::{Document, Problem, Scope};
use quorate_types::Error;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use crate::invalid;

/// Maximum size of a policy file. A change holds its documents twice, and those that it replaces. It must fit into one
/// log entry.
pub const MAX_FILE_BYTES: usize = 256 << 10;
const MAX_DOCUMENTS: usize = 500;
/// Size at which an error stops listing problems. A gRPC status travels in a header, whose size clients limit.
const MAX_MESSAGE_BYTES: usize = 4 << 10;

/// A valid document, and its author's text.
#[derive(Clone)]
pub struct Source {
    pub(crate) text: String,
    pub document: Document,
}

/// Reads YAML documents separated by `---`, a JSON document, or a JSON array of them. `stored_defaults` supplies the
/// defaults of a namespace for which the file has none.
///
/// # Errors
/// `InvalidArgument`, with one problem on each line.
pub fn read(
    text: &str,
    namespace: &str,
    stored_defaults: impl Fn(&str) -> Option<Document>,
) -> Result<Vec<Source>, Error> {
    if text.len() > MAX_FILE_BYTES {
        let max = MAX_FILE_BYTES >> 10;
        return Err(invalid(format!(
            "the file is larger than {max} KiB; split it"
        )));
    }
    let text = normalized(text);
    if text.trim_start().starts_with('[')
        && let Err(error) = serde_json::from_str::<IgnoredAny>(&text)
    {
        return Err(invalid(format!(
            "line {}: the JSON array is invalid: {error}",
            error.line()
        )));
    }
    let pieces = pieces(&text);
    if pieces.is_empty() {
        let why = "the file has no policy document; a document begins with 'service: NAME'";
        return Err(invalid(why));
    }
    if pieces.len() > MAX_DOCUMENTS {
        let why = format!("the file has more than {MAX_DOCUMENTS} documents; split it");
        return Err(invalid(why));
    }
    let own_defaults = defaults_in(&text, namespace);
    let defaults = |name: &str| {
        own_defaults
            .get(name)
            .cloned()
            .or_else(|| stored_defaults(name))
    };
    let (mut sources, mut problems) = (Vec::new(), Vec::new());
    let mut first_lines = BTreeMap::new();
    for &(line, piece) in &pieces {
        match Document::validate(piece, namespace, defaults) {
            Ok(document) => {
                let scope = document.scope();
                if let Some(first) = first_lines.insert(scope.clone(), line) {
                    problems.push(format!(
                        "line {line}: service: {scope} already has a document at line {first}; merge the two"
                    ));
                }
                let text = format!("{}\n", piece.trim_end());
                sources.push(Source { text, document });
            }
            Err(found) => problems.extend(found.0.into_iter().map(|problem| {
                let start = (pieces.len() > 1).then_some(line);
                let line = problem.line.map(|own| own + line - 1).or(start);
                Problem { line, ..problem }.to_string()
            })),
        }
    }
    if problems.is_empty() {
        return Ok(sources);
    }
    Err(rejection(&problems))
}

/// The readable defaults in a file, by namespace.
pub fn defaults_in(text: &str, namespace: &str) -> BTreeMap<String, Document> {
    let defaults = |(_, piece): (u32, &str)| {
        let document = Document::parse(piece, namespace).ok()?;
        match document.scope().clone() {
            Scope::Namespace(name) => Some((name, document)),
            Scope::Service(_) => None,
        }
    };
    let text = normalized(text);
    pieces(&text).into_iter().filter_map(defaults).collect()
}

/// An error with as many of the problems as fit, one on each line.
pub(super) fn rejection(problems: &[String]) -> Error {
    let mut bytes = 0;
    let fitting = problems.iter().take_while(|problem| {
        let has_room = bytes < MAX_MESSAGE_BYTES;
        bytes += problem.len();
        has_room
    });
    let mut lines: Vec<String> = fitting.cloned().collect();
    if lines.len() < problems.len() {
        lines.push(format!(
            "and {} more problems",
            problems.len() - lines.len()
        ));
    }
    invalid(lines.join("\n"))
}

/// An editor's line endings and byte order mark are no change of a document.
fn normalized(text: &str) -> String {
    let text = text.trim_start_matches('\u{feff}');
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// The text of each document, with the number of its first line.
fn pieces(text: &str) -> Vec<(u32, &str)> {
    if let Ok(items) = serde_json::from_str::<Vec<&RawValue>>(text) {
        let (mut line, mut position) = (1, 0);
        let located = items.into_iter().map(RawValue::get).map(|item| {
            let start = item.as_ptr().addr() - text.as_ptr().addr();
            line += text[position..start].matches('\n').count() as u32;
            position = start;
            (line, item)
        });
        return located.collect();
    }
    let mut pieces = Vec::new();
    let (mut first_line, mut start, mut position) = (1, 0, 0);
    // Comments and directives belong to the document that follows them.
    let (mut has_content, mut has_marker) = (false, false);
    for (number, line) in (1..).zip(text.split_inclusive('\n')) {
        let marked = line.strip_prefix("---");
        let marked = marked.filter(|rest| rest.chars().next().is_none_or(char::is_whitespace));
        if marked.is_some() {
            if has_content {
                pieces.push((first_line, &text[start..position]));
            }
            if has_content || has_marker {
                (first_line, start) = (number, position);
            }
            (has_content, has_marker) = (false, true);
        }
        let content = marked.unwrap_or(line).trim();
        if start == position && content.is_empty() {
            (first_line, start) = (number + 1, position + line.len());
        }
        has_content |= !(content.is_empty() || content.starts_with(['#', '%']) || content == "...");
        position += line.len();
    }
    if has_content {
        pieces.push((first_line, &text[start..]));
    }
    pieces
}
