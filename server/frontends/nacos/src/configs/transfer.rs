//! Exports, imports and clones configurations.

use std::collections::HashMap;

use axum::response::{IntoResponse, Response};
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use prost::Message as _;
use quorate_mapping::nacos::config::export::{self, Item};
use quorate_mapping::nacos::config::{self, APP, DATA_KEY, DESCRIPTION, TYPE};
use quorate_proto::v1;
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::ServiceError;
use quorate_types::{Error, ErrorCode};
use serde::Deserialize;
use serde_json::{Value, json};

use super::routes::result;
use super::search::Found;
use super::{Configs, archive, search};
use crate::http::request::Request;
use crate::names::Name;
use crate::{failed, invalid, signature};

const MAX_ZIP_BYTES: usize = 32 << 20;
/// Maximum number of documents in one publication, which is one Raft entry.
const BATCH_DOCUMENTS: usize = 200;
const BATCH_BYTES: usize = 512 << 10;

/// One configuration to clone, with the names of v1 and v3.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Source {
    /// A number, or a string with one.
    #[serde(alias = "configId")]
    cfg_id: Value,
    #[serde(alias = "targetDataId")]
    data_id: Option<String>,
    #[serde(alias = "targetGroupName")]
    group: Option<String>,
}

/// Reads the configurations as Nacos's clients get them, including inherited values. Returns each
/// with its id.
async fn items(
    configs: &Configs<'_>,
    all: Vec<Found>,
    allows_secrets: bool,
) -> Result<Vec<(u64, Item)>, Error> {
    let (mut items, mut bytes) = (Vec::new(), 0);
    for Found { name, key, .. } in all {
        let Some(content) = Box::pin(configs.read(&name, None)).await? else {
            continue;
        };
        if content.has_secrets && !allows_secrets {
            return Err(invalid(format!(
                "a clone of {key} would reveal its secrets; copy it with 'quorate config publish'"
            )));
        }
        bytes += content.size();
        if bytes > archive::MAX_BYTES {
            return Err(invalid(format!(
                "the configurations have more than {} MiB; take one group at a time",
                archive::MAX_BYTES >> 20
            )));
        }
        let item = Item {
            group: name.group,
            data_id: name.name,
            content: content.text.clone(),
            fields: content.fields.clone(),
        };
        items.push((config::id(&key), item));
    }
    Ok(items)
}

pub(super) async fn export(request: &Request<'_>) -> Result<Response, Error> {
    let ids = search::ids(request)?;
    let (found, is_partial) = match ids.is_empty() {
        true => search::selected(request).await?,
        false => (request.configs().configs_by_id(&ids).await?, true),
    };
    if found.is_empty() && is_partial {
        let why = "no configuration matches; check the namespace, and the user's right read-config";
        return Err(Error::new(ErrorCode::NotFound, why));
    }
    if found
        .iter()
        .any(|one| one.name.namespace != found[0].name.namespace)
    {
        return Err(invalid(
            "the ids are of several namespaces; export one at a time",
        ));
    }
    let items = items(&request.configs(), found, true).await?;
    let is_older_form = request.version == 1 && request.get(&["exportV2"]) != "true";
    let zip = away(move || {
        let files = export::write(
            items.into_iter().map(|(_, item)| item).collect(),
            is_older_form,
        );
        archive::write(files).map_err(|error| ServiceError::internal(error.to_string()))
    });
    let headers = [
        (CONTENT_TYPE, "application/zip"),
        (
            CONTENT_DISPOSITION,
            "attachment; filename=nacos_config_export.zip",
        ),
    ];
    Ok((headers, zip.await.map_err(failed)?).into_response())
}

pub(super) async fn import(mut request: Request<'_>) -> Result<Response, Error> {
    request.read_multipart(MAX_ZIP_BYTES).await?;
    let zip = request
        .file
        .take()
        .ok_or_else(|| invalid("send the zip file as the form field 'file'"))?;
    let read = away(move || {
        let files = archive::read(&zip)
            .map_err(|why| invalid(format!("cannot read the zip file: {why}")))?;
        Ok(export::read(files))
    });
    let (items, unrecognized) = read.await.map_err(failed)?;
    if items.is_empty() {
        return Err(invalid(
            "the zip file has no entry that is named GROUP/DATA_ID",
        ));
    }
    let mut report = store(&request, items, "import").await?;
    if !unrecognized.is_empty() {
        report["unrecognizedCount"] = unrecognized.len().into();
        report["unrecognizedData"] = unrecognized
            .iter()
            .map(|name| json!({"itemName": name}))
            .collect();
    }
    Ok(result(&request, report))
}

