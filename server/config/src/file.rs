//! The configuration file: TOML with the flags' names as keys. Each value goes through its flag's parser.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error as _;
use std::fs::File;
use std::path::Path;

use clap::{Arg, Command};
use quorate_types::input;
use toml::{Spanned, Value};

use super::{ServeArguments, canonical};

const MAX_FILE_BYTES: usize = 16 << 20;

/// Reads the settings of a file. The error is one sentence with the file's name in it.
pub(super) fn read(path: &Path, front_ends: &[Arg]) -> Result<ServeArguments, String> {
    let text = read_text(path)?;
    parse(&text, front_ends).map_err(|error| {
        let hint = no_break_space(&text);
        format!("configuration file {}, {error}{hint}", path.display())
    })
}

/// Names the first no-break space. Text from a web page has them, and neither format takes them for spaces.
pub(super) fn no_break_space(text: &str) -> String {
    let index = text.lines().position(|line| line.contains('\u{a0}'));
    index.map_or_else(String::new, |index| {
        format!(
            "; line {} has a no-break space: replace it with a plain one",
            index + 1
        )
    })
}

/// Reads a configuration file of either format.
pub(super) fn read_text(path: &Path) -> Result<String, String> {
    let file = open(path).and_then(|file| input::text::document(file, MAX_FILE_BYTES));
    file.map_err(|error| {
        format!(
            "cannot read the configuration file {}: {error}",
            path.display()
        )
    })
}

/// Opens a file for [`input::text`], with an error like that module's.
pub fn open(path: &Path) -> Result<File, String> {
    File::open(path).map_err(|error| error.to_string())
}

/// Parses the text of a file. The error names the line.
pub fn parse(text: &str, front_ends: &[Arg]) -> Result<ServeArguments, String> {
    let located =
        |offset, error: &str| format!("line {}: {error}", line_of(text.as_bytes(), offset));
    let invalid = |error: toml::de::Error| match error.span() {
        Some(span) => located(span.start, error.message()),
        None => error.message().to_owned(),
    };
    let table: toml::Table = text.parse().map_err(invalid)?;
    let known = ServeArguments::setting_names(front_ends);
    let command = ServeArguments::command(front_ends).mut_args(|flag| flag.env(None));
    let flag_of = |key: &str| {
        let name = known.iter().find(|name| **name == kebab_case(key));
        let mut flags = command.get_arguments();
        name.and_then(|name| flags.find(|flag| flag.get_long() == Some(name)))
            .ok_or_else(|| unknown_key(key, &known))
    };
    // Before the spans: the implicit table of a dotted key has none.
    table.keys().try_for_each(|key| flag_of(key).map(drop))?;
    let values: BTreeMap<String, Spanned<Value>> = toml::from_str(text).map_err(invalid)?;
    let (mut settings, mut seen) = (ServeArguments::default(), BTreeSet::new());
    for (key, value) in &values {
        let (flag, span) = (flag_of(key)?, value.span());
        if !seen.insert(flag.get_long()) {
            let error = format!("'{key}' is set twice, in different spellings; remove one");
            return Err(located(span.start, &error));
        }
        let spelling = &text[span.clone()];
        let setting = as_flag_value(flag, value.get_ref(), spelling)
            .and_then(|value| parse_setting(&command, front_ends, flag, &value))
            .map_err(|cause| {
                // A receiver's URL may hold a secret.
                let is_secret = matches!(flag.get_long(), Some("alert-webhook" | "alertmanager"));
                let shown = if is_secret {
                    "..."
                } else {
                    input::trim(spelling)
                };
                located(
                    span.start,
                    &format!("invalid value '{shown}' for '{key}': {cause}"),
                )
            })?;
        settings = settings.over(setting);
    }
    Ok(settings)
}

/// A value as it would be written on the command line; `spelling` is its text in the file.
fn as_flag_value(flag: &Arg, value: &Value, spelling: &str) -> Result<String, String> {
    match value {
        Value::String(text) => Ok(text.clone()),
        Value::Integer(number) => Ok(number.to_string()),
        Value::Array(items) if flag.get_value_delimiter().is_some() => {
            let items: Option<Vec<&str>> = items.iter().map(Value::as_str).collect();
            Ok(items.ok_or("expected an array of strings")?.join(","))
        }
        Value::Array(_) | Value::Table(_) => Err("expected a single value".to_owned()),
        // The text keeps what the number loses: the name 1.10 is not 1.1.
        Value::Float(_) | Value::Boolean(_) | Value::Datetime(_) => Ok(spelling.to_owned()),
    }
}

/// Settings in which only this flag is set.
fn parse_setting(
    command: &Command,
    front_ends: &[Arg],
    flag: &Arg,
    value: &str,
) -> Result<ServeArguments, String> {
    let name = flag.get_long().unwrap_or_default();
    if flag.get_value_delimiter().is_some() && input::list(value).next().is_none() {
        // A flag cannot express an empty list. For these settings, it differs from the default.
        return Ok(ServeArguments {
            roles: (name == "roles").then(Vec::new),
            listen_client: (name == "listen-client").then(Vec::new),
            listen_peer: (name == "listen-peer").then(Vec::new),
            backup_encrypt_to: (name == "backup-encrypt-to").then(Vec::new),
            ..ServeArguments::default()
        });
    }
    let line = [format!("--{name}={}", canonical(flag, value))];
    let matches = command.clone().try_get_matches_from(line);
    let settings = matches.and_then(|matches| ServeArguments::read(front_ends, &matches));
    // A template leaves a setting empty to mean its default. Where the empty text is a valid value, it stays one.
    if input::trim(value).is_empty() && (settings.is_err() || name == "auto-compaction-retention") {
        return Ok(ServeArguments::default());
    }
    settings.map_err(|error| {
        let choices = flag.get_possible_values();
        let choices: Vec<&str> = choices.iter().map(|choice| choice.get_name()).collect();
        match error.source() {
            Some(cause) => cause.to_string(),

            None => format!("expected one of {}", choices.join(", ")),
        }
    })
}

