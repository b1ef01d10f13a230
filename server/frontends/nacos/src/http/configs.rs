//! The routes of configurations, with the long poll of v1.

use std::sync::Arc;
use std::time::Duration;

use axum::response::{IntoResponse, Response};
use futures::future::select_all;
use percent_encoding::percent_decode_str;
use quorate_proto::v1;
use quorate_types::{Error, ErrorCode};
use serde_json::{Value, json};

use super::request::Request;
use super::{admin, unsupported, within_budget};
use crate::configs::{Content, Publication};
use crate::names::Name;
use crate::{Api, invalid};

const MAX_LISTENED: usize = 3_000;
const MAX_WAIT: Duration = Duration::from_secs(120);
/// A long poll ends this long before the client's own timeout.
const MARGIN: Duration = Duration::from_millis(500);

pub(super) async fn route(
    api: &Arc<Api>,
    method: &str,
    path: &[&str],
    request: Request<'_>,
    is_admin: bool,
) -> Result<Response, Error> {
    let (caller, name) = (&request.caller, request.name("dataId"));
    // v1 names these by parameters.
    let has = |names: &[&str]| request.get(names) == "true";
    let operation = match path {
        [] if !request.get(&["search"]).is_empty() => "list",
        [] if has(&["export", "exportV2"]) => "export",
        [] if has(&["import"]) => "import",
        [] if has(&["beta"]) => "beta",
        [] if has(&["clone"]) => return Err(unsupported()),
        [] => "",
        [one] => one,
        _ => return Err(unsupported()),
    };
    match (method, operation) {
        ("GET", "") => {
            let is_detail = request.is_v3 || request.get(&["show"]) == "all";
            let listener =
                listener(&request).filter(|_| !is_admin && request.get(&["show"]).is_empty());
            let content = api.read(caller, &name, listener.as_ref()).await?;
            let content =
                content.ok_or_else(|| Error::new(ErrorCode::NotFound, "config data not exist"))?;
            if is_detail {
                return Ok(
                    request.json(within_budget(|| detail(&name, Some(&content)).to_string()).await)
                );
            }
            let headers = [
                ("content-md5", &*content.md5),
                ("config-type", content.kind),
                ("cache-control", "no-store"),
            ];
            return Ok((headers, within_budget(|| content.text.clone()).await).into_response());
        }
        ("POST", "") => {
            let publication = Publication {
                content: request.get(&["content"]).to_owned(),
                kind: request.get(&["type"]).to_owned(),
                cas_md5: request.get_or_header("casMd5").to_owned(),
                beta_ips: request.get_or_header("betaIps").to_owned(),
                tag: request.get(&["tag"]).to_owned(),
                encrypted_data_key: request.get(&["encryptedDataKey"]).to_owned(),
            };
            Box::pin(api.publish(caller, &name, publication)).await?;
        }
        ("DELETE", "") if request.get(&["tag"]).is_empty() => {
            Box::pin(api.remove(caller, &name)).await?
        }
        ("DELETE", "") => Box::pin(api.stop_gray(caller, &name)).await?,
        ("DELETE", "beta") => {
            Box::pin(api.stop_gray(caller, &name)).await?;
            return Ok(admin::result(&request, true.into()));
        }
        ("POST", "listener") => return Box::pin(poll(api, &request)).await,
        ("GET", "listener") => return Box::pin(admin::listeners(api, &request)).await,
        ("GET", "beta") => return Box::pin(admin::gray(api, &request)).await,
        ("GET", "list") => return Box::pin(admin::search(api, &request)).await,
        ("GET", "export") => return Box::pin(admin::export(api, &request)).await,
        ("POST", "import") => return Box::pin(admin::import(api, &request)).await,
        _ => return Err(unsupported()),
    }
    Ok(request.data(true.into()))
}

/// With the names of both versions of the API.
pub(super) fn detail(name: &Name, content: Option<&Content>) -> Value {
    let Name {
        namespace,
        group,
        name,
    } = name;
    let mut detail = json!({"dataId": name, "group": group, "groupName": group, "tenant": namespace, "namespaceId": namespace});
    if let Some(Content {
        text,
        md5,
        kind,
        changed_ms,
        ..
    }) = content
    {
        for (field, value) in [
            ("content", &**text),
            ("md5", md5),
            ("type", kind),
            ("contentType", kind),
        ] {
            detail[field] = value.into();
        }
        for field in ["lastModified", "modifyTime"] {
            detail[field] = (*changed_ms).into();
        }
    }
    detail
}

/// A request names no client, and a read must get the version that the long poll has compared. So all programs at one
/// address are one listener.
fn listener(request: &Request<'_>) -> Option<v1::ConfigListener> {
    let host = request.caller.source?.to_string();
    Some(v1::ConfigListener {
        id: format!("nacos-{host}"),
        host,
        ..Default::default()
    })
}

/// Each record is `dataId ␂ group ␂ md5 [␂ tenant] ␁`. The response has those that differ, without their MD5.
async fn poll(api: &Arc<Api>, request: &Request<'_>) -> Result<Response, Error> {
    let records = percent_decode_str(request.get(&["Listening-Configs"])).decode_utf8_lossy();
    let records = Vec::from_iter(records.split('\u{1}').filter(|record| !record.is_empty()));
    let unreadable = || {
        invalid(format!(
            "Listening-Configs needs 1 to {MAX_LISTENED} records of a data id, a group, an MD5 and optionally a tenant"
        ))
    };
    if !(1..=MAX_LISTENED).contains(&records.len()) {
        return Err(unreadable());
    }
    let (mut changed, mut listeners) = (String::new(), Vec::new());
    for record in records {
        tokio::task::coop::consume_budget().await;
        let (name, md5, line) = match Vec::from_iter(record.split('\u{2}'))[..] {
            [id, group, md5] | [id, group, md5, ""] => (
                Name::new("", group, id),
                md5,
                format!("{id}\u{2}{group}\u{1}"),
            ),
            [id, group, md5, tenant] => (
                Name::new(tenant, group, id),
                md5,
                format!("{id}\u{2}{group}\u{2}{tenant}\u{1}"),
            ),
            _ => return Err(unreadable()),
        };
        // Some clients write an absent MD5 as a word.
        let md5 = if md5.len() == 32 { md5 } else { "" };
        if let Some(mut listener) = api.listen(&request.caller, &name, listener(request), md5)? {
            listener.watch.expect_return();
            if Box::pin(listener.has_news()).await {
                changed.push_str(&line);
            }
            listeners.push(Box::pin(async move {
                listener.changed().await;
                line
            }));
        }
    }
    let wait = Duration::from_millis(request.header("long-pulling-timeout").parse().unwrap_or(0))
        .min(MAX_WAIT)
        .saturating_sub(MARGIN);
    if changed.is_empty() && request.header("long-pulling-timeout-no-hangup") != "true" {
        let (has_listeners, stopping) = (!listeners.is_empty(), api.server.stopping());
        tokio::select! {
            (line, ..) = async { select_all(listeners).await }, if has_listeners => changed = line,
            () = tokio::time::sleep(wait) => {}
            () = stopping.cancelled() => {}
        }
    }
    Ok(String::from_iter(url::form_urlencoded::byte_serialize(changed.as_bytes())).into_response())
}
