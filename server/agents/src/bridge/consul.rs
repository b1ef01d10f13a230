//! Consul's side of a bridge. The copies are in the catalog, on a node that has no agent, so they never expire.

use std::collections::{BTreeMap, BTreeSet};

use futures::FutureExt as _;
use http::Method;
use quorate_types::instance::DEFAULT_WEIGHT;
use quorate_types::origin::ORIGIN_METADATA;
use quorate_types::{Instance, InstanceStatus, input};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use super::http::{Http, Request};
use super::plan::{DIGEST, Entry, Listing, Put, Target};
use super::registry::{self, Call, Metadata, Part, Registry, Trouble, respelled};

/// The metadata key of the tags, as in Quorate's API for Consul.
const TAGS: &str = "consul.tags";
/// The service of Consul's own servers.
const OWN_SERVICE: &str = "consul";
/// Consul's limits on an entry of `Meta`.
const MAX_KEY: usize = 128;
const MAX_VALUE: usize = 512;

pub(super) struct Consul {
    http: Http,
    node: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Health {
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

impl Consul {
    pub(super) fn new(mut http: Http, token: Option<&str>, bridge: &str) -> Self {
        http.credentials = token.map(|token| ("x-consul-token", token.to_owned()));
        let node = format!("quorate-bridge-{bridge}");
        Self { http, node }
    }

    async fn instances(&self, service: &str) -> Result<Part, Trouble> {
        let request = Request::new(Method::GET, &["v1", "health", "service", service]);
        let entries: Vec<Health> = self.http.parse(&self.http.send(&request).await?)?;
        // Consul ignores the case of the name, and lists each spelling as a service.
        let entries = entries.into_iter();
        let entries = entries.filter(|one| one.service.service == service);
        let instances = Vec::from_iter(entries.map(instance));
        let gap = "Consul lists the service without instances; the token may lack 'node:read'";
        let gap = instances.is_empty().then(|| gap.to_owned());
        Ok((instances, gap))
    }

    fn write(&self, action: &str, mut body: Value) -> Call<'_, ()> {
        body["Node"] = self.node.as_str().into();
        let request = Request::new(Method::PUT, &["v1", "catalog", action]).json(&body);
        Box::pin(async move { self.http.send(&request).await.map(drop) })
    }
}

fn instance(
    Health {
        node,
        service,
        checks,
    }: Health,
) -> Instance {
    let mut metadata = service.meta.unwrap_or_default();
    for key in [ORIGIN_METADATA, DIGEST] {
        if let Some(value) = metadata.remove(&respelled(key, "-")) {
            metadata.insert(key.to_owned(), value);
        }
    }
    if let Some(tags) = service.tags.filter(|tags| !tags.is_empty()) {
        metadata.insert(TAGS.to_owned(), Value::from(tags).to_string());
    }
    let host = Some(service.address).filter(|host| !host.is_empty());
    let mut instance = registry::instance(&host.unwrap_or(node.address), service.port, metadata);
    instance.id = match instance.origin() {
        Some(_) => service.id,
        // An ID is unique only on its node.
        None => format!("{}:{}", node.node, service.id),
    };
    instance.zone = registry::label(&instance.metadata, "zone");
    let checks = checks.unwrap_or_default();
    let has = |status: &str| checks.iter().any(|check| check.status == status);
    let is_maintenance =
        |id: &str| id == "_node_maintenance" || id.starts_with("_service_maintenance:");
    if checks.iter().any(|check| is_maintenance(&check.id)) {
        instance.status = InstanceStatus::Draining;
    } else if has("critical") {
        instance.status = InstanceStatus::Down;
    }
    let weight = service.weights.map_or(1, |weights| match has("warning") {
        true => weights.warning,
        false => weights.passing,
    });
    instance.weight = weight.saturating_mul(DEFAULT_WEIGHT);
    instance
}

impl Target for Consul {
    fn shape(&self, mut copy: Entry) -> Result<Option<Entry>, String> {
        let instance = &mut copy.instance;
        // All copies are on one node.
        instance.id = format!("{}:{}", copy.service, instance.id);
        if instance.status != InstanceStatus::Up || instance.weight == 0 {
            instance.status = InstanceStatus::Down;
        }
        Ok((!copy.service.eq_ignore_ascii_case(OWN_SERVICE)).then_some(copy))
    }
}

impl Registry for Consul {
    fn read<'a>(&'a self, _: &'a BTreeSet<String>) -> Call<'a, Listing> {
        Box::pin(async move {
            let request = Request::new(Method::GET, &["v1", "catalog", "services"]);
            let all: BTreeMap<String, IgnoredAny> =
                self.http.parse(&self.http.send(&request).await?)?;
            // Consul leaves out what a token may not read, without an error.
            if !all.contains_key(OWN_SERVICE) {
                let why = "Consul hides services; pass a token that may read all in --registry-credentials";
                return Err(Trouble::Rejected(0, why.to_owned()));
            }
            let services = BTreeSet::from_iter(all.into_keys().filter(|one| one != OWN_SERVICE));
            registry::read_services(&services, |one| self.instances(one).boxed_local()).await
        })
    }

    fn put<'a>(&'a self, put: &'a Put) -> Call<'a, ()> {
        let Entry { service, instance } = &put.copy;
        let mut metadata = registry::exported(instance, true);
        let tags = metadata.remove(TAGS).unwrap_or_default();
        let tags: Vec<String> = serde_json::from_str(&tags)
            .unwrap_or_else(|_| input::list(&tags).map(str::to_owned).collect());
        metadata.retain(|key, value| {
            key.len() <= MAX_KEY && value.len() <= MAX_VALUE && !key.starts_with("consul-")
        });
        let respell = |(key, value): (&String, &String)| (respelled(key, "-"), value.clone());
        // The marks come last, so that no key with a similar spelling replaces them.
        let marks = [ORIGIN_METADATA, DIGEST].map(|key| metadata.get_key_value(key));
        let meta = metadata.iter().chain(marks.into_iter().flatten());
        let meta = Metadata::from_iter(meta.map(respell));
        let (host, port) = registry::host_and_port(instance);
        let (weight, is_up) = (
            registry::whole_weight(instance),
            instance.status == InstanceStatus::Up,
        );
        let body = json!({
            // Consul requires one. Each copy has its own.
            "Address": "0.0.0.0",
            "NodeMeta": {"external-node": "true"},
            "Service": {
                "ID": instance.id,
                "Service": service,
                "Address": host,
                "Port": port,
                "Tags": tags,
                "Meta": meta,
                "Weights": {"Passing": weight, "Warning": weight},
            },
            "Check": {
                "CheckID": format!("service:{}", instance.id),
                "Name": "Status in Quorate",
                "ServiceID": instance.id,
                "Status": if is_up { "passing" } else { "critical" },
            },
        });
        self.write("register", body)
    }

    fn remove<'a>(&'a self, copy: &'a Entry) -> Call<'a, ()> {
        let removal = self.write("deregister", json!({"ServiceID": copy.instance.id}));
        Box::pin(async move {
            match removal.await {
                // With ACLs, Consul looks the service up first.
                Err(Trouble::Rejected(_, why))
                    if why.to_lowercase().contains("unknown service") =>
                {
                    Ok(())
                }
                other => other,
            }
        })
    }

    fn finish(&self) -> Call<'_, ()> {
        self.write("deregister", json!({}))
    }
}
