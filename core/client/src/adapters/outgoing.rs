//! An outgoing request as a traffic policy sees it, and the headers that every adapter adds to it.

use http::{HeaderMap, HeaderName, Method};
use quorate_policy::{CALLER_HEADER, baggage};

use super::context::{CallContext, TRACEPARENT, TRACESTATE, joined, replace};
use super::span;
use crate::Client;
use crate::exchange::OwnedCall;

/// The parts of an HTTP request that an adapter reads and changes.
#[derive(Debug)]
pub struct RequestHead<'a> {
    pub(super) method: Method,
    pub(super) is_https: bool,
    pub(super) path: String,
    pub(super) context: Option<CallContext>,
    pub(super) headers: &'a mut HeaderMap,
}

impl<'a, B> From<&'a mut http::Request<B>> for RequestHead<'a> {
    fn from(request: &'a mut http::Request<B>) -> Self {
        Self {
            method: request.method().clone(),
            is_https: request.uri().scheme_str() == Some("https"),
            path: request.uri().path().to_owned(),
            context: request.extensions().get().cloned(),
            headers: request.headers_mut(),
        }
    }
}

#[cfg(feature = "reqwest")]
impl<'a> From<&'a mut reqwest::Request> for RequestHead<'a> {
    fn from(request: &'a mut reqwest::Request) -> Self {
        Self {
            method: request.method().clone(),
            is_https: request.url().scheme() == "https",
            path: request.url().path().to_owned(),
            context: None,
            headers: request.headers_mut(),
        }
    }
}

/// The protocol of a call, for its spans.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Http,
    Https,
    #[cfg_attr(not(feature = "tonic"), allow(dead_code))]
    Grpc,
    /// A tower request that is not HTTP.
    Unknown,
}

/// The attributes of a call, which all its attempts share.
pub(super) struct Outgoing {
    #[cfg_attr(not(feature = "opentelemetry"), allow(dead_code))]
    pub(super) protocol: Protocol,
    pub(super) method: Option<Method>,
    pub(super) path: String,
    baggage: String,
    pub(super) context: CallContext,
}

impl Outgoing {
    /// Reads the request, and adds the caller's name and the context's headers to it.
    pub(super) fn prepare(client: &Client, mut head: Option<RequestHead<'_>>) -> Self {
        let own = head.as_mut().and_then(|head| head.context.take());
        let context = own.or_else(CallContext::in_scope);
        let inherited = match &context {
            // The tracer may still have a lane that the entry point has removed.
            Some(context) => baggage::merge(
                context.baggage(),
                &baggage::with_lane(&span::baggage(), None),
            ),
            None => span::baggage(),
        };
        let mut outgoing = Self {
            protocol: Protocol::Unknown,
            method: None,
            path: String::new(),
            baggage: inherited,
            context: context.unwrap_or_default(),
        };
        if let Some(head) = head {
            outgoing.add_headers(client, head.headers);
            outgoing.protocol = if head.is_https {
                Protocol::Https
            } else {
                Protocol::Http
            };
            (outgoing.method, outgoing.path) = (Some(head.method), head.path);
        }
        outgoing
    }

    fn add_headers(&mut self, client: &Client, headers: &mut HeaderMap) {
        let own = joined(headers, baggage::HEADER);
        if self.baggage.is_empty() {
            self.baggage = own;
        } else {
            self.baggage = baggage::merge(&own, &self.baggage);
            replace(headers, baggage::HEADER, &self.baggage);
        }
        if !headers.contains_key(TRACEPARENT) && !self.context.traceparent.is_empty() {
            replace(headers, TRACEPARENT, &self.context.traceparent);
            replace(headers, TRACESTATE, &self.context.tracestate);
        }
        for (name, value) in &self.context.propagated {
            if let (Ok(name), Ok(value)) = (HeaderName::try_from(name), value.parse()) {
                headers.entry(name).or_insert(value);
            }
        }
        // Also without a name: a proxy that copies its incoming headers must not pass as its own caller.
        let caller = client.caller().unwrap_or_default();
        replace(headers, CALLER_HEADER, &caller);
    }

    pub(super) fn call(&self, headers: Vec<(String, String)>) -> OwnedCall {
        OwnedCall {
            method: self.method.as_ref().map_or("", Method::as_str).to_owned(),
            path: self.path.clone(),
            baggage: self.baggage.clone(),
            labels: self.context.labels.clone().into_iter().collect(),
            headers,
            ..OwnedCall::default()
        }
    }
}
