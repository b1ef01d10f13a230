//! `etcdserverpb.Auth`: logins, users, roles and their permissions on keys.

use std::sync::Arc;
use std::time::Duration;

use quorate_auth::{AuthError, AuthState, Change, External, ROOT, Rights};
use quorate_proto::authpb::{Permission, permission};
use quorate_proto::etcdserverpb as pb;
use quorate_proto::log::command::Op;
use quorate_proto::log::{RoleKeys, UserPassword, UserRole};
use quorate_server_base::service_error::{ServiceError, denied, from_code};
use quorate_server_node::auth::{imported_hash, new_token_key, random_text};
use quorate_store::EtcdError;
use quorate_types::ErrorCode;

use super::{Caller, Service};

/// Defines operations that only turn their request into a change.
macro_rules! changes {
    ($($name:ident($request:ident: $kind:ident) -> $response:ident = $change:expr;)*) => {$(
        pub async fn $name(&self, caller: &Caller, $request: pb::$kind) -> Result<pb::$response, ServiceError> {
            self.change_auth(caller, $change).await?;
            Ok(pb::$response { header: self.header() })
        }
    )*};
}

impl Service {
    /// Makes and audits a change for root.
    pub(super) async fn change_auth(
        &self,
        caller: &Caller,
        mut change: Change,
    ) -> Result<(), ServiceError> {
        let (member, identity) = self.admit_root(caller).await?;
        quorate_auth::validate(&change)?;
        if matches!(change, Change::Enable(_) | Change::Disable(_)) {
            let checked = self
                .auth()
                .exposure()
                .check(matches!(change, Change::Enable(_)));
            let restart = |why| format!("the members need other settings first: {why}");
            checked.map_err(|why| from_code(ErrorCode::FailedPrecondition, &restart(why)))?;
        }
        // Concurrent grants on one scope must each see the one before.
        let mut _granting = None;
        if caller.adds_rights {
            _granting = Some(self.grants().lock().await);
            member.require_quorum().await?;
            member.auth_state().keep_granted_rights(&mut change);
        }
        let action = quorate_auth::describe(&change);
        let inherited = super::sso::inherited_role(&member.auth_state(), &change);
        let changing = member.change_auth(identity.actor(), change);
        let changed = self.audited(caller, action, changing).await;
        changed.map_err(|error| match inherited {
            Some(why) if error.is(EtcdError::Auth(AuthError::RoleNotGranted)) => {
                from_code(ErrorCode::FailedPrecondition, &why)
            }
            _ => error,
        })
    }

    changes! {
        auth_enable(_request: AuthEnableRequest) -> AuthEnableResponse = Change::Enable(new_token_key()?);
        user_delete(request: AuthUserDeleteRequest) -> AuthUserDeleteResponse = Change::DeleteUser(request.name);
        user_grant_role(request: AuthUserGrantRoleRequest) -> AuthUserGrantRoleResponse =
            Change::GrantRole(UserRole { user: request.user, role: request.role });
        user_revoke_role(request: AuthUserRevokeRoleRequest) -> AuthUserRevokeRoleResponse =
            Change::RevokeRole(UserRole { user: request.name, role: request.role });
        role_add(request: AuthRoleAddRequest) -> AuthRoleAddResponse = Change::AddRole(request.name);
        role_delete(request: AuthRoleDeleteRequest) -> AuthRoleDeleteResponse = Change::DeleteRole(request.role);
        role_grant_permission(request: AuthRoleGrantPermissionRequest) -> AuthRoleGrantPermissionResponse =
            Change::GrantKeys(RoleKeys { role: request.name, permission: request.perm });
        role_revoke_permission(request: AuthRoleRevokePermissionRequest) -> AuthRoleRevokePermissionResponse =
            Change::RevokeKeys(RoleKeys {
                role: request.role,
                permission: Some(Permission { perm_type: 0, key: request.key, range_end: request.range_end }),
            });
    }

