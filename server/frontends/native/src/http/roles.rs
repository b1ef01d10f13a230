//! Roles and their permissions on keys and services, for root.

use axum::Json;
use quorate_proto::authpb::Permission;
use quorate_proto::authpb::permission::Type;
use quorate_proto::{etcdserverpb as pb, v1};
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Given, NoQuery};
use quorate_server_api::http::routing::Routes;
use quorate_server_base::bytes_json::AnyBytes;
use quorate_server_base::role_json::{
    KeyRight, Role, ServiceRight, UNBOUNDED, prefix_range, service_scope,
};
use quorate_server_service::Service;
use quorate_server_service::browse::users::{NameSearch, RolePage};
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use super::call::{Call, RawReply, Reply};
use super::key_query::respond;
use super::users::{AccessChanged, Changed, changed, precise};
use super::{fields, page};

pub(super) fn routes() -> Routes<Service> {
    vec![
        routes!(list_roles, add_role),
        routes!(get_role, delete_role),
        routes!(set_key_rights),
        routes!(set_service_rights),
    ]
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct RoleSearch {
    /// A part of the name, in any case.
    search: String,
    /// The most roles, up to 200.
    #[serde(deserialize_with = "fields::count")]
    #[param(default = 50)]
    limit: u32,
    /// `next` of the previous page.
    after: String,
}

/// Lists roles.
///
/// Needs the role `root`.
#[utoipa::path(get, path = "/v1/roles", params(RoleSearch), responses((status = 200, body = RolePage)))]
async fn list_roles(Call(service, caller): Call, Asked(query): Asked<RoleSearch>) -> RawReply {
    let search = NameSearch {
        search: query.search,
        after: query.after,
        limit: page::size(query.limit),
    };
    respond(|| service.list_roles(&caller, &search)).await
}

/// A new role.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(examples(json!({"name": "example"})))]
struct RoleAddition {
    name: String,
}

/// Creates a role without permissions.
///
/// Needs the role `root`.
#[utoipa::path(post, path = "/v1/roles", request_body = RoleAddition, responses((status = 200, body = AccessChanged)))]
async fn add_role(
    Call(service, caller): Call,
    Asked(NoQuery {}): Asked<NoQuery>,
    Given(body): Given<RoleAddition>,
) -> Changed {
    let request = pb::AuthRoleAddRequest { name: body.name };
    changed(&service, service.role_add(&caller, request)).await
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct OneRole {
    /// The role's name.
    #[param(example = "example")]
    name: String,
}

/// Reads a role's permissions.
///
/// Needs the role `root`.
#[utoipa::path(get, path = "/v1/role", params(OneRole), responses((status = 200, body = Role)))]
async fn get_role(Call(service, caller): Call, Asked(query): Asked<OneRole>) -> Reply<Role> {
    let role = service.get_role(&caller, &query.name).await;
    role.map(Json).map_err(precise)
}

/// Deletes a role, and takes it from its users.
///
/// Needs the role `root`.
#[utoipa::path(delete, path = "/v1/role", params(OneRole), responses((status = 200, body = AccessChanged)))]
async fn delete_role(Call(service, caller): Call, Asked(query): Asked<OneRole>) -> Changed {
    let request = pb::AuthRoleDeleteRequest { role: query.name };
    changed(&service, service.role_delete(&caller, request)).await
}

/// Rights on a key, a prefix or a range.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(examples(json!({"rights": ["read"], "key": "/config/", "prefix": true})))]
struct KeyGrant {
    /// Empty revokes the permission.
    rights: Vec<KeyRight>,
    /// The key, the prefix, or the first key of the range.
    key: AnyBytes,
    /// The end of the range, which is not part of it; `"\u0000"` for no end.
    range_end: Option<AnyBytes>,
    /// Whether `key` is a prefix. An empty prefix is all keys.
    #[serde(default)]
    prefix: bool,
    /// Whether the role keeps the rights that it has on exactly this scope.
    #[serde(default)]
    add: bool,
}

/// Grants, replaces or revokes a role's permission on exactly these keys.
///
/// Needs the role `root`.
#[utoipa::path(put, path = "/v1/role/keys", params(OneRole), request_body = KeyGrant, responses((status = 200, body = AccessChanged)))]
async fn set_key_rights(
    Call(service, mut caller): Call,
    Asked(query): Asked<OneRole>,
    Given(grant): Given<KeyGrant>,
) -> Changed {
    caller.adds_rights = grant.add;
    let (key, range_end) = key_range(grant.key.into_vec(), grant.range_end, grant.prefix)?;
    let has = |right| grant.rights.contains(&right);
    let kind = match (has(KeyRight::Read), has(KeyRight::Write)) {
        (true, true) => Type::Readwrite,
        (true, false) => Type::Read,
        (false, true) => Type::Write,
        (false, false) => {
            let request = pb::AuthRoleRevokePermissionRequest {
                role: query.name,
                key,
                range_end,
            };
            return changed(&service, service.role_revoke_permission(&caller, request)).await;
        }
    };
    let request = pb::AuthRoleGrantPermissionRequest {
        name: query.name,
        perm: Some(Permission {
            perm_type: kind.into(),
            key,
            range_end,
        }),
    };
    changed(&service, service.role_grant_permission(&caller, request)).await
}

fn key_range(
    key: Vec<u8>,
    end: Option<AnyBytes>,
    is_prefix: bool,
) -> Result<(Vec<u8>, Vec<u8>), HttpError> {
    let end = end.map(AnyBytes::into_vec).unwrap_or_default();
    let cause = match (is_prefix, end.is_empty()) {
        (true, true) => return Ok(prefix_range(key)),
        (true, false) => "pass either range_end or prefix",
        _ if key.is_empty() => "the key is empty; for all keys, grant an empty prefix",
        (false, false) if end != UNBOUNDED && end <= key => {
            "the end of the range must come after its first key"
        }
        (false, _) => return Ok((key, end)),
    };
    Err(HttpError::invalid(cause))
}

/// Rights on a service, or on all services with a prefix.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(examples(json!({"rights": ["discover"], "namespace": "shop", "service": "*"})))]
struct ServiceGrant {
    /// Empty revokes the permission.
    rights: Vec<ServiceRight>,
    /// `*` is every namespace; empty is `default`.
    #[serde(default)]
    namespace: String,
    /// A final `*` makes it a prefix, so `*` is every service.
    service: String,
    /// Whether `service` is a prefix, also without a final `*`.
    #[serde(default)]
    prefix: bool,
    /// Whether the role keeps the rights that it has on exactly this scope.
    #[serde(default)]
    add: bool,
}

/// Grants, replaces or revokes a role's permission on exactly these services.
///
/// Needs the role `root`.
#[utoipa::path(put, path = "/v1/role/services", params(OneRole), request_body = ServiceGrant, responses((status = 200, body = AccessChanged)))]
async fn set_service_rights(
    Call(service, mut caller): Call,
    Asked(query): Asked<OneRole>,
    Given(grant): Given<ServiceGrant>,
) -> Changed {
    caller.adds_rights = grant.add;
    let role = query.name;
    let scope = Some(service_scope(
        &grant.namespace,
        &grant.service,
        grant.prefix,
    ));
    if grant.rights.is_empty() {
        let request = v1::RevokeServiceRequest { role, scope };
        return changed(&service, service.revoke_service(&caller, request)).await;
    }
    let permission = Some(v1::ServicePermission {
        scope,
        discover: grant.rights.contains(&ServiceRight::Discover),
        register: grant.rights.contains(&ServiceRight::Register),
        operate: grant.rights.contains(&ServiceRight::Operate),
        read_config: grant.rights.contains(&ServiceRight::ReadConfig),
        write_config: grant.rights.contains(&ServiceRight::WriteConfig),
        secrets: grant.rights.contains(&ServiceRight::Secrets),
    });
    let request = v1::GrantServiceRequest { role, permission };
    changed(&service, service.grant_service(&caller, request)).await
}
