//! Finds a service by its name in lower case, for a protocol that ignores letter case.

use std::collections::HashMap;
use std::time::Duration;

use quorate_types::{Error, ErrorCode, ServiceKey};

use super::recent::Recent;
use super::registry_admission::ALL_NAMESPACES;
use super::{Caller, RegistryService};

/// The index takes a listing of all services, so lookups share it for this long.
const MAX_AGE: Duration = Duration::from_secs(1);

/// An index of the services that one caller may discover.
pub struct Spellings {
    registry: RegistryService,
    caller: Caller,
    index: Recent<Result<HashMap<ServiceKey, ServiceKey>, Error>>,
}

impl Spellings {
    pub fn new(registry: RegistryService, caller: Caller) -> Self {
        Self {
            registry,
            caller,
            index: Recent::new(),
        }
    }

    /// The service of this name, or else the first in byte order that differs from it only by capital letters.
    pub async fn find(&self, lower_case: &ServiceKey) -> Result<Option<ServiceKey>, Error> {
        let build = Box::pin(build(self.registry.clone(), self.caller.clone()));
        let index = self.index.get(MAX_AGE, build).await;
        match &*index.map_err(|status| Error::new(ErrorCode::Internal, status.message()))? {
            Ok(index) => Ok(index.get(lower_case).cloned()),
            Err(error) => Err(error.clone()),
        }
    }
}

async fn build(
    registry: RegistryService,
    caller: Caller,
) -> Result<HashMap<ServiceKey, ServiceKey>, Error> {
    let mut index = HashMap::new();
    for service in registry.complete_services(&caller, ALL_NAMESPACES).await? {
        let [namespace, name] = [service.namespace(), service.name()].map(str::to_ascii_lowercase);
        let lower_case = ServiceKey::new(&namespace, &name)?;
        if lower_case == service {
            index.insert(lower_case, service);
        } else {
            index.entry(lower_case).or_insert(service);
        }
    }
    Ok(index)
}
