//! Spring's profiles: those of a reader, and the condition of a section.

use std::collections::BTreeSet;
use std::fmt;
use std::iter::Peekable;

use quorate_types::input;

use crate::merge::{index, relaxed};
use crate::tree::{Kind, Node, Place, Problem, field};

/// Maximum total length of a reader's profiles.
const MAX_BYTES: usize = 8 << 10;
/// Maximum depth of parentheses and negations in one expression.
const MAX_NESTING: usize = 32;
/// A reader names its cloud platform as a profile with this prefix.
const CLOUD: &str = "cloud:";
/// The keys of a profile condition, in Spring's relaxed form. `spring.profiles` is the condition of Spring Boot before
/// 2.4.
const ON_PROFILE: [&str; 2] = ["spring.config.activate.onprofile", "spring.profiles"];
const ON_CLOUD: &str = "spring.config.activate.oncloudplatform";
const OPERATORS: [char; 5] = ['(', ')', '&', '|', '!'];

/// The profiles that a reader has activated. Without any, `default` is active.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Profiles(BTreeSet<String>);

impl Profiles {
    /// Each text may be a list, such as `prod,eu`.
    ///
    /// # Errors
    /// A message for the user.
    pub fn new(lists: &[impl AsRef<str>]) -> Result<Self, String> {
        let lists = lists.iter().map(AsRef::as_ref);
        if lists.clone().map(str::len).sum::<usize>() > MAX_BYTES {
            return Err(format!(
                "the profiles have more than {} KiB; name fewer",
                MAX_BYTES >> 10
            ));
        }
        let names = lists.flat_map(|list| list.split(',')).map(input::trim);
        let names = names.filter(|name| !name.is_empty());
        Ok(Self(names.map(str::to_owned).collect()))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn has(&self, name: &str) -> bool {
        self.0.contains(name)
            || (name == "default" && self.0.iter().all(|own| own.starts_with(CLOUD)))
    }

    fn is_on(&self, platform: &str) -> bool {
        let mut own = self.0.iter().filter_map(|own| own.strip_prefix(CLOUD));
        match platform {
            "none" => own.all(|own| relaxed(own) == platform),
            _ => own.any(|own| relaxed(own) == relaxed(platform)),
        }
    }
}

/// Such as `eu,prod`.
impl fmt::Display for Profiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&Vec::from_iter(self.0.iter().map(String::as_str)).join(","))
    }
}

/// The condition that selects a section's readers. The default is for every reader.
#[derive(Debug, Default)]
pub(crate) struct Condition {
    /// One of them must match, such as `prod & !eu`.
    expressions: Vec<String>,
    platform: Option<String>,
    place: Place,
}

impl Condition {
    /// Removes the condition's keys from a section.
    pub(crate) fn take(section: &mut Node) -> Self {
        let mut condition = Self::default();
        let mut items = Vec::new();
        condition.take_below(section, "", &mut items);
        // Spring reads `on-profile[0]` only without `on-profile`.
        if condition.expressions.is_empty() {
            condition.expressions = items;
        }
        condition
    }

    fn take_below(&mut self, node: &mut Node, parent: &str, items: &mut Vec<String>) {
        let Kind::Map(map) = &mut node.kind else {
            return;
        };
        map.retain(|name, value| {
            let key = field(parent, &relaxed(name));
            let indexed = key.find('[').filter(|at| index(&key[*at..]).is_some());
            let key = &key[..indexed.unwrap_or(key.len())];
            if matches!(&value.kind, Kind::Map(map) if !map.is_empty()) {
                if ON_CLOUD
                    .strip_prefix(key)
                    .is_some_and(|rest| rest.starts_with('.'))
                {
                    self.take_below(value, key, items);
                }
                return !value.is_blank();
            }
            if key != ON_CLOUD && !ON_PROFILE.contains(&key) {
                return true;
            }
            self.place = value.place;
            for item in [&*value].into_iter().chain(value.children()) {
                let (Kind::Scalar(scalar), false) = (&item.kind, item.is_blank()) else {
                    continue;
                };
                let parts = scalar.text.split(',').map(str::trim);
                let mut parts = parts.filter(|part| !part.is_empty());
                match key {
                    ON_CLOUD => self.platform = parts.next().map(str::to_lowercase),
                    _ if indexed.is_some() => items.extend(parts.map(str::to_owned)),
                    _ => self.expressions.extend(parts.map(str::to_owned)),
                }
            }
            false
        });
    }

    pub(crate) fn is_given(&self) -> bool {
        !self.expressions.is_empty() || self.platform.is_some()
    }

