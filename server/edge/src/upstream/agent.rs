//! Finds the edge node that is a host's agent, and passes it the probes of that host's checks.
//!
//! The leader of a check's slot schedules and counts the probes, so an edge node cannot report on one that it was not
//! sent.

use std::sync::Arc;

use futures::future::BoxFuture;
use quorate_proto::v1::{AgentProbe, AgentProbeResult, HostAgent, edge_request, edge_response};
use quorate_server_node::agent::{self, ConnectedAgents};

use super::Inner;
use super::stream::Connection;

/// Maximum number of probes in flight at all edge nodes of a member. Each may occupy one of another
/// member's 4,096 requests.
pub(super) const MAX_PROBES: usize = 1_024;

impl ConnectedAgents for Inner {
    fn agent(&self, edge: u64) -> Option<Option<HostAgent>> {
        Some(self.connections.lock().get(&edge)?.agent.clone())
    }

    fn is_pooled(&self, edge: u64) -> bool {
        let all = self.connections.lock();
        all.get(&edge).is_none_or(|one| one.node.takes_referrals)
    }

    fn probe(&self, probe: AgentProbe) -> Option<BoxFuture<'static, AgentProbeResult>> {
        let wanted = probe.agent.as_ref()?;
        let may_run = |edge: &&Arc<Connection>| {
            (edge.agent.as_ref()).is_some_and(|one| agent::may_run_checks_of(one, wanted))
        };
        let all = self.connections.lock();
        let last = all.get(&probe.edge_id).filter(may_run);
        let edge = Arc::clone(last.or_else(|| all.values().find(may_run))?);
        let place = self.probes.take(&edge.credential, 1)?;
        Some(Box::pin(async move {
            let (_place, timeout) = (place, agent::timeout(&probe));
            let request = edge_request::Body::Probe(Box::new(probe));
            AgentProbeResult {
                edge_id: edge.node.id,
                outcome: match edge.outbox.call(request, timeout).await {
                    Some(edge_response::Body::Probe(result)) => result.outcome.map(agent::bounded),
                    _ => None,
                },
            }
        }))
    }
}
