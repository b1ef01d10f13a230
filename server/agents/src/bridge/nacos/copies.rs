//! Writes and renews the copies in Nacos.
//!
//! A copy must outlast the bridge's process, which an instance of a gRPC connection does not. It is an ephemeral
//! instance with beats and long timeouts, because a service cannot have persistent ones beside ephemeral ones.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::ok;
use quorate_mapping::instance::{Metadata, is_record};
use quorate_mapping::nacos::host::{self, MAX_WEIGHT, Shown};
use quorate_types::{Instance, InstanceStatus};
use serde_json::json;

use super::host::{Host, Place, WRITTEN_CLUSTER};
use super::r_nacos::SIGNATURE;
use super::route::Route;
use super::{Nacos, limits, stored};
use crate::bridge::plan::{DIGEST, Entry, Listing, Put, Target};
use crate::bridge::registry::{Call, Registry, Trouble};

/// The weight and the metadata that Quorate's own API lists.
fn shown(copy: &Entry) -> (f64, Metadata) {
    let shown = Shown::new("", copy.instance.clone(), None);
    (shown.weight.clamp(0.0, MAX_WEIGHT), shown.metadata)
}

impl Nacos {
    pub(super) async fn register(
        &self,
        place: &Place,
        cluster: &str,
        weight: f64,
        metadata: &Metadata,
    ) -> Result<(), Trouble> {
        let query = self.about(Route::Register, place, cluster).with(&[
            ("weight", &weight.to_string()),
            // r-nacos takes exactly "{}" for no change.
            ("metadata", &format!("{} ", json!(metadata))),
        ]);
        self.api.send(query).await
    }

    async fn write(&self, copy: &Entry) -> Result<(), Trouble> {
        let (place, cluster) = (Place::of(copy), host::cluster(&copy.instance.zone));
        let occupant = self.host(&place, cluster).await?;
        let is_copy = |one: &Host| self.is_own(one) || (one.is_hidden() && one.is_untouched());
        if !occupant.as_ref().is_none_or(is_copy) {
            let why = "Nacos has another registration at this address, perhaps a disabled one or another bridge's copy";
            return Err(Trouble::Rejected(0, why.to_owned()));
        }
        let (mut weight, mut metadata) = shown(copy);
        if self.is_r_nacos() {
            self.expiring.borrow_mut().remove(&place);
            metadata.insert(WRITTEN_CLUSTER.into(), cluster.into());
            weight += SIGNATURE;
            // r-nacos gives a new instance the metadata that its address had last. Only an update replaces that.
            if occupant.is_none() {
                self.register(&place, cluster, weight, &metadata).await?;
            }
        }
        let response = self.register(&place, cluster, weight, &metadata).await;
        match (&response, limits::shortened(metadata)) {
            // The limit can be turned off, so the server decides.
            (Err(Trouble::Rejected(400, _)), Some(metadata)) => {
                self.register(&place, cluster, weight, &metadata).await
            }
            _ => response,
        }
    }

    async fn delete(&self, copy: &Entry) -> Result<(), Trouble> {
        if let Some(host) = self.find(copy).await? {
            let query = self.about(Route::Deregister, &Place::of(copy), host.cluster());
            self.api.send(query).await?;
        }
        Ok(())
    }

    pub(super) async fn beat(&self, copy: &Entry) -> Result<(), Trouble> {
        let (place, cluster) = (Place::of(copy), host::cluster(&copy.instance.zone));
        let (weight, metadata) = shown(copy);
        // A beat registers an instance that Nacos has lost, so it must have the marks and the timeouts.
        let beat = json!({
            "serviceName": self.name(&copy.service).grouped(),
            "ip": place.ip,
            "port": place.port,
            "cluster": cluster,
            "weight": weight,
            "metadata": metadata,
        });
        let query = self
            .about(Route::Beat, &place, cluster)
            .with(&[("beat", &beat.to_string())]);
        self.api.send(query).await
    }
}

impl Target for Nacos {
    fn shape(&self, mut copy: Entry) -> Result<Option<Entry>, String> {
        let name = self.name(&copy.service);
        // Nacos takes a beat for health, and does not list a disabled instance.
        let is_up = copy.instance.status == InstanceStatus::Up;
        // With its signature, the copy would get calls.
        let is_idle = self.is_r_nacos() && copy.instance.weight == 0;
        if !self.covers(&name) || !is_up || is_idle {
            return Ok(None);
        }
        // In Nacos, `DEFAULT_GROUP@@shop` is `shop`.
        if stored(&name) != copy.service {
            return Err(
                "Nacos's clients cannot name this service; rename it, or --exclude it".to_owned(),
            );
        }
        let instance = &mut copy.instance;
        if self.is_r_nacos() {
            // The signature needs a weight in hundredths, and not the exact one.
            instance.metadata.retain(|key, _| !is_record(key));
        } else {
            instance.zone = limits::respelled(&instance.zone);
        }
        limits::set_timeouts(&mut instance.metadata, instance.ttl.as_duration());
        // Nacos keeps no id of ours.
        instance.id = host::id(&instance.address, &instance.zone);
        Ok(Some(copy))
    }

    fn omitted<'a>(&self, copy: &'a Instance, listed: &Instance) -> Vec<&'a str> {
        let keys = copy.metadata.keys().map(String::as_str);
        keys.filter(|key| limits::is_timing(key) && !listed.metadata.contains_key(*key))
            .collect()
    }

    fn is_keyed_by_address(&self) -> bool {
        true
    }
}

impl Registry for Nacos {
    fn read<'a>(&'a self, expected: &'a BTreeSet<String>) -> Call<'a, Listing> {
        self.listing(expected).boxed_local()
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
