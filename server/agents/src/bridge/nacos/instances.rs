//! Reads Nacos's instances, and writes the copies.
//!
//! A copy must outlast the bridge's process, which an instance of a gRPC connection does not. It is an ephemeral
//! instance with beats and long timeouts, because a service cannot have persistent ones beside ephemeral ones.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::ok;
use http::Method;
use quorate_types::InstanceStatus;
use serde::Deserialize;
use serde_json::json;

use super::host::{
    BEAT_INTERVAL, Host, Place, TIMEOUTS, WRITTEN_CLUSTER, cluster_of, set_id, weight_of,
};
use super::r_nacos::SIGNATURE;
use super::{Nacos, joined, split};
use crate::bridge::http::Request;
use crate::bridge::plan::{DIGEST, Entry, Listing, Put, Target};
use crate::bridge::registry::{self, Call, Metadata, Part, Registry, Trouble};

#[derive(Deserialize)]
struct Hosts {
    hosts: Vec<Host>,
}

impl Nacos {
    /// In r-nacos, a program keeps the marks of a copy whose address it takes.
    fn has_inherited(&self, host: &Host) -> bool {
        self.is_r_nacos() && host.origin().is_some() && !host.is_untouched()
    }

    fn is_own(&self, host: &Host) -> bool {
        host.origin() == Some(&self.origin) && !self.has_inherited(host)
    }

    async fn instances(&self, service: &str) -> Result<Part, Trouble> {
        let request = self.about_service(Method::GET, &["instance", "list"], service);
        let Hosts { mut hosts } = self.get(request.query(&[("healthyOnly", "false")])).await?;
        if self.is_r_nacos() {
            Box::pin(self.settle(service, &hosts)).await?;
            hosts.retain(|host| !host.is_hidden());
        }
        let instances = hosts
            .iter()
            .map(|one| one.instance(self.has_inherited(one)));
        Ok((instances.collect(), None))
    }

    pub(super) fn about(
        &self,
        method: Method,
        path: &[&str],
        place: &Place,
        cluster: &str,
    ) -> Request {
        let request = self.about_service(method, path, &place.service).query(&[
            ("ip", &place.ip),
            ("port", &place.port.to_string()),
            ("clusterName", cluster),
            ("cluster", cluster),
        ]);
        match self.is_r_nacos() {
            // That is its default, and the parameter would also change a persistent program.
            true => request,
            false => request.query(&[("ephemeral", "true")]),
        }
    }

    /// Whatever is at an address now, also if it is disabled. Nacos has no conditional write.
    pub(super) async fn host(&self, place: &Place, cluster: &str) -> Result<Option<Host>, Trouble> {
        let request = self.about(Method::GET, &["instance"], place, cluster);
        match self.get(request).await {
            // Each release has another status for an unknown instance.
            Err(Trouble::Rejected(400 | 404 | 500, _)) => Ok(None),
            host => host.map(Some),
        }
    }

    /// A copy, if it is still there.
    pub(super) async fn find(&self, copy: &Entry) -> Result<Option<Host>, Trouble> {
        let cluster = cluster_of(&copy.instance);
        let host = self.host(&Place::of(copy), cluster).await?;
        Ok(host.filter(|host| self.is_own(host) && host.cluster() == cluster))
    }

    pub(super) async fn register(
        &self,
        place: &Place,
        cluster: &str,
        weight: f64,
        metadata: &Metadata,
    ) -> Result<(), Trouble> {
        let request = self.about(Method::POST, &["instance"], place, cluster);
        let request = request.form(&[
            ("weight", &weight.to_string()),
            // r-nacos takes exactly "{}" for no change.
            ("metadata", &format!("{} ", json!(metadata))),
        ]);
        Box::pin(self.send(request)).await.map(drop)
    }

