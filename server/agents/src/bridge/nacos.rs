//! Nacos's side of a bridge, by its HTTP API v1. The copies are ephemeral instances with beats: those of a gRPC
//! connection would end with the process, and a service cannot have persistent ones beside ephemeral ones.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::FutureExt as _;
use http::Method;
use quorate_types::instance::DEFAULT_WEIGHT;
use quorate_types::origin::ORIGIN_METADATA;
use quorate_types::{DEFAULT_NAMESPACE, Instance, InstanceStatus};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::Bridge;
use super::http::{Http, Request};
use super::plan::{DIGEST, Entry, Listing, Put, Target};
use super::registry::{self, Call, MAX_SERVICES, Metadata, Part, Registry, Trouble, check_size};

const DEFAULT_GROUP: &str = "DEFAULT_GROUP";
const DEFAULT_CLUSTER: &str = "DEFAULT";
/// The metadata with the times in ms after which an instance without beats is unhealthy, and is removed.
const TIMEOUTS: [&str; 2] = [
    "preserved.heart.beat.timeout",
    "preserved.ip.delete.timeout",
];
/// Nacos requires that the timeouts exceed this entry, or else its default of 5 s.
const BEAT_INTERVAL: (&str, &str) = ("preserved.heart.beat.interval", "1000");
/// A missing right gets the same status as an expired token, and a login is expensive.
const MIN_LOGIN_INTERVAL: Duration = Duration::from_secs(5);
const SERVICES_PER_PAGE: usize = 500;
const CONFIGS_PER_PAGE: usize = 50;
const MAX_CONFIGS: usize = 10_000;
const MAX_CONFIG_BYTES: usize = 64 << 20;

pub(super) struct Nacos {
    http: Http,
    login: Option<(String, String)>,
    /// With the time of the login.
    token: RefCell<Option<(String, Instant)>>,
    namespace: String,
    origin: String,
    /// Empty for all.
    groups: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Host {
    ip: String,
    port: u16,
    weight: f64,
    healthy: bool,
    enabled: Option<bool>,
    cluster_name: Option<String>,
    metadata: Option<BTreeMap<String, Option<String>>>,
}

#[derive(Deserialize)]
struct Hosts {
    hosts: Vec<Host>,
}

#[derive(Deserialize)]
struct Page<T> {
    #[serde(alias = "totalCount")]
    count: usize,
    #[serde(
        alias = "doms",
        alias = "serviceList",
        alias = "pageItems",
        alias = "subscribers"
    )]
    items: Vec<T>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Service {
    name: String,
    group_name: String,
}

