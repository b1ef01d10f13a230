//! Whether members hold the same: hashes of the same history, compared. Pure.

use std::collections::BTreeMap;

/// The hash of a member's history, from its compacted revision up to one that all were asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Hashed {
    pub(crate) compacted_revision: i64,
    pub(crate) hash: u64,
}

/// What a comparison came to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Those that answered hold the same.
    Same,
    /// A majority does, and these don't.
    Differ(Vec<u64>),
    /// They differ, and no majority says who is right.
    Undecided,
    /// They can't be compared: some have compacted meanwhile.
    NotComparable,
}

/// Compares what members said, by id, in a cluster of so many.
pub(crate) fn compare(said: &BTreeMap<u64, Hashed>, members: usize) -> Verdict {
    let mut who: BTreeMap<Hashed, Vec<u64>> = BTreeMap::new();
    for (&id, &hashed) in said {
        who.entry(hashed).or_default().push(id);
    }
    if who.len() <= 1 {
        return Verdict::Same;
    }
    let mut compacted = who.keys().map(|hashed| hashed.compacted_revision);
    let first = compacted.next();
    if compacted.any(|revision| Some(revision) != first) {
        return Verdict::NotComparable;
    }
    let right = who.values().find(|ids| ids.len() > members / 2).cloned();
    match right {
        Some(right) => {
            let odd = said.keys().filter(|id| !right.contains(id));
            Verdict::Differ(odd.copied().collect())
        }
        None => Verdict::Undecided,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(hashes: &[(i64, u64)]) -> BTreeMap<u64, Hashed> {
        let hashed = |&(compacted_revision, hash)| Hashed {
            compacted_revision,
            hash,
        };
        (1..).zip(hashes.iter().map(hashed)).collect()
    }

    #[test]
    fn a_majority_of_all_members_is_right() {
        assert_eq!(compare(&said(&[(0, 7), (0, 7), (0, 7)]), 3), Verdict::Same);
        let verdict = compare(&said(&[(0, 7), (0, 8), (0, 7)]), 3);
        assert_eq!(verdict, Verdict::Differ(vec![2]));
        let verdict = compare(&said(&[(5, 1), (5, 2), (5, 2), (5, 3), (5, 2)]), 5);
        assert_eq!(verdict, Verdict::Differ(vec![1, 4]));
    }

    #[test]
    fn without_one_nobody_knows() {
        for (hashes, members) in [
            (&[(0, 7), (0, 8)][..], 2),
            (&[(0, 7), (0, 8)], 3),
            (&[(0, 1), (0, 2), (0, 3)], 3),
            // Two of five agree, and two are away.
            (&[(0, 1), (0, 1), (0, 2)], 5),
        ] {
            assert_eq!(compare(&said(hashes), members), Verdict::Undecided);
        }
        assert_eq!(compare(&said(&[]), 3), Verdict::Same);
    }

    #[test]
    fn other_histories_are_not_compared() {
        let verdict = compare(&said(&[(0, 7), (5, 8), (0, 7)]), 3);
        assert_eq!(verdict, Verdict::NotComparable);
    }
}
