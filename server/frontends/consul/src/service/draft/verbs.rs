//! The effect of each operation on a node, a service or a check.

use std::sync::Arc;

use quorate_auth::ServiceRight::{Discover, Register};
use quorate_mapping::consul::packed_tags::PACKED_TAGS;
use quorate_mapping::consul::{NODES, TAGS};
use quorate_mapping::instance::{address, host_and_port};
use quorate_mapping::invalid;
use quorate_types::{Error, ServiceKey};

use super::{Cause, Draft};
use crate::node::{External, Indexes, Node, ReportedCheck};
use crate::record::CheckStatus;
use crate::service::edit::Version;
use crate::service::node_health::Failures;
use crate::service::{Name, Object, Operation, Registration, Verb};

impl Draft<'_> {
    pub(super) fn apply(&mut self, operation: &Operation) -> Result<Version, Error> {
        let Operation {
            verb, node, object, ..
        } = operation;
        let (noun, id, found) = match object {
            Object::Node(given) if node.is_empty() => {
                ("node", &given.id, self.node_with_id(&given.id))
            }
            Object::Node(_) => ("node", node, self.node(node)),
            Object::Service { id, .. } => ("service", id, self.service(node, id)),
            Object::Check { id, .. } => ("check", id, self.owner_of_check(node, id)),
        };
        if *verb == Verb::Get {
            let visible = found.filter(|one| self.user.require(&one.service, Discover).is_ok());
            return visible
                .map(Some)
                .ok_or_else(|| invalid(format!("{noun} {id:?} doesn't exist")));
        }
        // Another user's service or check leaves its ID free.
        let found = found.filter(|one| {
            *verb != Verb::Set || matches!(object, Object::Node(_)) || one.is_open_to(self.user)
        });
        if let Some(index) = operation.index {
            let current = found.as_ref().map(|one| modify_index(one, object));
            if current.unwrap_or(0) != index || (current.is_none() && *verb == Verb::Delete) {
                let action = if *verb == Verb::Delete {
                    "delete"
                } else {
                    "set"
                };
                return Err(invalid(format!(
                    "failed to {action} {noun} {id:?}, index is stale"
                )));
            }
        }
        match (verb, object, found) {
            (Verb::Delete, Object::Node(_), _) => {
                self.user
                    .require(&ServiceKey::new(self.namespace, NODES)?, Register)?;
                let mut all = self.on_node(node);
                all.retain(|one| !self.live.contains(&one.name()));
                all.iter()
                    .try_for_each(|one| self.remove(one))
                    .map(|()| None)
            }
            (Verb::Delete, _, None) => Ok(None),
            (Verb::Delete, Object::Service { .. }, Some(old)) => self.remove(&old).map(|()| None),
            (Verb::Delete, Object::Check { id, .. }, Some(owner)) => {
                self.edit_check(&owner, id, None).map(|_| None)
            }
            (Verb::Ensure, _, Some(found)) => Ok(Some(found)),
            (_, Object::Node(given), _) => self.set_node(given).map(Some),
            (_, Object::Service { new, .. }, old) => new
                .as_deref()
                .map(|new| self.set_service(node, old.as_ref(), new.clone()))
                .transpose(),
            (_, Object::Check { id, service, new }, former) => {
                let owner = match service.as_str() {
                    "" => self.stored_or_new_node(node)?,
                    _ => self.service(node, service).ok_or_else(|| {
                        invalid(format!(
                            "Missing service registration: register {service:?} on this node first"
                        ))
                    })?,
                };
                let owner = self.edit_check(&owner, id, Some(new.clone()))?;
                // Looked up again, because a node's check changes its instances.
                let former = former.filter(|one| one.instance.id != owner.instance.id);
                if let Some(former) =
                    former.and_then(|old| self.find(node, |one| one.instance.id == old.instance.id))
                {
                    self.edit_check(&former, id, None)?;
                }
                Ok(Some(owner))
            }
        }
    }

    /// Prefers a registration that the user may change, and then one that it may see.
    fn find(&self, node: &str, is_wanted: impl Fn(&Registration) -> bool) -> Version {
        let all = self.on_node(node).into_iter().filter(|one| is_wanted(one));
        all.min_by_key(|one| {
            [Register, Discover].map(|right| self.user.require(&one.service, right).is_err())
        })
    }

    fn stored_node(&self, node: &str) -> Version {
        self.find(node, is_external_node)
    }

    /// A node also exists through a member or a registration on it.
    fn node(&self, node: &str) -> Version {
        let server = || {
            self.servers
                .iter()
                .find(|one| one.node_name().id == node.to_lowercase())
                .cloned()
        };
        self.stored_node(node)
            .or_else(server)
            .or_else(|| self.find(node, |_| true))
    }

    fn existing_node(&self, node: &str) -> Result<Arc<Registration>, Error> {
        self.node(node).ok_or_else(|| {
            invalid(format!(
                "Missing node registration: register {node:?} first"
            ))
        })
    }

    fn stored_or_new_node(&mut self, node: &str) -> Result<Arc<Registration>, Error> {
        match self.existing_node(node)? {
            stored if is_external_node(&stored) => Ok(stored),
            other => self.set_node(&Node {
                is_server: false,
                ..other.node()
            }),
        }
    }

    fn node_with_id(&self, id: &str) -> Version {
        let kept = self
            .directory
            .nodes
            .by_id
            .of(&Name::new(self.namespace, id))
            .filter(|one| !self.changed.contains_key(&one.instance.id));
        let changed = self.changed.values().filter_map(|one| one.new.as_ref());
        let mut all = kept.chain(changed).chain(self.servers);
        let has_id =
            |one: &Registration| one.record.node.as_ref().is_some_and(|node| node.id == id);
        all.find(|one| !id.is_empty() && one.service.namespace() == self.namespace && has_id(one))
            .cloned()
    }

    fn service(&self, node: &str, id: &str) -> Version {
        self.find(node, |one| {
            !one.is_node() && one.record.id.as_ref().unwrap_or(&one.instance.id) == id
        })
    }

    fn owner_of_check(&self, node: &str, id: &str) -> Version {
        self.find(node, |one| one.record.has_any_check(id))
    }

    fn set_node(&mut self, given: &Node) -> Result<Arc<Registration>, Error> {
        let old = self.stored_node(&given.name);
        // As in Consul, repeating a node needs no right on nodes.
        if let Some(same) = old.as_ref().filter(|old| old.node() == *given) {
            return Ok(Arc::clone(same));
        }
        let mut new = Registration::of_node(self.namespace, &given.address)?;
        self.user.require(&new.service, Register)?;
        new.instance.id = format!("_node:{}", given.name);
        new.record.node = Some(Box::new(given.clone()));
        if self
            .node_with_id(&given.id)
            .is_some_and(|other| other.node_name() != new.node_name())
        {
            return Err(invalid(
                "another node has this ID; deregister that one first",
            ));
        }
        let new = self.define(old.as_ref(), new)?;
        self.update_instances(&new).map(|()| new)
    }

    fn set_service(
        &mut self,
        node: &str,
        old: Option<&Arc<Registration>>,
        mut new: Registration,
    ) -> Result<Arc<Registration>, Error> {
        self.user.require(&new.service, Register)?;
        if let Some(old) = old.filter(|old| old.record.external.is_none()) {
            if !old.record.given.enable_tag_override {
                return Err(of_agent());
            }
            let mut tagged = Registration::clone(old);
            tagged.instance.metadata.remove(TAGS);
            tagged.instance.metadata.remove(PACKED_TAGS);
            tagged
                .instance
                .metadata
                .extend(new.instance.metadata.remove_entry(TAGS));
            return self.put(Some(old), tagged, Cause::Edit);
        }
        place(&mut new, &*self.existing_node(node)?)?;
        self.define(old, new)
    }

    /// Stores a node or a service. It keeps its checks, and also its index unless it has changed.
    fn define(
        &mut self,
        old: Option<&Arc<Registration>>,
        mut new: Registration,
    ) -> Result<Arc<Registration>, Error> {
        new.record.host = Some(new.node_name().id);
        new.record.external = old.and_then(|old| old.record.external.clone());
        if !old.is_some_and(|old| new.clone().renamed(&old.instance.id).repeats(old)) {
            let created = External {
                indexes: Indexes::at(self.index()),
                ..External::default()
            };
            new.record
                .external
                .get_or_insert(created)
                .indexes
                .modify_index = self.index();
        }
        self.put(old, new, Cause::Definition)
    }

    /// Sets or removes a check.
    fn edit_check(
        &mut self,
        owner: &Arc<Registration>,
        id: &str,
        check: Option<ReportedCheck>,
    ) -> Result<Arc<Registration>, Error> {
        owner.require_register(self.user)?;
        let mut new = Registration::clone(owner);
        let checks = &mut new.record.external.as_mut().ok_or_else(of_agent)?.checks;
        let old = checks.remove(id);
        if let Some(mut check) = check {
            check.indexes = old
                .as_ref()
                .map_or(Indexes::at(self.index()), |old| old.indexes);
            if old.as_ref() != Some(&check) {
                check.indexes.modify_index = self.index();
            }
            checks.insert(id.to_owned(), check);
        }
        let new = self.put(Some(owner), new, Cause::Edit)?;
        if new.is_node() && failures(&new) != failures(owner) {
            self.update_instances(&new)?;
        }
        Ok(new)
    }

    /// Gives a node's address and failures to its external instances.
    fn update_instances(&mut self, node: &Registration) -> Result<(), Error> {
        for old in self.on_node(&node.node_name().id) {
            if old.record.external.is_some() && !old.is_node() {
                let mut new = Registration::clone(&old);
                place(&mut new, node)?;
                if new != *old {
                    // Redirecting a service's calls takes the right on that service.
                    let cause = if new.instance.address == old.instance.address {
                        Cause::NodeHealth
                    } else {
                        Cause::Edit
                    };
                    self.put(Some(&old), new, cause)?;
                }
            }
        }
        Ok(())
    }
}

