//! Choosing an instance for one call: no network, no lock; no allocation but at a service's first pick.

use std::cell::Cell;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_balance::{Endpoint, Moment, Outcome, PickContext, PickHandle, Why};
use quorate_policy::router::{self, CallRules, Fallback, RouteFacts, Unrouted};
use quorate_policy::{Call, Policy, RetryOn};
use quorate_types::{Error, ErrorCode, Instance, ServiceKey, worker};

use super::hedging::Entrant;
use super::service::Service;
use super::view::ServiceView;
use super::{discover, owners};
use crate::client::Inner;
use crate::engine::view::CacheState;
use crate::exchange::Verdict;
use crate::traffic::{Detail, SeriesId};

/// The label that gives a call its hash key, as [`PickOptions::sticky`] does. Every adapter can set labels.
pub const HASH_LABEL: &str = "quorate.hash";

/// What one call wants of its instance.
#[derive(Clone, Copy, Debug, Default)]
pub struct PickOptions<'a> {
    /// What must stick to one instance, hashed (see [`PickOptions::sticky`]).
    pub hash: Option<u64>,
    /// Ids to avoid, because this call was there already. The id of a worker excludes its whole address.
    pub exclude_ids: &'a [&'a str],
}

impl<'a> PickOptions<'a> {
    /// The same key gives the same instance, on every client and under every algorithm. If the instances are the workers
    /// of [partitions](crate::partitions), that is the owner of the key's partition.
    #[must_use]
    pub fn sticky(key: impl AsRef<[u8]>) -> Self {
        Self {
            hash: Some(quorate_partition::routing::hash(key.as_ref())),
            exclude_ids: &[],
        }
    }

    /// Another instance than these. Under a policy, the pick stays in the subset of the last one, as a retry must.
    #[must_use]
    pub fn excluding(self, ids: &'a [&'a str]) -> Self {
        Self {
            exclude_ids: ids,
            ..self
        }
    }
}

/// A followed service, without the look-up by name: for those who pick often. Cheap to clone.
#[derive(Clone)]
pub struct ServiceHandle {
    pub(super) service: Arc<Service>,
    /// Also keeps the client's background work alive.
    pub(super) client: Arc<Inner>,
}

impl ServiceHandle {
    pub(crate) fn new(service: Arc<Service>, client: Arc<Inner>) -> Self {
        Self { service, client }
    }

    #[cfg(any(feature = "reqwest", feature = "tonic", feature = "tower"))]
    pub(crate) fn client(&self) -> crate::Client {
        crate::Client {
            inner: Arc::clone(&self.client),
        }
    }

    #[cfg(any(feature = "reqwest", feature = "tonic", feature = "tower"))]
    pub(crate) fn is_known(&self) -> bool {
        self.service.state().is_ok()
    }

    /// All instances known at this moment, sorted by id.
    #[cfg(any(feature = "tower", feature = "tonic"))]
    pub(crate) fn instances(&self) -> quorate_types::InstanceList {
        self.service.published().instances.clone()
    }

    /// The service.
    #[must_use]
    pub fn key(&self) -> &ServiceKey {
        &self.service.key
    }

    /// The instances, as [`Client::discover`](crate::Client::discover) answers.
    ///
    /// # Errors
    /// As there.
    pub async fn discover(&self) -> Result<ServiceView, Error> {
        discover(&self.service, self.client.options.request_timeout).await
    }

    /// Chooses an instance for one call, from memory.
    ///
    /// # Errors
    /// [`ErrorCode::NoEndpoints`] if none is known that is up and has weight;
    /// [`ErrorCode::Closed`].
    pub fn pick(&self, options: &PickOptions<'_>) -> Result<Pick, Error> {
        pick(&self.service, options, const { &Call::new() })
    }

    /// As [`pick`](Self::pick), for a call whose method, path, labels, headers and baggage the service's policy can route by.
    ///
    /// # Errors
    /// As [`pick`](Self::pick); [`ErrorCode::NoEndpoints`] also if the call's route or lane has no instance.
    pub fn pick_call(&self, options: &PickOptions<'_>, call: &Call<'_>) -> Result<Pick, Error> {
        pick(&self.service, options, call)
    }

