//! A query at one replica: selects frames, and adds them up to rows.

use std::ops::Bound;
use std::time::Duration;

use quorate_proto::v1::{
    AdmissionTraffic, FleetEjection, ServiceStatistics, ServiceTraffic, TrafficCounts, TrafficName,
    TrafficPoint, TrafficQuery, TrafficRow, TrafficSlotAnswer, TrafficSuccess,
};
use quorate_types::{Error, ErrorCode, SLOTS, ServiceKey, input};

use crate::counts::Counts;
use crate::graph::{Graph, NOT_KEPT, PAGE_BYTES, Subscribers};
use crate::history::Frame;
use crate::name::{order, refused_caller, traffic_name};
use crate::shares::attribute_unnamed;
use crate::success;
use crate::sums::{MAX_EDGES, MAX_INSTANCES, Sums, Table};
use crate::timing::{Offset, RETENTION, Timing};

const DEFAULT_LIMIT: usize = 100;
const MAX_LIMIT: usize = 1_000;
const DEFAULT_INTERVALS: u64 = 6;
/// The earlier frames that a service's usual share of successes is taken from.
const USUAL_FRAMES: usize = 12;

/// The time that a query covers.
#[derive(Clone, Copy, Debug)]
pub enum Period {
    /// The latest whole report intervals; six if it is zero.
    Last(Duration),
    /// Only calls that were made within this time before now.
    Within(Duration),
}

/// Sets a query's window; `None` is the default.
pub fn set_window(query: &mut TrafficQuery, window: Option<Duration>) {
    let millis = |window: Duration| u64::try_from(window.as_millis()).unwrap_or(u64::MAX);
    query.window_ms = window.map_or(0, millis);
}

/// Groups a query by the dimensions in a list that a person has typed.
///
/// # Errors
/// `InvalidArgument` for an unknown dimension.
pub fn group_by(query: &mut TrafficQuery, list: &str) -> Result<(), Error> {
    for word in input::list(list) {
        let is = |name| input::is_name(word.strip_suffix(['s', 'S']).unwrap_or(word), name);
        match () {
            () if is("service") => {}
            () if is("caller") => query.by_caller = true,
            () if is("route") => query.by_route = true,
            () if is("subset") => query.by_subset = true,
            () if is("instance") => (query.by_instance, query.served) = (true, true),
            () => {
                return Err(Error::new(
                    ErrorCode::InvalidArgument,
                    format!(
                        "cannot group by {word:?}; use service, caller, route, subset or instance"
                    ),
                ));
            }
        }
    }
    Ok(())
}

/// A valid query.
#[derive(Clone, Debug)]
pub struct Query {
    wire: TrafficQuery,
    scope: Scope,
    after: Option<ServiceKey>,
}

#[derive(Clone, Debug)]
enum Scope {
    All,
    Namespace(String),
    Service(ServiceKey),
}

impl Query {
    /// Checks a query.
    ///
    /// # Errors
    /// `InvalidArgument` for a bad name, a window over an hour, or options that exclude each other.
    pub fn new(wire: TrafficQuery) -> Result<Self, Error> {
        let invalid = |message: &str| Err(Error::new(ErrorCode::InvalidArgument, message));
        let scope = match (&*wire.namespace, &*wire.service) {
            ("*", "") => Scope::All,
            (namespace, "") => {
                Scope::Namespace(ServiceKey::new(namespace, "_")?.namespace().into())
            }
            (namespace, service) => Scope::Service(ServiceKey::new(namespace, service)?),
        };
        if wire.window_ms > RETENTION {
            return invalid("the window is longer than the history; use 1h or less");
        }
        if wire.window_ms > 0 && wire.since_ms > 0 {
            return invalid("a query has either a window or a start time, not both");
        }
        if wire.by_instance && (wire.by_caller || wire.by_route || wire.by_subset) {
            return invalid(
                "statistics by instance are not kept per caller, route or subset; group by instance alone",
            );
        }
        if wire.neighbours && (wire.service.is_empty() || wire.by_instance) {
            return invalid("neighbours need a service, and cannot be grouped by instance");
        }
        let after = wire.after.as_ref();
        let after = after.map(|name| ServiceKey::new(&name.namespace, &name.name));
        Ok(Self {
            after: after.transpose()?,
            scope,
            wire,
        })
    }

