//! Reads another kind of document, such as a gateway's, with the syntax and the error messages of policies.

use serde_json::Value;

use super::{Lines, MAX_DOCUMENT_BYTES, yaml};
use crate::problem::{Problem, Problems, child, shown, suggest};

/// A YAML or JSON text that is being validated. It collects problems, and knows the line of each field.
#[derive(Debug)]
pub struct Text {
    lines: Lines,
    problems: Vec<Problem>,
}

impl Text {
    /// Loads a document whose name is in the field `kind`. Every scalar of the value is a string or null.
    ///
    /// # Errors
    /// If the syntax is invalid, or the text is too large.
    pub fn load(text: &str, kind: &str) -> Result<(Value, Self), Problem> {
        if text.len() > MAX_DOCUMENT_BYTES {
            let message = format!("the document has {} bytes", text.len());
            let fix = format!("shorten it to {MAX_DOCUMENT_BYTES}");
            return Err(Problem::new("", message, fix));
        }
        let loaded = yaml::load(text).map_err(|problem| Problem {
            fix: problem.fix.replace("service", kind),
            ..problem
        })?;
        let (lines, problems) = (loaded.lines, loaded.problems);
        Ok((loaded.value, Self { lines, problems }))
    }

    /// Notes a problem of the field with this path, such as `hosts[0].names`.
    pub fn report(&mut self, field: &str, message: impl Into<String>, fix: impl Into<String>) {
        self.problems.push(Problem::new(field, message, fix));
    }

    /// Notes that a field's value is invalid.
    pub fn reject(&mut self, field: &str, value: &str, defect: &str, fix: impl Into<String>) {
        self.report(field, format!("\"{}\" {defect}", shown(value)), fix);
    }

    /// Checks that `value` is a mapping without other keys than `known`, and returns whether it is a mapping.
    pub fn mapping(&mut self, field: &str, value: &Value, known: &[&str]) -> bool {
        let Some(fields) = value.as_object() else {
            let fix = format!("give it the fields {}", known.join(", "));
            self.report(field, "expected a mapping", fix);
            return false;
        };
        for key in fields.keys().filter(|key| !known.contains(&key.as_str())) {
            self.report(&child(field, key), "unknown field", suggest(key, known));
        }
        true
    }

    /// Ends the validation.
    ///
    /// # Errors
    /// The problems, in the order of their lines.
    pub fn finish(mut self) -> Result<(), Problems> {
        self.lines.locate(&mut self.problems);
        Problems::check(self.problems)
    }
}
