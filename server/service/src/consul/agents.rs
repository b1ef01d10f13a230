//! The edge nodes of all members, as the agents of Consul's nodes.

use std::collections::BTreeMap;

use quorate_proto::v1::{AgentProbe, AgentProbeResult, HostAgent};
use quorate_server_base::service_error::ServiceError;

use crate::site::Site;
use crate::{Caller, Permitted, Trusted};

/// The edge nodes that are connected to a member.
pub struct Agents {
    /// Each agent by its edge node's ID.
    pub by_edge: BTreeMap<u64, HostAgent>,
    /// Whether every live member has listed its edge nodes.
    pub is_complete: bool,
}

impl Permitted {
    /// Queries the other members, unless this member has a recent list. Fails at an edge node.
    pub async fn connected_agents(&self) -> Result<Agents, ServiceError> {
        let all = self.site.admin()?.all_edges().await?;
        // A member without a name has never started.
        let silent = all
            .unreachable
            .iter()
            .filter(|name| !name.is_empty())
            .count();
        let down = self
            .consul_servers()
            .iter()
            .filter(|one| !one.is_alive)
            .count();
        Ok(Agents {
            by_edge: BTreeMap::from_iter(all.agents.clone()),
            is_complete: silent <= down,
        })
    }

    /// Whether a request has come through an edge node that takes the clients of other hosts.
    pub fn is_through_pool(&self, caller: &Caller) -> bool {
        let both = self.site.traffic().edges().zip(caller.edge);
        both.is_some_and(|(edges, edge)| edges.is_pooled(edge))
    }

    /// The Raft term, if this member leads a primary.
    pub fn leading_term(&self) -> Option<u64> {
        let member = self.site.member().ok()?;
        let status = member.node().status();
        (status.is_leader && member.has_leader() && !member.catalog().is_standby())
            .then_some(status.term)
    }
}

impl Trusted {
    /// Seals what an edge node keeps of a user's registration.
    pub fn seal(&self, user: &str, data: &[u8]) -> Vec<u8> {
        self.auth.seal(user, data)
    }

    pub fn is_sealed(&self, user: &str, data: &[u8], seal: &[u8]) -> bool {
        self.auth.is_sealed(user, data, seal)
    }

    /// Runs a probe at this edge node. It has no outcome at a member, or at the limit of concurrent probes.
    pub async fn run_agent_probe(&self, probe: &AgentProbe) -> AgentProbeResult {
        match &*self.site {
            Site::Edge(edge, _) => edge.agent.run(probe).await,
            Site::Member(..) => AgentProbeResult::default(),
        }
    }
}
