//! Registering an instance: what is registered, and the handle that keeps it so.

use std::collections::BTreeMap;
use std::fmt;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use antidote::Mutex;
use arc_swap::ArcSwap;
use quorate_types::{
    Error, ErrorCode, Instance, InstanceStatus, RemovalReason, ServiceKey, Ttl, input,
};
use tokio::sync::{oneshot, watch};

pub(crate) use self::address::Wildcard;
use crate::client::{Client, Inner};
use crate::driver::connector::Route;
use crate::engine::session::registrations::{InstanceUpdate, Name, Owner};
use crate::holding::Hold;
use crate::notice::notice;

mod address;
mod handover;
mod host;
mod leader;
mod upkeep;

/// A warning must not hold up a registration for long.
const WARNING_TIMEOUT: Duration = Duration::from_secs(1);

/// What to register: a service, an address, and what callers should know.
///
/// ```
/// use std::time::Duration;
/// let registration = quorate::Registration::new("web", "10.0.0.7:8080")
///     .weight(200)
///     .zone("fra-1")
///     .metadata("team", "checkout")
///     .ttl(Duration::from_secs(10));
/// ```
#[derive(Clone, Debug)]
#[must_use = "register it with Client::register"]
pub struct Registration {
    service: String,
    instance: Instance,
    ttl: Option<Duration>,
    quiet: bool,
}

impl Registration {
    /// An instance at `host:port` of a service in the client's namespace. Its id is the address,
    /// its weight 100, its status up.
    ///
    /// With a port alone (`"8080"`) or a wildcard host (`0.0.0.0`, `[::]`), the published host is
    /// the local address of the connection to the server. If the host loses that address, the instance moves to
    /// the new one. An id that is the given address, alone or followed by `#` and a suffix, changes with it.
    pub fn new(service: impl Into<String>, address: impl Into<String>) -> Self {
        Self {
            service: service.into(),
            instance: Instance::new(input::address(&address.into())),
            ttl: None,
            quiet: false,
        }
    }

    /// The id, unique in the service. Processes that share a port use `ADDRESS#PID`, and count as one endpoint.
    pub fn id(mut self, id: impl Into<String>) -> Self {
        self.instance.id = id.into();
        self
    }

    /// The share of calls relative to others; 0 receives none.
    pub fn weight(mut self, weight: u16) -> Self {
        self.instance.weight = weight;
        self
    }

    /// Where it runs.
    pub fn zone(mut self, zone: impl Into<String>) -> Self {
        self.instance.zone = zone.into();
        self
    }

    /// The program's version.
    pub fn version(mut self, version: impl Into<String>) -> Self {
        self.instance.version = version.into();
        self
    }

    /// Adds a label.
    pub fn metadata(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.instance.metadata.insert(key.into(), value.into());
        self
    }

    /// Whether it wants calls.
    pub fn status(mut self, status: InstanceStatus) -> Self {
        self.instance.status = status;
        self
    }

    /// How long it stays when this program vanishes: 1 s to 1 h. Default: the server's.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = Some(ttl);
        self
    }

    /// Does not log the [warning](Registered::warning) about the address, because the caller
    /// displays or expects it.
    pub fn quiet(mut self) -> Self {
        self.quiet = true;
        self
    }

    /// For the bindings: the service's name as it was given.
    #[doc(hidden)]
    #[must_use]
    pub fn service_name(&self) -> &str {
        &self.service
    }

    pub(crate) fn into_metadata(self) -> BTreeMap<String, String> {
        self.instance.metadata
    }

    fn check(mut self, namespace: &str) -> Result<(ServiceKey, Instance), Error> {
        let service = ServiceKey::new(namespace, &self.service)?;
        if let Some(ttl) = self.ttl {
            self.instance.ttl = Ttl::from_duration(ttl)?;
        }
        let mut published = self.instance.clone();
        if let Some(wildcard) = Wildcard::parse(&published.address) {
            wildcard.move_to(Ipv4Addr::LOCALHOST.into(), &mut published);
        }
        published.validate()?;
        Ok((service, self.instance))
    }
}

/// How a registration stands, as the session tells.
#[derive(Debug)]
pub(crate) struct Standing {
    /// Changed only under the session's lock.
    pub(crate) name: ArcSwap<(ServiceKey, String)>,
    pub(crate) owner: Owner,
    /// The leadership that it ends with.
    pub(crate) hold: Option<Arc<Hold>>,
    pub(crate) revision: AtomicU64,
    pub(crate) evicted: watch::Sender<Option<RemovalReason>>,
    /// Whether an eviction is final.
    pub(crate) has_ended: AtomicBool,
    /// Its health is checked until this is dropped.
    pub(crate) checking: Mutex<Option<oneshot::Sender<()>>>,
}

