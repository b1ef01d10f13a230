//! The users, keys and persistent instances that count for a user or a namespace, with or without a quota.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use quorate_auth::{Access, AuthState, ROOT, key_ranges};
use quorate_proto::authpb::{Permission, permission};
use quorate_proto::log::Amendment;
use quorate_proto::v1;
use quorate_server_base::quota_terms::{Resource, Subject};
use quorate_store::{Catalog, prefix_end};
use quorate_types::DEFAULT_NAMESPACE;

use crate::catalog::INSTANCES;
use crate::holder::{Owner, namespace_in};

/// Ranges in ascending order that do not overlap, spelled as in requests.
#[derive(Debug, Default)]
pub struct KeyRanges(pub Vec<(Vec<u8>, Vec<u8>)>);

impl KeyRanges {
    pub fn contains(&self, key: &[u8]) -> bool {
        let before = &self.0[..self.0.partition_point(|(start, _)| start[..] <= *key)];
        before
            .last()
            .is_some_and(|(_, end)| *end == [0] || *key < end[..])
    }
}

/// The quotas of one version of the catalog, and the users of each namespace.
pub struct Coverage<'a> {
    auth: &'a AuthState,
    pub quotas: BTreeMap<Subject, v1::Quota>,
    /// The namespace of each user. The quota that names a service identity takes it out of its own namespace.
    homes: HashMap<String, String>,
    users: HashMap<String, Vec<String>>,
}

impl<'a> Coverage<'a> {
    pub fn new(catalog: &'a Catalog) -> Self {
        let (auth, quotas) = (&**catalog.auth(), BTreeMap::from_iter(super::all(catalog)));
        let identities = auth
            .user_names()
            .filter_map(|name| Some((name, own_namespace(auth, name)?)));
        let named = quotas
            .iter()
            .flat_map(|(subject, quota)| quota.users.iter().map(|user| (&**user, subject.name())));
        let homes = identities.chain(named).filter(|_| auth.is_enabled());
        let homes: HashMap<_, _> = homes
            .map(|(user, namespace)| (user.to_owned(), namespace.to_owned()))
            .collect();
        let mut users: HashMap<_, Vec<_>> = HashMap::new();
        for (user, namespace) in &homes {
            users
                .entry(namespace.clone())
                .or_default()
                .push(user.clone());
        }
        Self {
            auth,
            quotas,
            homes,
            users,
        }
    }

    /// All users, and the namespaces that have a quota or a user.
    pub fn subjects(&self) -> BTreeSet<Subject> {
        let users = self.auth.user_names().filter(|_| self.auth.is_enabled());
        let users = users.map(|name| Subject::User(name.to_owned()));
        let namespaces = self.users.keys().cloned().map(Subject::Namespace);
        users
            .chain(namespaces)
            .chain(self.quotas.keys().cloned())
            .collect()
    }

    /// The namespace that a user belongs to.
    pub fn namespace_of(&self, user: &str) -> Option<&str> {
        self.homes.get(user).map(String::as_str)
    }

    /// The users whose leases, watches and requests count. There are none while authentication is off.
    pub fn users<'s>(&'s self, subject: &'s Subject) -> &'s [String] {
        match subject {
            Subject::User(name) if self.auth.is_enabled() => std::slice::from_ref(name),
            Subject::User(_) => &[],
            Subject::Namespace(name) => self.users.get(name).map_or(&[], Vec::as_slice),
        }
    }

    /// The users that no quota rejects.
    pub fn roots(&self) -> impl Iterator<Item = &str> {
        self.auth.user_names().filter(|name| self.is_root(name))
    }

    /// The keys that count as stored bytes.
    pub fn keys(&self, subject: &Subject) -> KeyRanges {
        let prefixes = self
            .quotas
            .get(subject)
            .map_or(&[][..], |quota| &quota.prefixes);
        let mut permissions = Vec::from_iter(prefixes.iter().map(|prefix| Permission {
            perm_type: permission::Type::Write.into(),
            key: prefix.clone().into_bytes(),
            range_end: prefix_end(prefix.as_bytes()),
        }));
        if prefixes.is_empty() {
            let users = self
                .users(subject)
                .iter()
                .filter_map(|name| self.auth.user(name));
            let roles = BTreeSet::from_iter(users.flat_map(|user| user.roles()));
            let roles = roles.into_iter().filter_map(|name| self.auth.role(name));
            permissions.extend(roles.flat_map(|role| role.keys()).cloned());
        }
        KeyRanges(key_ranges(&permissions, Access::Write))
    }

