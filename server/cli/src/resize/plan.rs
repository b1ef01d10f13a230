//! Chooses the next step of a resize from the cluster's state. Pure.

use std::collections::BTreeMap;
use std::fmt;

use quorate_proto::etcdserverpb::Member;
use quorate_proto::v1::{DataNode, NodeSighting, SlotTable};
use quorate_server_base::group;

/// The sizes of a group.
pub(super) struct Group {
    pub(super) wanted: u32,
    /// The number of servers, if it is known. Some may be about to join.
    pub(super) deployed: Option<u32>,
    pub(super) recorded: Option<u32>,
}

/// The cluster as one member sees it.
pub(super) struct State {
    pub(super) groups: BTreeMap<String, Group>,
    pub(super) members: Vec<Member>,
    pub(super) table: SlotTable,
    pub(super) nodes: Vec<NodeSighting>,
}

#[derive(Debug, PartialEq)]
pub(super) enum Step<'a> {
    /// Cancel the drain of an earlier, unfinished resize.
    Fill(&'a Member),
    /// Record a group's size.
    Record(&'a str, u32),
    Drain(&'a Member),
    Remove(&'a Member),
    /// With the reason.
    Wait(String),
    Done,
}

impl fmt::Display for Step<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fill(member) => write!(f, "cancelling the drain of {}", member.name),
            Self::Record(group, size) => write!(f, "setting the size of {group} to {size}"),
            Self::Drain(member) => write!(f, "draining {}", member.name),
            Self::Remove(member) => write!(f, "removing {}", member.name),
            Self::Wait(why) => write!(f, "waiting: {why}"),
            Self::Done => f.write_str("done"),
        }
    }
}

impl State {
    /// Whether none of the groups has a member, a recorded size or servers, as when its name is mistyped.
    pub(super) fn knows_no_group(&self) -> bool {
        let mut named = self
            .members
            .iter()
            .filter_map(|one| group::split(&one.name));
        let mut groups = self.groups.values();
        !named.any(|(name, _)| self.groups.contains_key(name))
            && groups.all(|group| group.recorded.is_none() && group.deployed.is_none())
    }

