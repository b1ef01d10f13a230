//! etcd's configuration file: YAML, its keys the names of the flags.

use std::collections::HashMap;
use std::path::Path;

use yaml_rust2::parser::Parser;
use yaml_rust2::{Event, Yaml, YamlLoader};

use super::Given;
use super::flags::Flag;
use super::line::{normal, unknown};
use crate::config::file::read_text;

/// Keys whose flags have another name than the file's: within these, what comes in front.
const SECTIONS: [(&str, &str); 3] = [
    ("discovery-config", "discovery-"),
    ("client-transport-security", ""),
    ("peer-transport-security", "peer-"),
];

/// Maximum nesting of lists and mappings. etcd's settings need three levels.
const MAX_DEPTH: usize = 16;
/// Maximum number of nodes plus bytes of text, with aliases expanded.
const MAX_SIZE: usize = 100_000;

/// What a file says.
#[derive(Debug, Default)]
pub(super) struct File {
    pub(super) given: Vec<Given>,
    /// Keys that etcd would pass over in silence.
    pub(super) unknown: Vec<String>,
}

/// Reads the settings of a file.
///
/// # Errors
/// One sentence with the file's name in it.
pub(super) fn read(path: &Path) -> Result<File, String> {
    let shown = path.display();
    let text = read_text(path)?;
    parse(&text).map_err(|error| format!("configuration file {shown}: {error}"))
}

fn parse(text: &str) -> Result<File, String> {
    check_size(text)?;
    let documents = YamlLoader::load_from_str(text).map_err(|error| error.to_string())?;
    let mut file = File::default();
    match documents.first() {
        None | Some(Yaml::Null) => {}
        Some(settings) => section(settings, "", &mut file)?,
    }
    Ok(file)
}

/// The loader recurses for each level and copies each alias, so a small file could exhaust the stack or the memory.
fn check_size(text: &str) -> Result<(), String> {
    let mut parser = Parser::new_from_str(text);
    let (mut size, mut open, mut anchors) = (0, Vec::new(), HashMap::new());
    loop {
        let (event, mark) = parser.next_token().map_err(|error| error.to_string())?;
        match event {
            Event::StreamEnd => return Ok(()),
            Event::SequenceStart(anchor, _) | Event::MappingStart(anchor, _) => {
                open.push((anchor, size));
                size += 1;
            }
            Event::SequenceEnd | Event::MappingEnd => {
                anchors.extend(open.pop().map(|(anchor, start)| (anchor, size - start)));
            }
            Event::Scalar(text, _, anchor, _) => {
                anchors.insert(anchor, 1 + text.len());
                size += 1 + text.len();
            }
            Event::Alias(anchor) => size += anchors.get(&anchor).unwrap_or(&1),
            _ => {}
        }
        if open.len() > MAX_DEPTH || size > MAX_SIZE {
            return Err(format!(
                "line {}: the settings exceed {MAX_DEPTH} levels of nesting, or {MAX_SIZE} bytes with aliases \
                 expanded; remove the keys that are not etcd flags",
                mark.line()
            ));
        }
    }
}

fn section(settings: &Yaml, prefix: &str, file: &mut File) -> Result<(), String> {
    let settings = settings
        .as_hash()
        .ok_or_else(|| "expected a mapping of keys to values".to_owned())?;
    for (key, value) in settings {
        let key =
            scalar(key).ok_or_else(|| format!("invalid key {key:?}: expected a flag name"))?;
        if value.is_null() {
            continue;
        }
        if let Some((_, prefix)) = SECTIONS.iter().find(|(section, _)| *section == key) {
            section(value, prefix, file)?;
            continue;
        }
        if prefix == "discovery-" && matches!(key.as_str(), "client" | "secure" | "auth") {
            section(value, prefix, file)?;
            continue;
        }
        let name = match (prefix, key.as_str()) {
            ("peer-", "allowed-cn" | "allowed-hostname") => format!("peer-cert-{key}"),
            ("", "allowed-cn" | "allowed-hostname") => format!("client-cert-{key}"),
            ("discovery-", "username") => "discovery-user".to_owned(),
            _ => format!("{prefix}{key}"),
        };
        let Some(flag) = Flag::find(&name) else {
            file.unknown.push(unknown(&name));
            continue;
        };
        let value = match value {
            Yaml::Array(several) => several
                .iter()
                .map(scalar)
                .collect::<Option<Vec<_>>>()
                .map(|several| several.join(",")),
            value => scalar(value),
        };
        let value = value.ok_or_else(|| {
            format!("invalid value for '{key}': expected a scalar or a list of scalars")
        })?;
        file.given.push((flag, normal(flag, value)?));
    }
    Ok(())
}

fn scalar(value: &Yaml) -> Option<String> {
    match value {
        Yaml::String(text) | Yaml::Real(text) => Some(text.clone()),
        Yaml::Integer(number) => Some(number.to_string()),
        Yaml::Boolean(yes) => Some(yes.to_string()),
        _ => None,
    }
}
