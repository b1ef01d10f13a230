//! Finds the records that a name stands for.

use std::sync::Arc;

use quorate_dns::{Lookup, Records, ServiceName, Target};
use quorate_mapping::consul::tags;
use quorate_mapping::instance::address;
use quorate_server_api::ConsulNames;
use quorate_types::origin::{LOCAL, selector};
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::Responder;
use super::cache::Selection;

type Found = Result<Arc<Records>, Error>;

impl Responder {
    /// `None` for a name without records that has names below it.
    pub(super) async fn find(&self, lookup: &Lookup) -> Result<Option<Arc<Records>>, Error> {
        let origin = match &lookup.datacenter {
            Some(datacenter) => self.consul()?.origin(datacenter),
            None => Ok(None),
        };
        let Ok(origin) = origin else {
            return Ok(Some(Arc::default()));
        };
        let origin = origin.as_deref();
        match &lookup.target {
            Target::Interior => Ok(None),
            Target::Node(_) if origin.is_some_and(|origin| origin != LOCAL) => {
                Ok(Some(Arc::default()))
            }
            Target::Node(name) => self.of_node(name).map(Some),
            Target::Service(name) => {
                let found = self.of_service(name, origin).await;
                // A resolver that minimizes its queries (RFC 9156) asks for `v2.service` on its way to `ledger.v2.service`.
                for suffix in name.suffixes.iter().flatten() {
                    if is_absent(&found) && self.spellings.is_parent(suffix).await? {
                        return Ok(None);
                    }
                }
                found.map(Some)
            }
        }
    }

    fn consul(&self) -> Result<&dyn ConsulNames, Error> {
        let starting = || Error::new(ErrorCode::Unavailable, "the server is starting");
        Ok(&**self.consul.get().ok_or_else(starting)?)
    }

    fn of_node(&self, name: &str) -> Found {
        let host = self.consul()?.node_address(&self.caller, name)?;
        let found = host.map(|host| address(&host, 0));
        let shares = found.as_deref().map(|one| (one, 1.0));
        Ok(Arc::new(Records::new(&self.zone.domain, shares)))
    }

    async fn of_service(&self, name: &ServiceName, origin: Option<&str>) -> Found {
        if let Some(preferred) = &name.preferred {
            let found = self.in_any_case(preferred, None, origin).await;
            if !is_absent(&found) {
                return found;
            }
        }
        let found = self.in_any_case(&name.service, None, origin).await;
        let Some((service, tag)) = &name.tagged else {
            return found;
        };
        // The calls for a service whose instances are all down must not go to another one.
        if has_records(&found) || self.is_listed(&name.service).await {
            return found;
        }
        let tagged = self.in_any_case(service, Some(tag.as_str()), origin).await;
        // Proxies keep their instances after a refusal, so the unused tag of a permitted service must not get one.
        if has_records(&tagged) || (is_absent(&found) && self.is_listed(service).await) {
            return tagged;
        }
        found
    }

    /// Whether a service is known to have instances, and the user may discover it.
    async fn is_listed(&self, lower_case: &ServiceKey) -> bool {
        matches!(self.spellings.find(lower_case).await, Ok(Some(_)))
    }

    /// The query's letter case never matters, because resolvers randomize it. A name in lower case takes precedence.
    async fn in_any_case(
        &self,
        lower_case: &ServiceKey,
        tag: Option<&str>,
        origin: Option<&str>,
    ) -> Found {
        let select = |service| Selection {
            service,
            tag: tag.map(str::to_owned),
            origin: origin.map(str::to_owned),
        };
        // Anybody can query any name, so only those that exist are mirrored.
        if self.registry.needs_mirror(&self.caller, lower_case) {
            match self.spellings.find(lower_case).await {
                Ok(Some(service)) => return self.records(select(service)).await,
                Ok(None) => return Ok(Arc::default()),
                // Another slot may be the one that is missing from the list.
                Err(_) => {}
            }
        }
        let found = self.records(select(lower_case.clone())).await;
        if is_absent(&found)
            && let Some(service) = self.spellings.find(lower_case).await?
        {
            return self.records(select(service)).await;
        }
        found
    }

    async fn records(&self, wanted: Selection) -> Found {
        let (registry, service) = (&self.registry, &wanted.service);
        let version = registry.version(&self.caller, service).await?;
        if let Some(records) = self.cache.get(&wanted, version) {
            return Ok(records);
        }
        let selector = wanted.origin.as_deref().map(selector).unwrap_or_default();
        let mut shares = registry
            .traffic_shares(&self.caller, service, &selector)
            .await?;
        if let Some(tag) = &wanted.tag {
            let is_wanted = |own: &String| own.eq_ignore_ascii_case(tag);
            shares.retain(|(one, _)| tags(&one.metadata).iter().any(is_wanted));
        }
        let shares = shares.iter().map(|(one, share)| (&*one.address, *share));
        let records = Arc::new(Records::new(&self.zone.domain, shares));
        self.cache.put(&wanted, version, &records);
        Ok(records)
    }
}

fn has_records(found: &Found) -> bool {
    found.as_ref().is_ok_and(|records| !records.is_empty())
}

/// Whether a service has no records, or none that the user may see.
fn is_absent(found: &Found) -> bool {
    match found {
        Ok(records) => records.is_empty(),
        Err(error) => error.code() == ErrorCode::PermissionDenied,
    }
}
