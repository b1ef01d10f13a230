//! Where slots belong: consistent hashing with virtual nodes (Karger et al., 1997; as in Dynamo, DeCandia et al., 2007).
//!
//! Slots stand at equal distances on a ring, and each node at as many random points as its capacity says. A slot
//! belongs to the nodes that come next, but to no two of one zone while another zone has fewer of it.

use quorate_proto::v1::DataNode;
use quorate_types::SLOTS;
use xxhash_rust::xxh3::xxh3_64;

use super::MAX_CAPACITY;

/// Points for each unit of capacity. With the default, four to a slot: more make shares no more even.
const POINTS: u32 = 40;

/// For each slot its nodes: `replicas` distinct ones, or all there are.
pub(super) fn assign(nodes: &[DataNode], replicas: u32) -> Vec<Vec<u64>> {
    let points: Vec<Vec<u64>> = nodes.iter().map(points).collect();
    let of_slot = |slot: u16| {
        let at = u64::from(slot) * (u64::MAX / u64::from(SLOTS));
        let distances = points.iter().map(|points| {
            let next = points.partition_point(|point| *point < at);
            points[next % points.len()].wrapping_sub(at)
        });
        let mut others: Vec<(u64, &DataNode)> = distances.zip(nodes).collect();
        let mut chosen: Vec<&DataNode> = Vec::new();
        for _ in 0..replicas {
            let best = (0..others.len()).min_by_key(|&index| {
                let (distance, node) = others[index];
                let in_zone = chosen.iter().filter(|other| other.zone == node.zone);
                (in_zone.count(), distance)
            });
            chosen.extend(best.map(|index| others.swap_remove(index).1));
        }
        chosen.iter().map(|node| node.id).collect()
    };
    (0..SLOTS).map(of_slot).collect()
}

/// Sorted; at least one.
fn points(node: &DataNode) -> Vec<u64> {
    let numbers = 0..node.capacity.clamp(1, MAX_CAPACITY) * POINTS;
    let mut points: Vec<u64> = numbers.map(|number| point(node.id, number)).collect();
    points.sort_unstable();
    points
}

/// The same on every node, and in every version.
pub(super) fn point(node: u64, number: u32) -> u64 {
    let both = u128::from(node) << 64 | u128::from(number);
    xxh3_64(&both.to_le_bytes())
}
