//! Copies Nacos's configurations into documents, without overwriting a change that was made in Quorate.
//!
//! For each, a key has the document's version and a hash of Nacos's content from when the two were last equal.

use std::collections::BTreeMap;

use quorate::kv::RangeOptions;
use quorate_documents::state::number;
use quorate_mapping::nacos::config::publication;
use quorate_proto::v1::{self, ConfigVersionState};
use quorate_server_admin::Admin;
use quorate_server_cli::failure;

use super::cluster::Cluster;
use super::nacos::{Config, Nacos};
use super::plan::digest;
use super::registry::Trouble;
use super::report::{Finding, Kind};

/// A version, which is 0 without a document, and a hash.
type State = (u64, String);

struct Configs<'a> {
    cluster: &'a Cluster<'a>,
    nacos: &'a Nacos,
}

fn unavailable(error: quorate::Error) -> Trouble {
    Trouble::Unavailable(format!("Quorate: {}", failure(&error)))
}

/// Returns the differences that remain.
pub(super) async fn copy(cluster: &Cluster<'_>, nacos: &Nacos) -> Result<Vec<Finding>, Trouble> {
    let (bridge, this) = (cluster.bridge, Configs { cluster, nacos });
    let (configs, prefix) = (nacos.configs().await?, bridge.configs_prefix());
    let range = RangeOptions::prefix(prefix.clone());
    let stored = Box::pin(bridge.context.client.range(range)).await;
    let stored = stored.map_err(unavailable)?.kvs;
    let mut last_equal = BTreeMap::<String, State>::from_iter(stored.iter().filter_map(|one| {
        let name = str::from_utf8(&one.key).ok()?.strip_prefix(&prefix)?;
        Some((name.to_owned(), serde_json::from_slice(&one.value).ok()?))
    }));
    let namespace = bridge.namespace().to_owned();
    let request = v1::ListConfigsRequest {
        namespace,
        compare_rules: false,
    };
    let listed = cluster.call(Admin::list_configs, request);
    let documents = listed.await?.unwrap_or_default().documents.into_iter();
    let versions = documents.filter_map(|one| Some((one.key?.name, number(one.current.as_ref()))));
    let versions = BTreeMap::from_iter(versions);

    let mut findings = Vec::new();
    for config in &configs {
        let name = config.name();
        let version = versions.get(&name).copied().unwrap_or(0);
        let last = last_equal.remove(&name);
        let (kind, detail) = match Box::pin(this.copy(config, version, last)).await {
            Ok(None) => continue,
            Ok(Some(Kind::ConfigEdited)) => (
                Kind::ConfigEdited,
                "changed or deleted in Quorate only".to_owned(),
            ),
            Ok(Some(kind)) => (
                kind,
                format!("{name} has changed on both sides; publish the same content on both"),
            ),
            Err(Trouble::Rejected(_, why)) => {
                let detail = format!("cannot copy the configuration {name}: {why}");
                findings.push(Finding::new(Kind::Problem, &name, "", &detail));
                (Kind::ConfigNotCopied, why)
            }
            Err(trouble) => return Err(trouble),
        };
        findings.push(Finding::new(kind, &name, "", &detail));
    }
    for name in last_equal.keys() {
        // Programs that have moved may still read the document, so it stays.
        if versions.get(name).is_some_and(|version| *version > 0) {
            let detail = "deleted in Nacos; delete the document if it is not needed";
            findings.push(Finding::new(Kind::ConfigDeleted, name, "", detail));
        } else if this.confirm_absence(name).await.is_ok() {
            let deleted = Box::pin(bridge.context.client.delete(format!("{prefix}{name}"))).await;
            deleted.map_err(unavailable)?;
        }
    }
    Ok(findings)
}

impl Configs<'_> {
    /// Returns how the two sides still differ.
    async fn copy(
        &self,
        config: &Config,
        version: u64,
        last: Option<State>,
    ) -> Result<Option<Kind>, Trouble> {
        let (name, content) = (config.name(), config.content.as_ref());
        let content = content.map_err(|why| Trouble::Rejected(0, why.clone()))?;
        let (hash, (last_version, last_hash)) =
            (digest(content.as_bytes()), last.unwrap_or_default());
        if version == 0 && last_version > 0 {
            self.confirm_absence(&name).await?;
        }
        let version = match (version != last_version, hash != last_hash) {
            (false, false) => return Ok(None),
            (false, true) => self.publish(config, content, version).await?,
            (true, _) if self.content(&name, version).await?.as_ref() == Some(content) => version,
            (true, false) => return Ok(Some(Kind::ConfigEdited)),
            (true, true) => return Ok(Some(Kind::ConfigConflict)),
        };
        let state = serde_json::to_vec(&(version, hash)).unwrap_or_default();
        let bridge = self.cluster.bridge;
        let key = bridge.configs_prefix() + &name;
        let stored = Box::pin(bridge.context.client.put(key, state)).await;
        stored.map_err(unavailable)?;
        Ok(None)
    }

    /// A listing also lacks the documents that the bridge's user may not read.
    async fn confirm_absence(&self, name: &str) -> Result<(), Trouble> {
        let request = v1::GetConfigRequest {
            document: self.cluster.key(name),
            version: 0,
        };
        self.cluster.call(Admin::get_config, request).await?;
        Ok(())
    }

    async fn content(&self, name: &str, version: u64) -> Result<Option<String>, Trouble> {
        if version == 0 {
            return Ok(None);
        }
        let document = self.cluster.key(name);
        let request = v1::GetConfigRequest { document, version };
        let response = self.cluster.call(Admin::get_config, request).await?;
        Ok(response.and_then(|one| Some(one.version?.body?.content)))
    }

    /// Returns the new version.
    async fn publish(&self, config: &Config, content: &str, version: u64) -> Result<u64, Trouble> {
        let name = config.name();
        let fields = self.nacos.fields(config).await?;
        let document = publication(&config.id, content.to_owned(), fields);
        let mut document =
            document.map_err(|error| Trouble::Rejected(0, error.message().to_owned()))?;
        (document.document, document.if_version) = (self.cluster.key(&name), Some(version));
        let request = v1::PublishConfigRequest {
            documents: vec![document],
            signature: Some(v1::Signature {
                by: self.cluster.bridge.origin.clone(),
                why: "copied from Nacos".to_owned(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let response = self.cluster.call(Admin::publish_config, request).await?;
        match response.and_then(|mut one| one.changes.pop()) {
            Some(change) if change.state() == ConfigVersionState::Current => Ok(change.version),
            _ => Err(Trouble::Rejected(
                0,
                format!("the new version of {name} awaits its approval or release"),
            )),
        }
    }
}