    /// For the adapters: the request headers that the policy's routes read.
    #[doc(hidden)]
    #[must_use]
    pub fn routing_headers(&self) -> Vec<String> {
        let policy = self.service.policy.load();
        policy
            .as_ref()
            .map_or_else(Vec::new, |policy| policy.headers.routes.clone())
    }

    pub(crate) fn policy(&self) -> Option<Arc<Policy>> {
        self.service.policy.load_full()
    }

    /// Whether the service can afford one more retry; takes it out of the budget if so.
    #[must_use]
    pub fn may_retry(&self) -> bool {
        self.service.balancer.may_retry(self.service.clock.moment())
    }

    /// The view of this moment, from memory; `None` while nothing is known.
    #[must_use]
    pub fn view(&self) -> Option<ServiceView> {
        let published = self.service.published();
        published.state?;
        self.service.note_use(self.service.clock.moment());
        Some(self.service.view(&published))
    }
}

impl fmt::Debug for ServiceHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServiceHandle")
            .field("service", &self.service.key)
            .finish_non_exhaustive()
    }
}

/// Picks from a service.
pub(crate) fn pick(
    service: &Arc<Service>,
    options: &PickOptions<'_>,
    call: &Call<'_>,
) -> Result<Pick, Error> {
    let state = service.state().map_err(|closed| nothing(service, closed))?;
    let hash = (options.hash).or_else(|| PickOptions::sticky(call.label(HASH_LABEL)?).hash);
    if hash.is_some() {
        service.note_key();
    }
    let now = service.now();
    let context = PickContext {
        now,
        hash,
        exclude: options.exclude_ids,
    };
    service.note_use(now);
    let mut is_of_partition = false;
    let routed = if service.partitioned.is_set()
        && let Some(owner) = owners::pick(service, state, call, &context)
    {
        is_of_partition = true;
        owner?
    } else {
        let mut random = fastrand::Rng::with_seed(SEED.get());
        let routed = router::pick(&service.balancer, call, &context, &mut random);
        SEED.set(random.get_seed());
        routed.map_err(|unrouted| none_up(service, state, unrouted))?
    };
    let (facts, series) = match routed.route {
        Some((facts, series)) => (Some(facts), series),
        None => (None, SeriesId::PLAIN),
    };
    let instance = &routed.picked.endpoint.payload;
    let is_picked =
        |id: &&str| *id == instance.id || worker::endpoint_id(id) == instance.endpoint_id();
    Ok(Pick {
        is_repeat: options.exclude_ids.iter().any(is_picked),
        endpoint: routed.picked.endpoint,
        handle: Some(routed.picked.handle),
        why: routed.picked.why,
        state,
        picked: now,
        service: Arc::clone(service),
        facts,
        series,
        is_retry: !options.exclude_ids.is_empty(),
        is_of_partition,
        is_awaited: false,
        entrant: None,
        fallback: routed.fallback,
    })
}

thread_local! {
    /// The state of a generator per thread: no sharing, no lock.
    static SEED: Cell<u64> = Cell::new(fastrand::u64(..));
}

#[cold]
fn nothing(service: &Service, closed: bool) -> Error {
    if closed {
        return Error::new(ErrorCode::Closed, "the client was closed");
    }
    let published = service.published();
    let why = match (&published.refused, &published.unreachable) {
        (Some(refused), _) => format!(": {refused}"),
        (None, Some(unreachable)) => format!(": {unreachable}"),
        (None, None) => String::new(),
    };
    Error::new(
        ErrorCode::NoEndpoints,
        format!("no data for service {} yet{why}", service.key),
    )
}

#[cold]
fn none_up(service: &Service, state: CacheState, unrouted: Unrouted<SeriesId>) -> Error {
    let (series, reason) = unrouted.route.unzip();
    service.traffic.unrouted(series.unwrap_or(SeriesId::PLAIN));
    let what = match (service.published().instances.len(), reason) {
        (0, _) => "has no instances".to_owned(),
        (known, None) => format!("has {known} instances, but none is up with a weight above 0"),
        (known, Some(reason)) => {
            format!("has {known} instances, but {reason}; see 'quorate policy explain'")
        }
    };
    Error::new(
        ErrorCode::NoEndpoints,
        format!("service {} {what} (view: {state})", service.key),
    )
    .with_live_view(state == CacheState::Live)
}

