//! The members and the edge nodes as nodes, and the members as the instances of the service `consul`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_auth::ServiceRight::Discover;
use quorate_mapping::consul::{NODES, SERVERS};
use quorate_server_service::consul::Server;
use quorate_types::{DEFAULT_NAMESPACE, Error, ServiceKey};

use super::edit::Edit;
use super::{ConsulService, Name, Object, Operation, Registration, ServiceView, Verb};
use crate::node::{AGENT_CHECK, External, Node, VERSION};
use crate::record::{Agent, CheckStatus, Metadata, host_of};
use crate::sender::Sender;
use crate::status::States;

/// Blocked queries poll the list, so they share it for this long.
const MAX_AGE: Duration = Duration::from_millis(200);

/// The last list, with the time when it was made.
pub(super) type Recent = Mutex<Option<(Instant, Arc<[Server]>)>>;

impl ConsulService {
    /// The name of an edge node's node, as its registrations have it.
    pub(crate) fn node_name(&self, agent: &Agent, namespace: &str) -> String {
        let node = self.agent_node(agent, namespace);
        node.map_or_else(|| agent.address.clone(), |node| node.name)
    }

    /// The connected edge nodes; at least the sender's.
    pub(crate) async fn edge_nodes(&self, sender: &Sender<'_>) -> Vec<Agent> {
        let mut all = Vec::from_iter(sender.agent.clone());
        if let Ok(agents) = Box::pin(self.server.connected_agents()).await {
            all.extend(agents.by_edge.into_values().map(Agent::from));
        }
        all.sort_by(|a, b| (&a.name, &a.address).cmp(&(&b.name, &b.address)));
        all.dedup_by(|a, b| a.name == b.name && a.address == b.address);
        all
    }

    /// The edge nodes as nodes, if the user may see nodes without services. They are not stored.
    pub(crate) async fn edge_view(
        &self,
        sender: &Sender<'_>,
        namespace: &str,
    ) -> Result<Option<ServiceView>, Error> {
        let key = ServiceKey::new(namespace, NODES)?;
        let user = self.service.permit(sender.caller)?;
        if user.require(&key, Discover).is_err() {
            return Ok(None);
        }
        let mut all = Vec::new();
        for agent in self.edge_nodes(sender).await {
            let mut one = Registration::of_node(namespace, &agent.address)?;
            one.record.node = self.agent_node(&agent, namespace).map(Box::new);
            one.record.agent = Some(agent);
            all.push(one);
        }
        let nodes = all.iter().map(|one| (one, States::default()));
        Ok(Some(self.view_of(&key, nodes)))
    }

    pub(crate) fn servers_with_nodes(&self) -> Vec<(Server, Node)> {
        let with_node = |one: &Server| {
            let stored = self.stored_node(&one.name);
            (one.clone(), stored.unwrap_or_else(|| self.server_node(one)))
        };
        self.servers().iter().map(with_node).collect()
    }

    /// The stored node with this name in the default namespace.
    pub(crate) fn stored_node(&self, name: &str) -> Option<Node> {
        let directory = self.directory();
        Some(directory.nodes.named(DEFAULT_NAMESPACE, name)?.node())
    }

    pub(super) fn servers(&self) -> Arc<[Server]> {
        let mut recent = self.recent_servers.lock();
        recent.take_if(|(at, all)| at.elapsed() > MAX_AGE || all.is_empty());
        let list = || (Instant::now(), self.server.consul_servers().into());
        Arc::clone(&recent.get_or_insert_with(list).1)
    }

    fn server_node(&self, one: &Server) -> Node {
        let host = host_of(&one.address);
        let mut node = if one.is_self {
            self.own_node.clone()
        } else {
            Node::default()
        };
        (node.name, node.address, node.is_server) = (one.name.clone(), host.to_owned(), true);
        if node.id.is_empty() {
            let hex = format!("{:016x}", one.id);
            node.id = format!("00000000-0000-0000-{}-{}", &hex[..4], &hex[4..]);
        }
        let family = if host.contains(':') { "ipv6" } else { "ipv4" };
        let tags = ["lan", "wan"]
            .into_iter()
            .flat_map(|tag| [tag.to_owned(), format!("{tag}_{family}")]);
        node.tagged_addresses = Metadata::from_iter(tags.map(|tag| (tag, host.to_owned())));
        for (key, value) in [("consul-network-segment", ""), ("consul-version", VERSION)] {
            node.meta.insert(key.to_owned(), value.to_owned());
        }
        node
    }

