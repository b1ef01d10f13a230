use std::collections::BTreeSet;
use std::num::NonZeroU16;
use std::time::Duration;

use proptest::prelude::*;
use quorate_proto::v1::NodeSighting;
use quorate_proto::v1::change_slots_request::Change;
use quorate_types::ErrorCode;

use super::ring::assign;
use super::*;

const MOVES: u16 = 100;

fn nodes(ids: impl IntoIterator<Item = u64>) -> Vec<DataNode> {
    provisional(ids.into_iter()).nodes
}

/// A node's share of all replicas, in percent.
fn share(slots: &[Vec<u64>], id: u64) -> f64 {
    let all = slots.iter().flatten();
    100.0 * all.clone().filter(|holder| **holder == id).count() as f64 / all.count() as f64
}

#[test]
fn one_more_node_takes_its_share_within_three_percent_of_all() {
    for size in 4..=16 {
        let new = 100 * size;
        let (taken, ideal) = (
            share(&assign(&nodes(new..new + size), 3), new),
            100.0 / size as f64,
        );
        assert!((taken - ideal).abs() < 3.0, "{taken} % for one of {size}");
    }
}

#[test]
fn shares_follow_capacities() {
    let mut nodes = nodes(1..=3);
    nodes[0].capacity = 300;
    let slots = assign(&nodes, 1);
    for (id, ideal) in [(1, 60.0), (2, 20.0), (3, 20.0)] {
        assert!(
            (share(&slots, id) - ideal).abs() < 4.0,
            "{}",
            share(&slots, id)
        );
    }
}

/// Members that do as the table says, when they are told to.
struct Cluster {
    planner: Planner,
    table: SlotTable,
    members: Vec<NodeSighting>,
}

impl Cluster {
    fn new(size: u64) -> Self {
        let mut cluster = Self {
            planner: Planner::new(NonZeroU16::new(MOVES).unwrap(), Duration::from_secs(30)),
            table: provisional(1..=size),
            members: Vec::new(),
        };
        (1..=size).for_each(|id| cluster.add(id));
        cluster.settle();
        cluster
    }

    fn add(&mut self, id: u64) {
        let node = Some(RegistryNode {
            capacity: DEFAULT_CAPACITY,
            ..Default::default()
        });
        self.members.push(NodeSighting {
            id,
            node,
            ..Default::default()
        });
    }

    fn catch_up(&mut self, index: usize) {
        let NodeSighting { id, node, .. } = &mut self.members[index];
        let node = node.as_mut().unwrap();
        node.table_epoch = self.table.epoch;
        node.whole = vec![0; 128];
        for (number, slot) in self.table.slots.iter().enumerate() {
            let has = slot.holders.contains(id) || slot.joining.contains(id);
            node.whole[number / 8] |= u8::from(has) << (number % 8);
        }
    }

    /// Takes a step, if there is one, and checks it.
    fn step(&mut self) -> bool {
        let Some(next) = self.planner.next(Some(&self.table), &self.members) else {
            return false;
        };
        assert_eq!(next.epoch, self.table.epoch + 1);
        assert!(
            next.slots
                .iter()
                .filter(|slot| !slot.joining.is_empty())
                .count()
                <= MOVES.into()
        );
        for (number, slot) in (0..).zip(&next.slots) {
            assert!(!slot.holders.is_empty());
            for holder in self
                .members
                .iter()
                .filter(|member| slot.holders.contains(&member.id))
            {
                assert!(
                    has_whole(holder.node.as_ref().unwrap(), number),
                    "before the hand-over"
                );
            }
        }
        self.table = next;
        true
    }

    fn settle(&mut self) {
        loop {
            (0..self.members.len()).for_each(|index| self.catch_up(index));
            if !self.step() {
                return assert_eq!(self.table.unsettled, 0);
            }
        }
    }

    fn holders(&self) -> Vec<Vec<u64>> {
        self.table
            .slots
            .iter()
            .map(|slot| slot.holders.clone())
            .collect()
    }
}

#[test]
fn a_node_that_stays_away_is_replaced_if_it_can_be_and_gets_its_slots_back() {
    for size in [3, 5] {
        let mut cluster = Cluster::new(size);
        let before = cluster.holders();
        cluster.members[0].down_ms = 29_000;
        assert!(!cluster.step());
        cluster.members[0].down_ms = 31_000;
        cluster.settle();
        assert_eq!(share(&cluster.holders(), 1) == 0.0, size > 3);
        cluster.members[0].down_ms = 0;
        cluster.settle();
        assert_eq!(cluster.holders(), before);
    }
}

#[test]
fn what_cannot_work_is_refused() {
    let refused = |change| change_slots(provisional(1..=1), change).unwrap_err().code();
    assert_eq!(refused(Change::Drain(1)), ErrorCode::FailedPrecondition);
    assert_eq!(refused(Change::Drain(2)), ErrorCode::NotFound);
    assert_eq!(refused(Change::Replicas(0)), ErrorCode::InvalidArgument);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn replicas_are_spread_over_zones_and_move_only_to_a_new_node_or_from_one_that_goes(
        given in prop::collection::btree_map(any::<u64>(), (0..3u8, 1..200u32), 2..9),
        replicas in 1..=3u32,
    ) {
        let node = |(&id, &(zone, capacity)): (&u64, &(u8, u32))| {
            DataNode { id, zone: zone.to_string(), capacity, ..DataNode::default() }
        };
        let nodes: Vec<_> = given.iter().map(node).collect();
        let zones: BTreeSet<_> = nodes.iter().map(|node| &node.zone).collect();
        for (with, without) in assign(&nodes, replicas).iter().zip(assign(&nodes[1..], replicas)) {
            prop_assert_eq!(BTreeSet::from_iter(with).len(), nodes.len().min(replicas as usize));
            let used: BTreeSet<_> = with.iter().map(|id| given[id].0).collect();
            prop_assert_eq!(used.len(), zones.len().min(replicas as usize));
            prop_assert!(with.iter().all(|id| *id == nodes[0].id || without.contains(id)));
        }
    }

    #[test]
    fn whatever_changes_in_the_middle_of_a_move_slots_end_where_they_belong(
        steps in prop::collection::vec((0..8, 0..8usize), 1..25),
    ) {
        let mut cluster = Cluster::new(3);
        for (what, index) in steps {
            let size = cluster.members.len();
            let id = cluster.members[index % size].id;
            let changes = [Change::Drain(id), Change::Fill(id), Change::Replicas(index as u32)];
            match changes.get(what as usize) {
                Some(change) => {
                    cluster.table = change_slots(cluster.table.clone(), *change).unwrap_or(cluster.table);
                }
                None if what == 3 => cluster.add(size as u64 + 1),
                None => (index % size..size).for_each(|index| cluster.catch_up(index)),
            }
            cluster.step();
        }
        cluster.settle();
        cluster.table.nodes.retain(|node| !node.draining);
        prop_assert_eq!(cluster.holders(), assign(&cluster.table.nodes, cluster.table.replicas));
    }
}
