//! The registry's front: what the server calls.

use crate::holders::{Anonymous, Requester};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_histogram::Distribution;
use quorate_policy::Scope;
use quorate_proto::convert;
use quorate_proto::v1;
use quorate_types::{Error, ErrorCode, Instance, ServiceKey};
use tokio::sync::oneshot;

use crate::audience::Subscribers;
use crate::clock::Clock;
use crate::metrics::Metrics;
use crate::options::RegistryOptions;
use crate::owner::Owner;
use crate::persistent::Definitions;
use crate::plane::{Plane, Standing, Tenure};
use crate::policies::ServicePolicy;
use crate::replication::Replicator;
use crate::service::Reading;
use crate::session::{Rights, Session, SessionEnd, TrafficSink};
use crate::users::Users;
use crate::view::Tombstone;
use crate::watch::ServiceWatch;

/// The warning for the removal of a session's instance. The record of a removal is in memory, and expires.
const MAY_RETURN: &str = "the instance belongs to an SDK client, which registers it again if it restarts, or if it is \
    disconnected until the servers have forgotten this removal; to keep it out, use 'quorate override out'";

/// The available plane of one node. Cloning is cheap; all clones are the same registry.
#[derive(Clone)]
pub struct Registry {
    pub(crate) plane: Arc<Plane>,
}

// === impl Registry ===

impl Registry {
    /// An empty registry. Somebody must call [`sweep`](Self::sweep), or nothing ever expires.
    #[must_use]
    pub fn new(options: RegistryOptions, clock: Arc<dyn Clock>) -> Self {
        Self {
            plane: Arc::new(Plane::new(options, clock)),
        }
    }

    /// Begins a session, or resumes one, with the first message of its stream.
    ///
    /// # Errors
    /// `FailedPrecondition` if the first command is not Open, `InvalidArgument` for a bad client
    /// id, `ResourceExhausted` if there are too many sessions, `Unavailable` while draining, or if this is no
    /// session node.
    pub fn open(&self, first: v1::SessionRequest) -> Result<Session, Error> {
        Session::open(&self.plane, first, None)
    }

