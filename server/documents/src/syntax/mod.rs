//! The formats, and the parser of each.

mod env;
mod json;
mod properties;
mod toml;
mod yaml;

use std::cell::Cell;
use std::ops::Range;

use quorate_proto::v1::{ConfigFormat, ConfigRules, ConfigVersion};
use quorate_types::input;

use crate::secrets;
use crate::tree::{Kind, MAX_DEPTH, Node, Place, Problem};

/// Values, lists and maps, in all sections. A tree of the most costly kind then takes about 20 MiB.
pub(crate) const MAX_NODES: usize = 50_000;

/// Each format's name comes before its other suffixes.
const NAMES: [(&str, ConfigFormat); 8] = [
    ("yaml", ConfigFormat::Yaml),
    ("yml", ConfigFormat::Yaml),
    ("json", ConfigFormat::Json),
    ("toml", ConfigFormat::Toml),
    ("properties", ConfigFormat::Properties),
    ("env", ConfigFormat::Env),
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
        .ok_or_else(|| "expected yaml, json, toml, properties, env or text".to_owned())
}

/// The format that a name's suffix stands for. That is never `Env`, which Nacos does not know: see [`is_env_file`].
pub fn format_of_file(name: &str) -> Option<ConfigFormat> {
    let format = format_named(name.rsplit_once('.')?.1).ok();
    format.filter(|format| *format != ConfigFormat::Env)
}

/// Whether the name is like `.env`, `prod.env` or `.env.prod`.
pub fn is_env_file(name: &str) -> bool {
    let name = name.rsplit('/').next().unwrap_or(name).to_ascii_lowercase();
    name.ends_with(".env") || name.starts_with(".env.")
}

/// A content, and how to read it.
#[derive(Clone, Copy)]
pub(crate) struct Text<'a> {
    pub(crate) content: &'a str,
    pub(crate) format: ConfigFormat,
    pub(crate) rules: ConfigRules,
    /// The text's index among the layers that will be merged.
    pub(crate) layer: usize,
    /// A stored version is read whatever its size.
    pub(crate) is_limited: bool,
}

impl<'a> Text<'a> {
    /// A text of the first layer, to which the limits apply.
    pub(crate) fn new(content: &'a str, format: ConfigFormat, rules: ConfigRules) -> Self {
        Self {
            content,
            format,
            rules,
            layer: 0,
            is_limited: true,
        }
    }

    pub(crate) fn of(version: &'a ConfigVersion) -> Self {
        let content = version.body.as_ref().map_or("", |body| &body.content);
        Self::new(content, version.format(), version.rules())
    }

    /// The content without a byte order mark.
    fn unmarked(&self) -> &'a str {
        self.content.trim_start_matches('\u{feff}')
    }

    pub(crate) fn has_sections(&self) -> bool {
        self.rules != ConfigRules::Legacy
            && matches!(self.format, ConfigFormat::Yaml | ConfigFormat::Properties)
    }
}

/// The sections, of which there is at least one.
///
/// # Errors
/// The first mistake in its syntax.
pub(crate) fn parse(given: Text<'_>) -> Result<Vec<Node>, Problem> {
    let text = given.unmarked();
    let source = Source {
        text,
        given,
        line_starts: text.match_indices('\n').map(|(at, _)| at + 1).collect(),
        nodes: Cell::new(0),
    };
    let mut sections = match given.format {
        ConfigFormat::Yaml => yaml::parse(&source)?,
        ConfigFormat::Json => vec![json::parse(&source)?],
        ConfigFormat::Toml => vec![toml::parse(&source)?],
        ConfigFormat::Properties => properties::parse(&source)?,
        ConfigFormat::Env => vec![env::parse(&source)?],
        ConfigFormat::Text | ConfigFormat::Unspecified => {
            return Ok(vec![Node::new(source.line(0), Kind::string(given.content))]);
        }
    };
    if let Some(one) = sections
        .iter()
        .find(|one| matches!(one.kind, Kind::Scalar(_)))
    {
        let why = "expected keys with values, but the document is one value";
        return Err(one.place.problem("", why));
    }
    if sections.is_empty() {
        sections.push(Node::empty(source.line(0)));
    }
    Ok(sections)
}

struct Source<'a> {
    /// Without a byte order mark.
    text: &'a str,
    given: Text<'a>,
    /// The byte offsets of the lines after the first.
    line_starts: Vec<usize>,
    nodes: Cell<usize>,
}

pub(crate) fn too_many_nodes(place: Place) -> Problem {
    let why = format!(
        "a document has at most 10000 values, and {MAX_NODES} with its lists, its maps and all its sections; split it"
    );
    place.problem("", why)
}

impl Source<'_> {
    fn line(&self, line: usize) -> Place {
        Place {
            layer: self.given.layer,
            line,
        }
    }

    fn at(&self, offset: usize) -> Place {
        self.line(self.line_starts.partition_point(|start| *start <= offset) + 1)
    }

    /// The byte offset of a slice of the text.
    fn offset(&self, part: &str) -> usize {
        part.as_ptr().addr() - self.text.as_ptr().addr()
    }

    /// To be called before a node is made.
    fn count_node(&self, place: Place) -> Result<(), Problem> {
        self.nodes.set(self.nodes.get() + 1);
        match self.given.is_limited && self.nodes.get() > MAX_NODES {
            true => Err(too_many_nodes(place)),
            false => Ok(()),
        }
    }

    /// Notes where in the text a value with a secret is.
    fn locate(&self, kind: &mut Kind, span: impl FnOnce(&str) -> Option<Range<usize>>) {
        let skipped = self.given.content.len() - self.text.len();
        if let Kind::Scalar(scalar) = kind
            && scalar.text.contains(secrets::START)
        {
            scalar.span = span(&scalar.text).map(|span| span.start + skipped..span.end + skipped);
        }
    }
}

fn check_depth(place: Place, depth: usize) -> Result<(), Problem> {
    if depth > MAX_DEPTH {
        return Err(too_deep(place));
    }
    Ok(())
}

fn too_deep(place: Place) -> Problem {
    place.problem("", format!("values are nested more than {MAX_DEPTH} deep"))
}

fn repeated(place: Place, key: &str) -> Problem {
    place.problem(key, "this key is given twice")
}

/// The text, if it is a JSON number.
fn json_number(text: &str) -> Option<String> {
    let is_number = text.trim() == text && serde_json::from_str::<serde_json::Number>(text).is_ok();
    is_number.then(|| text.to_owned())
}

/// A value without quotes, in a format that has no types.
fn untyped(value: String) -> Kind {
    let literal =
        json_number(&value).or_else(|| ["true", "false"].contains(&&*value).then(|| value.clone()));
    Kind::bare(value, literal)
}

/// A real number in another spelling, such as `.5`. JSON has no infinity, so that stays a string.
fn json_real(text: &str) -> Option<String> {
    json_number(text)
        .or_else(|| Some(serde_json::Number::from_f64(text.parse().ok()?)?.to_string()))
}
