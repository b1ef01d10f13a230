//! Finds a service by its name in lower case, for a protocol that ignores letter case.

use std::collections::{BTreeSet, HashMap};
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
    index: Recent<Result<Index, Error>>,
}

#[derive(Default)]
struct Index {
    /// The services by their lower-case name.
    services: HashMap<ServiceKey, ServiceKey>,
    /// The [`path`] of each name with a dot, without its first label and without its last.
    parents: BTreeSet<String>,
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
        self.read(|index| index.services.get(lower_case).cloned())
            .await
    }

    /// Whether a service's name ends with a dot and this name, or does so or equals it without its last label. For
    /// `ledger.v2.metrics`, that holds for `v2.metrics` and `metrics`, and for `ledger.v2` and `v2`.
    pub async fn is_parent(&self, lower_case: &ServiceKey) -> Result<bool, Error> {
        let prefix = path(lower_case.namespace(), lower_case.name());
        self.read(|index| {
            let next = index.parents.range::<String, _>(&prefix..).next();
            next.is_some_and(|path| path.starts_with(&prefix))
        })
        .await
    }

    async fn read<T>(&self, read: impl FnOnce(&Index) -> T) -> Result<T, Error> {
        let build = Box::pin(build(self.registry.clone(), self.caller.clone()));
        let index = self.index.get(MAX_AGE, build).await;
        match &*index.map_err(|status| Error::new(ErrorCode::Internal, status.message()))? {
            Ok(index) => Ok(read(index)),
            Err(error) => Err(error.clone()),
        }
    }
}

/// The namespace and then the labels from last to first, so that a name's path begins with those of its parents.
fn path(namespace: &str, name: &str) -> String {
    let labels = name.rsplit('.').flat_map(|label| [label, "."]);
    [namespace, " "].into_iter().chain(labels).collect()
}

async fn build(registry: RegistryService, caller: Caller) -> Result<Index, Error> {
    let mut index = Index::default();
    for service in registry.complete_services(&caller, ALL_NAMESPACES).await? {
        let [namespace, name] = [service.namespace(), service.name()].map(str::to_ascii_lowercase);
        if let (Some((_, tail)), Some((head, _))) = (name.split_once('.'), name.rsplit_once('.')) {
            index
                .parents
                .extend([tail, head].map(|parent| path(&namespace, parent)));
        }
        let lower_case = ServiceKey::new(&namespace, &name)?;
        if lower_case == service {
            index.services.insert(lower_case, service);
        } else {
            index.services.entry(lower_case).or_insert(service);
        }
    }
    Ok(index)
}
