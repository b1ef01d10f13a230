//! A Consul registration, and the persistent and live instances that stand for it.

use quorate_proto::{convert, v1};
use quorate_server_base::probe;
use quorate_types::{Error, ErrorCode, Instance, InstanceStatus, ServiceKey};

use super::Name;
use crate::record::{CheckStatus, DEREGISTERED, RECORD, REPLACES, Record, STATUS};

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Registration {
    pub(crate) service: ServiceKey,
    /// Its TTL is that of a TTL check. Its status and weight follow from `record`. Its revision is the catalog
    /// version that stored it, which distinguishes it from an earlier one that is otherwise the same.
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
        self.instance.weight = self.record.weights[0];
        self.instance.status = self.status(match self.record.check {
            Some(_) => CheckStatus::Critical,
            None => CheckStatus::Passing,
        });
        // This form has the most metadata.
        self.deregistered().validate()?;
        self.probe.iter().try_for_each(probe::check)?;
        Ok(self)
    }

    /// Whether it differs from a stored one only in its time and its revision.
    pub(super) fn repeats(&self, stored: &Self) -> bool {
        let mut same = self.clone().replacing(None);
        same.record.changed_at_ms = stored.record.changed_at_ms;
        same.instance.revision = stored.instance.revision;
        same.settled().is_ok_and(|same| same == *stored)
    }

    pub(super) fn name(&self) -> Name {
        Name::new(self.service.namespace(), &self.instance.id)
    }

    pub(super) fn check_name(&self) -> Option<Name> {
        let check = self.record.check.as_ref()?;
        Some(Name::new(self.service.namespace(), &check.id))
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
        }
    }

    /// The live instance after a heartbeat of its TTL check.
    pub(super) fn reporting(&self, status: CheckStatus) -> Instance {
        let mut instance = self.instance.clone();
        instance.status = self.status(status);
        instance.weight = self.record.weights[usize::from(status == CheckStatus::Warning)];
        let name = status.name().to_owned();
        instance.metadata.insert(STATUS.to_owned(), name);
        instance
    }

    /// The live instance while the removal of its definition waits for a quorum.
    pub(super) fn deregistered(&self) -> Instance {
        let mut instance = self.clone().replacing(Some(self)).instance;
        instance.status = InstanceStatus::Down;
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

    fn status(&self, check: CheckStatus) -> InstanceStatus {
        match check {
            _ if self.record.maintenance.is_some() => InstanceStatus::Draining,
            CheckStatus::Critical => InstanceStatus::Down,
            CheckStatus::Passing | CheckStatus::Warning => InstanceStatus::Up,
        }
    }
}
