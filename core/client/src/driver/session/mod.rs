//! The session with the registry: callers reach its engine through [`SessionDriver`], and one task
//! ([`task`]) gives it a stream, a clock and a disk.
//!
//! Callers lock the engine for the moment it takes to tell it what they want, then wake the task;
//! answers come back through one-shot channels. No lock is held while anything waits.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use antidote::Mutex;
use arc_swap::ArcSwap;
use quorate_balance::BalancerConfig;
use quorate_proto::v1::ConfigCalls;
use quorate_types::{Error, ErrorCode, Instance, RemovalReason, ServiceKey};
use tokio::sync::{Notify, oneshot};
use tokio_util::sync::CancellationToken;

use self::provider::Provider;
use self::task::Task;
use super::disk::Disk;
use super::now;
use super::servers::Servers;
use super::sites::Sites;
use crate::builder::Options;
use crate::discovery::service::{Clock, Service};
use crate::engine::promotion::Site;
use crate::engine::session::pair::Sessions;
use crate::engine::session::registrations::{Notice, Owner};
use crate::engine::session::{Output, Settings, Ticket};
use crate::engine::view::CacheState;
use crate::identity::Identity;
use crate::metrics::Metrics;
use crate::registration::{Standing, Wildcard};

mod governing;
mod link;
pub(crate) mod provider;
mod registering;
mod reporter;
mod site;
pub(crate) mod task;
#[cfg(test)]
mod tests;
mod unsaved;

/// Most services one client follows at a time, and most whose policy it receives for `admit`.
const MOST_SERVICES: usize = 10_000;
/// At that limit, a client unsubscribes from this many of the services that it has used least recently.
const EVICTED_AT_ONCE: usize = 100;
/// With several servers, a session moves to another after this long on average, so that clients
/// spread again after a restart of one.
const ROTATE_AFTER: Duration = Duration::from_secs(600);

/// The followed services by name: all are of the client's namespace.
type Index<T = Service> = HashMap<Box<str>, Arc<T>>;

/// What the session needs of the client's options.
#[derive(Clone, Debug)]
pub(crate) struct DiscoveryOptions {
    /// Instances to fall back on, by service.
    pub(crate) configured: HashMap<ServiceKey, Vec<Instance>>,
    pub(crate) balancer: BalancerConfig,
    pub(crate) obeys_policies: bool,
    pub(crate) admits_without_policy: bool,
}

/// Which of a service's cache files are to be read.
pub(crate) struct Load {
    service: ServiceKey,
    view: bool,
    policy: bool,
}

/// The callers' side of the session; cheap to clone.
#[derive(Clone)]
pub(crate) struct SessionDriver {
    pub(crate) shared: Arc<Shared>,
}

pub(crate) struct Shared {
    pub(crate) core: Mutex<Core>,
    /// The task must look again.
    pub(crate) wake: Notify,
    /// The followed services, to be looked up without a lock.
    index: ArcSwap<Index>,
    /// The same for `admit`. They are never forgotten.
    pub(crate) providers: ArcSwap<Index<Provider>>,
    pub(crate) identity: ArcSwap<Identity>,
    /// Whether the demand for fleet limits is to be reported before its next turn.
    demand_requested: AtomicBool,
    /// All calls up to the latest report, for the listeners of documents.
    pub(crate) made_calls: Mutex<ConfigCalls>,
    pub(crate) clock: Arc<Clock>,
    options: DiscoveryOptions,
    pub(crate) disk: Option<Arc<Disk>>,
}

/// What is behind the lock.
#[derive(Default)]
pub(crate) struct Core {
    pub(crate) engine: Sessions,
    answers: HashMap<Ticket, oneshot::Sender<Result<u64, Error>>>,
    standings: HashMap<Owner, Weak<Standing>>,
    /// The registrations that end with a leadership.
    leader_bound: HashMap<Owner, Arc<Standing>>,
    /// The registrations whose id another program has taken.
    displaced: HashSet<Owner>,
    /// The registrations that are published at an address of this host, which they did not name.
    located: HashMap<Owner, (Wildcard, IpAddr)>,
    /// For the task.
    pub(crate) outputs: Vec<(Site, Output)>,
    pub(crate) loads: Vec<Load>,
    has_registered: bool,
    last_number: u64,
    random: fastrand::Rng,
    closed: bool,
}

