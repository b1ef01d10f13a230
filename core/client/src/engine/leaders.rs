//! Hides the instances of former leaders, which stay registered while their programs are stalled.
//!
//! The result depends only on the current list. A higher token need not be a successor's: it can be from before a
//! restore, or from another cluster. Remembering it would hide the real leader for its whole term.

use std::collections::BTreeMap;

use quorate_types::{Instance, InstanceList};

/// The metadata key that has a leader's fencing token, in decimal.
pub const TOKEN_METADATA: &str = "quorate.leader.token";
pub use quorate_types::origin::ELECTION_METADATA;

/// The filter of one service.
#[derive(Debug, Default)]
pub(crate) struct Leaders {
    listed: InstanceList,
    shown: InstanceList,
}

/// The election and token of a leader-bound instance.
fn term(instance: &Instance) -> Option<(&str, i64)> {
    let token = instance.metadata.get(TOKEN_METADATA)?.parse().ok()?;
    Some((instance.metadata.get(ELECTION_METADATA)?, token))
}

impl Leaders {
    /// Returns `listed` without former leaders. The result changes its address only if `listed` does.
    pub(crate) fn filter(&mut self, listed: &InstanceList) -> InstanceList {
        if !listed.is(&self.listed) {
            // `shown` is `listed` itself exactly if that has no leader.
            let has_leader = !self.shown.is(&self.listed)
                || self
                    .listed
                    .changes_to(listed)
                    .any(|one| one.new.and_then(|new| term(new)).is_some());
            self.listed = listed.clone();
            self.shown = if has_leader {
                without_former(listed)
            } else {
                listed.clone()
            };
        }
        self.shown.clone()
    }
}

fn without_former(listed: &InstanceList) -> InstanceList {
    let mut newest = BTreeMap::new();
    for (election, token) in listed.iter().filter_map(|instance| term(instance)) {
        let highest = newest.entry(election).or_insert(token);
        *highest = token.max(*highest);
    }
    if newest.is_empty() {
        return listed.clone();
    }
    let current = listed.iter().filter(|instance| {
        term(instance).is_none_or(|(election, token)| token == newest[election])
    });
    current.cloned().collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    fn leader(id: &str, election: &str, token: i64, revision: u64) -> Arc<Instance> {
        let mut instance = Instance::new(id);
        instance.revision = revision;
        instance.metadata = BTreeMap::from([
            (ELECTION_METADATA.to_owned(), election.to_owned()),
            (TOKEN_METADATA.to_owned(), token.to_string()),
        ]);
        Arc::new(instance)
    }

    fn shown(leaders: &mut Leaders, listed: &[&Arc<Instance>]) -> Vec<String> {
        let shown = leaders.filter(&listed.iter().copied().cloned().collect());
        shown.iter().map(|instance| instance.id.clone()).collect()
    }

    #[test]
    fn only_the_highest_token_of_each_election_is_shown() {
        let (old, new) = (leader("old", "a", 9, 1), leader("new", "a", 10, 2));
        let (other, plain) = (leader("other", "b", 1, 1), Arc::new(Instance::new("plain")));
        let leaders = &mut Leaders::default();
        assert_eq!(shown(leaders, &[&old]), ["old"]);
        let all = shown(leaders, &[&new, &old, &other, &plain]);
        assert_eq!(all, ["new", "other", "plain"]);
    }

    #[test]
    fn a_leader_of_a_restored_cluster_is_shown_once_the_higher_token_has_left() {
        // The leader from before the restore last changed its instance earlier, or later.
        for revision in [1, 3] {
            let before = leader("before", "a", 900, revision);
            let after = leader("after", "a", 5, 2);
            let leaders = &mut Leaders::default();
            assert_eq!(shown(leaders, &[&after, &before]), ["before"]);
            assert_eq!(shown(leaders, &[&after]), ["after"]);
        }
    }
}
