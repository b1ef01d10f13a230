//! Persistent instances, as far as the registry must know them: it rejects the writes that their definitions would undo,
//! and remembers their failed probes. The server stores the definitions, registers the instances and probes them.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use quorate_proto::{convert, v1};
use quorate_types::{Error, ErrorCode, Instance, InstanceStatus, ServiceKey};

use crate::Registry;
use crate::plane::Plane;
use crate::record::Record;

/// The current definitions of the persistent instances. Every registration looks its id up here.
pub trait Definitions: Send + Sync + 'static {
    /// One definition.
    fn get(&self, service: &ServiceKey, id: &str) -> Option<v1::PersistentInstance>;

    /// At most `limit` definitions of `wanted` instances, of a namespace or of one of its services.
    fn find(
        &self,
        namespace: &str,
        service: Option<&str>,
        wanted: &dyn Fn(&v1::Instance) -> bool,
        limit: usize,
    ) -> Vec<v1::PersistentInstance>;
}

/// Service and id.
type Name = (ServiceKey, String);
type SharedFailure = Arc<Mutex<v1::ProbeFailure>>;

#[derive(Default)]
pub(crate) struct Persistent {
    pub(crate) definitions: OnceLock<Box<dyn Definitions>>,
    /// At most one for each [`ProbeLog`].
    failures: Mutex<HashMap<Name, SharedFailure>>,
}

impl Persistent {
    pub(crate) fn definition(&self, key: &ServiceKey, id: &str) -> Option<v1::PersistentInstance> {
        self.definitions.get()?.get(key, id)
    }

    pub(crate) fn probe_failure(&self, key: &ServiceKey, id: &str) -> Option<v1::ProbeFailure> {
        let name = (key.clone(), id.to_owned());
        let failure = self.failures.lock().get(&name).cloned();
        failure.map(|failure| failure.lock().clone())
    }
}

impl Plane {
    /// Checks a client's registration against the persistent instance with its id. Returns that instance's record, if
    /// there is one: the registration then has nothing to add.
    ///
    /// # Errors
    /// `FailedPrecondition` if they differ in more than the TTL.
    pub(crate) fn check_registration(
        &self,
        key: &ServiceKey,
        instance: &Instance,
    ) -> Result<Option<Arc<Record>>, Error> {
        let Some(definition) = self.persistent.definition(key, &instance.id) else {
            return Ok(None);
        };
        let record = self.record(key, &instance.id);
        let defined = convert::instance(definition.instance)?;
        let status = match (definition.probe, &record) {
            (None, _) => defined.status,
            (Some(_), Some(record)) => record.to_instance().status,
            (Some(_), None) => InstanceStatus::Up,
        };
        if instance.same_content(&Instance {
            status,
            ttl: instance.ttl,
            ..defined
        }) {
            return Ok(record);
        }
        let advice = "change it with 'quorate persistent add', hide it with 'quorate override out', or first remove \
                      it with 'quorate persistent remove'";
        Err(would_be_undone(key, &instance.id, advice))
    }

    /// # Errors
    /// `FailedPrecondition` if the instance is persistent, or a copy.
    pub(crate) fn check_deregistration(&self, key: &ServiceKey, id: &str) -> Result<(), Error> {
        if self
            .record(key, id)
            .is_some_and(|record| record.region().is_some())
        {
            let why = format!(
                "instance {id} of service {key} is a copy from another region; deregister it there, or hide it here with 'quorate override out'"
            );
            return Err(Error::new(ErrorCode::FailedPrecondition, why));
        }
        let advice =
            "remove it with 'quorate persistent remove', or hide it with 'quorate override out'";
        match self.persistent.definition(key, id) {
            Some(_) => Err(would_be_undone(key, id, advice)),
            None => Ok(()),
        }
    }
}

fn would_be_undone(key: &ServiceKey, id: &str, advice: &str) -> Error {
    Error::new(
        ErrorCode::FailedPrecondition,
        format!(
            "instance {id} of service {key} is persistent, so the servers would restore it; {advice}"
        ),
    )
}

/// Records the probes of one persistent instance for [`Registry::explain`](crate::Registry::explain), until it is dropped.
pub struct ProbeLog {
    plane: Arc<Plane>,
    name: Name,
    failure: Option<SharedFailure>,
}

impl Registry {
    /// Starts recording the probes of a persistent instance.
    #[must_use]
    pub fn probe_log(&self, service: &ServiceKey, id: &str) -> ProbeLog {
        ProbeLog {
            plane: self.plane.clone(),
            name: (service.clone(), id.to_owned()),
            failure: None,
        }
    }
}

impl ProbeLog {
    /// Records a success. The last failure is kept.
    pub fn passed(&mut self) {
        if let Some(failure) = &self.failure {
            failure.lock().consecutive = 0;
        }
    }

    /// Records a failure. The caller bounds `output`, and makes it safe to print.
    pub fn failed(&mut self, output: String) {
        let shared = self.failure.get_or_insert_default();
        let mut failure = shared.lock();
        *failure = v1::ProbeFailure {
            at_ms: self.plane.lease.moment().unix.as_millis() as u64,
            consecutive: failure.consecutive.saturating_add(1),
            output,
        };
        drop(failure);
        let mut failures = self.plane.persistent.failures.lock();
        failures.insert(self.name.clone(), shared.clone());
    }
}

impl Drop for ProbeLog {
    fn drop(&mut self) {
        let Some(own) = &self.failure else { return };
        let mut failures = self.plane.persistent.failures.lock();
        // The log of a changed definition may have begun before this one ends.
        if failures
            .get(&self.name)
            .is_some_and(|current| Arc::ptr_eq(current, own))
        {
            failures.remove(&self.name);
        }
    }
}
