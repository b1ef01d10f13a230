//! Reads YAML or JSON text as a JSON value, with the line of each field.
//!
//! Every scalar but null becomes a string, and the field decides its type: the version `1.10` and the zone `no` stay
//! text.

use quorate_yaml::{Error, Kind, Limit, Node, Repeats, Rules, Style, Why};
use serde_json::{Map, Value};

use super::{Lines, MAX_DOCUMENT_BYTES};
use crate::problem::{MAX_PROBLEMS, Problem, child};

const RULES: Rules = Rules {
    // A valid document has at most six levels.
    max_depth: 12,
    max_size: 2 * MAX_DOCUMENT_BYTES,
    repeats: Repeats::Keep,
    merges_quoted_key: true,
    ..Rules::DEFAULT
};

#[derive(Default)]
pub(super) struct Loaded {
    pub(super) value: Value,
    pub(super) lines: Lines,
    /// The problems that leave the rest of the document readable.
    pub(super) problems: Vec<Problem>,
}

pub(super) fn load(text: &str) -> Result<Loaded, Problem> {
    let text = prepare(text)?;
    let all = quorate_yaml::load(text, &RULES).map_err(|error| described(&error, text))?;
    // As after a final `---`.
    let mut roots = all.iter().filter(|root| !is_null(root));
    let fix = "start with \"service: NAME\"";
    let root = (roots.next()).ok_or_else(|| at(1, "the document is empty", fix))?;
    if let Some(second) = roots.next() {
        let fix = "put each service's document in a file of its own";
        return Err(at(second.line as u32, "a second document starts here", fix));
    }
    let mut loaded = Loaded::default();
    loaded.value = loaded.convert(root, Some(""))?;
    Ok(loaded)
}

fn at(line: u32, message: impl Into<String>, fix: &str) -> Problem {
    Problem {
        line: Some(line),
        ..Problem::new("", message, fix)
    }
}

/// The text without a byte order mark, unless it is too long or has a control character.
fn prepare(text: &str) -> Result<&str, Problem> {
    if text.len() > MAX_DOCUMENT_BYTES {
        let message = format!("the document has {} bytes", text.len());
        let fix =
            format!("shorten it to {MAX_DOCUMENT_BYTES}, for example with namespace defaults");
        return Err(Problem::new("", message, fix));
    }
    let text = text.trim_start_matches('\u{feff}');
    let is_forbidden = |c: char| c.is_control() && !matches!(c, '\t' | '\n' | '\r');
    if let Some(index) = text.find(is_forbidden) {
        let line = text[..index].split('\n').count() as u32;
        let fix = "remove it, and save the file as UTF-8";
        return Err(at(line, "the text has a control character", fix));
    }
    Ok(text)
}

fn described(error: &Error, text: &str) -> Problem {
    let (message, fix) = match &error.why {
        Why::Syntax(message) => return syntax(message, error.line, text),
        Why::Cycle => ("an alias is inside its own anchor", "remove it"),
        Why::ComplexKey | Why::RepeatedKey(_) => return not_a_name(error.line),
        Why::NotMergeable => (
            "the value of << is not a mapping",
            "give it an alias of one",
        ),
        Why::Exceeds(Limit::Depth) => (
            "lists and mappings are nested too deeply",
            "check the brackets and the indentation",
        ),
        Why::Exceeds(_) => (
            "the document is too large with its aliases expanded",
            "use fewer aliases",
        ),
    };
    at(error.line as u32, message, fix)
}

fn not_a_name(line: usize) -> Problem {
    let fix = "write NAME: VALUE, and put quotes around a value that starts with {";
    at(line as u32, "a key is not a name", fix)
}

fn syntax(message: &str, line: usize, text: &str) -> Problem {
    let line = line.min(text.lines().count()).max(1);
    let content = text.lines().nth(line - 1).unwrap_or_default();
    let fix = if content.trim_start_matches(' ').starts_with('\t') {
        "indent with spaces, not tabs"
    } else if text.lines().take(line).any(|line| line.contains('\u{a0}')) {
        "replace the non-breaking spaces on or before this line with ordinary ones"
    } else if content.contains('*') && message.contains("anchor") {
        "put quotes around a value that starts with *"
    } else {
        "check the indentation, brackets and quotes up to this line"
    };
    let message = format!("invalid YAML or JSON: {}", message.escape_debug());
    at(line as u32, message.replace("\\'", "'"), fix)
}

fn is_null(node: &Node) -> bool {
    (node.scalar()).is_some_and(|scalar| scalar.style == Style::Plain && scalar.spells_null())
}

impl Loaded {
    /// `path` is `None` inside a copy, whose problems have the line of the alias.
    fn convert(&mut self, node: &Node, path: Option<&str>) -> Result<Value, Problem> {
        let path = path.filter(|_| !node.is_copy);
        match node.kind() {
            Kind::Scalar(_) if is_null(node) => Ok(Value::Null),
            Kind::Scalar(scalar) => Ok(scalar.text.as_str().into()),
            Kind::Sequence(items) => {
                let items = items.iter().enumerate().map(|(index, item)| {
                    let path = path.map(|path| format!("{path}[{index}]"));
                    if let Some(path) = &path {
                        self.first_line(path, item);
                    }
                    self.convert(item, path.as_deref())
                });
                items.collect()
            }
            Kind::Mapping(entries) => {
                let mut fields = Map::new();
                for (key, value) in entries {
                    let name = key.scalar().filter(|_| !is_null(key));
                    let name = &name.ok_or_else(|| not_a_name(key.line))?.text;
                    let path = path.map(|path| child(path, name));
                    if let Some(path) = &path {
                        let first = self.first_line(path, key);
                        if fields.contains_key(name) && self.problems.len() <= MAX_PROBLEMS {
                            self.problems.push(duplicate(path, key.line, first));
                        }
                    }
                    let value = self.convert(value, path.as_deref())?;
                    fields.entry(name).or_insert(value);
                }
                Ok(fields.into())
            }
        }
    }

    /// Notes the line of a field, unless it has one already, and returns that.
    fn first_line(&mut self, path: &str, node: &Node) -> u32 {
        let known = self.lines.0.entry(path.to_owned());
        *known.or_insert(node.line as u32)
    }
}

fn duplicate(path: &str, line: usize, first: u32) -> Problem {
    let message = format!("duplicate key, first given on line {first}");
    Problem {
        field: path.to_owned(),
        ..at(
            line as u32,
            message,
            "remove one of the two, or combine them",
        )
    }
}
