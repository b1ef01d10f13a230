//! The typed policy of one service, with references resolved and defaults filled in.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_balance::Outcome;
use quorate_types::Selector;

use crate::call::{Attribute, Call};
use crate::condition::{CallerPattern, Condition};
use crate::header::HeaderNames;
use crate::overlay::BalancerOverlay;

/// A service's policy. The default changes nothing.
#[derive(Clone, Debug, PartialEq)]
pub struct Policy {
    /// `balance`, `breaker`, `outlier` and `retry_budget`.
    pub balancer: BalancerOverlay,
    /// `balance.hash`: calls with the same value go to the same instance.
    pub hash: Option<Attribute>,
    /// Whether an instance that fails for many callers is ejected for all of them.
    pub fleet_ejection: bool,
    /// The subsets, sorted by name.
    pub subsets: Vec<Subset>,
    /// `None`: the baggage does not affect picks.
    pub lanes: Option<Lanes>,
    /// `None`: zones do not affect picks.
    pub zones: Option<Zones>,
    /// Failover to other regions, which the servers apply.
    pub regions: Regions,
    /// The timeouts and retries of calls that match no route.
    pub call: CallSettings,
    /// The routes, of which the first that matches applies.
    pub routes: Vec<Route>,
    /// The lists of allowed and denied callers.
    pub callers: Callers,
    /// The limits, of which all that match apply.
    pub limits: Vec<Limit>,
    /// The request headers that the routes and limits read, and those that are propagated.
    pub headers: HeaderNames,
    /// The plan for a rollout.
    pub rollout: Option<Rollout>,
    /// Alert thresholds.
    pub alerts: Alerts,
    /// The rules whose condition this version does not understand, as `routes.NAME` or `limits.NAME`.
    pub skipped: Vec<String>,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            balancer: BalancerOverlay::default(),
            hash: None,
            fleet_ejection: true,
            subsets: Vec::new(),
            lanes: None,
            zones: None,
            regions: Regions::default(),
            call: CallSettings::default(),
            routes: Vec::new(),
            callers: Callers::default(),
            limits: Vec::new(),
            headers: HeaderNames::default(),
            rollout: None,
            alerts: Alerts::default(),
            skipped: Vec::new(),
        }
    }
}

impl Policy {
    /// The first route that matches.
    #[must_use]
    pub fn route_of(&self, call: &Call<'_>) -> Option<&Route> {
        let mut routes = self.routes.iter();
        routes.find(|route| route.condition.matches(call))
    }
}

/// A named group of instances.
#[derive(Clone, Debug, PartialEq)]
pub struct Subset {
    /// The name, unique within the policy.
    pub name: Arc<str>,
    /// Filters only: it has no `subset` or `consumer`.
    pub selector: Selector,
}

/// Routing by the `lane` of a call's baggage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lanes {
    /// The metadata key that puts an instance in a lane.
    pub label: String,
    /// Applies when the call's lane has no instance.
    pub missing: MissingLane,
}

/// The handling of a call whose lane has no instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissingLane {
    /// Use the instances that are in no lane.
    Base,
    /// Fail the pick.
    Fail,
}

/// The order in which zones are used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Zones {
    /// Whether the caller's own zone comes first.
    pub prefer_local: bool,
    /// The next zones, in order.
    pub then: Vec<String>,
    /// Whether the remaining zones are used last, or never.
    pub others: bool,
}

/// When calls leave their region, and where they go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Regions {
    /// With fewer local instances that can take calls, the missing part of the calls leaves.
    pub min_local: u32,
    /// The regions to use first, in order.
    pub then: Vec<String>,
    /// Whether the remaining regions are used last, or never.
    pub others: bool,
}

impl Default for Regions {
    fn default() -> Self {
        Self {
            min_local: 1,
            then: Vec::new(),
            others: true,
        }
    }
}

