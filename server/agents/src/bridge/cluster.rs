//! Quorate's side of a bridge. The copies are leased instances, which need neither a session nor a quorum.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use futures::FutureExt as _;
use quorate::ErrorCode;
use quorate_mapping::consul::NODES;
use quorate_proto::{convert, v1};
use quorate_server_admin::{Admin, Rpc};
use quorate_server_base::service_error::ServiceError;
use quorate_server_cli::admin::query_with;
use quorate_server_cli::{denial, failure};
use quorate_types::ServiceKey;
use quorate_types::origin::{LOCAL, ORIGIN_METADATA};

use super::Bridge;
use super::plan::{Entry, Listing, Put, Target};
use super::registry::{Call, MAX_SERVICES, Part, Registry, Trouble, check_size, read_services};

pub(super) struct Cluster<'a> {
    pub(super) bridge: &'a Bridge<'a>,
    server: RefCell<Option<Admin>>,
    /// Counts the connections, so that each starts with another endpoint.
    turn: Cell<usize>,
}

impl<'a> Cluster<'a> {
    pub(super) fn new(bridge: &'a Bridge<'a>) -> Self {
        Self {
            bridge,
            server: RefCell::default(),
            turn: Cell::new(0),
        }
    }

    pub(super) fn key(&self, name: &str) -> Option<v1::ServiceKey> {
        Some(v1::ServiceKey {
            namespace: self.bridge.namespace().to_owned(),
            name: name.to_owned(),
        })
    }

    /// `None` for "not found".
    pub(super) async fn call<R, T>(
        &self,
        rpc: Rpc<R, T>,
        request: R,
    ) -> Result<Option<T>, Trouble> {
        use ErrorCode::*;
        let sent = rpc(&Box::pin(self.connect()).await?, request);
        let error = match tokio::time::timeout(self.bridge.context.timeout, sent).await {
            Ok(Ok(response)) => return Ok(Some(response)),
            Ok(Err(error)) => error,
            Err(_) => ServiceError::unavailable("no response in time"),
        };
        let why = denial(&error).map(|denial| failure(&denial).to_string());
        let why = format!("Quorate: {}", why.as_deref().unwrap_or(error.message()));
        match error.code() {
            NotFound => Ok(None),
            InvalidArgument | PermissionDenied | ResourceExhausted | FailedPrecondition
            | Conflict => Err(Trouble::Rejected(0, why)),
            _ => {
                self.server.take();
                Err(Trouble::Unavailable(why))
            }
        }
    }

    async fn connect(&self) -> Result<Admin, Trouble> {
        let known = self.server.borrow().clone();
        if let Some(server) = known {
            return Ok(server);
        }
        let mut connection = self.bridge.context.connection_for_keys().await;
        let turn = self.turn.replace(self.turn.get() + 1) % connection.endpoints.len().max(1);
        connection.endpoints.rotate_left(turn);
        // The request only finds a server that responds.
        let request = |server: Admin| async move {
            server.cluster_version(v1::ClusterVersionRequest {}).await?;
            Ok(server)
        };
        let response = Box::pin(query_with(&connection, request)).await;
        let server = response.map_err(|why| Trouble::Unavailable(format!("Quorate: {why}")))?;
        self.server.replace(Some(server.clone()));
        Ok(server)
    }

    async fn services(&self) -> Result<BTreeSet<String>, Trouble> {
        let (mut names, mut after) = (BTreeSet::new(), None);
        loop {
            let request = v1::ListServicesRequest {
                namespace: self.bridge.namespace().to_owned(),
                after,
                ..Default::default()
            };
            let page = self.call(Admin::list_services, request).await?;
            let page = page.unwrap_or_default();
            after = page.services.last().and_then(|one| one.service.clone());
            let used = page.services.into_iter().filter(|one| one.instances > 0);
            names.extend(used.filter_map(|one| Some(one.service?.name)));
            check_size(names.len(), MAX_SERVICES, "services")?;
            if !page.more || after.is_none() {
                return Ok(names);
            }
        }
    }

    async fn instances(&self, service: &str) -> Result<Part, Trouble> {
        let request = v1::DiscoverRequest {
            service: self.key(service),
            selector: format!("metadata.{ORIGIN_METADATA}={LOCAL}"),
        };
        let response = self.call(Admin::discover, request).await?;
        let snapshot = response.and_then(|one| one.snapshot).unwrap_or_default();
        let gap = "Quorate's view is incomplete: the server is warming up, or reaches no replica";
        let instances = snapshot.instances.into_iter();
        let instances = instances.filter_map(|one| convert::instance(Some(one)).ok());
        Ok((
            instances.collect(),
            (!snapshot.complete).then(|| gap.into()),
        ))
    }
}

impl Target for Cluster<'_> {
    fn shape(&self, copy: Entry) -> Result<Option<Entry>, String> {
        let key = ServiceKey::new(self.bridge.namespace(), &copy.service);
        let checked = key.and_then(|_| copy.instance.validate());
        checked.map_err(|error| error.message().to_owned())?;
        Ok(Some(copy))
    }
}

impl Registry for Cluster<'_> {
    fn read<'a>(&'a self, expected: &'a BTreeSet<String>) -> Call<'a, Listing> {
        Box::pin(async move {
            let mut services = self.services().await?;
            services.extend(expected.iter().cloned());
            services.remove(NODES);
            let listing = read_services(&services, |one| self.instances(one).boxed_local()).await?;
            if !listing.partial.is_empty() {
                // Another server may know more.
                self.server.take();
            }
            Ok(listing)
        })
    }

    fn put<'a>(&'a self, put: &'a Put) -> Call<'a, ()> {
        let request = v1::RegisterRequest {
            service: self.key(&put.copy.service),
            instance: Some((&put.copy.instance).into()),
            majority: false,
        };
        Box::pin(async move { self.call(Admin::register, request).await.map(drop) })
    }

    fn remove<'a>(&'a self, copy: &'a Entry) -> Call<'a, ()> {
        let request = v1::DeregisterRequest {
            service: self.key(&copy.service),
            id: copy.instance.id.clone(),
            signature: None,
        };
        Box::pin(async move { self.call(Admin::deregister, request).await.map(drop) })
    }

    fn renew<'a>(&'a self, copy: &'a Entry) -> Call<'a, ()> {
        let request = v1::HeartbeatRequest {
            service: self.key(&copy.service),
            id: copy.instance.id.clone(),
        };
        Box::pin(async move { self.call(Admin::heartbeat, request).await.map(drop) })
    }
}