    pub(crate) fn admits(&self, profiles: &Profiles) -> bool {
        let mut results = self.expressions.iter().map(|one| evaluate(one, profiles));
        (self.expressions.is_empty() || results.any(|result| result == Some(true)))
            && self.platform.as_ref().is_none_or(|one| profiles.is_on(one))
    }

    /// The first sign that its section is for other readers than the author meant. `rest` is what `take` has left.
    pub(crate) fn mistake(&self, rest: &Node, content: &str) -> Option<Problem> {
        let is_wrong = |one: &&String| {
            one.contains(['"', '\'']) || evaluate(one, &Profiles::default()).is_none()
        };
        if let Some(wrong) = self.expressions.iter().find(is_wrong) {
            let why = format!(
                "no reader gets the section for {wrong:.100}; write profiles like a, !a or a & (b | c)"
            );
            return Some(self.place.problem("", why));
        }
        if !self.is_given() {
            return misspelled(rest, "").map(|(key, place)| {
                place.problem(&key, "this is no condition, so every reader gets the section; write spring.config.activate.on-profile")
            });
        }
        let first = rest.children().iter().map(|one| one.place.line).min()?;
        let mut between = content.lines().zip(1..self.place.line).skip(first);
        let (_, line) = between.find(|(text, _)| text.trim_end() == "#---")?;
        let why = "this separates no sections, so the condition after it applies to the lines before it too; remove the comments beside it";
        Some(Place { line, ..self.place }.problem("", why))
    }

    /// Readers for whom it is worth checking the document: one for each profile, and one for those of each expression.
    pub(crate) fn examples(&self) -> impl Iterator<Item = Profiles> {
        let platform = self.platform.iter().filter(|one| *one != "none");
        let platform = platform.map(|one| format!("{CLOUD}{one}"));
        let of_expression = |expression| {
            let mut is_negated = false;
            let names = tokens(expression).filter(move |token| {
                !std::mem::replace(&mut is_negated, *token == "!") && !token.starts_with(OPERATORS)
            });
            let alone = tokens(expression).filter(|token| !token.starts_with(OPERATORS));
            alone.map(|name| vec![name]).chain([names.collect()])
        };
        let sets = self.expressions.iter().map(String::as_str);
        let sets = sets.flat_map(of_expression).chain([Vec::new()]);
        sets.map(move |names| {
            let names = names.into_iter().filter(|name| *name != "default");
            Profiles(names.map(str::to_owned).chain(platform.clone()).collect())
        })
    }
}

/// A key under `spring` that ends like a condition.
fn misspelled(node: &Node, key: &str) -> Option<(String, Place)> {
    let Kind::Map(map) = &node.kind else {
        return relaxed(key)
            .ends_with(".onprofile")
            .then(|| (key.to_owned(), node.place));
    };
    let mut own = map
        .iter()
        .filter(|(name, _)| !key.is_empty() || name.starts_with("spring"));
    own.find_map(|(name, value)| misspelled(value, &field(key, name)))
}

fn tokens(expression: &str) -> impl Iterator<Item = &str> {
    let parts = expression.split_inclusive(OPERATORS).flat_map(|part| {
        let (name, operator) = part.split_at(part.find(OPERATORS).unwrap_or(part.len()));
        [name.trim(), operator]
    });
    parts.filter(|token| !token.is_empty())
}

/// `None` if it is malformed.
fn evaluate(expression: &str, profiles: &Profiles) -> Option<bool> {
    let mut tokens = tokens(expression).peekable();
    operands(&mut tokens, profiles, 0).filter(|_| tokens.next().is_none())
}

/// Evaluates operands that are joined by one operator. As in Spring, `&` and `|` need parentheses between them.
fn operands<'a>(
    tokens: &mut Peekable<impl Iterator<Item = &'a str>>,
    profiles: &Profiles,
    depth: usize,
) -> Option<bool> {
    let (mut result, mut first) = (operand(tokens, profiles, depth)?, None);
    while let Some(operator) = tokens.next_if(|token| ["&", "|"].contains(token)) {
        let next = operand(tokens, profiles, depth)?;
        result = match operator {
            _ if *first.get_or_insert(operator) != operator => return None,
            "&" => result && next,
            _ => result || next,
        };
    }
    Some(result)
}

fn operand<'a>(
    tokens: &mut Peekable<impl Iterator<Item = &'a str>>,
    profiles: &Profiles,
    depth: usize,
) -> Option<bool> {
    match tokens.next().filter(|_| depth < MAX_NESTING)? {
        "!" => operand(tokens, profiles, depth + 1).map(|result| !result),
        "(" => operands(tokens, profiles, depth + 1).filter(|_| tokens.next() == Some(")")),
        ")" | "&" | "|" => None,
        name => Some(profiles.has(name)),
    }
}