/// Timeouts and retries. `None` leaves a setting to the caller's code.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CallSettings {
    /// The timeout for all attempts together.
    pub timeout: Option<Duration>,
    /// The timeout for one attempt.
    pub try_timeout: Option<Duration>,
    /// The maximum number of attempts, including the first.
    pub attempts: Option<u32>,
    /// The outcomes that are retried.
    pub retry_on: Option<RetryOn>,
    /// Whether a late call that is safe to race is also sent to another instance.
    pub hedge: Option<bool>,
}

/// A set of outcomes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RetryOn(u8);

impl RetryOn {
    /// The empty set.
    pub const NONE: Self = Self(0);

    /// The inverse of [`bits`](Self::bits).
    #[must_use]
    pub const fn from_bits(bits: u8) -> Self {
        Self(bits)
    }

    /// The bit `1 << outcome.number()` for each member.
    #[must_use]
    pub const fn bits(self) -> u8 {
        self.0
    }

    /// Whether this kind of outcome is a member.
    #[must_use]
    pub const fn contains(self, outcome: Outcome) -> bool {
        self.0 & (1 << outcome.number()) != 0
    }

    /// The members' names, in the order of their numbers.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        (0..u8::MAX)
            .map_while(|number| Outcome::from_number(number, None))
            .filter(move |outcome| self.contains(*outcome))
            .map(Outcome::name)
    }
}

impl FromIterator<Outcome> for RetryOn {
    fn from_iter<T: IntoIterator<Item = Outcome>>(outcomes: T) -> Self {
        let bits = outcomes.into_iter().map(|outcome| 1 << outcome.number());
        Self(bits.fold(0, |all, bit| all | bit))
    }
}

/// A rule that sends matching calls to subsets.
#[derive(Clone, Debug, PartialEq)]
pub struct Route {
    /// The name, unique among the routes.
    pub name: Arc<str>,
    /// The `match` condition.
    pub condition: Condition,
    /// Empty for all instances. Otherwise the weights add up to more than 0.
    pub to: Vec<Target>,
    /// `else`: the index in [`Policy::subsets`] of the subset to use when all targets are empty.
    pub otherwise: Option<usize>,
    /// The label or header whose value decides the target.
    pub sticky: Option<Attribute>,
    /// Merged over [`Policy::call`].
    pub call: CallSettings,
    /// Whether the route gives `retry_on` itself, and does not inherit it.
    pub has_own_retry_on: bool,
}

impl Route {
    pub(crate) fn attributes(&self) -> impl Iterator<Item = &Attribute> {
        self.condition.attributes().chain(&self.sticky)
    }
}

/// A subset and its share of a route's calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Target {
    /// An index in [`Policy::subsets`].
    pub subset: usize,
    /// Relative to the route's other weights.
    pub weight: u32,
}

/// The allow and deny lists.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Callers {
    /// If present, all other callers are denied.
    pub allow: Option<Vec<CallerPattern>>,
    /// Takes precedence over `allow`.
    pub deny: Vec<CallerPattern>,
    /// Whether a caller that no verified certificate names is denied.
    pub verified: bool,
    /// Whether denied calls are only counted.
    pub audit: bool,
}

impl Callers {
    /// Whether any call can be denied.
    #[must_use]
    pub fn has_rules(&self) -> bool {
        self.verified || self.allow.is_some() || !self.deny.is_empty()
    }

    /// Whether the call passes `verified` and the lists, regardless of `audit`.
    #[must_use]
    pub fn permits_call(&self, call: &Call<'_>) -> bool {
        (!self.verified || call.is_verified()) && self.permits(call.get_caller())
    }

    /// Whether the lists let this caller in, regardless of `audit`.
    #[must_use]
    pub fn permits(&self, caller: Option<&str>) -> bool {
        let names = |list: &[CallerPattern]| list.iter().any(|pattern| pattern.matches(caller));
        !names(&self.deny) && self.allow.as_deref().is_none_or(names)
    }
}

