//! Nacos's side of a bridge, by its HTTP API v1: the login, and the lists of services, subscribers and configurations.

mod host;
mod instances;
mod r_nacos;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::Method;
use quorate_types::DEFAULT_NAMESPACE;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::Bridge;
use super::http::{Http, Request};
use super::registry::{MAX_SERVICES, Trouble, check_size};

const DEFAULT_GROUP: &str = "DEFAULT_GROUP";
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
    /// `None` until the server has said.
    is_r_nacos: Cell<Option<bool>>,
    expiring: RefCell<r_nacos::Expiring>,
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
            is_r_nacos: Cell::new(None),
            expiring: RefCell::default(),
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
