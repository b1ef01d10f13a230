//! DNS: looks the service of a query up with the rights of `--dns-user`. `quorate_dns` has the names and the wire format.
//!
//! - `cache`: the encoded records of each service; `resolver`: the host names of instances; `counters`: the metrics.

mod cache;
pub(crate) mod counters;
mod resolver;

use std::sync::Arc;
use std::time::{Duration, Instant};

use fastrand::Rng;
use hickory_resolver::proto::rr::RecordType;
use parking_lot::Mutex;
use quorate_dns::{Host, Lookup, Query, Records, Rejection, Response, Route, Zone};
use quorate_server_service::{Caller, RegistryService, Spellings};
use quorate_types::{Error, ErrorCode, ServiceKey};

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
    caller: Caller,
    spellings: Spellings,
    cache: Cache,
    resolver: Resolver,
    user: Option<String>,
    is_edge: bool,
    last_warning: Mutex<Option<Instant>>,
}

impl Responder {
    pub(crate) fn new(
        settings: &DnsArguments,
        registry: RegistryService,
        caller: Caller,
        user: Option<&str>,
        is_edge: bool,
    ) -> Self {
        Self {
            zone: settings.zone(),
            spellings: Spellings::new(registry.clone(), caller.clone()),
            registry,
            caller,
            cache: Cache::default(),
            resolver: Resolver::new(settings.resolver()),
            user: user.map(str::to_owned),
            is_edge,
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
                ErrorCode::Unauthenticated | ErrorCode::PermissionDenied => {
                    self.denial(&lookup.service)
                }
                ErrorCode::ResourceExhausted => Rejection::Overloaded,
                _ => Rejection::Incomplete,
            })
        })
    }

    async fn respond_about(&self, query: &Query, lookup: &Lookup) -> Result<Response, Error> {
        let found = self.find(lookup).await;
        // A resolver that minimizes its queries (RFC 9156) asks for `v2.service` on its way to `ledger.v2.service`.
        for suffix in lookup.suffixes.iter().flatten() {
            if is_absent(&found) && self.spellings.is_parent(suffix).await? {
                return Ok(self.zone.no_data(query));
            }
        }
        let mut records = found?;
        if let Some(kind) = query.address_type() {
            let hosts = self.hosts(&records);
            if !hosts.is_empty() {
                match Box::pin(self.resolve(hosts, kind, lookup.service.namespace())).await {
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
                Some(Host::Service(lookup)) => {
                    self.find(&lookup).await.map_err(|_| Rejection::Unresolved)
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
    fn denial(&self, service: &ServiceKey) -> Rejection {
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

    async fn find(&self, lookup: &Lookup) -> Result<Arc<Records>, Error> {
        if let Some(preferred) = &lookup.preferred {
            let found = self.in_any_case(preferred).await;
            if !is_absent(&found) {
                return found;
            }
        }
        self.in_any_case(&lookup.service).await
    }

    /// The query's letter case never matters, because resolvers randomize it. A name in lower case takes precedence.
    async fn in_any_case(&self, lower_case: &ServiceKey) -> Result<Arc<Records>, Error> {
        // Anybody can query any name, so only those that exist are mirrored.
        if self.registry.needs_mirror(&self.caller, lower_case) {
            match self.spellings.find(lower_case).await {
                Ok(Some(service)) => return self.records(&service).await,
                Ok(None) => return Ok(Arc::new(Records::new(&self.zone.domain, []))),
                // Another slot may be the one that is missing from the list.
                Err(_) => {}
            }
        }
        let found = self.records(lower_case).await;
        if is_absent(&found)
            && let Some(service) = self.spellings.find(lower_case).await?
        {
            return self.records(&service).await;
        }
        found
    }

    async fn records(&self, service: &ServiceKey) -> Result<Arc<Records>, Error> {
        let version = self.registry.version(&self.caller, service).await?;
        if let Some(records) = self.cache.get(service, version) {
            return Ok(records);
        }
        let shares = self.registry.traffic_shares(&self.caller, service).await?;
        let shares = shares.iter().map(|(one, share)| (&*one.address, *share));
        let records = Arc::new(Records::new(&self.zone.domain, shares));
        self.cache.put(service, version, &records);
        Ok(records)
    }
}

/// Whether a service has no records, or none that the user may see.
fn is_absent(found: &Result<Arc<Records>, Error>) -> bool {
    match found {
        Ok(records) => records.is_empty(),
        Err(error) => error.code() == ErrorCode::PermissionDenied,
    }
}
