//! The access to the registry from which a front end builds operations of its own.
//!
//! A [`Permitted`] comes only from [`Service::permit`](crate::Service::permit), and each of its methods checks the right
//! that it needs. So a handler that skips a check has nothing to call. A front end's background tasks and shared caches
//! use the [`Trusted`] that it gets at its start.

use std::net::IpAddr;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use quorate_auth::ServiceRight::{self, Discover, Operate, Register};
use quorate_auth::{Actor, AuthError};
use quorate_opaque::Opaque;
use quorate_proto::log::Amendment;

use quorate_proto::{convert, v1};
use quorate_registry::{
    Consumer, Feed, Holder, PolicyGaps, Requester, ServicePolicy, ServiceWatch,
};
use quorate_server_base::address;
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::{ServiceError, to_error};
use quorate_server_catalog::holder::Owner;
use quorate_server_catalog::{catalog, gateways};
use quorate_server_node::auth::{Auth, Identity};
use quorate_server_node::member::Member;
use quorate_server_node::member::traffic::Client;
use quorate_server_node::peers::PeerLinks;
use quorate_server_node::tasks::persistent_instances::InstanceOwner;
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, ServiceKey};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::consul::Combined;
use crate::registry_admission::scope_of;
use crate::site::Site;
use crate::{Caller, User, audit};

/// An authenticated user's access, or anybody's while authentication is off. Each check reads the newest rights.
#[derive(Clone)]
pub struct Permitted {
    pub(crate) site: Opaque<Site>,
    /// `None` for the server itself.
    user: Option<User>,
}

/// The server's own access: every right, and the catalog as a whole.
#[derive(Clone)]
pub struct Trusted {
    permitted: Permitted,
    pub(crate) auth: Auth,
}

/// Removes one persistent instance and stores another, for a user who may register both.
pub struct Replacement {
    pub user: Permitted,
    pub old: Option<v1::DeregisterRequest>,
    pub new: Option<v1::PersistentInstance>,
    /// Whether `new` stays with the user of `old`.
    pub keeps_owner: bool,
    /// Whether both define the same. Unless its user changes, the change then has no audit record.
    pub is_repeat: bool,
    /// Whether even such a change is stored.
    pub must_write: bool,
    /// For the audit record.
    pub author: &'static str,
    pub why: &'static str,
}

/// The user and its rights.
impl Permitted {
    pub(crate) fn of_user(site: Opaque<Site>, user: User) -> Self {
        let user = Some(user);
        Self { site, user }
    }

    /// `None` while authentication is off.
    pub fn name(&self) -> Option<&str> {
        self.user.as_ref()?.identity().name()
    }

    /// The user without its credentials, for [`Trusted::recorded`].
    pub fn actor(&self) -> Actor<'_> {
        let user = self.user.as_ref();
        user.map_or(Actor::Server, |user| user.identity().actor())
    }

    /// Fails if the user was deleted or has a new password, or is anonymous and authentication is now enabled.
    pub fn check_credentials(&self) -> Result<(), Error> {
        self.user.iter().try_for_each(User::check_credentials)
    }

    pub fn require(&self, service: &ServiceKey, right: ServiceRight) -> Result<(), Error> {
        self.user
            .iter()
            .try_for_each(|user| user.require(service, right))
    }

    /// Requires a right both in the newest state, like [`require`](Self::require), and in this version of the catalog.
    pub fn require_in(
        &self,
        catalog: &Catalog,
        service: &ServiceKey,
        right: ServiceRight,
    ) -> Result<(), Error> {
        let Some(user) = &self.user else {
            return Ok(());
        };
        user.require(service, right)?;
        let rights = catalog.auth().rights(user.identity().actor())?;
        if rights.allows(service.namespace(), service.name(), right) {
            return Ok(());
        }
        Err(AuthError::PermissionDenied.into())
    }

    /// Whether a listing of a namespace, or of all (`*`), must be filtered.
    ///
    /// # Errors
    /// `PermissionDenied` if nothing could be left of it.
    pub fn admit_listing(&self, namespace: &str) -> Result<bool, Error> {
        let user = self.user.as_ref();
        user.map_or(Ok(false), |user| user.admit_listing(namespace))
    }
}

impl Requester for Permitted {
    fn user(&self) -> Option<&str> {
        self.name()
    }

