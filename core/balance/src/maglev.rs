//! Consistent hashing with even shares: Maglev (Eisenbud et al., NSDI 2016, section 3.4), with weights as in Envoy.
//!
//! Every member walks its own permutation of the slots and takes the next free one when its turn comes. Turns come in
//! proportion to the weights, normalised so that the heaviest has one in every round. The permutation depends on the
//! id alone, so all clients agree, and removing a member moves little but its own slots.

use fastrand::Rng;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Slots in the table, and the most members it can serve. A prime, so that every stride visits all of them.
const SLOTS: usize = 65537;

#[derive(Debug)]
pub(crate) struct MaglevTable {
    slots: Box<[u32]>,
}

impl MaglevTable {
    /// A table over members (index, id, weight); weights must be positive. There must be at least one.
    /// Same ids and weights in the same order give the same table, everywhere.
    pub(crate) fn new(members: &[(u32, Arc<str>, u16)]) -> Self {
        debug_assert!(!members.is_empty());
        let heaviest = members.iter().map(|m| m.2).max().unwrap_or(1).max(1);
        let mut walkers: Vec<Walker> = members.iter().map(Walker::new).collect();
        // Members of one weight have their turns in the same rounds.
        let mut by_weight: BTreeMap<u16, Vec<usize>> = BTreeMap::new();
        for (position, member) in members.iter().enumerate() {
            by_weight.entry(member.2.max(1)).or_default().push(position);
        }
        let round_of =
            |turn: u64, weight: u16| (turn * u64::from(heaviest)).div_ceil(u64::from(weight));
        // A queue instead of rounds over all: with one heavy member, most rounds would be its own.
        let mut turns: BinaryHeap<_> = (by_weight.iter())
            .map(|(&weight, alike)| Reverse((round_of(1, weight), 1, weight, alike)))
            .collect();
        let mut slots = Slots {
            members: vec![0; SLOTS].into(),
            taken: Box::new([0; SLOTS.div_ceil(64)]),
            left: SLOTS,
        };
        let mut due = Vec::with_capacity(members.len());
        while let Some(&Reverse((round, ..))) = turns.peek().filter(|_| slots.left > 0) {
            due.clear();
            while let Some(mut next) = turns.peek_mut().filter(|next| next.0.0 == round) {
                let Reverse((_, turn, weight, alike)) = *next;
                due.extend_from_slice(alike);
                *next = Reverse((round_of(turn + 1, weight), turn + 1, weight, alike));
            }
            due.sort();
            for &position in due.iter().take(slots.left) {
                walkers[position].take_next(&mut slots);
            }
        }
        Self {
            slots: slots.members,
        }
    }

    /// The member a hash belongs to; at random without one. Each attempt looks at another slot.
    #[inline]
    pub(crate) fn draw(&self, hash: Option<u64>, attempt: u32, rng: &mut Rng) -> u32 {
        let bits = match hash {
            // Hashed again, because callers pass small numbers; with a fixed seed, because all clients must agree.
            Some(hash) => xxh3_64_with_seed(&hash.to_le_bytes(), u64::from(attempt)),
            None => rng.u64(..),
        };
        self.slots[(bits % SLOTS as u64) as usize]
    }
}

/// A table that is being filled.
struct Slots {
    members: Box<[u32]>,
    /// A bit for each slot. Filling the table takes about 700,000 tests, and the bits stay in the first-level cache.
    taken: Box<[u64; SLOTS.div_ceil(64)]>,
    left: usize,
}

/// A member on its way through the slots.
struct Walker {
    member: u32,
    position: usize,
    stride: usize,
}

impl Walker {
    fn new((index, id, _): &(u32, Arc<str>, u16)) -> Self {
        let hash = |seed| xxh3_64_with_seed(id.as_bytes(), seed);
        Self {
            member: *index,
            position: (hash(0) % SLOTS as u64) as usize,
            stride: (hash(1) % (SLOTS as u64 - 1)) as usize + 1,
        }
    }

