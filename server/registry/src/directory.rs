//! The names of all services in order, across slots: for listing, and for counting the registered ones.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use quorate_share::Tally;
use quorate_types::{Error, ErrorCode, ServiceKey};

use crate::holders::{Holder, InstanceCount, Requester};
use crate::options::Limits;

/// Every service in memory, by namespace and name.
#[derive(Default)]
pub(crate) struct Directory {
    namespaces: BTreeMap<Box<str>, Namespace>,
    /// The namespaces that have a registered service, by holder.
    registered: Tally<u64>,
}

#[derive(Default)]
struct Namespace {
    services: BTreeMap<Box<str>, Arc<ServiceKey>>,
    /// The registered ones, by holder.
    registered: Tally<u64>,
    /// The holder of the namespace, while it has a registered service.
    holder: Option<u64>,
    instances: InstanceCount,
}

// === impl Directory ===

impl Directory {
    /// Lists a service, and returns the count of its namespace's instances.
    pub(crate) fn enter(&mut self, key: &Arc<ServiceKey>) -> InstanceCount {
        let namespace = self.namespaces.entry(key.namespace().into()).or_default();
        namespace.services.insert(key.name().into(), key.clone());
        namespace.instances.clone()
    }

    pub(crate) fn leave(&mut self, key: &ServiceKey) {
        if let Some(namespace) = self.namespaces.get_mut(key.namespace()) {
            namespace.services.remove(key.name());
            if namespace.services.is_empty() {
                self.namespaces.remove(key.namespace());
            }
        }
    }

    pub(crate) fn instances(&self, namespace: &str) -> usize {
        let namespace = self.namespaces.get(namespace);
        namespace.map_or(0, |one| one.instances.load(Ordering::Relaxed))
    }

    /// Admits one more registered service.
    ///
    /// # Errors
    /// `ResourceExhausted` if its namespace is full, or would be one too many.
    pub(crate) fn check_room(
        &self,
        key: &ServiceKey,
        requester: &dyn Requester,
        limits: &Limits,
    ) -> Result<(), Error> {
        let namespace = self.namespaces.get(key.namespace());
        let Some(namespace) = namespace.filter(|one| one.holder.is_some()) else {
            let holder = holder_of_namespace(requester);
            let usage = self.registered.usage(&holder.id, holder.is_root);
            return limits.namespaces.check_share("namespace", usage);
        };
        let (holder, limit) = (
            Holder::of(requester, key.namespace()),
            limits.services_per_namespace,
        );
        if namespace
            .registered
            .usage(&holder.id, holder.is_root)
            .admits(1, limit)
        {
            return Ok(());
        }
        Err(Error::new(
            ErrorCode::ResourceExhausted,
            format!(
                "service limit reached in namespace {} ({limit} services); raise the server's \
                 --max-services-per-namespace to allow more",
                key.namespace()
            ),
        ))
    }

    /// Counts a listed service as registered, and returns its holder.
    pub(crate) fn count(&mut self, key: &ServiceKey, requester: &dyn Requester) -> u64 {
        let holder = Holder::of(requester, key.namespace()).id;
        if let Some(namespace) = self.namespaces.get_mut(key.namespace()) {
            namespace.registered.add(holder, 1);
            if namespace.holder.is_none() {
                let holder = holder_of_namespace(requester).id;
                namespace.holder = Some(holder);
                self.registered.add(holder, 1);
            }
        }
        holder
    }

    /// Undoes [`count`](Self::count).
    pub(crate) fn uncount(&mut self, key: &ServiceKey, holder: u64) {
        if let Some(namespace) = self.namespaces.get_mut(key.namespace()) {
            namespace.registered.remove(&holder, 1);
            let is_empty = namespace.registered.iter().next().is_none();
            if let Some(holder) = namespace.holder.take_if(|_| is_empty) {
                self.registered.remove(&holder, 1);
            }
        }
    }

    /// The services after `after`, at most `limit`, of one namespace or of all; and whether there
    /// are more.
    pub(crate) fn page(
        &self,
        namespace: Option<&str>,
        after: Option<&ServiceKey>,
        limit: usize,
    ) -> (Vec<Arc<ServiceKey>>, bool) {
        let first = after.map(ServiceKey::namespace).max(namespace);
        let mut keys: Vec<_> = self
            .namespaces
            .range::<str, _>((first.map_or(Unbounded, Included), Unbounded))
            .take_while(|(name, _)| namespace.is_none_or(|wanted| ***name == *wanted))
            .flat_map(|(name, Namespace { services, .. })| {
                let above = after
                    .filter(|after| after.namespace() == &**name)
                    .map_or(Unbounded, |after| Excluded(after.name()));
                services.range::<str, _>((above, Unbounded))
            })
            .map(|(_, key)| key.clone())
            .take(limit.saturating_add(1))
            .collect();
        let more = keys.len() > limit;
        keys.truncate(limit);
        (keys, more)
    }
}

/// A namespace cannot be its own holder, or each would get a share. So those without a user have one holder together.
fn holder_of_namespace(requester: &dyn Requester) -> Holder {
    Holder::of(requester, "")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn directory(names: &[(&str, &str)]) -> Directory {
        let mut directory = Directory::default();
        for (namespace, name) in names {
            let key = Arc::new(ServiceKey::new(namespace, name).unwrap());
            directory.enter(&key);
        }
        directory
    }

    fn names(page: &(Vec<Arc<ServiceKey>>, bool)) -> Vec<String> {
        page.0.iter().map(|key| key.to_string()).collect()
    }

    #[test]
    fn pages_follow_the_order_of_names_across_namespaces() {
        let directory = directory(&[("b", "x"), ("a", "z"), ("b", "a"), ("c", "m"), ("a", "b")]);
        let mut after = None;
        let mut seen = Vec::new();
        loop {
            let page = directory.page(None, after.as_ref(), 2);
            seen.extend(names(&page));
            if !page.1 {
                break;
            }
            after = page.0.last().map(|key| (**key).clone());
        }
        assert_eq!(seen, ["a/b", "a/z", "b/a", "b/x", "c/m"]);
    }

    #[test]
    fn one_namespace_is_listed_alone() {
        let directory = directory(&[("b", "x"), ("a", "z"), ("b", "a"), ("c", "m")]);
        let after = |namespace, name| ServiceKey::new(namespace, name).unwrap();
        assert_eq!(names(&directory.page(Some("b"), None, 9)), ["b/a", "b/x"]);
        assert_eq!(
            names(&directory.page(Some("b"), Some(&after("b", "a")), 9)),
            ["b/x"]
        );
        assert_eq!(
            names(&directory.page(Some("b"), Some(&after("a", "q")), 9)),
            ["b/a", "b/x"]
        );
        assert!(
            directory
                .page(Some("b"), Some(&after("c", "a")), 9)
                .0
                .is_empty()
        );
        assert!(directory.page(Some("none"), None, 9).0.is_empty());
    }
}