    /// One service's trusted calls by caller, route and subset, for a sender whose clock shows `clock_ms`. Those
    /// [`Within`](Period::Within) a time come with their series, and with the calls that the instances report.
    #[must_use]
    pub fn of_evidence(service: &ServiceKey, period: Period, clock_ms: u64) -> Self {
        let (window_ms, since_ms) = match period {
            Period::Last(window) => ((window.as_millis() as u64).min(RETENTION), 0),
            Period::Within(time) => (0, clock_ms.saturating_sub(time.as_millis() as u64).max(1)),
        };
        let wire = TrafficQuery {
            namespace: service.namespace().to_owned(),
            service: service.name().to_owned(),
            by_caller: true,
            by_route: true,
            by_subset: true,
            trusted_only: true,
            series: since_ms > 0,
            served: since_ms > 0,
            window_ms,
            since_ms,
            ..TrafficQuery::default()
        };
        Self {
            wire,
            scope: Scope::Service(service.clone()),
            after: None,
        }
    }

    /// The same calls by instance.
    #[must_use]
    pub fn by_instance(mut self) -> Self {
        let wire = &mut self.wire;
        (wire.by_caller, wire.by_route, wire.by_subset) = (false, false, false);
        wire.by_instance = true;
        self
    }

    /// The same calls in one row, which has the service's usual share of successes.
    #[must_use]
    pub fn total(self) -> Self {
        let mut total = self.by_instance();
        let wire = &mut total.wire;
        (wire.by_instance, wire.series, wire.served) = (false, false, false);
        total
    }

    /// The query as it was given.
    #[must_use]
    pub fn wire(&self) -> &TrafficQuery {
        &self.wire
    }

    /// The service that it names, if any.
    #[must_use]
    pub fn service(&self) -> Option<&ServiceKey> {
        match &self.scope {
            Scope::Service(key) => Some(key),
            Scope::All | Scope::Namespace(_) => None,
        }
    }

    /// The most services that a page has.
    #[must_use]
    pub fn limit(&self) -> usize {
        match self.wire.limit {
            0 => DEFAULT_LIMIT,
            limit => MAX_LIMIT.min(limit as usize),
        }
    }

    /// The slots that can hold a part of the result.
    pub(crate) fn slots(&self) -> Vec<u32> {
        match self.service().filter(|_| !self.wire.neighbours) {
            Some(key) => vec![key.slot().number().into()],
            None => (0..SLOTS.into()).collect(),
        }
    }

