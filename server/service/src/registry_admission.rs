//! The checks that every request to the registry passes. They use this member's copy of the users and roles, so none
//! waits for a quorum.

use std::sync::Arc;

use futures::future::BoxFuture;
use quorate_auth::{AuthError, ServiceRight, all_services};
use quorate_opaque::Opaque;
use quorate_proto::{convert, v1};
use quorate_registry::{Registry, Requester, Rights};
use quorate_server_base::printable::printable;
use quorate_server_base::service_error::{ServiceError, from_error};
use quorate_server_node::auth::{Auth, Identity};
use quorate_server_node::host::Network;
use quorate_server_node::member::Member;
use quorate_server_node::member::traffic::Traffic;
use quorate_types::service::MAX_NAME;
use quorate_types::{DEFAULT_NAMESPACE, Error, ErrorCode, ServiceKey};

use super::Caller;
use super::throttle::Throttle;
use crate::site::Site;

/// The namespace that stands for all namespaces in a scope.
pub const ALL_NAMESPACES: &str = "*";

/// Registration and discovery; cheap to clone. It never depends on a quorum.
#[derive(Clone)]
pub struct RegistryService {
    registry: Opaque<Registry>,
    traffic: Opaque<Traffic>,
    auth: Auth,
    /// `None` only in the tests of front ends.
    site: Option<Opaque<Site>>,
    /// The template of links to traces; empty: none.
    pub(super) trace_url: Arc<str>,
    pub(super) throttle: Throttle,
}

impl RegistryService {
    pub(crate) fn new(site: &Opaque<Site>, auth: Auth, trace_url: &str) -> Self {
        Self {
            registry: Opaque::new(site.registry().clone()),
            traffic: Opaque::new(site.traffic().clone()),
            auth,
            site: Some(site.clone()),
            trace_url: trace_url.into(),
            throttle: Throttle(site.quotas().clone()),
        }
    }

    /// The member that writes the audit log; `None` on an edge node.
    pub(super) fn audit_log(&self) -> Option<&Member> {
        self.site.as_ref()?.member().ok()
    }

    pub(super) fn network(&self) -> Network {
        let network = self.site.as_ref().map(|site| site.network());
        network.unwrap_or_default()
    }

    /// For the tests of front ends: a registry without a cluster or users.
    #[doc(hidden)]
    pub fn alone(registry: &Registry) -> Self {
        Self {
            registry: Opaque::new(registry.clone()),
            traffic: Opaque::new(Traffic::alone(registry)),
            auth: Auth::disabled(),
            site: None,
            trace_url: Arc::default(),
            throttle: Throttle::default(),
        }
    }

    /// If rejected credentials may be valid at a member that is up to date, the SDK is told so.
    pub fn status(&self, error: Error) -> ServiceError {
        let is_stale =
            error.code() == ErrorCode::Unauthenticated && lacks_leader(self.site.as_ref());
        let error = from_error(error);
        if is_stale { error.stale() } else { error }
    }

    /// The rights of a session.
    pub(super) fn session_rights(&self, user: User) -> Arc<dyn Rights> {
        let site = self.site.clone();
        Arc::new(SessionRights { user, site })
    }

    /// Finds the caller's user.
    ///
    /// # Errors
    /// `Unauthenticated` if authentication is on, and the caller has no valid credentials.
    pub(super) fn user(&self, caller: &Caller) -> Result<User, Error> {
        let user = User::of(&self.auth, caller)?;
        self.throttle.admit(caller, user.identity(), None)?;
        Ok(user)
    }

    /// The same caller with its user fixed, as a stream has it: the expiry of its token no longer matters.
    pub fn pin(&self, caller: Caller) -> Result<Caller, Error> {
        let identity = self.auth.require_user(&caller.credentials);
        Ok(caller.pinned(identity.map_err(unidentified)?))
    }

    /// Admits a request about one service, and returns the sender, who is charged for what it creates.
    pub(super) fn admit_sender(
        &self,
        caller: &Caller,
        service: Option<&v1::ServiceKey>,
        right: ServiceRight,
    ) -> Result<(&Registry, Sender<'_>), Error> {
        let (namespace, name) = service.map_or(("", ""), |key| (&*key.namespace, &*key.name));
        let is_allowed = |rights: &quorate_auth::Rights<'_>| rights.allows(namespace, name, right);
        match self.auth.require(&caller.credentials, is_allowed) {
            Ok(identity) => {
                self.throttle
                    .admit(caller, &identity, Some(or_default(namespace)))?;
                Ok((&self.registry, Sender(&self.auth, identity)))
            }
            Err(AuthError::PermissionDenied) => {
                let subject = format!("service {}", convert::service_key(service)?);
                Err(self.user(caller)?.lacks(right, &subject))
            }
            Err(other) => Err(unidentified(other)),
        }
    }

    /// Admits a request about many services, or a stream. The operation checks each service with the [`User`].
    pub(super) fn admit_user(&self, caller: &Caller) -> Result<(&Registry, User), Error> {
        Ok((&self.registry, self.user(caller)?))
    }

