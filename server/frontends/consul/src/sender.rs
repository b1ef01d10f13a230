//! The host that a request stands for, and the registrations that the agent routes mean to it.

use std::net::IpAddr;

use quorate_server_service::Caller;

use crate::record::{Agent, Record};

/// A caller, and the host that it stands for.
#[derive(Clone)]
pub(crate) struct Sender<'a> {
    pub(crate) caller: &'a Caller,
    /// `None` behind a proxy.
    pub(crate) host: Option<String>,
    /// The edge node that has forwarded the request.
    pub(crate) agent: Option<Agent>,
    pub(crate) has_legacy_rules: bool,
}

impl Sender<'_> {
    /// The edge node, if the client is on its host.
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
        match self.local_agent() {
            _ if record.external.is_some() => false,
            Some(agent) => agent.has(record, address) || (record.agent.is_none() && is_from_host()),
            None => is_from_host(),
        }
    }

    /// The agent routes list the client's host, and that of its edge node. Under legacy rules, a member lists all hosts.
    pub(crate) fn sees(&self, record: &Record, address: &str) -> bool {
        let is_listed = match &self.agent {
            _ if record.external.is_some() => false,
            Some(agent) => agent.has(record, address),
            None => self.has_legacy_rules && !record.is_node,
        };
        is_listed || self.owns(record, address)
    }

    /// The client of a load balancer, or of a pool of edge nodes, may have another source with each request.
    pub(crate) fn may_change(&self, record: &Record, address: &str) -> bool {
        let may_be_own =
            self.agent.is_none() || (self.local_agent().is_none() && record.agent.is_none());
        self.sees(record, address) || (may_be_own && !record.is_node)
    }
}
