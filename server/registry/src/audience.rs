//! The connections that call or provide each service: who receives its policy, ejections and quotas, and who has
//! confirmed the policy.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, MutexGuard};
use prost::Message;
use prost::bytes::Bytes;
use quorate_policy::Scope;
use quorate_proto::v1;
use quorate_proto::v1::session_event::Body as Event;
use quorate_types::ServiceKey;

use crate::PolicyGaps;
use crate::policies::{self, Policies};
use crate::subscription::{Mailbox, Notice};

const SHARDS: usize = 64;

/// The most sessions that a census names.
pub const MAX_LAGGARDS: usize = 100;
/// The most fields that a census lists for one session.
const MAX_IGNORED: usize = 16;

/// The sessions of one caller that subscribe to one service on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscribers {
    /// The service that they subscribe to.
    pub service: ServiceKey,
    /// `None` for programs without a name.
    pub caller: Option<ServiceKey>,
    /// The number of sessions.
    pub sessions: u32,
    /// The number of those sessions that do not obey policies.
    pub unsupported: u32,
}

/// The client at the other end of one connection.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) session: u64,
    pub(crate) client_name: Box<str>,
    pub(crate) source: OnceLock<IpAddr>,
    /// Whether it is sent policies.
    pub(crate) has_governance: bool,
    /// Whether it obeys policies, and reads the present level of their language.
    pub(crate) is_supported: bool,
    /// `None` if it obeys every field.
    pub(crate) gaps: Option<&'static PolicyGaps>,
    /// A sidecar's registering session. The census counts the sidecar's xDS stream instead.
    pub(crate) is_for_sidecar: bool,
    pub(crate) caller: Mutex<Option<ServiceKey>>,
    pub(crate) mailbox: Arc<Mailbox>,
}

/// A connection's roles for one service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Roles {
    pub(crate) calls: bool,
    pub(crate) provides: bool,
    /// A front end's feed, which passes the policy and the ejections on, and is counted nowhere.
    pub(crate) relays: bool,
}

/// Locked after a session's state, and before the policies and any mailbox.
pub(crate) struct Audiences([Mutex<Shard>; SHARDS]);

type Shard = HashMap<Arc<ServiceKey>, Audience>;

struct Audience {
    /// The change time of the last policy that was sent to all listeners.
    announced_at_ms: u64,
    /// The listeners by session ID.
    listeners: HashMap<u64, Listener>,
}

struct Listener {
    connection: Arc<Connection>,
    roles: Roles,
    /// The revision of the policy that the client has confirmed.
    revision: u64,
    changed_at_ms: u64,
    /// Why it has rejected the latest one.
    error: Option<Box<str>>,
    /// The right that its user lacks for its reports as a caller, and as a provider.
    lacks: [Option<Box<str>>; 2],
}

impl Default for Audiences {
    fn default() -> Self {
        Self(std::array::from_fn(|_| Mutex::default()))
    }
}