impl Standing {
    pub(crate) fn new(name: Name, owner: Owner, hold: Option<Arc<Hold>>) -> Self {
        Self {
            name: ArcSwap::new(name),
            owner,
            hold,
            revision: AtomicU64::new(0),
            evicted: watch::Sender::new(None),
            has_ended: AtomicBool::new(false),
            checking: Mutex::default(),
        }
    }

    pub(crate) fn name(&self) -> Name {
        self.name.load_full()
    }

    pub(crate) fn has_outlived_leadership(&self) -> bool {
        self.hold.as_ref().is_some_and(|hold| hold.has_ended())
    }
}

/// A registered instance. It is kept alive, and registered again wherever the client has to
/// reconnect, until this is dropped: then it is deregistered in the background.
#[must_use = "dropping it deregisters the instance"]
pub struct Registered {
    pub(crate) standing: Arc<Standing>,
    pub(crate) client: Arc<Inner>,
    /// As it was first published, like the address.
    name: Name,
    address: String,
    warning: Option<String>,
    /// Whether dropping it still has something to do.
    armed: bool,
    has_handed_over: AtomicBool,
}

impl Client {
    /// Registers an instance; returns when a server has it. From then on it stays registered,
    /// through broken connections and restarted servers, until the handle is dropped. Registering
    /// the same id of a service again replaces the earlier registration, whose handle is told
    /// ([`Registered::evicted`]). One that another program has replaced returns when that one has gone.
    ///
    /// If this future is dropped before it is done, nothing stays registered.
    ///
    /// # Errors
    /// [`InvalidArgument`](crate::ErrorCode::InvalidArgument); [`Unavailable`](crate::ErrorCode::Unavailable) or [`Timeout`](crate::ErrorCode::Timeout) if no
    /// server has it within the request timeout; what the server says; [`Closed`](crate::ErrorCode::Closed).
    pub async fn register(&self, registration: Registration) -> Result<Registered, Error> {
        self.register_while(registration, None).await
    }

    /// Checks a registration without sending it. For the command line.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`].
    #[doc(hidden)]
    pub fn check_registration(&self, registration: &Registration) -> Result<(), Error> {
        let namespace = &self.inner.options.namespace;
        registration.clone().check(namespace).map(drop)
    }

    /// With a `hold`, the session withdraws the instance when that ends.
    async fn register_while(
        &self,
        registration: Registration,
        hold: Option<Arc<Hold>>,
    ) -> Result<Registered, Error> {
        let quiet = registration.quiet;
        let (service, mut instance) = registration.check(&self.inner.options.namespace)?;
        let wildcard = Wildcard::parse(&instance.address);
        let mut located = None;
        if let Some(wildcard) = wildcard {
            let host = Box::pin(self.outward_route()).await?.local.ip();
            wildcard.move_to(host, &mut instance);
            located = Some((wildcard, host));
        }
        let address = instance.address.clone();
        let is_up = instance.status == InstanceStatus::Up;
        let session = &self.inner.session;
        let standing = session.register(service, instance, hold, located).await?;
        self.inner.upkeep.call_once(|| upkeep::start(self));
        let mut registered = Registered {
            name: standing.name(),
            standing,
            client: Arc::clone(&self.inner),
            address,
            warning: None,
            armed: true,
            has_handed_over: AtomicBool::new(false),
        };
        let (service, address) = (&registered.name.0, &registered.address);
        let mut route = self.inner.calls.sites().route();
        if wildcard.is_some() || address::has_loopback_host(address) {
            let outward = tokio::time::timeout(WARNING_TIMEOUT, Box::pin(self.outward_route()));
            route = outward.await.ok().and_then(Result::ok).or(route);
        }
        let problem = route.and_then(|route| address::problem(address, wildcard, route));
        registered.warning =
            problem.map(|problem| format!("{service} is registered at {address}, but {problem}"));
        if let Some(warning) = registered.warning().filter(|_| !quiet) {
            notice!("{warning}");
        }
        if is_up {
            registered.remove_placeholder().await;
        }
        Ok(registered)
    }

    /// Both ends of the latest connection to a server. Connects if there has been none.
    async fn route(&self) -> Result<Route, Error> {
        let sites = self.inner.calls.sites();
        if let Some(route) = sites.route() {
            return Ok(route);
        }
        // Any connection will do, even if its server then rejects the request.
        let connected = self.connected().await;
        let route = sites.route();
        if route.is_none() {
            connected?;
        }
        route.ok_or_else(|| {
            let message = "cannot determine this host's address; register an explicit host:port";
            Error::new(ErrorCode::Unavailable, message)
        })
    }
}

