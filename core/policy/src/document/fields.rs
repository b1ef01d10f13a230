//! The fields of a document. The reader, the JSON Schema and the reference page all come from this table.

use std::time::Duration;

use quorate_balance::{Algorithm, BalancerConfig, Setting};

use super::scalar::{DAY, Scalar};
use super::shape::{Field, Role, Shape};
use super::{MAX_LIMITS, MAX_ROUTES, MAX_SUBSETS, MAX_TARGETS};

const MILLISECOND: Duration = Duration::from_millis(1);
const HOUR: Duration = Duration::from_secs(3600);
const MAX_COUNT: u64 = 1_000_000;
/// The maximum number of values in one condition, or of entries in a caller list.
const MAX_VALUES: usize = 256;
const MAX_LABELS: usize = 16;
/// The maximum number of headers in one condition, or in `propagate_headers`.
const MAX_HEADERS: usize = 16;

impl From<Scalar> for Shape {
    fn from(scalar: Scalar) -> Self {
        Self::Scalar(scalar)
    }
}

impl From<Vec<Field>> for Shape {
    fn from(fields: Vec<Field>) -> Self {
        Self::Object(fields, &[])
    }
}

impl Field {
    fn with(self, role: Role) -> Self {
        Self { role, ..self }
    }
}

fn field(name: &'static str, shape: impl Into<Shape>, help: &'static str) -> Field {
    Field {
        name,
        shape: shape.into(),
        role: Role::Optional,
        help,
    }
}

fn list(item: impl Into<Shape>, min: usize, max: usize) -> Shape {
    Shape::List(Box::new(item.into()), min, max)
}

fn map(key: Scalar, item: impl Into<Shape>, max: usize) -> Shape {
    Shape::Map(key, Box::new(item.into()), max)
}

