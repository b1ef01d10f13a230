//! A schema's regular expressions. One can take 20 MiB, so not all of them stay compiled.

use std::collections::HashMap;

use boon::{SchemaIndex, Schemas};
use serde_json::{Value, json};

use super::compile;

const MAX_BYTES: usize = 12 << 20;
/// Matching adds states to a pattern's cache, at most one for each byte, until that is full.
const BYTES_PER_STATE: usize = 256;
const MAX_CACHE_BYTES: usize = 4 << 20;
/// Each takes several KiB before any limit of the regex crate applies.
const MAX_UNICODE_CLASSES: usize = 2_000;

#[derive(Default)]
pub(super) struct Patterns {
    /// With the bytes that its cache may have.
    compiled: HashMap<String, (Schemas, SchemaIndex, usize)>,
    bytes: usize,
    /// The bytes of all that were ever compiled, as a measure of the work.
    pub(super) work: usize,
}

impl Patterns {
    /// Any other value than a string matches.
    ///
    /// # Errors
    /// The pattern is invalid or too large.
    pub(super) fn matches(&mut self, pattern: &str, value: &Value) -> Result<bool, String> {
        if self.bytes > MAX_BYTES {
            (self.compiled, self.bytes) = Default::default();
        }
        if !self.compiled.contains_key(pattern) {
            let bytes = size(pattern)?;
            (self.bytes, self.work) = (self.bytes + bytes, self.work + bytes);
            let mut all = Schemas::new();
            let index = compile(&mut all, 0, json!({"pattern": pattern}))?;
            self.compiled.insert(pattern.to_owned(), (all, index, 0));
        }
        let (all, index, cache) = self.compiled.get_mut(pattern).expect("it was just added");
        let states = value.as_str().map_or(0, str::len) * BYTES_PER_STATE;
        let growth = states.min(MAX_CACHE_BYTES - *cache);
        (*cache, self.bytes) = (*cache + growth, self.bytes + growth);
        Ok(all.validate(value, *index).is_ok())
    }
}

/// About how much memory it takes when compiled.
fn size(pattern: &str) -> Result<usize, String> {
    if pattern.matches("\\p").count() + pattern.matches("\\P").count() > MAX_UNICODE_CLASSES {
        return Err(format!("the pattern {pattern:.100} is too large"));
    }
    // In a schema, these classes have only ASCII.
    let classes = ["\\w", "\\W", "\\d", "\\D", "\\s", "\\S"].iter();
    let similar = classes.fold(pattern.to_owned(), |text, class| {
        text.replace(class, "[^a]")
    });
    let regex = regex_automata::meta::Regex::new(&similar);
    Ok(regex.map_or(MAX_BYTES / 2, |regex| regex.memory_usage() + (16 << 10)))
}
