//! What one node makes of the table, and of who answers it: whom to tell, and whom to ask.
//!
//! If all replicas of a slot are down, another data node *stands in*, as in Dynamo's sloppy quorums. All who miss the
//! same nodes choose the same, without agreeing on it: a new table needs a quorum, which may have gone with them.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_proto::v1::{RegistryNode, SlotTable};
use quorate_types::SLOTS;

use super::{has_whole, ring};

/// How another node is reached.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reach {
    /// What it said of itself last.
    pub(crate) said: Option<RegistryNode>,
    /// When that was, on the lease clock.
    pub(crate) said_at: u64,
    /// The last question failed.
    pub(crate) has_failed: bool,
    /// It has not answered for a while.
    pub(crate) is_down: bool,
}

/// A route for each slot.
#[derive(Debug, PartialEq)]
pub(crate) struct Routes {
    pub(crate) table: Arc<SlotTable>,
    slots: Vec<Arc<Route>>,
    /// The other members, sorted.
    pub(crate) others: Vec<u64>,
}

/// Who keeps one slot.
#[derive(Debug, PartialEq)]
pub(crate) struct Route {
    /// Who is told of changes: holders, those that join them, and who stands in.
    pub(crate) replicas: Vec<u64>,
    /// The first of them that is not down.
    pub(crate) leader: Option<u64>,
    /// Whether this node is one of them.
    pub(crate) is_kept: bool,
    pub(crate) is_joined: bool,
    pub(crate) has_stand_in: bool,
    /// Where this node follows services while it does not know all of the slot.
    pub(crate) source: Option<u64>,
    /// Whether another node that is not down knows all of it.
    pub(crate) is_whole_elsewhere: bool,
}

/// What routes are made from, beside the table.
#[derive(Clone, Copy)]
pub(crate) struct Vantage<'a> {
    pub(crate) me: u64,
    pub(crate) is_edge: bool,
    pub(crate) others: &'a BTreeMap<u64, Reach>,
}

impl Reach {
    pub(crate) fn answers(&self) -> bool {
        !self.is_down && !self.has_failed
    }
}

impl Vantage<'_> {
    fn is_up(&self, id: &u64) -> bool {
        *id == self.me || self.others.get(id).is_some_and(|other| !other.is_down)
    }

    fn route(&self, table: &SlotTable, number: u16) -> Arc<Route> {
        let Self { me, others, .. } = *self;
        let is_up = |id: &u64| self.is_up(id);
        let slot = &table.slots[usize::from(number)];
        let mut replicas = [&slot.holders[..], &slot.joining].concat();
        let stand_in = (!replicas.iter().any(is_up)).then(|| {
            let candidates = table.nodes.iter().map(|node| node.id).filter(is_up);
            candidates.max_by_key(|id| ring::point(*id, number.into()))
        });
        replicas.extend(stand_in.flatten());
        let is_kept = replicas.contains(&me);
        let is_whole = |id: &u64| {
            let said = others.get(id).and_then(|other| other.said.as_ref());
            said.is_some_and(|node| has_whole(node, number))
        };
        // Edges spread over the replicas, because thousands may mirror one service.
        let first = if self.is_edge {
            me as usize % replicas.len().max(1)
        } else {
            0
        };
        let sources = replicas[first..].iter().chain(&replicas[..first]).copied();
        let mut sources = sources.filter(|id| others.get(id).is_some_and(Reach::answers));
        Arc::new(Route {
            leader: replicas.iter().copied().find(is_up),
            is_kept,
            is_joined: slot.joining.contains(&me),
            has_stand_in: stand_in.flatten().is_some(),
            source: sources
                .clone()
                .find(is_whole)
                .or_else(|| sources.next().filter(|_| !is_kept)),
            is_whole_elsewhere: replicas.iter().any(|id| is_whole(id) && is_up(id)),
            replicas,
        })
    }
}

impl Routes {
    pub(crate) fn new(table: Arc<SlotTable>, vantage: Vantage<'_>) -> Self {
        Self {
            slots: (0..SLOTS)
                .map(|number| vantage.route(&table, number))
                .collect(),
            others: vantage.others.keys().copied().collect(),
            table,
        }
    }

    /// The routes after a change of one member's state. Only those that it can affect are made again.
    pub(crate) fn after_change_of(&self, member: u64, vantage: Vantage<'_>) -> Self {
        let may_stand_in =
            vantage.is_up(&member) && self.table.nodes.iter().any(|node| node.id == member);
        let renew = |(number, route): (u16, &Arc<Route>)| {
            let point = |id| ring::point(id, number.into());
            let stands_in = may_stand_in
                && route
                    .leader
                    .is_none_or(|leader| route.has_stand_in && point(member) >= point(leader));
            if stands_in || route.replicas.contains(&member) {
                vantage.route(&self.table, number)
            } else {
                route.clone()
            }
        };
        Self {
            slots: (0..SLOTS).zip(&self.slots).map(renew).collect(),
            others: vantage.others.keys().copied().collect(),
            table: self.table.clone(),
        }
    }

    pub(crate) fn is_other_member(&self, node: u64) -> bool {
        self.others.binary_search(&node).is_ok()
    }

    pub(crate) fn of(&self, slot: u16) -> &Route {
        &self.slots[usize::from(slot)]
    }

    /// Whether these are most of a slot's holders.
    pub(crate) fn are_majority(&self, slot: u16, nodes: &[u64]) -> bool {
        let holders = &self.table.slots[usize::from(slot)].holders;
        2 * holders.iter().filter(|id| nodes.contains(id)).count() > holders.len()
    }

    /// Whether no data node is reached, nor is this one.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.slots.iter().all(|route| route.leader.is_none())
    }

    /// Whether the same nodes are told of the same slots.
    pub(crate) fn tell_the_same(&self, other: &Self) -> bool {
        self.slots
            .iter()
            .zip(&other.slots)
            .all(|(one, other)| Arc::ptr_eq(one, other) || one.replicas == other.replicas)
    }
}
