//! An edge node as the agent of its host: its identity, and the probes that it runs for the members.
//!
//! The leader of an instance's slot requests each probe, so a restart of the agent loses nothing, and it can give only the
//! results that it is asked for.

use std::net::IpAddr;
use std::time::Duration;

use futures::future::BoxFuture;
use quorate_proto::v1::agent_probe_result::Outcome;
use quorate_proto::v1::{AgentProbe, AgentProbeResult, HostAgent, UpstreamStatus};
use quorate_server_base::probe::{self, Busy, checks};
use quorate_tls::Connector;
use tokio::sync::Semaphore;

use crate::host::Network;
use crate::member::Member;

/// Maximum number of concurrent probes at one edge node. Further probes do not run there.
const MAX_IN_FLIGHT: usize = 128;
/// Time allowed for the round trip to the edge node, in addition to the probe's timeout.
const RELAY_TIMEOUT: Duration = Duration::from_secs(2);

/// Where `serfHealth` follows the edge nodes: how long a check that the members cannot see keeps its status. They take up
/// to 35 s to notice a lost host.
pub const UNSEEN_GRACE: Duration = Duration::from_secs(60);

/// The edge node's side.
pub struct Agent {
    seeds: Vec<String>,
    connector: Connector,
    in_flight: Semaphore,
}

/// The agents among a member's edge nodes.
pub trait ConnectedAgents {
    /// `None` if the edge node is not connected, and `Some(None)` if it is no agent.
    fn agent(&self, edge: u64) -> Option<Option<HostAgent>>;

    /// Whether an edge node takes the clients of other hosts. True if it is not connected.
    fn is_pooled(&self, edge: u64) -> bool;

    /// `None` unless the probe's agent is connected, and there is room for the probe.
    fn probe(&self, probe: AgentProbe) -> Option<BoxFuture<'static, AgentProbeResult>>;
}

impl Agent {
    /// `seeds` are the URLs that it joins through.
    pub fn new(seeds: Vec<String>, connector: Connector) -> Self {
        Self {
            seeds,
            connector,
            in_flight: Semaphore::new(MAX_IN_FLIGHT),
        }
    }

    /// The `host` of its hello to the member at a URL.
    pub async fn reported_host(url: &str) -> String {
        let own = Network::new([&url.to_owned()]).own_address().await;
        own.map(|own| own.to_string()).unwrap_or_default()
    }

    pub fn network(&self, status: &UpstreamStatus) -> Network {
        let members = status.members.iter().flat_map(|one| &one.client_urls);
        // The other places are for the members, since the seeds' names may be gone.
        Network::new(self.seeds.iter().take(1).chain(members).chain(&self.seeds))
    }

    pub async fn run(&self, probe: &AgentProbe) -> AgentProbeResult {
        let (Some(check), Ok(_place)) = (&probe.check, self.in_flight.try_acquire()) else {
            return AgentProbeResult::default();
        };
        let result = Box::pin(checks::run(check, &probe.target, &self.connector, true)).await;
        let outcome = match result {
            Ok(()) => Outcome::Passed(true),
            Err(error) if error.is::<Busy>() => Outcome::Busy(probe::output(&error)),
            Err(error) => Outcome::Failed(probe::output(&error)),
        };
        AgentProbeResult {
            edge_id: 0,
            outcome: Some(outcome),
        }
    }
}

/// The identity of an edge node that connects from `source`. `None` if it has `reported` no host.
pub async fn identify(
    member: &Member,
    name: &str,
    reported: Option<&str>,
    source: Option<IpAddr>,
) -> Option<HostAgent> {
    let (reported, mut source) = (reported?, source?);
    if source.is_loopback() {
        source = Network::of_member(member)
            .own_address()
            .await
            .unwrap_or(source);
    }
    Some(HostAgent {
        name: name.to_owned(),
        address: reported.parse().unwrap_or(source).to_string(),
        source: source.to_string(),
    })
}

/// Whether two agents are on one host. No part decides alone: names get cloned and changed, private addresses repeat, NAT
/// gives many hosts one source, and a load balancer gives one host many.
pub fn is_same_host(one: &HostAgent, other: &HostAgent) -> bool {
    let parts = [
        one.name == other.name,
        one.address == other.address,
        one.source == other.source,
    ];
    parts.into_iter().filter(|is_equal| *is_equal).count() >= 2
}

/// A probe may hold secrets, and the source is the only part that an edge node cannot choose.
pub fn may_run_checks_of(connected: &HostAgent, recorded: &HostAgent) -> bool {
    connected.source == recorded.source && is_same_host(connected, recorded)
}

/// How long to wait for a probe's result.
pub fn timeout(probe: &AgentProbe) -> Duration {
    let settings = probe.check.as_ref().and_then(|check| check.probe.as_ref());
    Duration::from_millis(settings.map_or(0, |it| it.timeout_ms).into()) + RELAY_TIMEOUT
}

/// An edge node's outcome, with an output like that of a member's own probe.
pub fn bounded(mut outcome: Outcome) -> Outcome {
    if let Outcome::Busy(output) | Outcome::Failed(output) = &mut outcome {
        *output = probe::output(&anyhow::Error::msg(std::mem::take(output)));
    }
    outcome
}

/// Has a probe run by its agent, if that is connected to this member.
pub(crate) async fn relay(member: &Member, probe: AgentProbe) -> AgentProbeResult {
    match member
        .traffic()
        .edges()
        .and_then(|edges| edges.probe(probe))
    {
        Some(result) => result.await,
        None => AgentProbeResult::default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_recognized_but_its_checks_go_only_to_its_source() {
        let agent = |parts: [&str; 3]| {
            let [name, address, source] = parts.map(str::to_owned);
            HostAgent {
                name,
                address,
                source,
            }
        };
        let recorded = agent(["a", "10.0.0.7", "10.1.0.1"]);
        for (case, parts, expected) in [
            ("restarted", ["a", "10.0.0.7", "10.1.0.1"], (true, true)),
            ("renamed", ["b", "10.0.0.7", "10.1.0.1"], (true, true)),
            (
                "another source",
                ["a", "10.0.0.7", "10.1.0.2"],
                (true, false),
            ),
            ("cloned name", ["a", "10.0.0.8", "10.1.0.2"], (false, false)),
            ("same NAT", ["b", "10.0.0.8", "10.1.0.1"], (false, false)),
            (
                "same private address",
                ["b", "10.0.0.7", "10.1.0.2"],
                (false, false),
            ),
        ] {
            let one = agent(parts);
            let found = (
                is_same_host(&one, &recorded),
                may_run_checks_of(&one, &recorded),
            );
            assert_eq!(found, expected, "{case}");
        }
    }
}
