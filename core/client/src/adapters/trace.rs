//! Carries a trace from the put of a queue's item to its job.

use http::HeaderMap;

use super::context::{CallContext, TRACEPARENT, joined, replace};
use super::span;

/// The `traceparent` of the active span, or else of the request being served; empty if there is none.
pub(crate) fn current() -> String {
    let mut headers = HeaderMap::new();
    span::inject_active(&mut headers);
    Some(joined(&headers, TRACEPARENT))
        .filter(|header| !header.is_empty())
        .unwrap_or_else(|| CallContext::current().traceparent)
}

/// Runs `work` in that trace.
pub(crate) fn continuing<F: Future>(
    traceparent: Option<String>,
    work: F,
) -> impl Future<Output = F::Output> {
    let (mut context, mut headers) = (CallContext::current(), HeaderMap::new());
    if let Some(traceparent) = traceparent {
        replace(&mut headers, TRACEPARENT, &traceparent);
        (context.traceparent, context.tracestate) = (traceparent, String::new());
    }
    context.scope(span::with_parent(headers, work))
}
