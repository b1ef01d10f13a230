//! Applies a schema to a tree, in bounded memory and a bounded number of steps.
//!
//! No violation quotes a value that has a secret. If a secret is withheld, the tree fails only where it would with any
//! string in the place of that value.

use std::borrow::Cow;
use std::fmt::Display;

use boon::{ErrorKind, Type, ValidationError};
use serde_json::Value;

use super::parts::{FALSE, Id, MAX_PARTS, Part, Parts, ROOT, TRUE};
use super::patterns::Patterns;
use super::to_value;
use crate::secrets::is_withheld;
use crate::tree::{Kind, Node, Place, Problem, field};

/// Maximum number of violations to collect. The first of them by line are reported.
const MAX_FOUND: usize = 200;
const MAX_REPORTED: usize = 10;
/// Each subschema may visit each node, its key and its entries once.
const STEPS_PER_NODE: usize = 3 * MAX_PARTS;
const MAX_STEPS: usize = 20_000 * STEPS_PER_NODE;
/// Maximum depth of the subschemas that are being applied. Each takes stack.
const MAX_NESTING: usize = 300;

/// A value, and where it is.
#[derive(Clone, Copy)]
struct At<'a> {
    value: &'a Value,
    node: &'a Node,
    /// Absent at the top.
    parent: Option<(&'a At<'a>, Step<'a>)>,
    /// Whether violations are noted. Inside `anyOf` and the like, only the result counts.
    reports: bool,
    /// Whether `value` is the key of `node`.
    is_name: bool,
}

#[derive(Clone, Copy)]
enum Step<'a> {
    Key(&'a str),
    Index(usize),
}

/// For each entry or item of a value, whether a subschema has applied to it. Empty if no `unevaluated` keyword asks.
type Evaluated = Vec<bool>;

/// Whether the value is valid. An error ends the check.
type Verdict = Result<bool, String>;

struct Checker<'a> {
    parts: &'a Parts,
    patterns: Patterns,
    is_untyped: bool,
    steps_left: usize,
    nesting: usize,
    has_withheld: bool,
    /// Counts the keywords that were assumed to hold for a withheld secret.
    assumptions: usize,
    problems: Vec<Problem>,
}

/// Properties are `untyped`: a number there is a string where the schema wants one.
pub(super) fn check(parts: &Parts, tree: &Node, is_untyped: bool) -> Vec<Problem> {
    let mut checker = Checker {
        parts,
        patterns: Patterns::default(),
        is_untyped,
        steps_left: (tree.count() * STEPS_PER_NODE).min(MAX_STEPS),
        nesting: 0,
        has_withheld: is_withheld(tree),
        assumptions: 0,
        problems: Vec::new(),
    };
    let top = At {
        value: &to_value(tree),
        node: tree,
        parent: None,
        reports: true,
        is_name: false,
    };
    if let Err(why) = checker.apply(ROOT, top, &mut Vec::new()) {
        return vec![top.place().problem("", why)];
    }
    let mut problems = checker.problems;
    problems.sort_by_key(|one| (std::cmp::Reverse(one.place.layer), one.place.line));
    problems.truncate(MAX_REPORTED);
    problems
}

impl<'a> At<'a> {
    fn quietly(self) -> Self {
        Self {
            reports: false,
            ..self
        }
    }

    fn child(&'a self, step: Step<'a>, node: &'a Node) -> Self {
        let value = match step {
            Step::Key(key) => &self.value[key],
            Step::Index(index) => &self.value[index],
        };
        Self {
            value,
            node,
            parent: Some((self, step)),
            reports: self.reports,
            is_name: false,
        }
    }

    fn path(&self) -> String {
        match self.parent {
            None => String::new(),
            Some((parent, Step::Key(key))) => field(&parent.path(), &format!("{key:.200}")),
            Some((parent, Step::Index(index))) => format!("{}[{index}]", parent.path()),
        }
    }

    fn place(&self) -> Place {
        match self.parent {
            None => Place {
                line: 0,
                ..self.node.place
            },
            Some(_) => self.node.place,
        }
    }
}

