//! Who belongs to the cluster, and who once did. Part of the state: all members come to the same from the same log.

use crate::types::{LogId, Member, Membership, StoredMembership};

/// Removed members that are remembered by name. An older one that comes back is a stranger.
const MOST_REMOVED: usize = 1000;

/// The membership as of the last change that was applied.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Roll {
    pub(crate) membership: StoredMembership,
    /// Ids that never come back, the oldest first.
    pub(crate) removed: Vec<u64>,
}

impl Roll {
    /// As it is after this change.
    pub(crate) fn after(&self, id: LogId, membership: Membership) -> Self {
        let mut removed = self.removed.clone();
        let gone = self.members().map(|(id, _)| id);
        removed.extend(gone.filter(|id| membership.get_node(id).is_none()));
        let forgotten = removed.len().saturating_sub(MOST_REMOVED);
        removed.drain(..forgotten);
        Self {
            membership: StoredMembership::new(Some(id), membership),
            removed,
        }
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = (u64, &Member)> {
        let members = self.membership.membership().nodes();
        members.map(|(&id, member)| (id, member))
    }

    pub(crate) fn get(&self, id: u64) -> Option<&Member> {
        self.membership.membership().get_node(&id)
    }

    pub(crate) fn voters(&self) -> Vec<u64> {
        self.membership.membership().voter_ids().collect()
    }

    pub(crate) fn has_removed(&self, id: u64) -> bool {
        self.removed.contains(&id)
    }

    /// Whether a change of the voters is half done.
    pub(crate) fn is_joint(&self) -> bool {
        self.membership.membership().get_joint_config().len() > 1
    }

    /// The log entry it is of.
    pub(crate) fn index(&self) -> u64 {
        self.membership.log_id().map_or(0, |id| id.index)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::testing::log_id;

    fn membership(ids: &[u64]) -> Membership {
        let voters: BTreeSet<u64> = ids.iter().copied().collect();
        Membership::new_with_defaults(vec![voters], [])
    }

    #[test]
    fn who_is_gone_is_remembered() {
        let roll = Roll::default().after(log_id(1, 0), membership(&[1, 2, 3]));
        assert!(roll.removed.is_empty());
        let roll = roll.after(log_id(1, 5), membership(&[1, 3]));
        let roll = roll.after(log_id(1, 6), membership(&[3, 4]));
        assert_eq!(roll.removed, [2, 1]);
        assert!(roll.has_removed(2) && !roll.has_removed(3));
        assert_eq!(roll.voters(), [3, 4]);
        assert_eq!(roll.index(), 6);
    }

    #[test]
    fn memory_of_the_removed_is_bounded() {
        let mut roll = Roll::default();
        for id in 1..MOST_REMOVED as u64 + 10 {
            roll = roll.after(log_id(1, id), membership(&[id]));
        }
        assert_eq!(roll.removed.len(), MOST_REMOVED);
        assert!(!roll.has_removed(1), "the oldest is forgotten");
        assert!(roll.has_removed(MOST_REMOVED as u64));
    }
}