fn choice(names: &[&'static str]) -> Scalar {
    Scalar::Choice(names.to_vec())
}

fn duration() -> Scalar {
    Scalar::Duration(MILLISECOND, DAY)
}

#[rustfmt::skip]
pub(super) fn document() -> Shape {
    let algorithm = field("algorithm", choice(&Algorithm::ALL.map(Algorithm::name)), "How instances are picked");
    let hash = field("hash", Scalar::Attribute, "The label or header whose value is a call's hash key, unless its pick has one");
    let slow_start = field("slow_start", settings("/balance/slow_start"), "The ramp-up of new instances");
    let fleet = field("fleet", Scalar::Boolean,
        "Eject an instance for all callers when it fails for many. Default: the value of `enabled`");
    Shape::from(vec![
        field("$schema", Scalar::Text, "For editors; ignored"),
        field("service", Scalar::Scope, "The called service, or `NAMESPACE/*` for a namespace's defaults")
            .with(Role::Required),
        field("balance", [vec![algorithm, hash], settings("/balance"), vec![slow_start]].concat(), "Load balancing"),
        field("breaker", settings("/breaker"), "The circuit breaker of each instance"),
        field("outlier", [settings("/outlier"), vec![fleet]].concat(), "Outlier ejection"),
        field("retry_budget", settings("/retry_budget"), "The bound on each caller's retries"),
        field("subsets", map(Scalar::Name, Scalar::Selector, MAX_SUBSETS), "Named groups of instances"),
        field("lanes", lanes(), "Routing by the `lane` in a call's baggage"),
        field("zones", zones(), "The order in which zones are used"),
        field("regions", regions(), "Failover to other regions"),
        field("call", call(), "Timeouts and retries"),
        field("routes", list(route(), 0, MAX_ROUTES), "The first route that matches applies"),
        field("callers", callers(), "The callers that providers admit"),
        field("limits", list(limit(), 0, MAX_LIMITS), "All limits that match apply"),
        field("propagate_headers", list(Scalar::PropagatedHeader, 0, MAX_HEADERS),
            "The service copies these from a request to the calls that it makes while serving it"),
        field("rollout", rollout(), "The plan for `quorate rollout start`"),
        field("alerts", alerts(), "Alert thresholds"),
    ])
}

/// Each balancer setting that a document can give, with the JSON pointer of its section and its name there.
pub(super) fn balancer_settings()
-> impl Iterator<Item = (&'static str, &'static str, &'static Setting)> {
    let sections = [
        ("slow_start_", "/balance/slow_start"),
        ("breaker_", "/breaker"),
        ("outlier_", "/outlier"),
        ("retry_budget_", "/retry_budget"),
        ("", "/balance"),
    ];
    // That one sizes a table that a balancer allocates once.
    let settings = Setting::ALL.iter().filter(|s| s.name != "max_outstanding");
    settings.filter_map(move |setting| {
        let name = setting.name.strip_suffix("_ms").unwrap_or(setting.name);
        (sections.iter())
            .find_map(|(prefix, section)| Some((*section, name.strip_prefix(prefix)?, setting)))
    })
}

fn settings(section: &str) -> Vec<Field> {
    let settings = balancer_settings().filter(|(other, ..)| *other == section);
    let fields = settings.map(|(_, name, setting)| {
        let Setting { least, most, .. } = *setting;
        let millis = |number: f64| Duration::from_millis(number as u64);
        let is_whole = || (BalancerConfig::default().set(setting.name, least + 0.5)).is_err();
        let scalar = match setting.name {
            "outlier_enabled" => return field(name, Scalar::Boolean, "Whether to eject outliers"),
            name if name.ends_with("_ms") => Scalar::Duration(millis(least), millis(most)),
            _ if is_whole() => Scalar::Count(least as u64, most as u64),
            _ => Scalar::Number(least, most),
        };
        field(name, scalar, setting.meaning)
    });
    fields.collect()
}

#[rustfmt::skip]
fn lanes() -> Vec<Field> {
    vec![
        field("label", Scalar::Key, "The metadata key that puts an instance in a lane. Default: `lane`"),
        field("missing", choice(&["base", "fail"]),
            "If the lane has no instance: use those in no lane, or fail the pick. Default: `base`"),
    ]
}

#[rustfmt::skip]
fn regions() -> Vec<Field> {
    vec![
        field("min_local", Scalar::Count(1, 1_000_000),
            "With fewer local instances that can take calls, the missing part of the calls leaves the region. Default: 1"),
        field("then", list(Scalar::Name, 0, 16), "The regions to use first, in order"),
        field("others", Scalar::Boolean, "Whether the remaining regions come last, or are never used. Default: true"),
    ]
}

#[rustfmt::skip]
fn zones() -> Vec<Field> {
    vec![
        field("prefer", choice(&["local", "none"]), "Whether the caller's zone comes first. Default: `local`"),
        field("then", list(Scalar::Key, 0, 16), "The next zones, in order"),
        field("others", Scalar::Boolean, "Whether the remaining zones come last, or are never used. Default: true"),
    ]
}

#[rustfmt::skip]
fn call() -> Vec<Field> {
    let outcomes = choice(&["connect_fail", "overloaded", "timeout", "fail"]);
    let max_attempts = u64::from(quorate_balance::MAX_REPICKS) + 1;
    vec![
        field("timeout", duration(), "For all attempts together"),
        field("try_timeout", duration(), "For one attempt"),
        field("attempts", Scalar::Count(1, max_attempts), "Including the first"),
        field("retry_on", list(outcomes, 0, 4), "The outcomes that are retried"),
        field("hedge", Scalar::Boolean, "Also send a late read, or a call that the program marks as safe to race, to another instance. Default: the adapter's setting"),
    ]
}

#[rustfmt::skip]
fn condition() -> Field {
    let path = vec![
        field("prefix", Scalar::Path, "Whole segments: `/a` matches `/a` and `/a/b`, but not `/ab`"),
        field("exact", Scalar::Path, "The whole path"),
    ];
    let fields = vec![
        field("caller", list(Scalar::Caller, 1, MAX_VALUES), "The calling service"),
        field("method", list(Scalar::Method, 1, MAX_VALUES), "The HTTP method"),
        field("path", list(Shape::Object(path, &["prefix", "exact"]), 1, MAX_VALUES),
            "The path, by either `prefix` or `exact`"),
        field("labels", map(Scalar::Key, list(Scalar::Text, 1, MAX_VALUES), MAX_LABELS), "Labels of the call"),
        field("headers", map(Scalar::Header, list(Scalar::HeaderValue, 1, MAX_VALUES), MAX_HEADERS),
            "Request headers or gRPC metadata"),
    ];
    field("match", fields, "Conditions that must all hold. Default: every call").with(Role::Condition)
}

#[rustfmt::skip]
fn route() -> Vec<Field> {
    let target = vec![
        field("subset", Scalar::Name, "A key of `subsets`").with(Role::Required),
        field("weight", Scalar::Weight, "The subset's share; required if there are several targets"),
    ];
    vec![
        field("name", Scalar::Name, "Unique among the routes").with(Role::Required),
        condition(),
        field("to", list(target, 1, MAX_TARGETS), "The targets. Default: all instances"),
        field("else", Scalar::Name, "The subset to use when all targets are empty"),
        field("sticky", Scalar::Sticky, "The label or header whose value decides the target. Default: random"),
        field("sticky_header", Scalar::Header, "The stored form of `sticky: headers.NAME`"),
        field("call", call(), "Overrides the top `call`, field by field"),
    ]
}

#[rustfmt::skip]
fn callers() -> Vec<Field> {
    vec![
        field("allow", list(Scalar::Caller, 0, MAX_VALUES), "If given, all other callers are denied"),
        field("deny", list(Scalar::Caller, 0, MAX_VALUES), "Takes precedence over `allow`"),
        field("verified", Scalar::Boolean, "true denies callers that no verified client certificate names; false trusts their header. A new allow or deny list needs it"),
        field("mode", choice(&["enforce", "audit"]), "`audit` only counts the calls to deny. Default: `enforce`"),
    ]
}

#[rustfmt::skip]
fn limit() -> Shape {
    let fields = vec![
        field("name", Scalar::Name, "Unique among the limits").with(Role::Required),
        condition(),
        field("rate", Scalar::Rate, "The sustained rate. A limit has either this or `concurrency`"),
        field("burst", Scalar::Count(1, MAX_COUNT),
            "Calls admitted at once after a pause. Default: the calls of one period of `rate`"),
        field("scope", choice(&["local", "fleet"]),
            "Whether `rate` is for each process, or for all together. Default: `local`"),
        field("concurrency", Scalar::Count(1, MAX_COUNT), "Calls in flight in each process"),
        field("per", Scalar::LimitKey, "Gives each value a limit of its own; not with `scope: fleet`")
            .with(Role::Condition),
        field("max_keys", Scalar::Count(1, 100_000), "Further values of `per` share one limit. Default: 10000"),
    ];
    Shape::Object(fields, &["rate", "concurrency"])
}

#[rustfmt::skip]
fn rollout() -> Vec<Field> {
    vec![
        field("route", Scalar::Name, "The route whose split changes; required, except in defaults"),
        field("subset", Scalar::Name, "The canary, one of that route's targets; required, except in defaults"),
        field("steps", list(Scalar::Percent, 1, 20), "The canary's rising shares. Default: 5, 25, 50, 100"),
        field("hold", duration(), "The minimum time at each step. Default: 5m"),
        field("min_calls", Scalar::Count(1, 1_000_000_000), "The minimum number of calls at each step. Default: 2000"),
        field("worse", Scalar::Number(1.1, 100.0), "The factor in failure rate that the test looks for. Default: 2"),
        field("slow", duration(), "Calls that take longer are compared like failures"),
        field("max_wait", duration(), "Pause if a step has no verdict this long after `hold`. Default: 30m"),
        field("max_error_rate", Scalar::Number(0.0, 1.0),
            "Roll back above this fraction of failed calls, unless stable is above it too"),
        field("max_latency", duration(), "The same for the latency at `percentile`"),
        field("percentile", Scalar::Percentile, "For `max_latency`. Default: 99"),
        field("max_status_rate", map(Scalar::Status, Scalar::Number(0.0, 1.0), 8),
            "The same for the fraction of responses with each status, such as `404: 1%`"),
    ]
}

#[rustfmt::skip]
fn alerts() -> Vec<Field> {
    vec![
        field("min_healthy", Scalar::Count(0, MAX_COUNT), "Alert if fewer instances can take calls, or a route has none; 0 turns it off"),
        field("error_rate", Scalar::Number(0.0, 1.0), "Alert above this fraction of failed calls"),
        field("success_rate", Scalar::Number(0.0, 1.0), "Alert if a smaller fraction of the calls succeeds; a call with any error status does not"),
        field("refusal_rate", Scalar::Number(0.0, 1.0), "Alert above this fraction of calls that caller lists and limits refuse"),
        field("latency", duration(), "Alert when the latency at `percentile` is above this"),
        field("percentile", Scalar::Percentile, "For `latency`. Default: 99"),
        field("min_calls", Scalar::Count(1, 1_000_000_000),
            "The calls that `window` needs for the rates and `latency` to count. Default: 20"),
        field("window", Scalar::Duration(MILLISECOND, HOUR),
            "The period that the rates and `latency` cover. Default: 6 traffic intervals"),
        field("for", Scalar::Duration(Duration::ZERO, DAY),
            "How long a condition must hold before its alert fires. Default: 3 traffic intervals"),
        field("labels", map(Scalar::AlertLabel, Scalar::Text, MAX_LABELS), "Added to the service's alerts"),
    ]
}