impl SessionDriver {
    /// The session of a client with these options, and the task to be spawned for it.
    pub(crate) fn start(
        options: &Options,
        sites: &Sites,
        mut random: fastrand::Rng,
        closing: CancellationToken,
    ) -> Result<(Self, Task), Error> {
        let client_id = format!("{:032x}", random.u128(..));
        let settings = |servers: &Servers| Settings {
            client_id: client_id.clone(),
            client_name: options.client_name.clone(),
            request_timeout: options.request_timeout,
            rotate_after: (servers.len() > 1).then_some(ROTATE_AFTER),
            majority: options.majority,
            selectors: options.selectors.clone(),
            obeys_policies: !options.ignore_policies,
            is_for_sidecar: options.is_for_sidecar,
        };
        let mut configured = HashMap::new();
        for (name, instances) in &options.static_instances {
            let key = ServiceKey::new(&options.namespace, name)?;
            configured.insert(key, instances.clone());
        }
        let discovery = DiscoveryOptions {
            configured,
            balancer: options.balancer.clone(),
            obeys_policies: !options.ignore_policies,
            admits_without_policy: options.admit_without_policy,
        };
        let mut engine = Sessions::new(
            settings(sites.primary()),
            sites.backup().map(settings),
            &mut random,
        );
        engine.identify(&options.identity.to_wire());
        let identity = options.identity.clone();
        let disk = Disk::of(options);
        let driver = Self::new(engine, discovery, identity, disk, random.fork());
        let shared = Arc::clone(&driver.shared);
        let task = Task::new(shared, sites, closing, options.request_timeout, random);
        Ok((driver, task))
    }

    fn new(
        engine: Sessions,
        options: DiscoveryOptions,
        identity: Identity,
        disk: Option<Arc<Disk>>,
        random: fastrand::Rng,
    ) -> Self {
        Self {
            shared: Arc::new(Shared {
                core: Mutex::new(Core {
                    engine,
                    random,
                    ..Core::default()
                }),
                wake: Notify::new(),
                index: ArcSwap::default(),
                providers: ArcSwap::default(),
                identity: ArcSwap::from_pointee(identity),
                demand_requested: AtomicBool::new(false),
                made_calls: Mutex::default(),
                clock: Arc::new(Clock::new()),
                options,
                disk,
            }),
        }
    }

    /// The service, followed from now on if it was not.
    pub(crate) fn follow(&self, key: ServiceKey) -> Result<Arc<Service>, Error> {
        let mut core = self.shared.core.lock();
        if self.find(key.name()).is_none() {
            self.shared.make_room(&mut core);
        }
        let index = self.shared.index.load_full();
        if let Some(service) = core.existing(&index, &key)? {
            return Ok(service);
        }
        let mut balancer = self.shared.options.balancer.clone();
        balancer.seed = core.random.u64(..);
        let clock = Arc::clone(&self.shared.clock);
        let service = Arc::new(Service::new(key.clone(), clock, balancer));
        self.shared.route(&core, &service);
        let mut index = HashMap::clone(&index);
        index.insert(key.name().into(), Arc::clone(&service));
        self.shared.index.store(Arc::new(index));
        let options = &self.shared.options;
        let configured = options.configured.get(&key).cloned().unwrap_or_default();
        let loads = self.shared.disk.is_some();
        core.engine.follow(now(), &key, configured, loads);
        if loads {
            let policy = self.shared.starts_loading_policy(&mut core, &key);
            core.loads.push(Load {
                service: key,
                view: true,
                policy,
            });
        }
        core.settle();
        drop(core);
        self.shared.wake.notify_one();
        Ok(service)
    }

    /// The service, if it is followed.
    pub(crate) fn find(&self, name: &str) -> Option<Arc<Service>> {
        self.shared.index.load().get(name).cloned()
    }

    /// Adds what the session counts.
    pub(crate) fn count(&self, metrics: &mut Metrics) {
        let services = self.shared.services();
        let core = self.shared.core.lock();
        let session = core.engine.primary.counts;
        let resyncs = core.engine.primary.subscriptions.counts;
        core.engine.count(&mut metrics.backup);
        metrics.sessions_opened = session.opened;
        metrics.sessions_resumed = session.resumed;
        metrics.sessions_broken = session.broken;
        metrics.heartbeats = session.heartbeats;
        metrics.registrations = core.engine.primary.registrations.wanted() as u64;
        metrics.resyncs = resyncs.resyncs;
        metrics.hash_mismatches = resyncs.hash_mismatches;
        for service in services.values() {
            metrics.picks += service.balancer.picks();
            let Some(subscription) = core.engine.primary.subscriptions.get(&service.key) else {
                continue;
            };
            let guards = subscription.view.counts();
            metrics.empties_refused += guards.empties_refused;
            metrics.shrinks_held += guards.shrinks_held;
            let counts = &mut metrics.services;
            let shown = core.engine.shown(&service.key);
            *match shown.and_then(|shown| shown.state) {
                None => &mut counts.unknown,
                Some(CacheState::Live) => &mut counts.live,
                Some(CacheState::Stale) => &mut counts.stale,
                Some(CacheState::Snapshot) => &mut counts.snapshot,
                Some(CacheState::Static) => &mut counts.configured,
            } += 1;
        }
        drop(core);
        let Some(disk) = self.shared.disk.as_ref().map(|disk| &disk.counts) else {
            return;
        };
        metrics.cache_files_bad = disk.bad.load(Ordering::Relaxed);
        metrics.cache_files_written = disk.written.load(Ordering::Relaxed);
        metrics.cache_files_failed = disk.failed.load(Ordering::Relaxed);
    }
}

