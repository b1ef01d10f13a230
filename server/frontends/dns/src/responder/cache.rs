//! The encoded records of the services that were queried. Each query compares the service's version, so none is stale.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::RwLock;
use quorate_dns::Records;
use quorate_server_service::ServiceVersion;
use quorate_types::ServiceKey;

/// The cache is emptied when its [`cost`] would exceed this.
const MAX_COST: usize = 250_000;

#[derive(Default)]
pub(super) struct Cache(RwLock<Entries>);

#[derive(Default)]
struct Entries {
    services: HashMap<ServiceKey, (ServiceVersion, Arc<Records>)>,
    cost: usize,
}

impl Cache {
    pub(super) fn get(
        &self,
        service: &ServiceKey,
        version: ServiceVersion,
    ) -> Option<Arc<Records>> {
        let entries = self.0.read();
        let (known, records) = entries.services.get(service)?;
        (*known == version).then(|| Arc::clone(records))
    }

    pub(super) fn put(
        &self,
        service: &ServiceKey,
        version: ServiceVersion,
        records: &Arc<Records>,
    ) {
        let mut entries = self.0.write();
        if let Some((_, replaced)) = entries.services.remove(service) {
            entries.cost -= cost(&replaced);
        }
        if entries.cost + cost(records) > MAX_COST {
            *entries = Entries::default();
        }
        entries.cost += cost(records);
        let entry = (version, Arc::clone(records));
        entries.services.insert(service.clone(), entry);
    }
}

/// The memory of an entry, in units of one address, or about 200 bytes.
fn cost(records: &Records) -> usize {
    4 + records.len()
}
