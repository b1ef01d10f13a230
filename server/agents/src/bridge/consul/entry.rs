//! An entry of Consul's health list, and the spelling of the bridge's marks in it.

use quorate_mapping::consul::{self, CheckStatus, storable_key};
use quorate_mapping::instance::{Metadata, is_record};
use quorate_types::Instance;
use quorate_types::origin::ORIGIN_METADATA;
use serde::Deserialize;

use crate::bridge::plan::DIGEST;

const MARKS: [&str; 2] = [ORIGIN_METADATA, DIGEST];

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Health {
    node: Node,
    service: Service,
    checks: Option<Vec<Check>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Node {
    node: String,
    address: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Service {
    #[serde(rename = "ID")]
    id: String,
    service: String,
    address: String,
    port: u16,
    tags: Option<Vec<String>>,
    meta: Option<Metadata>,
    weights: Option<Weights>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Weights {
    passing: u16,
    warning: u16,
}

#[derive(Deserialize)]
struct Check {
    #[serde(rename = "CheckID")]
    id: String,
    #[serde(rename = "Status")]
    status: String,
}

impl Health {
    pub(super) fn service(&self) -> &str {
        &self.service.service
    }

    pub(super) fn instance(self) -> Instance {
        let (node, service) = (self.node, self.service);
        let mut meta = service.meta.unwrap_or_default();
        for key in MARKS {
            if let Some(value) = storable_key(key, "").and_then(|stored| meta.remove(&stored)) {
                meta.insert(key.to_owned(), value);
            }
        }
        let host = Some(service.address).filter(|host| !host.is_empty());
        let tags = service.tags.unwrap_or_default();
        let mut instance =
            consul::instance(&host.unwrap_or(node.address), service.port, tags, meta);
        instance.id = match instance.origin() {
            Some(_) => service.id,
            // An ID is unique only on its node.
            None => format!("{}:{}", node.node, service.id),
        };
        let checks = self.checks.unwrap_or_default();
        let statuses = checks
            .iter()
            .filter_map(|one| CheckStatus::from_name(&one.status));
        let weights = service
            .weights
            .map_or([1, 1], |one| [one.passing, one.warning]);
        consul::set_health(
            &mut instance,
            statuses.max().unwrap_or(CheckStatus::Passing),
            checks.iter().any(|one| consul::is_maintenance(&one.id)),
            weights.map(consul::weight),
        );
        instance
    }
}

/// A copy's `Meta`.
pub(super) fn meta(copy: &Instance) -> Metadata {
    let all = consul::meta(&copy.metadata, &copy.zone, &copy.version);
    let mut all = Vec::from_iter(all.filter(|(key, _)| !is_record(key)));
    // The marks come last, so that no key with a similar spelling replaces them.
    all.sort_by_key(|(key, _)| MARKS.contains(key));
    let mut meta = Metadata::new();
    meta.extend(
        all.into_iter()
            .filter_map(|(key, value)| Some((storable_key(key, value)?, value.to_owned()))),
    );
    meta
}
