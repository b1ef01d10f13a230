//! A service as Consul's clients see it: its live instances, and the registrations whose instance is not live.

use std::sync::Arc;

use parking_lot::Mutex;
use quorate_mapping::consul::tags;
use quorate_mapping::name::{escape, unescape};
use quorate_proto::v1::r#override::Effect;
use quorate_proto::v1::{self, InstanceStatus};
use quorate_server_base::address;
use quorate_server_service::Permitted;
use quorate_types::origin::{self, ORIGIN_METADATA, REGION};
use quorate_types::{Error, ErrorCode, ServiceKey, input};

use super::directory::Registrations;
use super::nodes::Nodes;
use super::{ConsulService, Registration, workers};
use crate::node::External;
use crate::record::{CheckStatus, DEREGISTERED, Record, STATUS, host_of};
use crate::sender::Sender;
use crate::status::States;

pub(crate) struct ServiceView {
    pub(crate) key: ServiceKey,
    /// The service's name, as Consul's clients spell it.
    pub(crate) name: String,
    /// Sorted by ID.
    pub(crate) entries: Vec<Entry>,
    pub(super) stamp: Mutex<Stamp>,
}

pub(crate) struct Entry {
    /// The instance, with overrides applied.
    pub(crate) instance: v1::Instance,
    /// `None` unless it was registered through Consul's API.
    pub(crate) record: Option<Record>,
    pub(crate) tags: Vec<String>,
    pub(crate) states: States,
    /// The worst status of the instance's checks, regardless of maintenance mode.
    pub(crate) status: CheckStatus,
    /// The registration that has its node's metadata, and those whose checks apply to it.
    pub(crate) stored_node: Option<Arc<Registration>>,
    pub(crate) checked_nodes: Vec<Arc<Registration>>,
}

/// Everything that a view is made from. Taking and comparing one costs the same for a service of any size.
#[derive(Clone)]
pub(super) struct Stamp {
    revision: u64,
    registrations: Option<Registrations>,
    overrides: Arc<Vec<v1::Override>>,
    /// The stored nodes. Equality ignores them, because most changes of nodes concern other services.
    nodes: Arc<Nodes>,
}

impl PartialEq for Stamp {
    fn eq(&self, other: &Self) -> bool {
        let registrations = |stamp: &Self| stamp.registrations.as_ref().map(Arc::as_ptr);
        self.revision == other.revision
            && registrations(self) == registrations(other)
            && Arc::ptr_eq(&self.overrides, &other.overrides)
    }
}

impl ConsulService {
    pub(super) async fn stamp(&self, user: &Permitted, key: &ServiceKey) -> Result<Stamp, Error> {
        let revision = user.revision(key).await?.ok_or_else(incomplete)?;
        let directory = self.directory();
        Ok(Stamp {
            revision,
            registrations: directory.by_service.get(key).cloned(),
            overrides: Arc::clone(&directory.overrides),
            nodes: Arc::clone(&directory.nodes),
        })
    }

    /// A view of registrations, whatever the registry has.
    pub(super) fn view_of<'a>(
        &self,
        key: &ServiceKey,
        all: impl IntoIterator<Item = (&'a Registration, States)>,
    ) -> ServiceView {
        let stamp = Stamp {
            revision: 0,
            registrations: None,
            overrides: Arc::default(),
            nodes: Arc::clone(&self.directory().nodes),
        };
        let all = all
            .into_iter()
            .map(|(one, states)| ((&one.live(&states)).into(), Some(one.record.clone())));
        ServiceView::new(key, all, stamp)
    }
}

impl ServiceView {
    /// Whether a read with this stamp would give the same. It then keeps that stamp, so that it compares its nodes only once.
    pub(super) fn is_current(&self, now: &Stamp) -> bool {
        let mut own = self.stamp.lock();
        if *own != *now {
            return false;
        }
        let is_same = |one: &Entry| {
            let (stored, checked) = one.nodes_in(self.key.namespace(), &now.nodes);
            stored == one.stored_node && checked == one.checked_nodes
        };
        if !Arc::ptr_eq(&own.nodes, &now.nodes) && !self.entries.iter().all(is_same) {
            return false;
        }
        own.nodes = Arc::clone(&now.nodes);
        true
    }

    /// `stamp` must be taken first, so that a change in between leaves it outdated.
    pub(super) async fn read(
        user: &Permitted,
        key: &ServiceKey,
        stamp: Stamp,
    ) -> Result<Self, Error> {
        Self::of_origin(user, key, stamp, None).await
    }

    /// The same with the instances of one origin, as they are without failover.
    pub(super) async fn of_origin(
        user: &Permitted,
        key: &ServiceKey,
        stamp: Stamp,
        from: Option<&str>,
    ) -> Result<Self, Error> {
        let selector = from.map(origin::selector).unwrap_or_default();
        let snapshot = user.select(key, selector).await?;
        let snapshot = snapshot.filter(|snapshot| snapshot.complete);
        let mut instances = snapshot.ok_or_else(incomplete)?.instances;
        instances.sort_unstable_by(|a, b| a.id.cmp(&b.id));
        // An instance whose TTL has lapsed, or that awaits its first probe, stays listed.
        let mut absent: Vec<v1::Instance> = Vec::new();
        let registrations = stamp
            .registrations
            .iter()
            .filter(|_| from.is_none_or(|it| it == origin::LOCAL));
        for (id, one) in registrations.flat_map(|all| all.iter()) {
            if instances.binary_search_by(|live| live.id.cmp(id)).is_err() {
                absent.push((&one.instance).into());
            }
        }
        absent.retain(|one| !stamp.overrides.iter().any(|rule| hides(rule, key, one)));
        instances.retain(|one| {
            one.metadata
                .get(STATUS)
                .is_none_or(|status| status != DEREGISTERED)
        });
        if !absent.is_empty() {
            instances.extend(absent);
            instances.sort_by(|a, b| a.id.cmp(&b.id));
        }
        let instances = workers::merged(instances);
        let all = instances.into_iter().map(|one| {
            let record = Record::of(&one.metadata);
            (one, record)
        });
        Ok(Self::new(key, all, stamp))
    }

