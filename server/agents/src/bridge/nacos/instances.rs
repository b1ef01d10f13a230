//! Reads Nacos's instances, and writes the copies.
//!
//! A copy must outlast the bridge's process, which an instance of a gRPC connection does not. In Nacos it is an
//! ephemeral instance with long timeouts, because a service cannot have persistent ones beside ephemeral ones. r-nacos
//! ignores those timeouts but allows the mixture, so there it is persistent.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::ok;
use http::Method;
use quorate_types::instance::DEFAULT_WEIGHT;
use quorate_types::origin::ORIGIN_METADATA;
use quorate_types::{Instance, InstanceStatus};
use serde::Deserialize;
use serde_json::json;

use super::{Nacos, joined, r_nacos, split};
use crate::bridge::http::Request;
use crate::bridge::plan::{DIGEST, Entry, Listing, Put, Target};
use crate::bridge::registry::{self, Call, Metadata, Part, Registry, Trouble};

const DEFAULT_CLUSTER: &str = "DEFAULT";
/// The metadata with the times in ms after which an instance without beats is unhealthy, and is removed.
const TIMEOUTS: [&str; 2] = [
    "preserved.heart.beat.timeout",
    "preserved.ip.delete.timeout",
];
/// Nacos requires that the timeouts exceed this entry, or else its default of 5 s.
const BEAT_INTERVAL: (&str, &str) = ("preserved.heart.beat.interval", "1000");

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Host {
    ip: String,
    port: u16,
    weight: f64,
    healthy: bool,
    enabled: Option<bool>,
    ephemeral: Option<bool>,
    cluster_name: Option<String>,
    metadata: Option<BTreeMap<String, Option<String>>>,
}

#[derive(Deserialize)]
struct Hosts {
    hosts: Vec<Host>,
}

#[derive(Clone, Copy, PartialEq)]
enum Form {
    Ephemeral,
    Persistent,
    /// Ephemeral, and hidden from clients.
    Disabled,
}

fn weight_of(instance: &Instance) -> f64 {
    f64::from(instance.weight) / f64::from(DEFAULT_WEIGHT)
}

/// Removes the metadata that the bridge adds to a copy.
fn unmark(metadata: &mut Metadata) {
    let added = [
        ORIGIN_METADATA,
        DIGEST,
        TIMEOUTS[0],
        TIMEOUTS[1],
        BEAT_INTERVAL.0,
    ];
    metadata.retain(|key, _| !added.contains(&&**key) && !r_nacos::MARKS.contains(&&**key));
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

impl Nacos {
    fn instance(&self, host: Host) -> Instance {
        let is_ephemeral = host.ephemeral == Some(true);
        let mut instance = Instance::from(host);
        if self.has_inherited(&instance, cluster_of(&instance), is_ephemeral) {
            unmark(&mut instance.metadata);
        }
        instance
    }

    async fn instances(&self, service: &str) -> Result<Part, Trouble> {
        let request = self.about_service(Method::GET, &["instance", "list"], service);
        let list: Hosts = self.get(request.query(&[("healthyOnly", "false")])).await?;
        Ok((
            list.hosts
                .into_iter()
                .map(|host| self.instance(host))
                .collect(),
            None,
        ))
    }

    fn about_copy(
        &self,
        method: Method,
        path: &[&str],
        copy: &Entry,
        is_ephemeral: bool,
    ) -> Request {
        let (host, port) = registry::host_and_port(&copy.instance);
        let cluster = cluster_of(&copy.instance);
        self.about_service(method, path, &copy.service).query(&[
            ("ip", host),
            ("port", &port.to_string()),
            ("clusterName", cluster),
            ("cluster", cluster),
            ("ephemeral", &is_ephemeral.to_string()),
        ])
    }

    /// Whatever is at a copy's address now, also if it is disabled. Nacos has no conditional write.
    async fn occupant(&self, copy: &Entry) -> Result<Option<Instance>, Trouble> {
        match self
            .get::<Host>(self.about_copy(Method::GET, &["instance"], copy, true))
            .await
        {
            // Each release has another status for an unknown instance.
            Err(Trouble::Rejected(400 | 404 | 500, _)) => Ok(None),
            host => Ok(Some(self.instance(host?))),
        }
    }

    async fn register(
        &self,
        copy: &Entry,
        metadata: &Metadata,
        weight: f64,
        form: Form,
    ) -> Result<(), Trouble> {
        let request = self.about_copy(Method::POST, &["instance"], copy, form != Form::Persistent);
        let request = request.form(&[
            ("weight", &weight.to_string()),
            ("enabled", &(form != Form::Disabled).to_string()),
            // r-nacos takes exactly "{}" for no change.
            ("metadata", &format!("{} ", json!(metadata))),
        ]);
        Box::pin(self.send(request)).await.map(drop)
    }
}

impl Target for Nacos {
    fn shape(&self, mut copy: Entry) -> Result<Option<Entry>, String> {
        if self.is_r_nacos() {
            let cluster = cluster_of(&copy.instance).to_owned();
            self.mark_cluster(&mut copy.instance, cluster);
        }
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
            self.identify().await?;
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
                // Until then the copy may have no mark, so it must be able to expire.
                None => {
                    self.register(copy, &metadata, weight, Form::Ephemeral)
                        .await?
                }
                // It also takes exactly 1 for no change.
                Some(old) if old.weight != DEFAULT_WEIGHT && weight == 1.0 => weight = 1.0001,
                Some(_) => {}
            }
            let form = if self.is_r_nacos() {
                Form::Persistent
            } else {
                Form::Ephemeral
            };
            self.register(copy, &metadata, weight, form).await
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
            unmark(&mut found.metadata);
            self.register(copy, &found.metadata, 1.0, Form::Disabled)
                .await?;
            let request = self.about_copy(Method::DELETE, &["instance"], copy, true);
            Box::pin(self.send(request)).await.map(drop)
        })
    }

    fn renew<'a>(&'a self, copy: &'a Entry) -> Call<'a, ()> {
        if self.is_r_nacos() {
            return ok(()).boxed_local();
        }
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
        let request = self.about_copy(Method::PUT, &["instance", "beat"], copy, true);
        let request = request.form(&[("beat", &beat.to_string())]);
        Box::pin(async move { self.send(request).await.map(drop) })
    }

    fn renewal_interval(&self) -> Duration {
        // Well within the default timeout of 15 s, for a server that ignores those in the metadata.
        Duration::from_secs(3)
    }

    fn time_to_return(&self) -> Duration {
        // Two beats. In r-nacos, a beat at a copy's address makes its program persistent.
        Duration::from_secs(if self.is_r_nacos() { 10 } else { 0 })
    }

    fn blind_spot(&self) -> Option<&'static str> {
        self.r_nacos_blind_spot()
    }
}
