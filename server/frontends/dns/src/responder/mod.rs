//! DNS: looks the service of a query up with the rights of `--dns-user`. `quorate_dns` has the names and the wire format.
//!
//! - `find`: the records that a name stands for;
//! - `cache`: the encoded records of each service; `resolver`: the host names of instances; `counters`: the metrics.

mod cache;
pub(crate) mod counters;
mod find;
mod resolver;

use std::fmt::Display;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use fastrand::Rng;
use hickory_resolver::proto::rr::RecordType;
use parking_lot::Mutex;
use quorate_dns::{Host, Lookup, Query, Records, Rejection, Response, Route, Target, Zone};
use quorate_mapping::consul::NODES;
use quorate_server_api::ConsulNames;
use quorate_server_service::{Caller, RegistryService, Spellings};
use quorate_types::{DEFAULT_NAMESPACE, Error, ErrorCode};

use self::cache::Cache;
use self::resolver::Resolver;
use crate::settings::DnsArguments;

const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// The host names that one query tries. It also ends a cycle of services that name each other.
const MAX_HOSTS: usize = 4;

/// Responds to the queries of all DNS sockets.
pub(crate) struct Responder {
    zone: Zone,
    registry: RegistryService,
    consul: Arc<OnceLock<Box<dyn ConsulNames>>>,
    caller: Caller,
    spellings: Spellings,
    cache: Cache,
    resolver: Resolver,
    user: Option<String>,
    is_edge: bool,
    last_warning: Mutex<Option<Instant>>,
}

impl Responder {
    pub(crate) fn new(settings: &DnsArguments, host: &quorate_server_api::Host<'_>) -> Self {
        let user = settings.user().or(host.edge_user.as_deref());
        let (registry, caller) = (host.service.registry(), host.server.caller_named(user));
        Self {
            zone: settings.zone(),
            spellings: Spellings::new(registry.clone(), caller.clone()),
            registry: registry.clone(),
            consul: host.consul_names.clone(),
            caller,
            cache: Cache::default(),
            resolver: Resolver::new(settings.resolver()),
            user: user.map(str::to_owned),
            is_edge: host.server.is_edge(),
            last_warning: Mutex::new(None),
        }
    }

    /// Completes at once, unless this node must resolve a host name, or request a service or the list of them from
    /// other nodes.
    pub(crate) async fn respond(&self, query: &Query) -> Response {
        let lookup = match self.zone.route(query) {
            Route::Respond(response) => return response,
            Route::Lookup(lookup) => lookup,
        };
        let response = self.respond_about(query, &lookup).await;
        response.unwrap_or_else(|error| {
            query.reject(match error.code() {
                ErrorCode::Unauthenticated | ErrorCode::PermissionDenied => match &lookup.target {
                    Target::Service(name) => self.denial(&name.service),
                    _ => self.denial(NODES),
                },
                ErrorCode::ResourceExhausted => Rejection::Overloaded,
                _ => Rejection::Incomplete,
            })
        })
    }

    async fn respond_about(&self, query: &Query, lookup: &Lookup) -> Result<Response, Error> {
        let Some(mut records) = self.find(lookup).await? else {
            return Ok(self.zone.no_data(query));
        };
        if let Some(kind) = query.address_type() {
            let hosts = self.hosts(&records);
            if !hosts.is_empty() {
                let namespace = match &lookup.target {
                    Target::Service(name) => name.service.namespace(),
                    _ => DEFAULT_NAMESPACE,
                };
                match Box::pin(self.resolve(hosts, kind, namespace)).await {
                    Ok(addresses) => records = addresses.unwrap_or(records),
                    Err(rejection) => return Ok(query.reject(rejection)),
                }
            }
        }
        Ok(self.zone.answer(query, &records, &mut Rng::new()))
    }

    /// The host names to try, the first of them last.
    fn hosts(&self, records: &Records) -> Vec<Host> {
        let mut hosts = Vec::from_iter(self.zone.hosts(records, &mut Rng::new()).take(MAX_HOSTS));
        hosts.reverse();
        hosts
    }

    /// The addresses of the first host that has some of this type. After a failed lookup the result is never `None`,
    /// because resolvers would cache that.
    async fn resolve(
        &self,
        mut hosts: Vec<Host>,
        kind: RecordType,
        namespace: &str,
    ) -> Result<Option<Arc<Records>>, Rejection> {
        let mut outcome = Ok(None);
        for _ in 0..MAX_HOSTS {
            let found = match hosts.pop() {
                None => break,
                Some(Host::Address(address)) => Ok(Arc::new(Records::of_addresses([address]))),
                Some(Host::Lookup(lookup)) => {
                    let found = self.find(&lookup).await;
                    found
                        .map(Option::unwrap_or_default)
                        .map_err(|_| Rejection::Unresolved)
                }
                Some(Host::Foreign(name)) => self
                    .resolver
                    .lookup(&name, kind, namespace)
                    .await
                    .map(Arc::new),
            };
            match found {
                Ok(records) if records.has(kind) => return Ok(Some(records)),
                Ok(records) => hosts.extend(self.hosts(&records)),
                Err(rejection) => outcome = Err(rejection),
            }
        }
        outcome
    }

    /// Logs the denial at most once in `WARNING_INTERVAL`, because most DNS clients do not show its reason.
    fn denial(&self, service: impl Display) -> Rejection {
        let is_due = {
            let mut last = self.last_warning.lock();
            let is_due = last.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL);
            if is_due {
                *last = Some(Instant::now());
            }
            is_due
        };
        if self.is_edge {
            if is_due {
                tracing::warn!(
                    %service,
                    user = self.user.as_deref(),
                    "refused a DNS query: this edge node's user lacks the discover right, or the members reject it; \
                     grant the right with 'quorate role grant-service quorate-edge discover SERVICE'"
                );
            }
            return Rejection::DeniedAtEdge;
        }
        let Some(user) = &self.user else {
            if is_due {
                tracing::warn!(%service, "refused a DNS query: authentication is enabled; start the server with --dns-user");
            }
            return Rejection::NoUser;
        };
        if is_due {
            tracing::warn!(%service, %user, "refused a DNS query: the user of --dns-user does not exist, or lacks the discover right");
        }
        Rejection::Denied
    }
}
