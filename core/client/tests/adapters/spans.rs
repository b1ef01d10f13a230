//! Client spans, through a real OpenTelemetry SDK.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Mutex, Once};

use http::HeaderMap;
use opentelemetry::global;
use opentelemetry::trace::{SpanKind, Status};
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::{SdkTracerProvider, SpanData, SpanExporter};
use quorate::adapters::CallContext;
use quorate::adapters::tonic::channel;
use tonic::Code;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

use crate::policies::Governed;
use crate::provider::Speaks;
use crate::server::soon;

const PARENT: &str = "00f067aa0ba902b7";

/// The spans of all tests of this program: the tracer is global.
static SPANS: Mutex<Vec<SpanData>> = Mutex::new(Vec::new());

#[derive(Debug)]
struct Exporter;

impl SpanExporter for Exporter {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        SPANS.lock().unwrap().extend(batch);
        Ok(())
    }
}

/// Runs a call as if for an incoming request of a new trace, and returns the spans of that trace.
async fn traced(call: impl Future) -> Vec<SpanData> {
    static INSTALL: Once = Once::new();
    INSTALL.call_once(|| {
        global::set_tracer_provider(
            SdkTracerProvider::builder()
                .with_simple_exporter(Exporter)
                .build(),
        );
        global::set_text_map_propagator(TraceContextPropagator::new());
    });
    let trace = format!("{:032x}", fastrand::u128(1..));
    let mut headers = HeaderMap::new();
    headers.insert(
        "traceparent",
        format!("00-{trace}-{PARENT}-01").parse().unwrap(),
    );
    headers.insert("tracestate", "vendor=1".parse().unwrap());
    soon(CallContext::from_headers(&headers).scope(call)).await;
    let spans = SPANS.lock().unwrap();
    let own = spans
        .iter()
        .filter(|span| span.span_context.trace_id().to_string() == trace);
    own.cloned().collect()
}

#[track_caller]
fn assert_attributes(span: &SpanData, expected: &[(&str, &str)]) {
    let actual: BTreeMap<_, _> = span
        .attributes
        .iter()
        .map(|pair| (pair.key.as_str(), pair.value.to_string()))
        .collect();
    for (key, value) in expected {
        assert_eq!(
            actual.get(key).map_or("absent", String::as_str),
            *value,
            "{key}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_http_attempt_is_a_child_of_the_incoming_request() {
    let web = Governed::start(
        r#""call": {"attempts": 2}, "routes": [{"name": "main", "to": [{"subset": "old"}]}]"#,
    )
    .await;
    let providers = web.providers(Speaks::Http, &["1", "1"]).await;
    let spans = traced(web.send("GET", "/items?token=secret")).await;
    assert_eq!(
        (spans.len(), &*spans[0].name, &spans[0].status),
        (1, "GET", &Status::Unset)
    );
    assert_attributes(
        &spans[0],
        &[
            ("http.request.method", "GET"),
            ("url.full", "http://web/items"),
            ("server.address", "web"),
            ("network.peer.address", "127.0.0.1"),
            ("http.response.status_code", "200"),
            ("http.request.resend_count", "absent"),
            ("quorate.route", "main"),
            ("quorate.subset", "old"),
        ],
    );

    for provider in &providers {
        provider.behaviour.http.store(502, Ordering::SeqCst);
    }
    let spans = traced(web.send("GET", "/")).await;
    assert_attributes(
        &spans[1],
        &[("error.type", "502"), ("http.request.resend_count", "1")],
    );
    for span in &spans {
        assert_eq!(
            (&span.span_kind, &span.status),
            (&SpanKind::Client, &Status::error(""))
        );
        assert_eq!(span.parent_span_id.to_string(), PARENT);
        let sent = format!(
            "00-{}-{}-01",
            span.span_context.trace_id(),
            span.span_context.span_id()
        );
        let provider = providers
            .iter()
            .find(|provider| provider.header("traceparent").as_ref() == Some(&sent));
        assert_eq!(
            provider.unwrap().header("tracestate").as_deref(),
            Some("vendor=1")
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_grpc_span_ends_with_the_status_in_the_trailers() {
    let web = Governed::start(r#""routes": []"#).await;
    let providers = web.providers(Speaks::Grpc, &["1"]).await;
    let mut client = HealthClient::new(channel(&web.caller, "web").unwrap());
    let spans = traced(client.check(HealthCheckRequest::default())).await;
    assert_eq!(spans[0].name, "grpc.health.v1.Health/Check");
    assert_attributes(
        &spans[0],
        &[
            ("rpc.system.name", "grpc"),
            ("rpc.status_code", "OK"),
            ("error.type", "absent"),
        ],
    );

    providers[0]
        .behaviour
        .grpc
        .store(Code::NotFound as i32, Ordering::SeqCst);
    let spans = traced(async {
        let response = client.watch(HealthCheckRequest::default()).await;
        let mut stream = response.unwrap().into_inner();
        while let Ok(Some(_)) = stream.message().await {}
    })
    .await;
    assert_attributes(
        &spans[0],
        &[
            ("rpc.method", "grpc.health.v1.Health/Watch"),
            ("error.type", "NOT_FOUND"),
        ],
    );
}
