//! `quorate role`: roles, and their rights on keys and services.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;

use clap::{Args, Subcommand, ValueEnum};
use quorate_proto::authpb::Permission;
use quorate_proto::authpb::permission::Type;
use quorate_proto::etcdserverpb::{
    AuthRoleAddRequest, AuthRoleDeleteRequest, AuthRoleGetRequest, AuthRoleGrantPermissionRequest,
    AuthRoleListRequest, AuthRoleRevokePermissionRequest,
};
use quorate_proto::v1::{
    GrantServiceRequest, RevokeServiceRequest, RoleRights, ServicePermission, ServiceRightsRequest,
    ServiceScope,
};
use quorate_server_admin::Admin;
use quorate_server_base::failure::Failure;
use quorate_server_base::role_json;
use quorate_server_base::role_json::UNBOUNDED;
use quorate_store::prefix_end;
use quorate_types::recipe::{check_name, state_prefix};
use serde_json::{Value, json};
use tonic::Request;
use tonic::metadata::MetadataValue;

use super::auth::{ROOT, Server};
use super::output::Format;
use super::{Connection, Ending, Required, With, usage};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate role add shop
  quorate role grant-permission shop readwrite /shop/ --prefix
      Read and write the keys below /shop/, and use locks and elections there
  quorate role grant-permission shop readwrite orders --queue
      Put and consume the items of the queue orders
  quorate role grant-service shop discover,register shop- --prefix
      Discover and register the services whose names start with shop-
  quorate role grant-service operators discover,operate '*' --all-namespaces
      Set overrides and persistent instances for every service, and move slots";

#[derive(Debug, Subcommand)]
pub enum RoleCommand {
    /// Create a role without rights
    Add(Role),
    /// Show a role's rights on keys and services
    Get(Role),
    /// List the roles
    List,
    /// Delete a role, and take it from its users
    Delete(Role),
    /// Give a role a right on a key or a range of keys
    GrantPermission {
        #[command(flatten)]
        role: Role,
        /// Access to grant on the keys
        #[arg(value_enum, ignore_case = true)]
        permission: KeyRight,
        #[command(flatten)]
        keys: Keys,
        #[command(flatten)]
        grant: Grant,
    },
    /// Take back the right that was granted on exactly this key or range
    RevokePermission {
        #[command(flatten)]
        role: Role,
        #[command(flatten)]
        keys: Keys,
    },
    /// Give a role rights on a service, or on all services with a prefix
    GrantService {
        #[command(flatten)]
        role: Role,
        /// Comma-separated rights: discover, register, operate; and on configuration documents with these names, read-config,
        /// write-config, secrets
        #[arg(value_parser = service_rights)]
        rights: ServicePermission,
        #[command(flatten)]
        services: Services,
        #[command(flatten)]
        grant: Grant,
    },
    /// Take back the rights that were granted on exactly this service or prefix
    RevokeService {
        #[command(flatten)]
        role: Role,
        #[command(flatten)]
        services: Services,
    },
}

#[derive(Args, Debug)]
pub struct Role {
    /// Role name
    #[arg(value_name = "ROLE")]
    name: String,
}

#[derive(Args, Debug)]
pub struct Grant {
    /// Take back the other rights that the role has on exactly this scope, instead of adding to them
    #[arg(long)]
    replace: bool,
}

impl Grant {
    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if !self.replace {
            request
                .metadata_mut()
                .insert("quorate-grant", MetadataValue::from_static("add"));
        }
        request
    }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum KeyRight {
    /// Get and watch
    Read,
    /// Put and delete
    Write,
    /// Both
    Readwrite,
}

#[derive(Args, Debug)]
pub struct Keys {
    /// The key, or the first key of the range
    key: OsString,
    /// The end of the range, which is not part of it
    #[arg(conflicts_with_all = ["prefix", "from_key"])]
    end: Option<OsString>,
    /// All keys that start with KEY
    #[arg(long, conflicts_with = "from_key")]
    prefix: bool,
    /// All keys from KEY on, in byte order
    #[arg(long)]
    from_key: bool,
    /// All keys of the queue that is named KEY
    #[arg(long, conflicts_with_all = ["end", "prefix", "from_key"])]
    queue: bool,
}