    fn is_root(&self) -> bool {
        self.user.as_ref().is_none_or(Requester::is_root)
    }
}

/// Live instances. Nothing here needs a quorum.
impl Permitted {
    /// The holder of what this user creates in a namespace.
    pub fn holder(&self, namespace: &str) -> Holder {
        Holder::of(self, namespace)
    }

    /// Changes with a service's instances and overrides; `None` while this member's view of it is incomplete.
    pub async fn revision(&self, service: &ServiceKey) -> Result<Option<u64>, Error> {
        self.require(service, Discover)?;
        self.site.registry().revision(self, service).await
    }

    pub async fn discover(
        &self,
        service: &ServiceKey,
    ) -> Result<Option<v1::ServiceSnapshot>, Error> {
        self.select(service, String::new()).await
    }

    /// The instances that pass a selector.
    pub async fn select(
        &self,
        service: &ServiceKey,
        selector: String,
    ) -> Result<Option<v1::ServiceSnapshot>, Error> {
        self.require(service, Discover)?;
        let request = v1::DiscoverRequest {
            service: Some(service.into()),
            selector,
        };
        Ok(self
            .site
            .registry()
            .discover_as(self, &request)
            .await?
            .snapshot)
    }

    /// Subscribes to a service. The right is checked only now, so check it again before passing a change on.
    pub fn watch(&self, service: &ServiceKey) -> Result<ServiceWatch, Error> {
        self.require(service, Discover)?;
        self.site.registry().watch_as(
            self,
            &v1::WatchServiceRequest {
                service: Some(service.into()),
                ..Default::default()
            },
        )
    }

    /// Subscribes like [`watch`](Self::watch), with the service's policy and ejections.
    pub fn feed(&self, service: &ServiceKey, knows_standby: bool) -> Result<Feed, Error> {
        self.require(service, Discover)?;
        self.site.registry().feed(self, service, knows_standby)
    }

    /// A live instance, for a user who may register it.
    pub async fn instance(&self, service: &ServiceKey, id: &str) -> Option<v1::Instance> {
        self.require(service, Register).ok()?;
        self.site.registry().instance(service, id).await
    }

    /// Registers or renews the live instance of a persistent one.
    pub async fn register_persistent(
        &self,
        service: &ServiceKey,
        instance: v1::Instance,
    ) -> Result<(), Error> {
        self.require(service, Register)?;
        let owner = InstanceOwner::of(&self.site.catalog(), service, &instance.id);
        let registered = self
            .site
            .registry()
            .register_persistent(&owner, service, instance);
        registered.await.map(drop)
    }

    pub async fn deregister(&self, request: &v1::DeregisterRequest) -> Result<(), Error> {
        self.require(&convert::service_key(request.service.as_ref())?, Register)?;
        self.site.registry().deregister(request).await.map(drop)
    }

    /// A service's effective policy, if it has one and the user may discover the service.
    pub fn policy(&self, service: &ServiceKey) -> Option<Arc<ServicePolicy>> {
        self.require(service, Discover).ok()?;
        self.site.registry().policy(service)
    }

    /// A client that counts as a subscriber in the call graph, and in the status of a policy.
    pub fn consumer(
        &self,
        name: &str,
        source: Option<IpAddr>,
        caller: Option<ServiceKey>,
        gaps: &'static PolicyGaps,
    ) -> Consumer {
        self.site.registry().consumer(name, source, caller, gaps)
    }

    /// Adds a client's calls to the traffic statistics, as far as the user's rights go.
    pub fn report_calls(
        &self,
        client_id: &str,
        caller: Option<&ServiceKey>,
        report: v1::TrafficReport,
    ) {
        let client = Client {
            user: self.name().unwrap_or_default(),
            is_root: Requester::is_root(self),
            id: client_id,
            session: 0,
            edge: None,
            caller,
            calls: &|service| self.require(service, Discover).is_ok(),
            enforces: &|_| false,
            may_register: &|service| self.require(service, Register).is_ok(),
        };
        self.site
            .traffic()
            .take(&client, v1::edge_client_report::Body::Traffic(report));
    }
}

