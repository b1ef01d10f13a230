//! The rules of each action: from a write and the current keys to the keys that change, and the event or error.
//!
//! The checks come in etcd's order, which decides the error when several apply.

use prost::Message as _;

use crate::read::{self, Lookup};
use crate::{Code, Keys, Outcome, Path, V2Action, V2Error, V2Event, V2Node, V2Write, layout};

/// A change of the key-value store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Sets a key to a value.
    Put(Vec<u8>, Vec<u8>),
    /// Deletes a key, if it exists.
    Delete(Vec<u8>),
    /// Deletes the keys with a prefix, which ends with a slash.
    DeletePrefix(Vec<u8>),
}

/// The effect of a write.
#[derive(Debug, Default)]
pub struct Plan {
    /// To be made as one revision. No key changes twice, and an error changes none.
    pub changes: Vec<Change>,
    /// `None` if no node has expired.
    pub outcome: Option<Outcome>,
}

/// Works out what a write does to the tree.
///
/// # Errors
/// Only those of `keys`; a rejected write has an [`Outcome::Error`].
pub fn plan<K: Keys>(keys: &K, write: &V2Write) -> Result<Plan, K::Error> {
    let mut planner = Planner {
        keys,
        write,
        index: read::index(keys)?,
        changes: Vec::new(),
    };
    match planner.run() {
        Ok(event) => Ok(planner.finish(event)),
        Err(Stop::Unreadable(error)) => Err(error),
        Err(Stop::Rejected(error)) => Ok(Plan {
            changes: Vec::new(),
            outcome: Some(Outcome::Error(error)),
        }),
    }
}

enum Stop<E> {
    Rejected(V2Error),
    Unreadable(E),
}

impl<E> From<V2Error> for Stop<E> {
    fn from(error: V2Error) -> Self {
        Self::Rejected(error)
    }
}

struct Planner<'a, K> {
    keys: &'a K,
    write: &'a V2Write,
    /// The tree's index before the write.
    index: u64,
    changes: Vec<Change>,
}

