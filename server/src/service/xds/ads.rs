//! Drives one ADS stream.
//!
//! The stream has no task. It works when its responses are polled, so a client that does not read costs nothing, and
//! gets the newest state when it reads again.

use std::collections::{BTreeSet, VecDeque};

use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use quorate_store::Catalog;
use quorate_types::{Error, ServiceKey};
use quorate_xds::node;
use quorate_xds::proxy::Role;
use quorate_xds::stream::{Protocol, Request, Response, Supply};
use tokio::sync::watch;
use tokio_stream::wrappers::WatchStream;
use tonic::Status;

use super::clients::Client;
use super::metrics::METRICS;
use super::proxy::Proxy;
use super::services::Services;
use super::{Password, caller_of, first_request, identify};
use crate::service::{Caller, Requests, Responses, Service};
use crate::status::{from_error, server_stopped};

/// The most events that are merged into one round of responses.
const MAX_BATCH: usize = 1_024;

pub(super) enum Event {
    Request(Box<Request>),
    Service(ServiceKey),
    /// The rights or the catalog may have changed.
    Recheck,
    End(Status),
}

impl Service {
    /// Serves `AggregatedDiscoveryService`, in either protocol.
    pub(crate) fn aggregated_discovery(
        &self,
        (caller, password): (Caller, Password),
        protocol: Protocol,
        mut requests: impl Requests<Request>,
    ) -> Responses<Response> {
        let server = self.clone();
        let opening = async move {
            let caller = server.open_xds(caller, password).await?;
            let first = first_request(&mut requests).await?;
            let ads = Box::new(Ads::open(server, &caller, protocol, first, requests)?);
            let next = |mut ads: Box<Ads>| async move { Ok(Some((ads.next().await?, ads))) };
            Ok::<_, Status>(stream::try_unfold(ads, next))
        };
        let opening = opening.inspect(|opened| {
            if let Err(status) = opened {
                METRICS.refused_streams.inc();
                tracing::debug!(error = ?status.message(), "rejected an xDS stream");
            }
        });
        // The response headers come first: some clients wait for them before they send.
        stream::once(opening).try_flatten().boxed()
    }
}

struct Ads {
    server: Service,
    client: Client,
    services: Services,
    proxy: Option<Proxy>,
    /// The upstreams that the node's metadata lists.
    listed: Vec<ServiceKey>,
    catalog: watch::Receiver<Catalog>,
    /// The epoch of the rights that were applied last.
    rights: Option<u64>,
    /// The services that have news.
    changed: BTreeSet<ServiceKey>,
    is_proxy_stale: bool,
    unsent: VecDeque<Response>,
}

impl Ads {
    fn open(
        server: Service,
        caller: &Caller,
        protocol: Protocol,
        mut first: Request,
        requests: impl Requests<Request>,
    ) -> Result<Self, Status> {
        let member = server.admit_anyone(caller)?;
        let (registry, user) = server.registry().admit_user(caller).map_err(from_error)?;
        let (node, profile) = identify(first.node.take()).map_err(from_error)?;
        let role = Role::of(&node).map_err(from_error)?;
        let listed = node::services(&node).map_err(from_error)?;
        let client = server.xds().clients.add(
            &node,
            (&profile, role.as_ref()),
            protocol,
            &user,
            caller.source,
        );
        let client = client.map_err(from_error)?;
        let consumer = registry.consumer(&client.name(), caller.source, caller_of(&profile));
        let mut services = Services::new(server.clone(), registry.clone(), user, profile, consumer);

        let requests = stream::iter([Ok(first)]).chain(requests);
        let requests = requests
            .map(|request| request.map_or_else(Event::End, |one| Event::Request(Box::new(one))));
        let closed = stream::once(async { Event::End(Status::ok("")) });
        let stopping = member
            .stopping()
            .cancelled_owned()
            .map(|()| Event::End(server_stopped()));
        let rights = WatchStream::from_changes(server.auth().changes());
        let catalog = member.store().catalog();
        let events = &mut services.events;
        events.push(requests.chain(closed).boxed());
        events.push(stopping.into_stream().boxed());
        events.push(rights.map(|()| Event::Recheck).boxed());
        if role.as_ref().is_some_and(|role| role.gateway().is_some()) {
            events.push(
                WatchStream::new(catalog.clone())
                    .map(|_| Event::Recheck)
                    .boxed(),
            );
        }
        Ok(Self {
            server,
            client,
            services,
            proxy: role.map(Proxy::new),
            listed,
            catalog,
            rights: None,
            changed: BTreeSet::new(),
            is_proxy_stale: true,
            unsent: VecDeque::new(),
        })
    }