pub(super) async fn clone(mut request: Request<'_>) -> Result<Response, Error> {
    let unreadable =
        || invalid(r#"send a JSON list such as [{"cfgId": ID}], with ids from a search"#);
    let given: Vec<Option<Source>> =
        serde_json::from_slice(&request.read_body().await?).map_err(|_| unreadable())?;
    let mut sources = HashMap::new();
    for one in given.into_iter().flatten() {
        let id = one
            .cfg_id
            .as_u64()
            .or_else(|| one.cfg_id.as_str()?.parse().ok());
        sources.entry(id.ok_or_else(unreadable)?).or_insert(one);
    }
    let ids = sources.keys().copied().collect();
    let found = request.configs().configs_by_id(&ids).await?;
    let mut copies = Vec::new();
    for (id, mut item) in items(&request.configs(), found, false).await? {
        let given = |name: &Option<String>| name.clone().filter(|name| !name.trim().is_empty());
        item.group = given(&sources[&id].group).unwrap_or(item.group);
        item.data_id = given(&sources[&id].data_id).unwrap_or(item.data_id);
        item.fields
            .retain(|field, _| [TYPE, APP, DESCRIPTION, DATA_KEY].contains(field));
        copies.push(item);
    }
    if copies.is_empty() {
        return Err(unreadable());
    }
    let report = store(&request, copies, "clone").await?;
    Ok(result(&request, report))
}

/// Applies the request's policy for configurations that exist, and returns Nacos's report.
async fn store(request: &Request<'_>, items: Vec<Item>, reason: &str) -> Result<Value, Error> {
    let configs = request.configs();
    let policy = request.get(&["policy"]).to_ascii_uppercase();
    if !["", "ABORT", "SKIP", "OVERWRITE"].contains(&&*policy) {
        return Err(invalid("the policy must be ABORT, SKIP or OVERWRITE"));
    }
    Box::pin(configs.service.catch_up()).await;
    let (mut publications, mut skipped, mut conflict) = (Vec::new(), Vec::new(), None);
    for item in items {
        tokio::task::coop::consume_budget().await;
        let name = Name::new(request.namespace(), &item.group, &item.data_id);
        let key = config::key(&name).map_err(|error| {
            invalid(format!(
                "{:.200}/{:.300}: {}",
                item.group,
                item.data_id,
                error.message()
            ))
        })?;
        let document = configs.service.local_config(configs.caller, &key)?;
        let document = document.unwrap_or_default();
        let exists = document.current.is_some();
        let named = json!({"dataId": name.name, "group": name.group});
        if conflict.is_some() || (exists && policy == "SKIP") {
            skipped.push(named);
        } else if exists && policy != "OVERWRITE" {
            conflict = Some(named);
        } else if configs
            .is_served_already(&name, &document, &item.content)
            .await?
        {
            skipped.push(named);
        } else {
            configs.require_write(&key)?;
            publications.push(v1::ConfigPublication {
                if_version: (policy != "OVERWRITE").then_some(0),
                ..config::publication(&name, item.content, item.fields)?
            });
        }
    }
    let mut report =
        json!({"succCount": publications.len(), "skipCount": skipped.len(), "skipData": skipped});
    if let Some(conflict) = conflict {
        report["failData"] = json!([conflict]);
    }
    publish_all(&configs, publications, reason).await?;
    Ok(report)
}

/// Checks all before it publishes any.
async fn publish_all(
    configs: &Configs<'_>,
    publications: Vec<v1::ConfigPublication>,
    reason: &str,
) -> Result<(), Error> {
    let (mut batches, mut bytes) = (Vec::<Vec<_>>::new(), 0);
    for one in publications {
        bytes += one.encoded_len();
        match batches.last_mut() {
            Some(batch) if batch.len() < BATCH_DOCUMENTS && bytes <= BATCH_BYTES => batch.push(one),
            _ => {
                bytes = one.encoded_len();
                batches.push(vec![one]);
            }
        }
    }
    for dry_run in [true, false] {
        for documents in batches.iter().cloned() {
            let request = v1::PublishConfigRequest {
                documents,
                dry_run,
                signature: signature(reason),
                ..Default::default()
            };
            Box::pin(configs.service.publish_config(configs.caller, request))
                .await
                .map_err(failed)?;
        }
    }
    Ok(())
}
