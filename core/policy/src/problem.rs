//! Validation errors, each with its line, field and fix.

use std::fmt;

use quorate_types::{Error, ErrorCode};

/// Problems listed for one document. The last one then says that there are more.
pub(crate) const MAX_PROBLEMS: usize = 50;
/// Characters of a user's text that a message repeats.
const MAX_SHOWN: usize = 64;

/// One reason to reject a document. Text from the document is shortened and escaped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Counted from 1. `None` if the field is not in the text that was read, for example because it is inherited.
    pub line: Option<u32>,
    /// Such as `routes[1].to[0].subset`. Empty for the whole document.
    pub field: String,
    /// The cause.
    pub message: String,
    /// The next step.
    pub fix: String,
}

impl Problem {
    pub(crate) fn new(field: &str, message: impl Into<String>, fix: impl Into<String>) -> Self {
        Self {
            line: None,
            field: field.to_owned(),
            message: message.into(),
            fix: fix.into(),
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(line) = self.line {
            write!(f, "line {line}: ")?;
        }
        if !self.field.is_empty() {
            write!(f, "{}: ", self.field)?;
        }
        write!(f, "{}; {}", self.message, self.fix)
    }
}

/// The reasons to reject a document, in the order of their lines. Displays one on each line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problems(pub Vec<Problem>);

impl Problems {
    /// Fails unless `problems` is empty.
    pub(crate) fn check(mut problems: Vec<Problem>) -> Result<(), Self> {
        problems.sort_by_key(|problem| problem.line.unwrap_or(u32::MAX));
        if problems.len() > MAX_PROBLEMS {
            problems.truncate(MAX_PROBLEMS - 1);
            let fix = "correct those above and try again";
            problems.push(Problem::new("", "there are more problems", fix));
        }
        if problems.is_empty() {
            Ok(())
        } else {
            Err(Self(problems))
        }
    }
}

impl fmt::Display for Problems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines: Vec<String> = self.0.iter().map(Problem::to_string).collect();
        f.write_str(&lines.join("\n"))
    }
}

impl std::error::Error for Problems {}

impl From<Problem> for Problems {
    fn from(problem: Problem) -> Self {
        Self(vec![problem])
    }
}

impl From<Problems> for Error {
    fn from(problems: Problems) -> Self {
        Self::new(ErrorCode::InvalidArgument, problems.to_string())
    }
}

/// A user's text, fit for a message.
pub(crate) fn shown(text: &str) -> String {
    let start = text.chars().take(MAX_SHOWN);
    let mut shown: String = start.flat_map(char::escape_debug).collect();
    if text.chars().nth(MAX_SHOWN).is_some() {
        shown.push_str("...");
    }
    shown
}

/// The path of the field `key` of the mapping at `parent`.
pub(crate) fn child(parent: &str, key: &str) -> String {
    let dot = if parent.is_empty() { "" } else { "." };
    // Every client calls this for every field that it reads, and escaping is slow.
    if key.len() <= MAX_SHOWN
        && key
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
    {
        return [parent, dot, key].concat();
    }
    [parent, dot, &shown(key)].concat()
}

/// The fix for a name that is not among `known`: the closest of them, or else all of them.
pub(crate) fn suggest(given: &str, known: &[&str]) -> String {
    let given = shown(given).to_lowercase();
    let scored = known.iter().map(|name| {
        let distance = strsim::osa_distance(&given, &name.to_lowercase());
        (distance, name)
    });
    match scored.min() {
        Some((distance, name)) if distance <= name.len().div_ceil(3).min(3) => {
            format!("did you mean \"{}\"?", shown(name))
        }
        _ => {
            let names: Vec<String> = known.iter().map(|name| shown(name)).collect();
            format!("use one of: {}", names.join(", "))
        }
    }
}