/// Puts an external instance on the node of another registration.
fn place(one: &mut Registration, on: &Registration) -> Result<(), Error> {
    let node = on.node().reference();
    if one.record.given.has_no_address {
        if node.address.is_empty() {
            return Err(invalid("a service or its node needs an Address"));
        }
        one.instance.address = address(&node.address, host_and_port(&one.instance).1);
    }
    (one.record.node, one.record.node_failures) = (Some(Box::new(node)), failures(on));
    Ok(())
}

fn failures(node: &Registration) -> Failures {
    let failing = node
        .record
        .reported_checks()
        .filter(|(_, check)| node.is_node() && check.status != CheckStatus::Passing);
    failing
        .map(|(id, check)| (id.clone(), check.status))
        .collect()
}

fn is_external_node(one: &Registration) -> bool {
    one.is_node() && one.record.external.is_some()
}

/// Only an external object has an index to compare. A node that is not stored has 0.
fn modify_index(one: &Registration, object: &Object) -> u64 {
    match (object, &one.record.external) {
        (Object::Node(_), _) if !is_external_node(one) => 0,
        (Object::Check { id, .. }, Some(external)) => external
            .checks
            .get(id)
            .map_or(0, |it| it.indexes.modify_index),
        (_, Some(external)) => external.indexes.modify_index,
        (_, None) => u64::MAX,
    }
}

fn of_agent() -> Error {
    invalid("this ID was registered through /v1/agent; change it there, or deregister it first")
}
