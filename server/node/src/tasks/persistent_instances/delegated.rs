//! Delegates a check's probes to the edge node on its host, falling back to the member's own probe while that node is
//! unavailable.

use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use quorate_proto::v1::{AgentProbe, agent_probe_result};
use quorate_raft::{PeerAnswer, PeerRequest};
use quorate_server_base::extensions::Outcome;
use quorate_server_base::probe::{Lane, Pool};
use quorate_server_catalog::holder::Holder;
use tokio::time::{Instant, timeout};

use super::isolation::is_silence;
use crate::agent;
use crate::member::Member;

/// Maximum number of delegated probes in flight at one slot leader.
const MAX_IN_FLIGHT: usize = 1_024;
/// For the member's repetition of a probe that has failed at the edge node. A firewall may drop it.
const REPEAT_TIMEOUT: Duration = Duration::from_secs(1);

/// Sends probes from this member to the agents on edge nodes.
pub(super) struct Agents {
    member: Member,
    probes: Pool,
}

/// One check.
pub(super) struct Delegated<'a> {
    agents: &'a Agents,
    probe: AgentProbe,
    /// The ids of the upstream and of the edge node that gave the last result.
    route: Mutex<Option<(u64, u64)>>,
    lane: Lane,
    has_passed: bool,
    absent_since: Option<Instant>,
}

impl Agents {
    pub(super) fn new(member: Member) -> Self {
        Self {
            member,
            probes: Pool::new(MAX_IN_FLIGHT),
        }
    }

    /// Whether running edge nodes may be out of reach: they leave a member without a leader, and a partitioned member
    /// cannot call their upstreams. Only a silent host is a sign of a failure then.
    fn may_miss_edges(&self) -> bool {
        !self.member.has_leader() || self.member.registry().may_be_partitioned()
    }

    pub(super) fn delegate(&self, probe: AgentProbe) -> Box<Delegated<'_>> {
        Box::new(Delegated {
            agents: self,
            probe,
            route: Mutex::default(),
            lane: Lane::default(),
            has_passed: false,
            absent_since: None,
        })
    }
}

impl Delegated<'_> {
    /// Probes once. `own` is the member's probe of the host's address. `None` if there is no result that counts.
    pub(super) async fn run(
        &mut self,
        holder: &Holder,
        own: impl Future<Output = Option<Outcome>>,
    ) -> Option<Outcome> {
        let (started, mut lane) = (Instant::now(), self.lane);
        let start = || async {
            match self.request().await {
                Some(Outcome::Passed) => Ok(()),
                other => Err(other),
            }
        };
        let result = self.agents.probes.run(holder, &mut lane, start).await;
        self.lane = lane;
        let Some(outcome) = result.err().unwrap_or(Some(Outcome::Passed)) else {
            let (own, since) = (own.await, self.absent_since.take().unwrap_or(started));
            let since = match own.as_ref()? {
                Outcome::Failed(why) if !is_silence(why) && self.agents.may_miss_edges() => {
                    Instant::now()
                }
                _ => since,
            };
            self.absent_since = Some(since);
            let may_return = since.elapsed() < agent::UNSEEN_GRACE;
            return match own? {
                Outcome::Failed(_) if may_return => None,
                Outcome::Failed(why) => Some(Outcome::Failed(format!(
                    "the host's edge node did not run the check, and from a member: {why}"
                ))),
                other => Some(other),
            };
        };
        self.absent_since = None;
        self.has_passed |= !matches!(outcome, Outcome::Failed(_));
        if self.has_passed {
            return Some(outcome);
        }
        // The check may need the members' CAs or client certificate, or its program may not listen on loopback.
        let repeated = timeout(REPEAT_TIMEOUT, own).await.ok().flatten();
        Some(
            repeated
                .filter(|it| !matches!(it, Outcome::Failed(_)))
                .unwrap_or(outcome),
        )
    }

    /// Tries the last upstream, and then all other members.
    async fn request(&self) -> Option<Outcome> {
        let member = &self.agents.member;
        let last = self.route.lock().take();
        if let Some((upstream, edge_id)) = last
            && let Some(outcome) = self.request_through(upstream, edge_id).await
        {
            return Some(outcome);
        }
        let mut requests = FuturesUnordered::new();
        for one in member.node().status().members {
            if last.is_none_or(|(upstream, _)| upstream != one.id) {
                requests.push(self.request_through(one.id, 0));
            }
        }
        loop {
            if let Some(outcome) = requests.next().await? {
                return Some(outcome);
            }
        }
    }

    async fn request_through(&self, upstream: u64, edge_id: u64) -> Option<Outcome> {
        let member = &self.agents.member;
        let probe = AgentProbe {
            edge_id,
            ..self.probe.clone()
        };
        let result = if upstream == member.options().member_id {
            agent::relay(member, probe).await
        } else {
            let call = member
                .peers()
                .call(upstream, PeerRequest::AgentProbe(probe.into()));
            match timeout(agent::timeout(&self.probe), call).await {
                Ok(Ok(PeerAnswer::AgentProbe(result))) => result,
                _ => return None,
            }
        };
        let outcome = match result.outcome? {
            agent_probe_result::Outcome::Passed(_) => Outcome::Passed,
            agent_probe_result::Outcome::Busy(output) => Outcome::Busy(output),
            agent_probe_result::Outcome::Failed(output) => Outcome::Failed(output),
        };
        *self.route.lock() = Some((upstream, result.edge_id));
        Some(outcome)
    }
}
