//! Reads nodes, listings, expiry times and the history.

use std::collections::HashMap;

use prost::Message as _;

use crate::{Code, Keys, Path, V2Error, V2Event, V2Node, index_of, layout};

/// A node and its visible children, by name.
#[derive(Clone, Debug, PartialEq)]
pub struct Listing {
    /// The file or directory.
    pub node: V2Node,
    /// Empty for a subdirectory, unless the listing is recursive.
    pub children: Vec<Listing>,
}

/// The result of following a path.
pub(crate) enum Lookup {
    Found(V2Node),
    /// The nodes that do not exist, from the path itself upwards.
    Missing(Vec<Path>),
    /// This ancestor is a file.
    Blocked(Path),
}

impl Lookup {
    pub(crate) fn found(self, index: u64) -> Result<V2Node, V2Error> {
        match self {
            Self::Found(node) => Ok(node),
            Self::Missing(paths) => {
                Err(Code::KeyNotFound.at(paths.last().map_or("", Path::as_str), index))
            }
            Self::Blocked(file) => Err(Code::NotADirectory.at(file.as_str(), index)),
        }
    }
}

/// The index of the last change; 0 before the first.
pub fn index<K: Keys>(keys: &K) -> Result<u64, K::Error> {
    let digits = keys.get(layout::INDEX)?.unwrap_or_default();
    let index = str::from_utf8(&digits).ok();
    Ok(index.and_then(|index| index.parse().ok()).unwrap_or(0))
}

/// The event with an index, while the history has it.
pub fn event<K: Keys>(keys: &K, index: u64) -> Result<Option<V2Event>, K::Error> {
    let event = keys.get(&layout::event(index))?;
    let event = event.and_then(|value| V2Event::decode(&value[..]).ok());
    Ok(event.filter(|event| index_of(event) == index))
}

/// The earliest `limit` expiry times, in Unix ms.
pub fn expiry_times<K: Keys>(keys: &K, limit: usize) -> Result<Vec<u64>, K::Error> {
    let mut times = Vec::new();
    keys.scan(layout::EXPIRY.as_bytes(), limit, &mut |key, _| {
        times.push(layout::expiry_entry(key).map_or(0, |(at_ms, _)| at_ms));
    })?;
    Ok(times)
}

/// A file, or a directory with its children or all its descendants.
pub fn get<K: Keys>(
    keys: &K,
    path: &Path,
    recursive: bool,
) -> Result<Result<Listing, V2Error>, K::Error> {
    let node = match lookup(keys, path)? {
        Lookup::Found(node) => node,
        other => match other.found(index(keys)?) {
            Ok(node) => node,
            Err(error) => return Ok(Err(error)),
        },
    };
    let mut by_parent: HashMap<String, Vec<V2Node>> = HashMap::new();
    if node.dir {
        let prefix = if recursive {
            layout::descendants(path)
        } else {
            layout::children(path)
        };
        scan_nodes(keys, &prefix, |found, node| {
            if path.shows(found.as_str()) {
                let siblings = by_parent.entry(found.split().0.to_owned());
                siblings.or_default().push(node);
            }
        })?;
    }
    Ok(Ok(nest(node, &mut by_parent)))
}

fn nest(node: V2Node, by_parent: &mut HashMap<String, Vec<V2Node>>) -> Listing {
    let children = by_parent.remove(&node.path).filter(|_| node.dir);
    let children = children.into_iter().flatten();
    Listing {
        children: children.map(|child| nest(child, by_parent)).collect(),
        node,
    }
}

/// Every node has a parent, so the search goes upwards only as far as nodes are missing.
pub(crate) fn lookup<K: Keys>(keys: &K, path: &Path) -> Result<Lookup, K::Error> {
    let (mut missing, mut next) = (Vec::new(), path.clone());
    loop {
        match node(keys, &next)? {
            Some(node) if missing.is_empty() => return Ok(Lookup::Found(node)),
            Some(node) if node.dir => return Ok(Lookup::Missing(missing)),
            Some(_) => return Ok(Lookup::Blocked(next)),
            None => {
                let parent = next.parent();
                missing.push(std::mem::replace(&mut next, parent));
            }
        }
    }
}

pub(crate) fn node<K: Keys>(keys: &K, path: &Path) -> Result<Option<V2Node>, K::Error> {
    if path.is_root() {
        return Ok(Some(V2Node {
            dir: true,
            ..V2Node::default()
        }));
    }
    let value = keys.get(&layout::node(path))?;
    Ok(value.and_then(|value| decode(path, &value)))
}

pub(crate) fn scan_nodes<K: Keys>(
    keys: &K,
    prefix: &[u8],
    mut visit: impl FnMut(&Path, V2Node),
) -> Result<(), K::Error> {
    keys.scan(prefix, usize::MAX, &mut |key, value| {
        if let Some(path) = layout::node_path(key)
            && let Some(node) = decode(&path, value)
        {
            visit(&path, node);
        }
    })
}

fn decode(path: &Path, value: &[u8]) -> Option<V2Node> {
    let mut node = V2Node::decode(value).ok()?;
    path.as_str().clone_into(&mut node.path);
    Some(node)
}
