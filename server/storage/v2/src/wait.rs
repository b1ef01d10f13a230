//! Decides which events a watcher gets.

use crate::{Path, V2Action, V2Event};

/// The node that a watcher waits on, with or without its descendants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait {
    /// The node, which need not exist.
    pub path: Path,
    /// Whether changes of its visible descendants count.
    pub recursive: bool,
}

impl Wait {
    /// Whether an event changes the node, one of its watched descendants, or removes a directory above it.
    #[must_use]
    pub fn matches(&self, event: &V2Event) -> bool {
        let Some(node) = event.node.as_ref().filter(|_| !event.refresh) else {
            return false;
        };
        let below_node = self.path.as_str().strip_prefix(&node.path);
        node.path == self.path.as_str()
            || (self.recursive && self.path.shows(&node.path))
            || (node.dir && removes(event) && below_node.is_some_and(|rest| rest.starts_with('/')))
    }
}

/// The index of an event.
#[must_use]
pub fn index_of(event: &V2Event) -> u64 {
    event.node.as_ref().map_or(0, |node| node.modified_index)
}

/// Whether an event's node is gone afterwards.
#[must_use]
pub fn removes(event: &V2Event) -> bool {
    matches!(
        event.action(),
        V2Action::Delete | V2Action::CompareAndDelete | V2Action::Expire
    )
}
