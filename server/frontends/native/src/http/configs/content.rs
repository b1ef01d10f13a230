//! The route that gives a document's content to a program without an SDK, with long polling.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::Json;
use prost::Message as _;
use quorate_documents::{format_name, selection};
use quorate_proto::v1::{self, ConfigForm};
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Names};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::http::call::{Call, Reply, fetch};
use crate::http::services::key;
use crate::http::{fields, index};

const DEFAULT_WAIT: Duration = Duration::from_secs(30);

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Reading {
    /// Namespace of the document.
    #[param(default = "default")]
    namespace: String,
    /// Return `values` instead of `content`.
    #[serde(deserialize_with = "fields::boolean")]
    values: bool,
    /// Select the document's sections, such as `prod,eu`. Without any, `content` has all sections.
    profiles: String,
    /// The `index` of the previous response, or `0` for none. It also reports that this version is in force.
    index: Option<String>,
    /// Maximum time to wait for another index, such as `1.5s`, up to `10m`.
    #[param(value_type = Option<String>, default = "30s")]
    #[serde(deserialize_with = "fields::duration")]
    wait: Option<Duration>,
    /// Why the version of `index` is not in force. It rolls a release back. Repeat it in each request with that index.
    rejected: Option<String>,
    /// A name that is unique to this reader and stays when it restarts, such as its host's. With one, the reader is a
    /// listener: the status lists it, and a release can choose it.
    listener: String,
    /// The listener's zone.
    zone: String,
    /// The listener's labels, such as `tier=gold,rack=7`.
    labels: String,
}

/// A document with its inherited values and its secrets. If `changed` is false, only `index` and `stale` are present.
#[derive(Default, Serialize, ToSchema)]
#[schema(as = ConfigContent)]
pub(super) struct Content {
    /// For the next request. It is the same on every member.
    index: String,
    changed: bool,
    /// The member has no leader, and may lack changes.
    stale: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    version: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    format: Option<&'static str>,
    /// Byte for byte but for its secrets, unless the document inherits or `profiles` select its sections.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    content: Option<String>,
    /// The document's values as an SDK reads them, under keys like `db.hosts[0]`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    values: Option<BTreeMap<String, String>>,
    /// The mistake in a content from Nacos's API. `version` and `values` are then those of the last valid version.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    warning: Option<String>,
}

/// Reads a document as a program gets it, optionally waiting for a change.
///
/// With `index`, this is a long poll. It needs no quorum. A document with secrets needs the right `secrets`.
#[utoipa::path(get, path = "/v1/configs/{document}/content", params(Reading), responses((status = 200, body = Content)))]
pub(super) async fn read_config(
    Call(service, caller): Call,
    Names(name): Names<String>,
    Asked(query): Asked<Reading>,
) -> Reply<Content> {
    let (listener, rejected) = (query.listener, query.rejected);
    if query.index.is_none() && (query.wait.is_some() || rejected.is_some()) {
        return Err(HttpError::invalid(
            "'wait' and 'rejected' need an 'index': pass the index from the previous response, or 0",
        ));
    }
    if listener.is_empty()
        && (rejected.is_some() || !query.zone.is_empty() || !query.labels.is_empty())
    {
        return Err(HttpError::invalid(
            "'rejected', 'zone' and 'labels' need a 'listener', such as the name of this host",
        ));
    }
    let index = match query.index.as_deref().unwrap_or_default() {
        "" => 0,
        text => u64::from_str_radix(text, 16).map_err(|_| index::not_ours(text))?,
    };
    let wait = query.wait.unwrap_or(DEFAULT_WAIT);
    let labels = selection::labels(&query.labels).map_err(HttpError::invalid)?;
    let request = v1::ReadConfigRequest {
        document: Some(key(&query.namespace, &name)),
        form: if query.values {
            ConfigForm::Values
        } else {
            ConfigForm::Content
        }
        .into(),
        listener: (!listener.is_empty()).then(|| v1::ConfigListener {
            id: listener.clone(),
            host: listener,
            zone: query.zone,
            labels,
            ..Default::default()
        }),
        report: Some(v1::ConfigReport {
            index,
            rejection: rejected,
            age_ms: 0,
        }),
        wait_ms: wait.as_millis().try_into().unwrap_or(u32::MAX),
        profiles: vec![query.profiles],
        ..Default::default()
    };
    let event = fetch(|| Box::pin(service.read_config(&caller, request.clone()))).await?;
    let mut response = Content {
        index: format!("{index:x}"),
        stale: event.is_stale,
        ..Content::default()
    };
    if let Some(update) = event.update {
        (response.index, response.changed) = (format!("{:x}", update.index), true);
        (response.version, response.format) =
            (Some(update.version), Some(format_name(update.format())));
        response.warning = update.warning;
        if query.values {
            let values = v1::ConfigValues::decode(update.data).unwrap_or_default();
            let entries = values.entries.into_iter().map(|one| (one.key, one.value));
            response.values = Some(entries.collect());
        } else {
            response.content = Some(String::from_utf8_lossy(&update.data).into_owned());
        }
    }
    Ok(Json(response))
}