    pub async fn auth_disable(
        &self,
        caller: &Caller,
        _request: pb::AuthDisableRequest,
    ) -> Result<pb::AuthDisableResponse, ServiceError> {
        let (member, _) = self.admit_root(caller).await?;
        if quorate_server_base::authority::records::has_authority(&member.catalog()) {
            let why = "authentication cannot be disabled, because the cluster runs with --secure";
            return Err(from_code(ErrorCode::FailedPrecondition, why));
        }
        self.change_auth(caller, Change::Disable(true)).await?;
        let header = self.header();
        Ok(pb::AuthDisableResponse { header })
    }

    pub async fn user_add(
        &self,
        caller: &Caller,
        request: pb::AuthUserAddRequest,
    ) -> Result<pb::AuthUserAddResponse, ServiceError> {
        let password_hash = if request.options.is_some_and(|options| options.no_password) {
            String::new()
        } else {
            self.new_hash(caller, request.password, &request.hashed_password)
                .await?
        };
        let user = request.name;
        let change = Change::AddUser(UserPassword {
            user,
            password_hash,
        });
        self.change_auth(caller, change).await?;
        let header = self.header();
        Ok(pb::AuthUserAddResponse { header })
    }

    pub async fn user_change_password(
        &self,
        caller: &Caller,
        request: pb::AuthUserChangePasswordRequest,
    ) -> Result<pb::AuthUserChangePasswordResponse, ServiceError> {
        let password_hash = match (&*request.password, &*request.hashed_password) {
            // As in etcd, no login succeeds afterwards.
            ("", "") => String::new(),
            _ => {
                self.new_hash(caller, request.password, &request.hashed_password)
                    .await?
            }
        };
        let user = request.name;
        let (member, _) = self.admit_root(caller).await?;
        let state = member.auth_state();
        let existing = state.user(&user).and_then(|user| user.external());
        if matches!(existing, Some(External::Person { .. } | External::Group)) {
            let why = format!(
                "user {user:?} belongs to single sign-on, and can have no password; add another user with 'quorate user add'"
            );
            return Err(from_code(ErrorCode::FailedPrecondition, &why));
        }
        let change = Change::ChangePassword(UserPassword {
            user,
            password_hash,
        });
        self.change_auth(caller, change).await?;
        let header = self.header();
        Ok(pb::AuthUserChangePasswordResponse { header })
    }

    /// The hash of a new password. Only root can make this member compute one.
    async fn new_hash(
        &self,
        caller: &Caller,
        password: String,
        hashed: &str,
    ) -> Result<String, ServiceError> {
        self.admit_root(caller).await?;
        match hashed {
            "" => self.auth().hash_password(password).await,
            // Not base64, so etcd's clients never send these. Only a login sets a person's credential.
            hashed => match External::decode(hashed) {
                Some(External::Group) => Ok(hashed.to_owned()),
                Some(External::ServiceAccount { account, .. }) => {
                    let salt = &random_text()?;
                    Ok(External::ServiceAccount { salt, account }.encode())
                }
                _ => imported_hash(hashed),
            },
        }
    }

    /// Checks a password against this member's own copy, and returns a token with its lifetime. It needs no quorum.
    pub async fn log_in(
        &self,
        caller: &Caller,
        name: String,
        password: String,
    ) -> Result<(String, Duration), ServiceError> {
        // The user may have been added through another member a moment ago.
        let is_current = self.catch_up().await;
        let token = self
            .auth()
            .log_in(caller.login_source, name, password)
            .await;
        token.map_err(|error| if is_current { error } else { error.stale() })
    }

    /// Ends the caller's token at every member and edge node. Without a valid token, it does nothing.
    pub async fn log_out(&self, caller: &Caller) -> Result<(), ServiceError> {
        let member = self.site().member()?;
        if let Some(logout) = self.auth().logout(&caller.credentials, &member.catalog())? {
            member.propose_own(Op::Amend(logout)).await?;
            self.auth().apply_logouts(&member.catalog());
        }
        Ok(())
    }

