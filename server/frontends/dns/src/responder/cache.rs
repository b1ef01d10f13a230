//! The encoded records of the services that were queried. Each query compares the service's version, so none is stale.

use quorate_share::{Tally, displaced};
use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::RwLock;
use quorate_dns::Records;
use quorate_server_service::ServiceVersion;
use quorate_types::ServiceKey;

/// Beyond this [`cost`], the entries of the largest [`holder`] go.
const MAX_COST: usize = 250_000;

#[derive(Default)]
pub(super) struct Cache(RwLock<Entries>);

#[derive(Default)]
struct Entries {
    services: HashMap<ServiceKey, (ServiceVersion, Arc<Records>)>,
    costs: Tally<String>,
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
        let Entries { services, costs } = &mut *entries;
        let entry = (version, Arc::clone(records));
        if let Some((_, replaced)) = services.insert(service.clone(), entry) {
            costs.remove(holder(service, &replaced), cost(&replaced));
        }
        costs.add(holder(service, records).to_owned(), cost(records));
        while costs.usage("", false).total > MAX_COST
            && let Some(largest) = displaced(costs.iter(), MAX_COST, |_| false).cloned()
        {
            services.retain(|service, (_, records)| holder(service, records) != largest);
            costs.remove(&largest, usize::MAX);
        }
    }
}

/// The namespace. Anybody can query names without records, so those have one holder of their own.
fn holder<'a>(service: &'a ServiceKey, records: &Records) -> &'a str {
    if records.is_empty() {
        ""
    } else {
        service.namespace()
    }
}

/// The memory of an entry, in units of one address, or about 200 bytes.
fn cost(records: &Records) -> usize {
    4 + records.len()
}
