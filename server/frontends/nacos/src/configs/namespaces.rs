//! The routes of namespaces. One is listed while it has a description, a document or a service.

use std::collections::BTreeMap;

use axum::response::Response;
use quorate_proto::v1::ConfigNamespace;
use quorate_server_service::{ALL_NAMESPACES, NamespaceAction};
use quorate_types::{DEFAULT_NAMESPACE, Error, ErrorCode, ServiceKey};
use serde_json::{Value, json};

use super::routes::result;
use crate::http::request::Request;
use crate::http::unsupported;
use crate::{failed, invalid, names, signature};

/// Nacos reports this number of configurations, and by default does not enforce it either.
const QUOTA: u32 = 200;

pub(super) async fn route(
    method: &str,
    path: &[&str],
    request: &Request<'_>,
) -> Result<Response, Error> {
    let id = request
        .get(&["customNamespaceId", "namespaceId", "namespace"])
        .trim();
    let stored = names::namespace(id);
    let data = match (method, path) {
        ("GET", ["check"]) => u8::from(is_described(request, &stored).await?).into(),
        ("GET", []) if request.get(&["checkNamespaceIdExist"]) == "true" => {
            is_described(request, &stored).await?.into()
        }
        ("GET", [])
            if request.get(&["show"]) == "all"
                || (request.has_envelope() && request.given("namespaceId").is_some()) =>
        {
            let none = || {
                Error::new(
                    ErrorCode::NotFound,
                    format!("there is no namespace {id:.200}; create it"),
                )
            };
            all(request).await?.remove(&*stored).ok_or_else(none)?
        }
        ("GET", [] | ["list"]) => {
            let mut all = all(request).await?;
            let public = all.remove(DEFAULT_NAMESPACE);
            let listed = public.into_iter().chain(all.into_values()).collect();
            return Ok(result(request, listed));
        }
        ("POST", [] | ["list"]) => create(request, id).await?.into(),
        ("PUT" | "DELETE", []) if id.is_empty() => return Err(invalid("give the namespace's id")),
        ("PUT", []) => {
            if all(request).await?.contains_key(&*stored) {
                change(request, NamespaceAction::Put, id).await?;
            }
            true.into()
        }
        ("DELETE", []) => {
            change(request, NamespaceAction::Delete, id).await?;
            true.into()
        }
        _ => return Err(unsupported()),
    };
    Ok(request.data(data))
}

/// Returns whether the response reports success.
async fn create(request: &Request<'_>, id: &str) -> Result<bool, Error> {
    if id.is_empty() {
        if request.get(&["namespaceName"]).is_empty() {
            return Err(invalid("give the namespace's id or its namespaceName"));
        }
        let mut id = format!("{:032x}", fastrand::u128(..));
        [20, 16, 12, 8]
            .into_iter()
            .for_each(|at| id.insert(at, '-'));
        return change(request, NamespaceAction::Create, &id)
            .await
            .map(|_| true);
    }
    let is_new = change(request, NamespaceAction::Create, id).await?;
    if !is_new && request.version > 1 {
        return Err(invalid(format!(
            "the namespace {id} exists; edit it with PUT"
        )));
    }
    Ok(is_new)
}

async fn change(request: &Request<'_>, action: NamespaceAction, id: &str) -> Result<bool, Error> {
    let given = ConfigNamespace {
        namespace: names::namespace(id).into_owned(),
        display_name: request
            .get(&["namespaceName", "namespaceShowName"])
            .to_owned(),
        description: request.get(&["namespaceDesc"]).to_owned(),
    };
    let (service, caller) = (&request.api.service, &request.caller);
    let changing = service.change_namespace(caller, action, given, signature(""));
    Box::pin(changing).await.map_err(failed)
}

async fn is_described(request: &Request<'_>, stored: &str) -> Result<bool, Error> {
    let all = Box::pin(request.api.service.described_namespaces(&request.caller)).await;
    let all = all.map_err(failed)?;
    Ok(all.iter().any(|one| one.namespace == stored))
}

/// The namespaces that the caller can see, in Nacos's JSON, keyed by their names in Quorate.
async fn all(request: &Request<'_>) -> Result<BTreeMap<String, Value>, Error> {
    let (service, caller) = (&request.api.service, &request.caller);
    let (documents, _) = request.configs().current_documents(ALL_NAMESPACES).await?;
    let described = Box::pin(service.described_namespaces(caller))
        .await
        .map_err(failed)?;
    let listing = service.registry().complete_services(caller, ALL_NAMESPACES);
    let services = match Box::pin(listing).await {
        Err(error) if error.code() == ErrorCode::PermissionDenied => Vec::new(),
        services => services?,
    };
    let mut all = BTreeMap::<&str, (usize, &str, &str)>::new();
    for one in &described {
        all.insert(&one.namespace, (0, &one.display_name, &one.description));
    }
    for namespace in services
        .iter()
        .map(ServiceKey::namespace)
        .chain([DEFAULT_NAMESPACE])
    {
        all.entry(namespace).or_default();
    }
    for (key, _) in &documents {
        all.entry(key.namespace()).or_default().0 += 1;
    }
    let shown = all.into_iter().map(|(stored, (count, name, description))| {
        let (id, is_public) = (names::namespace_id(stored), stored == DEFAULT_NAMESPACE);
        let one = json!({
            "namespace": if is_public && request.version < 3 { "" } else { &*id },
            "namespaceShowName": if name.is_empty() { &*id } else { name },
            "namespaceDesc": description,
            "quota": QUOTA,
            "configCount": count,
            "type": if is_public { 0 } else { 2 },
        });
        (stored.to_owned(), one)
    });
    Ok(shown.collect())
}
