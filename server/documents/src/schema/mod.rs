//! A document's JSON Schema.
//!
//! boon keeps an error for every subschema that a value fails, which can take gigabytes, and has no limit on its steps. So it
//! checks only the keywords that look at one value, and this module applies the subschemas.
//!
//! - `parts`: the subschemas; `patterns`: their regular expressions;
//! - `shape`: nests a tree's keys as the schema does; `evaluate`: the check.

mod evaluate;
mod parts;
mod patterns;
mod shape;
#[cfg(test)]
mod tests;

use boon::{Compiler, SchemaIndex, Schemas, SchemeUrlLoader};
use quorate_proto::v1::{ConfigFormat, ConfigRules};
use serde_json::Value;

use self::parts::Parts;
use crate::syntax::{Text, parse};
use crate::tree::{Node, Problem};

const URL: &str = "document:///schema.json";

pub struct Schema {
    parts: Parts,
    /// Whether it has `x-enforce-secrets: true`.
    pub(crate) enforces_secrets: bool,
}

impl Schema {
    /// The text is JSON, or YAML by its version's rules. Without `$schema`, it is of draft 2020-12.
    ///
    /// # Errors
    /// Why it is not a schema, or not one that is supported.
    pub fn new(content: &str, rules: ConfigRules) -> Result<Self, String> {
        let format = match first_letter(content) {
            Some('{') => ConfigFormat::Json,
            _ => ConfigFormat::Yaml,
        };
        let text = Text::new(content, format, rules.max(ConfigRules::Sections));
        let parsed = match parse(text) {
            // JSON's parser names the comment.
            Err(_) if first_letter(content) == Some('/') => parse(Text {
                format: ConfigFormat::Json,
                ..text
            }),
            parsed => parsed,
        };
        let schema = match &parsed.map_err(|problem| problem.to_string())?[..] {
            [schema] => to_value(schema),
            _ => return Err("it has several YAML documents".to_owned()),
        };
        Ok(Self {
            parts: Parts::new(&schema)?,
            enforces_secrets: schema["x-enforce-secrets"].as_bool() == Some(true),
        })
    }

    /// The first violations, by line.
    pub(crate) fn check(&self, own: &Text<'_>, mut tree: Node) -> Vec<Problem> {
        if own.rules != ConfigRules::Legacy {
            shape::shape(&self.parts, &mut tree);
        }
        let is_untyped = matches!(own.format, ConfigFormat::Properties | ConfigFormat::Env);
        evaluate::check(&self.parts, &tree, is_untyped)
    }
}

fn first_letter(content: &str) -> Option<char> {
    let start = content.trim_start_matches('\u{feff}').trim_start();
    start.chars().next()
}

fn to_value(tree: &Node) -> Value {
    serde_json::to_value(tree).unwrap_or_default()
}

/// Adds a schema without subschemas to `all`, under a number that no other there has.
fn compile(all: &mut Schemas, number: usize, schema: Value) -> Result<SchemaIndex, String> {
    let (mut compiler, url) = (Compiler::new(), format!("{URL}?{number}"));
    // The default loader reads the server's files.
    compiler.use_loader(Box::new(SchemeUrlLoader::new()));
    compiler.enable_format_assertions();
    let described = |error: boon::CompileError| {
        let text = format!("{error:#}").replace(&url, "");
        format!(
            "{:.500}",
            Vec::from_iter(text.split_whitespace().take(250)).join(" ")
        )
    };
    compiler.add_resource(&url, schema).map_err(described)?;
    compiler.compile(&url, all).map_err(described)
}