impl<K: Keys> Planner<'_, K> {
    fn run(&mut self) -> Result<Option<V2Event>, Stop<K::Error>> {
        let path = Path::parse(&self.write.path)?;
        let event = match self.write.action() {
            V2Action::Expire => return self.expire(),
            V2Action::Create if self.write.in_order => {
                self.require_kind(true)?;
                let child = format!("{}/{:020}", path.as_str(), self.next_index());
                self.create(&Path::parse(&child)?)?
            }
            V2Action::Set | V2Action::Create => {
                self.require_kind(self.write.dir)?;
                self.create(&path)?
            }
            V2Action::Update | V2Action::CompareAndSwap => self.update(&path)?,
            V2Action::Delete | V2Action::CompareAndDelete => self.delete(&path)?,
            V2Action::Unspecified => return Err(self.error(Code::InvalidField, "action")),
        };
        Ok(Some(event))
    }

    /// Makes a new node, and its missing ancestors. A set replaces a file.
    fn create(&mut self, path: &Path) -> Result<V2Event, Stop<K::Error>> {
        let (write, index) = (self.write, self.next_index());
        let is_set = write.action() == V2Action::Set;
        let refresh = is_set && write.refresh;
        self.require_not_root(path)?;
        let previous = match read::lookup(self.keys, path).map_err(Stop::Unreadable)? {
            Lookup::Missing(paths) if !refresh => {
                for ancestor in paths.iter().skip(1).rev() {
                    let directory = V2Node {
                        dir: true,
                        created_index: index,
                        modified_index: index,
                        ..V2Node::default()
                    };
                    self.store(ancestor, directory, None);
                }
                None
            }
            other => Some(other.found(self.index)?),
        };
        match &previous {
            Some(_) if !is_set => return Err(self.error(Code::KeyExists, path.as_str())),
            Some(old) if old.dir => return Err(self.error(Code::NotAFile, path.as_str())),
            Some(_) => self.require_kind(false)?,
            None => {}
        }
        let value = match &previous {
            _ if write.dir => Vec::new(),
            Some(old) if refresh => old.value.clone(),
            _ => write.value.clone(),
        };
        let node = V2Node {
            path: path.as_str().to_owned(),
            value,
            dir: write.dir,
            created_index: index,
            modified_index: index,
            expires_at_ms: write.expires_at_ms,
        };
        self.store(path, node.clone(), previous.as_ref());
        Ok(self.event(node, previous, refresh))
    }

    /// Changes a node's value and TTL, or only a directory's TTL.
    fn update(&mut self, path: &Path) -> Result<V2Event, Stop<K::Error>> {
        let write = self.write;
        self.require_not_root(path)?;
        let old = self.existing(path)?;
        if write.action() == V2Action::CompareAndSwap {
            self.compare(&old)?;
        } else if old.dir && !write.value.is_empty() {
            return Err(self.error(Code::NotAFile, path.as_str()));
        }
        let value = if write.refresh {
            &old.value
        } else {
            &write.value
        };
        let node = V2Node {
            path: old.path.clone(),
            value: value.clone(),
            modified_index: self.next_index(),
            expires_at_ms: write.expires_at_ms,
            ..old
        };
        let mut stored = node.clone();
        if old.dir {
            // As in etcd, only the event has the new index.
            stored.modified_index = old.modified_index;
        }
        self.store(path, stored, Some(&old));
        Ok(self.event(node, Some(old), write.refresh))
    }

    fn delete(&mut self, path: &Path) -> Result<V2Event, Stop<K::Error>> {
        let write = self.write;
        if write.action() == V2Action::CompareAndDelete {
            let old = self.existing(path)?;
            self.compare(&old)?;
            return self.remove(path, old);
        }
        self.require_not_root(path)?;
        let old = self.existing(path)?;
        if old.dir && !write.recursive {
            if !write.dir {
                return Err(self.error(Code::NotAFile, path.as_str()));
            }
            if self.first_key(&layout::children(path))?.is_some() {
                return Err(self.error(Code::DirectoryNotEmpty, path.as_str()));
            }
        }
        self.remove(path, old)
    }

    fn expire(&mut self) -> Result<Option<V2Event>, Stop<K::Error>> {
        let Some(key) = self.first_key(layout::EXPIRY.as_bytes())? else {
            return Ok(None);
        };
        if let Some((at_ms, path)) = layout::expiry_entry(&key) {
            if at_ms > self.write.now_ms {
                return Ok(None);
            }
            let node = read::node(self.keys, &path).map_err(Stop::Unreadable)?;
            if let Some(node) = node.filter(|node| node.expires_at_ms == at_ms) {
                return self.remove(&path, node).map(Some);
            }
        }
        // A v3 client's doing. It must not hold up the entries behind it.
        self.changes.push(Change::Delete(key));
        Ok(None)
    }

    /// Removes a node with all its descendants.
    fn remove(&mut self, path: &Path, old: V2Node) -> Result<V2Event, Stop<K::Error>> {
        self.changes.push(Change::Delete(layout::node(path)));
        self.changes.extend(cancel_expiry(&old));
        if old.dir {
            let (prefix, changes) = (layout::descendants(path), &mut self.changes);
            read::scan_nodes(self.keys, &prefix, |_, node| {
                changes.extend(cancel_expiry(&node));
            })
            .map_err(Stop::Unreadable)?;
            self.changes.push(Change::DeletePrefix(prefix));
        }
        let node = V2Node {
            path: old.path.clone(),
            dir: old.dir,
            created_index: old.created_index,
            modified_index: self.next_index(),
            ..V2Node::default()
        };
        Ok(self.event(node, Some(old), false))
    }

    fn store(&mut self, path: &Path, mut node: V2Node, old: Option<&V2Node>) {
        if node.expires_at_ms != old.map_or(0, |old| old.expires_at_ms) {
            self.changes.extend(old.and_then(cancel_expiry));
            if node.expires_at_ms > 0 {
                let key = layout::expiry(node.expires_at_ms, path.as_str());
                self.changes.push(Change::Put(key, Vec::new()));
            }
        }
        node.path.clear();
        let put = Change::Put(layout::node(path), node.encode_to_vec());
        self.changes.push(put);
    }

    /// Records the event in the history, and raises the index.
    fn finish(mut self, event: Option<V2Event>) -> Plan {
        if let Some(event) = &event {
            let index = self.next_index();
            self.changes.extend([
                Change::Put(layout::event(index), event.encode_to_vec()),
                Change::Put(layout::INDEX.to_vec(), index.to_string().into_bytes()),
            ]);
        }
        Plan {
            changes: self.changes,
            outcome: event.map(Outcome::Event),
        }
    }

    fn event(&self, node: V2Node, prev_node: Option<V2Node>, refresh: bool) -> V2Event {
        V2Event {
            action: self.write.action,
            node: Some(node),
            prev_node,
            refresh,
            at_ms: self.write.now_ms,
        }
    }

    fn compare(&self, node: &V2Node) -> Result<(), Stop<K::Error>> {
        if node.dir {
            return Err(self.error(Code::NotAFile, &node.path));
        }
        let (value, index) = (&self.write.prev_value, self.write.prev_index);
        let mut mismatches = Vec::new();
        if !value.is_empty() && *value != node.value {
            let (given, actual) = (
                String::from_utf8_lossy(value),
                String::from_utf8_lossy(&node.value),
            );
            mismatches.push(format!("[{given} != {actual}]"));
        }
        if index != 0 && index != node.modified_index {
            mismatches.push(format!("[{index} != {}]", node.modified_index));
        }
        if mismatches.is_empty() {
            return Ok(());
        }
        Err(self.error(Code::CompareFailed, &mismatches.join(" ")))
    }

    fn existing(&self, path: &Path) -> Result<V2Node, Stop<K::Error>> {
        let lookup = read::lookup(self.keys, path).map_err(Stop::Unreadable)?;
        let node = lookup.found(self.index)?;
        self.require_kind(node.dir)?;
        Ok(node)
    }

    fn first_key(&self, prefix: &[u8]) -> Result<Option<Vec<u8>>, Stop<K::Error>> {
        let mut first = None;
        self.keys
            .scan(prefix, 1, &mut |key, _| first = Some(key.to_vec()))
            .map_err(Stop::Unreadable)?;
        Ok(first)
    }

    /// Rejects a directory or a file at the write's path, if the sender lacks the rights for that kind.
    fn require_kind(&self, dir: bool) -> Result<(), Stop<K::Error>> {
        if (dir && self.write.no_directory) || (!dir && self.write.no_file) {
            return Err(Code::denied().into());
        }
        Ok(())
    }

    fn require_not_root(&self, path: &Path) -> Result<(), Stop<K::Error>> {
        if path.is_root() {
            return Err(self.error(Code::RootIsReadOnly, "/"));
        }
        Ok(())
    }

    fn next_index(&self) -> u64 {
        self.index.saturating_add(1)
    }

    fn error(&self, code: Code, cause: &str) -> Stop<K::Error> {
        code.at(cause, self.index).into()
    }
}

fn cancel_expiry(node: &V2Node) -> Option<Change> {
    let at_ms = node.expires_at_ms;
    (at_ms > 0).then(|| Change::Delete(layout::expiry(at_ms, &node.path)))
}
