//! Reads Nacos's instances. Its reads lag its writes by half a second.

use std::collections::{BTreeMap, BTreeSet};

use futures::FutureExt as _;
use quorate_mapping::instance::is_record;
use quorate_mapping::nacos::host;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::Nacos;
use super::host::{Host, Place};
use super::route::{Query, Route};
use crate::bridge::plan::{Entry, Listing};
use crate::bridge::registry::{Part, Trouble, read_services};

/// A service at its protect threshold lists all its instances as healthy.
#[derive(Deserialize)]
#[serde(untagged)]
enum List {
    V1 {
        hosts: Vec<Host>,
        #[serde(rename = "reachProtectionThreshold")]
        is_protected: Option<bool>,
    },
    V3 {
        #[serde(rename = "clusterMap")]
        clusters: BTreeMap<String, IgnoredAny>,
    },
}

impl Nacos {
    /// In r-nacos, a program keeps the marks of a copy whose address it takes.
    fn has_inherited(&self, host: &Host) -> bool {
        self.is_r_nacos() && host.origin().is_some() && !host.is_untouched()
    }

    pub(super) fn is_own(&self, host: &Host) -> bool {
        host.origin() == Some(&self.origin) && !self.has_inherited(host)
    }

    pub(super) async fn listing(&self, expected: &BTreeSet<String>) -> Result<Listing, Trouble> {
        let (mut services, gap) = self.services(expected).await?;
        self.identify().await?;
        services.extend(self.expiring.borrow().keys().map(|one| one.service.clone()));
        let listing = read_services(&services, |one| self.instances(one).boxed_local()).await?;
        Ok(Listing { gap, ..listing })
    }

    /// Returns the enabled instances, and whether the service is protected.
    async fn list(&self, service: &str, healthy_only: bool) -> Result<(Vec<Host>, bool), Trouble> {
        let query = |route: Route| {
            route
                .about(self.name(service))
                .with(&[("healthyOnly", &healthy_only.to_string())])
        };
        let clusters = match self.api.get(query(Route::Instances)).await {
            Ok(List::V1 {
                hosts,
                is_protected,
            }) => return Ok((hosts, is_protected == Some(true))),
            Ok(List::V3 { clusters }) => clusters,
            Err(Trouble::Rejected(400, why)) if why.contains("service not found") => {
                BTreeMap::new()
            }
            Err(trouble) => return Err(trouble),
        };
        let mut hosts = Vec::new();
        for cluster in clusters.keys() {
            let query = query(Route::Cluster).with(&[("clusterName", cluster)]);
            hosts.extend(self.api.get::<Vec<Host>>(query).await?);
        }
        hosts.retain(|host| host.enabled != Some(false));
        Ok((hosts, false))
    }

    /// A service's instances, with their true health.
    async fn hosts(&self, service: &str) -> Result<Vec<Host>, Trouble> {
        let (mut hosts, is_protected) = self.list(service, false).await?;
        if is_protected && !self.is_r_nacos() {
            // Nacos applies this filter before the protection.
            let (healthy, _) = self.list(service, true).await?;
            let healthy = BTreeSet::from_iter(healthy.iter().map(|host| host.place(service)));
            for host in &mut hosts {
                host.healthy = healthy.contains(&host.place(service));
            }
        }
        Ok(hosts)
    }

    async fn instances(&self, service: &str) -> Result<Part, Trouble> {
        let mut hosts = self.hosts(service).await?;
        if self.is_r_nacos() {
            Box::pin(self.settle(service, &hosts)).await?;
            hosts.retain(|host| !host.is_hidden());
        }
        let instances = hosts.iter().map(|one| {
            let mut instance = one.instance(self.has_inherited(one));
            // In r-nacos, the bridge itself changes a weight's last digits.
            instance
                .metadata
                .retain(|key, _| !(self.is_r_nacos() && is_record(key)));
            instance
        });
        Ok((instances.collect(), None))
    }

    pub(super) fn about(&self, route: Route, place: &Place, cluster: &str) -> Query {
        let query = route.about(self.name(&place.service)).with(&[
            ("ip", &place.ip),
            ("port", &place.port.to_string()),
            ("clusterName", cluster),
            ("cluster", cluster),
        ]);
        match self.is_r_nacos() {
            // That is its default, and the parameter would also change a persistent program.
            true => query,
            false => query.with(&[("ephemeral", "true")]),
        }
    }

    /// The instance that is at an address now, even if it is disabled. Nacos has no conditional write.
    pub(super) async fn host(&self, place: &Place, cluster: &str) -> Result<Option<Host>, Trouble> {
        match self
            .api
            .get(self.about(Route::Instance, place, cluster))
            .await
        {
            // Each release has another status for an unknown instance.
            Err(Trouble::Rejected(400 | 404 | 500, _)) => Ok(None),
            // Nacos 3 needs a login for it.
            Err(Trouble::Rejected(401 | 403 | 410 | 501, _)) if !self.is_r_nacos() => {
                Ok(self.listed_at(place).await?.pop())
            }
            host => host.map(Some),
        }
    }

    async fn listed_at(&self, place: &Place) -> Result<Vec<Host>, Trouble> {
        let (mut hosts, _) = self.list(&place.service, false).await?;
        hosts.retain(|host| host.place(&place.service) == *place);
        Ok(hosts)
    }

    /// A copy, if it is still there.
    pub(super) async fn find(&self, copy: &Entry) -> Result<Option<Host>, Trouble> {
        let (place, cluster) = (Place::of(copy), host::cluster(&copy.instance.zone));
        let is_copy = |host: &Host| self.is_own(host) && host.cluster() == cluster;
        Ok(match self.host(&place, cluster).await? {
            // A program that registers over gRPC stands beside the copy.
            Some(host) if !is_copy(&host) && !self.is_r_nacos() => {
                self.listed_at(&place).await?.into_iter().find(is_copy)
            }
            host => host.filter(is_copy),
        })
    }
}
