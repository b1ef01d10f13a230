//! Finds configurations by their names, fields, contents or ids, and describes them.

use std::collections::HashSet;

use axum::response::Response;
use quorate_mapping::nacos::config::{self, APP, Fields, TAGS, TYPE};
use quorate_proto::{convert, v1};
use quorate_server_service::ALL_NAMESPACES;
use quorate_types::{Error, ErrorCode, ServiceKey, input};
use serde_json::{Value, json};

use super::Configs;
use super::content::Content;
use crate::http::request::{Request, paged};
use crate::lists::page;
use crate::names::{self, Name, matches};
use crate::{failed, invalid};

pub(super) const MAX_PAGE: usize = 500;
const MAX_PAGE_BYTES: usize = 16 << 20;

pub(super) struct Found {
    pub(super) name: Name,
    pub(super) key: ServiceKey,
    /// Only the type and the application.
    fields: Fields,
}

impl Found {
    fn summary(&self) -> Value {
        summary(&self.name, config::id(&self.key), &self.fields)
    }
}

/// A configuration's summary, with the field names of all versions of the API.
pub(super) fn summary(name: &Name, id: u64, fields: &Fields) -> Value {
    let (namespace, group, name) = (&name.namespace, &name.group, &name.name);
    let mut one = json!({"id": id.to_string(), "dataId": name, "group": group, "groupName": group, "tenant": namespace, "namespaceId": namespace, APP: ""});
    for (field, value) in fields {
        one[*field] = value.as_str().into();
    }
    one
}

pub(super) fn detail(name: &Name, key: &ServiceKey, content: &Content) -> Value {
    let mut one = summary(name, config::id(key), &content.fields);
    one["content"] = content.text.as_str().into();
    one["md5"] = content.md5.as_str().into();
    one["contentType"] = one[TYPE].clone();
    for field in ["lastModified", "modifyTime"] {
        one[field] = content.changed_ms.into();
    }
    one
}

impl Configs<'_> {
    /// The documents that the caller may read, with their current versions, and whether there may be others.
    pub(super) async fn current_documents(
        &self,
        namespace: &str,
    ) -> Result<(Vec<(ServiceKey, u64)>, bool), Error> {
        let request = v1::ListConfigsRequest {
            namespace: namespace.to_owned(),
            compare_rules: false,
        };
        let listed = Box::pin(self.service.list_configs(self.caller, request))
            .await
            .map_err(failed)?;
        let current = |one: v1::ConfigDocument| {
            let key = convert::service_key(one.key.as_ref()).ok()?;
            Some((key, one.current?.number))
        };
        let documents = listed.documents.into_iter().filter_map(current);
        Ok((documents.collect(), listed.filtered))
    }

    /// `namespace` is the client's spelling of that of all the documents.
    async fn filter_documents(
        &self,
        namespace: Option<&str>,
        documents: Vec<(ServiceKey, u64)>,
        is_wanted: impl Fn(&Name, &Fields, &str) -> bool,
    ) -> Result<Vec<Found>, Error> {
        let mut found = Vec::new();
        for (key, number) in documents {
            tokio::task::coop::consume_budget().await;
            let version = match self.service.local_config_version(self.caller, &key, number) {
                // It has been purged meanwhile.
                Err(error) if error.code() == ErrorCode::NotFound => continue,
                version => version?,
            };
            let own = names::namespace_id(key.namespace());
            let name = config::name_of(namespace.unwrap_or(&own), &key, &version);
            let mut fields = config::fields_of(&version);
            if !key.name().contains('/')
                && is_wanted(&name, &fields, &version.body.unwrap_or_default().content)
            {
                fields.retain(|field, _| [TYPE, APP].contains(field));
                found.push(Found { name, key, fields });
            }
        }
        Ok(found)
    }

    /// Finds configurations by their ids, in any namespace.
    pub(super) async fn configs_by_id(&self, ids: &HashSet<u64>) -> Result<Vec<Found>, Error> {
        let (mut documents, _) = self.current_documents(ALL_NAMESPACES).await?;
        documents.retain(|(key, _)| ids.contains(&config::id(key)));
        self.filter_documents(None, documents, |_, _, _| true).await
    }
}

/// The parameter `ids`, which may be repeated.
pub(super) fn ids(request: &Request<'_>) -> Result<HashSet<u64>, Error> {
    let ids = request.all("ids").flat_map(input::list).map(str::parse);
    ids.collect::<Result<_, _>>()
        .map_err(|_| invalid("'ids' takes the ids from a search, with commas between them"))
}

/// The configurations that pass the request's filters, and whether the caller's rights may hide others.
pub(super) async fn selected(request: &Request<'_>) -> Result<(Vec<Found>, bool), Error> {
    let (configs, namespace) = (request.configs(), request.namespace());
    let stored = names::namespace(namespace);
    let (documents, is_partial) = configs.current_documents(&stored).await?;
    let [tags, types] = [["config_tags", TAGS], ["types", TYPE]]
        .map(|names| HashSet::<&str>::from_iter(input::list(request.get(&names))));
    let [data_id, app] = ["dataId", APP].map(|name| request.get(&[name]));
    let group = request.group();
    let text = request.get(&["config_detail", "configDetail"]);
    let is_wanted = |name: &Name, fields: &Fields, content: &str| {
        let field = |name: &str| fields.get(name).map_or("", String::as_str);
        matches(group, &name.group)
            && matches(data_id, &name.name)
            && (app.is_empty() || app == field(APP))
            && (types.is_empty() || types.contains(field(TYPE)))
            && (tags.is_empty() || input::list(field(TAGS)).any(|tag| tags.contains(tag)))
            && matches(text, content)
    };
    let finding = configs.filter_documents(Some(namespace), documents, is_wanted);
    Ok((finding.await?, is_partial))
}

/// Lists configurations without their contents.
pub(super) async fn all(request: &Request<'_>) -> Result<Response, Error> {
    let (all, _) = selected(request).await?;
    Ok(request.data(all.iter().map(Found::summary).collect()))
}

pub(super) async fn search(request: &Request<'_>) -> Result<Value, Error> {
    let (all, _) = selected(request).await?;
    let (total, (number, size)) = (all.len(), request.page(MAX_PAGE)?);
    let (mut items, mut bytes) = (Vec::new(), 0);
    for one in page(all, number, size) {
        // One whose secrets the caller may not read is listed without its content.
        let Ok(Some(content)) = Box::pin(request.configs().read(&one.name, None)).await else {
            items.push(one.summary());
            continue;
        };
        bytes += content.size();
        if bytes > MAX_PAGE_BYTES {
            return Err(invalid(
                "the page's contents are too large; pass a smaller pageSize",
            ));
        }
        items.push(detail(&one.name, &one.key, &content));
    }
    Ok(paged(items, total, (number, size)))
}
