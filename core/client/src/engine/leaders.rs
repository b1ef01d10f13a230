//! Hides the instances of former leaders, which stay registered while their programs are stalled.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_types::Instance;

/// The metadata key that has a leader's fencing token, in decimal.
pub const TOKEN_METADATA: &str = "quorate.leader.token";
/// The metadata key that has the name of a leader's election.
pub const ELECTION_METADATA: &str = "quorate.leader.election";

type Instances = Arc<[Arc<Instance>]>;

/// The filter of one service.
#[derive(Debug, Default)]
pub(crate) struct Leaders {
    listed: Instances,
    shown: Instances,
    /// The id and token of each listed instance whose successor was seen, which may have left since.
    superseded: BTreeSet<(String, i64)>,
}

/// The election and token of a leader-bound instance.
fn term(instance: &Instance) -> Option<(&str, i64)> {
    let token = instance.metadata.get(TOKEN_METADATA)?.parse().ok()?;
    Some((instance.metadata.get(ELECTION_METADATA)?, token))
}

impl Leaders {
    /// Returns `listed` without former leaders. The result changes its address only if `listed` does.
    pub(crate) fn filter(&mut self, listed: &Instances) -> Instances {
        if !Arc::ptr_eq(listed, &self.listed) {
            self.listed = Arc::clone(listed);
            self.shown = self.without_former(listed);
        }
        Arc::clone(&self.shown)
    }

    fn without_former(&mut self, listed: &Instances) -> Instances {
        let superseded = std::mem::take(&mut self.superseded);
        let mut newest = BTreeMap::new();
        for instance in listed.iter() {
            if let Some((election, token)) = term(instance) {
                let own = (token, instance.revision);
                let best = newest.entry(election).or_insert(own);
                *best = own.max(*best);
            }
        }
        if newest.is_empty() {
            return Arc::clone(listed);
        }
        let mut is_former = |instance: &Instance| {
            let Some((election, token)) = term(instance) else {
                return false;
            };
            let (newest_token, registered) = newest[election];
            let own = (instance.id.clone(), token);
            // A later registration with a lower token may be the first leader of a restored cluster.
            if superseded.contains(&own) || (token < newest_token && instance.revision < registered)
            {
                self.superseded.insert(own);
                return true;
            }
            token < newest_token
        };
        let current = listed.iter().filter(|instance| !is_former(instance));
        current.cloned().collect()
    }
}

#[cfg(test)]
mod tests {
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
    fn a_former_leader_stays_hidden_after_its_successor_has_left() {
        let (old, new) = (leader("old", "a", 9, 1), leader("new", "a", 10, 2));
        let (other, plain) = (leader("other", "b", 1, 1), Arc::new(Instance::new("plain")));
        let leaders = &mut Leaders::default();
        assert_eq!(shown(leaders, &[&old]), ["old"]);
        let all = shown(leaders, &[&new, &old, &other, &plain]);
        assert_eq!(all, ["new", "other", "plain"]);
        assert!(shown(leaders, &[&old]).is_empty());
        assert_eq!(shown(leaders, &[&leader("old", "a", 11, 3)]), ["old"]);
        assert!(leaders.superseded.is_empty());
    }

    #[test]
    fn a_leader_of_a_restored_cluster_is_shown_once_the_higher_token_has_left() {
        let (before, after) = (leader("before", "a", 900, 1), leader("after", "a", 5, 2));
        let leaders = &mut Leaders::default();
        assert_eq!(shown(leaders, &[&after, &before]), ["before"]);
        assert_eq!(shown(leaders, &[&after]), ["after"]);
    }
}