    fn new(
        key: &ServiceKey,
        all: impl Iterator<Item = (v1::Instance, Option<Record>)>,
        stamp: Stamp,
    ) -> Self {
        let all = all.filter(|(_, record)| {
            record
                .as_ref()
                .is_none_or(|record| record.left_with.is_none())
        });
        let entries = Vec::from_iter(
            all.map(|(one, record)| Entry::of(one, record, key.namespace(), &stamp.nodes)),
        );
        let given = entries
            .iter()
            .find_map(|one| one.record.as_ref()?.given.name.clone());
        // Any provider can write a record, and must not pose as another service.
        let given = given.filter(|name| escape(name) == key.name());
        let name = given.unwrap_or_else(|| unescape(key.name()).into_owned());
        Self {
            key: key.clone(),
            name,
            entries,
            stamp: Mutex::new(stamp),
        }
    }
}

impl Entry {
    /// The home region, if it is a copy.
    pub(crate) fn region(&self) -> Option<&str> {
        self.instance
            .metadata
            .get(ORIGIN_METADATA)?
            .strip_prefix(REGION)
    }

    fn of(instance: v1::Instance, record: Option<Record>, namespace: &str, nodes: &Nodes) -> Self {
        let mut states = States::default();
        let mut status = CheckStatus::of(instance.status() == InstanceStatus::Up, instance.weight);
        if let Some(record) = &record {
            states = States::read(&instance, record);
            status = states.worst(record).unwrap_or(CheckStatus::Passing);
            // The checks of a registration know neither of an override of its weight, nor that its region is drained.
            let is_drained =
                instance.status() == InstanceStatus::Draining && !record.is_in_maintenance();
            if record.overall(status) == CheckStatus::Passing
                && CheckStatus::of(!is_drained, instance.weight) != status
            {
                (status, states) = (CheckStatus::Critical, States::default());
            }
        }
        let mut entry = Self {
            tags: tags(&instance.metadata),
            instance,
            record,
            states,
            status,
            stored_node: None,
            checked_nodes: Vec::new(),
        };
        (entry.stored_node, entry.checked_nodes) = entry.nodes_in(namespace, nodes);
        entry
    }

    fn nodes_in(
        &self,
        namespace: &str,
        nodes: &Nodes,
    ) -> (Option<Arc<Registration>>, Vec<Arc<Registration>>) {
        if self.region().is_some() {
            return (None, Vec::new());
        }
        let checked = self
            .record
            .as_ref()
            .map(|record| nodes.of(namespace, record, &self.instance.address));
        (
            nodes.named(namespace, self.node_name()).cloned(),
            checked.unwrap_or_default(),
        )
    }

    pub(crate) fn node_name(&self) -> &str {
        let address = &self.instance.address;
        self.record
            .as_ref()
            .map_or_else(|| host_of(address), |record| record.node_name(address))
    }

    pub(crate) fn external(&self) -> Option<&External> {
        self.record.as_ref()?.external.as_ref()
    }

    /// The worst status, also of its reported checks and its node's.
    pub(crate) fn overall(&self) -> CheckStatus {
        self.record
            .as_ref()
            .map_or(self.status, |record| record.overall(self.status))
    }

    /// The ID that Consul's clients know it by.
    pub(crate) fn id(&self) -> &str {
        let given = self.record.as_ref().and_then(|record| record.id.as_ref());
        given.unwrap_or(&self.instance.id)
    }

    /// Whether a sender's host has registered it through Consul's API.
    pub(crate) fn is_from(&self, sender: &Sender<'_>) -> bool {
        (self.record.as_ref()).is_some_and(|record| sender.owns(record, &self.instance.address))
    }

    /// Changes with its definition. Where heartbeats are counted, the revision would change with each of them.
    pub(crate) fn index(&self) -> u64 {
        match &self.record {
            Some(record) if record.has_ttl() && record.is_monitored() => record.changed_at_ms,
            _ => self.instance.revision,
        }
    }

    /// The reason, if the instance is in maintenance mode.
    pub(crate) fn maintenance(&self) -> Option<&str> {
        self.record.as_ref()?.maintenance.as_deref()
    }

    pub(crate) fn is_passing(&self) -> bool {
        self.overall() == CheckStatus::Passing && self.maintenance().is_none()
    }
}

/// Whether an override takes an instance out of service. The registry decides that only for live instances.
fn hides(rule: &v1::Override, key: &ServiceKey, instance: &v1::Instance) -> bool {
    let fits = |wanted: &str, found: &str| wanted.is_empty() || wanted == found;
    rule.effect == Some(Effect::OutOfService(true))
        && rule.target.as_ref().is_some_and(|target| {
            fits(&target.namespace, key.namespace())
                && fits(&target.service, key.name())
                && (fits(&target.id, &instance.id)
                    || input::address(&target.id) == instance.address)
                && fits(&target.host, address::split(&instance.address).0)
                && fits(&target.zone, &instance.zone)
        })
}

pub(super) fn incomplete() -> Error {
    Error::new(
        ErrorCode::Unavailable,
        "this server's view is incomplete, because it is warming up or cannot reach a replica; try again, or use \
         another server",
    )
}
