//! The parts of a policy that a kind of client ignores or only approximates.

use quorate_balance::{Algorithm, BalancerConfig, Setting};
use quorate_policy::{Attribute, CallSettings, Policy, Route};

use crate::Dialect;
use crate::translate::matching::header_name;
use crate::translate::retries::{is_declared_safe, retries};

/// A field of a policy that does not work as it does in an SDK.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The field's path in the document, with routes by name: `routes.main.sticky`.
    pub field: String,
    /// A description of the client's actual behaviour.
    pub reason: &'static str,
}

const IGNORED: &str = "ignored";
const EJECTS: &str = "ignored; consecutive failures eject an instance for outlier.ejection";

/// The balancer settings that a client lacks: the setting, its field, and the effect in Envoy and in gRPC.
#[rustfmt::skip]
const SETTINGS: [(&str, &str, Option<&str>, &str); 15] = [
    ("panic_threshold", "balance.panic_threshold", None, IGNORED),
    ("slow_start_window_ms", "balance.slow_start.window", None, IGNORED),
    ("slow_start_aggression", "balance.slow_start.aggression", None, IGNORED),
    ("slow_start_least", "balance.slow_start.least", None, IGNORED),
    ("breaker_consecutive_failures", "breaker.consecutive_failures", Some("ejects the instance for outlier.ejection, within outlier.max_ejected"), IGNORED),
    ("breaker_connect_failure_counts", "breaker.connect_failure_counts", Some("ignored; a connection failure counts once"), IGNORED),
    ("breaker_failure_rate", "breaker.failure_rate", Some("ignored; use outlier.failure_rate"), "ignored; use outlier.failure_rate"),
    ("breaker_min_requests", "breaker.min_requests", Some(IGNORED), IGNORED),
    ("breaker_backoff_ms", "breaker.backoff", Some(EJECTS), IGNORED),
    ("breaker_max_backoff_ms", "breaker.max_backoff", Some(EJECTS), IGNORED),
    ("breaker_jitter", "breaker.jitter", Some(EJECTS), IGNORED),
    ("breaker_probe_timeout_ms", "breaker.probe_timeout", Some("ignored; there are no probe requests"), IGNORED),
    ("outlier_jitter", "outlier.jitter", None, IGNORED),
    ("retry_budget_ratio", "retry_budget.ratio", Some("applies to the requests in flight, not to those of the last 10 s"), IGNORED),
    ("retry_budget_per_second", "retry_budget.per_second", Some("is the number of retries in flight that is always allowed"), IGNORED),
];

/// The gaps of a policy for a kind of client, in the order of the document. Only fields that the policy sets count.
#[must_use]
pub fn gaps(policy: &Policy, dialect: Dialect) -> Vec<Gap> {
    let mut list = calling(policy, dialect);
    list.provider_side();
    list.gaps
}

/// The fields of [`gaps`] that are the caller's own to obey.
#[must_use]
pub fn ignored_by_caller(policy: &Policy, dialect: Dialect) -> Vec<String> {
    let gaps = calling(policy, dialect).gaps.into_iter();
    let mut fields: Vec<_> = gaps.map(|gap| gap.field).collect();
    fields.dedup();
    fields
}

fn calling(policy: &Policy, dialect: Dialect) -> List<'_> {
    let mut list = List {
        policy,
        dialect,
        gaps: Vec::new(),
    };
    list.balancer();
    if policy.zones.is_some() && dialect == Dialect::Grpc {
        let reason = "instances that fail move no calls to the next zone until none is connected";
        list.add("zones", reason);
    }
    list.call("call", &policy.call, None);
    for route in &policy.routes {
        list.route(route);
    }
    list
}

struct List<'a> {
    policy: &'a Policy,
    dialect: Dialect,
    gaps: Vec<Gap>,
}

