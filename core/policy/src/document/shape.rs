//! Checks a JSON value against a [`Shape`] and puts it into canonical form.

use serde_json::{Map, Value};

use super::scalar::Scalar;
use crate::call::Attribute;
use crate::problem::{MAX_PROBLEMS, Problem, child, suggest};

/// The values that a field accepts.
#[derive(Clone)]
pub(super) enum Shape {
    Scalar(Scalar),
    /// Known fields, and the names of those of which exactly one must be given.
    Object(Vec<Field>, &'static [&'static str]),
    /// Keys of the author's choice: their kind, the values, and the maximum number.
    Map(Scalar, Box<Shape>, usize),
    /// The items and their minimum and maximum number. A single item may stand for a list of one.
    List(Box<Shape>, usize, usize),
}

#[derive(Clone)]
pub(super) struct Field {
    pub(super) name: &'static str,
    pub(super) shape: Shape,
    pub(super) role: Role,
    /// For the schema and the reference page.
    #[cfg_attr(not(test), expect(dead_code))]
    pub(super) help: &'static str,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Optional,
    Required,
    /// Optional, and narrows its rule. A reader that ignored any of it would apply the rule to too many calls.
    Condition,
}

/// The handling of what a later version may have added.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// Unknown fields are reported as problems.
    Strict,
    /// Unknown fields pass through, and a rule with an unknown condition is noted as skipped.
    Lenient,
}

pub(super) struct Checker<'a> {
    mode: Mode,
    /// Qualifies the names of callers.
    namespace: &'a str,
    pub(super) findings: Findings,
}

#[derive(Default)]
pub(super) struct Findings {
    pub(super) problems: Vec<Problem>,
    /// The paths of the skipped rules.
    pub(super) skipped: Vec<String>,
}

impl<'a> Checker<'a> {
    pub(super) fn new(mode: Mode, namespace: &'a str) -> Self {
        Self {
            mode,
            namespace,
            findings: Findings::default(),
        }
    }

    /// The canonical form of `value`. Invalid parts become null, which later checks pass over.
    pub(super) fn check(&mut self, shape: &Shape, value: &Value, path: &str) -> Value {
        match (shape, value) {
            (_, Value::Null) => self.report(path, "has no value", "give one or remove the field"),
            (Shape::Scalar(scalar), _) => self.scalar(scalar, value, path),
            (Shape::Object(fields, one_of), Value::Object(given)) => {
                self.one_of(one_of, given, path);
                self.object(fields, given, path)
            }
            (Shape::Object(fields, _), _) => {
                let names: Vec<_> = fields.iter().map(|field| field.name).collect();
                let fix = format!("write {{FIELD: VALUE}} with: {}", names.join(", "));
                self.report(path, "expected a mapping", fix)
            }
            (Shape::Map(key, item, max), Value::Object(given)) => {
                self.length(given.len(), 0, *max, path);
                self.map(key, item, given, path)
            }
            (Shape::Map(..), _) => self.report(path, "expected a mapping", "write {NAME: VALUE}"),
            (Shape::List(item, min, max), _) => {
                let single = std::slice::from_ref(value);
                let given = value.as_array().map_or(single, Vec::as_slice);
                self.length(given.len(), *min, *max, path);
                let check = |(index, value)| self.check(item, value, &format!("{path}[{index}]"));
                let items: Vec<Value> = given.iter().take(*max).enumerate().map(check).collect();
                self.percentages(given, &items, path);
                items.into()
            }
        }
    }

    fn scalar(&mut self, scalar: &Scalar, value: &Value, path: &str) -> Value {
        match scalar.canonical(value, self.namespace) {
            Ok(value) => value,
            Err((message, fix)) => self.report(path, message, fix),
        }
    }

