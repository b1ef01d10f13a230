//! The routes that pipelines use: search, import and export, gray versions, listeners, history and namespaces.

use std::collections::{BTreeMap, BTreeSet};

use axum::response::{IntoResponse, Response};
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use quorate_documents::format_name;
use quorate_documents::state::number;
use quorate_proto::v1;
use quorate_server_service::ALL_NAMESPACES;
use quorate_types::{DEFAULT_NAMESPACE, Error, ErrorCode, ServiceKey};
use serde_json::{Value, json};

use super::configs::detail;
use super::request::{Request, paged};
use super::unsupported;
use crate::configs::{gray_release, md5};
use crate::lists::page;
use crate::names::{Name, PUBLIC};
use crate::{Api, archive, failed, invalid};

const MAX_PAGE: usize = 500;
const MAX_ZIP_BYTES: u64 = 32 << 20;

/// Some routes of v1 have an envelope of their own.
pub(super) fn result(request: &Request<'_>, data: Value) -> Response {
    request.data(if request.is_v3 {
        data
    } else {
        json!({"code": 200, "message": "success", "data": data})
    })
}

/// The configurations that match the request's namespace, group and `dataId`.
async fn selected(api: &Api, request: &Request<'_>) -> Result<Vec<Name>, Error> {
    let (group, data_id) = (request.group(), request.get(&["dataId"]));
    api.search(&request.caller, request.namespace(), group, data_id)
        .await
}

pub(super) async fn search(api: &Api, request: &Request<'_>) -> Result<Response, Error> {
    let all = selected(api, request).await?;
    let (total, (number, size), mut items, mut bytes) =
        (all.len(), request.page(MAX_PAGE)?, Vec::new(), 0);
    for name in page(all, number, size) {
        let content = Box::pin(api.read(&request.caller, &name, None))
            .await
            .ok()
            .flatten();
        bytes += content.as_ref().map_or(0, |content| content.text.len());
        if bytes > archive::MAX_BYTES / 4 {
            return Err(invalid(
                "the page's contents are too large; pass a smaller pageSize",
            ));
        }
        items.push(detail(&name, content.as_deref()));
    }
    Ok(request.data(paged(items, total, (number, size))))
}

pub(super) async fn export(api: &Api, request: &Request<'_>) -> Result<Response, Error> {
    if !request.get(&["ids", "appName"]).is_empty() {
        return Err(invalid(
            "an export selects by dataId and group, and not by ids or appName",
        ));
    }
    let names = selected(api, request).await?;
    let headers = [
        (CONTENT_TYPE, "application/zip"),
        (
            CONTENT_DISPOSITION,
            "attachment; filename=nacos_config_export.zip",
        ),
    ];
    Ok((headers, Box::pin(api.export(&request.caller, names)).await?).into_response())
}

pub(super) async fn import(api: &Api, request: &Request<'_>) -> Result<Response, Error> {
    let unreadable = |error: multer::Error| {
        invalid(format!(
            "send the zip file, of up to {} MiB, as the form field 'file': {error}",
            MAX_ZIP_BYTES >> 20
        ))
    };
    let boundary =
        multer::parse_boundary(request.header(CONTENT_TYPE.as_str())).map_err(unreadable)?;
    let limits =
        multer::Constraints::new().size_limit(multer::SizeLimit::new().whole_stream(MAX_ZIP_BYTES));
    let body = std::mem::take(&mut *request.body.lock()).into_data_stream();
    let mut form = multer::Multipart::with_constraints(body, boundary, limits);
    let (mut zip, mut namespace, mut policy) = (
        None,
        request.namespace().to_owned(),
        request.get(&["policy"]).to_owned(),
    );
    while let Some(field) = form.next_field().await.map_err(unreadable)? {
        let (name, bytes) = (
            field.name().unwrap_or_default().to_owned(),
            field.bytes().await.map_err(unreadable)?,
        );
        match &*name {
            "file" => zip = Some(bytes),
            "policy" => policy = String::from_utf8_lossy(&bytes).into_owned(),
            "namespaceId" | "namespace" | "tenant" => {
                namespace = String::from_utf8_lossy(&bytes).into_owned()
            }
            _ => {}
        }
    }
    let zip = zip.ok_or_else(|| invalid("the form has no field 'file'"))?;
    let (published, skipped) =
        Box::pin(api.import(&request.caller, &namespace, &policy, zip)).await?;
    let skipped = Vec::from_iter(
        skipped
            .iter()
            .map(|name| json!({"dataId": name.name, "group": name.group})),
    );
    Ok(result(
        request,
        json!({"succCount": published, "skipCount": skipped.len(), "skipData": skipped}),
    ))
}

/// One version, as its author wrote it.
async fn version(
    api: &Api,
    request: &Request<'_>,
    name: &Name,
    version: u64,
) -> Result<Value, Error> {
    let wanted = v1::GetConfigRequest {
        document: Some((&name.key()?).into()),
        version,
    };
    let response = Box::pin(api.service.get_config(&request.caller, wanted))
        .await
        .map_err(failed)?;
    Ok(described(name, response.version.unwrap_or_default()))
}