    /// Takes the next free slot on its way. There must be one: the stride is no divisor of a prime, so it finds it.
    fn take_next(&mut self, slots: &mut Slots) {
        let mut slot = self.position;
        while slots.taken[slot / 64] >> (slot % 64) & 1 == 1 {
            // Modulo `SLOTS`, without a division or a branch.
            slot = (slot + self.stride).min((slot + self.stride).wrapping_sub(SLOTS));
        }
        self.position = slot;
        slots.taken[slot / 64] |= 1 << (slot % 64);
        slots.members[slot] = self.member;
        slots.left -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(weights: &[u16]) -> Vec<(u32, Arc<str>, u16)> {
        (0..)
            .zip(weights)
            .map(|(i, &w)| (i, Arc::from(format!("endpoint-{i}")), w))
            .collect()
    }

    fn shares(table: &MaglevTable, count: usize) -> Vec<f64> {
        let mut shares = vec![0.0; count];
        for &slot in &table.slots {
            shares[slot as usize] += 1.0 / SLOTS as f64;
        }
        shares
    }

    /// The table as the paper fills it, round by round. Released clients have the same one.
    fn by_rounds(members: &[(u32, Arc<str>, u16)]) -> Vec<u32> {
        let heaviest = u64::from(members.iter().map(|m| m.2).max().unwrap());
        let mut walkers: Vec<_> = members.iter().map(|m| (Walker::new(m), 0)).collect();
        let (mut slots, mut left) = (vec![None; SLOTS], SLOTS);
        for round in 1.. {
            for ((walker, turns), member) in walkers.iter_mut().zip(members) {
                if left > 0 && round * u64::from(member.2) >= (*turns + 1) * heaviest {
                    while slots[walker.position].is_some() {
                        walker.position = (walker.position + walker.stride) % SLOTS;
                    }
                    slots[walker.position] = Some(member.0);
                    (*turns, left) = (*turns + 1, left - 1);
                }
            }
            if left == 0 {
                break;
            }
        }
        slots.into_iter().flatten().collect()
    }

    #[test]
    fn keys_map_as_in_released_clients() {
        let mut rng = Rng::with_seed(1);
        for (count, most) in [(1, 1), (7, 1), (2000, 1), (5, 9), (300, 4), (300, u16::MAX)] {
            let weights = Vec::from_iter((0..count).map(|_| rng.u16(1..=most)));
            let members = members(&weights);
            let is_same = *MaglevTable::new(&members).slots == by_rounds(&members);
            assert!(is_same, "{count} members with weights up to {most}");
        }
    }

    #[test]
    fn slots_follow_the_weights() {
        let shares = shares(&MaglevTable::new(&members(&[3, 1, 1])), 3);
        for (share, expected) in shares.iter().zip([0.6, 0.2, 0.2]) {
            assert!((share - expected).abs() < 0.0001, "{shares:?}");
        }
    }

    #[test]
    fn many_equal_members_get_even_slots() {
        let shares = shares(&MaglevTable::new(&members(&[100; 1000])), 1000);
        let most = shares.iter().fold(0.0, |a: f64, &b| a.max(b));
        let least = shares.iter().fold(1.0, |a: f64, &b| a.min(b));
        assert!(most / least < 1.02, "{least} to {most}");
    }

    #[test]
    fn extreme_weights_still_fill_the_table() {
        let table = MaglevTable::new(&members(&[u16::MAX, 1]));
        assert_eq!(table.slots.len(), SLOTS);
        assert!(shares(&table, 2)[1] > 0.0);
    }

    #[test]
    fn removing_one_moves_little_else() {
        let all = members(&[1; 20]);
        let fewer: Vec<_> = all.iter().filter(|m| m.0 != 7).cloned().collect();
        let (before, after) = (MaglevTable::new(&all), MaglevTable::new(&fewer));
        let kept = before.slots.iter().filter(|&&s| s != 7).count();
        let moved = before
            .slots
            .iter()
            .zip(&after.slots)
            .filter(|&(&b, &a)| b != 7 && b != a)
            .count();
        // Rehashing modulo n would move 95 %.
        assert!(moved * 10 < kept, "{moved} of {kept} moved without need");
    }

    #[test]
    fn attempts_look_elsewhere_and_repeat() {
        let table = MaglevTable::new(&members(&[1; 50]));
        let mut rng = Rng::with_seed(1);
        let drawn: Vec<u32> = (0..8)
            .map(|attempt| table.draw(Some(42), attempt, &mut rng))
            .collect();
        let again: Vec<u32> = (0..8)
            .map(|attempt| table.draw(Some(42), attempt, &mut rng))
            .collect();
        assert_eq!(drawn, again);
        assert!(
            drawn
                .iter()
                .collect::<std::collections::BTreeSet<_>>()
                .len()
                > 4,
            "{drawn:?}"
        );
    }

    #[test]
    fn small_consecutive_hashes_spread() {
        let table = MaglevTable::new(&members(&[1; 4]));
        let mut rng = Rng::with_seed(1);
        let mut counts = [0; 4];
        for hash in 0..4000 {
            counts[table.draw(Some(hash), 0, &mut rng) as usize] += 1;
        }
        assert!(counts.iter().all(|c| (900..1100).contains(c)), "{counts:?}");
    }
}