impl Registered {
    /// The instance's id, as it was first published.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.name.1
    }

    /// The `host:port` that was first published.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Why consumers may be unable to call the address, and the fix: it has port 0, or is a
    /// loopback address while the cluster spans hosts. Unless the registration was
    /// [quiet](Registration::quiet), this was logged, or written to standard error if the program
    /// has no `tracing` subscriber.
    #[must_use]
    pub fn warning(&self) -> Option<&str> {
        self.warning.as_deref()
    }

    /// The service.
    #[must_use]
    pub fn service(&self) -> &ServiceKey {
        &self.name.0
    }

    /// The record's revision, as the server last said.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.standing.revision.load(Ordering::Relaxed)
    }

    /// Why somebody else took it away, if so: an operator (also by revoking the right to register), a deregistration
    /// from elsewhere, or another registration of the same id. Only an instance that another program has replaced
    /// is put back, when that one has gone; this is then `None` again.
    #[must_use]
    pub fn evicted(&self) -> Option<RemovalReason> {
        *self.standing.evicted.borrow()
    }

    /// Whether this handle still keeps the instance registered: it was not evicted for good, the client
    /// is open, and a leadership that it is bound to has not ended.
    #[must_use]
    pub fn is_active(&self) -> bool {
        !self.standing.has_ended.load(Ordering::Relaxed)
            && !self.standing.has_outlived_leadership()
            && !self.client.closing.is_cancelled()
    }

    /// Resolves when somebody else takes it away; see [`Registered::evicted`]. It never
    /// resolves for what was deregistered.
    pub fn eviction(&self) -> impl Future<Output = RemovalReason> + Send + use<> {
        let mut evicted = self.standing.evicted.subscribe();
        async move {
            // The sender is gone when nobody can evict it any more.
            let reason = evicted.wait_for(Option::is_some).await.ok();
            match reason.and_then(|reason| *reason) {
                Some(reason) => reason,
                None => std::future::pending().await,
            }
        }
    }

    /// Changes status, weight or metadata; returns when a server has it. If no server answers in
    /// time the change is remembered, and told to the next server that does.
    ///
    /// # Errors
    /// [`InvalidArgument`](crate::ErrorCode::InvalidArgument); [`NotFound`](crate::ErrorCode::NotFound) if it was removed by somebody else
    /// or replaced by a later registration; [`Unavailable`](crate::ErrorCode::Unavailable) or [`Timeout`](crate::ErrorCode::Timeout);
    /// [`Closed`](crate::ErrorCode::Closed).
    pub async fn update(&self, mut update: InstanceUpdate) -> Result<(), Error> {
        if let Some(metadata) = &mut update.metadata {
            if let Some(hold) = &self.standing.hold {
                metadata.extend(leader::metadata(hold));
            }
            quorate_types::instance::check_metadata(metadata)?;
        }
        let session = &self.client.session;
        let revision = session.update(&self.standing, update).await?;
        self.standing.revision.store(revision, Ordering::Relaxed);
        Ok(())
    }

    /// Removes the instance; returns when a server knows. If none answers in time, it is told when
    /// one does.
    ///
    /// # Errors
    /// [`Unavailable`](crate::ErrorCode::Unavailable) or [`Timeout`](crate::ErrorCode::Timeout); [`Closed`](crate::ErrorCode::Closed).
    pub async fn deregister(mut self) -> Result<(), Error> {
        let client = Arc::clone(&self.client);
        let deregistration = client.session.deregister(&self.standing);
        let (result, ()) = tokio::join!(deregistration, self.remove_placeholder());
        // Said: from here on the redo log remembers. Before, dropping this future still says it.
        self.armed = false;
        result
    }
}

impl Drop for Registered {
    fn drop(&mut self) {
        if self.armed {
            self.client.session.deregister_in_background(&self.standing);
        }
    }
}

impl fmt::Debug for Registered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registered")
            .field("service", self.service())
            .field("id", &self.id())
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_can_never_be_right_is_refused_before_it_is_sent() {
        let refused = |registration: Registration| {
            let error = registration.check("default").unwrap_err();
            assert_eq!(error.code(), ErrorCode::InvalidArgument);
            error.message().to_owned()
        };
        let web = || Registration::new("web", "h:1");
        assert!(refused(Registration::new("a b", "h:1")).contains("service name"));
        assert!(refused(Registration::new("web", "h")).contains("port"));
        assert!(refused(web().id("")).contains("id"));
        assert!(refused(web().ttl(Duration::ZERO)).contains("TTL"));
        assert!(refused(web().ttl(Duration::MAX)).contains("TTL"));
        assert!(refused(web().metadata("", "x")).contains("key"));
        assert!(refused(web().zone("x".repeat(200))).contains("zone"));
    }

    #[test]
    fn defaults_are_those_of_an_instance() {
        let (service, instance) = Registration::new("web", "h:1").check("team").unwrap();
        assert_eq!(service.to_string(), "team/web");
        assert_eq!(instance, Instance::new("h:1"));
    }
}
