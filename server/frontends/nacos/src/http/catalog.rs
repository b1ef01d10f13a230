//! The routes with which operators and pipelines read services. They show this region's instances, also disabled ones.

use std::collections::{BTreeMap, BTreeSet};

use axum::response::Response;
use quorate_mapping::nacos::settings::Settings;
use quorate_types::{Error, ErrorCode};
use serde_json::{Value, json};

use super::request::{Request, paged};
use super::services::{NOT_FOUND, rejection};
use super::{unsupported, within_budget};
use crate::host::Shown;
use crate::invalid;
use crate::lists::{self, page};
use crate::names::{self, Name, PUBLIC};
use crate::naming::services::{not_found, settings};

/// Maximum size of a page of services with their instances.
const MAX_PAGE_BYTES: usize = 16 << 20;

struct Service {
    name: Name,
    exists: bool,
    settings: Settings,
    hosts: Vec<Shown>,
}

pub(super) async fn route(path: &[&str], request: &Request<'_>) -> Result<Response, Error> {
    let name = request.name("serviceName");
    let data = match (path, request.version) {
        (["service", "list"], 3) | (["catalog", "services"], 1) => search(request).await?,
        (["service", "list"], version) => {
            let all = request.api.service_names(&request.caller, &name).await?;
            let (number, size) = request.page(usize::MAX)?;
            let field = if version == 1 { "doms" } else { "services" };
            json!({"count": all.len(), field: page(all, number, size)})
        }
        (["service", "subscribers"], _) => subscribers(request, &name).await?,
        (["service"] | ["catalog", "service" | "instances"], version) => {
            let service = Service::read(request, name).await?;
            match path {
                [_, "instances"] if service.exists || version > 1 => service.instances(request)?,
                [_] if service.exists => service.detail(version, false),
                [_] => return Ok(rejection(request, NOT_FOUND, &not_found(&service.name))),
                _ if service.exists => service.catalog_detail(),
                _ => return Err(not_found(&service.name)),
            }
        }
        _ => return Err(unsupported()),
    };
    Ok(request.json(within_budget(|| data.to_string()).await))
}

fn namespace(name: &Name) -> &str {
    if name.namespace.is_empty() {
        PUBLIC
    } else {
        &name.namespace
    }
}

async fn search(request: &Request<'_>) -> Result<Value, Error> {
    let has_empty = request.flag(&["hasIpCount", "ignoreEmptyService"])? != Some(true);
    let has_hosts = request.flag(&["withInstances"])? == Some(true);
    let mut all = request
        .api
        .services(&request.caller, request.namespace(), has_empty)
        .await?;
    let [group, name] = ["groupNameParam", "serviceNameParam"]
        .map(|name| format!("*{}*", request.get(&[name]).replace(".*", "*")));
    all.retain(|one| names::matches(&group, &one.group) && names::matches(&name, &one.name));
    if request.version == 3 && !request.group().is_empty() {
        let group = request.name("serviceName").group;
        all.retain(|one| one.group == group);
    }
    // Another protocol's name may have a form that no request can name.
    all.retain(|one| one.key().is_ok());
    let (count, (number, size), mut items, mut bytes) =
        (all.len(), request.page(usize::MAX)?, Vec::new(), 0);
    for name in page(all, number, size) {
        tokio::task::coop::consume_budget().await;
        let service = Service::read(request, name).await?;
        let item = if has_hosts {
            service.detail(request.version, true)
        } else {
            service.summary()
        };
        bytes += item.to_string().len();
        if has_hosts && bytes > MAX_PAGE_BYTES {
            return Err(invalid("the page is too large; pass a smaller pageSize"));
        }
        items.push(item);
    }
    Ok(match request.version {
        3 => paged(items, count, (number, size)),
        _ if has_hosts => items.into(),
        _ => json!({"count": count, "serviceList": items}),
    })
}

/// Lists a service's subscribers. As in Nacos, equal programs on one host are one subscriber.
async fn subscribers(request: &Request<'_>, name: &Name) -> Result<Value, Error> {
    let service = &request.api.service;
    let (total, named) = Box::pin(service.subscribers(&request.caller, &name.key()?)).await?;
    let distinct = BTreeSet::from_iter(named.iter().map(|one| {
        // A client's name is `AGENT on OWN_IP at SOURCE_IP`, with fewer parts for an SDK.
        let (client, source) = one
            .client_name
            .rsplit_once(" at ")
            .unwrap_or((&one.client_name, ""));
        let (agent, ip) = client.rsplit_once(" on ").unwrap_or((client, source));
        (
            ip,
            agent,
            one.caller.as_ref().map_or("unknown", |key| &*key.name),
        )
    }));
    let count = distinct.len() + (total as usize).saturating_sub(named.len());
    let items = distinct.into_iter().map(|(ip, agent, app)| {
        let service = if request.version == 3 {
            name.name.clone()
        } else {
            name.grouped()
        };
        json!({
            "ip": ip, "port": 0, "addrStr": ip, "agent": agent, "app": app, "appName": app,
            "namespaceId": namespace(name), "groupName": name.group, "serviceName": service,
        })
    });
    let (number, size) = request.page(usize::MAX)?;
    let items = page(items.collect(), number, size);
    Ok(match request.version {
        3 => paged(items, count, (number, size)),
        _ => json!({"count": count, "subscribers": items}),
    })
}