/// Changes of the catalog, which need a quorum.
impl Permitted {
    pub(crate) fn plan_replacement(
        catalog: &Catalog,
        change: Replacement,
    ) -> Result<Option<(Amendment, Option<v1::AuditRecord>)>, Error> {
        let (by, user) = (&change.user, change.user.name().unwrap_or_default());
        // The users and roles are in the catalog too, so the amendment fails if a right has changed since.
        let permit = |service: Option<&v1::ServiceKey>| {
            let key = convert::service_key(service)?;
            by.require_in(catalog, &key, Register).map(|()| key)
        };
        let mut old_owner = Owner::default();
        if let Some(old) = &change.old {
            old_owner = catalog::instance_owner(catalog, &permit(old.service.as_ref())?, &old.id);
        }
        let new = change.new.as_ref().map(|new| permit(new.service.as_ref()));
        let owner = match new.transpose()?.filter(|_| !change.keeps_owner) {
            Some(key) => Owner::registering(catalog, user, key.namespace(), key.name()),
            None => old_owner.clone(),
        };
        let is_repeat = change.is_repeat && owner == old_owner;
        if is_repeat && !change.must_write {
            return Ok(None);
        }
        let member = by.site.member()?;
        let max = member.options().limits.persistent_instances;
        let (amendment, action) =
            catalog::replace_instance(catalog, change.old, change.new, &owner, max)?;
        member
            .quotas()
            .admit_persistent(by.site.registry(), catalog, &amendment)?;
        if is_repeat {
            return Ok(Some((amendment, None)));
        }
        let signature = v1::Signature {
            by: change.author.to_owned(),
            why: change.why.to_owned(),
            at_ms: now_ms(),
            user: user.to_owned(),
        };
        let amendment = catalog::recorded(catalog, amendment, action.clone(), &signature)?;
        let signature = Some(signature);
        Ok(Some((
            amendment,
            Some(v1::AuditRecord { signature, action }),
        )))
    }

    /// Commits the amendment that `plan` derives from the newest catalog, together with its audit record. The user must
    /// have the right to operate the service `name`.
    pub async fn amend<T>(
        &self,
        name: &ServiceKey,
        action: &str,
        signature: v1::Signature,
        plan: impl Fn(&Catalog) -> Result<(Option<Amendment>, T), Error>,
    ) -> Result<T, ServiceError> {
        let no_user = || Error::new(ErrorCode::Internal, "an audited change needs a user");
        let user = self.user.as_ref().ok_or_else(no_user)?;
        user.require(name, Operate)?;
        let signature = audit::signed(Some(signature), user);
        let audited = |catalog: &Catalog| {
            let (amendment, result) = plan(catalog)?;
            let amendment = amendment.map(|mut one| {
                gateways::charge(catalog, &mut one, &signature.user)?;
                catalog::audited(catalog, one, action.to_owned(), &signature)
            });
            Ok((amendment.transpose()?, result))
        };
        let amend = |catalog: Catalog| std::future::ready(audited(&catalog));
        let scope = scope_of(name.namespace(), name.name());
        self.site.admin()?.amend_all(user, vec![scope], amend).await
    }
}

/// The state of the cluster, which any user may know.
impl Permitted {
    pub fn has_leader(&self) -> bool {
        self.site.has_leader()
    }

    /// Waits until this member has every change that was acknowledged before this call.
    pub async fn read_barrier(&self) -> Result<(), ServiceError> {
        self.site.member()?.read_barrier().await
    }

    /// Whether every other member responds to this one within `timeout`.
    pub async fn reaches_all_members(&self, timeout: Duration) -> bool {
        let Ok(member) = self.site.member() else {
            return false;
        };
        let all = tokio::time::timeout(timeout, member.member_versions()).await;
        all.is_ok_and(|all| all.iter().all(|member| member.support.is_some()))
    }

    /// Whether this server has not been able to compare its view of a service with a replica lately.
    pub fn has_stale_view(&self, service: &ServiceKey) -> bool {
        self.site.registry().is_stale(service)
    }

    pub fn is_edge(&self) -> bool {
        self.site.member().is_err()
    }

    /// At a member, sets the datacenter that its edge nodes compare theirs with.
    pub fn set_consul_datacenter(&self, name: &str) {
        if let Ok(member) = self.site.member() {
            member.consul_datacenter().get_or_init(|| name.to_owned());
        }
    }