fn described(name: &Name, version: v1::ConfigVersion) -> Value {
    let (mut one, format, signature) = (
        detail(name, None),
        version.format(),
        version.signature.unwrap_or_default(),
    );
    one["id"] = version.number.to_string().into();
    one["type"] = format_name(format).into();
    one["opType"] = if version.base == 0 { "I" } else { "U" }.into();
    one["srcUser"] = if signature.user.is_empty() {
        signature.by
    } else {
        signature.user
    }
    .into();
    for field in [
        "createdTime",
        "lastModifiedTime",
        "createTime",
        "modifyTime",
    ] {
        one[field] = signature.at_ms.into();
    }
    if let Some(body) = version.body {
        one["md5"] = md5(&body.content).into();
        one["content"] = body.content.into();
    }
    one
}

pub(super) async fn gray(api: &Api, request: &Request<'_>) -> Result<Response, Error> {
    let name = request.name("dataId");
    let document = api.document(&request.caller, &name.key()?).await?;
    let Some(release) = gray_release(&document) else {
        let none = Error::new(ErrorCode::NotFound, "the configuration has no gray version");
        return if request.is_v3 {
            Err(none)
        } else {
            Ok(result(request, Value::Null))
        };
    };
    let mut gray = version(api, request, &name, number(release.version.as_ref())).await?;
    gray["betaIps"] = release
        .target
        .as_ref()
        .map(|target| target.addresses.join(","))
        .unwrap_or_default()
        .into();
    Ok(result(request, gray))
}

/// Each listener's host, with the MD5 that it has in force; empty if it has not confirmed one.
pub(super) async fn listeners(api: &Api, request: &Request<'_>) -> Result<Response, Error> {
    let name = request.name("dataId");
    let wanted = v1::ConfigStatusRequest {
        document: Some((&name.key()?).into()),
        limit: u32::MAX,
    };
    let status = Box::pin(api.service.config_status(&request.caller, wanted))
        .await
        .map_err(failed)?;
    let current = number(
        status
            .document
            .and_then(|document| document.current)
            .as_ref(),
    );
    let served = Box::pin(api.read(&request.caller, &name, None))
        .await?
        .map(|content| content.md5.clone());
    let other = version(api, request, &name, status.version).await?;
    let mut hosts = BTreeMap::new();
    // Those that lack the version come first, and count for their host.
    for one in status.listeners.into_iter().filter(|one| !one.is_gone) {
        hosts.entry(one.host).or_insert_with(|| match one.version {
            _ if !one.is_in_force => json!(""),
            version if version == current => json!(served),
            _ => other["md5"].clone(),
        });
    }
    // v1 has this spelling.
    let field = if request.is_v3 {
        "listenersStatus"
    } else {
        "lisentersGroupkeyStatus"
    };
    Ok(request.data(json!({"collectStatus": 200, "queryType": "config", field: hosts})))
}

pub(super) async fn history(
    api: &Api,
    path: &[&str],
    request: &Request<'_>,
) -> Result<Response, Error> {
    let name = request.name("dataId");
    match (path, request.number::<u64>("nid")?) {
        ([], Some(number @ 1..)) => Ok(request.data(version(api, request, &name, number).await?)),
        ([] | ["list"], None) => {
            let wanted = v1::ListConfigVersionsRequest {
                document: Some((&name.key()?).into()),
            };
            let all =
                match Box::pin(api.service.list_config_versions(&request.caller, wanted)).await {
                    Err(error) if error.code() == ErrorCode::NotFound => Vec::new(),
                    response => response.map_err(failed)?.versions,
                };
            let (total, (number, size)) = (all.len(), request.page(MAX_PAGE)?);
            let items = page(all, number, size)
                .into_iter()
                .map(|one| described(&name, one));
            Ok(request.data(paged(items.collect(), total, (number, size))))
        }
        _ => Err(unsupported()),
    }
}

/// A namespace exists while something is in it, so creating one only checks its name.
pub(super) async fn namespaces(
    api: &Api,
    method: &str,
    request: &Request<'_>,
) -> Result<Response, Error> {
    match method {
        "POST" => {
            let id = Some(request.get(&["customNamespaceId", "namespaceId"]))
                .filter(|id| !id.is_empty());
            ServiceKey::new(
                id.ok_or_else(|| invalid("give the namespace's id; this server generates none"))?,
                "any",
            )?;
            return Ok(request.data(true.into()));
        }
        "GET" if request.namespace().is_empty() => {}
        _ => return Err(unsupported()),
    }
    let wanted = v1::ListConfigsRequest {
        namespace: ALL_NAMESPACES.to_owned(),
        compare_rules: false,
    };
    let documents = Box::pin(api.service.list_configs(&request.caller, wanted))
        .await
        .map_err(failed)?
        .documents;
    let keys = Vec::from_iter(
        documents
            .into_iter()
            .filter(|one| one.current.is_some())
            .filter_map(|one| one.key),
    );
    let services = match Box::pin(
        api.service
            .registry()
            .complete_services(&request.caller, ALL_NAMESPACES),
    )
    .await
    {
        Err(error) if error.code() == ErrorCode::PermissionDenied => Vec::new(),
        services => services?,
    };
    let all = keys
        .iter()
        .map(|key| &*key.namespace)
        .chain(services.iter().map(ServiceKey::namespace));
    let all = BTreeSet::from_iter(all.chain([DEFAULT_NAMESPACE])).into_iter().map(|namespace| {
        let (is_default, count) = (namespace == DEFAULT_NAMESPACE, keys.iter().filter(|key| key.namespace == namespace).count());
        let name = if is_default { PUBLIC } else { namespace };
        let id = if is_default && !request.is_v3 { "" } else { name };
        json!({"namespace": id, "namespaceShowName": name, "configCount": count, "type": if is_default { 0 } else { 2 }})
    });
    Ok(result(request, all.collect()))
}
