//! A schema's regular expressions. One can take 20 MiB, so not all of them stay compiled.

use std::collections::HashMap;

use boon::Schemas;
use regex_automata::meta::Regex;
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
    compiled: HashMap<String, (Regex, usize)>,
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
            let regex = self.build(pattern)?;
            let bytes = regex.memory_usage() + (16 << 10);
            (self.bytes, self.work) = (self.bytes + bytes, self.work + bytes);
            self.compiled.insert(pattern.to_owned(), (regex, 0));
        }
        let (regex, cache) = self.compiled.get_mut(pattern).expect("it was just added");
        let states = value.as_str().map_or(0, str::len) * BYTES_PER_STATE;
        let growth = states.min(MAX_CACHE_BYTES - *cache);
        (*cache, self.bytes) = (*cache + growth, self.bytes + growth);
        Ok(value.as_str().is_none_or(|text| regex.is_match(text)))
    }

    fn build(&mut self, pattern: &str) -> Result<Regex, String> {
        let too_large = || {
            format!(
                "the pattern {pattern:.100} is too large; limit a length with maxLength, not with a count"
            )
        };
        if pattern.matches("\\p").count() + pattern.matches("\\P").count() > MAX_UNICODE_CLASSES {
            return Err(too_large());
        }
        check_syntax(pattern)?;
        let translated = translate(pattern);
        if let Ok(regex) = Regex::new(&translated) {
            return Ok(regex);
        }
        // A DFA also needs the reversed automaton, in which a Unicode class is several times as large.
        let forward_only = Regex::config().hybrid(false).dfa(false);
        let built = Regex::builder().configure(forward_only).build(&translated);
        built.map_err(|error| {
            error
                .syntax_error()
                .map_or_else(too_large, |why| invalid(pattern, &why.to_string()))
        })
    }
}

/// The last line of a parser's error has its reason.
fn invalid(pattern: &str, error: &str) -> String {
    let why = error
        .lines()
        .last()
        .unwrap_or_default()
        .trim_start_matches("error: ");
    format!("the pattern {pattern:.100} is not valid regex: {why:.200}")
}

fn check_syntax(pattern: &str) -> Result<(), String> {
    let (mut all, text) = (Schemas::new(), Value::from(pattern));
    let index = compile(&mut all, 0, json!({"format": "regex"}))?;
    all.validate(&text, index).map_err(|error| {
        let cause = error.causes.first().unwrap_or(&error);
        invalid(pattern, &cause.kind.to_string())
    })
}

/// Rewrites the escapes that mean something else in ECMA-262 than in Rust, as boon does.
fn translate(pattern: &str) -> String {
    let (mut out, mut letters) = (String::new(), pattern.chars());
    while let Some(letter) = letters.next() {
        let Some(escaped) = (letter == '\\').then(|| letters.next()).flatten() else {
            out.push(letter);
            continue;
        };
        let open = if escaped.is_uppercase() { "[^" } else { "[" };
        match escaped {
            'd' | 'D' => out.extend([open, "0-9]"]),
            'w' | 'W' => out.extend([open, "A-Za-z0-9_]"]),
            's' | 'S' => out.extend([open, " \t\n\r\u{b}\u{c}\u{a0}\u{feff}\u{2003}\u{2029}]"]),
            'c' => out.extend(letters.next().map(|name| char::from(name as u8 % 32))),
            _ => out.extend([letter, escaped]),
        }
    }
    out
}
