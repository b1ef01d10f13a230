//! Takes a schema apart into its subschemas.

use std::collections::HashMap;

use boon::{SchemaIndex, Schemas};
use serde_json::{Map, Value};

use super::compile;
use super::patterns::Patterns;

pub(super) const MAX_PARTS: usize = 5_000;
/// The keywords that boon checks.
const ASSERTIONS: &str = "type enum const format multipleOf maximum exclusiveMaximum minimum exclusiveMinimum maxLength minLength \
    maxItems minItems uniqueItems maxProperties minProperties required dependentRequired";

/// An index into [`Parts::all`].
pub(super) type Id = usize;
pub(super) const TRUE: Id = 0;
pub(super) const FALSE: Id = 1;
pub(super) const ROOT: Id = 2;

pub(super) struct Parts {
    pub(super) all: Vec<Part>,
    pub(super) assertions: Schemas,
    /// From draft 2020-12 on, the items that `contains` matches count as evaluated.
    pub(super) draft: u32,
}

/// A subschema. Its fields are named after the keywords of draft 2020-12.
#[derive(Default)]
pub(super) struct Part {
    pub(super) assertions: Option<SchemaIndex>,
    pub(super) pattern: Option<String>,
    pub(super) required: Vec<String>,
    /// With the target of `$ref`.
    pub(super) all_of: Vec<Id>,
    pub(super) any_of: Vec<Id>,
    pub(super) one_of: Vec<Id>,
    pub(super) not: Option<Id>,
    /// `if`, `then` and `else`.
    pub(super) condition: Option<[Id; 3]>,
    pub(super) dependent_schemas: Vec<(String, Id)>,
    pub(super) properties: HashMap<String, Id>,
    pub(super) pattern_properties: Vec<(String, Id)>,
    pub(super) additional_properties: Option<Id>,
    pub(super) property_names: Option<Id>,
    pub(super) prefix_items: Vec<Id>,
    pub(super) items: Option<Id>,
    /// With the fewest and the most matches.
    pub(super) contains: Option<(Id, usize, usize)>,
    pub(super) unevaluated_properties: Option<Id>,
    pub(super) unevaluated_items: Option<Id>,
}

impl Part {
    /// The subschemas that may apply to the same value.
    pub(super) fn in_place(&self) -> impl Iterator<Item = Id> {
        let lists = self.all_of.iter().chain(&self.any_of).chain(&self.one_of);
        let dependent = self.dependent_schemas.iter().map(|(_, id)| id);
        let others = self.not.iter().chain(self.condition.iter().flatten());
        lists.chain(dependent).chain(others).copied()
    }

    /// The subschemas that apply to the entries of a map or the items of a list.
    pub(super) fn below(&self) -> impl Iterator<Item = Id> {
        let single = [
            self.additional_properties,
            self.property_names,
            self.items,
            self.contains.map(|(id, ..)| id),
            self.unevaluated_properties,
            self.unevaluated_items,
        ];
        let patterns = self.pattern_properties.iter().map(|(_, id)| id);
        let several = self
            .properties
            .values()
            .chain(patterns)
            .chain(&self.prefix_items);
        several.copied().chain(single.into_iter().flatten())
    }
}

struct Reader<'a> {
    root: &'a Value,
    parts: Parts,
    /// The subschemas' ids, by the address of their JSON value.
    ids: HashMap<*const Value, Id>,
    /// The subschemas that are still to be read, with their paths for errors.
    unread: Vec<(Id, &'a Value, String)>,
    path: String,
    patterns: Patterns,
}

impl Parts {
    pub(super) fn new(root: &Value) -> Result<Self, String> {
        let url = root["$schema"].as_str().unwrap_or_default();
        let drafts = [
            ("draft-04", 4),
            ("draft-06", 6),
            ("draft-07", 7),
            ("2019-09", 2019),
        ];
        let draft = drafts.iter().find(|(name, _)| url.contains(name));
        let mut reader = Reader {
            root,
            parts: Self {
                all: vec![Part::default(), Part::default()],
                assertions: Schemas::new(),
                draft: draft.map_or(2020, |(_, number)| *number),
            },
            ids: HashMap::new(),
            unread: Vec::new(),
            path: String::new(),
            patterns: Patterns::default(),
        };
        reader.id(root, "#")?;
        while let Some((id, value, path)) = reader.unread.pop() {
            reader.path = path;
            let part = reader.part(id, value);
            reader.parts.all[id] = part.map_err(|why| format!("at {}: {why}", reader.path))?;
        }
        Ok(reader.parts)
    }
}

