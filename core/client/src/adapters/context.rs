//! The baggage, trace context and labels that outgoing calls inherit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use http::HeaderMap;
use quorate_policy::baggage;

use crate::exchange::header_text;

pub(super) const TRACEPARENT: &str = "traceparent";
pub(super) const TRACESTATE: &str = "tracestate";

tokio::task_local! {
    static CURRENT: CallContext;
}

/// The context that the adapters add to outgoing calls: baggage with its lane, W3C trace context, labels, and the
/// headers that the policy of the service being served propagates.
///
/// The provider's layer sets it for each incoming request. A call uses the context in its request's extensions, or
/// else that of the enclosing [`scope`](Self::scope). A spawned task inherits none: wrap its future in
/// `CallContext::current().scope(..)`.
///
/// ```
/// # use quorate::adapters::CallContext;
/// # async fn call_shop() {}
/// # async fn example() {
/// CallContext::current().with_lane(Some("blue")).label("user", "7").scope(call_shop()).await;
/// # }
/// ```
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct CallContext {
    baggage: String,
    pub(super) traceparent: String,
    pub(super) tracestate: String,
    pub(super) labels: BTreeMap<String, String>,
    /// The request's headers that the policy's `propagate_headers` names.
    pub(super) propagated: Vec<(String, String)>,
    /// Whether a call in the context of the request being served has ended in a refusal.
    pub(super) refused: Option<Arc<AtomicBool>>,
}

impl CallContext {
    /// The context of the enclosing [`scope`](Self::scope), or an empty one.
    pub fn current() -> Self {
        Self::in_scope().unwrap_or_default()
    }

    pub(super) fn in_scope() -> Option<Self> {
        CURRENT.try_with(Self::clone).ok()
    }

    /// The baggage and trace context of an incoming request.
    pub fn from_headers(headers: &HeaderMap) -> Self {
        Self {
            baggage: baggage::merge("", &joined(headers, baggage::HEADER)),
            traceparent: joined(headers, TRACEPARENT),
            tracestate: joined(headers, TRACESTATE),
            ..Self::default()
        }
    }

    /// Sets the lane, or removes it. The rest of the baggage stays.
    pub fn with_lane(mut self, lane: Option<&str>) -> Self {
        self.baggage = baggage::with_lane(&self.baggage, lane);
        self
    }

    /// Sets a label for routes and sticky splits. Labels are not sent to the provider.
    pub fn label(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.labels.insert(key.into(), value.into());
        self
    }

    /// The value of the `baggage` header; empty if there is none.
    #[must_use]
    pub fn baggage(&self) -> &str {
        &self.baggage
    }

    /// The lane in the baggage.
    #[must_use]
    pub fn lane(&self) -> Option<String> {
        baggage::lane(&self.baggage).map(Into::into)
    }

    /// Runs a future with this context.
    pub fn scope<F: Future>(self, future: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, future)
    }
}

/// All headers of this name, as one list.
pub(super) fn joined(headers: &HeaderMap, name: &str) -> String {
    let values = headers.get_all(name).into_iter();
    let values: Vec<_> = values
        .map(|value| String::from_utf8_lossy(value.as_bytes()))
        .collect();
    values.join(",")
}

/// The headers of these names, as a policy sees them.
pub(super) fn named(headers: &HeaderMap, names: Vec<String>) -> Vec<(String, String)> {
    let with_value = |name: String| {
        let values = headers.get_all(&name).into_iter();
        let values: Vec<_> = values.map(|value| header_text(value.as_bytes())).collect();
        (name, values.join(","))
    };
    names.into_iter().map(with_value).collect()
}

/// Replaces a header. An empty or invalid value removes it.
pub(super) fn replace(headers: &mut HeaderMap, name: &'static str, value: &str) {
    match value.parse() {
        Ok(parsed) if !value.is_empty() => headers.insert(name, parsed),
        _ => headers.remove(name),
    };
}