    /// Admits a user like [`admit_user`](Self::admit_user), for a request that names a namespace.
    pub(super) fn admit_in(
        &self,
        caller: &Caller,
        namespace: &str,
    ) -> Result<(&Registry, User), Error> {
        let user = User::of(&self.auth, caller)?;
        self.throttle
            .admit(caller, user.identity(), Some(or_default(namespace)))?;
        Ok((&self.registry, user))
    }

    /// Admits any user to the traffic statistics. The operation checks each service with the [`User`].
    pub(super) fn admit_traffic(&self, caller: &Caller) -> Result<(&Traffic, User), Error> {
        Ok((&self.traffic, self.user(caller)?))
    }
}

/// The sender of an admitted request.
pub(super) struct Sender<'a>(&'a Auth, Identity);

impl Requester for Sender<'_> {
    fn user(&self) -> Option<&str> {
        self.1.name()
    }

    fn is_root(&self) -> bool {
        Requester::is_root(&User::known(self.0, self.1.clone()))
    }
}

impl Requester for User {
    fn user(&self) -> Option<&str> {
        self.identity.name()
    }

    fn is_root(&self) -> bool {
        self.identity.name().is_some() && self.auth.is_enabled() && User::is_root(self)
    }
}

/// An authenticated user, or anybody while authentication is off. Each check reads the newest rights.
#[derive(Clone)]
pub struct User {
    auth: Auth,
    identity: Identity,
}

impl User {
    pub fn of(auth: &Auth, caller: &Caller) -> Result<Self, Error> {
        // A certificate names nobody while authentication is off. Enabling it then treats all open streams alike.
        let identity = if auth.is_enabled() {
            auth.require_user(&caller.credentials)
                .map_err(unidentified)?
        } else {
            Identity::Anonymous
        };
        Ok(Self::known(auth, identity))
    }

    /// A user whose credentials were checked earlier.
    pub(super) fn known(auth: &Auth, identity: Identity) -> Self {
        let auth = auth.clone();
        Self { auth, identity }
    }

    pub(super) fn identity(&self) -> &Identity {
        &self.identity
    }

    pub(super) fn check_credentials(&self) -> Result<(), Error> {
        self.holds(|_| true).map(drop)
    }

    pub(super) fn is_root(&self) -> bool {
        self.holds(|rights| rights.is_root()) == Ok(true)
    }

    pub fn may_discover(&self, service: Option<&v1::ServiceKey>) -> bool {
        service.is_some_and(|v1::ServiceKey { namespace, name }| {
            self.holds(|rights| rights.allows(namespace, name, ServiceRight::Discover)) == Ok(true)
        })
    }

    /// Requires a right on one service.
    pub(super) fn require(&self, service: &ServiceKey, right: ServiceRight) -> Result<(), Error> {
        if self.holds(|rights| rights.allows(service.namespace(), service.name(), right))? {
            return Ok(());
        }
        Err(self.lacks(right, &format!("service {service}")))
    }

    /// Requires a right on one configuration document.
    pub(super) fn require_on_document(
        &self,
        document: &ServiceKey,
        right: ServiceRight,
    ) -> Result<(), Error> {
        if self.holds(|rights| rights.allows(document.namespace(), document.name(), right))? {
            return Ok(());
        }
        Err(self.lacks(right, &format!("document {document}")))
    }

    pub fn may_read_document(&self, key: &v1::ServiceKey) -> bool {
        let may_read =
            self.holds(|rights| rights.allows(&key.namespace, &key.name, ServiceRight::ReadConfig));
        may_read.unwrap_or(false)
    }

    /// Requires a right on every service of a scope.
    pub(super) fn require_all(
        &self,
        scope: &v1::ServiceScope,
        right: ServiceRight,
    ) -> Result<(), Error> {
        if self.holds(|rights| rights.covers(scope, right))? {
            return Ok(());
        }
        Err(self.lacks(right, &scope_text(scope)))
    }

    /// Whether a listing of a namespace, or of [`ALL_NAMESPACES`], must be filtered.
    ///
    /// # Errors
    /// `PermissionDenied` if nothing could be left of it: an empty list would look like an outage.
    pub(super) fn admit_listing(&self, namespace: &str) -> Result<bool, Error> {
        let all = all_services(namespace);
        if self.holds(|rights| rights.covers(&all, ServiceRight::Discover))? {
            return Ok(false);
        }
        if self.may_discover_some(&all) {
            return Ok(true);
        }
        let any = format!("any service in {}", namespace_text(namespace));
        Err(self.lacks(ServiceRight::Discover, &any))
    }

    /// Whether a scope has a service that the user may discover.
    pub(super) fn may_discover_some(&self, scope: &v1::ServiceScope) -> bool {
        if self.holds(|rights| rights.covers(scope, ServiceRight::Discover)) == Ok(true) {
            return true;
        }
        let state = self.auth.state();
        let user = self.identity.name().and_then(|name| state.user(name));
        let roles = user.into_iter().flat_map(|user| user.roles());
        let roles = roles.filter_map(|name| state.role(name));
        roles
            .flat_map(|role| role.services())
            .filter(|one| one.discover || one.operate)
            .any(|one| one.scope.as_ref().is_some_and(|one| overlap(one, scope)))
    }