/// A rate or concurrency limit, which providers enforce.
#[derive(Clone, Debug, PartialEq)]
pub struct Limit {
    /// The name, unique among the limits.
    pub name: Arc<str>,
    /// The `match` condition.
    pub condition: Condition,
    /// The quantity that is limited.
    pub kind: LimitKind,
    /// Gives each value of this attribute a limit of its own.
    pub per: Option<LimitKey>,
    /// Values of `per` beyond this many share one limit.
    pub max_keys: usize,
}

impl Limit {
    /// Whether a refusal by this limit concerns one caller or key, and so says nothing about the instance's load.
    #[must_use]
    pub fn is_per_caller(&self) -> bool {
        let Condition {
            callers, values, ..
        } = &self.condition;
        self.per.is_some() || !callers.is_empty() || !values.is_empty()
    }

    /// Whether a refusal by this limit shows that the instance is overloaded. That of a fleet limit does not.
    #[must_use]
    pub fn shows_overload(&self) -> bool {
        !self.is_per_caller() && !matches!(self.kind, LimitKind::Rate { fleet: true, .. })
    }

    pub(crate) fn attributes(&self) -> impl Iterator<Item = &Attribute> {
        let per = match &self.per {
            Some(LimitKey::Value(attribute)) => Some(attribute),
            _ => None,
        };
        self.condition.attributes().chain(per)
    }
}

/// The quantity that a [`Limit`] bounds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum LimitKind {
    /// Calls over time.
    Rate {
        /// The sustained rate.
        per_second: f64,
        /// Calls admitted at once after a pause.
        burst: u32,
        /// Whether all processes of the service share the limit. Such a limit has no `per`.
        fleet: bool,
    },
    /// Calls in flight in one process.
    Concurrency(u32),
}

/// The attribute of a call by which a [`Limit`] is divided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LimitKey {
    /// The calling service.
    Caller,
    /// The method.
    Method,
    /// The path, without its query.
    Path,
    /// A label or a header.
    Value(Attribute),
}

/// The plan for raising a canary's share.
#[derive(Clone, Debug, PartialEq)]
pub struct Rollout {
    /// The route whose split changes.
    pub route: String,
    /// The canary: one of the route's two or more targets.
    pub subset: String,
    /// The canary's shares, as rising percentages.
    pub steps: Vec<u8>,
    /// The minimum time at each step.
    pub hold: Duration,
    /// The minimum number of calls at each step.
    pub min_calls: u64,
    /// The factor by which a faulty canary's failure rate is assumed to exceed the others'. Above 1.
    pub worse: f64,
    /// Calls that take longer are compared like failures.
    pub slow: Option<Duration>,
    /// A step without a verdict pauses the rollout after this time.
    pub max_wait: Option<Duration>,
    /// The highest acceptable fraction of failed calls.
    pub max_error_rate: Option<f64>,
    /// The highest acceptable latency at `percentile`.
    pub max_latency: Option<Duration>,
    /// The percentile that `max_latency` applies to, from 0 to 1.
    pub percentile: f64,
    /// The highest acceptable fraction of responses with each [status](quorate_types::status).
    pub max_status_rates: BTreeMap<u32, f64>,
}

/// Alert thresholds. `None` leaves a setting to the server.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Alerts {
    /// Fires with fewer healthy instances.
    pub min_healthy: Option<u32>,
    /// Fires above this fraction of failed calls.
    pub error_rate: Option<f64>,
    /// Fires below this fraction of calls that succeed.
    pub success_rate: Option<f64>,
    /// Fires above this fraction of calls that caller lists and limits refuse.
    pub refusal_rate: Option<f64>,
    /// Fires when the latency at `percentile` is above this.
    pub latency: Option<Duration>,
    /// The percentile that `latency` applies to, from 0 to 1.
    pub percentile: Option<f64>,
    /// The calls that `window` must have for the rates and the latency to count.
    pub min_calls: Option<u64>,
    /// The period over which the rates and the latency are measured.
    pub window: Option<Duration>,
    /// `for`: how long a condition must hold before its alert fires.
    pub pending: Option<Duration>,
    /// Added to the service's alerts.
    pub labels: BTreeMap<String, String>,
}
