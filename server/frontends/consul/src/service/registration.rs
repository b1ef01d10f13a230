//! A Consul registration, and the persistent and live instances that stand for it.

use std::borrow::Cow;
use std::time::Duration;

use quorate_mapping::consul;
use quorate_proto::v1::probe::Kind;
use quorate_proto::{convert, v1};
use quorate_server_base::clock::now_ms;
use quorate_server_base::probe::checks::MAX_CHECKS;
use quorate_server_base::{address, probe};
use quorate_types::{Error, ErrorCode, Instance, InstanceStatus, ServiceKey, Ttl};

use super::Name;
use crate::record::{
    Check, CheckKind, CheckStatus, DEREGISTERED, RECORD, REPLACES, Record, STATUS, host_of,
};
use crate::status::States;

/// The lease of an instance without heartbeats. Its slot's leader renews it, or the member that holds its change.
const LEASE: Duration = Duration::from_secs(30);
/// With a TTL check among several, the slot's leader renews seldom, because its write can cross a heartbeat's.
const LONG_LEASE: Duration = Duration::from_secs(60);

/// A check with its probe. A TTL check has its `ttl_ms`.
#[derive(Clone, Debug)]
pub(crate) struct DefinedCheck {
    pub(crate) check: Check,
    pub(crate) probe: Option<v1::CheckProbe>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Registration {
    pub(crate) service: ServiceKey,
    /// The registry instance. Its TTL is that of a single TTL check. Its status and weight follow from `record`. Its
    /// revision is the catalog version that stored it, which distinguishes it from an earlier one that is otherwise
    /// the same.
    pub(crate) instance: Instance,
    pub(crate) record: Record,
    pub(crate) probe: Option<v1::Probe>,
}

impl Registration {
    /// `None` for an operator's persistent instance.
    pub(super) fn of(definition: v1::PersistentInstance) -> Option<Self> {
        let instance = convert::instance(definition.instance).ok()?;
        Some(Self {
            service: convert::service_key(definition.service.as_ref()).ok()?,
            record: Record::of(&instance.metadata)?,
            probe: definition.probe,
            instance,
        })
    }

    /// Writes the record into the instance, and checks all limits.
    pub(super) fn settled(mut self) -> Result<Self, Error> {
        let record = serde_json::to_string(&self.record)
            .map_err(|error| Error::new(ErrorCode::Internal, error.to_string()))?;
        self.instance.metadata.insert(RECORD.to_owned(), record);
        let own = States::default().worst(&self.record);
        set_health(&mut self.instance, &self.record, own);
        // No live form has more metadata, apart from outputs.
        let mut largest = self.deregistered();
        States::longest(&self.record).write(&self.record, &mut largest.metadata);
        (largest.metadata).insert(STATUS.to_owned(), DEREGISTERED.to_owned());
        largest.validate()?;
        self.probe.iter().try_for_each(probe::check)?;
        Ok(self)
    }

    /// Packs the tags if the registration is too large otherwise.
    pub(super) fn fit_tags(&mut self) {
        let mut stored = self.clone();
        stored.record.changed_at_ms = now_ms();
        if stored.settled().is_err() {
            consul::packed_tags::pack(&mut self.instance.metadata);
        }
    }

    /// The form in which it can be stored.
    pub(super) fn packed(mut self) -> Result<Self, Error> {
        self.fit_tags();
        self.settled()
    }

    /// Whether it differs from a stored one only in its time, its revision and its former hosts.
    pub(super) fn repeats(&self, stored: &Self) -> bool {
        let mut same = self.clone().replacing(None);
        same.record.changed_at_ms = stored.record.changed_at_ms;
        same.record.former_hosts = stored.record.former_hosts.clone();
        same.instance.revision = stored.instance.revision;
        same.settled().is_ok_and(|same| same == *stored)
    }

    pub(super) fn checks(&self) -> Vec<DefinedCheck> {
        let mut probes = match self.probe.clone() {
            Some(v1::Probe {
                kind: Some(Kind::Checks(all)),
                ..
            }) => all.probes,
            probe => vec![v1::CheckProbe {
                probe,
                request: None,
            }],
        }
        .into_iter();
        let defined = self.record.checks().cloned().map(|mut check| {
            let is_ttl = check.kind == CheckKind::Ttl;
            if is_ttl && !self.record.is_monitored() {
                check.details.ttl_ms = self.instance.ttl.as_millis();
            }
            let probe = if is_ttl { None } else { probes.next() };
            DefinedCheck { check, probe }
        });
        defined.collect()
    }

