//! The HTTP routes of configurations, and the reads and changes of one.

use std::net::IpAddr;

use axum::response::{IntoResponse, Response};
use http::{HeaderValue, StatusCode};
use quorate_mapping::nacos::config::{self, DATA_KEY, TYPE};
use quorate_types::{Error, ErrorCode};
use serde_json::{Value, json};

use super::content::NO_CONFIG;
use super::publish::{CAS_FAILED, Publication};
use super::{gray, history, listeners, namespaces, search, transfer};
use crate::http::request::Request;
use crate::http::{
    JSON, RESOURCE_CONFLICT, RESOURCE_NOT_FOUND, unsupported, verbatim_failure, within_budget,
};
use crate::invalid;

/// `path` begins with the API's version.
pub(crate) async fn route(
    method: &str,
    path: &[&str],
    request: Request<'_>,
) -> Result<Response, Error> {
    match path {
        ["v1", "cs", "configs", rest @ ..]
        | ["v2", "cs", "config", rest @ ..]
        | ["v3", "client" | "admin", "cs", "config", rest @ ..] => {
            Box::pin(configs(method, rest, request, path[1] == "admin")).await
        }
        ["v1" | "v2", "cs", "history", rest @ ..] | ["v3", "admin", "cs", "history", rest @ ..]
            if method == "GET" =>
        {
            Box::pin(history::route(rest, &request)).await
        }
        ["v1", "console", "namespaces", rest @ ..]
        | ["v2", "console", "namespace", rest @ ..]
        | ["v3", "admin", "core", "namespace", rest @ ..] => {
            Box::pin(namespaces::route(method, rest, &request)).await
        }
        _ => Err(unsupported()),
    }
}

/// Some routes of v1 have an envelope of their own.
pub(super) fn result(request: &Request<'_>, data: Value) -> Response {
    request.data(match request.has_envelope() {
        true => data,
        false => json!({"code": 200, "message": "success", "data": data}),
    })
}

async fn configs(
    method: &str,
    path: &[&str],
    mut request: Request<'_>,
    is_admin: bool,
) -> Result<Response, Error> {
    // As with X-Forwarded-For: a beta for a proxy's own host must not reach all clients behind it.
    if request.header("x-real-ip").parse::<IpAddr>().is_ok() {
        request.caller.source = None;
    }
    let (configs, name) = (request.configs(), request.name("dataId"));
    // v1 names these by parameters.
    let has = |name: &str| request.get(&[name]) == "true";
    let operation = match path {
        [] if !request.get(&["search"]).is_empty() => "list",
        [] if has("export") || has("exportV2") => "export",
        [] if has("import") => "import",
        [] if has("beta") && method != "POST" => "beta",
        [] if has("clone") => "clone",
        [] if request.get(&["delType"]) == "ids" => "batch",
        [] => "",
        [one] => one,
        _ => return Err(unsupported()),
    };
    match (method, operation) {
        ("GET", "") => read(&request, is_admin).await,
        ("POST", "") => {
            let publication = Publication {
                content: request.get(&["content"]),
                fields: config::fields(|name| request.given(name)),
                cas_md5: request.get_or_header("casMd5"),
                beta_ips: request.get_or_header("betaIps"),
                tag: request.get(&["tag"]),
            };
            match Box::pin(configs.publish(&name, publication)).await {
                Err(error) if error.code() == ErrorCode::Conflict => {
                    let status = StatusCode::INTERNAL_SERVER_ERROR;
                    Ok(verbatim_failure(
                        &request,
                        status,
                        RESOURCE_CONFLICT,
                        CAS_FAILED,
                    ))
                }
                published => published.map(|()| request.data(true.into())),
            }
        }
        ("DELETE", "") => {
            Box::pin(configs.remove(&name, request.get(&["tag"]))).await?;
            Ok(request.data(true.into()))
        }
        ("DELETE", "beta") => {
            Box::pin(configs.stop_gray(&name, "")).await?;
            Ok(result(&request, true.into()))
        }
        ("DELETE", "batch") => Box::pin(remove_all(&request)).await,
        ("GET", "catalog") => {
            let content = Box::pin(configs.read(&name, None)).await?;
            Ok(result(
                &request,
                json!(content.as_ref().map(|content| &content.fields)),
            ))
        }
        ("POST", "listener") => Box::pin(listeners::poll(&request)).await,
        ("GET", "listener") => Box::pin(listeners::list(&request)).await,
        ("GET", "beta") => Box::pin(gray::beta(&request)).await,
        ("GET", "list") => Ok(request.data(Box::pin(search::search(&request)).await?)),
        // The one route of v2 without an envelope.
        ("GET", "searchDetail") => {
            let page = Box::pin(search::search(&request)).await?;
            Ok((JSON, page.to_string()).into_response())
        }
        ("GET", "export") => Box::pin(transfer::export(&request)).await,
        ("POST", "import") => Box::pin(transfer::import(request)).await,
        ("POST", "clone") => Box::pin(transfer::clone(request)).await,
        _ => Err(unsupported()),
    }
}

async fn read(request: &Request<'_>, is_admin: bool) -> Result<Response, Error> {
    let (name, shows_all) = (request.name("dataId"), request.get(&["show"]) == "all");
    let (listener, tag) = match is_admin || shows_all {
        true => (None, ""),
        false => (listeners::listener(request), request.get(&["tag"])),
    };
    let configs = request.configs();
    let Some(content) = configs.read_tagged(&name, listener.as_ref(), tag).await? else {
        return Ok(match shows_all && request.version == 1 {
            true => ().into_response(),
            false => verbatim_failure(
                request,
                StatusCode::NOT_FOUND,
                RESOURCE_NOT_FOUND,
                NO_CONFIG,
            ),
        });
    };
    if shows_all || request.version == 3 {
        let key = config::key(&name)?;
        let detail = || search::detail(&name, &key, &content).to_string();
        return Ok(request.json(within_budget(detail).await));
    }
    let mut response = match request.has_envelope() {
        true => request.json(within_budget(|| content.json.clone()).await),
        false => within_budget(|| content.text.clone()).await.into_response(),
    };
    let field = |name| content.fields.get(name).map(String::as_str);
    let gray = content.gray.as_deref();
    for (name, value) in [
        ("content-md5", Some(&*content.md5)),
        ("config-type", field(TYPE)),
        ("cache-control", Some("no-store")),
        ("encrypted-data-key", field(DATA_KEY)),
        ("isbeta", (gray == Some("")).then_some("true")),
        ("tag", gray.filter(|tag| !tag.is_empty())),
    ] {
        if let Some(Ok(value)) = value.map(HeaderValue::from_str) {
            response.headers_mut().insert(name, value);
        }
    }
    Ok(response)
}

async fn remove_all(request: &Request<'_>) -> Result<Response, Error> {
    let (configs, ids) = (request.configs(), search::ids(request)?);
    if ids.is_empty() {
        return Err(invalid("give the configurations' 'ids' from a search"));
    }
    let all = configs.configs_by_id(&ids).await?;
    all.iter()
        .try_for_each(|one| configs.require_write(&one.key))?;
    for (done, one) in all.iter().enumerate() {
        let stopped = |error: Error| {
            let (count, why) = (all.len(), error.message());
            let why = format!("after {done} of {count} deletions: {why}");
            Error::new(error.code(), why)
        };
        configs.remove(&one.name, "").await.map_err(stopped)?;
    }
    Ok(result(request, true.into()))
}