/// For a keyword that judges a string's content: its violation, in words that reveal nothing of the string.
fn without_content(kind: &ErrorKind<'_, '_>) -> Option<String> {
    Some(match kind {
        ErrorKind::Format { want, .. } => format!("value is not valid {want}"),
        ErrorKind::Pattern { want, .. } => format!("value does not match pattern '{want}'"),
        ErrorKind::MinLength { want, .. } => format!("length must be >={want}"),
        ErrorKind::MaxLength { want, .. } => format!("length must be <={want}"),
        ErrorKind::Enum { .. } | ErrorKind::Const { .. } => kind.to_string(),
        _ => return None,
    })
}

impl Checker<'_> {
    /// Whether the value has a withheld secret, so that a keyword on its content is assumed to hold.
    fn assumes(&mut self, at: At<'_>) -> bool {
        let is_assumed = self.has_withheld && !at.is_name && is_withheld(at.node);
        self.assumptions += usize::from(is_assumed);
        is_assumed
    }

    /// Applies a subschema quietly. `None` if the result may depend on a withheld secret.
    fn test(
        &mut self,
        id: Id,
        at: At<'_>,
        evaluated: &mut Evaluated,
    ) -> Result<Option<bool>, String> {
        let before = self.assumptions;
        let is_valid = self.apply(id, at.quietly(), evaluated)?;
        Ok((!is_valid || self.assumptions == before).then_some(is_valid))
    }

    /// Records a violation like [`violated`](Self::violated), but does not quote a value that has a secret.
    fn failed(&mut self, at: At<'_>, kind: &ErrorKind<'_, '_>) -> bool {
        match (at.reports && at.node.has_secret())
            .then(|| without_content(kind))
            .flatten()
        {
            Some(why) => self.violated(at, format!("with its secret filled in, {why}")),
            None => self.violated(at, kind),
        }
    }

    /// Returns `false`, as the verdict.
    fn violated(&mut self, at: At<'_>, why: impl Display) -> bool {
        if at.reports && self.problems.len() < MAX_FOUND {
            self.problems
                .push(at.place().problem(&at.path(), why.to_string()));
        }
        false
    }

    /// Whether nothing is to be gained from looking further.
    fn is_decided(&self, is_valid: bool, at: At<'_>) -> bool {
        !is_valid && (!at.reports || self.problems.len() >= MAX_FOUND)
    }

    fn spend(&mut self, steps: usize) -> Result<(), String> {
        let compiled = std::mem::take(&mut self.patterns.work) >> 10;
        let left = self.steps_left.checked_sub(steps + compiled);
        self.steps_left = left.filter(|_| self.nesting < MAX_NESTING).ok_or(
            "the schema refers to itself without end, or takes too many steps for these values; simplify it",
        )?;
        Ok(())
    }

    /// Adds to `evaluated` if the value is valid.
    fn apply(&mut self, id: Id, at: At<'_>, evaluated: &mut Evaluated) -> Verdict {
        if id == TRUE || id == FALSE {
            return Ok(id == TRUE || self.violated(at, ErrorKind::FalseSchema));
        }
        let part = &self.parts.all[id];
        let is_asked = part
            .unevaluated_properties
            .or(part.unevaluated_items)
            .is_some();
        let count = if is_asked {
            at.node.children().len()
        } else {
            evaluated.len()
        };
        self.spend(1 + count / 64)?;
        let mut own = vec![false; count];
        self.nesting += 1;
        let is_valid = self.apply_part(part, at, &mut own)?;
        self.nesting -= 1;
        // When it is reported already, its entries need not be reported as unevaluated too.
        if is_valid || at.reports {
            evaluated
                .iter_mut()
                .zip(own)
                .for_each(|(all, own)| *all |= own);
        }
        Ok(is_valid)
    }

    fn apply_part(&mut self, part: &Part, at: At<'_>, evaluated: &mut Evaluated) -> Verdict {
        let mut is_valid = true;
        let asserted = part
            .assertions
            .and_then(|one| self.parts.assertions.validate(at.value, one).err());
        let depends_on_content = self.has_withheld
            && match &asserted {
                Some(error) => error
                    .causes
                    .iter()
                    .all(|one| without_content(&one.kind).is_some()),
                // A list may pass `uniqueItems` only with the placeholder.
                None => part.assertions.is_some() && !at.value.is_object(),
            };
        let is_assumed = depends_on_content && self.assumes(at);
        if let Some(error) = asserted.filter(|_| !is_assumed) {
            if let Some(text) = self.wanted_as_string(at, &error) {
                return self.apply_part(part, At { value: &text, ..at }, evaluated);
            }
            for cause in error.causes.iter().filter(|_| at.reports) {
                let known = self.problems.len();
                self.failed(at, &cause.kind);
                let is_omission = matches!(
                    cause.kind,
                    ErrorKind::Required { .. }
                        | ErrorKind::DependentRequired { .. }
                        | ErrorKind::Dependency { .. }
                );
                self.problems[known..]
                    .iter_mut()
                    .for_each(|one| one.is_omission = is_omission);
            }
            if matches!(&error.causes[..], [only] if matches!(only.kind, ErrorKind::Type { .. })) {
                return Ok(false);
            }
            is_valid = false;
        }
        let keywords = [
            Self::pattern,
            Self::entries,
            Self::items,
            Self::in_place,
            Self::unevaluated,
        ];
        for keyword in keywords {
            if self.is_decided(is_valid, at) {
                break;
            }
            is_valid &= keyword(self, part, at, evaluated)?;
        }
        Ok(is_valid)
    }

    fn wanted_as_string(&self, at: At<'_>, error: &ValidationError<'_, '_>) -> Option<Value> {
        let (Kind::Scalar(scalar), [cause]) = (&at.node.kind, &error.causes[..]) else {
            return None;
        };
        let wants_string = match &cause.kind {
            ErrorKind::Type { want, .. } => want.contains(Type::String),
            ErrorKind::Enum { want } => want.iter().any(Value::is_string),
            ErrorKind::Const { want } => want.is_string(),
            _ => false,
        };
        (self.is_untyped && at.reports && wants_string && !at.value.is_string())
            .then(|| scalar.text.clone().into())
    }

    fn pattern(&mut self, part: &Part, at: At<'_>, _: &mut Evaluated) -> Verdict {
        let (Some(want), Value::String(got)) = (&part.pattern, at.value) else {
            return Ok(true);
        };
        let got = Cow::from(got);
        Ok(self.assumes(at)
            || self.patterns.matches(want, at.value)?
            || self.failed(at, &ErrorKind::Pattern { got, want }))
    }

    fn entries(&mut self, part: &Part, at: At<'_>, evaluated: &mut Evaluated) -> Verdict {
        let (Kind::Map(map), Value::Object(_), Some(_)) =
            (&at.node.kind, at.value, part.below().next())
        else {
            return Ok(true);
        };
        self.spend(map.len())?;
        let (mut is_valid, mut unknown) = (true, Vec::new());
        // Scalars come first, since one of them usually tells the alternatives of a recursive schema apart.
        let entries = |scalars| {
            let all = map.iter().enumerate();
            all.filter(move |(_, (_, node))| matches!(node.kind, Kind::Scalar(_)) == scalars)
        };
        for (index, (key, node)) in entries(true).chain(entries(false)) {
            let child = at.child(Step::Key(key), node);
            let mut ids = Vec::from_iter(part.properties.get(key).copied());
            if !part.pattern_properties.is_empty() || part.property_names.is_some() {
                let name = Value::from(&**key);
                for (pattern, id) in &part.pattern_properties {
                    self.spend(1)?;
                    ids.extend(self.patterns.matches(pattern, &name)?.then_some(*id));
                }
                let name = At {
                    value: &name,
                    is_name: true,
                    ..child.quietly()
                };
                if !self.apply(part.property_names.unwrap_or(TRUE), name, &mut Vec::new())? {
                    is_valid = self.violated(at, ErrorKind::PropertyName { prop: key.clone() });
                }
            }
            if let Some(own) = evaluated.get_mut(index) {
                *own |= !ids.is_empty() || part.additional_properties.is_some();
            }
            match part.additional_properties.filter(|_| ids.is_empty()) {
                Some(FALSE) => {
                    unknown.push((key, node));
                    is_valid = false;
                }
                additional => ids.extend(additional),
            }
            for id in ids {
                is_valid &= self.apply(id, child, &mut Vec::new())?;
            }
            if self.is_decided(is_valid, at) {
                return Ok(false);
            }
        }
        if let Some((_, first)) = unknown.first() {
            let got = unknown
                .iter()
                .take(MAX_REPORTED)
                .map(|(key, _)| Cow::from(*key))
                .collect();
            let why = ErrorKind::AdditionalProperties { got }.to_string();
            self.problems.push(first.place.problem(&at.path(), why));
        }
        Ok(is_valid)
    }

    fn items(&mut self, part: &Part, at: At<'_>, evaluated: &mut Evaluated) -> Verdict {
        let (Kind::List(items), Value::Array(_), Some(_)) =
            (&at.node.kind, at.value, part.below().next())
        else {
            return Ok(true);
        };
        self.spend(items.len())?;
        let (mut is_valid, mut matches, mut certain) = (true, 0, 0);
        for (index, node) in items.iter().enumerate() {
            let (child, id) = (
                at.child(Step::Index(index), node),
                part.prefix_items.get(index).copied().or(part.items),
            );
            is_valid &= self.apply(id.unwrap_or(TRUE), child, &mut Vec::new())?;
            let result = match part.contains {
                Some((id, ..)) => self.test(id, child, &mut Vec::new())?,
                None => Some(false),
            };
            let is_match = result != Some(false);
            certain += usize::from(result == Some(true));
            matches += usize::from(is_match);
            if let Some(own) = evaluated.get_mut(index) {
                *own |= id.is_some() || (is_match && self.parts.draft >= 2020);
            }
            if self.is_decided(is_valid, at) {
                return Ok(false);
            }
        }
        Ok(match part.contains {
            Some((_, min, max)) if matches < min || certain > max => {
                let (bound, count) = if matches < min {
                    ("least", min)
                } else {
                    ("most", max)
                };
                let why =
                    format!("at {bound} {count} items must match 'contains', but {matches} do");
                self.violated(at, why)
            }
            _ => is_valid,
        })
    }

    fn in_place(&mut self, part: &Part, at: At<'_>, evaluated: &mut Evaluated) -> Verdict {
        let mut is_valid = true;
        let dependent = part
            .dependent_schemas
            .iter()
            .filter(|(key, _)| at.value.get(key).is_some());
        let mut branch = None;
        if let Some([condition, then, otherwise]) = part.condition {
            match self.test(condition, at, evaluated)? {
                Some(holds) => branch = Some(if holds { then } else { otherwise }),
                // Either branch may have evaluated an entry.
                None => evaluated.fill(true),
            }
        }
        for id in part
            .all_of
            .iter()
            .chain(dependent.map(|(_, id)| id))
            .chain(&branch)
        {
            is_valid &= self.apply(*id, at, evaluated)?;
            if self.is_decided(is_valid, at) {
                return Ok(false);
            }
        }
        if let Some(id) = part.not
            && self.test(id, at, &mut Vec::new())? == Some(true)
        {
            is_valid = self.violated(at, ErrorKind::Not);
        }
        let mut has_match = part.any_of.is_empty();
        for id in &part.any_of {
            if !has_match || !evaluated.is_empty() {
                has_match |= self.apply(*id, at.quietly(), evaluated)?;
            }
        }
        is_valid &= has_match || self.violated(at, ErrorKind::AnyOf);
        let (mut first, mut has_one) = (None, part.one_of.is_empty());
        for (index, id) in part.one_of.iter().enumerate() {
            let result = self.test(*id, at, evaluated)?;
            has_one |= result != Some(false);
            if result == Some(true)
                && let Some(first) = first.replace(index)
            {
                return Ok(self.violated(at, ErrorKind::OneOf(Some((first, index)))));
            }
        }
        let has_one = has_one || self.violated(at, ErrorKind::OneOf(None));
        Ok(is_valid && has_one)
    }

    fn unevaluated(&mut self, part: &Part, at: At<'_>, evaluated: &mut Evaluated) -> Verdict {
        let id = match at.value {
            Value::Object(_) => part.unevaluated_properties,
            _ => part.unevaluated_items,
        };
        let (id, children) = match (&at.node.kind, at.value, id) {
            (Kind::Map(map), Value::Object(_), Some(id)) => {
                let entries = map.iter().map(|(key, node)| (Step::Key(key), node));
                (id, Vec::from_iter(entries))
            }
            (Kind::List(items), Value::Array(_), Some(id)) => {
                (id, Vec::from_iter((0..).map(Step::Index).zip(items)))
            }
            _ => return Ok(true),
        };
        let mut is_valid = true;
        for ((step, node), is_evaluated) in children.into_iter().zip(evaluated) {
            if !std::mem::replace(is_evaluated, true) && !self.is_decided(is_valid, at) {
                is_valid &= self.apply(id, at.child(step, node), &mut Vec::new())?;
            }
        }
        Ok(is_valid)
    }
}
