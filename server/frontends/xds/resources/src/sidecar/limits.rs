//! A policy's limits: rates as Envoy's local rate limit filter, and concurrency as the circuit breaker of the program.

use std::time::Duration;

use quorate_policy::{
    CALLER_HEADER, Condition, Limit, LimitKey, LimitKind, PathMatch, Policy, REFUSED_HEADER,
};

use super::callers;
use crate::Dialect;
use crate::proto::core::RuntimeFractionalPercent;
use crate::proto::envoy::extensions::common::ratelimit::v3::LocalRateLimitDescriptor;
use crate::proto::envoy::extensions::common::ratelimit::v3::rate_limit_descriptor::Entry;
use crate::proto::envoy::extensions::filters::http::local_ratelimit::v3::LocalRateLimit;
use crate::proto::envoy::r#type::v3::{FractionalPercent, TokenBucket};
use crate::proto::hcm::{HttpFilter, LocalReplyConfig};
use crate::proto::route::rate_limit::Action;
use crate::proto::route::rate_limit::action::{ActionSpecifier, HeaderValueMatch, RequestHeaders};
use crate::proto::route::{HeaderMatcher, RateLimit};
use crate::proto::{Any, duration, pack};
use crate::proxy::http;
use crate::translate::matching::{header_name, matches, one_of};

/// The filters' names, and whether each has the limits of single callers or keys. These come first, so that the calls
/// that they reject use up nothing of the others.
const FILTERS: [(&str, bool); 2] = [
    ("envoy.filters.http.local_ratelimit.per_caller", true),
    ("envoy.filters.http.local_ratelimit", false),
];
const METHOD: &str = "quorate-handler-method";
const PATH: &str = "quorate-handler-path";
/// The headers that `inbound.lua` sets for limits only.
pub(super) const HEADERS: [&str; 2] = [METHOD, PATH];
/// The keys of a descriptor's entries. Envoy names the first.
const LIMIT_KEY: &str = "header_match";
const PER_KEY: &str = "per";
/// The slowest rate that Envoy's buckets have: one call a year.
const MIN_RATE: f64 = 1.0 / (365.0 * 86_400.0);

/// Each field that a sidecar does not enforce as an SDK does, and how it differs.
#[must_use]
pub fn unenforced(policy: &Policy) -> Vec<(String, &'static str)> {
    let gap = |limit: &Limit| {
        let reason = match limit.kind {
            LimitKind::Concurrency(_) if !covers_all_calls(limit) => {
                "a sidecar does not enforce a concurrency limit with match or per"
            }
            LimitKind::Rate { .. } if actions(limit).is_none() => {
                "a sidecar does not enforce it: it reads labels from headers, and no header can have this name"
            }
            LimitKind::Rate { fleet: true, .. } => {
                "sidecars divide the rate equally among the healthy instances, not by demand"
            }
            _ => return None,
        };
        Some((format!("limits.{}", limit.name), reason))
    };
    let propagation = (!policy.headers.propagated.is_empty()).then(|| {
        let reason =
            "a sidecar cannot tell which request causes a call; the program must copy the headers";
        ("propagate_headers".to_owned(), reason)
    });
    let limits = policy.limits.iter().filter_map(gap);
    limits.chain(propagation).collect()
}

/// The maximum number of calls in flight.
pub(super) fn concurrency(limits: &[Limit]) -> Option<u32> {
    let max = |limit: &Limit| match limit.kind {
        LimitKind::Concurrency(max) if covers_all_calls(limit) => Some(max),
        _ => None,
    };
    limits.iter().filter_map(max).min()
}

fn covers_all_calls(limit: &Limit) -> bool {
    limit.condition.is_empty() && limit.per.is_none()
}

/// Gives a call beyond the concurrency limit the status that SDKs send, instead of 503.
pub(super) fn overflow_is_429() -> LocalReplyConfig {
    http::local_reply(&["UO"], 429, None)
}

/// The filters, without limits of their own.
pub(super) fn filters() -> [HttpFilter; 2] {
    FILTERS.map(|(name, _)| http::filter(name, &unlimited()))
}

fn unlimited() -> LocalRateLimit {
    LocalRateLimit {
        stat_prefix: "limits".to_owned(),
        ..LocalRateLimit::default()
    }
}

/// Each filter's name and its configuration for a route, unless it has no rate limit.
pub(super) fn rates(limits: &[Limit], instances: usize) -> [Option<(String, Any)>; 2] {
    FILTERS.map(|(name, is_per_caller)| {
        let own = limits
            .iter()
            .filter(|it| it.is_per_caller() == is_per_caller);
        let mut config = configuration(own, instances)?;
        let mark = is_per_caller.then(|| http::header(REFUSED_HEADER, "limited"));
        config.response_headers_to_add.extend(mark);
        Some((name.to_owned(), pack(&config)))
    })
}