/// A key or a variable's name in the spelling of a flag.
pub(super) fn kebab_case(name: &str) -> String {
    name.to_lowercase().replace('_', "-")
}

fn line_of(text: &[u8], offset: usize) -> usize {
    let before = &text[..offset.min(text.len())];
    1 + before.iter().filter(|&&byte| byte == b'\n').count()
}

fn unknown_key(key: &str, known: &[String]) -> String {
    let advice = suggestion(key, known).unwrap_or_else(|| {
        "valid keys are the flags in 'quorate serve --help', without the leading dashes".to_owned()
    });
    format!("unknown key '{key}': {advice}")
}

/// A question that offers the [`near_misses`] of a name, if it has any.
pub(super) fn suggestion(key: &str, known: &[String]) -> Option<String> {
    let near = near_misses(key, known);
    (!near.is_empty()).then(|| format!("did you mean '{}'?", near.join("' or '")))
}

/// Known names within a third of their length, closest first, at most three.
pub fn near_misses<'a>(key: &str, known: &'a [String]) -> Vec<&'a str> {
    let key = kebab_case(key);
    let length = key.chars().count();
    let mut near: Vec<(usize, &str)> = known
        .iter()
        // The distance is at least this difference, and every process compares its variables at its start.
        .filter(|name| name.chars().count().abs_diff(length) <= name.len() / 3)
        .map(|name| (edit_distance(&key, name), name.as_str()))
        .filter(|(distance, name)| *distance <= name.len() / 3)
        .collect();
    near.sort_unstable();
    near.into_iter().take(3).map(|(_, name)| name).collect()
}

/// Levenshtein's distance, in which swapping two adjacent letters is one edit.
fn edit_distance(a: &str, b: &str) -> usize {
    let (a, b): (Vec<char>, Vec<char>) = (a.chars().collect(), b.chars().collect());
    let (mut older, mut last): (Vec<usize>, Vec<usize>) = (Vec::new(), (0..=b.len()).collect());
    for (i, &x) in a.iter().enumerate() {
        let mut row = vec![i + 1];
        for (j, &y) in b.iter().enumerate() {
            let mut edits = (last[j] + usize::from(x != y)).min(last[j + 1].min(row[j]) + 1);
            if i > 0 && j > 0 && (x, a[i - 1]) == (b[j - 1], y) {
                edits = edits.min(older[j - 1] + 1);
            }
            row.push(edits);
        }
        older = std::mem::replace(&mut last, row);
    }
    last[b.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<ServeArguments, String> {
        super::parse(text, &[])
    }

    #[test]
    fn an_unknown_key_is_named_with_its_near_misses() {
        let error = parse("listen-cleint = [\"127.0.0.1:1\"]").unwrap_err();
        assert!(error.contains("'listen-cleint'"), "{error}");
        assert!(error.contains("did you mean 'listen-client'"), "{error}");
        let error = parse("completely.different = 1").unwrap_err();
        assert!(error.contains("valid keys are"), "{error}");
    }

    #[test]
    fn a_wrong_value_is_told_with_its_line() {
        let error = parse("name = \"a\"\nregistry-warm-up = \"soon\"").unwrap_err();
        assert!(error.contains("line 2"), "{error}");
        assert!(error.contains("'soon'"), "{error}");
        let error = parse("name = ").unwrap_err();
        assert!(error.contains("line 1"), "{error}");
    }

    #[test]
    fn spellings_of_keys_and_values_give_the_same_settings() {
        let plain = "name = '1.10'\nquota = '1048576'\njoin = ['a:1', 'b:2']\nlease-reads = true\n\
                     role = 'read-only-proxy'\nmax-connections = 2000\neviction-budget = '15%'";
        let typed = "name = 1.10\nQuota = 0x100000\njoin = 'a:1, http://b:2/,'\nlease_reads = 'Yes'\n\
                     role = 'READ_ONLY_PROXY'\nMAX_CONNECTIONS = '2,000'\neviction-budget = 15\ncors = []";
        assert_eq!(parse(typed).unwrap(), parse(plain).unwrap());
        assert_eq!(parse("roles = []").unwrap().roles, Some(Vec::new()));
    }

    #[test]
    fn an_error_names_the_key_and_the_cause() {
        for (text, words) in [
            (
                "election-timeout = 1000",
                "'election-timeout': the unit is missing",
            ),
            ("quota = '8G'", "'quota': the unit is ambiguous"),
            ("role = 'boss'", "'role': expected one of voter"),
            ("name = ['a']", "'name': expected a single value"),
            (
                "data-dir = 'a'\ndata_dir = 'b'",
                "line 2: 'data_dir' is set twice",
            ),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
    }

    #[test]
    fn the_config_flag_is_not_a_key() {
        assert!(parse("config = \"other.toml\"").is_err());
    }

    #[test]
    fn distances() {
        assert_eq!(edit_distance("", "abc"), 3);
        assert_eq!(edit_distance("kitten", "sitting"), 3);
        assert_eq!(edit_distance("same", "same"), 0);
        assert_eq!(edit_distance("qouta", "quota"), 1);
    }
}