impl Service {
    async fn read(request: &Request<'_>, name: Name) -> Result<Self, Error> {
        let user = request.api.service.permit(&request.caller)?;
        let hosts = Box::pin(lists::hosts(&user, &name, true)).await?;
        let settings = settings(&request.api.server.catalog(), &name.key()?);
        Ok(Self {
            name,
            exists: settings.is_some() || !hosts.is_empty(),
            settings: settings.unwrap_or_default(),
            hosts,
        })
    }

    fn clusters(&self) -> BTreeMap<&str, Vec<&Shown>> {
        let mut all = BTreeMap::<_, Vec<_>>::new();
        for host in &self.hosts {
            all.entry(&*host.cluster_name).or_default().push(host);
        }
        all
    }

    fn summary(&self) -> Value {
        let healthy = self.hosts.iter().filter(|one| one.healthy).count();
        let all = self.hosts.len();
        json!({
            "name": self.name.name, "groupName": self.name.group, "clusterCount": self.clusters().len(), "ipCount": all,
            "healthyInstanceCount": healthy, "triggerFlag": self.settings.protects(healthy, all).to_string(),
        })
    }

    /// A cluster's settings in JSON, under the field names of all routes.
    fn cluster(&self, name: &str) -> Value {
        let cluster = self.settings.cluster(name);
        json!({
            "name": name, "clusterName": name, "serviceName": self.name.grouped(), "metadata": cluster.metadata,
            "healthChecker": cluster.checker, "defaultCheckPort": cluster.check_port, "healthyCheckPort": cluster.check_port,
            "useIPPort4Check": cluster.uses_instance_port, "useInstancePortForCheck": cluster.uses_instance_port,
        })
    }

    /// The service's settings in JSON, under the field names of all routes.
    fn fields(&self) -> Value {
        let Self { name, settings, .. } = self;
        json!({
            "namespaceId": namespace(name), "namespace": namespace(name), "groupName": name.group, "name": name.name,
            "serviceName": name.name, "protectThreshold": settings.protect_threshold, "metadata": settings.metadata,
            "selector": {"type": "none", "contextType": "NONE"},
            "ephemeral": self.hosts.first().map_or(settings.ephemeral, |host| host.ephemeral),
        })
    }

    fn detail(&self, version: u8, has_hosts: bool) -> Value {
        let clusters = self.clusters().into_iter().map(|(name, hosts)| {
            let mut cluster = self.cluster(name);
            if has_hosts {
                cluster["hosts"] = Value::from_iter(hosts.into_iter().map(|host| {
                    let mut one = json!(host);
                    one["valid"] = host.healthy.into();
                    one
                }));
            }
            (name, cluster)
        });
        let mut detail = self.fields();
        if version == 1 && !has_hosts {
            detail["clusters"] = clusters.map(|(_, cluster)| cluster).collect();
        } else {
            detail["clusterMap"] = clusters.collect();
        }
        detail
    }

    fn catalog_detail(&self) -> Value {
        let clusters = self.clusters().into_keys().map(|name| self.cluster(name));
        json!({"service": self.fields(), "clusters": Vec::from_iter(clusters)})
    }

    fn instances(mut self, request: &Request<'_>) -> Result<Value, Error> {
        let cluster = request.get(&["clusterName"]);
        if request.version == 1 && !cluster.is_empty() {
            self.hosts.retain(|one| one.cluster_name == cluster);
            if self.hosts.is_empty() {
                return Err(Error::new(
                    ErrorCode::NotFound,
                    format!("the service has no instance in cluster {cluster}"),
                ));
            }
        }
        let healthy = request.flag(&["healthyOnly"])?;
        let enabled = request.flag(&["enabledOnly"])?;
        self.hosts
            .retain(|one| healthy != Some(!one.healthy) && enabled != Some(!one.enabled));
        let (number, size) = request.page(usize::MAX)?;
        let field = if request.version == 1 {
            "list"
        } else {
            "instances"
        };
        Ok(json!({"count": self.hosts.len(), field: page(self.hosts, number, size)}))
    }
}
