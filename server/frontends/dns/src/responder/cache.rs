//! The encoded records of the services that were queried. Each query compares the service's version, so none is stale.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use parking_lot::RwLock;
use quorate_dns::Records;
use quorate_server_service::ServiceVersion;
use quorate_share::{Tally, displaced};
use quorate_types::ServiceKey;

/// Beyond this [`cost`], the oldest entries of the largest [`holder`] go.
const MAX_COST: usize = 250_000;

/// The instances of a service that a name stands for.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Selection {
    pub(super) service: ServiceKey,
    pub(super) tag: Option<String>,
    pub(super) origin: Option<String>,
}

/// `V` is a service's version.
pub(super) struct Cache<V = ServiceVersion>(RwLock<Entries<V>>);

struct Entries<V> {
    /// Each service's version, records and insertion number.
    services: HashMap<Selection, (V, Arc<Records>, u64)>,
    /// The cached services by holder and insertion number, so each holder's oldest comes first.
    order: BTreeMap<(String, u64), Selection>,
    last_number: u64,
    costs: Tally<String>,
}

impl<V> Default for Cache<V> {
    fn default() -> Self {
        Self(RwLock::new(Entries {
            services: HashMap::new(),
            order: BTreeMap::new(),
            last_number: 0,
            costs: Tally::default(),
        }))
    }
}

impl<V: Copy + Eq> Cache<V> {
    pub(super) fn get(&self, key: &Selection, version: V) -> Option<Arc<Records>> {
        let entries = self.0.read();
        let (known, records, _) = entries.services.get(key)?;
        (*known == version).then(|| Arc::clone(records))
    }

    pub(super) fn put(&self, key: &Selection, version: V, records: &Arc<Records>) {
        let entries = &mut *self.0.write();
        entries.remove(key);
        entries.last_number += 1;
        let (holder, number) = (holder(key, records).to_owned(), entries.last_number);
        entries
            .services
            .insert(key.clone(), (version, Arc::clone(records), number));
        entries.order.insert((holder.clone(), number), key.clone());
        entries.costs.add(holder, cost(records));
        while entries.costs.usage("", false).total > MAX_COST
            && let Some(largest) = displaced(entries.costs.iter(), MAX_COST, |_| false)
            && let Some((_, oldest)) = entries.order.range((largest.clone(), 0)..).next()
        {
            let oldest = oldest.clone();
            entries.remove(&oldest);
        }
    }
}

impl<V> Entries<V> {
    fn remove(&mut self, key: &Selection) {
        if let Some((_, records, number)) = self.services.remove(key) {
            let holder = holder(key, &records);
            self.order.remove(&(holder.to_owned(), number));
            self.costs.remove(holder, cost(&records));
        }
    }
}

/// The namespace. Anybody can query names without records, so those have one holder of their own.
fn holder<'a>(key: &'a Selection, records: &Records) -> &'a str {
    if records.is_empty() {
        ""
    } else {
        key.service.namespace()
    }
}

/// The memory of an entry, in units of one address, or about 200 bytes.
fn cost(records: &Records) -> usize {
    5 + records.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn whole(namespace: &str, name: &str) -> Selection {
        Selection {
            service: ServiceKey::new(namespace, name).unwrap(),
            tag: None,
            origin: None,
        }
    }

    fn records(count: usize) -> Arc<Records> {
        let addresses =
            Vec::from_iter((0..count).map(|n| format!("10.0.{}.{}:80", n / 256, n % 256)));
        let shares = addresses.iter().map(|address| (&**address, 1.0));
        Arc::new(Records::new(&"quorate".parse().unwrap(), shares))
    }

    /// Stores services, and returns the numbers of those that are then in the cache.
    fn fill(
        cache: &Cache<u8>,
        namespace: &str,
        count: usize,
        records: &Arc<Records>,
    ) -> impl Fn(&Cache<u8>) -> Vec<usize> + use<> {
        let keys = (0..count).map(|n| whole(namespace, &format!("s{n}")));
        let keys = Vec::from_iter(keys);
        for key in &keys {
            cache.put(key, 0, records);
            cache.put(key, 1, records);
        }
        move |cache| Vec::from_iter((0..count).filter(|n| cache.get(&keys[*n], 1).is_some()))
    }

    #[test]
    fn a_full_cache_drops_only_the_oldest_entries_of_its_largest_namespace() {
        let (cache, records) = (Cache::default(), records(1_000));
        let room = MAX_COST / cost(&records);
        let quiet = fill(&cache, "quiet", 10, &records);
        let flood = fill(&cache, "flood", room, &records);
        assert_eq!(quiet(&cache).len(), 10);
        assert_eq!(flood(&cache), Vec::from_iter(10..room));
        assert_eq!(cache.0.read().order.len(), room);
    }

    #[test]
    fn names_without_records_do_not_count_against_their_namespace() {
        let (cache, none, large) = (Cache::default(), records(0), records(1_000));
        let key = whole("shop", "web");
        cache.put(&key, 1, &large);
        let guesses = fill(&cache, "shop", MAX_COST / cost(&none), &none);
        assert!(cache.get(&key, 1).is_some());
        assert_eq!(
            guesses(&cache).len(),
            (MAX_COST - cost(&large)) / cost(&none)
        );
    }
}
