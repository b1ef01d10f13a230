//! Nacos's side of a bridge, over HTTP.
//!
//! - `route`: the requests; `api`: the login, and the choice of an API; `services`, `configs`: its lists;
//! - `instances`: reading them; `host`: a listed one; `copies`: writing those; `limits`: what they must obey;
//! - `r_nacos`: removing copies from that server.

mod api;
mod configs;
mod copies;
mod host;
mod instances;
mod limits;
mod r_nacos;
mod route;
mod services;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use quorate_mapping::nacos::names::{DEFAULT_GROUP, Name, namespace_id};

use self::api::Api;
pub(super) use self::configs::Config;
pub(super) use self::limits::CLIENT_EXPIRY;
use super::Bridge;
use super::http::Http;

pub(super) struct Nacos {
    api: Api,
    origin: String,
    /// Empty for all.
    groups: Vec<String>,
    /// The listed services by Quorate's names, of which the shortened ones cannot be unescaped.
    names: RefCell<BTreeMap<String, Name>>,
    /// The listed configurations' contents by their MD5, where a list has only that.
    contents: RefCell<BTreeMap<String, String>>,
    /// `None` until the server has said.
    is_r_nacos: Cell<Option<bool>>,
    expiring: RefCell<r_nacos::Expiring>,
}

impl Nacos {
    pub(super) fn new(
        http: Http,
        login: Option<(String, String)>,
        bridge: &Bridge<'_>,
        groups: Vec<String>,
    ) -> Self {
        Self {
            api: Api::new(http, login, &namespace_id(bridge.namespace())),
            origin: bridge.origin.clone(),
            groups,
            names: RefCell::default(),
            contents: RefCell::default(),
            is_r_nacos: Cell::new(None),
            expiring: RefCell::default(),
        }
    }

    /// Nacos's name of a service.
    fn name(&self, service: &str) -> Name {
        let listed = self.names.borrow().get(service).cloned();
        listed.unwrap_or_else(|| Name::of_stored("", service))
    }

    fn covers(&self, name: &Name) -> bool {
        self.groups.is_empty() || self.groups.contains(&name.group)
    }
}

/// Quorate's name of a service. It is invalid if Quorate can have none.
fn stored(name: &Name) -> String {
    name.key()
        .map_or_else(|_| unchecked(name), |key| key.name().to_owned())
}

/// The spelling, in reports and `--exclude`, of a name that Quorate rejects.
fn unchecked(name: &Name) -> String {
    match &*name.group {
        DEFAULT_GROUP => name.name.clone(),
        _ => name.grouped(),
    }
}