impl<'a> Reader<'a> {
    fn id(&mut self, value: &'a Value, step: &str) -> Result<Id, String> {
        let address = std::ptr::from_ref(value);
        match value {
            Value::Bool(true) => Ok(TRUE),
            Value::Bool(false) => Ok(FALSE),
            Value::Object(_) if self.ids.contains_key(&address) => Ok(self.ids[&address]),
            Value::Object(_) if self.ids.len() >= MAX_PARTS => {
                Err(format!("it has more than {MAX_PARTS} subschemas"))
            }
            Value::Object(_) => {
                let id = self.parts.all.len();
                self.parts.all.push(Part::default());
                self.ids.insert(address, id);
                let path = match step.starts_with('#') {
                    true => format!("{step:.200}"),
                    false => format!("{:.200}/{step:.100}", self.path),
                };
                self.unread.push((id, value, path));
                Ok(id)
            }
            _ => Err(format!("{step:.100} must be an object or a boolean")),
        }
    }

    /// A keyword's value, if the draft has that keyword.
    fn get(&self, schema: &'a Value, keyword: &str, since: u32) -> Option<&'a Value> {
        schema.get(keyword).filter(|_| self.parts.draft >= since)
    }

    fn one(&mut self, schema: &'a Value, keyword: &str, since: u32) -> Result<Option<Id>, String> {
        let value = self.get(schema, keyword, since);
        value.map(|value| self.id(value, keyword)).transpose()
    }

    fn list(&mut self, schema: &'a Value, keyword: &str, since: u32) -> Result<Vec<Id>, String> {
        match self.get(schema, keyword, since) {
            None => Ok(Vec::new()),
            Some(Value::Array(items)) if !items.is_empty() => {
                let items = items.iter().enumerate();
                items
                    .map(|(at, one)| self.id(one, &format!("{keyword}/{at}")))
                    .collect()
            }
            Some(_) => Err(format!("{keyword} must be a list of schemas")),
        }
    }

    fn named(
        &mut self,
        schema: &'a Value,
        keyword: &str,
        since: u32,
    ) -> Result<Vec<(String, Id)>, String> {
        let entries = match self.get(schema, keyword, since) {
            None => return Ok(Vec::new()),
            Some(Value::Object(entries)) => entries.iter(),
            Some(_) => return Err(format!("{keyword} must be an object")),
        };
        // A list of names is an assertion.
        let entries = entries.filter(|(_, one)| keyword != "dependencies" || !one.is_array());
        entries
            .map(|(name, one)| {
                Ok((
                    name.clone(),
                    self.id(one, &format!("{keyword}/{name:.100}"))?,
                ))
            })
            .collect()
    }

    fn reference(&mut self, id: Id, schema: &'a Value) -> Result<Option<Id>, String> {
        let text = |keyword| schema.get(keyword).and_then(Value::as_str);
        let base = text("$id").or(text("id").filter(|_| self.parts.draft == 4));
        if text("$dynamicRef").or(text("$recursiveRef")).is_some()
            || (id != ROOT && base.is_some_and(|base| !base.starts_with('#')))
        {
            return Err("$dynamicRef, $recursiveRef and a nested $id are not supported".to_owned());
        }
        let Some(reference) = schema.get("$ref") else {
            return Ok(None);
        };
        let reference = reference.as_str().unwrap_or_default();
        let pointer = reference.strip_prefix('#').filter(|it| !it.contains('%'));
        let target = pointer.and_then(|pointer| self.root.pointer(pointer));
        let target = target.ok_or_else(|| {
            format!("$ref {reference:.200} must point into the schema itself, like #/$defs/port")
        })?;
        self.id(target, reference).map(Some)
    }

    fn assertions(&mut self, id: Id, schema: &Value) -> Result<Option<SchemaIndex>, String> {
        let keywords = ASSERTIONS.split_whitespace();
        let mut own = Map::from_iter(
            keywords.filter_map(|it| Some((it.to_owned(), schema.get(it)?.clone()))),
        );
        if let Some(Value::Object(entries)) = schema.get("dependencies") {
            let lists = entries.iter().filter(|(_, one)| one.is_array());
            let lists = lists.map(|(name, one)| (name.clone(), one.clone()));
            own.insert("dependencies".to_owned(), lists.collect());
        }
        if own.is_empty() && id != ROOT {
            return Ok(None);
        }
        own.extend(
            self.root
                .get("$schema")
                .map(|url| ("$schema".to_owned(), url.clone())),
        );
        compile(&mut self.parts.assertions, id, own.into()).map(Some)
    }

    fn part(&mut self, id: Id, schema: &'a Value) -> Result<Part, String> {
        // Only for their mistakes.
        self.named(schema, "definitions", 4)?;
        self.named(schema, "$defs", 2019)?;
        let reference = self.reference(id, schema)?;
        // Older drafts ignore what stands beside a reference.
        let schema = match reference {
            Some(_) if self.parts.draft < 2019 => &Value::Null,
            _ => schema,
        };
        let count = |keyword, default| match self.get(schema, keyword, 2019).map(Value::as_f64) {
            None => Ok(default),
            Some(Some(count)) if count >= 0.0 => Ok(count as usize),
            Some(_) => Err(format!("{keyword} must be a count")),
        };
        let (min, max) = (count("minContains", 1)?, count("maxContains", usize::MAX)?);
        let (prefix_items, items) = match schema.get("items") {
            Some(Value::Array(_)) if self.parts.draft < 2020 => (
                self.list(schema, "items", 4)?,
                self.one(schema, "additionalItems", 4)?,
            ),
            _ => (
                self.list(schema, "prefixItems", 2020)?,
                self.one(schema, "items", 4)?,
            ),
        };
        let branches = [self.one(schema, "then", 7)?, self.one(schema, "else", 7)?];
        let [then, otherwise] = branches.map(|id| id.unwrap_or(TRUE));
        let pattern = schema
            .get("pattern")
            .map(|it| it.as_str().ok_or("pattern must be a string"));
        let required = schema["required"].as_array().into_iter().flatten();
        let part = Part {
            assertions: self.assertions(id, schema)?,
            pattern: pattern.transpose()?.map(str::to_owned),
            required: required
                .filter_map(Value::as_str)
                .map(str::to_owned)
                .collect(),
            all_of: [Vec::from_iter(reference), self.list(schema, "allOf", 4)?].concat(),
            any_of: self.list(schema, "anyOf", 4)?,
            one_of: self.list(schema, "oneOf", 4)?,
            not: self.one(schema, "not", 4)?,
            condition: self.one(schema, "if", 7)?.map(|id| [id, then, otherwise]),
            dependent_schemas: [
                self.named(schema, "dependencies", 4)?,
                self.named(schema, "dependentSchemas", 2019)?,
            ]
            .concat(),
            properties: self.named(schema, "properties", 4)?.into_iter().collect(),
            pattern_properties: self.named(schema, "patternProperties", 4)?,
            additional_properties: self.one(schema, "additionalProperties", 4)?,
            property_names: self.one(schema, "propertyNames", 6)?,
            contains: self.one(schema, "contains", 6)?.map(|id| (id, min, max)),
            unevaluated_properties: self.one(schema, "unevaluatedProperties", 2019)?,
            unevaluated_items: self.one(schema, "unevaluatedItems", 2019)?,
            prefix_items,
            items,
        };
        let patterns = part.pattern_properties.iter().map(|(pattern, _)| pattern);
        for pattern in patterns.chain(&part.pattern) {
            self.patterns.matches(pattern, &Value::Null)?;
        }
        Ok(part)
    }
}
