//! Finds a node's address in the catalog. It reads no live instance, so an edge node needs no member for it.

use quorate_auth::ServiceRight::Discover;
use quorate_server_service::Caller;
use quorate_types::{DEFAULT_NAMESPACE, Error};

use super::{ConsulService, Name};

impl ConsulService {
    /// `None` unless the caller may discover the node, or one of its services in the default namespace.
    pub(crate) fn node_address(
        &self,
        caller: &Caller,
        node: &str,
    ) -> Result<Option<String>, Error> {
        let user = self.service.permit(caller)?;
        let name = Name::of_node(DEFAULT_NAMESPACE, node);
        let mut servers = self.server_instances(&self.servers())?;
        servers.retain(|one| one.node_name() == name);
        let directory = self.directory();
        let all = servers.iter().chain(directory.by_node.of(&name));
        let visible = all.filter(|one| user.require(&one.service, Discover).is_ok());
        // A host may have registered again from a new address.
        let newest = visible.max_by_key(|one| one.record.changed_at_ms);
        let defined = directory
            .nodes
            .named(DEFAULT_NAMESPACE, node)
            .or(servers.first());
        Ok(newest.map(|one| defined.unwrap_or(one).node().address))
    }
}