    pub(crate) fn select(
        &self,
        graph: &Graph,
        slots: &[u32],
        timing: Timing,
        offset: Offset,
        ejections: impl Fn(&ServiceKey) -> Vec<FleetEjection>,
    ) -> Selected {
        let to = graph.closed;
        let from = match (self.wire.since_ms, self.wire.window_ms) {
            (0, 0) => to.saturating_sub(DEFAULT_INTERVALS * timing.interval),
            (0, window) => timing.floor(to.saturating_sub(window)),
            // A report covers the interval before it, and reaches the replica up to a tick later.
            (since, _) => {
                timing.next(offset.undo(since).min(to) + timing.interval + timing.tick - 1)
            }
        };
        let from = from.clamp(to.saturating_sub(RETENTION), to);
        let is_in_period = |frame: &&Frame| match self.wire.since_ms {
            0 => frame.wire.to_ms > from,
            _ => frame.wire.from_ms >= from,
        };
        let missing = |number: &u32| match graph.slot(*number) {
            Some(slot) => slot.complete_since.min(to).saturating_sub(from),
            None => NOT_KEPT,
        };
        let mut selected = Selected {
            query: self.wire.clone(),
            offset,
            services: Vec::new(),
            more: false,
            missing_ms: slots.iter().map(missing).collect(),
        };
        let center = self.service().filter(|_| self.wire.neighbours);
        let (center, mut bytes) = (center.map(traffic_name), 0);
        let first = match &self.scope {
            // No name sorts before "0".
            Scope::Namespace(namespace) => ServiceKey::new(namespace, "0").ok(),
            Scope::Service(key) if center.is_none() => Some(key.clone()),
            _ => None,
        };
        let start = match (&self.after, &first) {
            (Some(after), _) if self.after >= first => Bound::Excluded(after),
            (_, first) => first.as_ref().map_or(Bound::Unbounded, Bound::Included),
        };
        let is_in_scope = |key: &ServiceKey| match &self.scope {
            Scope::All => true,
            Scope::Namespace(namespace) => namespace == key.namespace(),
            Scope::Service(named) => named == key || center.is_some(),
        };
        for (key, service) in graph.services(slots, start, is_in_scope) {
            let only_caller = center.as_ref().filter(|_| self.service() != Some(key));
            let frames = service.history.frames.iter().filter(is_in_period);
            let frames = frames.filter(|one| only_caller.is_none_or(|name| one.may_have(name)));
            let frames: Vec<_> = frames.cloned().collect();
            let subscribers = service
                .subscribers()
                .filter(|(caller, _)| only_caller.is_none_or(|name| caller.as_ref() == Some(name)));
            let subscribers: Vec<_> = subscribers.cloned().collect();
            if frames.is_empty() && subscribers.is_empty() {
                continue;
            }
            if selected.services.len() >= self.limit() || bytes >= PAGE_BYTES {
                selected.more = true;
                break;
            }
            bytes += frames.iter().map(Frame::bytes).sum::<usize>();
            // A rate must not count the time before this replica began, and must count all of a wide first frame.
            let began = graph.slot_of(key).map_or(from, |slot| slot.complete_since);
            let first = frames.first().map_or(to, |frame| frame.wire.from_ms);
            // Evidence has its own baseline, unless it is a total.
            let needs_usual = is_ungrouped(&self.wire) || !self.wire.trusted_only;
            let earlier = service.history.frames.iter();
            let earlier = earlier.take_while(|frame| needs_usual && !is_in_period(frame));
            let stride = earlier.clone().count().div_ceil(USUAL_FRAMES).max(1);
            selected.services.push(Selection {
                earlier: earlier.step_by(stride).cloned().collect(),
                statistics: ServiceStatistics {
                    service: Some(traffic_name(key)),
                    from_ms: offset.apply(from.max(began).min(first)),
                    to_ms: offset.apply(to),
                    ejections: ejections(key),
                    ..ServiceStatistics::default()
                },
                only_caller: only_caller.cloned(),
                frames,
                subscribers,
            });
        }
        selected
    }
}

/// The frames of one page.
pub struct Selected {
    query: TrafficQuery,
    /// From the replica's clock to the query's.
    offset: Offset,
    services: Vec<Selection>,
    more: bool,
    missing_ms: Vec<u64>,
}

struct Selection {
    statistics: ServiceStatistics,
    /// The only caller that counts. For a neighbour, this is the query's service.
    only_caller: Option<TrafficName>,
    frames: Vec<Frame>,
    /// A sample of the frames before those.
    earlier: Vec<Frame>,
    subscribers: Vec<Subscribers>,
}

impl Selected {
    /// Decodes the frames and adds them up. A service can turn out to have no rows.
    #[must_use]
    pub fn answer(self) -> TrafficSlotAnswer {
        let services = self.services.into_iter();
        TrafficSlotAnswer {
            services: services
                .map(|one| one.add_up(&self.query, self.offset))
                .collect(),
            more: self.more,
            missing_ms: self.missing_ms,
        }
    }
}

/// Caller, route, subset and instance.
type RowKey = (Option<TrafficName>, String, String, String);

#[derive(Default, PartialEq)]
struct Row {
    counts: TrafficCounts,
    /// The counts of the frame that is being read.
    current: TrafficCounts,
    /// The refused calls of the frames before it.
    refused: u64,
    denied: u64,
    limited: u64,
    admitted: u64,
    subscribers: u32,
    series: Vec<TrafficPoint>,
}

impl Row {
    fn refuse(&mut self, refusals: &AdmissionTraffic) {
        self.denied = self.denied.saturating_add(refusals.denied);
        self.limited = self.limited.saturating_add(refusals.limited);
    }
}