    fn is_root(&self, user: &str) -> bool {
        self.auth.is_enabled() && self.auth.user(user).is_some_and(|user| user.has_role(ROOT))
    }
}

/// The namespace of a service identity.
fn own_namespace<'a>(auth: &AuthState, user: &'a str) -> Option<&'a str> {
    let mut roles = auth.user(user)?.roles().iter();
    let namespace = user
        .split_once('/')
        .map_or(DEFAULT_NAMESPACE, |(namespace, _)| namespace);
    roles
        .any(|role| role.strip_prefix("service/") == Some(user))
        .then_some(namespace)
}

/// Why limits of a quota have no effect at present, and whom it takes out of another's.
pub fn warnings(catalog: &Catalog, subject: &Subject) -> Vec<String> {
    let coverage = Coverage::new(catalog);
    let (auth, users) = (coverage.auth, coverage.users(subject));
    let Some(quota) = coverage.quotas.get(subject) else {
        return Vec::new();
    };
    let mut warnings = Vec::from_iter(users.iter().filter_map(|user| {
        match auth.user(user) {
            None => Some(format!(
                "there is no user {user}; the quota applies once it is added"
            )),
            Some(_) => coverage
                .is_root(user)
                .then(|| format!("user {user} has the role root, which no quota limits")),
        }
    }));
    for user in &quota.users {
        let own = own_namespace(auth, user).filter(|own| *own != subject.name());
        warnings.extend(
            own.map(|own| format!("user {user} no longer counts for its own namespace, {own}")),
        );
    }
    for prefix in quota.prefixes.iter().filter(|prefix| prefix.ends_with('*')) {
        warnings.push(format!("the * of the prefix {prefix} is no wildcard; leave it out to cover all keys that start with the rest"));
    }
    let is_namespace = matches!(subject, Subject::Namespace(_));
    let is_idle = |resource: &Resource| match resource {
        Resource::Instances => !is_namespace && users.is_empty(),
        Resource::StoredBytes => users.is_empty() && (!is_namespace || quota.prefixes.is_empty()),
        Resource::Leases | Resource::Watches => users.is_empty(),
        Resource::Requests => users.is_empty() && (!is_namespace || auth.is_enabled()),
    };
    let limited = Resource::ALL
        .into_iter()
        .filter(|one| one.of(quota.limits).is_some());
    let idle = Vec::from_iter(limited.filter(is_idle).map(Resource::noun));
    if !idle.is_empty() {
        let why = if auth.is_enabled() {
            "the namespace has no users; name some (--users)"
        } else {
            "they count by user, and authentication is off"
        };
        warnings.push(format!(
            "the limits on {} have no effect: {why}",
            idle.join(", ")
        ));
    }
    warnings
}

/// The user and the namespace of the persistent instance that an amendment adds, unless it replaces another there.
pub fn added_instance<'a>(
    catalog: &Catalog,
    amendment: &'a Amendment,
) -> Option<(String, &'a str)> {
    let mut put = amendment.put.iter();
    let new =
        put.find(|one| one.name.starts_with(INSTANCES) && catalog.get(&one.name).is_none())?;
    let namespace = namespace_in(&new.name);
    let replaces = |old: &String| old.starts_with(INSTANCES) && namespace_in(old) == namespace;
    (!amendment.delete.iter().any(replaces)).then(|| (Owner::of(&new.content).user, namespace))
}

/// The number of stored persistent instances. For a user, it reads all of them.
pub fn persistent_instances(catalog: &Catalog, subject: &Subject) -> usize {
    match subject {
        Subject::Namespace(name) => catalog.under(&format!("{INSTANCES}{name} ")).count(),
        Subject::User(name) => {
            let all = catalog.under(INSTANCES);
            all.filter(|(_, content)| Owner::of(content).user == *name)
                .count()
        }
    }
}
