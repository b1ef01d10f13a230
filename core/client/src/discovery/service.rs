//! One followed service as callers share it: the newest view, and the balancer that picks from it.

use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use antidote::Mutex;
use arc_swap::{ArcSwap, ArcSwapOption};
use quorate_balance::{BalancerConfig, Moment};
use quorate_policy::Policy;
use quorate_policy::router::{Backlog, Origin, RoutedBalancer};
use quorate_proto::v1::InstanceTraffic;
use quorate_types::{Error, InstanceList, ServiceKey};
#[cfg(target_os = "linux")]
use rustix::time::{ClockId, clock_gettime};
use tokio::sync::watch;
use tokio::time::Instant;

use super::hedging::Hedging;
use super::host::Spellings;
use super::owners::Partitioned;
use super::view::{Freshness, ListView, ServiceView};
use crate::engine::leaders::Leaders;
use crate::engine::view::{CacheState, Departed, Version};
use crate::error::is_denial;
use crate::identity::Identity;
use crate::traffic::{Recorder, SeriesId};

/// How the state of a service is kept for picks.
const CLOSED: u8 = u8::MAX;
const UNKNOWN: u8 = 0;

/// Who has measured how long calls to a service took, as bits.
const BY_CALLER: u8 = 1;
const BY_PICK: u8 = 2;

/// The client's clock: moments since it was built, and when a server was last heard.
#[derive(Debug)]
pub(crate) struct Clock {
    start: Instant,
    /// The same moment, in nanoseconds as the kernel counts them.
    #[cfg(target_os = "linux")]
    origin: u64,
    heard: AtomicU64,
    first_subscription: OnceLock<Instant>,
}

impl Clock {
    pub(crate) fn new() -> Self {
        Self {
            start: Instant::now(),
            #[cfg(target_os = "linux")]
            origin: kernel_time(ClockId::Monotonic),
            heard: AtomicU64::new(0),
            first_subscription: OnceLock::new(),
        }
    }