    /// A single check is stored as the instance's own TTL or probe, as far as that can express it.
    pub(super) fn set_checks(&mut self, all: Vec<DefinedCheck>) -> Result<(), Error> {
        if all.len() > MAX_CHECKS {
            let why = format!("an instance may have {MAX_CHECKS} checks; remove some");
            return Err(Error::new(ErrorCode::InvalidArgument, why));
        }
        let (mut checks, probes): (Vec<_>, Vec<_>) =
            all.into_iter().map(|one| (one.check, one.probe)).unzip();
        let probes = Vec::from_iter(probes.into_iter().flatten());
        self.instance.ttl = match &mut checks[..] {
            [only] if only.kind == CheckKind::Ttl => {
                let ttl = Ttl::from_duration(Duration::from_millis(only.details.ttl_ms.into()));
                // The slot's leader times a TTL that no lease can have.
                ttl.inspect(|_| only.details.ttl_ms = 0)
                    .unwrap_or(Ttl::DEFAULT)
            }
            _ => Ttl::DEFAULT,
        };
        let is_plain = checks.len() == 1 && probes.iter().all(|one| one.request.is_none());
        self.probe = probes.first().and_then(|first| first.probe.clone());
        if let Some(probe) = self.probe.as_mut().filter(|_| !is_plain) {
            probe.kind = Some(Kind::Checks(v1::CheckProbes { probes }));
        }
        let mut checks = checks.into_iter();
        (self.record.check, self.record.more_checks) = (checks.next(), checks.collect());
        Ok(())
    }

    /// The instance's ID, which is unique in the namespace.
    pub(super) fn name(&self) -> Name {
        Name::new(self.service.namespace(), &self.instance.id)
    }

    /// The ID that its clients use, which is unique on its host.
    pub(super) fn client_name(&self) -> Name {
        let id = self.record.id.as_ref().unwrap_or(&self.instance.id);
        Name::new(self.service.namespace(), id)
    }

    /// The name of the registration's node, in lower case.
    pub(super) fn node_name(&self) -> Name {
        Name::of_node(
            self.service.namespace(),
            self.record.node_name(&self.instance.address),
        )
    }

    pub(super) fn check_names(&self) -> impl Iterator<Item = Name> {
        let checks = self.record.checks();
        checks.map(|check| Name::new(self.service.namespace(), &check.id))
    }

    /// The address of its host. For a container, that is its agent's.
    pub(super) fn host(&self) -> &str {
        match &self.record.agent {
            Some(agent) => &agent.source,
            None => self.record.host(&self.instance.address),
        }
    }

    /// Whether the same container has made `other`, at a time when it got no agent.
    fn succeeds(&self, other: &Self) -> bool {
        other.record.agent.is_none()
            && other.record.host == self.record.host
            && [other.host(), host_of(&self.instance.address)]
                .contains(&host_of(&other.instance.address))
    }

    pub(super) fn is_from(&self, host: &str) -> bool {
        self.record.is_from(&self.instance.address, host)
    }

    pub(super) fn shares_host(&self, other: &Self) -> bool {
        let address = &other.instance.address;
        match (&self.record.agent, &other.record.agent) {
            _ if self.record.external.is_some() != other.record.external.is_some() => false,
            (Some(agent), _) => agent.has(&other.record, address) || self.succeeds(other),
            (_, Some(agent)) => {
                agent.has(&self.record, &self.instance.address) || other.succeeds(self)
            }
            _ => {
                self.is_from(other.host())
                    || (!address::is_local(address) && self.is_from(host_of(address)))
            }
        }
    }

    /// Whether either may be the other's program at a new address. An agent's IDs are its own.
    pub(super) fn may_have_moved(&self, other: &Self) -> bool {
        let is_free = |one: &Record| one.agent.is_none() && one.external.is_none() && !one.is_node;
        self.service == other.service && is_free(&self.record) && is_free(&other.record)
    }

    /// Whether both are versions of one host's registration. Two that record no host count as one host's.
    pub(super) fn is_version_of(&self, other: &Self) -> bool {
        self.client_name() == other.client_name()
            && (self.service == other.service || !(self.record.shares_id || other.record.shares_id))
            && ((self.record.host.is_none() && other.record.host.is_none())
                || self.shares_host(other))
    }

    /// A name for its client's ID on its host, which stays when its instance gets another ID.
    pub(super) fn identity(&self) -> Name {
        let host = match &self.record.agent {
            // Behind NAT.
            Some(agent) if agent.address != agent.source => {
                Some(format!("{}\0{}", agent.source, agent.address))
            }
            Some(agent) => Some(agent.source.clone()),
            None => self.record.host.clone(),
        };
        let Some(host) = host else {
            return self.name();
        };
        let mut name = self.client_name();
        name.id = match self.record.shares_id {
            true => format!("{}\0{host}\0{}", name.id, self.service),
            false => format!("{}\0{host}", name.id),
        };
        name
    }

