//! Lays a later section or document over the earlier ones, as Spring does with its property sources.
//!
//! A later key replaces only the same key, however the two spell it: `a.b` or `a: {b}`. A list is one value.

mod legacy;

use std::collections::{BTreeSet, HashMap, HashSet};

use quorate_proto::v1::ConfigRules;

use crate::tree::{Kind, Map, Node, Place, Problem, field};

const MAX_REMARKS: usize = 5;
/// Maximum number of indexes in one key that are checked for the start of a list.
const MAX_INDEXES: usize = 8;

/// The result of some sections.
pub(crate) struct Merged {
    pub(crate) tree: Node,
    /// The values, by full key, that the tree has no place for, because a later section has a map in the place of the
    /// value, or the reverse.
    pub(crate) covered: Map,
    /// Overrides that may not do what their author meant.
    pub(crate) remarks: Vec<Problem>,
    is_first: bool,
}

/// The keys of one side's values.
#[derive(Default)]
struct Keys {
    all: BTreeSet<String>,
    /// The keys of lists, including a list that is written as `hosts[0]`.
    lists: HashSet<String>,
}

impl Merged {
    pub(crate) fn new(layer: usize) -> Self {
        Self {
            tree: Node::empty(Place { layer, line: 0 }),
            covered: Map::new(),
            remarks: Vec::new(),
            is_first: true,
        }
    }

    pub(crate) fn add(&mut self, later: Node, rules: ConfigRules) {
        match (&self.tree.kind, &later.kind) {
            _ if std::mem::take(&mut self.is_first) => self.tree = later,
            _ if rules == ConfigRules::Legacy => legacy::merge(&mut self.tree, later),
            _ if later.is_blank() => {}
            (Kind::Map(_), Kind::Map(_)) => self.overlay(later),
            _ => self.tree = later,
        }
    }

    fn overlay(&mut self, mut later: Node) {
        let (mut old, mut new) = (Keys::default(), Keys::default());
        old.add(&self.tree, "");
        for (key, value) in &self.covered {
            old.add(value, key);
        }
        // A key without entries sets nothing in the place of a map.
        retain(&mut later, "", None, &|key, value| {
            !(value.is_blank() && old.has_map(key))
        });
        new.add(&later, "");
        self.compare_spellings(&old, &later);

        let identity = |key: &str| {
            let mut indexes = key.match_indices('[').take(MAX_INDEXES).map(|(at, _)| at);
            let list = indexes.find(|at| {
                let start = &key[..*at];
                index(&key[*at..]).is_some()
                    && (old.lists.contains(start) || new.lists.contains(start))
            });
            without_brackets(&key[..list.unwrap_or(key.len())])
        };
        let replaced = HashSet::<String>::from_iter(new.all.iter().map(|key| identity(key)));
        let stays = |key: &str, value: &Node| {
            !(replaced.contains(&identity(key)) || (value.is_blank() && new.has_map(key)))
        };
        retain(&mut self.tree, "", Some(&later), &stays);
        self.covered
            .retain(|key, value| stays(&canonical(key), value));
        let mut tree = std::mem::replace(&mut self.tree, Node::empty(later.place));
        self.merge(&mut tree, later, "");
        self.tree = tree;
    }

    fn merge(&mut self, earlier: &mut Node, later: Node, key: &str) {
        let is_map = |node: &Node| matches!(node.kind, Kind::Map(_));
        if !(is_map(earlier) && is_map(&later)) {
            let hides =
                is_map(earlier) != is_map(&later) && !earlier.is_blank() && !later.is_blank();
            if hides {
                let why = "only one of this key and the one that it overrides is a map; readers of keys get the values of both, \
                    and a file only this one";
                self.remark(later.place, key, why.to_owned());
                each_value(earlier, key, &mut |key, value| {
                    self.covered.insert(key.to_owned(), value.clone());
                });
            }
            *earlier = later;
            return;
        }
        (earlier.place, earlier.tag) = (later.place, later.tag.or(earlier.tag.take()));
        let (Kind::Map(own), Kind::Map(later)) = (&mut earlier.kind, later.kind) else {
            return;
        };
        // An overridden key keeps its place. A new one goes before the next of those, so both sides keep their order.
        let (mut ranks, mut new) = (HashMap::new(), Vec::new());
        for (name, value) in later {
            match own.get_full_mut(&name) {
                Some((at, _, old)) => {
                    ranks.extend(new.drain(..).map(|one| (one, at)));
                    self.merge(old, value, &field(key, &name));
                }
                None => new.push(own.insert_full(name, value).0),
            }
        }
        if !ranks.is_empty() {
            let mut entries = Vec::from_iter(std::mem::take(own).into_iter().enumerate());
            entries.sort_by_key(|(at, _)| ranks.get(at).map_or((*at, true), |next| (*next, false)));
            own.extend(entries.into_iter().map(|(_, entry)| entry));
        }
    }