    /// Now, for the balancer. About 25 ns.
    pub(crate) fn moment(&self) -> Moment {
        Moment::from_nanos(u64::try_from(self.start.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }

    /// The same, some milliseconds late, at a fifth of the cost where there is such a clock.
    fn coarse_moment(&self) -> Moment {
        #[cfg(target_os = "linux")]
        return Moment::from_nanos(
            kernel_time(ClockId::MonotonicCoarse).saturating_sub(self.origin),
        );
        #[cfg(not(target_os = "linux"))]
        self.moment()
    }

    /// A server was heard just now.
    pub(crate) fn hear(&self) {
        self.heard
            .store(self.moment().as_nanos(), Ordering::Relaxed);
    }

    /// The start of a new subscription's wait. Until a server has been heard, all share the wait of the first.
    fn start_waiting(&self) -> Instant {
        match self.heard.load(Ordering::Relaxed) {
            0 => *self.first_subscription.get_or_init(Instant::now),
            _ => Instant::now(),
        }
    }

    fn heard(&self) -> Moment {
        Moment::from_nanos(self.heard.load(Ordering::Relaxed))
    }
}

#[cfg(target_os = "linux")]
fn kernel_time(clock: ClockId) -> u64 {
    let time = clock_gettime(clock);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

/// When the instances were last known to be right.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Confirmed {
    /// Whenever the server was last heard.
    Live,
    /// At this moment; no server since.
    At(Moment),
    /// When an earlier run wrote them down.
    Written(SystemTime),
    /// Never: they are configured, or there are none.
    #[default]
    Never,
}

/// A view as it is handed out, replaced as a whole.
#[derive(Clone, Debug, Default)]
pub(crate) struct Published {
    pub(crate) instances: InstanceList,
    pub(crate) departures: Arc<[Departed]>,
    /// `None`: nothing is known yet.
    pub(crate) state: Option<CacheState>,
    pub(crate) version: Option<Version>,
    pub(crate) complete: bool,
    pub(crate) confirmed: Confirmed,
    /// How often the service had to be fetched whole.
    pub(crate) resyncs: u64,
    /// Why the server refuses to tell.
    pub(crate) refused: Option<Error>,
    /// Why there is no server.
    pub(crate) unreachable: Option<Arc<str>>,
    /// Whether every server has failed, and not only the last one tried.
    pub(crate) is_outage: bool,
    /// The client was closed: nothing follows.
    pub(crate) closed: bool,
}

impl Published {
    /// Why the client may not discover the service.
    pub(crate) fn denial(&self) -> Option<&Error> {
        self.refused.as_ref().filter(|error| is_denial(error))
    }
}

/// What the balancer's routes were compiled from.
#[derive(Default)]
struct Routing {
    leaders: Leaders,
    backlog: Backlog,
    policy: Option<Arc<Policy>>,
    identity: Identity,
}

/// One followed service.
pub(crate) struct Service {
    pub(crate) key: ServiceKey,
    pub(crate) clock: Arc<Clock>,
    pub(crate) balancer: RoutedBalancer<SeriesId>,
    pub(crate) traffic: Recorder,
    pub(super) hedging: Hedging,
    pub(super) partitioned: Partitioned,
    /// Only the first pick with a hash locks it.
    routing: Mutex<Routing>,
    /// Whether the backlog of `routing` has changes.
    is_behind: AtomicBool,
    /// Whether the program picks by hash. All callers must agree on a key's instance, so no change waits then.
    is_keyed: AtomicBool,
    /// That of `routing`, for adapters.
    pub(super) policy: ArcSwapOption<Policy>,
    published: ArcSwap<Published>,
    /// Counts publications, to wake those who wait for one.
    publications: watch::Sender<u64>,
    /// The state once more, for picks: one load instead of a pointer chase.
    state: AtomicU8,
    /// The second of the clock in which it was last used.
    used: AtomicU64,
    timed: AtomicU8,
    pub(super) spellings: Spellings,
    pub(super) waiting_since: Instant,
}

impl Service {
    pub(crate) fn new(key: ServiceKey, clock: Arc<Clock>, balancer: BalancerConfig) -> Self {
        let service = Self {
            key,
            waiting_since: clock.start_waiting(),
            clock,
            balancer: RoutedBalancer::with_routes(balancer, None),
            traffic: Recorder::default(),
            hedging: Hedging::default(),
            partitioned: Partitioned::default(),
            routing: Mutex::new(Routing::default()),
            is_behind: AtomicBool::new(false),
            is_keyed: AtomicBool::new(false),
            policy: ArcSwapOption::empty(),
            published: ArcSwap::default(),
            publications: watch::Sender::new(0),
            state: AtomicU8::new(UNKNOWN),
            used: AtomicU64::new(0),
            timed: AtomicU8::new(0),
            spellings: Spellings::default(),
        };
        service.note_use(service.clock.moment());
        service
    }

    /// Replaces what callers see. Only the session's task calls it.
    pub(crate) fn publish(&self, mut published: Published) {
        let mut routing = self.routing.lock();
        published.instances = routing.leaders.filter(&published.instances);
        if !routing.backlog.instances().is(&published.instances) {
            let Routing {
                backlog, policy, ..
            } = &mut *routing;
            let is_partitioned =
                (self.partitioned).applies(backlog.instances(), &published.instances);
            let may_wait = backlog.add(
                published.instances.clone(),
                &self.balancer,
                policy.as_deref(),
            );
            self.is_behind.store(!backlog.is_empty(), Ordering::Release);
            if !may_wait || is_partitioned || self.is_keyed.load(Ordering::Relaxed) {
                self.route(&mut routing, self.clock.moment());
            }
            // After the balancer has them, so that a new owner can be picked.
            (self.partitioned).set(is_partitioned.then_some(&published.instances));
        }
        let state = match published.state {
            _ if published.closed => CLOSED,
            None => UNKNOWN,
            Some(CacheState::Live) => 1,
            Some(CacheState::Stale) => 2,
            Some(CacheState::Snapshot) => 3,
            Some(CacheState::Static) => 4,
        };
        self.state.store(state, Ordering::Release);
        self.published.store(Arc::new(published));
        self.publications.send_modify(|count| *count += 1);
    }

    /// Replaces the policy of the next pick.
    pub(crate) fn set_policy(&self, policy: Option<Arc<Policy>>, identity: &Identity) {
        let mut routing = self.routing.lock();
        let is_new = routing.policy != policy;
        if is_new {
            self.traffic.next_policy();
            self.policy.store(policy.clone());
            routing.backlog.set_policy(policy.as_deref());
        }
        let has_moved = policy.is_some() && routing.identity != *identity;
        (routing.policy, routing.identity) = (policy, identity.clone());
        if is_new || has_moved {
            self.route(&mut routing, self.clock.moment());
        }
    }

    /// Gives the balancer the changes that have waited.
    pub(crate) fn catch_up(&self, now: Moment) {
        if self.is_behind.load(Ordering::Acquire) {
            self.route(&mut self.routing.lock(), now);
        }
    }

    /// Prepares for a pick by hash.
    #[inline]
    pub(super) fn note_key(&self) {
        if !self.is_keyed.load(Ordering::Acquire) {
            self.become_keyed();
        }
    }

    #[cold]
    fn become_keyed(&self) {
        let mut routing = self.routing.lock();
        if !routing.backlog.is_empty() {
            self.route(&mut routing, self.clock.moment());
        }
        self.is_keyed.store(true, Ordering::Release);
    }

    /// Replaces the fleet's ejections, which end at `until`.
    pub(crate) fn set_ejected(&self, ids: &[String], until: Moment) {
        self.balancer.eject(ids, until, self.clock.moment());
    }

    /// The calls to each instance since the last take.
    pub(crate) fn take_instance_counts(&self) -> Vec<InstanceTraffic> {
        let mut completed = Vec::new();
        self.balancer
            .take_counts(|endpoint, counts| completed.push((endpoint.payload.id.clone(), counts)));
        self.traffic.instances.take(completed)
    }

    /// Builds the balancer's tables from the latest instances and policy.
    fn route(&self, routing: &mut Routing, now: Moment) {
        let origin = Origin {
            caller: routing.identity.caller.as_deref(),
            zone: routing.identity.zone.as_deref(),
        };
        let series = |route: &str, subset: &str| self.traffic.series(route, subset);
        let policy = routing.policy.as_deref();
        (routing.backlog).apply(&self.balancer, &self.key, policy, origin, series, now);
        self.is_behind.store(false, Ordering::Release);
    }

    pub(crate) fn published(&self) -> Arc<Published> {
        self.published.load_full()
    }

    /// Wakes at each publication after this call.
    pub(crate) fn publications(&self) -> watch::Receiver<u64> {
        self.publications.subscribe()
    }

    /// The state for a pick; `Err(closed)` if there is none.
    pub(crate) fn state(&self) -> Result<CacheState, bool> {
        match self.state.load(Ordering::Acquire) {
            1 => Ok(CacheState::Live),
            2 => Ok(CacheState::Stale),
            3 => Ok(CacheState::Snapshot),
            4 => Ok(CacheState::Static),
            other => Err(other == CLOSED),
        }
    }

    /// What a caller gets of a publication. Its next pick can return any of these instances.
    pub(crate) fn view(&self, published: &Published) -> ServiceView {
        self.catch_up(self.clock.moment());
        self.list(published).into()
    }

    pub(super) fn list(&self, published: &Published) -> ListView {
        ListView {
            service: self.key.clone(),
            instances: published.instances.clone(),
            freshness: Freshness {
                state: published.state.unwrap_or(CacheState::Static),
                epoch: published.version.map_or(0, |version| version.epoch),
                revision: published.version.map_or(0, |version| version.revision),
                age: self.age(published.confirmed),
                complete: published.complete,
            },
        }
    }

    fn age(&self, confirmed: Confirmed) -> Duration {
        let now = self.clock.moment();
        match confirmed {
            Confirmed::Live => now.since(self.clock.heard()),
            Confirmed::At(moment) => now.since(moment),
            Confirmed::Written(at) => SystemTime::now().duration_since(at).unwrap_or_default(),
            Confirmed::Never => now.since(Moment::default()),
        }
    }

    /// Now, for a pick or its report. The exact time is a third of what a pick costs, and of use only for timing the call:
    /// so it is not read for callers who have always done that themselves.
    pub(crate) fn now(&self) -> Moment {
        if self.timed.load(Ordering::Relaxed) == BY_CALLER {
            self.clock.coarse_moment()
        } else {
            self.clock.moment()
        }
    }

    /// Notes whether a report came with its latency.
    pub(crate) fn note_timing(&self, by_caller: bool) {
        let bit = if by_caller { BY_CALLER } else { BY_PICK };
        if self.timed.load(Ordering::Relaxed) & bit == 0 {
            self.timed.fetch_or(bit, Ordering::Relaxed);
        }
    }

    /// Notes that the service is used. Rarely writes, so that threads don't fight over the line.
    pub(crate) fn note_use(&self, now: Moment) {
        let second = now.as_millis() / 1000;
        if self.used.load(Ordering::Relaxed) != second {
            self.used.store(second, Ordering::Relaxed);
        }
    }

    /// The second of the clock in which it was last used.
    pub(crate) fn last_used(&self) -> u64 {
        self.used.load(Ordering::Relaxed)
    }

    /// When a server was last heard, for a view that is no longer live.
    pub(crate) fn heard(&self) -> Moment {
        self.clock.heard()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_is_exact_unless_every_report_has_brought_its_latency() {
        let key = ServiceKey::new("", "web").unwrap();
        let service = Service::new(key, Arc::new(Clock::new()), BalancerConfig::default());
        let is_exact = || (0..100).all(|_| service.clock.moment() <= service.now());
        assert!(is_exact());
        service.note_timing(true);
        assert!(service.now() <= service.clock.moment());
        service.note_timing(false);
        service.note_timing(true);
        assert!(is_exact());
    }
}