impl Shared {
    /// All followed services.
    pub(crate) fn services(&self) -> Arc<Index> {
        self.index.load_full()
    }

    /// Whether the task has periodic work.
    fn is_busy(&self) -> bool {
        !self.index.load().is_empty() || !self.providers.load().is_empty()
    }

    /// Precedes a new subscription. The servers count those of `admit` against the same limit.
    fn make_room(&self, core: &mut Core) {
        if self.index.load().len() + self.providers.load().len() >= MOST_SERVICES {
            self.evict(core, EVICTED_AT_ONCE);
        }
    }

    /// Unsubscribes from the least recently used services that the program does not hold. Time alone evicts none:
    /// a pick cannot wait for a new subscription, and in an outage there is none.
    fn evict(&self, core: &mut Core, count: usize) {
        let before = self.index.load_full();
        // The index itself holds one.
        let unheld = before
            .values()
            .filter(|service| Arc::strong_count(service) == 1);
        let mut leaving = Vec::from_iter(unheld.cloned());
        leaving.sort_by_cached_key(|service| service.last_used());
        leaving.truncate(count);
        if leaving.is_empty() {
            return;
        }
        let mut index = Index::clone(&before);
        for service in &leaving {
            index.remove(service.key.name());
        }
        drop(before);
        // Look-ups take no lock. Now they come here, and wait for it; those that began before hold
        // the service, or the old index and by it the service.
        drop(self.index.swap(Arc::new(index.clone())));
        leaving.retain_mut(|service| match Arc::get_mut(service) {
            Some(_) => {
                core.engine.leave(&service.key);
                false
            }
            None => true,
        });
        if !leaving.is_empty() {
            let kept = leaving.into_iter();
            index.extend(kept.map(|service| (service.key.name().into(), service)));
            self.index.store(Arc::new(index));
        }
        core.settle();
    }
}

impl Core {
    /// The service's entry in an index; `None` if one is to be added.
    fn existing<T>(&self, index: &Index<T>, key: &ServiceKey) -> Result<Option<Arc<T>>, Error> {
        if self.closed {
            return Err(closed());
        }
        let found = index.get(key.name()).cloned();
        if found.is_none() && index.len() >= MOST_SERVICES {
            return Err(Error::new(
                ErrorCode::ResourceExhausted,
                format!("subscription limit reached ({MOST_SERVICES} services per client)"),
            ));
        }
        Ok(found)
    }

    fn ticket(&mut self) -> Result<(Ticket, oneshot::Receiver<Result<u64, Error>>), Error> {
        if self.closed {
            return Err(closed());
        }
        self.last_number += 1;
        let (sender, receiver) = oneshot::channel();
        self.answers.insert(self.last_number, sender);
        Ok((self.last_number, receiver))
    }

    /// Hands answers to those who wait, and keeps the rest for the task.
    pub(crate) fn settle(&mut self) {
        for (site, output) in self.engine.take_outputs(now()) {
            match output {
                Output::Notice(Notice::Answer(ticket, answer)) => {
                    if let Some(waiting) = self.answers.remove(&ticket) {
                        // Nobody there any more: the waiting side's drop cleans up.
                        let _ = waiting.send(answer);
                    }
                }
                Output::Notice(Notice::Standing(owner, revision)) => {
                    self.with_standing(owner, |standing| standing.set_revision(revision));
                }
                Output::Notice(Notice::Evicted(owner, reason)) => {
                    self.with_standing(owner, |standing| standing.set_evicted(reason));
                    self.displaced.remove(&owner);
                    self.located.remove(&owner);
                }
                Output::Notice(Notice::Displaced(owner)) => {
                    self.with_standing(owner, Standing::set_displaced);
                    self.displaced.insert(owner);
                }
                Output::Closed => {
                    self.closed = true;
                    self.outputs.push((site, Output::Closed));
                }
                other => self.outputs.push((site, other)),
            }
        }
    }

    fn with_standing(&mut self, owner: Owner, act: impl FnOnce(&Standing)) {
        match self.standings.get(&owner).map(Weak::upgrade) {
            Some(Some(standing)) => act(&standing),
            Some(None) => {
                self.standings.remove(&owner);
            }
            None => {}
        }
    }
}

fn closed() -> Error {
    Error::new(ErrorCode::Closed, "the client was closed")
}

/// How long the clean end of a session may take, of the time closing may take.
pub(crate) fn patience(closing: Duration) -> Duration {
    closing.mul_f64(0.7)
}

impl Standing {
    fn set_revision(&self, revision: u64) {
        self.revision.store(revision, Ordering::Relaxed);
        if !self.has_ended.load(Ordering::Relaxed) {
            (self.evicted).send_if_modified(|reason| reason.take().is_some());
        }
    }

    fn set_displaced(&self) {
        self.evicted.send_replace(Some(RemovalReason::Replaced));
    }

    fn set_evicted(&self, reason: RemovalReason) {
        self.has_ended.store(true, Ordering::Relaxed);
        self.checking.lock().take();
        self.evicted.send_replace(Some(reason));
    }
}
