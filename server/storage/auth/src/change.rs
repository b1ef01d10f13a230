//! Applies a change of users, roles or rights: all of it, or nothing.
//!
//! Every member applies the same changes, so the rules and limits here are part of cluster version 3. Those for
//! [`External`] credentials are part of version 5, before which none is proposed.

use std::collections::BTreeMap;

use prost::Message;
use quorate_proto::authpb::Permission;
use quorate_proto::convert;
use quorate_proto::log::{
    AuthRole, AuthSettings, AuthUser, RoleKeys, RoleServices, ServiceIdentity,
};
use quorate_proto::v1::ServicePermission;

use crate::external::awaits_person;
use crate::services::{ALL_NAMESPACES, Scope};
use crate::state::{ROLES, SETTINGS, USERS};
use crate::{AuthError, AuthState, Change, External, ROOT, Role, User};
use crate::{all_services, service_role, service_user};

/// The most users.
pub const MAX_USERS: usize = 10_000;
/// The most roles.
pub const MAX_ROLES: usize = 10_000;
/// The most roles of one user.
pub const MAX_ROLES_PER_USER: usize = 100;
/// The most permissions of one role, on keys and services together.
pub const MAX_PERMISSIONS_PER_ROLE: usize = 1_000;
/// The size of all users and roles.
pub const MAX_BYTES: usize = 16 << 20;

/// The new content of catalog documents by name; `None` deletes one.
pub type DocumentChanges = BTreeMap<String, Option<Vec<u8>>>;

impl AuthState {
    /// The state after a change, and the documents that differ. There are none if the change has no effect.
    ///
    /// # Errors
    /// The change does not fit this state, or exceeds a limit.
    pub fn apply(&self, change: Change) -> Result<(Self, DocumentChanges), AuthError> {
        let mut edit = Edit {
            state: self.clone(),
            documents: DocumentChanges::new(),
            has_changed_group: false,
        };
        if !matches!(change, Change::Enable(_)) {
            edit.state.revision = self.revision.saturating_add(1);
        }
        edit.change(change)?;
        let (mut state, mut documents) = (edit.state, edit.documents);
        if edit.has_changed_group {
            state.update_group_roles();
        }
        if documents.is_empty() && state.is_enabled() == self.is_enabled() {
            return Ok((self.clone(), documents));
        }
        if state.bytes > MAX_BYTES.max(self.bytes) {
            return Err(AuthError::TooLarge);
        }
        let settings = AuthSettings {
            revision: state.revision,
            token_key: state.token_key().unwrap_or_default().to_vec(),
        };
        documents.insert(SETTINGS.to_owned(), Some(settings.encode_to_vec()));
        Ok((state, documents))
    }
}

/// A change in progress, on a copy that has the next revision.
struct Edit {
    state: AuthState,
    documents: DocumentChanges,
    has_changed_group: bool,
}

impl Edit {
    fn change(&mut self, change: Change) -> Result<(), AuthError> {
        match change {
            Change::Enable(key) => self.enable(key),
            Change::Disable(_) => {
                self.state.token_key = None;
                Ok(())
            }
            Change::AddUser(new) => self.add_user(&new.user, new.password_hash),
            Change::DeleteUser(name) => {
                self.protect(name == ROOT)?;
                self.user(&name)?;
                self.set_user(&name, None);
                Ok(())
            }
            Change::ChangePassword(new) => self.change_password(&new.user, new.password_hash),
            Change::GrantRole(grant) => self.grant_role(&grant.user, &grant.role),
            Change::RevokeRole(grant) => self.revoke_role(&grant.user, &grant.role),
            Change::AddRole(name) => self.add_role(&name, AuthRole::default()),
            Change::DeleteRole(name) => self.delete_role(&name),
            Change::GrantKeys(grant) => self.grant_keys(&grant.role, given(grant.permission)?),
            Change::RevokeKeys(grant) => {
                let revoked = given(grant.permission)?;
                self.revoke(&grant.role, |role| {
                    role.keys.retain(|own| range(own) != range(&revoked));
                })
            }
            Change::GrantServices(grant) => {
                self.grant_services(&grant.role, given(grant.permission)?)
            }
            Change::RevokeServices(grant) => {
                let revoked = given(grant.permission)?;
                self.revoke(&grant.role, |role| {
                    let services = &mut role.services;
                    services.retain(|own| Scope::of(own) != Scope::of(&revoked));
                })
            }
            Change::AddServiceIdentity(identity) => self.add_service_identity(identity),
        }
    }

    fn enable(&mut self, key: Vec<u8>) -> Result<(), AuthError> {
        if self.state.is_enabled() {
            return Ok(());
        }
        let root = self.state.user(ROOT).ok_or(AuthError::RootUserMissing)?;
        if !root.is_root() {
            return Err(AuthError::RootRoleMissing);
        }
        if key.is_empty() {
            return Err(AuthError::InvalidManagement);
        }
        self.state.token_key = Some(key.into());
        Ok(())
    }

