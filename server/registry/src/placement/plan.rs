//! From where slots are to where they belong, a table at a time.
//!
//! A move takes two: the first names the new node as *joining*, and the second, once that says it has everything, as a
//! holder in the place of the old one. All that a step needs is in the table and in what nodes say, so any node that
//! comes to lead can take the next.

use std::num::NonZeroU16;
use std::time::Duration;

use quorate_proto::v1::change_slots_request::Change;
use quorate_proto::v1::{DataNode, NodeSighting, SlotTable};
use quorate_types::{Error, ErrorCode};

use super::{has_whole, provisional, ring};

const MAX_REPLICAS: u32 = 7;

/// Makes the next slot table.
#[derive(Debug)]
pub struct Planner {
    moves: NonZeroU16,
    patience: Duration,
    /// The nodes, and the number of replicas, for which `targets` were worked out.
    ring: (Vec<DataNode>, u32),
    targets: Vec<Vec<u64>>,
}

impl Planner {
    /// One that moves so many slots at a time, and gives a node's slots to others when it has not answered for `patience`.
    #[must_use]
    pub fn new(moves: NonZeroU16, patience: Duration) -> Self {
        Self {
            moves,
            patience,
            ring: (Vec::new(), 0),
            targets: Vec::new(),
        }
    }

    /// The table that follows the one agreed on, if something is to be done now. `members` are all there are, by id.
    pub fn next(
        &mut self,
        agreed: Option<&SlotTable>,
        members: &[NodeSighting],
    ) -> Option<SlotTable> {
        let first = || provisional(members.iter().map(|member| member.id));
        let mut table = agreed.cloned().unwrap_or_else(first);
        let nodes = members
            .iter()
            .filter_map(|member| self.data_node(member, &table));
        table.nodes = nodes.collect();
        self.aim(&table, members);

        let member = |id: &u64| members.iter().find(|member| member.id == *id);
        let is_away = |id: &u64| table.nodes.iter().any(|node| node.id == *id && node.away);
        for (number, (slot, target)) in (0..).zip(table.slots.iter_mut().zip(&self.targets)) {
            slot.holders.retain(|id| member(id).is_some());
            slot.joining.retain(|id| target.contains(id));
            let is_ready = |id: &u64| {
                let answers = member(id).filter(|member| member.down_ms == 0);
                let said = answers.and_then(|member| member.node.as_ref());
                (slot.holders.contains(id) || slot.joining.contains(id))
                    // What it said under an older table, it may have let go of since.
                    && said.is_some_and(|node| node.table_epoch >= table.epoch && has_whole(node, number))
            };
            let is_handed_over =
                target.iter().any(is_ready) && target.iter().all(|id| is_ready(id) || is_away(id));
            let are_the_same = target.len() == slot.holders.len()
                && target.iter().all(|id| slot.holders.contains(id));
            if is_handed_over || are_the_same || slot.holders.is_empty() {
                slot.holders.clone_from(target);
                slot.joining.clear();
            }
        }

        let mut moving = table
            .slots
            .iter()
            .filter(|slot| !slot.joining.is_empty())
            .count();
        table.unsettled = 0;
        for (slot, target) in table.slots.iter_mut().zip(&self.targets) {
            table.unsettled += u32::from(slot.holders != *target);
            let has_begun = !slot.joining.is_empty();
            if has_begun || moving < self.moves.get().into() {
                slot.joining = target
                    .iter()
                    .copied()
                    .filter(|id| !slot.holders.contains(id))
                    .collect();
                moving += usize::from(!has_begun && !slot.joining.is_empty());
            }
        }
        if agreed == Some(&table) {
            return None;
        }
        table.epoch += 1;
        Some(table)
    }

    /// A member as a data node, if it is one. Of one that is not heard, what the table says counts.
    fn data_node(&self, member: &NodeSighting, table: &SlotTable) -> Option<DataNode> {
        let known = table.nodes.iter().find(|node| node.id == member.id);
        let mut node = known.cloned().unwrap_or(DataNode {
            id: member.id,
            ..DataNode::default()
        });
        if let Some(said) = member.node.as_ref().filter(|_| member.down_ms == 0) {
            node.zone.clone_from(&said.zone);
            node.capacity = said.capacity;
            node.away = false;
        }
        node.away |= Duration::from_millis(member.down_ms) > self.patience;
        (node.capacity > 0).then_some(node)
    }

    /// Works out where slots belong, unless that is known.
    fn aim(&mut self, table: &SlotTable, members: &[NodeSighting]) {
        let mut nodes: Vec<_> = table
            .nodes
            .iter()
            .filter(|node| !node.draining)
            .cloned()
            .collect();
        // Where nobody can take its place, it is better missed than forgotten.
        let present = nodes.iter().filter(|node| !node.away).count();
        nodes.sort_by_key(|node| node.away);
        nodes.truncate(present.max(table.replicas as usize));
        if nodes.is_empty() {
            // Somebody has to.
            nodes = provisional(members.iter().map(|member| member.id)).nodes;
        }
        let ring = (nodes, table.replicas);
        if ring != self.ring {
            self.targets = ring::assign(&ring.0, ring.1);
            self.ring = ring;
        }
    }
}

/// The table with what an operator wants; the [`Planner`] does the rest.
///
/// # Errors
/// `NotFound` for what is no data node; `FailedPrecondition` if none would be left; `InvalidArgument`.
pub fn change_slots(mut table: SlotTable, change: Change) -> Result<SlotTable, Error> {
    match change {
        Change::Replicas(replicas @ 1..=MAX_REPLICAS) => table.replicas = replicas,
        Change::Replicas(other) => {
            let why =
                format!("the replica count must be between 1 and {MAX_REPLICAS}, got {other}");
            return Err(Error::new(ErrorCode::InvalidArgument, why));
        }
        Change::Drain(id) | Change::Fill(id) => {
            let Some(node) = table.nodes.iter_mut().find(|node| node.id == id) else {
                return Err(Error::new(
                    ErrorCode::NotFound,
                    format!("member {id:016x} is not a data node"),
                ));
            };
            node.draining = change == Change::Drain(id);
            if node.draining && table.nodes.iter().all(|node| node.draining || node.away) {
                return Err(Error::new(
                    ErrorCode::FailedPrecondition,
                    "no other data node can take over its slots; add one first",
                ));
            }
        }
    }
    table.epoch += 1;
    // Until the planner has looked.
    table.unsettled = table.slots.len() as u32;
    Ok(table)
}