fn configuration<'a>(
    limits: impl Iterator<Item = &'a Limit>,
    instances: usize,
) -> Option<LocalRateLimit> {
    let always = RuntimeFractionalPercent {
        default_value: Some(FractionalPercent { numerator: 100 }),
    };
    let mut config = LocalRateLimit {
        // Envoy requires a bucket for the calls that match no limit.
        token_bucket: Some(bucket(u32::MAX.into(), u32::MAX)),
        always_consume_default_token_bucket: Some(false),
        filter_enabled: Some(always),
        filter_enforced: Some(always),
        rate_limited_as_resource_exhausted: true,
        ..unlimited()
    };
    for limit in limits {
        let (
            LimitKind::Rate {
                per_second,
                burst,
                fleet,
            },
            Some(actions),
        ) = (limit.kind, actions(limit))
        else {
            continue;
        };
        let shares = if fleet { instances.max(1) as u32 } else { 1 };
        let token_bucket = Some(bucket(
            per_second / f64::from(shares),
            burst.div_ceil(shares),
        ));
        let entries = [(LIMIT_KEY, &*limit.name), (PER_KEY, "")].map(|(key, value)| Entry {
            key: key.to_owned(),
            value: value.to_owned(),
        });
        // An entry without a value gives each value its own bucket. Calls without the header share the first.
        for length in 1..=actions.len() {
            config.descriptors.push(LocalRateLimitDescriptor {
                entries: entries[..length].to_vec(),
                token_bucket,
            });
        }
        if limit.per.is_some() {
            let keys = u32::try_from(limit.max_keys).ok();
            config.max_dynamic_descriptors = config.max_dynamic_descriptors.max(keys);
        }
        config.rate_limits.push(RateLimit { actions });
    }
    (!config.rate_limits.is_empty()).then_some(config)
}

/// Envoy refills continuously, but takes the rate as whole tokens for an interval of at least 50 ms.
fn bucket(per_second: f64, burst: u32) -> TokenBucket {
    let per_second = per_second.clamp(MIN_RATE, u32::MAX.into());
    let tokens = per_second.ceil();
    TokenBucket {
        max_tokens: burst.max(1),
        tokens_per_fill: Some(tokens as u32),
        fill_interval: Some(duration(Duration::from_secs_f64(tokens / per_second))),
    }
}

/// The steps that build the descriptor of a matching call. `None` if a label cannot be a header.
fn actions(limit: &Limit) -> Option<Vec<Action>> {
    let mut steps = vec![ActionSpecifier::HeaderValueMatch(HeaderValueMatch {
        descriptor_value: limit.name.to_string(),
        headers: headers(&limit.condition)?,
    })];
    if let Some(per) = &limit.per {
        steps.push(ActionSpecifier::RequestHeaders(RequestHeaders {
            header_name: match per {
                LimitKey::Caller => CALLER_HEADER.to_owned(),
                LimitKey::Method => METHOD.to_owned(),
                LimitKey::Path => PATH.to_owned(),
                LimitKey::Value(attribute) => header_name(attribute, Dialect::Envoy)?,
            },
            descriptor_key: PER_KEY.to_owned(),
            skip_if_absent: true,
        }));
    }
    let action = |step| Action {
        action_specifier: Some(step),
    };
    Some(steps.into_iter().map(action).collect())
}

/// At least one matcher, as Envoy requires.
fn headers(condition: &Condition) -> Option<Vec<HeaderMatcher>> {
    let mut methods = condition.methods.clone();
    if methods.iter().any(|method| method == "GET") {
        methods.push("HEAD".to_owned());
    }
    let mut headers = vec![match methods.is_empty() {
        true => matches(":method", ".*".to_owned()),
        false => one_of(":method", &methods),
    }];
    if !condition.callers.is_empty() {
        headers.extend(callers::matcher(&condition.callers));
    }
    if !condition.paths.is_empty() {
        let paths: Vec<String> = condition.paths.iter().map(path_regex).collect();
        headers.push(matches(PATH, paths.join("|")));
    }
    for (attribute, values) in &condition.values {
        headers.push(one_of(&header_name(attribute, Dialect::Envoy)?, values));
    }
    Some(headers)
}

/// Matches the form in which `handler_path` of `inbound.lua` writes these paths.
fn path_regex(path: &PathMatch) -> String {
    let (PathMatch::Exact(text) | PathMatch::Prefix(text)) = path;
    let encode = |byte: u8| match byte.is_ascii_alphanumeric() {
        true => char::from(byte.to_ascii_lowercase()).to_string(),
        false => format!("%{byte:02x}"),
    };
    let segments = text.split(['/', '\\']).filter(|part| !part.is_empty());
    let segments = segments.map(|part| part.bytes().map(encode).collect::<String>() + "/");
    let rest = if matches!(path, PathMatch::Prefix(_)) {
        ".*"
    } else {
        ""
    };
    format!("/{}{rest}", segments.collect::<String>())
}
