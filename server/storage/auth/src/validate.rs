//! Checks the input of a change before it is proposed, and describes it for the audit log.

use quorate_proto::authpb::Permission;
use quorate_proto::authpb::permission::Type;
use quorate_proto::convert;
use quorate_proto::log::UserPassword;
use quorate_proto::v1::ServicePermission;
use quorate_types::{DEFAULT_NAMESPACE, Error, ErrorCode, ServiceKey};

use crate::services::{ALL_NAMESPACES, Scope};
use crate::{Change, External, GROUP_PREFIX, ROOT, service_user};

/// The longest name of a user or a role.
pub const MAX_NAME_BYTES: usize = 1_024;
/// The longest key in a permission.
pub const MAX_KEY_BYTES: usize = 4_096;

/// Checks what does not depend on the state, and has no error text in etcd.
///
/// # Errors
/// `InvalidArgument`.
pub fn validate(change: &Change) -> Result<(), Error> {
    match change {
        Change::AddUser(new) => check_name("user", &new.user).and_then(|()| check_credential(new)),
        Change::ChangePassword(new) => check_credential(new),
        Change::AddRole(name) => check_name("role", name),
        Change::GrantKeys(grant) => grant.permission.iter().try_for_each(check_keys),
        Change::GrantServices(grant) => grant.permission.iter().try_for_each(check_services),
        Change::AddServiceIdentity(identity) => {
            if service_user(&convert::service_key(identity.service.as_ref())?) == ROOT {
                return invalid(
                    "the identity of a service cannot be the user root; rename the service",
                );
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

fn check_name(kind: &str, name: &str) -> Result<(), Error> {
    if name.len() > MAX_NAME_BYTES || name.contains(char::is_control) {
        return invalid(format!(
            "a {kind} name must be at most {MAX_NAME_BYTES} bytes long, without control characters"
        ));
    }
    Ok(())
}

fn check_credential(new: &UserPassword) -> Result<(), Error> {
    let is_object_name = |name: &str| {
        let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.');
        (1..=253).contains(&name.len()) && name.bytes().all(is_allowed)
    };
    match External::decode(&new.password_hash) {
        Some(_) if new.user == ROOT => {
            invalid("the user root logs in only with a password or a certificate; use another user")
        }
        Some(External::Group)
            if new
                .user
                .strip_prefix(GROUP_PREFIX)
                .is_none_or(str::is_empty) =>
        {
            invalid(format!("a group must be named {GROUP_PREFIX}NAME"))
        }
        Some(External::ServiceAccount { account, .. }) => match account.split_once('/') {
            Some((namespace, name)) if is_object_name(namespace) && is_object_name(name) => Ok(()),
            _ => invalid("a service account must be given as NAMESPACE/NAME, in lower case"),
        },
        _ => Ok(()),
    }
}

fn check_keys(permission: &Permission) -> Result<(), Error> {
    if Type::try_from(permission.perm_type).is_err() {
        return invalid("the type of a permission must be READ, WRITE or READWRITE");
    }
    if permission.key.len().max(permission.range_end.len()) > MAX_KEY_BYTES {
        return invalid(format!(
            "a key in a permission must be at most {MAX_KEY_BYTES} bytes long; grant a shorter prefix"
        ));
    }
    Ok(())
}

fn check_services(permission: &ServicePermission) -> Result<(), Error> {
    if rights_text(permission).is_empty() {
        return invalid(
            "the permission has no right; give one such as discover, register or operate",
        );
    }
    let Some(scope) = Scope::of(permission) else {
        return invalid("the permission names no service");
    };
    // A prefix of a valid name is a valid name, unless it is empty.
    let name = match scope.name {
        "" if scope.prefix => "any",
        name => name,
    };
    let namespace = match scope.namespace {
        ALL_NAMESPACES => DEFAULT_NAMESPACE,
        namespace => namespace,
    };
    ServiceKey::new(namespace, name).map(drop)
}

fn invalid(why: impl Into<String>) -> Result<(), Error> {
    Err(Error::new(ErrorCode::InvalidArgument, why))
}

/// A short imperative, without secrets. Names are not escaped.
#[must_use]
pub fn describe(change: &Change) -> String {
    let keys = |permission: &Option<Permission>| match permission {
        Some(one) if one.range_end.is_empty() => format!("key {}", one.key.escape_ascii()),
        Some(one) => {
            let (start, end) = (one.key.escape_ascii(), one.range_end.escape_ascii());
            format!("keys [{start}, {end})")
        }
        None => "no key".to_owned(),
    };
    let services = |permission: &Option<ServicePermission>| {
        let scope = permission.as_ref().and_then(Scope::of);
        scope.map_or("no service".to_owned(), |scope| format!("service {scope}"))
    };
    if let Change::AddUser(new) | Change::ChangePassword(new) = change {
        let user = &new.user;
        match External::set_by(change) {
            Some(External::Group) => return format!("add group {user}"),
            Some(External::Person { groups, .. }) => {
                return format!("set the groups of user {user} to [{}]", groups.join(", "));
            }
            Some(External::ServiceAccount { account, .. }) => {
                return format!("bind user {user} to service account {account}");
            }
            None => {}
        }
    }
    // The role comes first: a long key must not push it out of a truncated record.
    match change {
        Change::Enable(_) => "enable authentication".to_owned(),
        Change::Disable(_) => "disable authentication".to_owned(),
        Change::AddUser(new) => format!("add user {}", new.user),
        Change::DeleteUser(name) => format!("delete user {name}"),
        Change::ChangePassword(new) => format!("change the password of user {}", new.user),
        Change::GrantRole(grant) => format!("grant role {} to user {}", grant.role, grant.user),
        Change::RevokeRole(grant) => format!("revoke role {} from user {}", grant.role, grant.user),
        Change::AddRole(name) => format!("add role {name}"),
        Change::DeleteRole(name) => format!("delete role {name}"),
        Change::GrantKeys(grant) => {
            let kind = grant.permission.as_ref().map(Permission::perm_type);
            let kind = kind.unwrap_or_default().as_str_name().to_lowercase();
            let keys = keys(&grant.permission);
            format!("grant role {} {kind} on {keys}", grant.role)
        }
        Change::RevokeKeys(grant) => {
            let keys = keys(&grant.permission);
            format!("revoke the permission of role {} on {keys}", grant.role)
        }
        Change::GrantServices(grant) => {
            let rights = grant.permission.as_ref().map(rights_text);
            let (rights, services) = (rights.unwrap_or_default(), services(&grant.permission));
            format!("grant role {} {rights} on {services}", grant.role)
        }
        Change::RevokeServices(grant) => {
            let services = services(&grant.permission);
            format!("revoke the permission of role {} on {services}", grant.role)
        }
        Change::AddServiceIdentity(identity) => {
            let service = convert::service_key(identity.service.as_ref());
            let service = service.map(|service| service.to_string());
            format!(
                "create the identity of service {}",
                service.unwrap_or_default()
            )
        }
    }
}

fn rights_text(permission: &ServicePermission) -> String {
    let rights = crate::ServiceRight::named_in(permission);
    Vec::from_iter(rights.map(|right| right.to_string())).join(",")
}
