//! One client span per attempt, by OpenTelemetry's conventions for HTTP and RPC, through the program's global tracer
//! and propagator.

use http::{HeaderMap, HeaderName};
use opentelemetry::global::{self, get_text_map_propagator};
use opentelemetry::propagation::{Extractor, Injector};
use opentelemetry::trace::{SpanKind, Status, TraceContextExt, Tracer};
use opentelemetry::{Context, KeyValue};
use quorate_balance::Outcome;
use quorate_policy::baggage;
use quorate_types::ServiceKey;
use quorate_types::status::GRPC_NAMES;

use super::context::joined;
use super::outgoing::{Outgoing, Protocol};
use crate::discovery::Pick;

/// Dropping it ends the span without an error, as the conventions ask for a cancelled call.
pub(super) struct Span {
    context: Context,
    protocol: Protocol,
}

impl Span {
    /// Starts the span of the attempt that follows `resends` others, and puts its trace context into `headers`. Its
    /// parent is the active span, or else the one that the headers name.
    pub(super) fn start(
        service: &ServiceKey,
        call: &Outgoing,
        pick: &Pick,
        resends: usize,
        headers: Option<&mut HeaderMap>,
    ) -> Self {
        let mut headers = headers.map(Headers);
        let parent = match (&headers, Context::current()) {
            (Some(headers), current) if !current.has_active_span() => {
                get_text_map_propagator(|propagator| {
                    propagator.extract_with_context(&current, headers)
                })
            }
            (_, current) => current,
        };
        let (name, mut attributes) = of_call(service, call, resends);
        attributes.extend(of_pick(service, pick));
        let tracer = global::tracer("quorate");
        let builder = tracer.span_builder(name).with_kind(SpanKind::Client);
        let span = builder
            .with_attributes(attributes)
            .start_with_context(&tracer, &parent);
        let context = parent.with_span(span);
        if let Some(headers) = &mut headers {
            let own = joined(headers.0, baggage::HEADER);
            get_text_map_propagator(|propagator| propagator.inject_context(&context, headers));
            // The tracer's baggage is already merged into the request's.
            super::context::replace(headers.0, baggage::HEADER, &own);
        }
        Self {
            context,
            protocol: call.protocol,
        }
    }

    /// `status` is the HTTP status or gRPC code of the response, if there was one.
    pub(super) fn end(self, outcome: Outcome, status: Option<u16>) {
        let span = self.context.span();
        let error = match (self.protocol, status) {
            (Protocol::Grpc, _) => {
                let code = status.unwrap_or(if outcome == Outcome::Timeout { 4 } else { 14 });
                let name = GRPC_NAMES.get(usize::from(code)).unwrap_or(&"UNKNOWN");
                span.set_attribute(KeyValue::new("rpc.status_code", *name));
                (code != 0).then(|| (*name).to_owned())
            }
            (_, Some(status)) => {
                span.set_attribute(KeyValue::new(
                    "http.response.status_code",
                    i64::from(status),
                ));
                (status >= 400).then(|| status.to_string())
            }
            (_, None) => (outcome != Outcome::Ok).then(|| outcome.name().to_owned()),
        };
        if let Some(error) = error.filter(|_| outcome != Outcome::Cancelled) {
            span.set_attribute(KeyValue::new("error.type", error));
            span.set_status(Status::error(""));
        }
        span.end();
    }
}

/// Writes the trace context of the active span, if there is one.
pub(super) fn inject_active(headers: &mut HeaderMap) {
    get_text_map_propagator(|propagator| propagator.inject(&mut Headers(headers)));
}

/// Runs `work` with the span that the headers name as the parent of its own.
pub(super) fn with_parent<F: Future>(
    mut headers: HeaderMap,
    work: F,
) -> impl Future<Output = F::Output> {
    let parent = get_text_map_propagator(|propagator| propagator.extract(&Headers(&mut headers)));
    opentelemetry::trace::FutureExt::with_context(work, parent)
}

/// The span's name and the protocol's attributes. The URL has no query, which can hold secrets.
fn of_call(service: &ServiceKey, call: &Outgoing, resends: usize) -> (String, Vec<KeyValue>) {
    let scheme = match call.protocol {
        Protocol::Unknown => return (service.name().to_owned(), Vec::new()),
        Protocol::Grpc => {
            let method = call.path.trim_start_matches('/').to_owned();
            let system = KeyValue::new("rpc.system.name", "grpc");
            return (
                method.clone(),
                vec![system, KeyValue::new("rpc.method", method)],
            );
        }
        Protocol::Http => "http",
        Protocol::Https => "https",
    };
    let method = call.method.clone().unwrap_or_default().to_string();
    let mut attributes = vec![
        KeyValue::new("http.request.method", method.clone()),
        KeyValue::new(
            "url.full",
            format!("{scheme}://{}{}", service.name(), call.path),
        ),
    ];
    if resends > 0 {
        attributes.push(KeyValue::new("http.request.resend_count", resends as i64));
    }
    (method, attributes)
}

fn of_pick(service: &ServiceKey, pick: &Pick) -> impl Iterator<Item = KeyValue> {
    let (host, port) = pick.address().rsplit_once(':').unzip();
    let port: Option<i64> = port.and_then(|port| port.parse().ok());
    let texts = [
        ("server.address", Some(service.name())),
        ("service.peer.name", Some(service.name())),
        (
            "network.peer.address",
            host.map(|host| host.trim_matches(['[', ']'])),
        ),
        ("quorate.instance.id", Some(pick.id())),
        ("quorate.route", pick.route()),
        ("quorate.subset", pick.subset()),
        ("quorate.lane", pick.lane()),
        ("quorate.fallback", pick.fallback().map(|why| why.name())),
    ];
    let texts = texts.map(|(key, text)| Some(KeyValue::new(key, text?.to_owned())));
    let ports = ["server.port", "network.peer.port"].map(|key| Some(KeyValue::new(key, port?)));
    texts.into_iter().chain(ports).flatten()
}

/// The baggage that the program's propagator would send now.
pub(super) fn baggage() -> String {
    let mut headers = HeaderMap::new();
    inject_active(&mut headers);
    joined(&headers, baggage::HEADER)
}

struct Headers<'a>(&'a mut HeaderMap);

impl Injector for Headers<'_> {
    fn set(&mut self, key: &str, value: String) {
        if let (Ok(name), Ok(value)) = (
            HeaderName::try_from(key),
            http::HeaderValue::try_from(value),
        ) {
            if value.is_empty() {
                self.0.remove(name);
            } else {
                self.0.insert(name, value);
            }
        }
    }
}

impl Extractor for Headers<'_> {
    fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key)?.to_str().ok()
    }

    fn keys(&self) -> Vec<&str> {
        self.0.keys().map(HeaderName::as_str).collect()
    }
}
