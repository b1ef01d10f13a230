//! Eureka's side of a bridge. The copies are ordinary registrations, which Eureka passes on to its peers.

use std::collections::BTreeSet;

use http::Method;
use quorate_http::basic;
use quorate_types::instance::DEFAULT_WEIGHT;
use quorate_types::{Instance, InstanceStatus};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::http::{Http, Request, unless_absent};
use super::plan::{Entry, Listing, Put, Target};
use super::registry::{self, Call, EUREKA_RECORD, MAX_INSTANCES, Metadata, Registry};

const VIPS: [&str; 2] = ["vipAddress", "secureVipAddress"];
const TEXTS: [&str; 8] = [
    VIPS[0],
    VIPS[1],
    "homePageUrl",
    "statusPageUrl",
    "healthCheckUrl",
    "secureHealthCheckUrl",
    "appGroupName",
    "asgName",
];
const STATUSES: [(&str, InstanceStatus); 4] = [
    ("UP", InstanceStatus::Up),
    ("STARTING", InstanceStatus::Starting),
    ("OUT_OF_SERVICE", InstanceStatus::Draining),
    ("DOWN", InstanceStatus::Down),
];
const RENEWAL_S: u64 = 30;

pub(super) struct Eureka(Http);

/// The fields of a registration that an instance lacks, as Quorate's API for Eureka stores them.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Record {
    host: String,
    /// The plain and the secure one, each with whether it is enabled.
    ports: [(u16, bool); 2],
    is_unknown: bool,
    renewal_s: u64,
    country: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    amazon: Option<Metadata>,
    /// Keeps `--eureka-peers` from sending a copy back.
    is_from_peer: bool,
    texts: Metadata,
}

#[derive(Deserialize)]
struct Response {
    applications: serde_json::Map<String, Value>,
}

impl Eureka {
    pub(super) fn new(mut http: Http, login: Option<(String, String)>) -> Self {
        http.credentials = login.map(|login| ("authorization", basic(&login)));
        Self(http.below("eureka"))
    }

    fn send_about<'a>(&'a self, method: Method, copy: &Entry) -> Call<'a, ()> {
        let app = copy.service.to_ascii_uppercase();
        let request = Request::new(method, &["apps", &app, &copy.instance.id]);
        Box::pin(async move { unless_absent(self.0.send(&request).await) })
    }
}

/// Older servers write a list of one as that element.
fn list(value: &Value) -> &[Value] {
    match value {
        Value::Array(all) => all,
        Value::Null => &[],
        one => std::slice::from_ref(one),
    }
}

/// Numbers come as numbers or as strings.
fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}

/// Without attributes, such as `@class`.
fn texts(value: &Value) -> Metadata {
    let entries = value.as_object().into_iter().flatten();
    let entries = entries.filter(|(key, _)| !key.starts_with('@'));
    Metadata::from_iter(entries.filter_map(|(key, value)| Some((key.clone(), text(value)?))))
}

fn instance(given: &Value) -> Instance {
    let field = |name: &str| text(&given[name]).filter(|text| !text.is_empty());
    let number = |value: &Value| text(value)?.parse::<u64>().ok();
    let ports = ["port", "securePort"].map(|name| {
        let port = number(&given[name]["$"]).and_then(|port| port.try_into().ok());
        let is_enabled = text(&given[name]["@enabled"]).is_some_and(|flag| flag == "true");
        (port.unwrap_or(0), is_enabled)
    });
    let ([(_, false), (port, true)] | [(port, _), _]) = ports;
    let ip = field("ipAddr").unwrap_or_default();
    let mut instance = registry::instance(&ip, port, texts(&given["metadata"]));
    let (centre, name) = (&given["dataCenterInfo"], field("status"));
    let status = STATUSES.iter().find(|one| Some(one.0) == name.as_deref());
    let kept = TEXTS.map(|name| Some((name.to_owned(), field(name)?)));
    let record = Record {
        host: field("hostName").unwrap_or(ip),
        ports,
        is_unknown: status.is_none(),
        renewal_s: number(&given["leaseInfo"]["renewalIntervalInSecs"]).unwrap_or(RENEWAL_S),
        country: number(&given["countryId"]).unwrap_or(1),
        amazon: (centre["name"] == "Amazon").then(|| texts(&centre["metadata"])),
        is_from_peer: true,
        texts: kept.into_iter().flatten().collect(),
    };
    let id = field("instanceId").or_else(|| record.amazon.as_ref()?.get("instance-id").cloned());
    instance.id = id.unwrap_or_else(|| record.host.clone());
    instance.status = status.map_or(InstanceStatus::Down, |one| one.1);
    instance.zone = registry::label(&instance.metadata, "zone");
    let weight = instance.metadata.get("weight");
    let weight = weight.and_then(|text| text.trim().parse::<u16>().ok());
    instance.weight = weight.unwrap_or(1).max(1).saturating_mul(DEFAULT_WEIGHT);
    record.store(&mut instance);
    instance
}

