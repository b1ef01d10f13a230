//! Which nodes keep which slot. Pure: no clock, no lock, no message.
//!
//! - `ring`: where slots belong;
//! - `plan`: the steps from where they are to there, each a new table;
//! - `routes`: what one node makes of the table and of who answers it.

mod plan;
mod ring;
mod routes;
#[cfg(test)]
mod tests;

use quorate_proto::v1::{DataNode, RegistryNode, SlotReplicas, SlotTable};
use quorate_types::SLOTS;

pub use self::plan::{Planner, change_slots};
pub(crate) use self::routes::{Reach, Routes, Vantage};

/// The capacity of a data node that names none.
pub const DEFAULT_CAPACITY: u32 = 100;
/// The largest capacity.
pub const MAX_CAPACITY: u32 = 1_000;
const DEFAULT_REPLICAS: u32 = 3;

/// What holds until a table is agreed on: every member keeps everything.
pub(crate) fn provisional(members: impl Iterator<Item = u64>) -> SlotTable {
    let mut holders: Vec<u64> = members.collect();
    holders.sort_unstable();
    let node = |&id| DataNode {
        id,
        capacity: DEFAULT_CAPACITY,
        ..DataNode::default()
    };
    SlotTable {
        epoch: 0,
        replicas: DEFAULT_REPLICAS,
        nodes: holders.iter().map(node).collect(),
        slots: vec![
            SlotReplicas {
                holders,
                joining: Vec::new()
            };
            SLOTS.into()
        ],
        unsettled: SLOTS.into(),
    }
}

/// Whether a node says that it knows everything of a slot.
pub(crate) fn has_whole(node: &RegistryNode, slot: u16) -> bool {
    let byte = node.whole.get(usize::from(slot / 8));
    byte.is_some_and(|byte| byte & (1 << (slot % 8)) != 0)
}
