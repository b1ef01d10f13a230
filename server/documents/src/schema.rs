//! A document's JSON Schema.

use std::borrow::Cow;

use boon::{
    Compiler, ErrorKind, InstanceToken, SchemaIndex, Schemas, SchemeUrlLoader, Type,
    ValidationError,
};
use quorate_proto::v1::ConfigFormat;
use serde_json::Value;

use crate::syntax::parse;
use crate::tree::{Kind, Node, Place, Problem, field};

const URL: &str = "document:///schema.json";
/// Of a schema's objects, with each `$ref` replaced by its target. Validation can visit all of them for each value.
const MAX_OBJECTS: usize = 5_000;
const MAX_DEPTH: usize = 100;
const MAX_PROBLEMS: usize = 10;

pub struct Schema {
    all: Schemas,
    root: SchemaIndex,
}

impl Schema {
    /// The text is JSON or YAML. Without `$schema`, it is of draft 2020-12.
    ///
    /// # Errors
    /// Why it is not a schema, or not one whose cost is bounded.
    pub fn new(text: &str) -> Result<Self, String> {
        let is_json = text
            .trim_start_matches('\u{feff}')
            .trim_start()
            .starts_with('{');
        let format = if is_json {
            ConfigFormat::Json
        } else {
            ConfigFormat::Yaml
        };
        let schema = to_value(&parse(format, text, 0).map_err(|problem| problem.to_string())?);
        check_cost(&schema, &schema, 0, &mut 0)?;
        let (mut compiler, mut all) = (Compiler::new(), Schemas::new());
        // The default loader reads the server's files.
        compiler.use_loader(Box::new(SchemeUrlLoader::new()));
        compiler.enable_format_assertions();
        let described = |error: boon::CompileError| {
            let text = format!("{error:#}").replace(URL, "");
            format!("{:.500}", Vec::from_iter(text.split_whitespace()).join(" "))
        };
        compiler.add_resource(URL, schema).map_err(described)?;
        let root = compiler.compile(URL, &mut all).map_err(described)?;
        Ok(Self { all, root })
    }

    /// The first violations, by line. Properties have no types, so a number there is a string where the schema wants one.
    pub fn check(&self, format: ConfigFormat, tree: &Node) -> Vec<Problem> {
        let mut value = to_value(tree);
        if format == ConfigFormat::Properties {
            for key in self.wanted_as_strings(&value) {
                if let Some(Node {
                    kind: Kind::Scalar(scalar),
                    ..
                }) = child(tree, &InstanceToken::Prop(Cow::from(&key)))
                {
                    value[&key] = scalar.text.clone().into();
                }
            }
        }
        let Err(error) = self.all.validate(&value, self.root) else {
            return Vec::new();
        };
        let mut problems = Vec::from_iter(causes(&error).into_iter().map(|one| problem(tree, one)));
        problems.sort_by_key(|one| (std::cmp::Reverse(one.place.layer), one.place.line));
        problems.truncate(MAX_PROBLEMS);
        problems
    }

    fn wanted_as_strings(&self, value: &Value) -> Vec<String> {
        let Err(error) = self.all.validate(value, self.root) else {
            return Vec::new();
        };
        let key = |one: &ValidationError<'_, '_>| {
            let wants_string = match &one.kind {
                ErrorKind::Type { want, .. } => want.contains(Type::String),
                ErrorKind::Enum { want } => want.iter().any(Value::is_string),
                _ => false,
            };
            match &one.instance_location.tokens[..] {
                [InstanceToken::Prop(key)] if wants_string => Some(key.to_string()),
                _ => None,
            }
        };
        causes(&error).into_iter().filter_map(key).collect()
    }
}

fn to_value(tree: &Node) -> Value {
    serde_json::to_value(tree).unwrap_or_default()
}

/// Counts the objects, and follows each reference.
fn check_cost(root: &Value, value: &Value, depth: usize, count: &mut usize) -> Result<(), String> {
    let mut children: Vec<&Value> = match value {
        Value::Object(fields) => fields.values().collect(),
        Value::Array(items) => items.iter().collect(),
        _ => return Ok(()),
    };
    *count += 1;
    if *count > MAX_OBJECTS || depth > MAX_DEPTH {
        return Err(format!(
            "it is recursive, or has more than {MAX_OBJECTS} parts with those that it refers to"
        ));
    }
    let text = |keyword| value.get(keyword).and_then(Value::as_str);
    let changes_base = |keyword| depth > 0 && text(keyword).is_some_and(|id| !id.starts_with('#'));
    let is_draft_4 = root["$schema"]
        .as_str()
        .is_some_and(|draft| draft.contains("draft-04"));
    if text("$dynamicRef").or(text("$recursiveRef")).is_some()
        || changes_base("$id")
        || (is_draft_4 && changes_base("id"))
    {
        return Err("$dynamicRef, $recursiveRef and a nested $id are not supported".to_owned());
    }
    if let Some(reference) = text("$ref") {
        let pointer = reference
            .strip_prefix('#')
            .filter(|pointer| !pointer.contains('%'));
        let target = pointer.and_then(|pointer| root.pointer(pointer));
        children.push(target.ok_or_else(|| {
            format!("$ref {reference:.200} must point into the schema itself, like #/$defs/port")
        })?);
    }
    children
        .into_iter()
        .try_for_each(|child| check_cost(root, child, depth + 1, count))
}

/// The errors that name a mistake. The alternatives of an `anyOf` count as one.
fn causes<'e, 's, 'v>(error: &'e ValidationError<'s, 'v>) -> Vec<&'e ValidationError<'s, 'v>> {
    if error.causes.is_empty()
        || matches!(
            error.kind,
            ErrorKind::AnyOf | ErrorKind::OneOf(_) | ErrorKind::PropertyName { .. }
        )
    {
        return vec![error];
    }
    error.causes.iter().flat_map(causes).collect()
}

fn child<'a>(node: &'a Node, token: &InstanceToken<'_>) -> Option<&'a Node> {
    match (&node.kind, token) {
        (Kind::Map(map), InstanceToken::Prop(key)) => map.get(&**key),
        (Kind::List(items), InstanceToken::Item(index)) => items.get(*index),
        _ => None,
    }
}

fn problem(tree: &Node, error: &ValidationError<'_, '_>) -> Problem {
    let (mut node, mut path) = (tree, String::new());
    for token in &error.instance_location.tokens {
        node = child(node, token).unwrap_or(node);
        path = match token {
            InstanceToken::Prop(key) => field(&path, key),
            InstanceToken::Item(index) => format!("{path}[{index}]"),
        };
    }
    let unknown = match &error.kind {
        ErrorKind::AdditionalProperties { got } => got.first(),
        _ => None,
    };
    let place = match unknown.and_then(|key| child(node, &InstanceToken::Prop(key.clone()))) {
        Some(unknown) => unknown.place,
        None if path.is_empty() => Place {
            line: 0,
            ..node.place
        },
        None => node.place,
    };
    place.problem(&path, error.kind.to_string())
}
