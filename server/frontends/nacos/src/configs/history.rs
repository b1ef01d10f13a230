//! The routes of a configuration's history. Its contents are as their authors wrote them, so they have no secrets.

use axum::response::Response;
use quorate_mapping::nacos::config::history::{Entry, entries};
use quorate_mapping::nacos::config::{self, DATA_KEY, DESCRIPTION, TAGS, TYPE};
use quorate_proto::v1;
use quorate_types::{Error, ErrorCode};
use serde_json::{Map, Value};

use super::content::md5;
use super::search::{self, MAX_PAGE, summary};
use crate::http::request::{Request, paged};
use crate::http::unsupported;
use crate::lists::page;
use crate::{failed, invalid};

/// The fields in `extInfo`, with their names there.
const EXTRA: [(&str, &str); 6] = [
    (TYPE, TYPE),
    (DESCRIPTION, "c_desc"),
    (TAGS, "config_tags"),
    ("use", "c_use"),
    ("effect", "effect"),
    ("schema", "c_schema"),
];

pub(super) async fn route(path: &[&str], request: &Request<'_>) -> Result<Response, Error> {
    match path {
        ["configs"] => return search::all(request).await,
        [] | ["list" | "previous" | "detail"] => {}
        _ => return Err(unsupported()),
    }
    let wanted = v1::ListConfigVersionsRequest {
        document: Some((&config::key(&request.name("dataId"))?).into()),
    };
    let service = &request.api.service;
    let stored = match Box::pin(service.list_config_versions(&request.caller, wanted)).await {
        Err(error) if error.code() == ErrorCode::NotFound => Default::default(),
        response => response.map_err(failed)?,
    };
    let all = entries(&stored.document.unwrap_or_default(), &stored.versions);
    let entry = match (path, request.number::<u64>("nid")?) {
        (["previous"], _) => all.into_iter().next(),
        (["detail"], None) => return Err(invalid("give the entry's id as 'nid'")),
        (["list"], _) | (_, None) => {
            let (total, (number, size)) = (all.len(), request.page(MAX_PAGE)?);
            let items = page(all, number, size)
                .into_iter()
                .map(|one| described(request, &one, false));
            let items = items.collect::<Result<_, _>>()?;
            return Ok(request.data(paged(items, total, (number, size))));
        }
        (_, Some(id)) => all.into_iter().find(|one| one.id == id),
    };
    let why = "the history has no such entry; list it for those that are kept";
    let entry = entry.ok_or_else(|| Error::new(ErrorCode::NotFound, why))?;
    let mut one = described(request, &entry, true)?;
    if path == ["detail"] {
        let before = (entry.operation != "I").then(|| one.clone());
        let own = Entry {
            version: entry.id,
            ..entry
        };
        let after = (own.operation != "D")
            .then(|| described(request, &own, true))
            .transpose()?;
        for (field, names) in [
            ("content", ["originalContent", "updatedContent"]),
            ("md5", ["originalMd5", "updatedMd5"]),
            (
                DATA_KEY,
                ["originalEncryptedDataKey", "updatedEncryptedDataKey"],
            ),
            ("extInfo", ["originalExtInfo", "updateExtInfo"]),
        ] {
            for (name, side) in names.into_iter().zip([&before, &after]) {
                one[name] = side
                    .as_ref()
                    .and_then(|side| side[field].as_str())
                    .unwrap_or_default()
                    .into();
            }
        }
    }
    Ok(request.data(one))
}

pub(super) fn described(
    request: &Request<'_>,
    entry: &Entry,
    with_content: bool,
) -> Result<Value, Error> {
    let name = request.name("dataId");
    let key = config::key(&name)?;
    let service = &request.api.service;
    let version = service.local_config_version(&request.caller, &key, entry.version)?;
    let fields = config::fields_of(&version);
    let mut one = summary(&name, entry.id, &fields);
    let v1::Signature {
        user, by, at_ms, ..
    } = &entry.signature;
    one["opType"] = entry.operation.into();
    one["publishType"] = "formal".into();
    one["srcUser"] = if user.is_empty() { by } else { user }.as_str().into();
    for field in [
        "createdTime",
        "lastModifiedTime",
        "createTime",
        "modifyTime",
    ] {
        one[field] = (*at_ms).into();
    }
    let extra = EXTRA
        .into_iter()
        .filter_map(|(field, name)| Some((name.to_owned(), fields.get(field)?.as_str().into())));
    one["extInfo"] = Value::from(Map::from_iter(extra)).to_string().into();
    if let Some(body) = version.body.filter(|_| with_content) {
        one["md5"] = md5(&body.content).into();
        one["content"] = body.content.into();
    }
    Ok(one)
}