/// Nacos and r-nacos have different fields.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Subscriber {
    ip: Option<String>,
    addr_str: Option<String>,
    app: Option<String>,
    service_name: Option<String>,
    group_name: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Config {
    data_id: String,
    group: String,
    pub(super) content: Option<String>,
    #[serde(rename = "type")]
    pub(super) kind: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Login {
    access_token: String,
}

/// Quorate's name of a service or a configuration.
fn joined(group: &str, name: &str) -> String {
    match group {
        DEFAULT_GROUP => name.to_owned(),
        _ => format!("{group}@@{name}"),
    }
}

/// The group and the name.
fn split(name: &str) -> (&str, &str) {
    name.split_once("@@").unwrap_or((DEFAULT_GROUP, name))
}

fn cluster_of(instance: &Instance) -> &str {
    match &*instance.zone {
        "" => DEFAULT_CLUSTER,
        zone => zone,
    }
}

/// Nacos keeps no id of ours.
fn set_id(instance: &mut Instance) {
    instance.id = match cluster_of(instance) {
        DEFAULT_CLUSTER => instance.address.clone(),
        cluster => format!("{}#{cluster}", instance.address),
    };
}

fn weight_of(instance: &Instance) -> f64 {
    f64::from(instance.weight) / f64::from(DEFAULT_WEIGHT)
}

impl From<Host> for Instance {
    fn from(host: Host) -> Self {
        let metadata = host.metadata.into_iter().flatten();
        let metadata = metadata.filter_map(|(key, value)| Some((key, value?)));
        let mut instance = registry::instance(&host.ip, host.port, metadata.collect());
        let cluster = host.cluster_name.filter(|name| name != DEFAULT_CLUSTER);
        instance.zone = cluster.unwrap_or_default();
        let weight = (host.weight * f64::from(DEFAULT_WEIGHT)).round() as u16;
        instance.weight = weight.max((host.weight > 0.0).into());
        instance.status = match (host.enabled, host.healthy) {
            (Some(false), _) => InstanceStatus::Draining,
            (_, false) => InstanceStatus::Down,
            _ => InstanceStatus::Up,
        };
        set_id(&mut instance);
        instance
    }
}

impl Config {
    pub(super) fn name(&self) -> String {
        joined(&self.group, &self.data_id)
    }
}

impl Nacos {
    pub(super) fn new(
        http: Http,
        login: Option<(String, String)>,
        bridge: &Bridge<'_>,
        groups: Vec<String>,
    ) -> Self {
        Self {
            http: http.below("nacos"),
            login,
            token: RefCell::default(),
            namespace: match bridge.namespace() {
                DEFAULT_NAMESPACE => "public".to_owned(),
                other => other.to_owned(),
            },
            origin: bridge.origin.clone(),
            groups,
        }
    }

    fn covers(&self, name: &str) -> bool {
        self.groups.is_empty() || self.groups.iter().any(|group| group == split(name).0)
    }

    /// Logs in first if it has no token, and again if that is rejected.
    async fn send(&self, request: Request) -> Result<Bytes, Trouble> {
        let Some((user, password)) = &self.login else {
            return self.http.send(&request).await;
        };
        let with = |token: &str| {
            request
                .clone()
                .query(&[("accessToken", token)])
                .hiding(token)
        };
        let token = self.token.borrow().clone();
        if let Some((token, since)) = token {
            match self.http.send(&with(&token)).await {
                Err(Trouble::Rejected(401 | 403, _)) if since.elapsed() > MIN_LOGIN_INTERVAL => {}
                response => return response,
            }
        }
        let login = Request::new(Method::POST, &["v1", "auth", "users", "login"]);
        let login = login.form(&[("username", user), ("password", password)]);
        let response = self.http.send(&login.hiding(password)).await;
        let response = response.map_err(|trouble| Trouble::Unavailable(trouble.to_string()))?;
        let token = self.http.parse::<Login>(&response)?.access_token;
        self.token.replace(Some((token.clone(), Instant::now())));
        self.http.send(&with(&token)).await
    }

    async fn get<T: DeserializeOwned>(&self, request: Request) -> Result<T, Trouble> {
        self.http.parse(&Box::pin(self.send(request)).await?)
    }

    /// `check` gets the items so far, and ends a listing that is too large.
    async fn pages<T: DeserializeOwned>(
        &self,
        request: Request,
        size: usize,
        check: impl Fn(&[T]) -> Result<(), Trouble>,
    ) -> Result<Vec<T>, Trouble> {
        let (mut all, size) = (Vec::new(), size.to_string());
        for number in 1_usize.. {
            let number = number.to_string();
            let request = request
                .clone()
                .query(&[("pageNo", &number), ("pageSize", &size)]);
            let page: Page<T> = self.get(request).await?;
            let is_empty = page.items.is_empty();
            all.extend(page.items);
            check(&all)?;
            if is_empty || all.len() >= page.count {
                break;
            }
        }
        Ok(all)
    }

    fn naming(&self, method: Method, path: &[&str]) -> Request {
        let request = Request::new(method, &[&["v1", "ns"], path].concat());
        request.query(&[("namespaceId", &self.namespace)])
    }

    fn about_service(&self, method: Method, path: &[&str], service: &str) -> Request {
        let (group, name) = split(service);
        let request = self.naming(method, path);
        request.query(&[("serviceName", &format!("{group}@@{name}"))])
    }

    fn about_copy(&self, method: Method, path: &[&str], copy: &Entry) -> Request {
        let (host, port) = registry::host_and_port(&copy.instance);
        let cluster = cluster_of(&copy.instance);
        self.about_service(method, path, &copy.service).query(&[
            ("ip", host),
            ("port", &port.to_string()),
            ("clusterName", cluster),
            ("cluster", cluster),
            ("ephemeral", "true"),
        ])
    }

    async fn services(&self) -> Result<BTreeSet<String>, Trouble> {
        let mut names = BTreeSet::new();
        for group in &self.groups {
            let request = self.naming(Method::GET, &["service", "list"]);
            let check = |all: &[String]| check_size(all.len(), MAX_SERVICES, "services");
            let all = self.pages(
                request.query(&[("groupName", group)]),
                SERVICES_PER_PAGE,
                check,
            );
            names.extend(all.await?.iter().map(|name| joined(group, name)));
        }
        if self.groups.is_empty() {
            let request = self.naming(Method::GET, &["catalog", "services"]);
            let check = |all: &[Service]| check_size(all.len(), MAX_SERVICES, "services");
            let all = self.pages(request, SERVICES_PER_PAGE, check).await;
            let all = all.map_err(|trouble| match trouble {
                Trouble::Rejected(status @ (404 | 410 | 501), why) => Trouble::Rejected(
                    status,
                    format!("{why}; check the URL, or pass --group if this Nacos lacks that route"),
                ),
                other => other,
            })?;
            names.extend(all.iter().map(|one| joined(&one.group_name, &one.name)));
        }
        Ok(names)
    }

    async fn instances(&self, service: &str) -> Result<Part, Trouble> {
        let request = self.about_service(Method::GET, &["instance", "list"], service);
        let list: Hosts = self.get(request.query(&[("healthyOnly", "false")])).await?;
        Ok((list.hosts.into_iter().map(Instance::from).collect(), None))
    }

    /// Whatever is at a copy's address now, also if it is disabled. Nacos has no conditional write.
    async fn occupant(&self, copy: &Entry) -> Result<Option<Instance>, Trouble> {
        match self
            .get::<Host>(self.about_copy(Method::GET, &["instance"], copy))
            .await
        {
            // Each release has another status for an unknown instance.
            Err(Trouble::Rejected(400 | 404 | 500, _)) => Ok(None),
            host => Ok(Some(host?.into())),
        }
    }

    async fn register(
        &self,
        copy: &Entry,
        metadata: &Metadata,
        weight: f64,
        is_enabled: bool,
    ) -> Result<(), Trouble> {
        let request = self.about_copy(Method::POST, &["instance"], copy).form(&[
            ("weight", &weight.to_string()),
            ("enabled", &is_enabled.to_string()),
            // r-nacos takes exactly "{}" for no change.
            ("metadata", &format!("{} ", json!(metadata))),
        ]);
        Box::pin(self.send(request)).await.map(drop)
    }

    /// The clients that Nacos pushes a service's changes to.
    pub(super) async fn subscribers(&self, service: &str) -> Result<BTreeSet<String>, Trouble> {
        let (group, name) = split(service);
        let request = self.naming(Method::GET, &["service", "subscribers"]);
        let request = request.query(&[("serviceName", name), ("groupName", group)]);
        let request = request.query(&[("pageNo", "1"), ("pageSize", "1000")]);
        let mut all = self.get::<Page<Subscriber>>(request).await?.items;
        // r-nacos also returns those of the services whose names contain this one.
        all.retain(|one| match (&one.group_name, &one.service_name) {
            (Some(found_group), Some(found)) => found_group == group && found == name,
            _ => true,
        });
        let describe = |one: Subscriber| {
            let host = one.ip.or(one.addr_str).unwrap_or_default();
            match one.app.filter(|app| !["", "unknown"].contains(&&**app)) {
                Some(app) => format!("{host} ({app})"),
                None => host,
            }
        };
        Ok(all.into_iter().map(describe).collect())
    }

    pub(super) async fn configs(&self) -> Result<Vec<Config>, Trouble> {
        let tenant = Some(&*self.namespace).filter(|name| *name != "public");
        let request = Request::new(Method::GET, &["v1", "cs", "configs"]).query(&[
            ("search", "blur"),
            ("dataId", ""),
            ("group", ""),
            ("tenant", tenant.unwrap_or_default()),
        ]);
        let check = |all: &[Config]| {
            let bytes = all.iter().flat_map(|one| &one.content).map(String::len);
            check_size(bytes.sum(), MAX_CONFIG_BYTES, "bytes of configurations")?;
            check_size(all.len(), MAX_CONFIGS, "configurations")
        };
        let mut all = self.pages(request, CONFIGS_PER_PAGE, check).await?;
        all.retain(|one| self.covers(&one.name()));
        Ok(all)
    }
}

impl Target for Nacos {
    fn shape(&self, mut copy: Entry) -> Result<Option<Entry>, String> {
        set_id(&mut copy.instance);
        let (group, name) = split(&copy.service);
        // Nacos's clients cannot name `DEFAULT_GROUP@@shop`: to them it is `shop`.
        let has_name = joined(group, name) == copy.service && self.covers(&copy.service);
        // Nacos takes a beat for health, and does not list a disabled instance.
        Ok((has_name && copy.instance.status == InstanceStatus::Up).then_some(copy))
    }

    fn is_keyed_by_address(&self) -> bool {
        true
    }
}

impl Registry for Nacos {
    fn read<'a>(&'a self, expected: &'a BTreeSet<String>) -> Call<'a, Listing> {
        Box::pin(async move {
            let mut services = self.services().await?;
            // A change between two pages can hide a service.
            services.extend(expected.iter().filter(|one| self.covers(one)).cloned());
            registry::read_services(&services, |one| self.instances(one).boxed_local()).await
        })
    }

    fn put<'a>(&'a self, Put { copy, .. }: &'a Put) -> Call<'a, ()> {
        Box::pin(async move {
            let occupant = self.occupant(copy).await?;
            if (occupant.as_ref()).is_some_and(|one| one.origin() != Some(&self.origin)) {
                let why = "Nacos has another registration at this address, perhaps a disabled one";
                return Err(Trouble::Rejected(0, why.to_owned()));
            }
            let mut metadata = registry::exported(&copy.instance, false);
            let ttl = copy.instance.ttl.as_millis().to_string();
            metadata.extend(TIMEOUTS.map(|key| (key.to_owned(), ttl.clone())));
            metadata.insert(BEAT_INTERVAL.0.into(), BEAT_INTERVAL.1.into());
            let mut weight = weight_of(&copy.instance);
            match occupant {
                // r-nacos gives a new instance the metadata that its address had last. Only an update replaces that.
                None => self.register(copy, &metadata, weight, true).await?,
                // It also takes exactly 1 for no change.
                Some(old) if old.weight != DEFAULT_WEIGHT && weight == 1.0 => weight = 1.0001,
                Some(_) => {}
            }
            self.register(copy, &metadata, weight, true).await
        })
    }

    fn remove<'a>(&'a self, copy: &'a Entry) -> Call<'a, ()> {
        Box::pin(async move {
            let is_copy =
                |one: &Instance| one.origin() == Some(&self.origin) && one.id == copy.instance.id;
            let Some(mut found) = self.occupant(copy).await?.filter(is_copy) else {
                return Ok(());
            };
            // In r-nacos, the next program at this address would inherit the marks, and pass for a copy.
            let added = [
                ORIGIN_METADATA,
                DIGEST,
                TIMEOUTS[0],
                TIMEOUTS[1],
                BEAT_INTERVAL.0,
            ];
            found.metadata.retain(|key, _| !added.contains(&&**key));
            self.register(copy, &found.metadata, 1.0, false).await?;
            let request = self.about_copy(Method::DELETE, &["instance"], copy);
            Box::pin(self.send(request)).await.map(drop)
        })
    }

    fn renew<'a>(&'a self, copy: &'a Entry) -> Call<'a, ()> {
        let (instance, (group, name)) = (&copy.instance, split(&copy.service));
        let (ip, port) = registry::host_and_port(instance);
        // A beat registers an instance that Nacos has lost, so it must have the marks.
        let beat = json!({
            "serviceName": format!("{group}@@{name}"),
            "ip": ip,
            "port": port,
            "cluster": cluster_of(instance),
            "weight": weight_of(instance),
            "metadata": instance.metadata,
        });
        let request = self.about_copy(Method::PUT, &["instance", "beat"], copy);
        let request = request.form(&[("beat", &beat.to_string())]);
        Box::pin(async move { self.send(request).await.map(drop) })
    }

    fn renewal_interval(&self) -> Duration {
        // r-nacos ignores the timeouts in the metadata, and has one of 15 s.
        Duration::from_secs(3)
    }
}
