//! Policy documents: one as its author wrote it, and the effective one of a service.
//!
//! Every document takes the same steps: `yaml` loads the text, `shape` checks it against the table in `fields` and
//! makes it canonical, the namespace's defaults are merged in, `references` checks the result, and `typed` turns it
//! into a [`Policy`].

#[cfg(feature = "yaml")]
mod authored;
mod fields;
#[cfg(all(test, feature = "yaml"))]
mod header_tests;
#[cfg(test)]
mod published;
mod references;
mod scalar;
mod shape;
#[cfg(all(test, feature = "yaml"))]
mod tests;
#[cfg(feature = "yaml")]
mod text;
mod typed;
#[cfg(feature = "yaml")]
mod yaml;

use std::collections::HashMap;

use quorate_types::DEFAULT_NAMESPACE;
use serde_json::{Value, json};

use self::shape::{Checker, Findings, Mode};
#[cfg(feature = "yaml")]
pub use self::text::Text;
use crate::model::Policy;
use crate::name::Scope;
use crate::problem::{Problem, Problems};

/// The maximum size of a document's text.
pub const MAX_DOCUMENT_BYTES: usize = 64 * 1024;
/// The maximum number of subsets, those of the namespace's defaults included.
pub const MAX_SUBSETS: usize = 32;
/// The maximum number of routes.
pub const MAX_ROUTES: usize = 64;
/// The maximum number of targets of one route.
pub const MAX_TARGETS: usize = 16;
/// The maximum number of limits.
pub const MAX_LIMITS: usize = 32;
/// The JSON Schema of a document.
pub const SCHEMA: &str = include_str!("../../policy.schema.json");

/// The document of one service or one namespace's defaults, with valid fields and values.
#[derive(Clone, Debug)]
pub struct Document {
    scope: Scope,
    value: Value,
    lines: Lines,
}

impl Document {
    /// Reads the result of [`to_json`](Self::to_json). Fields of a later version pass through.
    ///
    /// # Errors
    /// If the JSON or a value is invalid.
    pub fn from_json(json: &str) -> Result<Self, Problems> {
        let value = parse_json(json)?;
        let (document, findings) = Self::check(&value, DEFAULT_NAMESPACE, Mode::Lenient);
        Problems::check(findings.problems)?;
        Ok(document)
    }

    /// The canonical form of `value`, in which invalid parts are null.
    fn check(value: &Value, namespace: &str, mode: Mode) -> (Self, Findings) {
        let scope = Scope::parse(value["service"].as_str().unwrap_or_default(), namespace);
        let scope = scope.unwrap_or_else(|_| Scope::Namespace(namespace.to_owned()));
        let mut checker = Checker::new(mode, scope.namespace());
        let mut value = SHAPE.with(|shape| checker.check(shape, value, ""));
        if let Some(fields) = value.as_object_mut() {
            fields.remove("$schema");
        }
        let findings = checker.findings;
        let lines = Lines::default();
        let document = Self {
            scope,
            value,
            lines,
        };
        (document, findings)
    }

    /// The services that it applies to.
    #[must_use]
    pub fn scope(&self) -> &Scope {
        &self.scope
    }

    /// The canonical form: every value has one spelling, and every name its namespace.
    #[must_use]
    pub fn value(&self) -> &Value {
        &self.value
    }

    /// The canonical form as text.
    #[must_use]
    pub fn to_json(&self) -> String {
        self.value.to_string()
    }
}

/// A service's document merged over its namespace's defaults.
#[derive(Clone, Debug)]
pub struct Effective {
    value: Value,
    policy: Policy,
}

impl Effective {
    /// Merges mappings field by field; any other value of `own` replaces the default.
    ///
    /// # Errors
    /// If the result is invalid, for example because a route names a subset that neither document defines.
    pub fn new(defaults: Option<&Document>, own: Option<&Document>) -> Result<Self, Problems> {
        Self::read(merged(defaults, own)).map_err(|Problems(mut problems)| {
            if let Some(document) = own.or(defaults) {
                document.lines.locate(&mut problems);
            }
            Problems(problems)
        })
    }

    fn read(mut value: Value) -> Result<Self, Problems> {
        if let Some(fields) = value.as_object_mut() {
            let any = || {
                Scope::Namespace(DEFAULT_NAMESPACE.to_owned())
                    .to_string()
                    .into()
            };
            fields.entry("service").or_insert_with(any);
        }
        let (Document { value, .. }, mut findings) =
            Document::check(&value, DEFAULT_NAMESPACE, Mode::Lenient);
        findings
            .problems
            .extend(references::check(&value, Mode::Lenient));
        Problems::check(findings.problems)?;
        let policy = typed::policy(&value, &findings.skipped);
        Ok(Self { value, policy })
    }

