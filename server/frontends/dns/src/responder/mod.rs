//! DNS: looks the service of a query up with the rights of `--dns-user`. `quorate_dns` has the names and the wire format.
//!
//! - `cache`: the encoded records of each service; `counters`: the metrics.

mod cache;
pub(crate) mod counters;

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_dns::{Query, Records, Rejection, Response, Route, Zone};
use quorate_server_service::{Caller, RegistryService, Spellings};
use quorate_types::{Error, ErrorCode, ServiceKey};

use self::cache::Cache;
use crate::settings::DnsArguments;

const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Responds to the queries of all DNS sockets.
pub(crate) struct Responder {
    zone: Zone,
    registry: RegistryService,
    caller: Caller,
    spellings: Spellings,
    cache: Cache,
    user: Option<String>,
    last_warning: Mutex<Option<Instant>>,
}

impl Responder {
    pub(crate) fn new(settings: &DnsArguments, registry: RegistryService, caller: Caller) -> Self {
        Self {
            zone: settings.zone(),
            spellings: Spellings::new(registry.clone(), caller.clone()),
            registry,
            caller,
            cache: Cache::default(),
            user: settings.user().map(str::to_owned),
            last_warning: Mutex::new(None),
        }
    }

    /// Completes at once, unless this node must first request a service, or the list of them, from other nodes.
    pub(crate) async fn respond(&self, query: &Query) -> Response {
        let (service, of_port) = match self.zone.route(query) {
            Route::Respond(response) => return response,
            Route::Lookup(service, of_port) => (service, of_port),
        };
        match self.find(&service, of_port.as_ref()).await {
            Ok(records) => self.zone.answer(query, &records, &mut fastrand::Rng::new()),
            Err(error) => query.reject(match error.code() {
                ErrorCode::Unauthenticated | ErrorCode::PermissionDenied => self.denial(&service),
                ErrorCode::ResourceExhausted => Rejection::Overloaded,
                _ => Rejection::Incomplete,
            }),
        }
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

    async fn find(
        &self,
        service: &ServiceKey,
        of_port: Option<&ServiceKey>,
    ) -> Result<Arc<Records>, Error> {
        if let Some(of_port) = of_port {
            match self.in_any_case(of_port).await {
                Ok(records) if records.is_empty() => {}
                Err(error) if error.code() == ErrorCode::PermissionDenied => {}
                found => return found,
            }
        }
        self.in_any_case(service).await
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
        let may_differ = match &found {
            Ok(records) => records.is_empty(),
            Err(error) => error.code() == ErrorCode::PermissionDenied,
        };
        if may_differ && let Some(service) = self.spellings.find(lower_case).await? {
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
