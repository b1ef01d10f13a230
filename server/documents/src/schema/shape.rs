//! Nests a tree's keys as a schema does.
//!
//! `db.pool: 4` and `db: {pool: 4}` give a program the same value, so a schema that names it either way must see it. Keys
//! with dots of their own, such as host names, stay whole.

use std::collections::{BTreeMap, HashSet};

use super::parts::{Id, Part, Parts, ROOT};
use crate::merge::index;
use crate::tree::{Kind, MAX_DEPTH, Map, Node, field};

/// Maximum number of maps that nesting may add. Keys beyond that stay as they are.
const MAX_NEW_NODES: usize = 20_000;
/// Maximum number of places at which one key may be split.
const MAX_SPLITS: usize = 16;

/// The subschemas that may apply to one value.
struct Scope<'a> {
    parts: &'a Parts,
    own: Vec<&'a Part>,
}

pub(super) fn shape(parts: &Parts, tree: &mut Node) {
    Scope::new(parts, vec![ROOT]).shape(tree, 0, &mut { MAX_NEW_NODES });
}

impl<'a> Scope<'a> {
    fn new(parts: &'a Parts, mut ids: Vec<Id>) -> Self {
        let (mut own, mut seen) = (Vec::new(), HashSet::new());
        while let Some(id) = ids.pop() {
            if seen.insert(id) {
                own.push(&parts.all[id]);
                ids.extend(parts.all[id].in_place());
            }
        }
        Self { parts, own }
    }

    fn entry(&self, key: &str) -> Self {
        let id = |part: &&Part| {
            part.properties
                .get(key)
                .copied()
                .or(part.additional_properties)
        };
        Self::new(self.parts, self.own.iter().filter_map(id).collect())
    }

    fn item(&self, index: usize) -> Self {
        let id = |part: &&Part| part.prefix_items.get(index).copied().or(part.items);
        Self::new(self.parts, self.own.iter().filter_map(id).collect())
    }

    fn names(&self, key: &str) -> bool {
        let names = |part: &&Part| {
            part.properties.contains_key(key) || part.required.iter().any(|one| one == key)
        };
        self.own.iter().any(names)
    }

    /// Whether it names a key like `db.pool` or `db[0]`, for `db`.
    fn names_below(&self, key: &str) -> bool {
        let mut names = self
            .own
            .iter()
            .flat_map(|part| part.properties.keys().chain(&part.required));
        names.any(|name| {
            name.strip_prefix(key)
                .is_some_and(|rest| rest.starts_with(['.', '[']))
        })
    }

    fn wants_collection(&self) -> bool {
        self.own
            .iter()
            .any(|part| part.below().next().is_some() || !part.required.is_empty())
    }

    fn shape(&self, node: &mut Node, depth: usize, room: &mut usize) {
        if depth >= MAX_DEPTH || !self.wants_collection() {
            return;
        }
        if let Kind::Map(map) = &mut node.kind {
            let wants_list = self
                .own
                .iter()
                .any(|part| part.items.is_some() || !part.prefix_items.is_empty());
            match wants_list && !map.is_empty() && map.keys().all(|key| index(key).is_some()) {
                true => node.kind = Kind::List(into_items(std::mem::take(map))),
                false => self.regroup(map, room),
            }
        }
        let is_collection = |node: &Node| !matches!(node.kind, Kind::Scalar(_));
        match &mut node.kind {
            Kind::Map(map) => {
                for (key, value) in map.iter_mut().filter(|(_, value)| is_collection(value)) {
                    self.entry(key).shape(value, depth + 1, room);
                }
            }
            Kind::List(items) => {
                for (at, item) in items
                    .iter_mut()
                    .enumerate()
                    .filter(|(_, item)| is_collection(item))
                {
                    self.item(at).shape(item, depth + 1, room);
                }
            }
            Kind::Scalar(_) => {}
        }
    }

    fn regroup(&self, map: &mut Map, room: &mut usize) {
        let (mut pending, mut split) = (Vec::from_iter(std::mem::take(map)), Vec::new());
        pending.reverse();
        while let Some((key, mut value)) = pending.pop() {
            match &mut value.kind {
                _ if self.names(&key) => drop(map.insert(key, value)),
                Kind::Map(entries) if !entries.is_empty() && self.names_below(&key) => {
                    pending.extend(
                        entries
                            .drain(..)
                            .rev()
                            .map(|(name, one)| (field(&key, &name), one)),
                    );
                }
                Kind::List(items) if !items.is_empty() && self.names_below(&key) => {
                    let items = items.drain(..).enumerate().rev();
                    pending.extend(items.map(|(at, one)| (format!("{key}[{at}]"), one)));
                }
                _ => match self.split(&key, &value) {
                    Some(at) => split.push((key, at, value)),
                    None => drop(map.insert(key, value)),
                },
            }
        }
        for (key, at, value) in split {
            let (head, rest) = key.split_at(at);
            if !map.contains_key(head) && *room > 0 {
                *room -= 1;
                map.insert(head.to_owned(), Node::empty(value.place));
            }
            match map.get_mut(head).map(|group| &mut group.kind) {
                Some(Kind::Map(group)) => {
                    insert(group, rest.strip_prefix('.').unwrap_or(rest), value)
                }
                _ => drop(map.insert(key, value)),
            }
        }
    }

    /// Where the key of one of this scope's entries ends, in a longer key.
    fn split(&self, key: &str, value: &Node) -> Option<usize> {
        let mut ends = key
            .match_indices(['.', '['])
            .map(|(at, _)| at)
            .filter(|at| *at > 0)
            .take(MAX_SPLITS);
        ends.find(|at| {
            let (head, rest) = key.split_at(*at);
            let entry = self.entry(head);
            let next = rest[1..].split(['.', '[']).next().unwrap_or_default();
            match self.names(head) {
                true => entry.wants_collection(),
                // The keys of a map of objects are free, so only the objects' own keys show where one ends.
                false => !matches!(value.kind, Kind::Map(_)) && entry.names(next),
            }
        })
    }
}

/// Two spellings may each have a part of one map.
fn insert(map: &mut Map, key: &str, value: Node) {
    match (map.get_mut(key).map(|old| &mut old.kind), value.kind) {
        (Some(Kind::Map(old)), Kind::Map(new)) => new
            .into_iter()
            .for_each(|(key, one)| insert(old, &key, one)),
        (_, kind) => drop(map.insert(key.to_owned(), Node { kind, ..value })),
    }
}

/// The list of a map with keys like `[0]` and `[1].name`.
fn into_items(map: Map) -> Vec<Node> {
    let mut items = BTreeMap::new();
    for (key, value) in map {
        let Some((at, rest)) = index(&key) else {
            continue;
        };
        let item = items.entry(at).or_insert_with(|| Node::empty(value.place));
        match &mut item.kind {
            Kind::Map(entries) if !rest.is_empty() => {
                insert(entries, rest.strip_prefix('.').unwrap_or(rest), value)
            }
            _ => *item = value,
        }
    }
    items.into_values().collect()
}