#[derive(Args, Debug)]
pub struct Services {
    /// Service name. A final * makes it a prefix, so '*' is every service
    service: String,
    /// All services whose names start with SERVICE
    #[arg(long)]
    prefix: bool,
    /// In every namespace, not only in --namespace
    #[arg(long)]
    all_namespaces: bool,
}

pub(super) async fn run(command: With<Required<RoleCommand>>) -> Ending<()> {
    let connection = &command.connection;
    let server = &Server::reach(connection).await?;
    let (role, outcome) = match command.arguments.action {
        RoleCommand::Get(Role { name }) => return get(server, name).await,
        RoleCommand::List => {
            let listed = server
                .call(Admin::role_list, AuthRoleListRequest {})
                .await?;
            let rows = listed.roles.into_iter().map(|name| vec![name.into()]);
            return server.printer.rows(&["role"], rows.collect());
        }
        RoleCommand::Add(Role { name }) => {
            let request = AuthRoleAddRequest { name: name.clone() };
            server.call(Admin::role_add, request).await?;
            (name, "created")
        }
        RoleCommand::Delete(Role { name }) => {
            let request = AuthRoleDeleteRequest { role: name.clone() };
            server.call(Admin::role_delete, request).await?;
            (name, "deleted")
        }
        RoleCommand::GrantPermission {
            role: Role { name },
            permission,
            keys,
            grant,
        } => {
            let perm_type = match permission {
                KeyRight::Read => Type::Read,
                KeyRight::Write => Type::Write,
                KeyRight::Readwrite => Type::Readwrite,
            };
            for (key, range_end) in keys.ranges()? {
                let request = AuthRoleGrantPermissionRequest {
                    name: name.clone(),
                    perm: Some(Permission {
                        perm_type: perm_type.into(),
                        key,
                        range_end,
                    }),
                };
                server
                    .call(Admin::role_grant_permission, grant.request(request))
                    .await?;
            }
            (name, "updated")
        }
        RoleCommand::RevokePermission {
            role: Role { name },
            keys,
        } => {
            for (key, range_end) in keys.ranges()? {
                let request = AuthRoleRevokePermissionRequest {
                    role: name.clone(),
                    key,
                    range_end,
                };
                server.call(Admin::role_revoke_permission, request).await?;
            }
            (name, "updated")
        }
        RoleCommand::GrantService {
            role: Role { name },
            rights,
            services,
            grant,
        } => {
            let request = GrantServiceRequest {
                role: name.clone(),
                permission: Some(ServicePermission {
                    scope: Some(services.scope(connection)),
                    ..rights
                }),
            };
            server
                .call(Admin::grant_service, grant.request(request))
                .await?;
            (name, "updated")
        }
        RoleCommand::RevokeService {
            role: Role { name },
            services,
        } => {
            let request = RevokeServiceRequest {
                role: name.clone(),
                scope: Some(services.scope(connection)),
            };
            server.call(Admin::revoke_service, request).await?;
            (name, "updated")
        }
    };
    server.done(&format!("Role {role} {outcome}"), &json!({"role": role}))
}

async fn get(server: &Server, name: String) -> Ending<()> {
    let role = rights(server, name).await?;
    match server.printer.format() {
        Format::Json => server.printer.json(&document(&role)),
        Format::Table => print_table(server, &[role]),
    }
}

/// Fetches a role's rights.
pub(super) async fn rights(server: &Server, name: String) -> Result<RoleRights, Failure> {
    let request = AuthRoleGetRequest { role: name.clone() };
    let keys = server.call(Admin::role_get, request).await?.perm;
    let request = ServiceRightsRequest { role: name.clone() };
    let services = server.call(Admin::service_rights, request).await?;
    Ok(RoleRights {
        name,
        keys,
        services: services.permissions,
    })
}