impl Selection {
    fn add_up(self, query: &TrafficQuery, offset: Offset) -> ServiceStatistics {
        let (mut rows, mut refusals) = (Table::<RowKey, Row>::default(), Sums::default());
        let mut room = usize::MAX;
        let key = |caller: Option<TrafficName>, route, subset| {
            let text =
                |is_grouped: bool, text: String| if is_grouped { text } else { String::new() };
            let (route, subset) = (text(query.by_route, route), text(query.by_subset, subset));
            let caller = caller.filter(|_| query.by_caller);
            (caller, route, subset, String::new())
        };
        let is_total = !(query.by_caller || query.by_route || query.by_subset);
        // Providers and subscriptions know neither routes nor subsets.
        let is_coarse = !(query.by_route || query.by_subset || query.by_instance);
        let caller_key = |caller| key(caller, String::new(), String::new());
        let mut statistics = self.statistics;
        let has_success = is_ungrouped(query) && self.only_caller.is_none();
        let (mut served, mut all_served) = (
            Table::<String, TrafficRow>::default(),
            TrafficCounts::default(),
        );
        for frame in &self.frames {
            let mut traffic = frame.decode();
            if self.only_caller.is_some() {
                traffic.edges.retain(|edge| edge.caller == self.only_caller);
                let admissions = &mut traffic.admissions;
                admissions.retain(|one| refused_caller(one) == self.only_caller);
                traffic.admitted = 0;
                traffic.served.clear();
            }
            for one in std::mem::take(&mut traffic.served) {
                let counts = one.counts.unwrap_or_default();
                all_served.add(&counts);
                if query.served {
                    let id = Some(one.id).filter(|id| !id.is_empty());
                    let row = served.entry(id, MAX_INSTANCES, &mut room);
                    row.counts.get_or_insert_default().add(&counts);
                    row.series.extend(
                        query
                            .series
                            .then(|| point(frame, offset, &counts, counts.refused)),
                    );
                }
            }
            let untrusted = traffic.edges.iter().filter(|edge| edge.untrusted);
            let untrusted = untrusted.flat_map(|edge| &edge.counts).map(Counts::calls);
            statistics.untrusted_calls =
                untrusted.fold(statistics.untrusted_calls, u64::saturating_add);
            if query.trusted_only {
                traffic.edges.retain(|edge| !edge.untrusted);
                traffic.instances.retain(|one| !one.untrusted);
            }
            let mut add = |key, max, counts: Option<TrafficCounts>| {
                let row: &mut Row = rows.entry(key, max, &mut room);
                row.current.add(&counts.unwrap_or_default());
            };
            if query.by_instance {
                for one in traffic.instances {
                    let id = Some(one.id).filter(|id| !id.is_empty());
                    let key = id.map(|id| (None, String::new(), String::new(), id));
                    add(key, MAX_INSTANCES, one.counts);
                }
            } else {
                for edge in traffic.edges {
                    let key = key(edge.caller, edge.route, edge.subset);
                    let key = (is_total || !edge.overflow).then_some(key);
                    add(key, MAX_EDGES, edge.counts);
                }
            }
            for one in &traffic.admissions {
                if is_coarse && (one.denied > 0 || one.limited > 0) {
                    let key = (is_total || !one.overflow).then(|| caller_key(refused_caller(one)));
                    rows.entry(key, MAX_EDGES, &mut room).refuse(one);
                }
            }
            if is_ungrouped(query) && traffic.admitted > 0 {
                let row = rows.entry(Some(caller_key(None)), MAX_EDGES, &mut room);
                row.admitted = row.admitted.saturating_add(traffic.admitted);
            }
            for row in rows.series.values_mut().chain([&mut rows.overflow]) {
                let current = std::mem::take(&mut row.current);
                row.counts.add(&current);
                // The two sides' reports of one refusal can be in different frames.
                let so_far = row
                    .denied
                    .saturating_add(row.limited)
                    .max(row.counts.refused);
                let refused = so_far - std::mem::replace(&mut row.refused, so_far);
                if query.series && (current.calls() > 0 || refused > 0) {
                    row.series.push(point(frame, offset, &current, refused));
                }
            }
            let admissions = ServiceTraffic {
                admissions: traffic.admissions,
                ..ServiceTraffic::default()
            };
            refusals.add(admissions, &mut room);
        }
        if is_coarse {
            for (caller, sessions) in self.subscribers {
                let row = rows.entry(Some(caller_key(caller)), MAX_EDGES, &mut room);
                row.subscribers = row.subscribers.saturating_add(sessions);
            }
        }
        statistics.rows.extend(rows.take().map(|(key, row)| {
            let overflow = key.is_none();
            let (caller, route, subset, instance) = key.unwrap_or_default();
            TrafficRow {
                caller,
                route,
                subset,
                instance,
                overflow,
                counts: Some(row.counts),
                subscribers: row.subscribers,
                series: row.series,
                denied: row.denied,
                limited: row.limited,
                admitted: row.admitted,
                ..TrafficRow::default()
            }
        }));
        if has_success && statistics.rows.is_empty() && all_served.calls() > 0 {
            statistics.rows.push(TrafficRow::default());
        }
        if let Some(total) = statistics.rows.first_mut().filter(|_| has_success) {
            success::join(total, &all_served);
            total.usual_success = success::is_low(total).then(|| success_in(&self.earlier, query));
        } else if !query.trusted_only && statistics.rows.iter().any(success::is_low) {
            // One caller or instance may always do worse than the whole service.
            let [now, usual] =
                [&self.frames, &self.earlier].map(|frames| success_in(frames, query));
            for row in &mut statistics.rows {
                row.usual_success = success::is_abnormal(now, usual).then_some(usual);
            }
        }
        statistics
            .served
            .extend(served.take().map(|(id, row)| TrafficRow {
                overflow: id.is_none(),
                instance: id.unwrap_or_default(),
                ..row
            }));
        statistics.served.sort_by(|a, b| place(a).cmp(&place(b)));
        statistics.rows.sort_by(|a, b| place(a).cmp(&place(b)));
        attribute_unnamed(&mut statistics.rows);
        statistics.admissions = refusals.take().admissions;
        let admissions = &mut statistics.admissions;
        admissions.sort_by_cached_key(|one| (one.overflow, one.caller.clone(), one.limit.clone()));
        statistics
    }
}

