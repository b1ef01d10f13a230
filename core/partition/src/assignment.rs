//! The assignment of partitions to workers: shares that follow the weights, reached with the fewest moves.
//!
//! Each share is its exact quota rounded down or up, as in the largest remainder method. The roundings up go first to
//! the workers that already have that many, because each of those saves a move.

use std::cmp::Reverse;
use std::collections::HashSet;

/// A worker, as the assignment sees it.
#[derive(Debug)]
pub(crate) struct Member<'a> {
    pub(crate) weight: u16,
    /// A worker that is away can lose partitions, but gains none.
    pub(crate) is_away: bool,
    /// The worker's partitions, the newest last.
    pub(crate) partitions: Vec<&'a str>,
}

/// Changes the members' partitions into a division of `all`. Without a live member, some can stay unassigned.
pub(crate) fn assign<'a>(all: &[&'a str], members: &mut [Member<'a>]) {
    let mut free: HashSet<&str> = all.iter().copied().collect();
    for member in members.iter_mut() {
        member.partitions.retain(|name| free.remove(name));
    }
    let shares = shares(all.len(), members);
    for (member, &share) in members.iter_mut().zip(&shares) {
        // The newest go first: their work may not have begun yet.
        free.extend(member.partitions.iter().skip(share));
        member.partitions.truncate(share);
    }
    let mut free = all.iter().filter(|name| free.contains(**name));
    for (member, &share) in members.iter_mut().zip(&shares) {
        let missing = share - member.partitions.len();
        member.partitions.extend(free.by_ref().take(missing));
    }
}

fn shares(mut total: usize, members: &[Member<'_>]) -> Vec<usize> {
    let mut shares = vec![0; members.len()];
    let mut open: Vec<usize> = (0..members.len()).collect();
    loop {
        apportion(total, members, &open, &mut shares);
        let before = open.len();
        open.retain(|&index| {
            let has = members[index].partitions.len();
            let is_capped = members[index].is_away && shares[index] > has;
            if is_capped {
                (shares[index], total) = (has, total - has);
            }
            !is_capped
        });
        if open.len() == before {
            return shares;
        }
    }
}

/// Sets the shares of the members in `open`.
fn apportion(total: usize, members: &[Member<'_>], open: &[usize], shares: &mut [usize]) {
    let weight = |index: usize| u64::from(members[index].weight.max(1));
    let all_weights: u64 = open.iter().map(|&index| weight(index)).sum();
    let (mut left, mut fractional) = (total, Vec::new());
    for &index in open {
        let scaled = total as u64 * weight(index);
        let (member, remainder) = (&members[index], scaled % all_weights);
        shares[index] = (scaled / all_weights) as usize;
        left -= shares[index];
        if remainder > 0 {
            let saves_move = member.partitions.len() > shares[index];
            fractional.push((Reverse((saves_move, !member.is_away, remainder)), index));
        }
    }
    fractional.sort_unstable();
    for &(_, index) in fractional.iter().take(left) {
        shares[index] += 1;
    }
}
