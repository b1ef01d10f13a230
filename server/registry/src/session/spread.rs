//! Clients over the session nodes: they are told which there are, and some are advised to go to another.
//!
//! Each node judges by itself, by what the others say of their load, and sends away only what it has too much. Each
//! of those clients gets a turn of its own, so that a node that has just started is not run over. A node that is
//! cut off advises all to go; they do if they reach another.

use parking_lot::Mutex;
use quorate_proto::v1;
use quorate_proto::v1::session_event::Body as Event;

use super::open::event;
use crate::plane::Plane;

/// Between two rounds of advice, in milliseconds: by then the last shows in what nodes say.
const EVERY: u64 = 4_000;
/// Over how long the turns of one round are spread, in milliseconds.
const WINDOW: usize = 2_000;
/// Most clients that are sent away in a round for the load's sake.
const MOST: usize = 500;
/// So many sessions above the mean, and a tenth of it, are no reason to move any.
const SLACK: u64 = 16;

#[derive(Default)]
pub(crate) struct Spread(Mutex<State>);

#[derive(Default)]
struct State {
    /// What clients are told.
    nodes: Vec<v1::SessionNode>,
    /// In milliseconds of this process.
    next_round: u64,
    /// This member's connected edges that take referrals.
    edges: Vec<v1::SessionNode>,
}

impl Spread {
    pub(crate) fn set_edges(&self, edges: Vec<v1::SessionNode>) {
        self.0.lock().edges = edges;
    }

    pub(crate) fn sample_of_edges(&self) -> Vec<v1::SessionNode> {
        self.0.lock().edges.iter().take(8).cloned().collect()
    }
}

/// For each session that is to leave a node with `own` of them, which of the `others` gets it.
fn shed(own: u64, others: &[u64]) -> Vec<usize> {
    let mean = (own + others.iter().sum::<u64>()) / (1 + others.len() as u64);
    if own <= mean + mean / 10 + SLACK {
        return Vec::new();
    }
    // In proportion to their room, as all do that have too many: together they fill it, and no more.
    let rooms = others.iter().map(|load| mean.saturating_sub(*load));
    let (all, surplus) = (
        rooms.clone().sum::<u64>().max(1),
        (own - mean).min(MOST as u64),
    );
    let shares = rooms
        .map(|room| (surplus * room / all) as usize)
        .enumerate();
    shares
        .flat_map(|(node, share)| std::iter::repeat_n(node, share))
        .collect()
}

impl Plane {
    pub(super) fn session_nodes(&self) -> v1::SessionNodes {
        v1::SessionNodes {
            nodes: self.spread.0.lock().nodes.clone(),
            here: self.options.node.addresses.clone(),
        }
    }

    pub(crate) fn referral(&self) -> Option<v1::SessionResponse> {
        (!self.options.node.takes_sessions).then(|| v1::SessionResponse {
            events: vec![event(Event::Nodes(self.session_nodes()))],
            encoded: Vec::new(),
        })
    }

    pub(crate) fn spread_sessions(&self) {
        let members = self.sightings();
        if members.len() == 1 {
            return self.spread.0.lock().nodes.clear();
        }
        let is_alone = members
            .iter()
            .filter(|member| member.down_ms < EVERY / 2)
            .count()
            == 1;
        let (mut nodes, mut open) = (Vec::new(), Vec::new());
        let mut are_all_heard = true;
        for member in members {
            let Some(mut said) = member
                .node
                .filter(|node| !node.session_addresses.is_empty())
            else {
                continue;
            };
            if member.id != self.options.member_id {
                // Such as that of the loopback: it would lead here.
                said.session_addresses
                    .retain(|address| !self.options.node.addresses.contains(address));
                if said.session_addresses.is_empty() {
                    continue;
                }
            }
            let node = v1::SessionNode {
                addresses: said.session_addresses,
                sessions: said.sessions,
            };
            are_all_heard &= member.down_ms == 0;
            if member.id != self.options.member_id && member.down_ms == 0 && !said.is_cut_off {
                open.push(node.clone());
            }
            nodes.push(node);
        }

        let now = self.lease.elapsed();
        let mut state = self.spread.0.lock();
        let are_others = nodes
            .iter()
            .map(|node| &node.addresses)
            .ne(state.nodes.iter().map(|node| &node.addresses));
        state.nodes = nodes;
        let is_due = state.next_round <= now;
        if is_due {
            state.next_round = now + EVERY;
        }
        drop(state);
        if are_others {
            let news = event(Event::Nodes(self.session_nodes()));
            for session in self.sessions.attached() {
                session.advise(news.clone());
            }
        }
        if is_due {
            self.send_away(&open, is_alone, are_all_heard);
        }
    }

    fn send_away(&self, open: &[v1::SessionNode], is_alone: bool, are_all_heard: bool) {
        let own = self.counters.sessions_connected.get();
        let mut targets: Vec<&[String]> = if !is_alone && !self.nodes.routes().is_cut_off() {
            let loads: Vec<u64> = open.iter().map(|node| node.sessions.into()).collect();
            shed(own, &loads)
                .into_iter()
                .map(|node| &open[node].addresses[..])
                .collect()
        } else if open.is_empty() && are_all_heard {
            // It is no better anywhere.
            Vec::new()
        } else {
            vec![&[]; own as usize]
        };
        if targets.is_empty() {
            return;
        }
        let mut sessions = self.sessions.attached();
        // Not always the same: some know no other node.
        fastrand::shuffle(&mut sessions);
        fastrand::shuffle(&mut targets);
        for (turn, (session, to)) in sessions.iter().zip(&targets).enumerate() {
            session.advise(event(Event::Move(v1::SessionMove {
                to: to.to_vec(),
                after_ms: (turn * WINDOW / targets.len()) as u32,
                within_ms: WINDOW.div_ceil(targets.len()) as u32,
            })));
            self.counters.sessions_sent_away.add(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn nodes_that_all_shed_at_once_come_to_rest_near_the_mean(mut loads in prop::collection::vec(0..5_000u64, 2..8)) {
            let mean = loads.iter().sum::<u64>() / loads.len() as u64;
            let too_many: u64 = loads.iter().map(|load| load.saturating_sub(mean)).sum();
            let mut moved = 0;
            for _ in 0..20 {
                let said = loads.clone();
                for node in 0..said.len() {
                    let others = [&said[..node], &said[node + 1..]].concat();
                    for to in shed(said[node], &others) {
                        loads[node] -= 1;
                        loads[to + usize::from(to >= node)] += 1;
                        moved += 1;
                    }
                }
            }
            prop_assert!(loads.iter().all(|load| *load <= mean + mean / 10 + SLACK));
            prop_assert!(moved <= too_many, "some went twice");
        }
    }
}