    fn object(&mut self, fields: &[Field], given: &Map<String, Value>, path: &str) -> Value {
        let mut object = Map::new();
        for (key, value) in given {
            let at = child(path, key);
            let field = fields.iter().find(|field| field.name == key);
            if let Some(name) = field.and_then(|field| self.sticky_header(field, value))
                && !given.contains_key("sticky_header")
            {
                let name = self.scalar(&Scalar::Header, &name.into(), &at);
                object.insert("sticky_header".to_owned(), name);
                continue;
            }
            let value = match (field, self.mode) {
                (Some(field), Mode::Lenient) if field.role == Role::Condition => {
                    let mut strict = Self::new(Mode::Strict, self.namespace);
                    let condition = strict.check(&field.shape, value, &at);
                    if strict.findings.problems.is_empty() {
                        condition
                    } else {
                        self.findings.skipped.push(path.to_owned());
                        value.clone()
                    }
                }
                (Some(field), _) => self.check(&field.shape, value, &at),
                (None, Mode::Lenient) => value.clone(),
                (None, Mode::Strict) => self.unknown(fields, key, &at),
            };
            object.insert(key.clone(), value);
        }
        for field in fields {
            if field.role == Role::Required && !given.contains_key(field.name) {
                let value = self.report(&child(path, field.name), "is missing", "add it");
                object.insert(field.name.to_owned(), value);
            }
        }
        object.into()
    }

    /// The header of an author's `sticky: headers.NAME`. In a stored document, that spelling is a label.
    fn sticky_header<'v>(&self, field: &Field, value: &'v Value) -> Option<&'v str> {
        let is_sticky = matches!(field.shape, Shape::Scalar(Scalar::Sticky));
        let text = value
            .as_str()
            .filter(|_| is_sticky && self.mode == Mode::Strict)?;
        text.trim().strip_prefix(Attribute::HEADERS)
    }

    fn unknown(&mut self, fields: &[Field], key: &str, path: &str) -> Value {
        if self.is_full() {
            return Value::Null;
        }
        let names: Vec<_> = fields.iter().map(|field| field.name).collect();
        let fix = match key.split_once([':', '=']) {
            Some((name, _)) if names.contains(&name) => {
                format!("write \"{name}: VALUE\", with a colon and a space")
            }
            _ if key == "retries" && names.contains(&"attempts") => {
                "use \"attempts\", which also counts the first".to_owned()
            }
            _ => suggest(key, &names),
        };
        self.report(path, "unknown field", fix)
    }

    fn map(&mut self, key: &Scalar, item: &Shape, given: &Map<String, Value>, path: &str) -> Value {
        let mut map = Map::new();
        for (name, value) in given {
            let at = child(path, name);
            let canonical = self.scalar(key, &name.as_str().into(), &at);
            let name = canonical.as_str().unwrap_or(name).to_owned();
            if map.insert(name, self.check(item, value, &at)).is_some() {
                self.report(&at, "duplicate key", "remove one of the two");
            }
        }
        map.into()
    }

    fn one_of(&mut self, names: &[&str], given: &Map<String, Value>, path: &str) {
        let count = names.iter().filter(|name| given.contains_key(**name));
        match count.count() {
            0 if !names.is_empty() => {
                let message = format!("has neither {}", names.join(" nor "));
                self.report(path, message, "add one of them");
            }
            0 | 1 => {}
            _ => {
                let message = format!("has both {}", names.join(" and "));
                self.report(path, message, "make them two items of the list");
            }
        }
    }

    fn length(&mut self, length: usize, min: usize, max: usize, path: &str) {
        if length < min {
            self.report(path, "is empty", "add an item or remove the field");
        } else if length > max {
            let fix = format!("use at most {max}");
            self.report(path, format!("has {length} items"), fix);
        }
    }

    /// Weights are ratios, so `5%` would silently mean another share unless the weights add up to 100.
    fn percentages(&mut self, given: &[Value], items: &[Value], path: &str) {
        let is_percent = |item: &Value| item["weight"].as_str().is_some_and(|w| w.contains('%'));
        let sum: Option<u64> = items.iter().map(|item| item["weight"].as_u64()).sum();
        if let Some(sum) = sum.filter(|sum| *sum != 100 && given.iter().any(is_percent)) {
            let fix = "make them add up to 100%, or write ratios without a % sign";
            self.report(path, format!("the weights add up to {sum}%"), fix);
        }
    }

    fn is_full(&self) -> bool {
        self.findings.problems.len() > MAX_PROBLEMS
    }

    fn report(&mut self, path: &str, message: impl Into<String>, fix: impl Into<String>) -> Value {
        if !self.is_full() {
            self.findings
                .problems
                .push(Problem::new(path, message, fix));
        }
        Value::Null
    }
}
