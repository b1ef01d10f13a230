//! `serfHealth` of an edge node's host. When no member has had the edge node for a while, the host's registrations become
//! critical and its sessions end.
//!
//! Only the leader decides. It counts its own rounds instead of time, and starts again in each term and after each round
//! that lacks a live member's list. So an election, a pause or an outage of the members does not count against a host.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;
use quorate_proto::log::ConsulSession;
use quorate_proto::v1::HostAgent;
use quorate_server_base::service_error::to_error;
use quorate_server_service::consul::Agents;
use quorate_server_service::is_same_host;
use quorate_types::Error;
use tokio::time::{Instant, sleep};

use super::edit::{Edit, Presence};
use super::{ConsulService, Name, Registration};
use crate::node::AGENT_CHECK;
use crate::sender::Sender;

const INTERVAL: Duration = Duration::from_secs(2);
/// The rounds in a row without an edge node after which it is lost. They span at least 20 s: a move to another member takes
/// about 4 s, and an edge node that is cut off fails the queries of its lock holders within 7 s.
const LOST_AFTER: u32 = 11;

/// Each dependent has its own count, so that a new one does not inherit an earlier absence of its host.
#[derive(PartialEq, Eq, Hash)]
enum Dependent {
    /// A registration's name and revision.
    Registration(Name, u64),
    /// A session's lease.
    Session(i64),
}

/// The number of rounds in a row in which each dependent's edge node was missing.
type Absences = HashMap<Dependent, u32>;

/// The connected agents by their address and by their source. Two agents of one host have at least one of them in common.
struct Hosts<'a>(HashMap<&'a str, Vec<(u64, &'a HostAgent)>>);

impl<'a> Hosts<'a> {
    fn new(agents: &'a Agents) -> Self {
        let mut all = Self(HashMap::new());
        for (edge, agent) in &agents.by_edge {
            for address in [&agent.address, &agent.source] {
                all.0
                    .entry(address.as_str())
                    .or_default()
                    .push((*edge, agent));
            }
        }
        all
    }

    /// Whether an agent's host has a connected agent that `fits` by its edge node's ID and its identity.
    fn has(&self, agent: &HostAgent, fits: impl Fn(u64, &HostAgent) -> bool) -> bool {
        let lists = [&agent.address, &agent.source].map(|address| self.0.get(address.as_str()));
        lists
            .into_iter()
            .flatten()
            .flatten()
            .any(|(edge, found)| is_same_host(found, agent) && fits(*edge, found))
    }
}

impl ConsulService {
    /// Makes a new session with `serfHealth` depend on its node's edge node. If it `is_local`, that is the sender's.
    pub(crate) async fn bind_agent(
        &self,
        sender: &Sender<'_>,
        session: &mut ConsulSession,
        is_local: bool,
    ) -> Result<(), Error> {
        if !session.node_checks.iter().any(|id| id == AGENT_CHECK) {
            return Ok(());
        }
        let found = if is_local {
            sender
                .caller
                .edge
                .zip(sender.node_agent().map(HostAgent::from))
        } else {
            let agents = Box::pin(self.server.connected_agents()).await;
            let mut named = agents.map_err(|error| to_error(&error))?.by_edge;
            named.retain(|_, one| one.name.eq_ignore_ascii_case(&session.node));
            named.pop_first().filter(|_| named.is_empty())
        };
        if let Some((edge, agent)) = found {
            (session.edge_id, session.agent) = (edge, Some(agent.encode_to_vec()));
        }
        Ok(())
    }

    /// Returns once this member leads. It then has work here, even if no Consul client uses it.
    pub(crate) async fn until_leading(&self) {
        while self.server.leading_term().is_none() {
            sleep(INTERVAL).await;
        }
    }

    /// Runs until it is dropped.
    pub(super) async fn follow_agents(&self) {
        let (mut last_term, mut absences) = (None, Absences::new());
        loop {
            sleep(INTERVAL).await;
            let term = self.server.leading_term();
            if std::mem::replace(&mut last_term, term) != term {
                absences.clear();
            }
            if let Some(term) = term {
                let counted = Box::pin(self.check_agents(term, &absences)).await;
                absences = counted.unwrap_or_default();
            }
        }
    }

    /// The next round corrects a change that fails.
    pub(super) async fn set_presence(&self, registration: Arc<Registration>, presence: Presence) {
        let edit = Edit::AgentPresence(Arc::clone(&registration), presence);
        drop(self.change_as_server(registration, edit).await);
    }

    /// Runs one round. The next repeats a change that fails.
    async fn check_agents(&self, term: u64, before: &Absences) -> Option<Absences> {
        let registrations = {
            let directory = self.directory();
            let all = directory.by_id.iter().filter(|(name, one)| {
                one.record.agent.is_some() && !directory.held.contains_key(name)
            });
            Vec::from_iter(all.map(|(_, one)| Arc::clone(one)))
        };
        let sessions = self.server.checked_consul_sessions().await.ok()?;
        if registrations.is_empty() && sessions.is_empty() {
            return None;
        }
        let agents = Box::pin(self.server.connected_agents()).await.ok()?;
        // The list of a leader that is cut off proves nothing.
        self.server.read_barrier().await.ok()?;
        let (hosts, listed_at) = (Hosts::new(&agents), Instant::now());
        let may_act = || listed_at.elapsed() < INTERVAL && self.server.leading_term() == Some(term);
        let mut absences = Absences::new();
        let mut count_absence = |dependent: Dependent| {
            let count = before
                .get(&dependent)
                .map_or(1, |count| count.saturating_add(1));
            absences.insert(dependent, count);
            agents.is_complete && count >= LOST_AFTER
        };
        for session in sessions {
            tokio::task::consume_budget().await;
            let Some(Ok(agent)) = session.agent.as_deref().map(HostAgent::decode) else {
                continue;
            };
            let id = session.id.unwrap_or_default();
            // A move can change an edge node's addresses, and a restart changes its ID.
            let is_connected = agents.by_edge.contains_key(&session.edge_id)
                || hosts.has(&agent, |_, found| found.name == agent.name);
            if !is_connected
                && count_absence(Dependent::Session(id.lease))
                && may_act()
                && Box::pin(self.server.end_consul_session(id)).await.is_ok()
            {
                tracing::info!(
                    node = agent.name,
                    "a Consul session has ended with its edge node"
                );
            }
        }
        for one in registrations {
            tokio::task::consume_budget().await;
            let (agent, was_lost) = (one.record.agent.as_ref(), one.record.is_agent_lost);
            // An edge node that has left is still listed for a moment.
            let stays = |edge, _: &HostAgent| Some(edge) != one.record.left_with;
            let is_lost = agent.is_some_and(|agent| !hosts.has(&HostAgent::from(agent), stays))
                && (was_lost
                    || count_absence(Dependent::Registration(one.name(), one.instance.revision)));
            if is_lost != was_lost && may_act() {
                let presence = if is_lost {
                    Presence::Lost
                } else {
                    Presence::Connected
                };
                self.set_presence(one, presence).await;
            }
        }
        agents.is_complete.then_some(absences)
    }
}
