//! A role's permissions as the command line and the HTTP API spell them.

use quorate_proto::authpb::Permission;
use quorate_proto::authpb::permission::Type;
use quorate_proto::v1::{RoleRights, ServicePermission, ServiceScope};
use quorate_store::prefix_end;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::bytes_json::AnyBytes;

/// The key that means "no end" as a range's end, and "the first key" as its start.
pub const UNBOUNDED: &[u8] = &[0];

/// A role and its permissions. The role `root` may do everything, whatever is listed.
#[derive(Serialize, ToSchema)]
#[schema(as = RoleRights)]
pub struct Role {
    /// The role's name.
    role: String,
    /// Ordered by key.
    keys: Vec<KeyPermission>,
    /// Ordered by namespace and name.
    services: Vec<ServicesPermission>,
}

/// Rights on a key or a range of keys.
#[derive(Serialize, ToSchema)]
struct KeyPermission {
    rights: Vec<KeyRight>,
    /// The key, or the first key of the range.
    key: AnyBytes,
    /// The end of the range, which is not part of it. As in etcd, empty for one key and `"\u0000"` for no end.
    range_end: AnyBytes,
}

/// Rights on a service, or on all services with a prefix.
#[derive(Serialize, ToSchema)]
struct ServicesPermission {
    rights: Vec<ServiceRight>,
    /// `*` is every namespace.
    namespace: String,
    service: String,
    /// Whether `service` is a prefix.
    prefix: bool,
}

/// `read` is get and watch, `write` is put and delete.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum KeyRight {
    Read,
    Write,
}

/// A right on services, or on the configuration documents with such names.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ServiceRight {
    Discover,
    Register,
    Operate,
    ReadConfig,
    WriteConfig,
    Secrets,
}

impl From<&RoleRights> for Role {
    fn from(role: &RoleRights) -> Self {
        let keys = role.keys.iter().map(|one| KeyPermission {
            rights: key_rights(one),
            key: one.key[..].into(),
            range_end: one.range_end[..].into(),
        });
        let services = role.services.iter().map(|one| {
            let scope = one.scope.clone().unwrap_or_default();
            ServicesPermission {
                rights: service_rights(one),
                namespace: scope.namespace,
                service: scope.name,
                prefix: scope.prefix,
            }
        });
        Self {
            role: role.name.clone(),
            keys: keys.collect(),
            services: services.collect(),
        }
    }
}

pub fn key_rights(permission: &Permission) -> Vec<KeyRight> {
    match permission.perm_type() {
        Type::Read => vec![KeyRight::Read],
        Type::Write => vec![KeyRight::Write],
        Type::Readwrite => vec![KeyRight::Read, KeyRight::Write],
    }
}

pub fn service_rights(permission: &ServicePermission) -> Vec<ServiceRight> {
    let all = [
        permission.discover.then_some(ServiceRight::Discover),
        permission.register.then_some(ServiceRight::Register),
        permission.operate.then_some(ServiceRight::Operate),
        permission.read_config.then_some(ServiceRight::ReadConfig),
        permission.write_config.then_some(ServiceRight::WriteConfig),
        permission.secrets.then_some(ServiceRight::Secrets),
    ];
    all.into_iter().flatten().collect()
}

/// The key and the range's end of all keys with a prefix, as etcdctl sends them.
pub fn prefix_range(prefix: Vec<u8>) -> (Vec<u8>, Vec<u8>) {
    let end = prefix_end(&prefix);
    (prefix.max(UNBOUNDED.to_vec()), end)
}

/// A final `*` also makes the name a prefix.
pub fn service_scope(namespace: &str, service: &str, is_prefix: bool) -> ServiceScope {
    let stem = service.strip_suffix('*');
    ServiceScope {
        namespace: namespace.to_owned(),
        name: stem.unwrap_or(service).to_owned(),
        prefix: is_prefix || stem.is_some(),
    }
}
