//! The gRPC requests about configurations.

use std::collections::BTreeMap;

use futures::{StreamExt as _, stream};
use quorate_mapping::nacos::config::{self, DATA_KEY, TYPE};
use quorate_server_service::Caller;
use quorate_types::Error;
use serde::Deserialize;

use super::content::NO_CONFIG;
use super::publish::Publication;
use crate::grpc::Server;
use crate::grpc::connection::{Connection, MAX_TOPICS, Topic};
use crate::grpc::payload::{self, Members, Payload};
use crate::grpc::requests::{ABSENT, Failure};
use crate::names;

/// Any field may be `null`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Fields {
    tenant: Option<String>,
    group: Option<String>,
    data_id: Option<String>,
    tag: Option<String>,
    content: Option<String>,
    cas_md5: Option<String>,
    addition_map: Option<BTreeMap<String, Option<String>>>,
    listen: Option<bool>,
    config_listen_contexts: Option<Vec<Listened>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Listened {
    tenant: Option<String>,
    group: Option<String>,
    data_id: Option<String>,
    md5: Option<String>,
}

impl Server {
    pub(crate) async fn config(
        &self,
        class: &str,
        connection: &Connection,
        caller: &Caller,
        body: &[u8],
    ) -> Result<Members, Failure> {
        let fields: Fields = payload::parse(body)?;
        let name = payload::name([&fields.tenant, &fields.group, &fields.data_id]);
        let tag = fields.tag.as_deref().unwrap_or_default();
        let configs = self.api.configs(caller);
        match class {
            "ConfigQueryRequest" => {
                // In this response, 400 would mean that the configuration is being modified.
                let read = configs
                    .read_tagged(&name, Some(&connection.listener), tag)
                    .await
                    .map_err(|error| match error.into() {
                        Failure(400, message) => Failure(500, message),
                        other => other,
                    });
                let content = read?.ok_or_else(|| Failure(ABSENT, NO_CONFIG.to_owned()))?;
                // Python's client reports its new MD5 only after 5 minutes, so the read confirms the version.
                if tag.is_empty()
                    && connection.follows(&Topic::Config(name.clone()))
                    && Box::pin(self.follow(connection, caller, &name, &content.md5)).await?
                {
                    connection.push(notification(&name));
                }
                let mut members = Members::default()
                    .with_json("content", &content.json)
                    .with("contentType", &*content.fields[TYPE]);
                if let Some(key) = content.fields.get(DATA_KEY) {
                    members = members.with(DATA_KEY, &**key);
                }
                members = match content.gray.as_deref() {
                    Some("") => members.with("beta", true),
                    Some(tag) => members.with("tag", tag),
                    None => members,
                };
                return Ok(members
                    .with("md5", &*content.md5)
                    .with("lastModified", content.changed_ms));
            }
            "ConfigPublishRequest" => {
                let additions = fields.addition_map.unwrap_or_default();
                let addition = |name: &str| additions.get(name)?.as_deref();
                let publication = Publication {
                    content: fields.content.as_deref().unwrap_or_default(),
                    fields: config::fields(addition),
                    cas_md5: fields.cas_md5.as_deref().unwrap_or_default(),
                    beta_ips: addition("betaIps").unwrap_or_default(),
                    tag: addition("tag").unwrap_or_default(),
                };
                Box::pin(configs.publish(&name, publication)).await?;
            }
            "ConfigRemoveRequest" => Box::pin(configs.remove(&name, tag)).await?,
            _ => {
                let changed = Box::pin(self.listen(connection, caller, fields)).await?;
                return Ok(Members::default().with_json("changedConfigs", &changed));
            }
        }
        Ok(Members::default())
    }

    /// Pushes each change after the content with this MD5. Returns whether there is one already.
    async fn follow(
        &self,
        connection: &Connection,
        caller: &Caller,
        name: &names::Name,
        md5: &str,
    ) -> Result<bool, Error> {
        let topic = Topic::Config(name.clone());
        let (configs, own) = (self.api.configs(caller), connection.listener.clone());
        let Some(mut listener) = configs.listen(name, Some(own), md5)? else {
            connection.unfollow(&topic);
            return Ok(false);
        };
        let has_news = Box::pin(listener.has_news()).await;
        let pushes = stream::unfold(
            (Box::new(listener), name.clone()),
            |(mut listener, name)| async {
                listener.changed().await;
                Some((Ok(notification(&name)), (listener, name)))
            },
        );
        connection.follow(topic, pushes.boxed()).map(|()| has_news)
    }

    /// Returns the configurations that differ from the client's, as a JSON array.
    async fn listen(
        &self,
        connection: &Connection,
        caller: &Caller,
        fields: Fields,
    ) -> Result<String, Error> {
        let mut changed = Vec::new();
        for one in fields
            .config_listen_contexts
            .into_iter()
            .flatten()
            .take(MAX_TOPICS + 1)
        {
            tokio::task::coop::consume_budget().await;
            let name = payload::name([&one.tenant, &one.group, &one.data_id]);
            let md5 = one.md5.unwrap_or_default();
            if fields.listen == Some(false) {
                connection.unfollow(&Topic::Config(name));
            } else if Box::pin(self.follow(connection, caller, &name, &md5)).await? {
                changed.push(Members::of_config(&name).object());
            }
        }
        Ok(format!("[{}]", changed.join(",")))
    }
}

fn notification(name: &names::Name) -> Payload {
    Members::of_config(name).into_push("ConfigChangeNotifyRequest")
}