fn is_ungrouped(query: &TrafficQuery) -> bool {
    !(query.by_caller || query.by_route || query.by_subset || query.by_instance)
}

fn success_in(frames: &[Frame], query: &TrafficQuery) -> TrafficSuccess {
    let (mut called, mut served) = (TrafficCounts::default(), TrafficCounts::default());
    for traffic in frames.iter().map(Frame::decode) {
        let edges = traffic
            .edges
            .iter()
            .filter(|edge| !(query.trusted_only && edge.untrusted));
        edges
            .flat_map(|edge| &edge.counts)
            .for_each(|counts| called.add(counts));
        let instances = traffic.served.iter();
        instances
            .flat_map(|one| &one.counts)
            .for_each(|counts| served.add(counts));
    }
    success::of_both(&called, &served)
}

fn place(row: &TrafficRow) -> impl Ord {
    let caller = order(row.caller.as_ref());
    (row.overflow, caller, &row.route, &row.subset, &row.instance)
}

fn point(frame: &Frame, offset: Offset, counts: &TrafficCounts, refused: u64) -> TrafficPoint {
    let micros = |latency: Option<Duration>| latency.unwrap_or_default().as_micros() as u64;
    TrafficPoint {
        from_ms: offset.apply(frame.wire.from_ms),
        to_ms: offset.apply(frame.wire.to_ms),
        undecided: [counts.overloaded, counts.refused]
            .into_iter()
            .fold(counts.cancelled, u64::saturating_add),
        calls: counts.calls(),
        errors: counts.errors(),
        success: Some(success::of(counts)),
        mean_us: micros(counts.mean()),
        p50_us: micros(counts.quantile(0.5)),
        p90_us: micros(counts.quantile(0.9)),
        p99_us: micros(counts.quantile(0.99)),
        refused,
    }
}
