//! The long poll of v1, and the list of a configuration's listeners.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use axum::response::{IntoResponse, Response};
use futures::future::select_all;
use percent_encoding::percent_decode_str;
use quorate_mapping::nacos::config;
use quorate_proto::v1;
use quorate_types::{Error, ErrorCode};
use serde_json::json;

use crate::http::request::Request;
use crate::names::Name;
use crate::{failed, invalid};

const MAX_LISTENED: usize = 3_000;
const MAX_WAIT: Duration = Duration::from_secs(120);
/// A long poll ends this long before the client's own timeout.
const MARGIN: Duration = Duration::from_millis(500);

/// A request names no client, and a read must get the version that the long poll has compared. So all programs with one
/// address and tag are one listener. Like the address that a gRPC client reports, a proxy's header grants no right.
pub(super) fn listener(request: &Request<'_>) -> Option<v1::ConfigListener> {
    let address = |name| {
        request
            .header(name)
            .split(',')
            .next()?
            .trim()
            .parse::<IpAddr>()
            .ok()
    };
    let host = address("x-forwarded-for")
        .or(address("x-real-ip"))
        .or(request.caller.source)?;
    let mut listener = v1::ConfigListener {
        id: format!("nacos-{host}"),
        host: host.to_string(),
        ..Default::default()
    };
    let tag = request.header("vipserver-tag");
    if !tag.is_empty() {
        listener.id += &format!("-{tag}");
        listener
            .labels
            .insert("tag".to_owned(), format!("{tag:.128}"));
    }
    Some(listener)
}

/// Each record is `dataId ␂ group ␂ md5 [␂ tenant] ␁`. The response has those that differ, without their MD5.
pub(super) async fn poll(request: &Request<'_>) -> Result<Response, Error> {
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
        if let Some(mut listener) = request.configs().listen(&name, listener(request), md5)? {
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
        let (has_listeners, stopping) = (!listeners.is_empty(), request.api.server.stopping());
        tokio::select! {
            (line, ..) = async { select_all(listeners).await }, if has_listeners => changed = line,
            () = tokio::time::sleep(wait) => {}
            () = stopping.cancelled() => {}
        }
    }
    Ok(String::from_iter(url::form_urlencoded::byte_serialize(changed.as_bytes())).into_response())
}

/// Each listener's host, with the MD5 that it has in force; empty if it has not confirmed one.
pub(super) async fn list(request: &Request<'_>) -> Result<Response, Error> {
    let (configs, name) = (request.configs(), request.name("dataId"));
    let key = config::key(&name)?;
    let wanted = v1::ConfigStatusRequest {
        document: Some((&key).into()),
        limit: u32::MAX,
    };
    let listeners = match Box::pin(configs.service.config_status(configs.caller, wanted)).await {
        Err(error) if error.code() == ErrorCode::NotFound => Vec::new(),
        status => status.map_err(failed)?.listeners,
    };
    let served = Box::pin(configs.read(&name, None)).await?;
    let mut known =
        BTreeMap::from_iter(served.map(|content| (content.version, content.md5.clone())));
    let mut hosts = BTreeMap::new();
    // Those that lack the version come first, and count for their host.
    for one in listeners.into_iter().filter(|one| !one.is_gone) {
        let md5 = known
            .entry(one.version)
            .or_insert_with(|| configs.md5_of(&key, one.version).unwrap_or_default());
        hosts.entry(one.host).or_insert(if one.is_in_force {
            md5.clone()
        } else {
            String::new()
        });
    }
    // v1 has this spelling.
    let field = if request.has_envelope() {
        "listenersStatus"
    } else {
        "lisentersGroupkeyStatus"
    };
    Ok(request.data(json!({"collectStatus": 200, "queryType": "config", field: hosts})))
}
