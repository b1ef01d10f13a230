//! Summarizes the slot table: what each node holds, and which slots are moving.

use std::collections::BTreeSet;

use quorate_proto::v1::{NodeSighting, SlotTable, SlotsResponse};
use serde::Serialize;
use utoipa::ToSchema;

/// The placement of the registry's slots, as the responding member knows it. All IDs are hexadecimal.
#[derive(Debug, Serialize, ToSchema)]
pub struct SlotReport {
    /// Grows with each change. 0: no table is agreed on yet, and every member holds every slot.
    epoch: u64,
    /// The number of slots.
    total: usize,
    /// How many nodes should hold each slot, if there are that many.
    replicas: u32,
    /// The slots that are moving, or still have to.
    unsettled: u32,
    /// The slots of which some, but not all, replicas are down.
    degraded: usize,
    /// The slots of which all replicas are down.
    unheld: usize,
    /// Every member, by name.
    nodes: Vec<SlotNode>,
    /// The moves in progress, by slot.
    moves: Vec<SlotMove>,
}

/// A member's share of the slots.
#[derive(Debug, Serialize, ToSchema)]
pub struct SlotNode {
    id: String,
    name: String,
    state: SlotNodeState,
    #[schema(required)]
    zone: Option<String>,
    /// The node's share of the slots, relative to other nodes; null unless it is a data node.
    #[schema(required)]
    capacity: Option<u32>,
    /// The slots that it has a replica of.
    holds: usize,
    /// The slots that it is the first replica of.
    leads: usize,
    /// The slots that it is receiving.
    joining: usize,
    /// Null while it is down.
    #[schema(required)]
    instances: Option<u64>,
    /// The connected clients; null while it is down.
    #[schema(required)]
    sessions: Option<u32>,
}

#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum SlotNodeState {
    Up,
    Down,
    Draining,
    Drained,
}

/// A slot that is being copied.
#[derive(Debug, Serialize, ToSchema)]
struct SlotMove {
    slot: usize,
    /// The members that hold it now.
    holders: Vec<String>,
    /// The members that are receiving it.
    joining: Vec<String>,
}

impl SlotNode {
    pub fn of(member: &NodeSighting, table: &SlotTable) -> Self {
        let data = table.nodes.iter().find(|node| node.id == member.id);
        let (id, slots) = (&member.id, || table.slots.iter());
        let holds = slots().filter(|slot| slot.holders.contains(id)).count();
        let report = member.node.as_ref().filter(|_| is_up(member));
        Self {
            id: format!("{id:x}"),
            name: member.name.clone(),
            state: match data {
                _ if report.is_none() => SlotNodeState::Down,
                Some(node) if node.draining && holds > 0 => SlotNodeState::Draining,
                Some(node) if node.draining => SlotNodeState::Drained,
                _ => SlotNodeState::Up,
            },
            zone: data
                .map(|node| node.zone.clone())
                .filter(|zone| !zone.is_empty()),
            capacity: data.map(|node| node.capacity),
            holds,
            leads: slots()
                .filter(|slot| slot.holders.first() == Some(id))
                .count(),
            joining: slots().filter(|slot| slot.joining.contains(id)).count(),
            instances: report.map(|node| node.instances),
            sessions: report.map(|node| node.sessions),
        }
    }
}

impl From<SlotsResponse> for SlotReport {
    fn from(SlotsResponse { table, members }: SlotsResponse) -> Self {
        let table = table.unwrap_or_default();
        let up = members.iter().filter(|one| is_up(one));
        let up: BTreeSet<_> = up.map(|one| one.id).collect();
        let (mut degraded, mut unheld) = (0, 0);
        for slot in &table.slots {
            match slot.holders.iter().filter(|id| up.contains(id)).count() {
                0 => unheld += 1,
                some if some < slot.holders.len() => degraded += 1,
                _ => {}
            }
        }
        let mut nodes = Vec::from_iter(members.iter().map(|one| SlotNode::of(one, &table)));
        nodes.sort_by(|one, other| one.name.cmp(&other.name));
        let ids = |ids: &[u64]| Vec::from_iter(ids.iter().map(|id| format!("{id:x}")));
        let slots = table.slots.iter().enumerate();
        let moving = slots.filter(|(_, slot)| !slot.joining.is_empty());
        let moves = moving.map(|(number, slot)| SlotMove {
            slot: number,
            holders: ids(&slot.holders),
            joining: ids(&slot.joining),
        });
        Self {
            epoch: table.epoch,
            total: table.slots.len(),
            replicas: table.replicas,
            unsettled: table.unsettled,
            degraded,
            unheld,
            nodes,
            moves: moves.collect(),
        }
    }
}

fn is_up(member: &NodeSighting) -> bool {
    member.node.is_some() && member.down_ms == 0
}
