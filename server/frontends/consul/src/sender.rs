//! The host that a request stands for, and the registrations that the agent routes mean to it.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_server_base::address::is_local;
use quorate_server_service::Caller;

use crate::record::{Agent, Record, host_of};
use crate::service::Relayed;

/// A caller, and the host that it stands for.
pub(crate) struct Sender<'a> {
    pub(crate) caller: &'a Caller,
    /// `None` behind a proxy.
    pub(crate) host: Option<String>,
    /// The edge node that has forwarded the request.
    pub(crate) agent: Option<Agent>,
    /// Whether the client counts as on its edge node's host, whatever its own address.
    pub(crate) is_adopted: bool,
    /// The request, if an edge node serves it from its own record of its host.
    pub(crate) relayed: Option<&'a Arc<Relayed>>,
}

impl Sender<'_> {
    /// The edge node whose Consul node the client belongs to.
    pub(crate) fn node_agent(&self) -> Option<&Agent> {
        let adopting = self.agent.as_ref().filter(|_| self.is_adopted);
        adopting.or_else(|| self.local_agent())
    }

    /// The agent of a new instance. A container with a published port shows its host by the address that it registers.
    pub(crate) fn agent_for(&self, address: &str) -> Option<&Agent> {
        let is_named = |agent: &&Agent| {
            self.host.is_some() && !is_local(address) && agent.is_at(host_of(address))
        };
        self.node_agent()
            .or_else(|| self.agent.as_ref().filter(is_named))
    }

    /// The address of the client's node, which an instance without an address gets.
    pub(crate) fn node_address(&self) -> Option<IpAddr> {
        match (self.node_agent(), self.local_agent()) {
            (Some(agent), None) => agent.address.parse().ok(),
            _ => self.source(),
        }
    }

    /// Whether a container behind another edge node has made a registration. Containers' addresses repeat on each host.
    fn is_behind_other_agent(&self, record: &Record, address: &str) -> bool {
        let (Some(own), Some(other), Some(host)) = (&self.agent, &record.agent, &self.host) else {
            return false;
        };
        !own.has(record, address) && !other.is_at(host)
    }

    /// The edge node, if the client is on its loopback or its address.
    pub(crate) fn local_agent(&self) -> Option<&Agent> {
        let source = self.caller.source?;
        let agent = self.agent.as_ref();
        agent.filter(|agent| !self.caller.is_source_reported || agent.address.parse() == Ok(source))
    }

    /// The client's address. Loopback stays only if its edge node has no other.
    pub(crate) fn source(&self) -> Option<IpAddr> {
        match (self.caller.source?, self.local_agent()) {
            (source, Some(agent)) if source.is_loopback() => agent.source.parse().ok(),
            (source, _) => Some(source),
        }
    }

    /// Whether a registration is of the client's host. `address` is the instance's.
    pub(crate) fn owns(&self, record: &Record, address: &str) -> bool {
        let is_from_host =
            || (self.host.as_ref()).is_some_and(|host| record.is_from(address, host));
        match self.node_agent() {
            _ if record.external.is_some() => false,
            Some(agent) => agent.has(record, address) || (record.agent.is_none() && is_from_host()),
            None => is_from_host() && !self.is_behind_other_agent(record, address),
        }
    }

    /// The agent routes list the client's host, and that of its edge node.
    pub(crate) fn sees(&self, record: &Record, address: &str) -> bool {
        let is_of_agent = (self.agent.as_ref()).is_some_and(|agent| agent.has(record, address));
        (is_of_agent && record.external.is_none()) || self.owns(record, address)
    }

    /// A query at a member can name any host's registration, because a load balancer sends it from its own host.
    pub(crate) fn may_name(&self, record: &Record, address: &str) -> bool {
        self.sees(record, address)
            || (self.agent.is_none() && record.external.is_none() && !record.is_node)
    }

    /// The client of a load balancer, or of a pool of edge nodes, may have another source with each request.
    pub(crate) fn may_change(&self, record: &Record, address: &str) -> bool {
        let may_be_own =
            self.agent.is_none() || (self.node_agent().is_none() && record.agent.is_none());
        self.sees(record, address) || (may_be_own && !record.is_node)
    }
}