impl List<'_> {
    fn add(&mut self, field: impl Into<String>, reason: &'static str) {
        let field = field.into();
        self.gaps.push(Gap { field, reason });
    }

    fn balancer(&mut self) {
        let reason = algorithm(self.policy).and_then(|it| match (it, self.dialect) {
            (Algorithm::WeightedRoundRobin, _) => None,
            (Algorithm::WeightedRandom, _) | (Algorithm::P2c, Dialect::Grpc) => {
                Some("weighted round robin is used instead")
            }
            (Algorithm::P2c, Dialect::Envoy) => Some("compares requests in flight, not latency"),
            (Algorithm::Maglev, _) => {
                Some("hashes the header quorate-hash, to other instances than an SDK does")
            }
        });
        if let Some(reason) = reason {
            self.add("balance.algorithm", reason);
        }
        if self.policy.hash.is_some() {
            let reason = "needs the algorithm maglev, and hashes the header of that name to other instances than an SDK does";
            self.add("balance.hash", reason);
        }
        for (name, field, envoy, grpc) in SETTINGS {
            let reason = match self.dialect {
                Dialect::Envoy => envoy,
                Dialect::Grpc => Some(grpc),
            };
            if let Some(reason) = reason.filter(|_| is_set(self.policy, name)) {
                self.add(field, reason);
            }
        }
    }

    /// Adds the gaps of call settings. For a route, only the settings that differ from the top-level `call` count.
    fn call(&mut self, field: &str, call: &CallSettings, route: Option<&Route>) {
        let inherited = route.map(|_| self.policy.call).unwrap_or_default();
        let has_retry_on = route.map_or(call.retry_on.is_some(), |it| it.has_own_retry_on);
        let has_attempts = call.attempts != inherited.attempts;
        let has_try_timeout = call.try_timeout != inherited.try_timeout;
        let has_hedge = call.hedge == Some(true) && call.hedge != inherited.hedge;
        let is_safe = route.is_some_and(is_declared_safe);
        let [overloaded, timeout, fail] =
            ["overloaded", "timeout", "fail"].map(|outcome| retries(call, outcome));
        let repeats = overloaded || timeout || fail;
        let cases: &[(bool, &str, &'static str)] = match self.dialect {
            Dialect::Envoy => &[
                (
                    has_retry_on && overloaded != fail,
                    "retry_on",
                    "a 503 is retried with or without Retry-After",
                ),
                (
                    has_retry_on && timeout != fail && call.try_timeout.is_some(),
                    "retry_on",
                    "both a broken connection and the end of try_timeout are retried",
                ),
                (
                    has_hedge,
                    "hedge",
                    "the copy is sent after try_timeout; without that, none is",
                ),
            ],
            Dialect::Grpc => &[
                (has_try_timeout, "try_timeout", IGNORED),
                (has_hedge, "hedge", IGNORED),
                (
                    is_safe && repeats && call.attempts.is_none_or(|it| it > 5),
                    "attempts",
                    "at most 5",
                ),
                (
                    is_safe && fail,
                    "retry_on",
                    "fail covers UNAVAILABLE and INTERNAL, but not UNKNOWN or DATA_LOSS",
                ),
                (
                    !is_safe && repeats && (has_retry_on || has_attempts),
                    if has_retry_on { "retry_on" } else { "attempts" },
                    "a call that was sent is retried only on a route with match.method and its own retry_on",
                ),
            ],
        };
        for &(_, name, reason) in cases.iter().filter(|(is_gap, ..)| *is_gap) {
            self.add(format!("{field}.{name}"), reason);
        }
    }

    fn route(&mut self, route: &Route) {
        let field = |name: &str| format!("routes.{}.{name}", route.name);
        let dialect = self.dialect;
        let is_header = |attribute: &Attribute| header_name(attribute, dialect).is_some();
        for (attribute, _) in &route.condition.values {
            let (name, reason) = match (attribute, is_header(attribute)) {
                (Attribute::Header(_), true) => continue,
                (Attribute::Header(name), false) => (
                    format!("match.headers.{name}"),
                    "is hidden from gRPC's routes, so the route never matches",
                ),
                (Attribute::Label(key), true) => (
                    format!("match.labels.{key}"),
                    "is read from the request header of that name",
                ),
                (Attribute::Label(key), false) => (
                    format!("match.labels.{key}"),
                    "cannot be read from a request header, so the route never matches",
                ),
            };
            self.add(field(&name), reason);
        }
        if route.otherwise.is_some() {
            let reason = "applies when no instance of the targets is up, not when their calls fail";
            self.add(field("else"), reason);
        }
        if let Some(key) = &route.sticky {
            let reason = if dialect == Dialect::Grpc || !is_header(key) {
                "ignored; the split is random"
            } else if algorithm(self.policy) == Some(Algorithm::Maglev) {
                "hashes the request header of that name, which then also decides the instance"
            } else {
                "hashes the request header of that name, to other subsets than an SDK does"
            };
            self.add(field("sticky"), reason);
        }
        self.call(&field("call"), &route.call, Some(route));
    }

    fn provider_side(&mut self) {
        let policy = self.policy;
        let reason = match self.dialect {
            Dialect::Envoy => "enforced only by a provider's SDK or sidecar",
            Dialect::Grpc => {
                "enforced only by a provider's SDK or sidecar; the caller must send quorate-caller itself"
            }
        };
        if policy.callers.has_rules() {
            self.add("callers", reason);
        }
        if policy.callers.verified {
            let reason = match self.dialect {
                Dialect::Envoy => {
                    "only a gateway or a sidecar presents a certificate, to instances with mtls=true"
                }
                Dialect::Grpc => {
                    "the program's own channel credentials must have its client certificate"
                }
            };
            self.add("callers.verified", reason);
        }
        if !policy.limits.is_empty() {
            self.add("limits", reason);
        }
        let reason = "does not see this client's calls, because its load reports have no latency";
        if let Some(plan) = &policy.rollout {
            let is_grpc = self.dialect == Dialect::Grpc;
            let cases = [
                (
                    is_grpc && policy.limits.iter().any(|limit| !limit.shows_overload()),
                    "rollout",
                    "leaves out this client's calls if its load reports count the rejections by a fleet limit or a limit per caller or key as errors, as Node's do",
                ),
                (plan.slow.is_some(), "rollout.slow", reason),
                (plan.max_latency.is_some(), "rollout.max_latency", reason),
                (
                    is_grpc && !plan.max_status_rates.is_empty(),
                    "rollout.max_status_rate",
                    "does not see this client's statuses; each but OK counts as an error",
                ),
            ];
            for (_, field, reason) in cases.into_iter().filter(|(is_gap, ..)| *is_gap) {
                self.add(field, reason);
            }
        }
        if policy.alerts.latency.is_some() {
            self.add("alerts.latency", reason);
        }
    }
}

/// The algorithm that the policy sets: one that does not depend on the caller's own.
fn algorithm(policy: &Policy) -> Option<Algorithm> {
    let [first, second] = [Algorithm::P2c, Algorithm::Maglev].map(|algorithm| {
        let own = BalancerConfig {
            algorithm,
            ..BalancerConfig::default()
        };
        policy.balancer.apply(&own).algorithm
    });
    (first == second).then_some(first)
}

/// Whether the policy gives a balancer setting, even at its default: the caller's own value then makes no difference.
fn is_set(policy: &Policy, name: &str) -> bool {
    let over = |number| {
        let mut own = BalancerConfig::default();
        own.set(name, number).ok()?;
        Some(policy.balancer.apply(&own))
    };
    let mut settings = Setting::ALL.iter();
    settings.any(|it| it.name == name && over(it.least) == over(it.most))
}