    /// The instances of the service `consul`. They are not stored, and no other protocol sees them.
    pub(super) fn server_instances(
        &self,
        servers: &[Server],
    ) -> Result<Vec<Arc<Registration>>, Error> {
        let instance = |one: &Server| {
            let mut new = Registration::of_node(DEFAULT_NAMESPACE, "")?;
            new.service = ServiceKey::new(DEFAULT_NAMESPACE, SERVERS)?;
            (new.instance.id, new.instance.address) = (SERVERS.to_owned(), one.address.clone());
            (new.record.is_node, new.record.given.has_no_address) = (false, true);
            new.record.node = Some(Box::new(self.server_node(one)));
            new.record.external = Some(External::default());
            if !one.is_alive {
                new.record
                    .node_failures
                    .insert(AGENT_CHECK.to_owned(), CheckStatus::Critical);
            }
            Ok(Arc::new(new))
        };
        servers.iter().map(instance).collect()
    }

    /// An edge node's node, unless another host has its name.
    fn agent_node(&self, agent: &Agent, namespace: &str) -> Option<Node> {
        // Cloned hosts have one name, and clients tell instances apart by node and ID.
        let is_namesake = |one: &Server| {
            one.name.eq_ignore_ascii_case(&agent.name) && host_of(&one.address) != agent.address
        };
        let is_taken = self.servers().iter().any(is_namesake)
            || (self
                .directory()
                .by_node
                .of(&Name::of_node(namespace, &agent.name)))
            .any(|one| {
                one.record.agent.is_some()
                    && one.record.left_with.is_none()
                    && !agent.has(&one.record, &one.instance.address)
            });
        (!is_taken).then(|| Node::new(&agent.name, &agent.address))
    }

    /// The node of a new registration's agent, or of the member on the sender's host, if there is one.
    pub(super) fn node_of(&self, sender: &Sender<'_>, new: &Registration) -> Option<Node> {
        if let Some(agent) = &new.record.agent {
            return self.agent_node(agent, new.service.namespace());
        }
        let (host, servers) = (sender.host.as_deref()?, self.servers());
        let is_loopback = sender.caller.source?.is_loopback();
        // The members of one host must agree, or a repeated registration would move between them.
        let found = match self.server.is_on_one_host() {
            true => servers
                .first()
                .filter(|one| [host_of(&one.address), "127.0.0.1"].contains(&host)),
            false if is_loopback => servers.iter().find(|one| one.is_self),
            false => servers.iter().find(|one| host_of(&one.address) == host),
        };
        Some(self.server_node(found?).reference())
    }

    /// Stores this member's node if it has settings, which the others cannot know. Removes the nodes of former members.
    pub(super) async fn store_servers(&self) -> Result<(), Error> {
        let nodes = Arc::clone(&self.directory().nodes);
        let has_settings = self.own_node != Node::default();
        let stored = Vec::from_iter(nodes.by_name.all().filter(|one| one.is_on_server()));
        if stored.is_empty() && !has_settings {
            return Ok(());
        }
        let servers = self.server.consul_servers();
        for one in stored {
            let name = one.node().name;
            if !servers
                .iter()
                .any(|server| server.name == name && (has_settings || !server.is_self))
            {
                self.change_as_server(Arc::clone(one), Edit::Deregister)
                    .await?;
            }
        }
        let own = servers
            .iter()
            .find(|one| one.is_self && has_settings)
            .map(|one| self.server_node(one));
        if let Some(own) = own.filter(|own| {
            nodes
                .named(DEFAULT_NAMESPACE, &own.name)
                .is_none_or(|one| one.node() != *own)
        }) {
            let set = [Operation {
                verb: Verb::Set,
                index: None,
                node: own.name.clone(),
                object: Object::Node(own),
            }];
            Box::pin(self.write_catalog(&self.server, DEFAULT_NAMESPACE, &set, None))
                .await?
                .0
                .into_result()?;
        }
        Ok(())
    }
}