    async fn write(&self, copy: &Entry) -> Result<(), Trouble> {
        let (place, cluster) = (Place::of(copy), cluster_of(&copy.instance));
        let occupant = self.host(&place, cluster).await?;
        let is_copy = |one: &Host| self.is_own(one) || (one.is_hidden() && one.is_untouched());
        if !occupant.as_ref().is_none_or(is_copy) {
            let why = "Nacos has another registration at this address, perhaps a disabled one or another bridge's copy";
            return Err(Trouble::Rejected(0, why.to_owned()));
        }
        let mut metadata = registry::exported(&copy.instance, false);
        let ttl = copy.instance.ttl.as_millis().to_string();
        metadata.extend(TIMEOUTS.map(|key| (key.to_owned(), ttl.clone())));
        metadata.insert(BEAT_INTERVAL.0.into(), BEAT_INTERVAL.1.into());
        let mut weight = weight_of(&copy.instance);
        if self.is_r_nacos() {
            self.expiring.borrow_mut().remove(&place);
            metadata.insert(WRITTEN_CLUSTER.into(), cluster.into());
            weight += SIGNATURE;
            // r-nacos gives a new instance the metadata that its address had last. Only an update replaces that.
            if occupant.is_none() {
                self.register(&place, cluster, weight, &metadata).await?;
            }
        }
        self.register(&place, cluster, weight, &metadata).await
    }

    async fn delete(&self, copy: &Entry) -> Result<(), Trouble> {
        if let Some(host) = self.find(copy).await? {
            let request = self.about(
                Method::DELETE,
                &["instance"],
                &Place::of(copy),
                host.cluster(),
            );
            Box::pin(self.send(request)).await?;
        }
        Ok(())
    }

    pub(super) async fn beat(&self, copy: &Entry) -> Result<(), Trouble> {
        let (place, cluster) = (Place::of(copy), cluster_of(&copy.instance));
        let (group, name) = split(&copy.service);
        // A beat registers an instance that Nacos has lost, so it must have the marks.
        let beat = json!({
            "serviceName": format!("{group}@@{name}"),
            "ip": place.ip,
            "port": place.port,
            "cluster": cluster,
            "weight": weight_of(&copy.instance),
            "metadata": copy.instance.metadata,
        });
        let request = self.about(Method::PUT, &["instance", "beat"], &place, cluster);
        let request = request.form(&[("beat", &beat.to_string())]);
        Box::pin(self.send(request)).await.map(drop)
    }
}

impl Target for Nacos {
    fn shape(&self, mut copy: Entry) -> Result<Option<Entry>, String> {
        set_id(&mut copy.instance);
        let (group, name) = split(&copy.service);
        // Nacos's clients cannot name `DEFAULT_GROUP@@shop`: to them it is `shop`.
        let has_name = joined(group, name) == copy.service && self.covers(&copy.service);
        // Nacos takes a beat for health, and does not list a disabled instance.
        let is_up = copy.instance.status == InstanceStatus::Up;
        // With its signature, the copy would get calls.
        let is_idle = self.is_r_nacos() && copy.instance.weight == 0;
        Ok((has_name && is_up && !is_idle).then_some(copy))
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
            services.extend(self.expiring.borrow().keys().map(|one| one.service.clone()));
            registry::read_services(&services, |one| self.instances(one).boxed_local()).await
        })
    }

    fn put<'a>(&'a self, put: &'a Put) -> Call<'a, ()> {
        // The next beat makes such a copy healthy. Writes would only delay the beats of the others.
        let is_late = put.replaces.as_ref().is_some_and(|listed| {
            listed.status == InstanceStatus::Down
                && listed.metadata.get(DIGEST) == put.copy.digest()
        });
        match is_late {
            true => ok(()).boxed_local(),
            false => self.write(&put.copy).boxed_local(),
        }
    }

    fn remove<'a>(&'a self, copy: &'a Entry) -> Call<'a, ()> {
        match self.is_r_nacos() {
            true => self.hide(copy).boxed_local(),
            false => self.delete(copy).boxed_local(),
        }
    }

    fn retire<'a>(&'a self, copy: &'a Entry) -> Call<'a, ()> {
        match self.is_r_nacos() {
            true => async { self.let_expire(copy) }.map(Ok).boxed_local(),
            false => self.remove(copy),
        }
    }

    fn renew<'a>(&'a self, copy: &'a Entry) -> Call<'a, ()> {
        match self.is_r_nacos() {
            true => self.check_and_beat(copy).boxed_local(),
            false => self.beat(copy).boxed_local(),
        }
    }

    fn renewal_interval(&self) -> Duration {
        // Well within the default timeout of 15 s, for a server that ignores those in the metadata, as r-nacos does.
        Duration::from_secs(3)
    }

    fn finish(&self) -> Call<'_, ()> {
        self.await_expiry().boxed_local()
    }
}