    /// At an edge node, the datacenter of its last upstream.
    pub fn upstream_consul_datacenter(&self) -> Option<String> {
        let Site::Edge(edge, _) = &*self.site else {
            return None;
        };
        Some(edge.status.borrow().consul_datacenter.clone()).filter(|name| !name.is_empty())
    }

    /// The edge node that has forwarded a request, if it is its host's agent.
    pub fn agent_of(&self, caller: &Caller) -> Result<Option<v1::HostAgent>, Error> {
        let Some(edge) = caller.edge else {
            return Ok(None);
        };
        let agent = self
            .site
            .traffic()
            .edges()
            .and_then(|edges| edges.agent(edge));
        agent.ok_or_else(|| {
            Error::new(
                ErrorCode::Unavailable,
                "the edge node has left this member; try again",
            )
        })
    }

    pub fn is_on_one_host(&self) -> bool {
        let Ok(member) = self.site.member() else {
            return false;
        };
        let members = member.node().status().members;
        let mut urls = members.iter().flat_map(|one| &one.member.peer_urls);
        members.len() == 1 || urls.all(|url| address::is_local(url))
    }

    /// How often clients report their calls.
    pub fn traffic_interval(&self) -> Duration {
        self.site.traffic().interval()
    }

    /// Cancelled when this member shuts down.
    pub fn stopping(&self) -> CancellationToken {
        self.site.stopping()
    }
}

impl Trusted {
    pub(crate) fn new(site: Opaque<Site>, auth: Auth) -> Self {
        let permitted = Permitted { site, user: None };
        Self { permitted, auth }
    }

    pub(crate) fn member_and_links(&self) -> (Member, Arc<PeerLinks>) {
        match &*self.site {
            Site::Member(admin, links) => (admin.member.clone(), Arc::clone(links)),
            Site::Edge(..) => unreachable!("an edge node forwards the v2 API"),
        }
    }

    /// Makes the replacements that `plan` derives from a version of the catalog, in one amendment and each with the rights
    /// of its own user. Returns a result for each; one that is rejected does not affect the others.
    pub async fn replace_persistent<T>(
        &self,
        plan: impl Fn() -> (Catalog, Vec<Result<(Option<Replacement>, T), Error>>),
    ) -> Result<Vec<Result<T, Error>>, Error> {
        let mut turn = self.site.member()?.catalog_turn(None).await;
        loop {
            let (before, planned) = plan();
            let mut combined = Combined::new(before);
            let results = Vec::from_iter(planned.into_iter().map(|one| {
                let (replacement, result) = one?;
                replacement.map(|one| combined.add(one)).transpose()?;
                Ok(result)
            }));
            if combined.is_empty() {
                return Ok(results);
            }
            let amendment = combined.amendment();
            let amended = turn.amend(Actor::Server, Vec::new(), amendment).await;
            if amended.map_err(|status| to_error(&status))? {
                combined.log();
                return Ok(results);
            }
        }
    }

    /// This member's copy of the catalog.
    pub fn catalog(&self) -> Catalog {
        self.site.catalog()
    }

    pub fn catalog_changes(&self) -> watch::Receiver<Catalog> {
        self.site.catalog_changes()
    }

    pub async fn list_services(
        &self,
        request: &v1::ListServicesRequest,
    ) -> Result<v1::ListServicesResponse, Error> {
        self.site.registry().list_services(request).await
    }

    /// Whether this member knows the services of every slot.
    pub fn is_listing_complete(&self) -> bool {
        self.site.registry().is_listing_complete()
    }

    /// The access of the user that an [`actor`](Permitted::actor) recorded. An empty `user` is anonymous.
    pub fn recorded(&self, user: String, generation: u64, serial: Vec<u8>) -> Permitted {
        let user = User::known(&self.auth, Identity::recorded(user, generation, serial));
        Permitted::of_user(self.site.clone(), user)
    }

    /// The caller that stands for all clients of a protocol without credentials: a user that the operator has named.
    pub fn caller_named(&self, user: Option<&str>) -> Caller {
        // Generation 0 matches every password of the user, as a certificate's does.
        let identity = user.map_or(Identity::Anonymous, |user| {
            Identity::token(user.into(), 0, 0)
        });
        let caller = Caller::default().pinned(identity);
        caller.exempt();
        caller
    }
}

impl Deref for Trusted {
    type Target = Permitted;

    fn deref(&self) -> &Permitted {
        &self.permitted
    }
}