    /// Whether it has caller lists that exclude somebody, and no `callers.verified`.
    #[must_use]
    pub fn trusts_callers_unasked(&self) -> bool {
        let callers = &self.policy.callers;
        let excludes_somebody = !callers.deny.is_empty() || !callers.permits(None);
        excludes_somebody && self.value["callers"].get("verified").is_none()
    }

    /// The typed form.
    #[must_use]
    pub fn policy(&self) -> &Policy {
        &self.policy
    }

    /// The canonical form.
    #[must_use]
    pub fn value(&self) -> &Value {
        &self.value
    }

    /// The canonical form as text, for [`Policy::from_json`].
    #[must_use]
    pub fn to_json(&self) -> String {
        self.value.to_string()
    }

    /// Gives `subset` this percentage of a route's calls. The other targets share the rest in their ratios, or equally
    /// if all have weight 0. Their order stays, so a higher percentage takes no sticky key away from `subset`.
    ///
    /// # Errors
    /// Unless the route has this target and at least one other.
    pub fn with_share(&self, route: &str, subset: &str, percent: u8) -> Result<Self, Problems> {
        references::canary(&self.value, route, Some(subset))?;
        let mut value = self.value.clone();
        let routes = value["routes"].as_array_mut().into_iter().flatten();
        let to = routes.filter(|other| other["name"] == route);
        for targets in to.filter_map(|route| route["to"].as_array_mut()) {
            set_share(targets, subset, percent.min(100).into());
        }
        Self::read(value)
    }
}

fn set_share(targets: &mut [Value], subset: &str, percent: u64) {
    // Weights that add up to 100 read best, and are exact for two targets.
    let scale = if targets.len() == 2 { 1 } else { 10_000 };
    let (canary, others): (Vec<_>, Vec<_>) =
        targets.iter_mut().partition(|t| t["subset"] == subset);
    let is_unweighted = others.iter().all(|target| target["weight"] == 0);
    let ratio = |target: &Value| target["weight"].as_u64().unwrap_or(0) + u64::from(is_unweighted);
    let mut ratios: u64 = others.iter().map(|target| ratio(target)).sum();
    let mut rest = (100 - percent) * scale;
    for target in others {
        let weight = (rest * ratio(target)).checked_div(ratios).unwrap_or(0);
        ratios -= ratio(target);
        rest -= weight;
        target["weight"] = weight.into();
    }
    for target in canary {
        target["weight"] = (percent * scale).into();
    }
}

impl Policy {
    /// Reads an effective document, which may come from a later version. Unknown fields are ignored, except in a
    /// condition: that rule is [skipped](Self::skipped), since it would otherwise apply to too many calls.
    ///
    /// # Errors
    /// If anything else is invalid.
    pub fn from_json(json: &str) -> Result<Self, Problems> {
        Ok(Effective::read(parse_json(json)?)?.policy)
    }
}

thread_local! {
    /// Building it costs more than checking a document. Not a `static`: a fork must not inherit its lock.
    static SHAPE: shape::Shape = fields::document();
}

fn parse_json(json: &str) -> Result<Value, Problem> {
    let invalid = |error| Problem::new("", format!("invalid JSON: {error}"), "correct it");
    serde_json::from_str(json).map_err(invalid)
}

fn merged(defaults: Option<&Document>, own: Option<&Document>) -> Value {
    fn merge(base: &mut Value, over: &Value) {
        match (base, over) {
            (Value::Object(base), Value::Object(over)) => {
                for (key, value) in over {
                    merge(base.entry(key).or_insert(Value::Null), value);
                }
            }
            (base, over) => *base = over.clone(),
        }
    }
    let mut value = json!({});
    for document in [defaults, own].into_iter().flatten() {
        merge(&mut value, &document.value);
    }
    value
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn texts(list: &Value) -> impl Iterator<Item = &str> {
    items(list).filter_map(Value::as_str)
}

/// The line of each field of a text, by its path.
#[derive(Clone, Debug, Default)]
struct Lines(HashMap<String, u32>);

impl Lines {
    /// Gives each problem the line of its field, or of the nearest field around it.
    fn locate(&self, problems: &mut [Problem]) {
        for problem in problems.iter_mut().filter(|problem| problem.line.is_none()) {
            problem.line = self.find(&problem.field);
        }
    }

    fn find(&self, mut path: &str) -> Option<u32> {
        loop {
            // A single item may stand for a list.
            let line = self.0.get(path).or_else(|| {
                let (list, rest) = path.rsplit_once("[0]")?;
                self.0.get(&format!("{list}{rest}"))
            });
            match line {
                Some(line) => return Some(*line),
                None => path = &path[..path.rfind(['.', '['])?],
            }
        }
    }
}
