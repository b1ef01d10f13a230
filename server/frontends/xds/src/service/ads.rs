//! Drives one ADS stream.
//!
//! The stream has no task. It works when its responses are polled, so a client that does not read costs nothing, and
//! gets the newest state when it reads again.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use quorate_server_base::service_error::{from_error, server_stopped};
use quorate_server_catalog::Catalog;
use quorate_server_service::{Caller, Charge, Requests};
use quorate_types::{Error, ServiceKey};
use quorate_xds::proxy::Role;
use quorate_xds::stream::{Protocol, Request, Response, Supply};
use quorate_xds::{Kind, node};
use tokio::sync::watch;
use tokio_stream::wrappers::WatchStream;
use tonic::Status;

use super::clients::Client;
use super::metrics::METRICS;
use super::proxy::Proxy;
use super::services::Services;
use super::{Password, Responses, XdsService, caller_of, first_request, identify};

/// The most events that are merged into one round of responses.
const MAX_BATCH: usize = 1_024;
/// How long after its rejection a secret is sent again.
const SECRET_RETRY: Duration = Duration::from_secs(5);

pub(super) enum Event {
    Request(Box<Request>),
    Service(ServiceKey),
    /// The rights or the catalog may have changed.
    Recheck,
    RetrySecrets,
    End(Status),
}

impl XdsService {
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
    server: XdsService,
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
    is_retry_scheduled: bool,
    unsent: VecDeque<Response>,
    /// The memory of the subscribed names.
    names: Option<Charge>,
}

impl Ads {
    fn open(
        server: XdsService,
        caller: &Caller,
        protocol: Protocol,
        mut first: Request,
        requests: impl Requests<Request>,
    ) -> Result<Self, Status> {
        server.service.require_leader(caller)?;
        let user = server.service.permit(caller).map_err(from_error)?;
        let (node, profile) = identify(first.node.take()).map_err(from_error)?;
        let role = Role::of(&node).map_err(from_error)?;
        let listed = node::services(&node).map_err(from_error)?;
        // Envoy adds `x-forwarded-for` to its own requests, which hides `caller.source`.
        let address = caller.login_source.address;
        let own_service = caller_of(&profile);
        let holder = user.holder(own_service.as_ref().map_or("", ServiceKey::namespace));
        let clients = &server.shared.clients;
        let client = clients.add(
            &node,
            (&profile, role.as_ref()),
            protocol,
            (user.name(), holder),
            address,
        );
        let client = client.map_err(from_error)?;
        let gaps = crate::gaps::of_client(profile.dialect);
        let consumer = user.consumer(&client.name(), address, own_service, gaps);
        let mut services = Services::new(server.clone(), user.clone(), profile, consumer, holder);

        let requests = stream::iter([Ok(first)]).chain(requests);
        let requests = requests.map(|request| match request {
            Ok(request) => Event::Request(Box::new(request)),
            Err(error) => Event::End(error.into()),
        });
        let closed = stream::once(async { Event::End(Status::ok("")) });
        let stopping = user
            .stopping()
            .cancelled_owned()
            .map(|()| Event::End(server_stopped().into()));
        let rights = WatchStream::from_changes(server.service.auth_changes());
        let catalog = server.shared.catalog.clone();
        let events = &mut services.events;
        events.push(requests.chain(closed).boxed());
        events.push(stopping.into_stream().boxed());
        events.push(rights.map(|()| Event::Recheck).boxed());
        if role.as_ref().is_some_and(|role| role.gateway().is_some()) {
            let changes = WatchStream::new(catalog.clone());
            events.push(changes.map(|_| Event::Recheck).boxed());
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
            is_retry_scheduled: false,
            unsent: VecDeque::new(),
            names: None,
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
                if self.rights == Some(self.server.service.auth_epoch()) {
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
                let mut stream = self.client.stream();
                let before = stream.name_bytes();
                let (received, bytes) = (stream.receive(*request), stream.name_bytes());
                drop(stream);
                if bytes != before {
                    self.names = None;
                    self.names = Some(self.services.account.charge(bytes).map_err(from_error)?);
                }
                if let Some(rejection) = received.map_err(from_error)? {
                    self.client.log_rejection(&rejection);
                    if rejection.kind == Kind::Secret && !self.is_retry_scheduled {
                        self.is_retry_scheduled = true;
                        let retry = tokio::time::sleep(SECRET_RETRY).map(|()| Event::RetrySecrets);
                        self.services.events.push(retry.into_stream().boxed());
                    }
                }
            }
            Some(Event::RetrySecrets) => {
                self.is_retry_scheduled = false;
                self.client.stream().retry_secrets();
            }
            Some(Event::Service(service)) => drop(self.changed.insert(service)),
            Some(Event::Recheck) => {}
            Some(Event::End(status)) => return Err(status),
            None => return Err(server_stopped().into()),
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
            let resources = proxy.resources(&self.server.shared.proxies, &self.services, &stream);
            stream.set_proxy_resources(resources.map_err(from_error)?);
            drop(stream);
            self.client.set_omitted(&proxy.omitted);
        }
        Ok(())
    }

    fn apply_rights_and_catalog(&mut self) -> Result<(), Error> {
        let epoch = self.server.service.auth_epoch();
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
            self.client.set_missing_gateway(proxy.missing_gateway());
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
            let stream = self.client.stream();
            let used = stream.services().map(|(service, _)| service.clone());
            self.changed.extend(used);
        }
        Ok(())
    }

    fn own_service(&self) -> Option<&ServiceKey> {
        self.proxy.as_ref()?.role.own_service()
    }
}
