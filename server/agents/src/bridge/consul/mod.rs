//! Consul's side of a bridge. The copies are in the catalog, on a node that has no agent, so they never expire.

mod entry;
mod read;

use std::cell::RefCell;
use std::collections::BTreeSet;

use futures::FutureExt as _;
use http::Method;
use quorate_mapping::consul::{self, CheckStatus, SERVERS};
use quorate_mapping::instance::{host_and_port, is_record};
use quorate_mapping::name::unescape;
use quorate_types::{Instance, InstanceStatus};
use serde_json::{Value, json};

pub(super) use self::read::HIDES_INSTANCES;
use super::http::{Http, Request};
use super::plan::{Entry, Listing, Put, Target};
use super::registry::{self, Call, Registry, Trouble};

pub(super) struct Consul {
    http: Http,
    node: String,
    last: RefCell<Option<read::Reading>>,
}

impl Consul {
    pub(super) fn new(mut http: Http, token: Option<&str>, bridge: &str) -> Self {
        http.credentials = token.map(|token| ("x-consul-token", token.to_owned()));
        let node = format!("quorate-bridge-{bridge}");
        Self {
            http,
            node,
            last: RefCell::default(),
        }
    }

    fn write(&self, action: &str, mut body: Value) -> Call<'_, ()> {
        body["Node"] = self.node.as_str().into();
        let request = Request::new(Method::PUT, &["v1", "catalog", action]).json(&body);
        Box::pin(async move { self.http.send(&request).await.map(drop) })
    }
}

fn status(instance: &Instance) -> CheckStatus {
    CheckStatus::of(
        instance.status == InstanceStatus::Up,
        instance.weight.into(),
    )
}

impl Target for Consul {
    fn shape(&self, mut copy: Entry) -> Result<Option<Entry>, String> {
        let instance = &mut copy.instance;
        // All copies are on one node.
        instance.id = format!("{}:{}", copy.service, instance.id);
        if status(instance) == CheckStatus::Critical {
            instance.status = InstanceStatus::Down;
        }
        Ok((!copy.service.eq_ignore_ascii_case(SERVERS)).then_some(copy))
    }

    fn omitted<'a>(&self, copy: &'a Instance, _: &Instance) -> Vec<&'a str> {
        let all = consul::meta(&copy.metadata, &copy.zone, &copy.version);
        let omitted = all
            .filter(|(key, value)| !is_record(key) && consul::storable_key(key, value).is_none());
        omitted.map(|(key, _)| key).collect()
    }
}

impl Registry for Consul {
    fn read<'a>(&'a self, expected: &'a BTreeSet<String>) -> Call<'a, Listing> {
        self.listing(expected).boxed_local()
    }

    fn put<'a>(&'a self, put: &'a Put) -> Call<'a, ()> {
        let Entry { service, instance } = &put.copy;
        let (host, port) = host_and_port(instance);
        let weight = registry::whole_weight(instance);
        let body = json!({
            // Consul requires one. Each copy has its own.
            "Address": "0.0.0.0",
            "NodeMeta": {"external-node": "true"},
            "Service": {
                "ID": instance.id,
                "Service": unescape(service),
                "Address": host,
                "Port": port,
                "Tags": consul::tags(&instance.metadata),
                "Meta": entry::meta(instance),
                "Weights": {"Passing": weight, "Warning": weight},
            },
            "Check": {
                "CheckID": format!("service:{}", instance.id),
                "Name": "Status in Quorate",
                "ServiceID": instance.id,
                "Status": status(instance).name(),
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
