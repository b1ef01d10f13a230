//! The public face: update, pick, report, tick.

use crate::breaker::stretched;
use crate::call::{Outcome, PickContext, PickError, Picked, Why};
use crate::chooser::{Chooser, PanicRule, Shared};
use crate::config::BalancerConfig;
use crate::endpoint::{CallCounts, Endpoint, EndpointSpec, EndpointState, EndpointView};
use crate::fleet::FleetEjections;
use crate::gate::{Event, Gate};
use crate::history::ServiceHistory;
use crate::moment::Moment;
use crate::outlier::{self, Record};
use crate::pool::{Member, Pool, find};
use crate::retry_budget::RetryBudget;
use crate::roster::Roster;
use crate::snapshot::{Group, Layout, Snapshot};
use crate::stats::{Report, Shift};
use crate::ticket::{PickHandle, Ticket, Tickets};
use arc_swap::{ArcSwap, Guard};
use fastrand::Rng;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Picks endpoints of one service. Shared by all threads; picks and reports take no lock.
///
/// Call [`update`](Self::update) when the endpoints change, and [`tick`](Self::tick) every second: breakers open and
/// close without it, but endpoints that warm up or come back get their share only by it.
///
/// A router keeps its table `R` in the balancer, so that it changes together with the endpoints: see
/// [`update_routed`](Self::update_routed).
pub struct Balancer<P, R = ()> {
    config: BalancerConfig,
    current: ArcSwap<Snapshot<P, R>>,
    tickets: Tickets,
    budget: RetryBudget,
    history: ServiceHistory,
    /// Whether a gate moved since the last rebuild looked.
    restless: AtomicBool,
    writer: Mutex<Writer>,
}

/// What only updates and ticks touch.
#[derive(Debug, Default)]
struct Writer {
    roster: Roster,
    swept: Option<Moment>,
    built: Option<Moment>,
    fleet: FleetEjections,
}

impl<P: Send + Sync> Balancer<P> {
    /// A balancer that knows no endpoints yet.
    #[must_use]
    pub fn new(config: BalancerConfig) -> Self {
        Self::with_routes(config, ())
    }

    /// Replaces the endpoints. Picks that run meanwhile see the old ones or the new ones.
    ///
    /// An endpoint keeps its statistics and the state of its breaker as long as its id and address stay the same, also
    /// if it is gone for less than a minute. Of several with one id, the last counts.
    pub fn update(&self, endpoints: Vec<EndpointSpec<P>>, now: Moment) {
        self.update_routed(endpoints, self.config.clone(), now, |_| ((), Vec::new()));
    }
}

impl<P: Send + Sync, R: Clone> Balancer<P, R> {
    /// A balancer without endpoints that holds a routing table.
    #[must_use]
    pub fn with_routes(config: BalancerConfig, routes: R) -> Self {
        let layout = Layout::routed(config.clone(), Arc::from([]), |_| (routes, Vec::new()));
        let empty = Snapshot::build(layout, Arc::from([]), None, Moment::default());
        Self {
            current: ArcSwap::from_pointee(empty),
            tickets: Tickets::new(config.max_outstanding),
            budget: RetryBudget::default(),
            history: ServiceHistory::new(),
            restless: AtomicBool::new(false),
            writer: Mutex::default(),
            config,
        }
    }

    /// The settings that it was created with.
    #[must_use]
    pub fn config(&self) -> &BalancerConfig {
        &self.config
    }

    /// Replaces the endpoints, the settings, the routing table and its groups in one step. `max_outstanding` cannot
    /// change.
    ///
    /// `route` gets the endpoints sorted by id. An endpoint has one set of statistics and one breaker, in however many
    /// groups it is; the panic threshold and slow start apply within each group.
    pub fn update_routed(
        &self,
        endpoints: Vec<EndpointSpec<P>>,
        config: BalancerConfig,
        now: Moment,
        route: impl FnOnce(&[&Endpoint<P>]) -> (R, Vec<Group>),
    ) {
        let mut writer = self.writer();
        writer.roster.is_in_use = self.picks() > 0;
        let members = writer.roster.update(endpoints, now).into();
        self.rebuild(&mut writer, Layout::routed(config, members, route), now);
    }

