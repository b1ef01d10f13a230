//! The checks that every request passes.
//!
//! The member and the registry are private to this file, so an operation can reach them only by presenting its
//! [`Caller`] to an `admit` method.

use std::sync::Arc;

use futures::future::{self, BoxFuture, FutureExt as _};
use quorate_auth::{AuthError, Rights};
use quorate_opaque::Opaque;
use quorate_proto::etcdserverpb::ResponseHeader;
use quorate_registry::Registry;
use quorate_server_base::service_error;
use quorate_server_base::service_error::{ServiceError, denied, nothing_done};
use quorate_server_node::auth::{Auth, Identity};
use quorate_server_node::edge::{Edge, EdgeRelay};
use quorate_server_node::member::{MESSAGE_OVERHEAD, Member};
use quorate_server_node::peers::PeerLinks;
use quorate_types::Error;
use tokio::sync::watch;

use super::admin::Admin;
use super::maintenance::Maintenance;
use super::site::Site;
use super::{Caller, Permitted, RegistryService, Trusted, User};

/// The operations of a server; cheap to clone.
#[derive(Clone)]
pub struct Service(Opaque<Parts>);

struct Parts {
    site: Opaque<Site>,
    auth: Auth,
    registry: RegistryService,
    maintenance: Maintenance,
    grants: tokio::sync::Mutex<()>,
    compaction_requests: watch::Sender<()>,
}

impl Service {
    /// Also returns the server's own access, which nothing else can create.
    pub fn new(
        member: Member,
        auth: Auth,
        links: Arc<PeerLinks>,
        edges: Arc<dyn EdgeRelay>,
    ) -> (Self, Trusted) {
        let trace_url = member.options().trace_url.clone();
        let admin = Box::new(Admin::new(member, edges));
        Self::on(Site::Member(admin, links), auth, &trace_url)
    }

    /// Creates the service of an edge node. Every operation that needs a member fails.
    pub fn of_edge(edge: Edge, registry: Registry, auth: Auth) -> (Self, Trusted) {
        Self::on(Site::Edge(edge, registry), auth, "")
    }

    fn on(site: Site, auth: Auth, trace_url: &str) -> (Self, Trusted) {
        let site = Opaque::new(site);
        let trusted = Trusted::new(site.clone(), auth.clone());
        let service = Self(Opaque::new(Parts {
            registry: RegistryService::new(&site, auth.clone(), trace_url),
            maintenance: Maintenance::default(),
            grants: tokio::sync::Mutex::default(),
            compaction_requests: watch::Sender::default(),
            site,
            auth,
        }));
        (service, trusted)
    }

    /// Held while a grant adds to a role's rights.
    pub(super) fn grants(&self) -> &tokio::sync::Mutex<()> {
        &self.0.grants
    }

    /// Admits any user to the registry, by this member's copy of the users.
    ///
    /// # Errors
    /// `Unauthenticated` if authentication is on, and the caller has no valid credentials.
    pub fn permit(&self, caller: &Caller) -> Result<Permitted, Error> {
        let user = self.0.registry.user(caller)?;
        Ok(Permitted::of_user(self.0.site.clone(), user))
    }

    /// Fails if the caller requires a leader and this member has none.
    pub fn require_leader(&self, caller: &Caller) -> Result<(), ServiceError> {
        if caller.requires_leader && !self.0.site.has_leader() {
            return Err(nothing_done(service_error::no_leader()));
        }
        Ok(())
    }

    /// Admits a request that needs no user.
    ///
    /// # Errors
    /// `etcdserver: no leader` if the caller requires a leader and this member has none.
    pub(super) fn admit_anyone(&self, caller: &Caller) -> Result<&Member, ServiceError> {
        self.require_leader(caller)?;
        Ok(self.0.site.member()?)
    }

    /// Admits any user; while authentication is disabled, anybody.
    pub(super) async fn admit_user(
        &self,
        caller: &Caller,
    ) -> Result<(&Member, Identity), ServiceError> {
        self.admit_if(caller, |_| true).await
    }

