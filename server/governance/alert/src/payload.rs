//! Alerts in JSON: for Alertmanager's API v2, for webhooks in Alertmanager's format, and for Quorate's own API.

use std::collections::BTreeMap;

use chrono::{DateTime, SecondsFormat};
use quorate_proto::v1::{Alert, Silence};
use serde::Serialize;
use serde_json::{Value, json};
use utoipa::ToSchema;
use xxhash_rust::xxh3::xxh3_64;

use crate::silence;

/// The `endsAt` of a firing alert in a webhook: Go's zero time.
const NO_END: &str = "0001-01-01T00:00:00Z";

/// The cluster that sends alerts.
#[derive(Clone, Debug)]
pub struct Source {
    /// The label `cluster`.
    pub cluster_id: u64,
    /// The sending member's client URL.
    pub url: String,
}

impl Source {
    /// The body of `POST /api/v2/alerts`. A firing alert has no end, so Alertmanager's `resolve_timeout` applies.
    pub fn for_alertmanager(&self, alerts: &[Alert]) -> Value {
        alerts.iter().map(|alert| self.posted(alert)).collect()
    }

    /// The body of a webhook, version 4, for alerts with the same name. `omitted` counts the group's other firing ones.
    pub fn for_webhook(&self, alerts: &[Alert], omitted: usize) -> Value {
        let status = |is_firing| if is_firing { "firing" } else { "resolved" };
        let listed = alerts.iter().map(|alert| {
            let mut one = self.posted(alert);
            let fingerprint = xxh3_64(one["labels"].to_string().as_bytes());
            one["fingerprint"] = format!("{fingerprint:016x}").into();
            one["status"] = status(alert.ends_at_ms == 0).into();
            if alert.ends_at_ms == 0 {
                one["endsAt"] = NO_END.into();
            }
            one
        });
        let name = alerts.first().map_or("", |alert| &alert.name);
        json!({
            "version": "4",
            "groupKey": format!("{{}}:{{alertname={name:?}}}"),
            "truncatedAlerts": omitted,
            "status": status(alerts.iter().any(|alert| alert.ends_at_ms == 0)),
            "receiver": "quorate",
            "groupLabels": {"alertname": name},
            "commonLabels": common(alerts.iter().map(|alert| self.labels(alert))),
            "commonAnnotations": common(alerts.iter().map(annotations)),
            "externalURL": self.url,
            "alerts": listed.collect::<Vec<_>>(),
        })
    }

    fn posted(&self, alert: &Alert) -> Value {
        let mut one = json!({
            "labels": self.labels(alert),
            "annotations": annotations(alert),
            "startsAt": time(alert.starts_at_ms),
            "generatorURL": format!("{}/v1/alerts", self.url),
        });
        if alert.ends_at_ms > 0 {
            one["endsAt"] = time(alert.ends_at_ms).into();
        }
        one
    }

    /// The alert's identity, so nothing in them depends on the member or the time.
    fn labels(&self, alert: &Alert) -> Pairs {
        let mut labels = Pairs::from([("severity".to_owned(), "warning".to_owned())]);
        labels.extend(alert.labels.clone());
        labels.insert("alertname".to_owned(), alert.name.clone());
        labels.insert("cluster".to_owned(), format!("{:x}", self.cluster_id));
        if let Some(service) = alert.service.clone() {
            labels.insert("namespace".to_owned(), service.namespace);
            labels.insert("service".to_owned(), service.name);
        }
        labels
    }
}

/// An alert that is firing, or in the history one that has resolved.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Alert)]
pub struct AlertDocument {
    name: String,
    /// Null if the alert concerns the cluster.
    #[schema(required)]
    namespace: Option<String>,
    /// Null if the alert concerns the cluster.
    #[schema(required)]
    service: Option<String>,
    /// The condition when it was last found to hold.
    summary: String,
    /// Unix time.
    starts_at_ms: u64,
    /// The policy's `alerts.labels`.
    labels: BTreeMap<String, String>,
    /// Unix time. Omitted while it fires.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    ends_at_ms: Option<u64>,
    /// The silence that covers it, or covered it when it resolved. Omitted if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    silence: Option<SilenceDocument>,
}

/// While a silence lasts, receivers are not notified that its alerts fire.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Silence)]
pub struct SilenceDocument {
    /// `*` for all, and for the alerts of the cluster.
    namespace: String,
    /// Null for any.
    #[schema(required)]
    service: Option<String>,
    /// The alert's name. Null for any.
    #[schema(required)]
    alert: Option<String>,
    /// Unix time.
    starts_at_ms: u64,
    ends_at_ms: u64,
    /// The authenticated user who set it.
    #[schema(required)]
    user: Option<String>,
    /// The author that the request named.
    #[schema(required)]
    by: Option<String>,
    #[schema(required)]
    why: Option<String>,
}

impl From<Silence> for SilenceDocument {
    fn from(wire: Silence) -> Self {
        let given = |text: String| Some(text).filter(|text| !text.is_empty());
        let ends_at_ms = silence::ends_at_ms(&wire);
        let (target, signature) = (
            wire.target.unwrap_or_default(),
            wire.signature.unwrap_or_default(),
        );
        Self {
            namespace: target.namespace,
            service: given(target.service),
            alert: given(target.alert),
            starts_at_ms: signature.at_ms,
            ends_at_ms,
            user: given(signature.user),
            by: given(signature.by),
            why: given(signature.why),
        }
    }
}

impl From<Alert> for AlertDocument {
    fn from(alert: Alert) -> Self {
        let (namespace, service) = alert.service.map(|key| (key.namespace, key.name)).unzip();
        Self {
            name: alert.name,
            namespace,
            service,
            summary: alert.summary,
            starts_at_ms: alert.starts_at_ms,
            labels: alert.labels,
            ends_at_ms: Some(alert.ends_at_ms).filter(|end| *end > 0),
            silence: alert.silence.map(Into::into),
        }
    }
}

/// The [`AlertDocument`] as a value.
pub fn to_json(alert: &Alert) -> Value {
    json!(AlertDocument::from(alert.clone()))
}

/// The alert of `quorate alerts test`.
pub fn test_alert(now_ms: u64) -> Alert {
    Alert {
        name: "TestAlert".to_owned(),
        summary: "a test of Quorate's alert delivery; nothing is wrong".to_owned(),
        starts_at_ms: now_ms,
        ..Alert::default()
    }
}

type Pairs = BTreeMap<String, String>;

fn annotations(alert: &Alert) -> Pairs {
    Pairs::from([("summary".to_owned(), alert.summary.clone())])
}

fn common(all: impl Iterator<Item = Pairs>) -> Pairs {
    let shared = all.reduce(|mut shared, next| {
        shared.retain(|name, value| next.get(name) == Some(value));
        shared
    });
    shared.unwrap_or_default()
}

fn time(unix_ms: u64) -> String {
    let time = DateTime::from_timestamp_millis(unix_ms as i64).unwrap_or_default();
    time.to_rfc3339_opts(SecondsFormat::Millis, true)
}