    /// As [`update_routed`](Self::update_routed), from the endpoints that differ, by id. `None` removes one.
    pub fn change_routed(
        &self,
        changes: BTreeMap<Arc<str>, Option<EndpointSpec<P>>>,
        config: BalancerConfig,
        now: Moment,
        route: impl FnOnce(&[&Endpoint<P>]) -> (R, Vec<Group>),
    ) {
        let mut writer = self.writer();
        writer.roster.is_in_use = self.picks() > 0;
        let members = writer
            .roster
            .change(&self.current.load().all.members, changes, now)
            .into();
        self.rebuild(&mut writer, Layout::routed(config, members, route), now);
    }

    /// Ends the picks of one endpoint at once, without new tables. A later [`change_routed`](Self::change_routed) must
    /// remove or replace it.
    pub fn withdraw(&self, id: &str) {
        let snapshot = self.current.load();
        if let Some(member) = find(&snapshot.all.members, id).filter(|m| *m.endpoint.id == *id) {
            member.stats.gate.set_withdrawn(true);
        }
    }

    /// Shuts the endpoints that fail for the whole fleet of callers until `until`, in the given order and within
    /// [`max_ejected`](crate::OutlierConfig::max_ejected). Ends the ejections of an earlier call that are not repeated.
    pub fn eject(&self, ids: &[String], until: Moment, now: Moment) {
        let mut writer = self.writer();
        writer.fleet.replace(ids, until);
        self.rebuild(&mut writer, self.current.load().layout(), now);
    }

