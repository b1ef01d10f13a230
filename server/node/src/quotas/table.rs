//! The quotas of one version of the catalog, indexed for the checks.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use quorate_proto::v1;
use quorate_server_base::quota_terms::{Resource, Subject};
use quorate_server_catalog::quotas::{Coverage, KeyRanges};
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode};

use super::earlier::EarlierInstances;
use super::rate::Bucket;

#[derive(Default)]
pub(super) struct Table {
    pub(super) accounts: BTreeMap<Subject, Arc<Account>>,
    /// A user's own account, and that of its namespace.
    by_user: HashMap<String, Vec<Arc<Account>>>,
    by_namespace: HashMap<String, Arc<Account>>,
    /// The namespaces whose quotas name a prefix.
    by_prefix: HashMap<Vec<u8>, Vec<Arc<Account>>>,
    prefix_lengths: BTreeSet<usize>,
    roots: HashSet<String>,
    pub(super) has_users: bool,
}

/// One quota, with what it covers.
pub(super) struct Account {
    pub(super) subject: Subject,
    pub(super) limits: Option<v1::QuotaAmounts>,
    pub(super) users: Vec<String>,
    pub(super) keys: KeyRanges,
    pub(super) counts: Arc<Counts>,
}

/// The part of an account that outlasts a change of its quota.
#[derive(Default)]
pub(super) struct Counts {
    pub(super) rejections: PerResource,
    /// Leases and bytes that this member has proposed, and that its store may not show yet.
    pub(super) in_flight: PerResource,
    /// Instances and watches at the other members and their edge nodes, by their last reports.
    pub(super) elsewhere: PerResource,
    /// Instances at this member's edge nodes, by their last reports.
    pub(super) at_edges: AtomicU64,
    /// The most watches in the cluster in the current period, and in the one before.
    pub(super) peak_watches: [AtomicU64; 2],
    pub(super) earlier_instances: EarlierInstances,
    pub(super) bucket: Bucket,
}

#[derive(Default)]
pub(super) struct PerResource([AtomicU64; Resource::ALL.len()]);

impl std::ops::Index<Resource> for PerResource {
    type Output = AtomicU64;

    fn index(&self, resource: Resource) -> &AtomicU64 {
        &self.0[resource as usize]
    }
}

impl Table {
    pub(super) fn new(catalog: &Catalog, previous: &Self, has_caught_up: bool) -> Self {
        let coverage = Coverage::new(catalog);
        let mut table = Self {
            roots: coverage.roots().map(str::to_owned).collect(),
            has_users: catalog.auth().is_enabled(),
            ..Self::default()
        };
        for (subject, quota) in &coverage.quotas {
            let old = previous.accounts.get(subject);
            if let Some(old) = old.filter(|old| {
                old.limit(Resource::Instances) != Resource::Instances.of(quota.limits)
            }) {
                old.counts.earlier_instances.forget();
            }
            let counts = old.map(|old| old.counts.clone());
            let account = Arc::new(Account {
                subject: subject.clone(),
                limits: quota.limits,
                users: coverage.users(subject).to_vec(),
                keys: coverage.keys(subject),
                counts: counts.unwrap_or_else(|| {
                    // How many watches there were before this member started is not known.
                    let peak = if has_caught_up { 0 } else { u64::MAX };
                    Arc::new(Counts {
                        peak_watches: [peak, 0].map(AtomicU64::new),
                        ..Counts::default()
                    })
                }),
            });
            for user in &account.users {
                table
                    .by_user
                    .entry(user.clone())
                    .or_default()
                    .push(account.clone());
            }
            if let Subject::Namespace(name) = subject {
                table.by_namespace.insert(name.clone(), account.clone());
                for prefix in &quota.prefixes {
                    table.prefix_lengths.insert(prefix.len());
                    table
                        .by_prefix
                        .entry(prefix.clone().into())
                        .or_default()
                        .push(account.clone());
                }
            }
            table.accounts.insert(subject.clone(), account);
        }
        table
    }

    pub(super) fn limits(&self, resource: Resource) -> bool {
        self.accounts
            .values()
            .any(|one| one.limit(resource).is_some())
    }

    pub(super) fn is_root(&self, user: Option<&str>) -> bool {
        user.is_some_and(|user| self.roots.contains(user))
    }

    /// The accounts that limit a user: none for root.
    pub(super) fn of_user(&self, user: Option<&str>) -> &[Arc<Account>] {
        let user = user.filter(|_| !self.is_root(user));
        user.and_then(|user| self.by_user.get(user))
            .map_or(&[], Vec::as_slice)
    }

    pub(super) fn of_namespace(&self, namespace: &str) -> Option<&Arc<Account>> {
        self.by_namespace.get(namespace)
    }

    /// The accounts that limit a user's put of a key. One may come several times.
    pub(super) fn of_put<'a>(&'a self, user: Option<&str>, key: &[u8]) -> Vec<&'a Arc<Account>> {
        let prefixes = self
            .prefix_lengths
            .range(..=key.len())
            .map(|length| &key[..*length]);
        let named = prefixes
            .filter_map(|prefix| self.by_prefix.get(prefix))
            .flatten();
        let own = self
            .of_user(user)
            .iter()
            .filter(|one| one.keys.contains(key));
        own.chain(named)
            .filter(|one| one.limit(Resource::StoredBytes).is_some())
            .collect()
    }
}

impl Account {
    pub(super) fn limit(&self, resource: Resource) -> Option<u64> {
        resource.of(self.limits)
    }

    /// Whether the use that a request would result in is within the limit. Without a limit it is not computed.
    pub(super) fn has_room(&self, resource: Resource, use_after: impl FnOnce() -> u64) -> bool {
        self.limit(resource)
            .is_none_or(|limit| use_after() <= limit)
    }

    /// Checks the limit like [`has_room`](Self::has_room). If it is exceeded, counts the rejection and returns its
    /// error.
    pub(super) fn check(
        &self,
        resource: Resource,
        use_after: impl FnOnce() -> u64,
    ) -> Result<(), Error> {
        if self.has_room(resource, use_after) {
            return Ok(());
        }
        Err(self.reject(resource))
    }

    /// Counts a rejection, and returns its error.
    pub(super) fn reject(&self, resource: Resource) -> Error {
        self.counts.rejections[resource].fetch_add(1, Relaxed);
        let remedy = match resource {
            Resource::Instances => "deregister some",
            Resource::StoredBytes => "delete some keys",
            Resource::Leases => "revoke some",
            Resource::Watches => "cancel some",
            Resource::Requests => "send fewer",
        };
        let (subject, flag) = (&self.subject, resource.name().replace('_', "-"));
        let limit = resource.readable(self.limit(resource).unwrap_or_default());
        let why = format!(
            "quota of {subject} on {} reached ({limit}); {remedy}, or have root raise it ('quorate quota set \
             {subject} --{flag}')",
            resource.noun()
        );
        Error::new(ErrorCode::ResourceExhausted, why)
    }
}
