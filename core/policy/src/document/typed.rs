//! Turns a canonical document that passed all checks into a [`Policy`], and fills in the defaults.

use crate::header_text;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use quorate_balance::Outcome;
use quorate_types::{input, status};
use serde_json::Value;

use super::{fields, items, scalar, texts};
use crate::call::Attribute;
use crate::condition::{CallerPattern, Condition, PathMatch};
use crate::header::HeaderNames;
use crate::model::{
    Alerts, CallSettings, Callers, Lanes, Limit, LimitKey, LimitKind, MissingLane, Policy, Regions,
    Rollout, Route, Subset, Target, Zones,
};
use crate::overlay::BalancerOverlay;

/// `skipped` has the paths of the rules to leave out.
pub(super) fn policy(document: &Value, skipped: &[String]) -> Policy {
    let subset = |(name, selector): (&str, &Value)| {
        let selector = selector.as_str()?.parse().ok()?;
        let name = name.into();
        Some(Subset { name, selector })
    };
    let mut subsets: Vec<Subset> = entries(&document["subsets"]).filter_map(subset).collect();
    subsets.sort_by(|one, other| one.name.cmp(&other.name));

    let mut skipped_names = Vec::new();
    let [routes, limits] = ["routes", "limits"].map(|list| {
        let mut rules = Vec::new();
        for (index, rule) in items(&document[list]).enumerate() {
            if skipped.contains(&format!("{list}[{index}]")) {
                skipped_names.push(format!(
                    "{list}.{}",
                    text(&rule["name"]).unwrap_or_default()
                ));
            } else {
                rules.push(rule);
            }
        }
        rules.into_iter()
    });

    let call = call(&document["call"], CallSettings::default());
    let routes: Vec<_> = routes.filter_map(|r| route(r, &subsets, call)).collect();
    let limits: Vec<_> = limits.filter_map(limit).collect();
    let outlier = &document["outlier"];
    let hash = document["balance"]["hash"].as_str().and_then(attribute);
    Policy {
        balancer: balancer(document),
        fleet_ejection: outlier["fleet"]
            .as_bool()
            .unwrap_or(outlier["enabled"] != false),
        lanes: document.get("lanes").map(lanes),
        zones: document.get("zones").map(zones),
        regions: regions(&document["regions"]),
        callers: callers(&document["callers"]),
        headers: HeaderNames::new(
            &routes,
            hash.as_ref(),
            &limits,
            texts(&document["propagate_headers"]),
        ),
        rollout: rollout(&document["rollout"]),
        alerts: alerts(&document["alerts"]),
        skipped: skipped_names,
        hash,
        subsets,
        call,
        routes,
        limits,
    }
}

fn entries(map: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let entries = map.as_object().into_iter().flatten();
    entries.map(|(key, value)| (key.as_str(), value))
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}

fn strings(list: &Value) -> Vec<String> {
    texts(list).map(str::to_owned).collect()
}

fn count<T: TryFrom<u64>>(value: &Value) -> Option<T> {
    value.as_u64()?.try_into().ok()
}

fn duration(value: &Value) -> Option<Duration> {
    input::duration(value.as_str()?, None).ok()
}

/// Reads `labels.KEY` or `headers.NAME`.
fn attribute(text: &str) -> Option<Attribute> {
    Some(match text.split_once('.')? {
        ("labels", key) => Attribute::Label(key.to_owned()),
        (_, name) => Attribute::Header(name.to_owned()),
    })
}

fn patterns(list: &Value) -> Vec<CallerPattern> {
    texts(list).map(CallerPattern::from_canonical).collect()
}

fn balancer(document: &Value) -> BalancerOverlay {
    let sections = ["balance", "breaker", "outlier", "retry_budget"];
    if !sections.iter().any(|name| document.get(name).is_some()) {
        return BalancerOverlay::default();
    }
    let settings = fields::balancer_settings().filter_map(|(section, name, setting)| {
        // Unlike `Value::pointer`, this does not allocate.
        let mut keys = section.split('/').skip(1).chain([name]);
        let number = match keys.try_fold(document, Value::get)? {
            Value::Bool(flag) => u8::from(*flag).into(),
            Value::Number(number) => number.as_f64()?,
            other => duration(other)?.as_nanos() as f64 / 1e6,
        };
        Some((setting.name, number))
    });
    let algorithm = document["balance"]["algorithm"].as_str();
    BalancerOverlay {
        algorithm: algorithm.and_then(|name| name.parse().ok()),
        settings: settings.collect(),
    }
}

fn lanes(lanes: &Value) -> Lanes {
    Lanes {
        label: lanes["label"].as_str().unwrap_or("lane").to_owned(),
        missing: match lanes["missing"].as_str() {
            Some("fail") => MissingLane::Fail,
            _ => MissingLane::Base,
        },
    }
}

fn regions(regions: &Value) -> Regions {
    let min_local = regions["min_local"].as_u64();
    Regions {
        min_local: min_local.map_or(1, |count| count.clamp(1, u32::MAX.into()) as u32),
        then: (texts(&regions["then"]).map(str::to_ascii_lowercase)).collect(),
        others: regions["others"] != false,
    }
}

fn zones(zones: &Value) -> Zones {
    Zones {
        prefer_local: zones["prefer"] != "none",
        then: strings(&zones["then"]),
        others: zones["others"] != false,
    }
}