/// An instance chosen for one call. Say how the call went with [`report`](Self::report); dropping
/// it without a report means the call was cancelled, which says nothing about the instance.
#[must_use = "a pick counts as an in-flight request until it is reported or dropped"]
pub struct Pick {
    endpoint: Arc<Endpoint<Arc<Instance>>>,
    /// Taken by the report.
    handle: Option<PickHandle>,
    why: Why,
    state: CacheState,
    picked: Moment,
    service: Arc<Service>,
    facts: Option<Arc<RouteFacts>>,
    series: SeriesId,
    is_retry: bool,
    /// Whether the instance is one that the call has excluded, for lack of another.
    pub(crate) is_repeat: bool,
    /// Whether the instance owns the partition of the call's key, or waits for it.
    pub(crate) is_of_partition: bool,
    /// Whether an adapter waits for the response, so that a drop ends a wait. A program may just have kept its pick.
    pub(crate) is_awaited: bool,
    /// Set if the request may be hedged.
    pub(crate) entrant: Option<Arc<Entrant>>,
    fallback: Option<Fallback>,
}

impl Pick {
    /// Where to call: `host:port`.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.endpoint.address
    }

    /// The instance's id.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.endpoint.payload.id
    }

    /// Everything known of the instance.
    #[must_use]
    pub fn instance(&self) -> &Arc<Instance> {
        &self.endpoint.payload
    }

    /// Where the knowledge comes from.
    #[must_use]
    pub fn state(&self) -> CacheState {
        self.state
    }

    /// How it came to be this one.
    #[must_use]
    pub fn why(&self) -> Why {
        self.why
    }

    /// The policy's route that matched the call.
    #[must_use]
    pub fn route(&self) -> Option<&str> {
        self.facts.as_ref()?.route()
    }

    /// The policy's subset that gets the call.
    #[must_use]
    pub fn subset(&self) -> Option<&str> {
        self.facts.as_ref()?.subset()
    }

    /// The lane that gets the call; `None` if the instance is outside all lanes.
    #[must_use]
    pub fn lane(&self) -> Option<&str> {
        self.facts.as_ref()?.lane()
    }

    /// Why the call left its subset, lane or zone.
    #[must_use]
    pub fn fallback(&self) -> Option<Fallback> {
        self.fallback
    }

    /// The policy's time limit for the call, with all its attempts. Only adapters enforce it.
    #[must_use]
    pub fn timeout(&self) -> Option<Duration> {
        self.rules().timeout()
    }

    /// The policy's time limit for each attempt. Only adapters enforce it.
    #[must_use]
    pub fn try_timeout(&self) -> Option<Duration> {
        self.rules().try_timeout()
    }

    /// The policy's maximum number of attempts, including the first.
    #[must_use]
    pub fn attempts(&self) -> Option<u32> {
        self.rules().attempts()
    }

    /// The outcomes after which the policy retries the call.
    #[must_use]
    pub fn retry_on(&self) -> Option<RetryOn> {
        self.rules().retry_on()
    }

    /// The timeouts and retries as one value, which outlives the report and has the adapters' retry decision.
    #[must_use]
    pub fn rules(&self) -> CallRules {
        self.facts().map(|facts| facts.rules()).unwrap_or_default()
    }

    /// Whether to make a retry with this pick: its instance is not an excluded one, and the service's retry budget
    /// allows it. Takes the retry out of that budget if so. False once the pick is reported.
    #[must_use]
    pub fn may_retry(&self) -> bool {
        let service = &self.service;
        self.handle.is_some()
            && !self.is_repeat
            && service.balancer.may_retry(service.clock.moment())
    }

    /// The route, subset, lane and rules; `None` if the service has no policy.
    #[must_use]
    pub fn facts(&self) -> Option<&Arc<RouteFacts>> {
        self.facts.as_ref()
    }

    /// Says how the call went. `latency` is how long the call itself took; without it, the time
    /// since the pick, for which picks have to read a slower clock.
    #[inline]
    pub fn report(mut self, outcome: Outcome, latency: Option<Duration>) {
        self.report_in_place(outcome, latency);
    }

    /// As [`report`](Self::report), but the pick stays readable. Only the first report counts.
    fn report_in_place(&mut self, outcome: Outcome, latency: Option<Duration>) {
        self.report_response(outcome, None, latency);
    }

    #[inline]
    fn report_response(
        &mut self,
        outcome: Outcome,
        status: Option<u16>,
        latency: Option<Duration>,
    ) {
        if let Some(handle) = self.handle.take() {
            if outcome == Outcome::Ok {
                self.service.note_timing(latency.is_some());
            }
            let now = self.service.now();
            let mut latency = latency.unwrap_or_else(|| now.since(self.picked));
            if let Some(entrant) = self.entrant.take() {
                latency = self.service.hedging.end(&entrant, outcome, latency);
            }
            let counted = self
                .service
                .balancer
                .report_response(handle, outcome, status, latency, now);
            let is_overdue = outcome == Outcome::Cancelled && counted == Some(Outcome::Timeout);
            // Adapters drop a re-pick that they do not use, such as one beyond the retry budget.
            if self.is_retry && outcome == Outcome::Cancelled && !is_overdue {
                return;
            }
            self.count_retry_and_fallback();
            let traffic = &self.service.traffic;
            traffic.record(self.series, outcome, latency);
            if is_overdue {
                traffic.overdue(self.series);
            }
            if counted.is_some() {
                traffic
                    .instances
                    .record(self.id(), outcome, status, is_overdue);
            }
        }
    }

    /// Reports that the provider refused this caller or key: its response has the header [`REFUSED_HEADER`](crate::REFUSED_HEADER).
    /// That says nothing about the instance, and counts only as a refusal. Do not retry the call at another instance.
    pub fn report_refused(self) {
        self.finish(Verdict::REFUSED, None, "");
    }

    /// For the adapters: as [`report`](Self::report), with the response's status and the attempt's `traceparent`.
    #[doc(hidden)]
    pub fn finish(mut self, verdict: Verdict, latency: Option<Duration>, traceparent: &str) {
        let Some(handle) = self.handle else { return };
        let (service, now) = (&self.service, self.service.now());
        if verdict.is_refusal() {
            self.handle = None;
            service
                .balancer
                .report(handle, Outcome::Cancelled, Duration::ZERO, now);
            self.count_retry_and_fallback();
            return service.traffic.refusal(self.series);
        }
        let measured = latency.unwrap_or_else(|| now.since(self.picked));
        self.report_response(verdict.outcome, verdict.status, latency);
        let is_counted = !self.is_retry || verdict.outcome != Outcome::Cancelled;
        if is_counted && verdict.status.is_some() {
            self.service.traffic.status_seen(self.series);
        }
        if is_counted
            && let Some(detail) = Detail::of(verdict.outcome, verdict.status, measured, traceparent)
        {
            self.service.traffic.detail(self.series, detail);
        }
    }

    /// In the statistics, a JSON-RPC call that matches no route has its method as its route.
    pub(crate) fn count_as_method(&mut self, method: &str) {
        if self.route().is_none() {
            let subset = self.subset().unwrap_or_default();
            self.series = self
                .service
                .traffic
                .method_series(method, subset)
                .unwrap_or(self.series);
        }
    }

    #[inline]
    fn count_retry_and_fallback(&self) {
        if self.is_retry {
            self.service.traffic.retry(self.series);
        }
        // Leaving a zone or a lane is routine, and says nothing about a subset.
        if matches!(self.fallback, Some(Fallback::EmptySubset | Fallback::Else)) {
            self.service.traffic.fallback(self.series);
        }
    }
}

impl Drop for Pick {
    #[inline]
    fn drop(&mut self) {
        if self.handle.is_some() {
            let latency = (!self.is_awaited).then_some(Duration::ZERO);
            self.report_in_place(Outcome::Cancelled, latency);
        }
    }
}

impl fmt::Debug for Pick {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pick")
            .field("service", &self.service.key)
            .field("id", &self.id())
            .field("address", &self.address())
            .field("state", &self.state)
            .field("why", &self.why)
            .field("route", &self.route())
            .field("subset", &self.subset())
            .finish_non_exhaustive()
    }
}
