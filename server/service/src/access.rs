//! `quorate.v1.Access`: the rights of roles on services, service identities, and who the caller is.

use quorate_auth::{AuthError, AuthState, Change, ROOT, service_role, service_user};
use quorate_proto::log::{RoleServices, ServiceIdentity};
use quorate_proto::{convert, v1};
use quorate_server_base::service_error::{ServiceError, from_error};

use super::{Caller, Service};

impl Service {
    pub async fn who_am_i(
        &self,
        caller: &Caller,
        _: v1::WhoAmIRequest,
    ) -> Result<v1::WhoAmIResponse, ServiceError> {
        let user = self.registry().user(caller)?;
        let (state, name) = (self.auth().state(), user.identity().name());
        let roles = roles(&state, name).iter();
        Ok(v1::WhoAmIResponse {
            auth_enabled: state.is_enabled(),
            user: name.unwrap_or_default().to_owned(),
            roles: roles.map(|name| role_rights(&state, name)).collect(),
            auth_revision: state.revision(),
        })
    }

    /// This member's name, and whether it has a leader.
    pub fn name_and_has_leader(&self, caller: &Caller) -> Result<(String, bool), ServiceError> {
        self.registry().user(caller)?;
        let member = self.admit_anyone(caller)?;
        Ok((member.options().name.clone(), member.has_leader()))
    }

    pub async fn service_rights(
        &self,
        caller: &Caller,
        request: v1::ServiceRightsRequest,
    ) -> Result<v1::ServiceRightsResponse, ServiceError> {
        let user = self.registry().user(caller)?;
        let state = self.auth().state();
        if !user.is_root() && !roles(&state, user.identity().name()).contains(&request.role) {
            return Err(from_error(AuthError::PermissionDenied.into()));
        }
        let permissions = match state.role(&request.role) {
            Some(role) => role.services().to_vec(),
            None if request.role == ROOT => Vec::new(),
            None => {
                return Err(quorate_server_base::service_error::denied(
                    AuthError::RoleNotFound,
                ));
            }
        };
        Ok(v1::ServiceRightsResponse { permissions })
    }

    pub async fn grant_service(
        &self,
        caller: &Caller,
        request: v1::GrantServiceRequest,
    ) -> Result<v1::GrantServiceResponse, ServiceError> {
        self.registry().user(caller)?;
        let v1::GrantServiceRequest { role, permission } = request;
        let change = Change::GrantServices(RoleServices { role, permission });
        self.change_auth(caller, change).await?;
        Ok(v1::GrantServiceResponse {})
    }

    pub async fn revoke_service(
        &self,
        caller: &Caller,
        request: v1::RevokeServiceRequest,
    ) -> Result<v1::RevokeServiceResponse, ServiceError> {
        self.registry().user(caller)?;
        let v1::RevokeServiceRequest { role, scope } = request;
        let permission = Some(v1::ServicePermission {
            scope,
            ..Default::default()
        });
        let change = Change::RevokeServices(RoleServices { role, permission });
        self.change_auth(caller, change).await?;
        Ok(v1::RevokeServiceResponse {})
    }

    pub async fn create_service_identity(
        &self,
        caller: &Caller,
        request: v1::CreateServiceIdentityRequest,
    ) -> Result<v1::CreateServiceIdentityResponse, ServiceError> {
        self.registry().user(caller)?;
        // Before the password is hashed, which is costly.
        self.admit_root(caller).await?;
        let service = convert::service_key(request.service.as_ref())?;
        let password_hash = if request.password.is_empty() {
            String::new()
        } else {
            self.auth().hash_password(request.password).await?
        };
        let identity = ServiceIdentity {
            service: Some((&service).into()),
            password_hash,
        };
        self.change_auth(caller, Change::AddServiceIdentity(identity))
            .await?;
        Ok(v1::CreateServiceIdentityResponse {
            user: service_user(&service),
            role: service_role(&service),
        })
    }
}

fn roles<'a>(state: &'a AuthState, user: Option<&str>) -> &'a [String] {
    let user = user.and_then(|name| state.user(name));
    user.map_or(&[], |user| user.roles())
}

/// The permissions of a role; none if it does not exist.
pub(super) fn role_rights(state: &AuthState, name: &str) -> v1::RoleRights {
    let role = state.role(name);
    v1::RoleRights {
        name: name.to_owned(),
        keys: role.map_or_else(Vec::new, |role| role.keys().to_vec()),
        services: role.map_or_else(Vec::new, |role| role.services().to_vec()),
    }
}
