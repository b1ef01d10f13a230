//! Finds the instance of a request by its address alone, as Nacos does.

use quorate_proto::{convert, v1};
use quorate_server_catalog::catalog;
use quorate_types::{Error, Instance};

use super::Naming;
use crate::host::{self, Host};

/// Python's client 1.0 registers in this cluster by default, and names no cluster in its later requests.
const PYTHON_CLUSTER: &str = "None";

impl Naming<'_> {
    /// Gives a request without a cluster that of Python's client, if such an ephemeral instance has its address.
    pub(crate) async fn infer_cluster(&self, host: &mut Host) -> Result<(), Error> {
        if !host.names_cluster() {
            let id = host::id(&host.address()?, PYTHON_CLUSTER);
            let found = self.server.instance(self.key, &id).await;
            if found.is_some_and(|one| !host::is_persistent(&one.metadata)) {
                host.cluster_name = Some(PYTHON_CLUSTER.to_owned());
            }
        }
        Ok(())
    }

    /// Renews the instance of a beat. Returns its TTL in ms, or `None` if its client must register it again.
    pub(crate) async fn beat(&self, host: &mut Host) -> Result<Option<u32>, Error> {
        Box::pin(self.infer_cluster(host)).await?;
        let ttl_ms = self.renew(host.id()?).await?;
        if ttl_ms.is_some() {
            return Ok(ttl_ms);
        }
        let address = host.address()?;
        let mut others = Box::pin(self.registered()).await.unwrap_or_default();
        others.retain(|one| one.address == address);
        if others.is_empty() && !catalog::overrides(&self.server.catalog()).is_empty() {
            others = Box::pin(self.explained_at(&address))
                .await
                .unwrap_or_default();
        }
        for one in others {
            if host::has_own_id(&one)
                && !host::is_persistent(&one.metadata)
                && let Some(ttl_ms) = self.renew(one.id).await?
            {
                return Ok(Some(ttl_ms));
            }
        }
        Ok(None)
    }

    /// The instances with the address and zone of `named`, before overrides. Other protocols have ids of their own.
    pub(super) async fn instances_at(&self, named: &Instance) -> Result<Vec<Instance>, Error> {
        let own = convert::instance(self.server.instance(self.key, &named.id).await).ok();
        let mut all = match self.explained_at(&named.address).await {
            Err(_) if own.is_some() => Vec::new(),
            all => all?,
        };
        all.retain(|instance| instance.zone == named.zone);
        Ok(if all.is_empty() {
            Vec::from_iter(own)
        } else {
            all
        })
    }

    /// This region's instances at an address, including those that an override hides. Asks all members.
    async fn explained_at(&self, address: &str) -> Result<Vec<Instance>, Error> {
        let request = v1::ExplainRequest {
            namespace: self.key.namespace().to_owned(),
            service: self.key.name().to_owned(),
            id: address.to_owned(),
            all_matches: true,
            ..Default::default()
        };
        let response = Box::pin(self.service.registry().explain(self.caller, request)).await?;
        let all = response
            .stories
            .into_iter()
            .filter_map(|story| convert::instance(story.instance).ok());
        Ok(all
            .filter(|one| one.address == address && one.region().is_none())
            .collect())
    }
}