fn call(call: &Value, base: CallSettings) -> CallSettings {
    let outcomes = |list| texts(list).filter_map(|name| Outcome::from_name(name, None));
    CallSettings {
        timeout: duration(&call["timeout"]).or(base.timeout),
        try_timeout: duration(&call["try_timeout"]).or(base.try_timeout),
        attempts: count(&call["attempts"]).or(base.attempts),
        retry_on: (call.get("retry_on").map(|list| outcomes(list).collect())).or(base.retry_on),
        hedge: call["hedge"].as_bool().or(base.hedge),
    }
}

fn condition(condition: &Value) -> Condition {
    let decoded = |path: &Value| {
        let path = percent_decode_str(path.as_str()?);
        Some(path.decode_utf8_lossy().into_owned())
    };
    let path = |path: &Value| match decoded(&path["prefix"]) {
        Some(prefix) => Some(PathMatch::Prefix(prefix.trim_end_matches('/').to_owned())),
        None => decoded(&path["exact"]).map(PathMatch::Exact),
    };
    let values = |field, attribute: fn(String) -> Attribute| {
        let entries = entries(&condition[field]);
        entries.map(move |(key, values)| (attribute(key.to_owned()), strings(values)))
    };
    Condition {
        callers: patterns(&condition["caller"]),
        methods: strings(&condition["method"]),
        paths: items(&condition["path"]).filter_map(path).collect(),
        values: (values("labels", Attribute::Label))
            .chain(
                values("headers", Attribute::Header).map(|(name, it)| (name, both_spellings(it))),
            )
            .collect(),
    }
}

/// Adapters give a header's value as [`header_text`]; Envoy and a program's own calls give it as it is.
fn both_spellings(values: Vec<String>) -> Vec<String> {
    let encoded = values.iter().map(|value| header_text(value.as_bytes()));
    let encoded = Vec::from_iter(encoded.filter(|value| !values.contains(value)));
    [values, encoded].concat()
}

fn route(route: &Value, subsets: &[Subset], base: CallSettings) -> Option<Route> {
    let index = |name: &Value| subsets.iter().position(|subset| *name == *subset.name);
    let target = |target: &Value| {
        Some(Target {
            subset: index(&target["subset"])?,
            weight: count(&target["weight"]).unwrap_or(100),
        })
    };
    let label = |key| Attribute::Label(scalar::sticky_label(key).to_owned());
    let header = text(&route["sticky_header"]).map(Attribute::Header);
    Some(Route {
        name: route["name"].as_str()?.into(),
        condition: condition(&route["match"]),
        to: items(&route["to"]).map(target).collect::<Option<_>>()?,
        otherwise: index(&route["else"]),
        sticky: header.or(route["sticky"].as_str().map(label)),
        call: call(&route["call"], base),
        has_own_retry_on: route["call"].get("retry_on").is_some(),
    })
}

fn callers(callers: &Value) -> Callers {
    Callers {
        allow: callers.get("allow").map(patterns),
        deny: patterns(&callers["deny"]),
        verified: callers["verified"] == true,
        audit: callers["mode"] == "audit",
    }
}

fn limit(limit: &Value) -> Option<Limit> {
    let kind = match limit["rate"].as_str().and_then(scalar::rate) {
        Some((calls, period)) => LimitKind::Rate {
            per_second: calls / period.as_secs_f64(),
            burst: count(&limit["burst"]).unwrap_or(calls.ceil() as u32),
            fleet: limit["scope"] == "fleet",
        },
        None => LimitKind::Concurrency(count(&limit["concurrency"])?),
    };
    let per = |per: &str| match (per, attribute(per)) {
        (_, Some(attribute)) => LimitKey::Value(attribute),
        ("caller", _) => LimitKey::Caller,
        ("method", _) => LimitKey::Method,
        _ => LimitKey::Path,
    };
    Some(Limit {
        name: limit["name"].as_str()?.into(),
        condition: condition(&limit["match"]),
        kind,
        per: limit["per"].as_str().map(per),
        max_keys: count(&limit["max_keys"]).unwrap_or(10_000),
    })
}

fn rollout(rollout: &Value) -> Option<Rollout> {
    Some(Rollout {
        route: text(&rollout["route"])?,
        subset: text(&rollout["subset"])?,
        steps: match rollout.get("steps") {
            Some(steps) => items(steps).filter_map(count).collect(),
            None => vec![5, 25, 50, 100],
        },
        hold: duration(&rollout["hold"]).unwrap_or(Duration::from_secs(300)),
        min_calls: count(&rollout["min_calls"]).unwrap_or(2000),
        worse: rollout["worse"].as_f64().unwrap_or(2.0),
        slow: duration(&rollout["slow"]),
        max_wait: duration(&rollout["max_wait"]),
        max_error_rate: rollout["max_error_rate"].as_f64(),
        max_latency: duration(&rollout["max_latency"]),
        percentile: rollout["percentile"].as_f64().unwrap_or(99.0) / 100.0,
        max_status_rates: entries(&rollout["max_status_rate"])
            .filter_map(|(name, rate)| Some((status::parse(name)?, rate.as_f64()?)))
            .collect(),
    })
}

fn alerts(alerts: &Value) -> Alerts {
    let label = |(key, value): (&str, &Value)| Some((key.to_owned(), text(value)?));
    Alerts {
        min_healthy: count(&alerts["min_healthy"]),
        error_rate: alerts["error_rate"].as_f64(),
        success_rate: alerts["success_rate"].as_f64(),
        refusal_rate: alerts["refusal_rate"].as_f64(),
        latency: duration(&alerts["latency"]),
        percentile: alerts["percentile"].as_f64().map(|percent| percent / 100.0),
        min_calls: count(&alerts["min_calls"]),
        window: duration(&alerts["window"]),
        pending: duration(&alerts["for"]),
        labels: entries(&alerts["labels"]).filter_map(label).collect(),
    }
}