    async fn next(&mut self) -> Result<Response, Status> {
        loop {
            if let Some(response) = self.unsent.pop_front() {
                METRICS.responses[response.kind as usize].inc();
                return Ok(response);
            }
            let event = self.services.events.next().await;
            self.handle(event)?;
            for _ in 1..MAX_BATCH {
                match self.services.events.next().now_or_never() {
                    Some(event) => self.handle(event)?,
                    None => break,
                }
            }
            // A translation can take a while, and nothing may be sent on rights that were revoked meanwhile.
            loop {
                self.update().await?;
                if self.rights == Some(self.server.auth().epoch()) {
                    break;
                }
            }
            let mut stream = self.client.stream();
            self.unsent = stream.flush().into();
            self.services.confirm(&stream);
        }
    }

    fn handle(&mut self, event: Option<Event>) -> Result<(), Status> {
        match event {
            Some(Event::Request(request)) => {
                let received = self.client.stream().receive(*request);
                if let Some(rejection) = received.map_err(from_error)? {
                    self.client.log_rejection(&rejection);
                }
            }
            Some(Event::Service(service)) => drop(self.changed.insert(service)),
            Some(Event::Recheck) => {}
            Some(Event::End(status)) => return Err(status),
            None => return Err(server_stopped()),
        }
        Ok(())
    }

    /// Brings the stream's resources up to date. Without a change of rights or routes, it looks only at `changed`.
    async fn update(&mut self) -> Result<(), Status> {
        self.apply_rights_and_catalog().map_err(from_error)?;
        self.changed
            .extend(self.client.stream().take_changed_services());
        let mut denied = Vec::new();
        while let Some(service) = self.changed.pop_first() {
            let calls = self.client.stream().supply(&service).is_some();
            let provides = self.own_service() == Some(&service);
            let supply = self.services.refresh(&service, (calls, provides)).await?;
            let is_denied = matches!(supply, Supply::Denied);
            let has_new_routes = self.client.stream().set_supply(&service, supply);
            self.is_proxy_stale |= has_new_routes || provides;
            denied.extend((is_denied && has_new_routes).then_some(service));
        }
        self.client.log_denied(&denied);
        if let Some(proxy) = &mut self.proxy
            && std::mem::take(&mut self.is_proxy_stale)
        {
            let mut stream = self.client.stream();
            let resources = proxy.resources(&self.server.xds().proxies, &self.services, &stream);
            stream.set_proxy_resources(resources.map_err(from_error)?);
        }
        Ok(())
    }

    fn apply_rights_and_catalog(&mut self) -> Result<(), Error> {
        let epoch = self.server.auth().epoch();
        let has_new_rights = self.rights.replace(epoch) != Some(epoch);
        let is_gateway = self
            .proxy
            .as_ref()
            .is_some_and(|proxy| proxy.role.gateway().is_some());
        if !(has_new_rights || is_gateway && self.catalog.has_changed().unwrap_or(false)) {
            return Ok(());
        }
        self.services.check_credentials()?;
        let mut has_new_document = false;
        if let Some(proxy) = &mut self.proxy {
            let subject = proxy.subject();
            let is_allowed = subject.map_or(Ok(true), |name| self.services.may_discover(name))?;
            self.client
                .set_denied_subject(subject.filter(|_| !is_allowed));
            let catalog = self.catalog.borrow_and_update().clone();
            has_new_document = proxy.read_document(is_allowed.then_some(catalog));
        }
        if has_new_rights || has_new_document {
            let upstreams = self.proxy.as_ref().map_or(&[][..], Proxy::upstreams);
            self.client
                .stream()
                .set_upstreams(&[upstreams, &self.listed].concat())?;
            self.is_proxy_stale = true;
        }
        if has_new_rights {
            self.changed.extend(self.own_service().cloned());
            self.changed.extend(
                self.client
                    .stream()
                    .services()
                    .map(|(service, _)| service.clone()),
            );
        }
        Ok(())
    }

    fn own_service(&self) -> Option<&ServiceKey> {
        self.proxy.as_ref()?.role.own_service()
    }
}