    /// Root must stay root while authentication is enabled.
    fn protect(&self, demotes_root: bool) -> Result<(), AuthError> {
        if demotes_root && self.state.is_enabled() {
            return Err(AuthError::InvalidManagement);
        }
        Ok(())
    }

    fn add_user(&mut self, name: &str, password_hash: String) -> Result<(), AuthError> {
        if name.is_empty() {
            return Err(AuthError::UserEmpty);
        }
        if let Some(existing) = self.state.user(name) {
            // Adding a group can be repeated, so a client that succeeds knows that the name is a group's.
            if existing.is_group() && existing.password_hash() == password_hash {
                return Ok(());
            }
            return Err(AuthError::UserExists);
        }
        if self.state.users.size() >= MAX_USERS {
            return Err(AuthError::TooManyUsers);
        }
        let user = AuthUser {
            password_hash,
            generation: self.state.revision,
            roles: Vec::new(),
            created: self.state.revision,
        };
        self.set_user(name, Some(user));
        Ok(())
    }

    fn change_password(&mut self, name: &str, password_hash: String) -> Result<(), AuthError> {
        let old = self.user(name)?;
        let before = External::decode(&old.password_hash);
        match (before, External::decode(&password_hash)) {
            (Some(External::Group), _) | (_, Some(External::Group)) => {
                return Err(AuthError::InvalidManagement);
            }
            (Some(before), Some(after)) if before == after => return Ok(()),
            (
                Some(External::Person {
                    subject: before, ..
                }),
                Some(External::Person { subject: after, .. }),
            ) if before == after => {}
            (None, Some(External::Person { .. })) if awaits_person(name, &old.password_hash) => {}
            // A login never takes over another user.
            (_, Some(External::Person { .. })) => return Err(AuthError::UserExists),
            _ => {}
        }
        let user = AuthUser {
            password_hash,
            generation: self.state.revision,
            ..old
        };
        self.set_user(name, Some(user));
        Ok(())
    }

    fn grant_role(&mut self, name: &str, role: &str) -> Result<(), AuthError> {
        let mut user = self.user(name)?;
        if role != ROOT && self.state.role(role).is_none() {
            return Err(AuthError::RoleNotFound);
        }
        if let Err(place) = user.roles.binary_search_by(|own| own.as_str().cmp(role)) {
            if user.roles.len() >= MAX_ROLES_PER_USER {
                return Err(AuthError::TooManyGrants);
            }
            user.roles.insert(place, role.to_owned());
            self.set_user(name, Some(user));
        }
        Ok(())
    }

    fn revoke_role(&mut self, name: &str, role: &str) -> Result<(), AuthError> {
        self.protect(name == ROOT && role == ROOT)?;
        let mut user = self.user(name)?;
        let place = user.roles.iter().position(|own| own == role);
        user.roles.remove(place.ok_or(AuthError::RoleNotGranted)?);
        self.set_user(name, Some(user));
        Ok(())
    }

    fn add_role(&mut self, name: &str, role: AuthRole) -> Result<(), AuthError> {
        if name.is_empty() {
            return Err(AuthError::RoleEmpty);
        }
        if self.state.role(name).is_some() {
            return Err(AuthError::RoleExists);
        }
        if self.state.roles.size() >= MAX_ROLES {
            return Err(AuthError::TooManyRoles);
        }
        self.set_role(name, Some(role));
        Ok(())
    }

    fn delete_role(&mut self, name: &str) -> Result<(), AuthError> {
        self.protect(name == ROOT)?;
        self.role(name)?;
        self.set_role(name, None);
        let users = self.state.users.clone();
        let is_granted = |user: &User| user.stored.roles.iter().any(|own| own == name);
        let mut holders = users.iter().filter(|(_, user)| is_granted(user));
        holders.try_for_each(|(user, _)| self.revoke_role(user, name))
    }

    /// Replaces a permission on exactly the same range.
    fn grant_keys(&mut self, name: &str, granted: Permission) -> Result<(), AuthError> {
        let (key, end) = range(&granted);
        if key.is_empty() || !(end.is_empty() || end == [0] || key < end) {
            return Err(AuthError::InvalidManagement);
        }
        let mut role = self.role(name)?;
        role.keys.retain(|own| range(own) != (key, end));
        let place = role.keys.partition_point(|own| &own.key[..] <= key);
        role.keys.insert(place, granted);
        self.grant(name, role)
    }

    /// Replaces a permission on exactly the same services.
    fn grant_services(&mut self, name: &str, granted: ServicePermission) -> Result<(), AuthError> {
        let scope = given(Scope::of(&granted))?;
        let mut role = self.role(name)?;
        let services = &mut role.services;
        services.retain(|own| Scope::of(own) != Some(scope));
        let place = services.partition_point(|own| Scope::of(own) < Some(scope));
        let scope = Some(scope.into());
        services.insert(place, ServicePermission { scope, ..granted });
        self.grant(name, role)
    }

    fn grant(&mut self, name: &str, role: AuthRole) -> Result<(), AuthError> {
        if permissions(&role) > MAX_PERMISSIONS_PER_ROLE {
            return Err(AuthError::TooManyPermissions);
        }
        self.set_role(name, Some(role));
        Ok(())
    }