    /// The current routing table and groups, for one pick. Do not keep it.
    #[must_use]
    #[inline]
    pub fn routed(&self) -> Routed<'_, P, R> {
        Routed {
            balancer: self,
            snapshot: self.current.load(),
        }
    }

    /// Calls `each` with every endpoint that completed calls since the last take.
    pub fn take_counts(&self, mut each: impl FnMut(&Endpoint<P>, CallCounts)) {
        for member in self.current.load().all.members.iter() {
            if let Some(counts) = member.stats.take_counts() {
                each(&member.endpoint, counts);
            }
        }
    }

    /// Picks an endpoint. No lock, and no allocation but the first time. The first pick with a hash builds the
    /// Maglev table if the algorithm has none, and concurrent picks with a hash wait for it.
    ///
    /// # Errors
    /// [`PickError::NoEndpoints`] if there are none, or all have weight 0. Never because of bad health: if nobody is
    /// healthy, everybody is used.
    #[inline]
    pub fn pick(&self, ctx: &PickContext<'_>, rng: &mut Rng) -> Result<Picked<P>, PickError> {
        let routed = self.routed();
        let all = routed.all();
        routed
            .pick(all, PanicRule::Allowed, ctx, rng)
            .ok_or(PickError::NoEndpoints {
                known: all.members.len(),
            })
    }

    /// Says how a picked call went, and how long it took. Counts once: `false` if this pick was reported before, or
    /// was pushed out by [`max_outstanding`](BalancerConfig::max_outstanding) later ones.
    pub fn report(
        &self,
        handle: PickHandle,
        outcome: Outcome,
        latency: Duration,
        now: Moment,
    ) -> bool {
        self.report_response(handle, outcome, None, latency, now)
            .is_some()
    }

    /// As [`report`](Self::report), with the response's HTTP status or gRPC code. The latency of an error is no standard
    /// for other endpoints, or one that responds to everything with 404 would get all calls.
    ///
    /// Returns the outcome that the call counts as, if it counts: one that was cancelled long overdue is a timeout.
    #[inline]
    pub fn report_response(
        &self,
        handle: PickHandle,
        outcome: Outcome,
        status: Option<u16>,
        latency: Duration,
        now: Moment,
    ) -> Option<Outcome> {
        let ticket = self.tickets.redeem(handle)?;
        Some(self.settle(ticket, handle, outcome, status, latency, now))
    }

    /// Whether the service can afford one more retry or hedge; takes it out of the budget if so. How often one request
    /// is retried is the caller's to count ([`MAX_REPICKS`](crate::MAX_REPICKS)).
    #[must_use]
    pub fn may_retry(&self, now: Moment) -> bool {
        self.budget
            .spend(&self.current.load().config.retry_budget, now)
    }

    /// Picks so far.
    #[must_use]
    pub fn picks(&self) -> u64 {
        self.tickets.issued()
    }

    /// Whether the next [`tick`](Self::tick) may have something to do.
    #[must_use]
    pub fn needs_tick(&self) -> bool {
        self.restless.load(Ordering::Acquire)
            || self.current.load().expires.is_some()
            || self.sweeps()
    }

    /// What time does: to be called every second. Ends ejections, looks for outliers every 10 s, and rebuilds the
    /// snapshot while somebody warms up or is shut. Cheap if there is nothing to do.
    pub fn tick(&self, now: Moment) {
        let mut writer = self.writer();
        let interval = self.current.load().config.outlier.interval;
        let due = writer
            .swept
            .is_none_or(|swept| now.since(swept) >= interval);
        if due && self.sweeps() {
            writer.swept = Some(now);
            self.sweep(now);
        }
        let has_expired = self.current.load().expires.is_some_and(|at| at <= now);
        if has_expired && writer.built != Some(now) || self.restless.load(Ordering::Acquire) {
            self.rebuild(&mut writer, self.current.load().layout(), now);
        }
    }

    /// What is known about each endpoint, sorted by id.
    #[must_use]
    pub fn endpoints(&self, now: Moment) -> Vec<EndpointView> {
        let snapshot = self.current.load();
        snapshot
            .all
            .members
            .iter()
            .zip(&snapshot.all.shares)
            .map(|(m, share)| view(m, share.warmth, now))
            .collect()
    }

    fn writer(&self) -> MutexGuard<'_, Writer> {
        // A panic elsewhere leaves the roster valid: it is changed in whole steps.
        self.writer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn rebuild(&self, writer: &mut Writer, layout: Layout<P, R>, now: Moment) {
        // Cleared before the gates are read: a gate that moves from here on asks for another rebuild.
        self.restless.store(false, Ordering::SeqCst);
        writer.built = Some(now);
        for member in layout.members.iter() {
            member.stats.gate.apply(Event::Expire {
                now: now.as_millis(),
            });
        }
        writer
            .fleet
            .apply(&layout.config.outlier, &layout.members, now);
        let previous = self.current.load_full();
        let next = Snapshot::build(layout, writer.roster.slots(), Some(&previous), now);
        self.current.store(Arc::new(next));
    }

    fn settle(
        &self,
        ticket: Ticket,
        handle: PickHandle,
        outcome: Outcome,
        status: Option<u16>,
        latency: Duration,
        now: Moment,
    ) -> Outcome {
        let snapshot = self.current.load();
        // Slots are never taken away, so it is there.
        let Some(stats) = snapshot.slots.get(ticket.slot as usize) else {
            return outcome;
        };
        stats.end(outcome, status.is_some(), latency);
        let picks = self.tickets.issued();
        let report = &Report {
            outcome,
            latency,
            now,
            probe: ticket.probe,
            turn: ticket.turn,
            is_typical: matches!(status, None | Some(0 | 100..400)),
            number: handle.number(picks),
            picks,
            service: &self.history,
        };
        let counted = stats.judge(report);
        let shift = stats.record(&snapshot.config.breaker, report, counted, || {
            self.chance(ticket.slot, now)
        });
        if let Some(shift) = shift {
            if shift == Shift::Reopened && snapshot.all.available(&[]) == 0 {
                // An outage of all may have ended, and the first endpoint to return must not get all calls.
                for member in snapshot.all.members.iter() {
                    member.stats.gate.apply(Event::EndBackoff {
                        now: now.as_millis(),
                    });
                }
            }
            // The count may miss a rebuild that runs now; the next one, within a second, counts afresh.
            snapshot.count_shut(ticket.slot, if shift == Shift::Shut { 1 } else { -1 });
            self.restless.store(true, Ordering::Release);
        }
        counted
    }

    fn sweeps(&self) -> bool {
        let snapshot = self.current.load();
        let config = &snapshot.config.outlier;
        config.enabled && snapshot.all.weighted >= config.min_hosts
    }

    fn sweep(&self, now: Moment) {
        let snapshot = self.current.load();
        let config = &snapshot.config.outlier;
        let open: Vec<&Member<P>> = snapshot
            .all
            .members
            .iter()
            .filter(|m| m.endpoint.weight > 0 && m.stats.gate.load() == Gate::Closed)
            .collect();
        let record = |m: &&Member<P>| {
            let (successes, failures) = m.stats.window.totals(now);
            Record {
                successes,
                failures,
            }
        };
        let records: Vec<Record> = open.iter().map(record).collect();
        let shut = snapshot.all.weighted - open.len();
        let worst = outlier::outliers(config, &records, shut, snapshot.all.weighted);
        for (index, member) in open.into_iter().enumerate() {
            if !worst.contains(&index) {
                // Only who was seen to do well: one that just came back has proven nothing yet.
                if records[index].is_enough(config) {
                    member.stats.forgive();
                }
                continue;
            }
            let chance = self.chance(member.slot, now);
            let ejection = |times| outlier::ejection(config, times);
            let until = |times| now.after(stretched(ejection(times), config.jitter, chance));
            if member.stats.eject(until) {
                snapshot.count_shut(member.slot, 1);
                self.restless.store(true, Ordering::Release);
            }
        }
    }

    /// A number in 0..1 for jitter, other for each endpoint, time and client.
    fn chance(&self, slot: u32, now: Moment) -> f64 {
        Rng::with_seed(self.config.seed ^ now.as_nanos() ^ u64::from(slot) << 40).f64()
    }
}