    /// As [`open`](Self::open), for a user with limited rights. Another user's resume token begins a new session.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn open_as(
        &self,
        rights: Arc<dyn Rights>,
        first: v1::SessionRequest,
    ) -> Result<Session, Error> {
        Session::open(&self.plane, first, Some(rights))
    }

    /// Sets the users that instances without a session depend on. Only the first call counts.
    pub fn set_users(&self, users: impl Users) {
        drop(self.plane.users.set(Box::new(users)));
    }

    /// Applies changed [`Rights`] to every session, connected or not, and changed [`Users`] to the other instances. Looks
    /// at every instance of this node.
    pub fn enforce_rights(&self) {
        for session in self.plane.sessions.all() {
            self.plane.enforce_rights(&session);
        }
        self.plane.remove_lapsed();
    }

    /// Registers an instance that lives by its own heartbeats; returns when a replica has it, or most of them.
    ///
    /// # Errors
    /// `InvalidArgument`; `ResourceExhausted` if a limit is reached; `Unavailable` if they do not answer, though it
    /// may reach them later; `FailedPrecondition` if it would change a persistent instance.
    pub async fn register(
        &self,
        request: v1::RegisterRequest,
    ) -> Result<v1::RegisterResponse, Error> {
        self.register_as(&Anonymous, request).await
    }

    /// As [`register`](Self::register); the instance counts against the requester.
    ///
    /// # Errors
    /// As [`register`](Self::register).
    pub async fn register_as(
        &self,
        requester: &dyn Requester,
        request: v1::RegisterRequest,
    ) -> Result<v1::RegisterResponse, Error> {
        let key = convert::service_key(request.service.as_ref())?;
        let instance = convert::instance(request.instance)?;
        // The same again, at another node, is no change. If readers have used up the mirrors, it is one.
        drop(self.plane.learn_of(&key, &instance.id, requester).await);
        if let Some(record) = self.plane.check_registration(&key, &instance)? {
            return Ok(v1::RegisterResponse {
                id: instance.id,
                revision: record.revision(),
                ttl_ms: record.ttl().as_millis(),
            });
        }
        self.plane
            .check_quotas(requester, &key, &instance.id, false)?;
        let majority = request.majority;
        self.register_leased(requester, key, instance, Tenure::Heartbeats, majority)
            .await
    }

    /// Registers a persistent instance on behalf of its definition, against the shares of that one's `owner`.
    ///
    /// # Errors
    /// As [`register`](Self::register).
    pub async fn register_persistent(
        &self,
        owner: &dyn Requester,
        service: &ServiceKey,
        instance: v1::Instance,
    ) -> Result<v1::RegisterResponse, Error> {
        let instance = convert::instance(Some(instance))?;
        drop(self.plane.learn_of(service, &instance.id, owner).await);
        self.register_leased(owner, service.clone(), instance, Tenure::Persistent, false)
            .await
    }

    async fn register_leased(
        &self,
        requester: &dyn Requester,
        key: ServiceKey,
        instance: Instance,
        tenure: Tenure<'_>,
        majority: bool,
    ) -> Result<v1::RegisterResponse, Error> {
        let standing = self.plane.register(key, instance, 0, tenure, requester)?;
        let Standing { key, record, .. } = &standing;
        if let Some(session) = &standing.displaced {
            let replaced = Tombstone::replaced(record, self.plane.lease.moment());
            self.plane.displace(session, key, replaced);
        }
        let mut receipt = None;
        self.plane.announce(&standing, majority, || {
            let (sender, receiver) = oneshot::channel();
            receipt = Some(receiver);
            |outcome| drop(sender.send(outcome))
        })?;
        let revision = match receipt {
            Some(receipt) => receipt
                .await
                .expect("this registry keeps it until it is answered")?,
            None => record.revision(),
        };
        Ok(v1::RegisterResponse {
            id: String::from_utf8_lossy(record.id()).into_owned(),
            revision,
            ttl_ms: record.ttl().as_millis(),
        })
    }

    /// Keeps an instance registered with [`register`](Self::register) alive.
    ///
    /// # Errors
    /// `NotFound`: register again. `Conflict`: a session keeps it now.
    pub async fn heartbeat(
        &self,
        request: &v1::HeartbeatRequest,
    ) -> Result<v1::HeartbeatResponse, Error> {
        self.heartbeat_as(&Anonymous, request).await
    }

    /// As [`heartbeat`](Self::heartbeat); an instance keeps its user, and gets the requester if it has none.
    ///
    /// # Errors
    /// As [`heartbeat`](Self::heartbeat).
    pub async fn heartbeat_as(
        &self,
        requester: &dyn Requester,
        request: &v1::HeartbeatRequest,
    ) -> Result<v1::HeartbeatResponse, Error> {
        let key = convert::service_key(request.service.as_ref())?;
        self.plane.learn_of(&key, &request.id, requester).await?;
        let definition = self.plane.persistent.definition(&key, &request.id);
        let ttl_ms = match definition.and_then(|_| self.plane.record(&key, &request.id)) {
            // It stays with the node that probes it.
            Some(record) => record.ttl().as_millis(),
            None => self.plane.heartbeat(&key, &request.id, requester)?,
        };
        Ok(v1::HeartbeatResponse { ttl_ms })
    }

    /// Removes an instance, whoever registered it; a session that held it is told.
    ///
    /// # Errors
    /// `InvalidArgument` if the service's name is wrong; `FailedPrecondition` if the instance is persistent;
    /// `Unavailable` if no replica can be reached.
    pub async fn deregister(
        &self,
        request: &v1::DeregisterRequest,
    ) -> Result<v1::DeregisterResponse, Error> {
        let key = convert::service_key(request.service.as_ref())?;
        self.plane.learn_of(&key, &request.id, &Anonymous).await?;
        self.plane.check_deregistration(&key, &request.id)?;
        let routes = self.plane.nodes.routes();
        let route = routes.of(key.slot().number());
        let is_cut_off = !route.is_kept && route.source.is_none();
        let removed = self.plane.deregister(&key, &request.id);
        if is_cut_off && removed.is_none() {
            return Err(Error::new(
                ErrorCode::Unavailable,
                format!("this server cannot reach a replica of service {key}"),
            ));
        }
        let had_session = removed
            .as_ref()
            .is_some_and(|(_, owner)| !owner.keeper(&self.plane.runs.me).leased);
        let response = v1::DeregisterResponse {
            removed: removed.is_some(),
            warning: if had_session { MAY_RETURN } else { "" }.to_owned(),
        };
        if let Some((tombstone, Owner::Session(session))) = removed {
            self.plane.displace(&session, &Arc::new(key), tombstone);
        }
        Ok(response)
    }

    /// Everything known of a service; of an unknown one, that nothing is.
    ///
    /// # Errors
    /// `InvalidArgument` if the service's name is wrong.
    pub async fn discover(
        &self,
        request: &v1::DiscoverRequest,
    ) -> Result<v1::DiscoverResponse, Error> {
        self.discover_as(&Anonymous, request).await
    }

    /// As [`discover`](Self::discover); a new mirror counts against the requester.
    ///
    /// # Errors
    /// As [`discover`](Self::discover).
    pub async fn discover_as(
        &self,
        requester: &dyn Requester,
        request: &v1::DiscoverRequest,
    ) -> Result<v1::DiscoverResponse, Error> {
        let key = convert::service_key(request.service.as_ref())?;
        let reading = Reading::new(&request.selector, None)?;
        self.plane.learn(&key, requester).await?;
        Ok(v1::DiscoverResponse {
            snapshot: self
                .plane
                .view(&key, reading)
                .map(|push| push.view.to_snapshot()),
        })
    }

    /// One instance of this region as it is registered, whatever operators have decided.
    pub async fn instance(&self, service: &ServiceKey, id: &str) -> Option<v1::Instance> {
        self.plane.learn_of(service, id, &Anonymous).await.ok()?;
        let record = self.plane.record(service, id)?;
        record.region().is_none().then(|| record.to_wire())
    }

    /// Sets where persistent instances are defined. Only the first call counts.
    pub fn set_definitions(&self, definitions: impl Definitions) {
        drop(self.plane.persistent.definitions.set(Box::new(definitions)));
    }

    /// Follows one service without a session.
    ///
    /// # Errors
    /// `InvalidArgument`; `ResourceExhausted` if there are too many watches or services;
    /// `Unavailable` while draining.
    pub fn watch(&self, request: &v1::WatchServiceRequest) -> Result<ServiceWatch, Error> {
        self.watch_as(&Anonymous, request)
    }

    /// As [`watch`](Self::watch); the watch counts against the requester.
    ///
    /// # Errors
    /// As [`watch`](Self::watch).
    pub fn watch_as(
        &self,
        requester: &dyn Requester,
        request: &v1::WatchServiceRequest,
    ) -> Result<ServiceWatch, Error> {
        ServiceWatch::open(&self.plane, requester, request)
    }

    /// Tells another node what clients of this one do, and keeps the two alike. One at a time for
    /// each.
    #[must_use]
    pub fn replicator(&self, member_id: u64) -> Replicator {
        let replicator = Replicator::open(self.plane.clone(), member_id, false);
        self.plane.meet(member_id);
        replicator
    }

    /// A member's side toward an edge: it sends the changes of the services that the edge mirrors. It must exist
    /// before the edge's requests are [answered](Self::answer). One at a time for each.
    #[must_use]
    pub fn edge_replicator(&self, edge: u64) -> Replicator {
        Replicator::open(self.plane.clone(), edge, true)
    }

    /// Sets the users that an edge has proven to its upstream. The instances of its other users expire. Its digests
    /// carry the same list, but a compromised edge need not send any.
    pub fn set_edge_users(&self, edge: u64, proven: &v1::RegistryEdgeUsers) {
        self.plane.set_edge_users(edge, Some(proven));
    }

    /// Has an edge check a member now, because its state may have changed.
    pub fn recheck(&self, member: u64) {
        self.plane.relay.recheck(member);
    }

    /// Sets a member's connected edges that take referrals.
    pub fn set_edges(&self, edges: Vec<v1::SessionNode>) {
        self.plane.spread.set_edges(edges);
    }

    /// Takes in what another node's [`Replicator`] says, and answers it.
    #[must_use]
    pub fn answer(&self, from: u64, request: v1::RegistryRequest) -> v1::RegistryAnswer {
        self.plane.answer(from, request)
    }

    /// Goes by a slot table that was agreed on, unless it knows a newer one. Until the first, all keep everything.
    pub fn adopt(&self, table: v1::SlotTable) {
        self.plane.adopt(table);
    }

    /// A service's effective policy, if it has one.
    #[must_use]
    pub fn policy(&self, service: &ServiceKey) -> Option<Arc<ServicePolicy>> {
        let policy = self.plane.policies.get(service);
        policy.filter(|policy| !policy.document.is_empty())
    }

    /// Counts the connected sessions that have the policies of a scope in force. While this node lacks `revision`,
    /// none counts as up to date.
    #[must_use]
    pub fn policy_census(&self, scope: &Scope, revision: u64) -> v1::PolicyStatusResponse {
        let plane = &self.plane;
        plane.audiences.census(scope, &plane.policies, revision)
    }

    /// Sets where sessions' traffic reports go. Only the first call counts.
    pub fn set_traffic_sink(&self, sink: Arc<dyn TrafficSink>) {
        drop(self.plane.traffic.set(sink));
    }

    /// Notes a service's ejections, and sends them to its current subscribers, in the place of unsent ones.
    pub fn send_ejections(&self, service: &ServiceKey, mut event: v1::session_event::Body) {
        if let v1::session_event::Body::Ejections(list) = &mut event {
            self.plane.set_ejections(service, list);
            self.plane.name_workers(service, list);
        }
        self.plane.audiences.send_ejections(service, event);
    }

    /// Sends a session its quotas for a service, in the place of unsent ones. Returns whether it is connected and
    /// receives that service's policy.
    pub fn send_quota(
        &self,
        service: &ServiceKey,
        session: u64,
        event: v1::session_event::Body,
    ) -> bool {
        self.plane.audiences.send_quota(service, session, event)
    }

    /// This node's subscribers, by service and caller. Looks at every subscription.
    #[must_use]
    pub fn subscribers(&self) -> Vec<Subscribers> {
        self.plane.audiences.subscribers()
    }

    /// The table it goes by.
    #[must_use]
    pub fn table(&self) -> Arc<v1::SlotTable> {
        self.plane.nodes.routes().table.clone()
    }

    /// This node and those it has a [`Replicator`] for, by id and without names: what a [`Planner`](crate::Planner) needs.
    #[must_use]
    pub fn members(&self) -> Vec<v1::NodeSighting> {
        self.plane.sightings()
    }

    /// Whether this node leads a service's slot: it is the first of its replicas that answers. Across a partition two
    /// may believe so.
    #[must_use]
    pub fn leads(&self, service: &ServiceKey) -> bool {
        self.plane.nodes.routes().of(service.slot().number()).leader
            == Some(self.plane.options.member_id)
    }

    /// The nodes that keep a slot, the one that [`leads`](Self::leads) it first.
    #[must_use]
    pub fn replicas(&self, slot: u16) -> Vec<u64> {
        let routes = self.plane.nodes.routes();
        let route = routes.of(slot);
        let mut replicas = route.replicas.clone();
        replicas.sort_by_key(|node| Some(*node) != route.leader);
        replicas
    }

    /// What to tell a client before its session is refused, if this is no session node: where they are.
    #[must_use]
    pub fn referral(&self) -> Option<v1::SessionResponse> {
        self.plane.referral()
    }

    /// Removes what has expired, and whatever else happens by the passing of time. Returns how
    /// long to wait before the next call; being called more than a second later than that counts
    /// as a stall of this server, and is credited to every instance and session.
    pub fn sweep(&self) -> Duration {
        self.plane.sweep()
    }

    /// Resolves when [`sweep`](Self::sweep) should be called earlier than it has asked for: there is
    /// something to tell subscribers in a moment.
    pub async fn hurried(&self) {
        self.plane.behind.earlier().await;
    }

    /// Tells every session that the server is about to stop, and ends all watches. Sessions and
    /// their registrations go on until [`stop`](Self::stop), but new ones are refused.
    /// Each session is given another time, up to `reconnect_after`, so that they don't come back
    /// at once.
    pub fn drain(&self, reconnect_after: Duration, reason: &str) {
        let sessions = self.plane.sessions.close(reason);
        self.plane.watches.close(reason);
        for session in sessions {
            session.drain(reconnect_after.mul_f64(fastrand::f64()), reason);
        }
    }

    /// Ends every stream. Sessions are not closed: instances stand in the memory of clients.
    pub fn stop(&self) {
        const WHY: &str = "the server is stopping";
        for session in self.plane.sessions.close(WHY) {
            session.end_connection(SessionEnd::Stopped);
        }
        self.plane.watches.close(WHY);
    }

    /// What the registry holds and has done.
    #[must_use]
    pub fn metrics(&self) -> Metrics {
        self.plane.counters.snapshot(self.plane.lease.stalls())
    }

    /// For each update sent to a subscriber, the time since this node applied the oldest change in it.
    #[must_use]
    pub fn push_delay(&self) -> Distribution {
        self.plane.counters.push_delay.read()
    }

    #[cfg(test)]
    pub(crate) fn session_ids(&self) -> Vec<u64> {
        self.plane.sessions.ids()
    }

    #[cfg(test)]
    pub(crate) fn subscriber_count(&self, key: &ServiceKey) -> usize {
        let slot = self.plane.slots.lock(key);
        slot.get(key)
            .map_or(0, |service| service.subscriber_count())
    }

    #[cfg(test)]
    pub(crate) fn has_audiences(&self) -> bool {
        !self.plane.audiences.is_empty()
    }

    #[cfg(test)]
    pub(crate) fn deadlines(&self) -> usize {
        self.plane.deadlines.len()
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registry")
            .field("metrics", &self.metrics())
            .finish_non_exhaustive()
    }
}