    /// Gives its instance another ID. Its clients keep theirs.
    pub(super) fn renamed(mut self, id: &str) -> Self {
        self.record.id = Some(self.client_name().id).filter(|client_id| client_id != id);
        id.clone_into(&mut self.instance.id);
        self
    }

    /// The registration that a live instance was derived from, if that is another host's.
    pub(super) fn rival_in(&self, live: &v1::Instance) -> Option<Self> {
        let published = Self::of(v1::PersistentInstance {
            service: Some((&self.service).into()),
            instance: Some(live.clone()),
            probe: None,
        });
        published.filter(|published| !published.is_version_of(self))
    }

    pub(super) fn definition(&self) -> v1::PersistentInstance {
        v1::PersistentInstance {
            service: Some((&self.service).into()),
            instance: Some((&self.instance).into()),
            probe: self.probe.clone(),
        }
    }

    /// The request that removes its definition or its live instance.
    pub(super) fn removal(&self) -> v1::DeregisterRequest {
        v1::DeregisterRequest {
            service: Some((&self.service).into()),
            id: self.instance.id.clone(),
            signature: None,
        }
    }

    /// The live instance while its checks have these states. Details that do not fit in its metadata are left out.
    pub(super) fn live(&self, states: &States) -> Instance {
        self.live_for(states, self.instance.ttl.as_duration())
    }

    /// The same, where a sole TTL check has only so much time `left`.
    pub(super) fn live_for(&self, states: &States, left: Duration) -> Instance {
        let mut instance = self.instance.clone();
        states.write(&self.record, &mut instance.metadata);
        let mut states = Cow::Borrowed(states);
        if instance.validate().is_err() {
            instance.metadata = self.instance.metadata.clone();
            states = Cow::Owned(states.into_owned().shortened());
            states.write(&self.record, &mut instance.metadata);
        }
        set_health(&mut instance, &self.record, states.worst(&self.record));
        if self.is_node() {
            // A host in maintenance mode must not look like the outage of a service.
            instance.status = InstanceStatus::Up;
        }
        instance.ttl = lease(match (self.record.has_ttl(), self.record.is_monitored()) {
            (true, false) => {
                let state = self
                    .record
                    .checks()
                    .find_map(|check| states.0.get(&check.id));
                state.map_or(left, |state| state.lifetime(left))
            }
            (true, true) => LONG_LEASE,
            (false, _) => LEASE,
        });
        instance
    }

    /// The TTL of one of its checks. `None` for a probe.
    pub(super) fn ttl_of(&self, check_id: &str) -> Option<Duration> {
        let check = self.record.checks().find(|check| check.id == check_id)?;
        (check.kind == CheckKind::Ttl).then(|| match self.record.is_monitored() {
            true => Duration::from_millis(check.details.ttl_ms.into()),
            false => self.instance.ttl.as_duration(),
        })
    }

    /// The request that has its agent run a check's probe, if the agent may.
    pub(super) fn agent_probe(&self, defined: &DefinedCheck) -> Option<v1::AgentProbe> {
        Some(v1::AgentProbe {
            agent: Some(self.record.agent.as_ref()?.into()),
            edge_id: 0,
            target: defined.check.details.agent_target.clone()?,
            check: defined.probe.clone(),
        })
    }

    /// Whether a live instance was derived from this very registration.
    pub(super) fn is_published(&self, live: Option<&v1::Instance>) -> bool {
        live.is_some_and(|live| live.metadata.get(RECORD) == self.instance.metadata.get(RECORD))
    }

    /// The live instance while the removal of its definition waits for a quorum.
    pub(super) fn deregistered(&self) -> Instance {
        let mut instance = self.clone().replacing(Some(self)).instance;
        (instance.status, instance.ttl) = (InstanceStatus::Down, lease(LEASE));
        instance
            .metadata
            .insert(STATUS.to_owned(), DEREGISTERED.to_owned());
        instance
    }

    /// Tells the slot's leader not to restore the instance from a `stored` definition.
    pub(super) fn replacing(mut self, stored: Option<&Self>) -> Self {
        let metadata = &mut self.instance.metadata;
        match stored {
            Some(stored) => {
                metadata.insert(REPLACES.to_owned(), stored.instance.revision.to_string())
            }
            None => metadata.remove(REPLACES),
        };
        self
    }
}

/// `own` is the worst status of the checks that the servers run.
fn set_health(instance: &mut Instance, record: &Record, own: Option<CheckStatus>) {
    let worst = record.overall(own.unwrap_or(CheckStatus::Passing));
    consul::set_health(instance, worst, record.is_in_maintenance(), record.weights);
}

fn lease(time: Duration) -> Ttl {
    let time = time.clamp(Ttl::MIN.as_duration(), Ttl::MAX.as_duration());
    Ttl::from_duration(time).unwrap_or(Ttl::DEFAULT)
}