/// One consistent state of a balancer: the routing table, and the pools that it refers to.
pub struct Routed<'a, P, R> {
    balancer: &'a Balancer<P, R>,
    snapshot: Guard<Arc<Snapshot<P, R>>>,
}

impl<P: Send + Sync, R: Clone> Routed<'_, P, R> {
    /// The routing table.
    #[must_use]
    #[inline]
    pub fn routes(&self) -> &R {
        &self.snapshot.routes
    }

    /// All endpoints.
    #[must_use]
    #[inline]
    pub fn all(&self) -> &Pool<P> {
        &self.snapshot.all
    }

    /// The groups that came with the routing table, in the same order.
    #[must_use]
    #[inline]
    pub fn groups(&self) -> &[Pool<P>] {
        &self.snapshot.groups
    }

    /// As [`Balancer::pick`], from one pool of this balancer. `None` if the rule allows none of its endpoints.
    #[inline(always)]
    pub fn pick(
        &self,
        pool: &Pool<P>,
        rule: PanicRule,
        ctx: &PickContext<'_>,
        rng: &mut Rng,
    ) -> Option<Picked<P>> {
        let balancer = self.balancer;
        let chooser = Chooser {
            pool,
            shared: Shared {
                tickets: &balancer.tickets,
                history: &balancer.history,
                config: &self.snapshot.config,
                eligible: self.snapshot.all.eligible,
            },
            ctx,
            rule,
            panic: pool.panics(rule),
        };
        let (index, why) = chooser.choose(rng)?;
        Some(self.begin(&pool.members[index], why, ctx))
    }

    /// Picks the endpoint with this id whatever its health, because no other can serve the call. `None` if it takes no
    /// calls.
    pub fn pick_only(&self, id: &str, ctx: &PickContext<'_>) -> Option<Picked<P>> {
        let member = find(&self.snapshot.all.members, id)?;
        (!member.stats.gate.is_withdrawn()).then(|| self.begin(member, Why::Normal, ctx))
    }

    #[inline(always)]
    fn begin(&self, member: &Member<P>, why: Why, ctx: &PickContext<'_>) -> Picked<P> {
        let balancer = self.balancer;
        // Before the ticket: as long as there is one, the count is not 0, and the slot is not given away.
        let turn = member.stats.begin(ctx.now);
        let (handle, abandoned) = balancer.tickets.issue(Ticket {
            slot: member.slot,
            probe: why == Why::Probe,
            turn,
        });
        if let Some(ticket) = abandoned {
            balancer.settle(
                ticket,
                handle,
                Outcome::Cancelled,
                None,
                Duration::ZERO,
                ctx.now,
            );
        }
        if ctx.exclude.is_empty() {
            balancer.budget.earn(ctx.now);
        }
        Picked {
            endpoint: member.endpoint.clone(),
            why,
            handle,
        }
    }
}

fn view<P>(member: &Member<P>, warmth: f32, now: Moment) -> EndpointView {
    let (successes, failures) = member.stats.window.totals(now);
    EndpointView {
        id: member.endpoint.id.clone(),
        address: member.endpoint.address.clone(),
        weight: member.endpoint.weight,
        warmth,
        state: match member.stats.gate.load() {
            Gate::Closed => EndpointState::Serving,
            Gate::Tripped { until } => EndpointState::Tripped {
                until: Moment::from_millis(until),
            },
            Gate::Probing { .. } => EndpointState::Probation,
            Gate::Ejected { until } => EndpointState::Ejected {
                until: Moment::from_millis(until),
            },
        },
        outstanding: member.stats.outstanding(),
        latency: (member.stats.history.mean())
            .map(|millis| Duration::from_micros((millis * 1000.0).round() as u64)),
        successes,
        failures,
    }
}

impl<P, R> fmt::Debug for Balancer<P, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Balancer")
            .field("algorithm", &self.config.algorithm)
            .field("endpoints", &self.current.load().all.members.len())
            .field("outstanding", &self.tickets.outstanding())
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
