//! Rejects the routes and the features that Quorate leaves out, and counts them for `quorate doctor`.

use axum::extract::State;
use http::{Method, Uri};
use quorate_types::{Error, ErrorCode};
use serde_json::Value;

use super::Api;
use super::body::field_name;
use super::error::{Rejection, invalid};

const CONNECT: &str = "Connect";
/// The fields of each feature.
const FEATURES: [(&str, &[&str]); 5] = [
    (CONNECT, &["connect", "proxy", "kind"]),
    (
        "script checks",
        &["args", "script", "scriptargs", "shell", "dockercontainerid"],
    ),
    ("alias checks", &["aliasnode", "aliasservice"]),
    (
        "UDP, H2PING and OSService checks",
        &["udp", "h2ping", "osservice"],
    ),
    ("peering", &["peername"]),
];
/// The paths whose second segment is a fixed word. Any later one may be a name or a token.
const GROUPS: [&str; 12] = [
    "acl",
    "agent",
    "catalog",
    "config",
    "connect",
    "coordinate",
    "event",
    "health",
    "internal",
    "operator",
    "session",
    "status",
];

pub(super) async fn fallback(State(api): State<Api>, method: Method, uri: Uri) -> Rejection {
    let mut segments = Vec::from_iter(uri.path().split('/').take(4));
    if !segments.get(2).is_some_and(|group| GROUPS.contains(group)) {
        segments.truncate(3);
    }
    route(&api, &format!("{method} {}", segments.join("/")))
}

/// Counts and rejects an unimplemented route. The status is not 404, which Consul's clients take for a key that does
/// not exist.
pub(super) fn route(api: &Api, route: &str) -> Rejection {
    api.consul.count_unserved(route);
    let why = if route.contains("/connect") {
        // The words of a Consul that runs without Connect.
        "Connect must be enabled in order to use this endpoint, and Quorate does not implement it; use its own mesh, 'quorate envoy'"
    } else {
        "Quorate does not implement this part of Consul's API; it has keys, sessions, service registration at \
         /v1/agent/service/register, and the catalog and health queries, but no Connect, ACLs, prepared queries or agent administration"
    };
    Error::new(ErrorCode::Unimplemented, why).into()
}

fn feature(api: &Api, feature: &str, field: &str) -> Error {
    api.consul
        .count_unserved(&format!("registration with {feature}"));
    invalid(format!(
        "the field {field:?} is not supported, because Quorate leaves out {feature}; remove it"
    ))
}

/// Even an empty `SidecarService` requests a proxy.
pub(super) fn check_sidecar(api: &Api, document: &Value) -> Result<(), Error> {
    let mut service = document;
    while let Some(inner) = field(service, "service") {
        service = inner;
    }
    match field(service, "connect").and_then(|connect| field(connect, "sidecarservice")) {
        Some(_) => Err(feature(api, CONNECT, "connect")),
        None => Ok(()),
    }
}

fn field<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    let found = object
        .as_object()?
        .iter()
        .find(|(given, value)| value.is_object() && field_name(given) == name);
    Some(found?.1)
}

/// `document` has no empty values, and its field names are in lower case.
pub(super) fn check_fields(api: &Api, document: &Value) -> Result<(), Error> {
    if let Value::Array(items) = document {
        return items.iter().try_for_each(|one| check_fields(api, one));
    }
    for (name, value) in document.as_object().into_iter().flatten() {
        let name = name.as_str();
        let owner = FEATURES.iter().find(|(_, fields)| fields.contains(&name));
        match (name, owner) {
            ("service" | "check" | "checks", _) => check_fields(api, value)?,
            ("kind", _) if value == "typical" => {}
            (_, Some((left_out, _))) => return Err(feature(api, left_out, name)),
            _ => {}
        }
    }
    Ok(())
}