impl Audiences {
    fn shard(&self, key: &ServiceKey) -> MutexGuard<'_, Shard> {
        self.0[usize::from(key.slot().number()) % SHARDS].lock()
    }

    fn each(&self, scope: &Scope, mut visit: impl FnMut(&Arc<ServiceKey>, &mut Audience)) {
        match scope {
            Scope::Service(key) => {
                let mut shard = self.shard(key);
                let shared = shard.get_key_value(key).map(|(key, _)| key.clone());
                if let Some((key, audience)) = shared.zip(shard.get_mut(key)) {
                    visit(&key, audience);
                }
            }
            Scope::Namespace(name) => {
                for shard in &self.0 {
                    for (key, audience) in &mut *shard.lock() {
                        if key.namespace() == name {
                            visit(key, audience);
                        }
                    }
                }
            }
        }
    }

    /// Sets a connection's roles. If it had none, the policy is queued ahead of whatever the connection is sent next.
    pub(crate) fn join(
        &self,
        key: &Arc<ServiceKey>,
        connection: &Arc<Connection>,
        roles: Roles,
        policies: &Policies,
    ) {
        let mut shard = self.shard(key);
        let audience = shard.entry(key.clone()).or_insert_with(|| Audience {
            announced_at_ms: policies.get(key).map_or(0, |policy| policy.changed_at_ms),
            listeners: HashMap::new(),
        });
        if let Some(listener) = audience.listeners.get_mut(&connection.session)
            && Arc::ptr_eq(&listener.connection, connection)
        {
            listener.roles = roles;
            return;
        }
        let listener = Listener {
            connection: connection.clone(),
            roles,
            revision: 0,
            changed_at_ms: 0,
            error: None,
            lacks: [None, None],
        };
        audience.listeners.insert(connection.session, listener);
        if connection.has_governance && !roles.relays {
            let event = policies::event(key, policies.get(key).as_deref());
            connection
                .mailbox
                .add_first_policy(v1::SessionEvent { body: Some(event) });
        }
    }

    /// Removes a connection, or an earlier one of its session. A later one stays.
    pub(crate) fn leave(&self, key: &ServiceKey, connection: &Arc<Connection>) {
        let mut shard = self.shard(key);
        let Some(audience) = shard.get_mut(key) else {
            return;
        };
        let is_over = |listener: &Listener| {
            Arc::ptr_eq(&listener.connection, connection)
                || listener.connection.mailbox.ended().is_some()
        };
        if audience
            .listeners
            .get(&connection.session)
            .is_some_and(is_over)
        {
            audience.listeners.remove(&connection.session);
            connection.mailbox.forget_notices(key);
        }
        if audience.listeners.is_empty() {
            shard.remove(key);
        }
    }

    pub(crate) fn confirm(
        &self,
        key: &ServiceKey,
        connection: &Arc<Connection>,
        (revision, changed_at_ms): (u64, u64),
        error: Option<Box<str>>,
    ) {
        let mut shard = self.shard(key);
        let audience = shard.get_mut(key);
        if let Some(listener) = audience.and_then(|one| one.listeners.get_mut(&connection.session))
            && Arc::ptr_eq(&listener.connection, connection)
        {
            listener.revision = revision;
            listener.changed_at_ms = changed_at_ms;
            listener.error = error;
        }
    }

    /// Records whether a connection's reports in one role lack a right, and tells the client when they begin to.
    pub(crate) fn set_lack(
        &self,
        key: &ServiceKey,
        connection: &Connection,
        is_provider: bool,
        lack: Option<String>,
    ) {
        let mut shard = self.shard(key);
        let audience = shard.get_mut(key);
        let Some(listener) =
            audience.and_then(|audience| audience.listeners.get_mut(&connection.session))
        else {
            return;
        };
        let known = &mut listener.lacks[usize::from(is_provider)];
        if known.as_deref() != lack.as_deref() {
            *known = lack.as_deref().map(Into::into);
            let body = lack
                .filter(|_| connection.has_governance)
                .map(Event::Warning);
            (connection.mailbox).push(body.map(|body| v1::SessionEvent { body: Some(body) }));
        }
    }

    /// Sends the policies of a scope that have changed, each encoded once.
    pub(crate) fn announce(&self, scope: &Scope, policies: &Policies) {
        self.each(scope, |key, audience| {
            let Some(policy) = policies.get(key) else {
                return;
            };
            if policy.changed_at_ms == audience.announced_at_ms {
                return;
            }
            audience.announced_at_ms = policy.changed_at_ms;
            let encoded = encode(policies::event(key, Some(&policy)));
            for listener in audience.listeners.values_mut() {
                listener.error = None;
                listener.notify(key, Notice::Policy, &encoded);
            }
        });
    }

    pub(crate) fn send_ejections(&self, key: &ServiceKey, event: Event) {
        if let Some((key, audience)) = self.shard(key).get_key_value(key) {
            let encoded = encode(event);
            let listeners = audience.listeners.values();
            for listener in listeners.filter(|one| one.roles.calls || one.roles.relays) {
                listener.notify(key, Notice::Ejections, &encoded);
            }
        }
    }

    pub(crate) fn send_quota(&self, key: &ServiceKey, session: u64, event: Event) -> bool {
        let shard = self.shard(key);
        if let Some((key, audience)) = shard.get_key_value(key)
            && let Some(listener) = audience.listeners.get(&session)
        {
            listener.notify(key, Notice::Quotas, &encode(event));
            return true;
        }
        false
    }

    pub(crate) fn subscribers(&self) -> Vec<Subscribers> {
        let mut all = Vec::new();
        for shard in &self.0 {
            for (key, audience) in &*shard.lock() {
                let mut by_caller: HashMap<_, (u32, u32)> = HashMap::new();
                for listener in audience.listeners.values().filter(|one| one.roles.calls) {
                    let caller = listener.connection.caller.lock().clone();
                    let (sessions, unsupported) = by_caller.entry(caller).or_default();
                    *sessions += 1;
                    *unsupported += u32::from(!listener.connection.is_supported);
                }
                all.extend(
                    by_caller
                        .into_iter()
                        .map(|(caller, (sessions, unsupported))| Subscribers {
                            service: (**key).clone(),
                            caller,
                            sessions,
                            unsupported,
                        }),
                );
            }
        }
        all
    }

    /// Counts the connections that have the current policy in force. If this node's policies are older than
    /// `revision`, none has.
    pub(crate) fn census(
        &self,
        scope: &Scope,
        policies: &Policies,
        revision: u64,
    ) -> v1::PolicyStatusResponse {
        let is_behind = policies.revision() < revision;
        let [mut callers, mut providers] = [v1::PolicyCount::default(); 2];
        // Those that never will have it must not crowd out those that are awaited.
        let (mut awaited, mut unsupported) = (Vec::new(), Vec::new());
        let mut partial = Vec::new();
        self.each(scope, |key, audience| {
            let policy = policies.get(key).unwrap_or_default();
            let current = policy.changed_at_ms;
            // The fields that callers and providers ignore, once for each kind of client.
            let mut known = HashMap::new();
            let is_counted = |one: &&Listener| !one.roles.relays && !one.connection.is_for_sidecar;
            for listener in audience.listeners.values().filter(is_counted) {
                let is_supported = listener.connection.is_supported;
                let is_in_force = is_supported && !is_behind && listener.changed_at_ms == current;
                let (calls, provides) = (listener.roles.calls, listener.roles.provides);
                let gaps = listener.connection.gaps.filter(|_| is_in_force);
                let [as_caller, as_provider]: [&[String]; 2] = gaps.map_or([&[], &[]], |gaps| {
                    let list = || [gaps.caller, gaps.provider].map(|list| list(&policy.policy));
                    let lists = known.entry(std::ptr::from_ref(gaps)).or_insert_with(list);
                    lists.each_ref().map(Vec::as_slice)
                });
                let roles = [
                    (calls, false, &mut callers, as_caller),
                    (provides, true, &mut providers, as_provider),
                ];
                for (_, is_provider, count, ignored) in roles.into_iter().filter(|role| role.0) {
                    let lack = listener.lacks[usize::from(is_provider)].as_deref();
                    let is_partial = !ignored.is_empty() || is_in_force && lack.is_some();
                    if is_partial && partial.len() < MAX_LAGGARDS {
                        partial.push(v1::PolicyPartialClient {
                            client: Some(v1::PolicyLaggard {
                                is_provider,
                                error: lack.unwrap_or_default().to_owned(),
                                ..listener.laggard(key)
                            }),
                            ignored: ignored.iter().take(MAX_IGNORED).cloned().collect(),
                        });
                    }
                    count.partial += u32::from(is_partial);
                    count.total += 1;
                    count.in_force += u32::from(is_in_force);
                    count.unsupported += u32::from(!is_supported);
                    count.rejected += u32::from(!is_in_force && listener.error.is_some());
                }
                let list = if is_supported {
                    &mut awaited
                } else {
                    &mut unsupported
                };
                if !is_in_force && list.len() < MAX_LAGGARDS {
                    list.push(listener.laggard(key));
                }
            }
        });
        awaited.append(&mut unsupported);
        awaited.truncate(MAX_LAGGARDS);
        v1::PolicyStatusResponse {
            callers: Some(callers),
            providers: Some(providers),
            laggards: awaited,
            partial,
            ..Default::default()
        }
    }

    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.0.iter().all(|shard| shard.lock().is_empty())
    }
}

fn encode(event: Event) -> Bytes {
    v1::SessionEvent { body: Some(event) }
        .encode_to_vec()
        .into()
}

impl Listener {
    fn notify(&self, key: &Arc<ServiceKey>, kind: Notice, encoded: &Bytes) {
        if self.connection.has_governance {
            self.connection.mailbox.notify(key, kind, encoded);
        }
    }

    fn laggard(&self, key: &ServiceKey) -> v1::PolicyLaggard {
        let name = &self.connection.client_name;
        v1::PolicyLaggard {
            service: Some(key.into()),
            caller: self.connection.caller.lock().as_ref().map(Into::into),
            client_name: self
                .connection
                .source
                .get()
                .map_or_else(|| name.to_string(), |source| format!("{name} at {source}")),
            member: String::new(),
            revision: self.revision,
            unsupported: !self.connection.is_supported,
            error: self.error.as_deref().unwrap_or_default().to_owned(),
            is_provider: !self.roles.calls,
        }
    }
}
