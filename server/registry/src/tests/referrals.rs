//! Sessions move from members to edges, and among edges.

use quorate_proto::v1;
use quorate_proto::v1::session_event::Body as Event;

use super::clients::*;
use super::cluster::Cluster;

/// Clients that follow advice as an SDK does: only to a node in their list.
struct Crowd {
    cluster: Cluster,
    edges: Vec<usize>,
    clients: Vec<(usize, Client, Vec<v1::SessionNode>)>,
}

impl Crowd {
    fn new(members: usize) -> Self {
        Self {
            cluster: Cluster::placed(members, 1),
            edges: Vec::new(),
            clients: Vec::new(),
        }
    }

    fn add_edge(&mut self, takes_referrals: bool) -> usize {
        let edge = self
            .cluster
            .add_edge(self.edges.len() % self.cluster.members, |options| {
                options.takes_referrals = takes_referrals;
                options.node.addresses = vec![format!("edge-{}:2379", options.member_id - 1)];
            });
        self.edges.extend(takes_referrals.then_some(edge));
        edge
    }

    fn open(&self, node: usize) -> (usize, Client, Vec<v1::SessionNode>) {
        let client = self.cluster.world(node).open("client");
        let nodes = client.opened.nodes.clone().unwrap().nodes;
        (node, client, nodes)
    }

    fn load(&self, node: usize) -> usize {
        self.clients.iter().filter(|(at, ..)| *at == node).count()
    }

    fn pass(&mut self, seconds: u32) {
        for _ in 0..seconds {
            for member in 0..self.cluster.members {
                let own = self
                    .edges
                    .iter()
                    .filter(|edge| self.cluster.upstreams.get(edge) == Some(&member));
                let node = |edge: &usize| v1::SessionNode {
                    addresses: vec![format!("edge-{edge}:2379")],
                    sessions: self.load(*edge) as u32,
                };
                self.cluster
                    .world(member)
                    .registry
                    .set_edges(own.map(node).collect());
            }
            self.cluster.pass(1_000);
            for index in 0..self.clients.len() {
                self.clients[index].1.beat();
                for event in self.clients[index].1.take() {
                    match event {
                        Event::Nodes(list) => self.clients[index].2 = list.nodes,
                        Event::Move(advice) => {
                            assert!(
                                self.clients[index]
                                    .2
                                    .iter()
                                    .any(|node| node.addresses == advice.to)
                            );
                            let number = advice.to[0].split(['-', ':']).nth(1).unwrap();
                            self.clients[index] = self.open(number.parse().unwrap());
                        }
                        _ => {}
                    }
                }
            }
        }
    }
}

#[test]
fn members_hand_their_sessions_to_edges_which_balance_them() {
    for members in [1, 3] {
        let mut crowd = Crowd::new(members);
        let first = crowd.add_edge(true);
        crowd.clients = (0..150).map(|_| crowd.open(0)).collect();
        crowd.pass(4);
        assert_eq!(crowd.load(first), 64);
        crowd.pass(8);
        assert_eq!(crowd.load(first), 150);

        let second = crowd.add_edge(true);
        crowd.pass(24);
        assert_eq!([crowd.load(first), crowd.load(second)], [75, 75]);
        let (.., list) = crowd.open(second);
        assert_eq!(list.len(), 2 + members);
        assert!(
            list.iter()
                .all(|node| (node.sessions > 150) == node.addresses[0].starts_with("member"))
        );
    }
}

#[test]
fn a_hosts_own_edge_lists_nobody_and_keeps_its_clients() {
    let mut crowd = Crowd::new(3);
    crowd.add_edge(true);
    let local = crowd.add_edge(false);
    crowd.clients = (0..60).map(|_| crowd.open(local)).collect();
    crowd.pass(14);
    assert!(
        crowd
            .clients
            .iter()
            .all(|(at, _, list)| *at == local && list.is_empty())
    );
}

#[test]
fn an_edge_sends_its_clients_away_only_if_it_stays_cut_off() {
    let mut crowd = Crowd::new(3);
    let edge = crowd.add_edge(true);
    crowd.pass(1);
    let (_, client, _) = crowd.open(edge);
    crowd.cluster.upstreams.clear();
    for (seconds, is_sent_away) in [(6, false), (12, true)] {
        for _ in 0..seconds {
            crowd.cluster.pass(1_000);
            client.beat();
        }
        assert_eq!(
            client
                .take()
                .iter()
                .any(|event| matches!(event, Event::Move(_))),
            is_sent_away
        );
    }
}