    fn revoke(&mut self, name: &str, remove: impl FnOnce(&mut AuthRole)) -> Result<(), AuthError> {
        let mut role = self.role(name)?;
        let before = permissions(&role);
        remove(&mut role);
        if permissions(&role) == before {
            return Err(AuthError::PermissionNotGranted);
        }
        self.set_role(name, Some(role));
        Ok(())
    }

    /// Can be repeated. It never takes over a user or a role that has the same name for another reason.
    fn add_service_identity(&mut self, identity: ServiceIdentity) -> Result<(), AuthError> {
        let service = convert::service_key(identity.service.as_ref());
        let service = service.map_err(|_| AuthError::InvalidManagement)?;
        let (user, role) = (service_user(&service), service_role(&service));
        let scope = Scope::new(service.namespace(), service.name(), false);
        let is_own = |permission: &ServicePermission| Scope::of(permission) == Some(scope);
        let existing = self.state.role(&role);
        if !existing.is_some_and(|role| role.services().iter().any(is_own)) {
            let discover = ServicePermission {
                scope: Some(all_services(ALL_NAMESPACES)),
                discover: true,
                ..ServicePermission::default()
            };
            let register = ServicePermission {
                scope: Some(scope.into()),
                discover: true,
                register: true,
                ..ServicePermission::default()
            };
            let new = AuthRole {
                keys: Vec::new(),
                services: vec![discover, register],
            };
            self.add_role(&role, new)?;
        }
        let existing = self.state.user(&user);
        if user == ROOT {
            Err(AuthError::InvalidManagement)
        } else if !existing.is_some_and(|user| user.has_role(&role)) {
            self.add_user(&user, identity.password_hash)?;
            self.grant_role(&user, &role)
        } else if identity.password_hash.is_empty() {
            Ok(())
        } else {
            self.change_password(&user, identity.password_hash)
        }
    }

    fn user(&self, name: &str) -> Result<AuthUser, AuthError> {
        let user = self.state.user(name).ok_or(AuthError::UserNotFound)?;
        Ok(user.stored.clone())
    }

    fn role(&self, name: &str) -> Result<AuthRole, AuthError> {
        let role = self.state.role(name).ok_or(AuthError::RoleNotFound)?;
        Ok(role.stored.clone())
    }

    fn set_user(&mut self, name: &str, user: Option<AuthUser>) {
        let old = self.state.user(name);
        // A new group has no roles yet.
        self.has_changed_group |= old.is_some_and(User::is_group);
        let old = old.map(|old| old.stored.encoded_len());
        self.write(USERS, name, old, user.as_ref().map(Message::encode_to_vec));
        if let Some(user) = user {
            let user = self.state.with_group_roles(User::new(user));
            self.state.users.insert_mut(name.to_owned(), user);
        } else {
            self.state.users.remove_mut(name);
        }
    }

    fn set_role(&mut self, name: &str, role: Option<AuthRole>) {
        let old = self.state.role(name).map(|old| old.stored.encoded_len());
        self.write(ROLES, name, old, role.as_ref().map(Message::encode_to_vec));
        if let Some(role) = role.map(Role::new) {
            self.state.roles.insert_mut(name.to_owned(), role);
        } else {
            self.state.roles.remove_mut(name);
        }
    }

    fn write(&mut self, kind: &str, name: &str, old_size: Option<usize>, new: Option<Vec<u8>>) {
        self.state.bytes += new.as_ref().map_or(0, |new| name.len() + new.len());
        self.state.bytes -= old_size.map_or(0, |size| name.len() + size);
        self.documents.insert(format!("{kind}{name}"), new);
    }
}

fn given<T>(permission: Option<T>) -> Result<T, AuthError> {
    permission.ok_or(AuthError::PermissionNotGiven)
}

fn range(permission: &Permission) -> (&[u8], &[u8]) {
    (&permission.key, &permission.range_end)
}

fn permissions(role: &AuthRole) -> usize {
    role.keys.len() + role.services.len()
}

impl AuthState {
    /// Extends a grant by the rights that its role already has on exactly the same keys or services.
    pub fn keep_granted_rights(&self, change: &mut Change) {
        match change {
            Change::GrantKeys(RoleKeys {
                role,
                permission: Some(new),
            }) => {
                let mut granted = self.role(role).into_iter().flat_map(Role::keys);
                if granted.any(|old| range(old) == range(new) && old.perm_type != new.perm_type) {
                    new.set_perm_type(quorate_proto::authpb::permission::Type::Readwrite);
                }
            }
            Change::GrantServices(RoleServices {
                role,
                permission: Some(new),
            }) => {
                let mut granted = self.role(role).into_iter().flat_map(Role::services);
                let old = granted.find(|old| Scope::of(old) == Scope::of(new));
                for right in old.into_iter().flat_map(crate::ServiceRight::named_in) {
                    *right.field(new) = true;
                }
            }
            _ => {}
        }
    }
}
