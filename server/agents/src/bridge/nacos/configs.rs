//! Reads Nacos's configurations.

use std::collections::BTreeSet;

use quorate_mapping::nacos::config::{self, DATA_KEY, Fields};
use quorate_mapping::nacos::names::Name;
use serde_json::Value;

use super::api::incomplete;
use super::route::Route;
use super::{Nacos, unchecked};
use crate::bridge::registry::{Trouble, check_size};

const PER_PAGE: usize = 50;
const MAX_CONFIGS: usize = 10_000;
const MAX_BYTES: usize = 64 << 20;

pub(in crate::bridge) struct Config {
    pub(in crate::bridge) id: Name,
    /// The content, or the reason why it cannot be read.
    pub(in crate::bridge) content: Result<String, String>,
    /// The fields that Nacos includes in its list of configurations.
    fields: Fields,
}

impl Config {
    /// The document's name.
    pub(in crate::bridge) fn name(&self) -> String {
        let key = config::key(&self.id);
        key.map_or_else(|_| unchecked(&self.id), |key| key.name().to_owned())
    }
}

fn check_bytes(bytes: usize) -> Result<(), Trouble> {
    check_size(bytes, MAX_BYTES, "bytes of configurations")
}

impl Nacos {
    pub(in crate::bridge) async fn configs(&self) -> Result<Vec<Config>, Trouble> {
        let check = |all: &[Value]| {
            check_bytes(
                all.iter()
                    .filter_map(|one| one["content"].as_str())
                    .map(str::len)
                    .sum(),
            )?;
            check_size(all.len(), MAX_CONFIGS, "configurations")
        };
        let query = Route::Configs.with(&[("search", "blur")]);
        let (items, is_complete) = self.api.pages(query, PER_PAGE, check).await?;
        if !is_complete {
            return Err(Trouble::Rejected(0, incomplete("configurations")));
        }
        let hashes = BTreeSet::from_iter(items.iter().filter_map(|one| one["md5"].as_str()));
        self.contents
            .borrow_mut()
            .retain(|md5, _| hashes.contains(&**md5));
        let (mut configs, mut bytes) = (Vec::new(), 0);
        for item in items {
            let text = |name: &str| item[name].as_str();
            let group = text("group").or(text("groupName")).unwrap_or_default();
            let id = Name::new("", group, text("dataId").unwrap_or_default());
            if !self.covers(&id) {
                continue;
            }
            let content = match self.content(&id, &item).await {
                Err(Trouble::Rejected(_, why)) => Err(why),
                content => Ok(content?),
            };
            bytes += content.as_ref().map_or(0, String::len);
            check_bytes(bytes)?;
            let fields = config::fields(text);
            configs.push(Config {
                id,
                content,
                fields,
            });
        }
        Ok(configs)
    }

    /// A configuration's content. API v3 lists only its hash.
    async fn content(&self, id: &Name, item: &Value) -> Result<String, Trouble> {
        let text = |of: &Value, name: &str| of[name].as_str().map(str::to_owned);
        let known = || self.contents.borrow().get(item["md5"].as_str()?).cloned();
        if let Some(content) = text(item, "content").or_else(known) {
            return Ok(content);
        }
        let detail = self.detail(id).await?;
        let absent = || Trouble::Rejected(0, "Nacos lists it without its content".to_owned());
        let content = text(&detail, "content").ok_or_else(absent)?;
        self.contents
            .borrow_mut()
            .extend(text(&detail, "md5").map(|md5| (md5, content.clone())));
        Ok(content)
    }

    async fn detail(&self, id: &Name) -> Result<Value, Trouble> {
        self.api
            .get(Route::Config.about(id.clone()).with(&[("show", "all")]))
            .await
    }

    /// A configuration's fields, including the description and the tags, which no list has.
    pub(in crate::bridge) async fn fields(&self, config: &Config) -> Result<Fields, Trouble> {
        let mut fields = match self.detail(&config.id).await {
            Ok(detail) if detail["dataId"] == config.id.name => {
                config::fields(|name| detail[name].as_str())
            }
            // r-nacos responds with the bare content.
            Ok(_) | Err(Trouble::Rejected(0, _)) => config.fields.clone(),
            Err(trouble) => return Err(trouble),
        };
        // These routes decrypt the content.
        fields.remove(DATA_KEY);
        Ok(fields)
    }
}
