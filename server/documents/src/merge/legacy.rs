//! Inheritance by [`ConfigRules::Legacy`](quorate_proto::v1::ConfigRules). Stored versions depend on every detail of it.

use std::collections::HashSet;

use indexmap::map::Entry;

use crate::tree::{Kind, Node, field};

/// Maps are merged key by key; any other value is replaced, also where the two spell its key differently.
pub(super) fn merge(earlier: &mut Node, later: Node) {
    let mut replaced = HashSet::new();
    collect_keys(&later, "", &mut replaced);
    remove_keys(earlier, "", &replaced);
    merge_maps(earlier, later);
}

fn collect_keys(node: &Node, key: &str, keys: &mut HashSet<String>) {
    match &node.kind {
        Kind::Map(map) => {
            for (name, value) in map {
                collect_keys(value, &field(key, name), keys);
            }
        }
        _ => drop(keys.insert(without_index(key).to_owned())),
    }
}

/// Returns whether anything is left of the node.
fn remove_keys(node: &mut Node, key: &str, keys: &HashSet<String>) -> bool {
    match &mut node.kind {
        Kind::Map(map) if !map.is_empty() => {
            map.retain(|name, value| remove_keys(value, &field(key, name), keys));
            !map.is_empty()
        }
        _ => !keys.contains(without_index(key)),
    }
}

fn merge_maps(earlier: &mut Node, later: Node) {
    earlier.place = later.place;
    match (&mut earlier.kind, later.kind) {
        (Kind::Map(own), Kind::Map(later)) => {
            for (key, value) in later {
                match own.entry(key) {
                    Entry::Occupied(old) => merge_maps(old.into_mut(), value),
                    Entry::Vacant(new) => drop(new.insert(value)),
                }
            }
        }
        (own, later) => *own = later,
    }
}

/// The key of the list, for a key like `hosts[0].name`.
fn without_index(key: &str) -> &str {
    let mut brackets = key.match_indices('[').map(|(at, _)| at);
    let index = brackets.find(|at| key[at + 1..].starts_with(|next: char| next.is_ascii_digit()));
    &key[..index.unwrap_or(key.len())]
}
