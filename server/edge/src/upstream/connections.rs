//! The streams of the edge nodes that are connected to this member.

use std::collections::HashMap;
use std::sync::Arc;

use super::stream::Connection;

/// The open streams by edge node id, oldest first. An edge node has two for a moment if it tries two addresses of this
/// member, or if its former connection has broken unnoticed. Either may be the one that stays.
#[derive(Default)]
pub(super) struct Connections(HashMap<u64, Vec<Arc<Connection>>>);

impl Connections {
    pub(super) fn add(&mut self, stream: Arc<Connection>) {
        self.0.entry(stream.node.id).or_default().push(stream);
    }

    pub(super) fn remove(&mut self, stream: &Arc<Connection>) {
        let streams = self.0.entry(stream.node.id).or_default();
        streams.retain(|one| !Arc::ptr_eq(one, stream));
        if streams.is_empty() {
            self.0.remove(&stream.node.id);
        }
    }

    /// An edge node's newest stream.
    pub(super) fn get(&self, id: &u64) -> Option<&Arc<Connection>> {
        self.0.get(id)?.last()
    }

    /// Each edge node's newest stream.
    pub(super) fn values(&self) -> impl Iterator<Item = &Arc<Connection>> {
        self.0.values().filter_map(|streams| streams.last())
    }

    /// The number of edge nodes.
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }
}