    /// Admits root, and a user whose rights pass a check.
    pub(super) async fn admit_if(
        &self,
        caller: &Caller,
        is_allowed: impl Fn(&Rights<'_>) -> bool,
    ) -> Result<(&Member, Identity), ServiceError> {
        let member = self.admit_anyone(caller)?;
        let check = || self.0.auth.require(&caller.credentials, &is_allowed);
        let identity = checked(member, check).await.map_err(denied)?;
        self.0.registry.throttle.admit(caller, &identity, None)?;
        Ok((member, identity))
    }

    /// Admits any user like [`admit_user`](Self::admit_user), but also works on an edge node.
    pub(super) async fn admit_anywhere(&self, caller: &Caller) -> Result<Identity, ServiceError> {
        if self.0.site.member().is_ok() {
            return Ok(self.admit_user(caller).await?.1);
        }
        self.0.auth.resolve(&caller.credentials).await?;
        let identity = self
            .0
            .auth
            .require_user(&caller.credentials)
            .map_err(denied)?;
        self.0.registry.throttle.admit(caller, &identity, None)?;
        Ok(identity)
    }

    /// Admits an operation on keys like [`admit_if`](Self::admit_if), but also rejects a JWT of an earlier auth
    /// revision.
    pub(super) async fn admit_keys(
        &self,
        caller: &Caller,
        is_allowed: impl Fn(&Rights<'_>) -> bool,
    ) -> Result<(&Member, Identity), ServiceError> {
        let member = self.admit_anyone(caller)?;
        let check = || self.0.auth.require_keys(&caller.credentials, &is_allowed);
        let identity = checked(member, check).await.map_err(denied)?;
        self.0.registry.throttle.admit(caller, &identity, None)?;
        Ok((member, identity))
    }

    /// Admits root by the newest state, or by this member's copy if there is no quorum.
    pub(super) async fn admit_root(
        &self,
        caller: &Caller,
    ) -> Result<(&Member, Identity), ServiceError> {
        let member = self.admit_anyone(caller)?;
        member.catch_up().await;
        let identity = self.0.auth.require_root(&caller.credentials);
        Ok((member, identity.map_err(denied)?))
    }

    /// Admits root to a change of members or of the leader. No check follows on apply, so an old copy will not do.
    pub(super) async fn admit_member_change(
        &self,
        caller: &Caller,
    ) -> Result<&Member, ServiceError> {
        let (member, _) = self.admit_if(caller, |rights| rights.is_root()).await?;
        member.require_quorum().await?;
        self.0
            .auth
            .require_root(&caller.credentials)
            .map_err(denied)?;
        Ok(member)
    }

    /// Admits a stream on which a user sends many operations, each with its own check. Returns the caller of those, and
    /// a future that resolves with the error that ends the stream.
    pub async fn open_stream(
        &self,
        caller: &Caller,
    ) -> Result<(Caller, BoxFuture<'static, ServiceError>), ServiceError> {
        let (member, auth) = (self.0.site.member()?, &self.0.auth);
        let identity = checked(member, || auth.require_user(&caller.credentials)).await;
        let identity = identity.map_err(|error| nothing_done(denied(error)))?;
        let lost = auth.lost(identity.clone(), |_| true).map(denied);
        let end = future::select(caller.end_of_stream(member), lost);
        let end = end.map(|either| either.factor_first().0).boxed();
        Ok((caller.pinned(identity), end))
    }

    /// Waits briefly for the newest state, if there is a leader; `false` if the local copy may be old.
    pub async fn catch_up(&self) -> bool {
        match self.0.site.member() {
            Ok(member) => member.catch_up().await,
            Err(_) => false,
        }
    }

    /// A response header at the local state's revision.
    pub(super) fn header(&self) -> Option<ResponseHeader> {
        self.0.site.member().ok().map(Member::header)
    }

    pub(super) fn auth(&self) -> &Auth {
        &self.0.auth
    }

    pub fn is_auth_enabled(&self) -> bool {
        self.0.auth.is_enabled()
    }

    /// etcd's auth revision, as this member knows it.
    pub fn auth_revision(&self) -> u64 {
        self.0.auth.state().revision()
    }

    /// Changes whenever a right may have changed.
    pub fn auth_epoch(&self) -> u64 {
        self.0.auth.epoch()
    }

    /// Signals each change of the [epoch](Self::auth_epoch).
    pub fn auth_changes(&self) -> watch::Receiver<()> {
        self.0.auth.changes()
    }

    /// Admits a request of the registry's admin API. Any user may read it, without a leader; a change checks the
    /// user's rights.
    pub(super) fn admit_operator(&self, caller: &Caller) -> Result<(&Admin, User), Error> {
        Ok((self.0.site.admin()?, self.0.registry.user(caller)?))
    }

    /// As [`admit_operator`](Self::admit_operator), after [`admit_anyone`](Self::admit_anyone).
    pub(super) fn admit_at_member(&self, caller: &Caller) -> Result<(&Admin, User), ServiceError> {
        self.admit_anyone(caller)?;
        Ok(self.admit_operator(caller)?)
    }

    /// Admits any user, and waits briefly for the newest catalog and rights. The operation checks what it touches.
    pub(super) async fn admit_caught_up(
        &self,
        caller: &Caller,
    ) -> Result<(&Admin, User), ServiceError> {
        let admitted = self.admit_at_member(caller)?;
        self.catch_up().await;
        Ok(admitted)
    }

    /// The largest message that an API should decode for a write.
    pub fn max_message_bytes(&self) -> usize {
        self.0.site.max_bytes().0 + MESSAGE_OVERHEAD
    }

    /// The largest response, in bytes.
    pub fn max_response_bytes(&self) -> usize {
        self.0.site.max_bytes().1
    }

    pub(super) fn site(&self) -> &Site {
        &self.0.site
    }

    pub fn registry(&self) -> &RegistryService {
        &self.0.registry
    }

    /// Signals each compaction that a client requests from this member, before it is proposed.
    pub(super) fn compaction_requests(&self) -> &watch::Sender<()> {
        &self.0.compaction_requests
    }

    pub(super) fn maintenance(&self) -> &Maintenance {
        &self.0.maintenance
    }
}

impl AsRef<RegistryService> for Service {
    fn as_ref(&self) -> &RegistryService {
        self.registry()
    }
}

/// Makes a check, and once more on the newest state if it fails: the right may just have been granted at another member.
pub(super) async fn checked<T>(
    member: &Member,
    check: impl Fn() -> Result<T, AuthError>,
) -> Result<T, AuthError> {
    if let Ok(passed) = check() {
        return Ok(passed);
    }
    Box::pin(member.catch_up()).await;
    check()
}