    /// Resolves with the error that ends a subscription.
    pub(super) fn loses_discovery(self, service: ServiceKey) -> BoxFuture<'static, Error> {
        let subject = format!("service {service}");
        let lost = self.auth.lost(self.identity.clone(), move |rights| {
            rights.allows(service.namespace(), service.name(), ServiceRight::Discover)
        });
        Box::pin(async move {
            match lost.await {
                AuthError::PermissionDenied => self.lacks(ServiceRight::Discover, &subject),
                other => unidentified(other),
            }
        })
    }

    fn holds(&self, look: impl FnOnce(&quorate_auth::Rights<'_>) -> bool) -> Result<bool, Error> {
        let held = self.auth.with_rights(&self.identity, look);
        held.map_err(unidentified)
    }

    fn lacks(&self, right: ServiceRight, subject: &str) -> Error {
        let user = self.identity.name().unwrap_or_default();
        Error::new(
            ErrorCode::PermissionDenied,
            format!("permission denied: user {user:?} lacks the {right} right on {subject}"),
        )
    }
}

impl std::fmt::Debug for User {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("User").field(&self.identity.name()).finish()
    }
}

struct SessionRights {
    user: User,
    site: Option<Opaque<Site>>,
}

impl std::fmt::Debug for SessionRights {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.user.fmt(f)
    }
}

impl Requester for SessionRights {
    fn user(&self) -> Option<&str> {
        self.user.identity.name()
    }

    fn is_root(&self) -> bool {
        Requester::is_root(&self.user)
    }
}

impl Rights for SessionRights {
    fn revision(&self) -> u64 {
        self.user.auth.epoch()
    }

    fn may_be_outdated(&self) -> bool {
        lacks_leader(self.site.as_ref())
    }

    fn check_credentials(&self) -> Result<(), Error> {
        self.user.check_credentials()
    }

    fn check_discover(&self, service: &ServiceKey) -> Result<(), Error> {
        self.user.require(service, ServiceRight::Discover)
    }

    fn check_register(&self, service: &ServiceKey) -> Result<(), Error> {
        self.user.require(service, ServiceRight::Register)
    }

    /// Turning authentication on, or changing a password, must not empty a service: the instances stay for their TTL,
    /// in which their client logs in again.
    fn check_registered(&self, service: &ServiceKey) -> Result<(), Error> {
        let checked = self.check_register(service);
        let Some(name) = self.user.identity.name() else {
            return Ok(());
        };
        checked.or_else(|error| {
            let state = self.user.auth.state();
            let roles = state.user(name).into_iter().flat_map(|user| user.roles());
            let this = scope_of(service.namespace(), service.name());
            let allows = |one: &v1::ServicePermission| {
                one.register && one.scope.as_ref().is_some_and(|one| overlap(one, &this))
            };
            let mut granting = roles.filter(|role| {
                let services = state.role(role).map(|role| role.services());
                *role == quorate_auth::ROOT || services.is_some_and(|all| all.iter().any(allows))
            });
            granting.next().map(drop).ok_or(error)
        })
    }
}

/// Without a leader, this member may lack a newer user or grant.
fn lacks_leader(site: Option<&Opaque<Site>>) -> bool {
    site.is_some_and(|site| !site.has_leader())
}

fn unidentified(error: AuthError) -> Error {
    match error {
        AuthError::UserEmpty => Error::new(
            ErrorCode::Unauthenticated,
            "authentication is enabled, and the request has no token or client certificate",
        ),
        other => other.into(),
    }
}

/// The scope that contains exactly one service.
pub(super) fn scope_of(namespace: &str, name: &str) -> v1::ServiceScope {
    v1::ServiceScope {
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        prefix: false,
    }
}

/// Whether a service can be in both scopes.
pub(super) fn overlap(a: &v1::ServiceScope, b: &v1::ServiceScope) -> bool {
    let namespaces = [a, b].map(|scope| or_default(&scope.namespace));
    (namespaces[0] == namespaces[1] || namespaces.contains(&ALL_NAMESPACES))
        && (a.name == b.name
            || (a.prefix && b.name.starts_with(&a.name))
            || (b.prefix && a.name.starts_with(&b.name)))
}

pub(super) fn or_default(namespace: &str) -> &str {
    if namespace.is_empty() {
        DEFAULT_NAMESPACE
    } else {
        namespace
    }
}

fn namespace_text(namespace: &str) -> String {
    match or_default(namespace) {
        ALL_NAMESPACES => "any namespace".to_owned(),
        namespace => format!("namespace {:?}", printable(namespace, MAX_NAME)),
    }
}

fn scope_text(scope: &v1::ServiceScope) -> String {
    let place = match &*scope.namespace {
        ALL_NAMESPACES => "all namespaces".to_owned(),
        namespace => namespace_text(namespace),
    };
    if scope.prefix {
        return format!("all services in {place}");
    }
    format!("service {:?} in {place}", printable(&scope.name, MAX_NAME))
}