    /// Spring binds `max-size` and `maxSize` to one property, but other programs do not.
    fn compare_spellings(&mut self, old: &Keys, later: &Node) {
        let known = HashMap::<_, _>::from_iter(old.all.iter().map(|key| (relaxed(key), key)));
        each_value(later, "", &mut |key, value| {
            let key = canonical(key);
            if let Some(other) = known
                .get(&relaxed(&key))
                .filter(|_| !old.all.contains(&key))
            {
                let why = format!(
                    "this does not override {other:.200}; if it should, spell the two alike"
                );
                self.remark(value.place, &key, why);
            }
        });
    }

    fn remark(&mut self, place: Place, key: &str, message: String) {
        if self.remarks.len() < MAX_REMARKS {
            self.remarks.push(place.problem(key, message));
        }
    }
}

impl Keys {
    fn add(&mut self, node: &Node, key: &str) {
        each_value(node, key, &mut |key, value| {
            let key = canonical(key);
            let is_list = matches!(value.kind, Kind::List(_));
            let list = key.find("[0]").or(is_list.then_some(key.len()));
            self.lists.extend(list.map(|end| key[..end].to_owned()));
            self.all.insert(key);
        });
    }

    /// Whether there are entries of a map below this key.
    fn has_map(&self, key: &str) -> bool {
        let has = |start: String| {
            let next = self.all.range::<String, _>(&start..).next();
            next.is_some_and(|next| next.starts_with(&start))
        };
        has(format!("{key}.")) || (has(format!("{key}[")) && !self.lists.contains(key))
    }
}

/// Visits each value that is not a map with entries.
fn each_value(node: &Node, key: &str, visit: &mut dyn FnMut(&str, &Node)) {
    match &node.kind {
        Kind::Map(map) if key.is_empty() || !map.is_empty() => {
            for (name, value) in map {
                each_value(value, &field(key, name), visit);
            }
        }
        _ => visit(key, node),
    }
}

/// Removes values by their canonical keys, and the maps that this empties. What `later` has in the same place stays, so
/// that it keeps its position. Returns whether anything is left.
fn retain(
    node: &mut Node,
    key: &str,
    later: Option<&Node>,
    stays: &dyn Fn(&str, &Node) -> bool,
) -> bool {
    let is_left = match &mut node.kind {
        Kind::Map(map) if !map.is_empty() => {
            map.retain(|name, value| {
                let later = later.and_then(|later| match &later.kind {
                    Kind::Map(map) => map.get(name),
                    _ => None,
                });
                retain(value, &field(key, name), later, stays)
            });
            !map.is_empty()
        }
        _ => stays(&canonical(key), node),
    };
    if !is_left && later.is_some() {
        node.kind = Kind::Map(Map::new());
    }
    is_left || later.is_some()
}

/// `quota: {"[a]": 1}` and `quota[a]` are one key.
fn canonical(key: &str) -> String {
    key.replace(".[", "[")
}

/// Rewrites `ports[80]` as the equivalent `ports.80`. Only a name with dots needs its brackets.
fn without_brackets(key: &str) -> String {
    let mut parts = key.split('[');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |whole, part| match part.split_once(']') {
        Some((name, rest)) if !name.contains('.') => whole + "." + name + rest,
        _ => whole + "[" + part,
    })
}

/// A key as Spring compares it.
pub(crate) fn relaxed(key: &str) -> String {
    let mut is_literal = false;
    let letters = key.chars().filter_map(|letter| {
        is_literal = letter == '[' || (is_literal && letter != ']');
        match letter {
            _ if is_literal => Some(letter),
            '-' | '_' => None,
            _ => Some(letter.to_ascii_lowercase()),
        }
    });
    letters.collect()
}

/// The number and the rest of a text like `[7].name`.
pub(crate) fn index(text: &str) -> Option<(usize, &str)> {
    let (digits, rest) = text.strip_prefix('[')?.split_once(']')?;
    let is_number = digits.bytes().all(|digit| digit.is_ascii_digit());
    Some((digits.parse().ok().filter(|_| is_number)?, rest))
}