pub(super) fn document(role: &RoleRights) -> Value {
    json!(role_json::Role::from(role))
}

/// A row for each right; one for a role without any.
pub(super) fn print_table(server: &Server, roles: &[RoleRights]) -> Result<(), Failure> {
    let mut rows = Vec::new();
    for role in roles {
        let row = |rights: Value, on: Value| vec![role.name.as_str().into(), rights, on];
        if role.name == ROOT {
            rows.push(row("all".into(), "everything".into()));
            continue;
        }
        if role.keys.is_empty() && role.services.is_empty() {
            rows.push(row(Value::Null, Value::Null));
        }
        for one in &role.keys {
            rows.push(row(json!(role_json::key_rights(one)), key_text(one).into()));
        }
        for one in &role.services {
            let scope = one.scope.clone().unwrap_or_default();
            let star = if scope.prefix { "*" } else { "" };
            let on = format!(
                "service {}{star} in namespace {}",
                scope.name, scope.namespace
            );
            rows.push(row(json!(role_json::service_rights(one)), on.into()));
        }
    }
    server.printer.rows(&["role", "rights", "on"], rows)
}

fn key_text(Permission { key, range_end, .. }: &Permission) -> String {
    let text = |key: &[u8]| match std::str::from_utf8(key) {
        Ok(text) => format!("{text:?}"),
        Err(_) => format!("\"{}\"", key.escape_ascii()),
    };
    match &**range_end {
        [] => format!("key {}", text(key)),
        UNBOUNDED if key == UNBOUNDED => "all keys".to_owned(),
        UNBOUNDED => format!("keys from {}", text(key)),
        end if end == prefix_end(key) => format!("keys with prefix {}", text(key)),
        end => format!("keys from {} up to {}", text(key), text(end)),
    }
}

fn service_rights(text: &str) -> Result<ServicePermission, String> {
    let mut rights = ServicePermission::default();
    let expected = || {
        "expected discover, register, operate, read-config, write-config or secrets, or several with commas".to_owned()
    };
    for name in quorate_types::input::list(text) {
        let mut all = quorate_auth::ServiceRight::ALL.into_iter();
        let right = all.find(|right| quorate_types::input::is_name(name, &right.to_string()));
        *right.ok_or_else(expected)?.field(&mut rights) = true;
    }
    if role_json::service_rights(&rights).is_empty() {
        return Err(expected());
    }
    Ok(rights)
}

/// A key and an end, as in requests.
type KeyRange = (Vec<u8>, Vec<u8>);

impl Keys {
    fn ranges(self) -> Result<Vec<KeyRange>, Failure> {
        if !self.queue {
            return Ok(vec![self.range()?]);
        }
        let name = self.key.to_string_lossy();
        check_name("queue", &name).map_err(|error| crate::failure(&error))?;
        let prefixes = [format!("{name}/"), state_prefix("queue", &name)];
        Ok(prefixes
            .map(|prefix| role_json::prefix_range(prefix.into()))
            .into())
    }

    /// The key and the range's end, as etcdctl sends them.
    fn range(self) -> Result<(Vec<u8>, Vec<u8>), Failure> {
        let key = self.key.into_vec();
        if key.is_empty() && (self.prefix || self.from_key) {
            return Ok((UNBOUNDED.to_vec(), UNBOUNDED.to_vec()));
        }
        if key.is_empty() {
            let why = "the key is empty; for all keys, add --prefix";
            return Err(usage(why));
        }
        let end = match self.end {
            Some(end) => end.into_vec(),
            None if self.prefix => prefix_end(&key),
            None if self.from_key => UNBOUNDED.to_vec(),
            None => Vec::new(),
        };
        Ok((key, end))
    }
}

impl Services {
    fn scope(&self, connection: &Connection) -> ServiceScope {
        let namespace = if self.all_namespaces {
            "*"
        } else {
            &connection.namespace
        };
        role_json::service_scope(namespace, &self.service, self.prefix)
    }
}
