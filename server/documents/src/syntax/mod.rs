//! The formats, and the parser of each.

mod json;
mod properties;
mod toml;
mod yaml;

use quorate_proto::v1::ConfigFormat;
use quorate_types::input;

use crate::tree::{Kind, MAX_DEPTH, Node, Place, Problem};

/// Each format's name comes before its other suffixes.
const NAMES: [(&str, ConfigFormat); 7] = [
    ("yaml", ConfigFormat::Yaml),
    ("yml", ConfigFormat::Yaml),
    ("json", ConfigFormat::Json),
    ("toml", ConfigFormat::Toml),
    ("properties", ConfigFormat::Properties),
    ("text", ConfigFormat::Text),
    ("txt", ConfigFormat::Text),
];

pub fn format_name(format: ConfigFormat) -> &'static str {
    let known = NAMES.iter().find(|(_, one)| *one == format);
    known.map_or("unknown", |(name, _)| name)
}

/// # Errors
/// A message with the names of the formats.
pub fn format_named(text: &str) -> Result<ConfigFormat, String> {
    let known = NAMES
        .iter()
        .find(|(name, _)| input::trim(text).eq_ignore_ascii_case(name));
    known
        .map(|(_, format)| *format)
        .ok_or_else(|| "expected yaml, json, toml, properties or text".to_owned())
}

/// The format that a name's suffix stands for.
pub fn format_of_file(name: &str) -> Option<ConfigFormat> {
    format_named(name.rsplit_once('.')?.1).ok()
}

/// Parses the document that has the index `layer` among those that will be merged.
///
/// # Errors
/// The first mistake in its syntax.
pub fn parse(format: ConfigFormat, content: &str, layer: usize) -> Result<Node, Problem> {
    let text = content.trim_start_matches('\u{feff}');
    let source = Source {
        text,
        layer,
        line_starts: text.match_indices('\n').map(|(at, _)| at + 1).collect(),
    };
    let node = match format {
        ConfigFormat::Yaml => yaml::parse(&source)?,
        ConfigFormat::Json => json::parse(&source)?,
        ConfigFormat::Toml => toml::parse(&source)?,
        ConfigFormat::Properties => properties::parse(&source)?,
        ConfigFormat::Text | ConfigFormat::Unspecified => {
            return Ok(Node {
                place: source.line(0),
                kind: Kind::string(content),
            });
        }
    };
    match node.kind {
        Kind::Scalar(_) => Err(node.place.problem(
            "",
            "expected keys with values, but the document is one value",
        )),
        _ => Ok(node),
    }
}

struct Source<'a> {
    text: &'a str,
    layer: usize,
    /// Of the lines after the first.
    line_starts: Vec<usize>,
}

impl Source<'_> {
    fn line(&self, line: usize) -> Place {
        Place {
            layer: self.layer,
            line,
        }
    }

    fn at(&self, offset: usize) -> Place {
        self.line(self.line_starts.partition_point(|start| *start <= offset) + 1)
    }
}

fn check_depth(place: Place, depth: usize) -> Result<(), Problem> {
    if depth > MAX_DEPTH {
        return Err(place.problem("", format!("values are nested more than {MAX_DEPTH} deep")));
    }
    Ok(())
}

fn repeated(place: Place, key: &str) -> Problem {
    place.problem(key, "this key is given twice")
}

/// The text, if it is a JSON number.
fn json_number(text: &str) -> Option<String> {
    let is_number = text.trim() == text && serde_json::from_str::<serde_json::Number>(text).is_ok();
    is_number.then(|| text.to_owned())
}

/// A real number in another spelling, such as `.5`. JSON has no infinity, so that stays a string.
fn json_real(text: &str) -> Option<String> {
    json_number(text)
        .or_else(|| Some(serde_json::Number::from_f64(text.parse().ok()?)?.to_string()))
}
