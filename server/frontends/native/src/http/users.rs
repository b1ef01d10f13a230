//! Users, their passwords and their roles, for root. A name is a parameter, since a browser cannot put `..` in a path.

use axum::Json;
use quorate_auth::AuthError;
use quorate_proto::authpb::UserAddOptions;
use quorate_proto::etcdserverpb as pb;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Given, NoQuery};
use quorate_server_api::http::routing::Routes;
use quorate_server_base::service_error::{EtcdError, Kind, ServiceError};
use quorate_server_service::Service;
use quorate_server_service::browse::users::{NameSearch, User, UserPage};
use quorate_types::ErrorCode;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use super::call::{Call, RawReply, Reply};
use super::key_query::respond;
use super::{fields, page};

pub(super) type Changed = Reply<AccessChanged>;

pub(super) fn routes() -> Routes<Service> {
    vec![
        routes!(list_users, add_user),
        routes!(get_user, delete_user),
        routes!(set_password),
        routes!(grant_role, revoke_role),
    ]
}

/// The outcome of a change of users or roles.
#[derive(Serialize, ToSchema)]
pub(super) struct AccessChanged {
    /// etcd's auth revision after the change.
    auth_revision: u64,
}

/// Awaits a change of users or roles.
pub(super) async fn changed<T>(
    service: &Service,
    change: impl Future<Output = Result<T, ServiceError>>,
) -> Changed {
    Box::pin(change).await.map_err(precise)?;
    let auth_revision = service.auth_revision();
    Ok(Json(AccessChanged { auth_revision }))
}

/// etcd reports a missing name and a taken one with the same code.
pub(super) fn precise(status: ServiceError) -> HttpError {
    let Kind::Rejected(EtcdError::Auth(known)) = status.kind() else {
        return status.into();
    };
    match known {
        AuthError::InvalidManagement => HttpError::invalid(
            "the user root and its role cannot be removed while authentication is enabled",
        ),
        AuthError::UserNotFound => HttpError::new(ErrorCode::NotFound, "the user does not exist"),
        AuthError::RoleNotFound => HttpError::new(ErrorCode::NotFound, "the role does not exist"),
        known => HttpError::new(
            known.error_code(),
            known.message().trim_start_matches("etcdserver: "),
        ),
    }
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct UserSearch {
    /// A part of the name, in any case.
    search: String,
    /// Only the users who have this role.
    role: String,
    /// The most users, up to 200.
    #[serde(deserialize_with = "fields::count")]
    #[param(default = 50)]
    limit: u32,
    /// `next` of the previous page.
    after: String,
}

/// Lists users.
///
/// Needs the role `root`.
#[utoipa::path(get, path = "/v1/users", params(UserSearch), responses((status = 200, body = UserPage)))]
async fn list_users(Call(service, caller): Call, Asked(query): Asked<UserSearch>) -> RawReply {
    let search = NameSearch {
        search: query.search,
        after: query.after,
        limit: page::size(query.limit),
    };
    respond(|| service.list_users(&caller, &search, &query.role)).await
}

/// A new user.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(examples(json!({"name": "example", "password": "correct horse"})))]
struct UserAddition {
    name: String,
    /// At most 72 bytes. Without one, the user can log in only with a client certificate.
    password: Option<String>,
}

/// Creates a user without roles.
///
/// Needs the role `root`.
#[utoipa::path(post, path = "/v1/users", request_body = UserAddition, responses((status = 200, body = AccessChanged)))]
async fn add_user(
    Call(service, caller): Call,
    Asked(NoQuery {}): Asked<NoQuery>,
    Given(body): Given<Value>,
) -> Changed {
    let UserAddition { name, password } =
        secret(body, r#"{"name": "NAME", "password": "PASSWORD"}"#)?;
    if name.is_empty() {
        return Err(HttpError::invalid("the user name is empty"));
    }
    let no_password = password.is_none();
    let request = pb::AuthUserAddRequest {
        name,
        password: password.map(not_empty).transpose()?.unwrap_or_default(),
        options: Some(UserAddOptions { no_password }),
        ..Default::default()
    };
    changed(&service, service.user_add(&caller, request)).await
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct OneUser {
    /// The user's name.
    #[param(example = "example")]
    name: String,
}

/// Reads a user.
///
/// Needs the role `root`.
#[utoipa::path(get, path = "/v1/user", params(OneUser), responses((status = 200, body = User)))]
async fn get_user(Call(service, caller): Call, Asked(query): Asked<OneUser>) -> Reply<User> {
    let user = service.get_user(&caller, &query.name).await;
    user.map(Json).map_err(precise)
}

/// Deletes a user, which ends its logins and streams.
///
/// Needs the role `root`.
#[utoipa::path(delete, path = "/v1/user", params(OneUser), responses((status = 200, body = AccessChanged)))]
async fn delete_user(Call(service, caller): Call, Asked(query): Asked<OneUser>) -> Changed {
    let request = pb::AuthUserDeleteRequest { name: query.name };
    changed(&service, service.user_delete(&caller, request)).await
}

/// A user's next password.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(examples(json!({"password": "battery staple"})))]
struct UserPassword {
    /// At most 72 bytes.
    password: String,
}

/// Sets a user's password, which ends the logins with the old one.
///
/// Needs the role `root`.
#[utoipa::path(put, path = "/v1/user/password", params(OneUser), request_body = UserPassword, responses((status = 200, body = AccessChanged)))]
async fn set_password(
    Call(service, caller): Call,
    Asked(query): Asked<OneUser>,
    Given(body): Given<Value>,
) -> Changed {
    let UserPassword { password } = secret(body, r#"{"password": "PASSWORD"}"#)?;
    let request = pb::AuthUserChangePasswordRequest {
        name: query.name,
        password: not_empty(password)?,
        ..Default::default()
    };
    changed(&service, service.user_change_password(&caller, request)).await
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct UserRole {
    /// The user's name.
    #[param(example = "example")]
    name: String,
    /// The role's name.
    #[param(example = "example")]
    role: String,
}

/// Gives a user a role.
///
/// Needs the role `root`.
#[utoipa::path(put, path = "/v1/user/role", params(UserRole), responses((status = 200, body = AccessChanged)))]
async fn grant_role(Call(service, caller): Call, Asked(query): Asked<UserRole>) -> Changed {
    let UserRole { name: user, role } = query;
    let request = pb::AuthUserGrantRoleRequest { user, role };
    changed(&service, service.user_grant_role(&caller, request)).await
}

/// Takes a role from a user.
///
/// Needs the role `root`.
#[utoipa::path(delete, path = "/v1/user/role", params(UserRole), responses((status = 200, body = AccessChanged)))]
async fn revoke_role(Call(service, caller): Call, Asked(query): Asked<UserRole>) -> Changed {
    let UserRole { name, role } = query;
    let request = pb::AuthUserRevokeRoleRequest { name, role };
    changed(&service, service.user_revoke_role(&caller, request)).await
}

/// Reads a body with a password. serde's errors would quote it.
fn secret<T: DeserializeOwned>(body: Value, expected: &str) -> Result<T, HttpError> {
    serde_json::from_value(body)
        .map_err(|_| HttpError::invalid(format!("invalid request body: expected {expected}")))
}

fn not_empty(password: String) -> Result<String, HttpError> {
    let password = Some(password).filter(|password| !password.is_empty());
    password.ok_or_else(|| HttpError::invalid("the password is empty"))
}
