//! Rights on the registry's services, and the sets of services that they apply to.

use std::fmt;

use quorate_proto::v1::{ServicePermission, ServiceScope};
use quorate_types::{DEFAULT_NAMESPACE, ServiceKey};

/// In a scope: every namespace.
pub(crate) const ALL_NAMESPACES: &str = "*";

/// A right on a service, or on the configuration document of that name. The rights are independent, except that
/// `Operate` includes `Discover`, and `WriteConfig` includes `ReadConfig`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ServiceRight {
    /// Reading and subscribing to the instances.
    Discover,
    /// Registering, updating and deregistering instances.
    Register,
    /// Overrides, persistent instances and their probes.
    Operate,
    /// Reading a document and its history.
    ReadConfig,
    /// Publishing, approving and releasing it.
    WriteConfig,
    /// Reading and setting its secrets.
    Secrets,
}

impl ServiceRight {
    /// All rights, in the order in which they are listed.
    pub const ALL: [Self; 6] = [
        Self::Discover,
        Self::Register,
        Self::Operate,
        Self::ReadConfig,
        Self::WriteConfig,
        Self::Secrets,
    ];

    /// This right's field in a permission.
    pub fn field(self, permission: &mut ServicePermission) -> &mut bool {
        match self {
            Self::Discover => &mut permission.discover,
            Self::Register => &mut permission.register,
            Self::Operate => &mut permission.operate,
            Self::ReadConfig => &mut permission.read_config,
            Self::WriteConfig => &mut permission.write_config,
            Self::Secrets => &mut permission.secrets,
        }
    }

    /// The rights that a permission names.
    pub fn named_in(permission: &ServicePermission) -> impl Iterator<Item = Self> + use<> {
        let mut permission = permission.clone();
        Self::ALL
            .into_iter()
            .filter(move |right| *right.field(&mut permission))
    }

    pub(crate) fn is_in(self, permission: &ServicePermission) -> bool {
        match self {
            Self::Discover => permission.discover || permission.operate,
            Self::Register => permission.register,
            Self::Operate => permission.operate,
            Self::ReadConfig => permission.read_config || permission.write_config,
            Self::WriteConfig => permission.write_config,
            Self::Secrets => permission.secrets,
        }
    }
}

impl fmt::Display for ServiceRight {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Discover => "discover",
            Self::Register => "register",
            Self::Operate => "operate",
            Self::ReadConfig => "read-config",
            Self::WriteConfig => "write-config",
            Self::Secrets => "secrets",
        })
    }
}

/// A [`ServiceScope`] with the default namespace spelled out, so that equal sets compare equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Scope<'a> {
    pub(crate) namespace: &'a str,
    pub(crate) name: &'a str,
    pub(crate) prefix: bool,
}

impl<'a> Scope<'a> {
    pub(crate) fn new(namespace: &'a str, name: &'a str, prefix: bool) -> Self {
        Self {
            namespace: match namespace {
                "" => DEFAULT_NAMESPACE,
                named => named,
            },
            name,
            prefix,
        }
    }

    pub(crate) fn of(permission: &'a ServicePermission) -> Option<Self> {
        permission.scope.as_ref().map(Self::from)
    }

    /// Whether every service of the other scope is in this one.
    pub(crate) fn includes(self, other: Scope<'_>) -> bool {
        let has_names = if self.prefix {
            other.name.starts_with(self.name)
        } else {
            !other.prefix && other.name == self.name
        };
        has_names && (self.namespace == ALL_NAMESPACES || self.namespace == other.namespace)
    }
}

impl<'a> From<&'a ServiceScope> for Scope<'a> {
    fn from(scope: &'a ServiceScope) -> Self {
        Self::new(&scope.namespace, &scope.name, scope.prefix)
    }
}

impl From<Scope<'_>> for ServiceScope {
    fn from(scope: Scope<'_>) -> Self {
        Self {
            namespace: scope.namespace.to_owned(),
            name: scope.name.to_owned(),
            prefix: scope.prefix,
        }
    }
}

impl fmt::Display for Scope<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rest = if self.prefix { "*" } else { "" };
        write!(f, "{}{rest} in namespace {}", self.name, self.namespace)
    }
}

/// Every service of a namespace, or of all namespaces if it is `*`.
#[must_use]
pub fn all_services(namespace: &str) -> ServiceScope {
    Scope::new(namespace, "", true).into()
}

/// Whether a service is in a scope.
#[must_use]
pub fn is_in_scope(service: &ServiceKey, scope: &ServiceScope) -> bool {
    Scope::from(scope).includes(Scope::new(service.namespace(), service.name(), false))
}

/// The user of a service identity.
#[must_use]
pub fn service_user(service: &ServiceKey) -> String {
    service.to_string()
}

/// The role of a service identity.
#[must_use]
pub fn service_role(service: &ServiceKey) -> String {
    format!("service/{service}")
}