    /// All drains finish before the first removal, which is the first step that cannot be undone.
    ///
    /// # Errors
    /// One sentence, if the counts would leave the cluster unusable.
    pub(super) fn next_step(&self) -> Result<Step<'_>, String> {
        let (leaving, staying): (Vec<&Member>, Vec<&Member>) = self
            .members
            .iter()
            .partition(|member| self.is_beyond(member, |group| Some(group.wanted)));
        if let Some(member) = staying.iter().find(|member| {
            self.is_beyond(member, |group| group.recorded)
                && self.data_node(member).is_some_and(|node| node.draining)
        }) {
            return Ok(Step::Fill(member));
        }
        if !leaving.is_empty()
            && let Some(why) = self.obstacle(&leaving, &staying)?
        {
            return Ok(Step::Wait(why));
        }
        for (name, group) in &self.groups {
            let mut groups = leaving
                .iter()
                .filter_map(|member| group::split(&member.name));
            let needs_record = group.recorded.is_some()
                || group.deployed > Some(group.wanted)
                || groups.any(|(of, _)| of == name);
            if needs_record && group.recorded != Some(group.wanted) {
                return Ok(Step::Record(name, group.wanted));
            }
        }
        if let Some(member) = leaving.iter().find(|member| self.takes_slots(member)) {
            return Ok(Step::Drain(member));
        }
        let slots = self.table.slots.iter();
        let held = slots.filter(|slot| leaving.iter().any(|one| slot.holders.contains(&one.id)));
        match held.count() {
            0 => {}
            count => return Ok(Step::Wait(format!("{count} slots still to move"))),
        }
        // Members that are down go first: each of them counts against the quorum until it is removed.
        let next = leaving.into_iter().min_by_key(|member| self.is_up(member));
        Ok(next.map_or(Step::Done, Step::Remove))
    }

    /// The reason why the staying members cannot take over yet, if there is one.
    fn obstacle(&self, leaving: &[&Member], staying: &[&Member]) -> Result<Option<String>, String> {
        let voters = staying.iter().filter(|member| !member.is_learner);
        let (up, down): (Vec<&Member>, Vec<&Member>) = voters.partition(|one| self.is_up(one));
        if up.is_empty() && down.is_empty() {
            return Err("these counts would remove every voter; keep at least one".to_owned());
        }
        if up.len() <= down.len() {
            let names: Vec<&str> = down.iter().map(|member| &*member.name).collect();
            return Ok(Some(format!(
                "the remaining voters would have no quorum; start {}",
                names.join(", ")
            )));
        }
        let any_takes_slots = |members: &[&Member]| members.iter().any(|one| self.takes_slots(one));
        if any_takes_slots(leaving) && !any_takes_slots(staying) {
            return Err("these counts would remove every data node; first give a remaining member the data role, \
                        or undo its drain with 'quorate slots fill'".to_owned());
        }
        Ok(None)
    }

    fn is_beyond(&self, member: &Member, size: impl Fn(&Group) -> Option<u32>) -> bool {
        group::split(&member.name).is_some_and(|(name, number)| {
            let size = self.groups.get(name).and_then(&size);
            size.is_some_and(|size| number >= size)
        })
    }

    fn data_node(&self, member: &Member) -> Option<&DataNode> {
        self.table.nodes.iter().find(|node| node.id == member.id)
    }

    fn takes_slots(&self, member: &Member) -> bool {
        self.data_node(member).is_some_and(|node| !node.draining)
    }

    fn is_up(&self, member: &Member) -> bool {
        let mut nodes = self.nodes.iter();
        nodes.any(|node| node.id == member.id && node.down_ms == 0 && node.node.is_some())
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::v1::{RegistryNode, SlotReplicas};

    use super::*;

    /// Three voters `n-0` to `n-2`, which are up and hold the only slot.
    fn three(wanted: u32) -> State {
        let member = |id| Member {
            id,
            name: format!("n-{id}"),
            ..Member::default()
        };
        let data_node = |id| DataNode {
            id,
            ..DataNode::default()
        };
        let node = |id| NodeSighting {
            id,
            node: Some(RegistryNode::default()),
            ..NodeSighting::default()
        };
        let group = Group {
            wanted,
            deployed: None,
            recorded: None,
        };
        State {
            groups: [("n".to_owned(), group)].into(),
            members: (0..3).map(member).collect(),
            nodes: (0..3).map(node).collect(),
            table: SlotTable {
                nodes: (0..3).map(data_node).collect(),
                slots: vec![SlotReplicas {
                    holders: vec![0, 1, 2],
                    joining: vec![],
                }],
                ..SlotTable::default()
            },
        }
    }

    fn next(state: &State) -> String {
        let step = state.next_step();
        step.map_or_else(|why| why, |step| step.to_string())
    }

    fn record(state: &mut State, size: u32) {
        state.groups.get_mut("n").unwrap().recorded = Some(size);
    }

    #[test]
    fn the_size_is_recorded_and_slots_move_before_a_member_is_removed() {
        let mut state = three(1);
        assert_eq!(next(&state), "setting the size of n to 1");
        record(&mut state, 1);
        for number in [1, 2] {
            assert_eq!(next(&state), format!("draining n-{number}"));
            state.table.nodes[number].draining = true;
        }
        assert_eq!(next(&state), "waiting: 1 slots still to move");
        state.table.slots[0].holders = vec![0];
        assert_eq!(next(&state), "removing n-1");
        state.nodes[2].down_ms = 1;
        assert_eq!(next(&state), "removing n-2");
        state.members.truncate(1);
        assert_eq!(next(&state), "done");
    }

    #[test]
    fn growing_cancels_only_the_drains_of_an_unfinished_resize() {
        let mut state = three(3);
        state.table.nodes[1].draining = true;
        assert_eq!(next(&state), "done");
        record(&mut state, 2);
        state.table.nodes[2].draining = true;
        assert_eq!(next(&state), "cancelling the drain of n-2");
        state.table.nodes[2].draining = false;
        assert_eq!(next(&state), "setting the size of n to 3");
    }

    #[test]
    fn surplus_servers_that_have_not_joined_yet_are_kept_out() {
        let mut state = three(3);
        state.groups.get_mut("n").unwrap().deployed = Some(5);
        assert_eq!(next(&state), "setting the size of n to 3");
    }

    #[test]
    fn nothing_changes_unless_the_remaining_members_can_take_over() {
        assert!(next(&three(0)).contains("every voter"));
        let mut state = three(2);
        state.nodes[1].down_ms = 1;
        assert!(next(&state).ends_with("no quorum; start n-1"));
        let mut state = three(1);
        state.table.nodes.remove(0);
        assert!(next(&state).contains("every data node"));
    }
}