    /// Needs a quorum, as in etcd, unless the caller accepts the local copy.
    pub async fn authenticate(
        &self,
        caller: &Caller,
        request: pb::AuthenticateRequest,
    ) -> Result<pb::AuthenticateResponse, ServiceError> {
        let pb::AuthenticateRequest { name, password } = request;
        let (token, _) = if caller.wants_local_login {
            self.log_in(caller, name, password).await?
        } else {
            self.admit_anyone(caller)?.read_barrier().await?;
            self.auth()
                .log_in(caller.login_source, name, password)
                .await?
        };
        let header = self.header();
        Ok(pb::AuthenticateResponse { header, token })
    }

    pub async fn auth_status(
        &self,
        caller: &Caller,
        _request: pb::AuthStatusRequest,
    ) -> Result<pb::AuthStatusResponse, ServiceError> {
        let member = self.admit_anyone(caller)?;
        member.read_barrier().await?;
        let state = member.auth_state();
        Ok(pb::AuthStatusResponse {
            header: self.header(),
            enabled: state.is_enabled(),
            auth_revision: state.revision(),
        })
    }

    /// For root, and for the user itself.
    pub async fn user_get(
        &self,
        caller: &Caller,
        request: pb::AuthUserGetRequest,
    ) -> Result<pb::AuthUserGetResponse, ServiceError> {
        let (_, identity) = self.admit_user(caller).await?;
        let is_own = identity.name() == Some(&request.name);
        let state = self.read_auth(caller, |_| is_own).await?;
        let user = state
            .user(&request.name)
            .ok_or_else(|| denied(AuthError::UserNotFound))?;
        Ok(pb::AuthUserGetResponse {
            header: self.header(),
            roles: user.roles().to_vec(),
        })
    }

    pub async fn user_list(
        &self,
        caller: &Caller,
        _request: pb::AuthUserListRequest,
    ) -> Result<pb::AuthUserListResponse, ServiceError> {
        let state = self.read_auth(caller, |_| false).await?;
        Ok(pb::AuthUserListResponse {
            header: self.header(),
            users: state.user_names().map(str::to_owned).collect(),
        })
    }

    /// For root, and for users who have the role.
    pub async fn role_get(
        &self,
        caller: &Caller,
        request: pb::AuthRoleGetRequest,
    ) -> Result<pb::AuthRoleGetResponse, ServiceError> {
        let state = self
            .read_auth(caller, |rights| rights.has_role(&request.role))
            .await?;
        let role = state
            .role(&request.role)
            .ok_or_else(|| denied(AuthError::RoleNotFound))?;
        let perm = match &*request.role {
            ROOT => vec![Permission {
                perm_type: permission::Type::Readwrite.into(),
                key: Vec::new(),
                range_end: vec![0],
            }],
            _ => role.keys().to_vec(),
        };
        let header = self.header();
        Ok(pb::AuthRoleGetResponse { header, perm })
    }

    pub async fn role_list(
        &self,
        caller: &Caller,
        _request: pb::AuthRoleListRequest,
    ) -> Result<pb::AuthRoleListResponse, ServiceError> {
        let state = self.read_auth(caller, |_| false).await?;
        Ok(pb::AuthRoleListResponse {
            header: self.header(),
            roles: state.role_names().map(str::to_owned).collect(),
        })
    }

    /// A linearizable read of the users and roles, for root and for a user who passes the check.
    pub(super) async fn read_auth(
        &self,
        caller: &Caller,
        is_allowed: impl Fn(&Rights<'_>) -> bool,
    ) -> Result<Arc<AuthState>, ServiceError> {
        let (member, identity) = self.admit_if(caller, &is_allowed).await?;
        member.read_barrier().await?;
        let state = member.auth_state();
        self.auth().recheck(&identity, is_allowed).map_err(denied)?;
        Ok(state)
    }
}
