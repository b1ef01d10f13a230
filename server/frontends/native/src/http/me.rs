//! `GET /v1/me`: the caller's user and rights, and the server that responds.

use axum::Json;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use http::HeaderMap;
use quorate_proto::authpb::Permission;
use quorate_proto::authpb::permission::Type;
use quorate_proto::v1;
use quorate_server_api::caller;
use quorate_server_api::http::credentials;
use quorate_server_api::http::extract::{Asked, NoQuery};
use quorate_server_api::http::routing::Routes;
use quorate_server_service::Service;
use quorate_types::DEFAULT_NAMESPACE;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::routes;

use super::call::{Call, Reply};

#[derive(Serialize, ToSchema)]
struct Me {
    auth_enabled: bool,
    /// Null for an anonymous caller, which is admitted only while authentication is off.
    #[schema(required)]
    user: Option<String>,
    login: MeLogin,
    /// Whether everything is allowed: the user has the role root, or authentication is off.
    root: bool,
    roles: Vec<String>,
    /// The rights on keys, of all roles together.
    keys: Vec<MeKeyRight>,
    /// The rights on services, of all roles together.
    services: Vec<MeServiceRight>,
    server: MeServer,
}

/// The kind of credential that identified the user. A token may be in a header or in the cookie.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum MeLogin {
    None,
    Token,
    Certificate,
}

#[derive(Serialize, ToSchema)]
struct MeKeyRight {
    read: bool,
    write: bool,
    key_base64: String,
    /// The first key after the range. As in etcd, empty means only the key itself, and one zero byte means no end.
    range_end_base64: String,
}

#[derive(Serialize, ToSchema)]
struct MeServiceRight {
    /// `*` is every namespace.
    namespace: String,
    name: String,
    /// Whether the right covers every service whose name starts with `name`.
    prefix: bool,
    discover: bool,
    register: bool,
    /// Includes `discover`.
    operate: bool,
    /// On the configuration documents with such names.
    read_config: bool,
    /// Includes `read_config`.
    write_config: bool,
    secrets: bool,
}

/// The member that responds.
#[derive(Serialize, ToSchema)]
struct MeServer {
    name: String,
    version: &'static str,
    /// Without a leader, its data may be out of date, and changes fail.
    has_leader: bool,
}

pub(super) fn routes() -> Routes<Service> {
    vec![routes!(get_me)]
}

/// Reads the caller's user, roles and rights.
///
/// Open to any user. Needs no quorum.
#[utoipa::path(get, path = "/v1/me", responses((status = 200, body = Me)))]
async fn get_me(
    Call(service, caller): Call,
    Asked(NoQuery {}): Asked<NoQuery>,
    headers: HeaderMap,
) -> Reply<Me> {
    let (name, has_leader) = service.name_and_has_leader(&caller)?;
    let me = service.who_am_i(&caller, v1::WhoAmIRequest {}).await?;
    let has_token = credentials::cookie(&headers).is_some()
        || caller::from_headers(&headers).credentials.has_token();
    let roles = || me.roles.iter();
    Ok(Json(Me {
        auth_enabled: me.auth_enabled,
        user: Some(me.user.clone()).filter(|user| !user.is_empty()),
        login: match (me.auth_enabled, has_token) {
            (false, _) => MeLogin::None,
            (true, true) => MeLogin::Token,
            (true, false) => MeLogin::Certificate,
        },
        root: !me.auth_enabled || roles().any(|role| role.name == quorate_auth::ROOT),
        roles: roles().map(|role| role.name.clone()).collect(),
        keys: roles().flat_map(|role| &role.keys).map(key_right).collect(),
        services: roles()
            .flat_map(|role| &role.services)
            .filter_map(service_right)
            .collect(),
        server: MeServer {
            name,
            version: env!("CARGO_PKG_VERSION"),
            has_leader,
        },
    }))
}

fn key_right(permission: &Permission) -> MeKeyRight {
    let kind = Type::try_from(permission.perm_type);
    MeKeyRight {
        read: matches!(kind, Ok(Type::Read | Type::Readwrite)),
        write: matches!(kind, Ok(Type::Write | Type::Readwrite)),
        key_base64: BASE64_STANDARD.encode(&permission.key),
        range_end_base64: BASE64_STANDARD.encode(&permission.range_end),
    }
}

fn service_right(permission: &v1::ServicePermission) -> Option<MeServiceRight> {
    let scope = permission.scope.as_ref()?;
    let namespace = match scope.namespace.as_str() {
        "" => DEFAULT_NAMESPACE,
        named => named,
    };
    Some(MeServiceRight {
        namespace: namespace.to_owned(),
        name: scope.name.clone(),
        prefix: scope.prefix,
        discover: permission.discover,
        register: permission.register,
        operate: permission.operate,
        read_config: permission.read_config,
        write_config: permission.write_config,
        secrets: permission.secrets,
    })
}