impl Record {
    /// It is made up for an instance of another protocol.
    fn of(Entry { service, instance }: &Entry) -> Self {
        let stored = instance.metadata.get(EUREKA_RECORD);
        let stored = stored.and_then(|text| serde_json::from_str(text).ok());
        let (host, port) = registry::host_and_port(instance);
        stored.unwrap_or_else(|| Self {
            host: host.to_owned(),
            ports: [(port, true), (443, false)],
            country: 1,
            texts: VIPS.map(|name| (name.to_owned(), service.clone())).into(),
            ..Self::default()
        })
    }

    fn store(&self, instance: &mut Instance) {
        let text = serde_json::to_string(self).unwrap_or_default();
        instance.metadata.insert(EUREKA_RECORD.to_owned(), text);
    }
}

fn registration(copy: &Entry, status: InstanceStatus) -> Request {
    let (instance, record) = (&copy.instance, Record::of(copy));
    let mut metadata = registry::exported(instance, true);
    if instance.weight != DEFAULT_WEIGHT || metadata.contains_key("weight") {
        metadata.insert(
            "weight".into(),
            registry::whole_weight(instance).to_string(),
        );
    }
    // The keys become the names of XML elements, and an invalid one would cost clients the whole list.
    let metadata = Metadata::from_iter(metadata.into_iter().map(|(key, value)| {
        let is_valid_start = key.starts_with(|one: char| one.is_ascii_alphabetic() || one == '_');
        let start = if is_valid_start { "" } else { "_" };
        (start.to_owned() + &registry::respelled(&key, ".-"), value)
    }));
    let [port, secure_port] = (record.ports)
        .map(|(port, is_enabled)| json!({"$": port, "@enabled": is_enabled.to_string()}));
    let app = copy.service.to_ascii_uppercase();
    let mut document = json!({
        "instanceId": instance.id,
        "app": app,
        "hostName": record.host,
        "ipAddr": registry::host_and_port(instance).0,
        "status": STATUSES.iter().find(|one| one.1 == status).map(|one| one.0),
        "port": port,
        "securePort": secure_port,
        "countryId": record.country.min(i32::MAX as u64),
        "dataCenterInfo": match &record.amazon {
            Some(metadata) => json!({"@class": "com.netflix.appinfo.AmazonInfo", "name": "Amazon", "metadata": metadata}),
            None => json!({"@class": "com.netflix.appinfo.InstanceInfo$DefaultDataCenterInfo", "name": "MyOwn"}),
        },
        "leaseInfo": {"renewalIntervalInSecs": RENEWAL_S, "durationInSecs": instance.ttl.as_duration().as_secs()},
        "metadata": metadata,
    });
    for name in TEXTS {
        if let Some(text) = record.texts.get(name) {
            document[name] = text.as_str().into();
        }
    }
    Request::new(Method::POST, &["apps", &app]).json(&json!({"instance": document}))
}

impl Target for Eureka {
    fn shape(&self, mut copy: Entry) -> Result<Option<Entry>, String> {
        // The VIP keeps the case of the name.
        Record::of(&copy).store(&mut copy.instance);
        copy.service.make_ascii_lowercase();
        // The id becomes a part of a path, where Tomcat rejects even an encoded slash.
        copy.instance.id = copy.instance.id.replace(['/', '\\', ';', '%'], "_");
        if copy.instance.status == InstanceStatus::Up && copy.instance.weight == 0 {
            copy.instance.status = InstanceStatus::Draining;
        }
        Ok(Some(copy))
    }
}

impl Registry for Eureka {
    fn read<'a>(&'a self, _: &'a BTreeSet<String>) -> Call<'a, Listing> {
        Box::pin(async move {
            let body = self.0.send(&Request::new(Method::GET, &["apps"])).await?;
            let response: Response = self.0.parse(&body)?;
            let mut listing = Listing::default();
            for app in response
                .applications
                .get("application")
                .map_or(&[][..], list)
            {
                let service = text(&app["name"]).unwrap_or_default().to_ascii_lowercase();
                (listing.entries).extend(list(&app["instance"]).iter().map(|one| Entry {
                    service: service.clone(),
                    instance: instance(one),
                }));
            }
            registry::check_size(listing.entries.len(), MAX_INSTANCES, "instances")?;
            Ok(listing)
        })
    }

    fn put<'a>(&'a self, Put { copy, replaces }: &'a Put) -> Call<'a, ()> {
        use InstanceStatus::{Down, Draining, Up};
        Box::pin(async move {
            let change = (
                replaces.as_ref().map(|old| old.status),
                copy.instance.status,
            );
            // Eureka ignores a registration's change between these two.
            if let (Some(Up), Draining) | (Some(Draining), Up) = change {
                self.0.send(&registration(copy, Down)).await?;
            }
            self.0.send(&registration(copy, change.1)).await.map(drop)
        })
    }

    fn remove<'a>(&'a self, copy: &'a Entry) -> Call<'a, ()> {
        self.send_about(Method::DELETE, copy)
    }

    fn renew<'a>(&'a self, copy: &'a Entry) -> Call<'a, ()> {
        self.send_about(Method::PUT, copy)
    }
}
