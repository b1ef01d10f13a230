//! The provider's layer: caller lists, limits, and the context that it passes on.

use std::convert::Infallible;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Body;
use quorate::adapters::CallContext;
use quorate::adapters::tonic::channel;
use quorate::adapters::tower::{AdmitLayer, CallerSource};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;
use tower::{Layer, ServiceExt, service_fn};

use crate::policies::Governed;
use crate::provider::Speaks;
use crate::server::soon;

/// Sends a request through the layer to a handler that returns its context's baggage and its caller in headers.
async fn send(layer: &AdmitLayer, headers: &[(&str, &str)]) -> Response<impl Body + use<>> {
    let handler = service_fn(|request: Request<()>| async move {
        let context = CallContext::current();
        assert_eq!(
            request.extensions().get::<CallContext>().unwrap().baggage(),
            context.baggage()
        );
        let mut response = Response::builder().header("baggage", context.baggage());
        for caller in request.headers().get_all("quorate-caller") {
            response = response.header("caller", caller);
        }
        Ok::<_, Infallible>(response.body(Full::new(Bytes::from("ok"))).unwrap())
    });
    let request = headers
        .iter()
        .fold(Request::get("/items"), |request, (name, value)| {
            request.header(*name, *value)
        });
    soon(layer.layer(handler).oneshot(request.body(()).unwrap()))
        .await
        .unwrap()
}

fn layer_of(web: &Governed, callers: CallerSource) -> AdmitLayer {
    AdmitLayer::new(web.provider.clone(), "web", callers)
}

const SHOP: (&str, &str) = ("quorate-caller", "default/shop");
const LOAD_REPORT: &str = "endpoint-load-metrics-bin";
const GRPC: (&str, &str) = ("content-type", "application/grpc+proto");

#[tokio::test(flavor = "multi_thread")]
async fn caller_lists_use_the_certificate_instead_of_the_header() {
    let mut web =
        Governed::start(r#""callers": {"verified": false, "allow": ["shop"], "mode": "enforce"}"#)
            .await;
    let layer = layer_of(&web, CallerSource::unverified_header());
    assert_eq!(send(&layer, &[SHOP]).await.status(), 200);
    assert_eq!(
        send(&layer, &[("quorate-caller", "crawler")])
            .await
            .status(),
        403
    );
    assert_eq!(send(&layer, &[GRPC]).await.headers()["grpc-status"], "7");
    assert_eq!(
        send(&layer.clone().entry(|_| None), &[SHOP]).await.status(),
        403
    );
    let anonymous = layer_of(&web, CallerSource::certificate(|_| None));
    assert_eq!(send(&anonymous, &[SHOP]).await.status(), 403);
    let exempt = send(&anonymous.exempt(["/items"]), &[SHOP]).await;
    assert_eq!(exempt.headers().get("caller"), None);

    assert_eq!(
        send(&layer.clone().exempt(["/items"]), &[]).await.status(),
        200
    );
    assert_eq!(send(&layer.clone().exempt(["/"]), &[]).await.status(), 403);

    let mut parameters = rcgen::CertificateParams::default();
    let uri = "spiffe://quorate/ns/default/service/shop"
        .try_into()
        .unwrap();
    parameters.subject_alt_names.push(rcgen::SanType::URI(uri));
    let certificate = parameters.self_signed(&rcgen::KeyPair::generate().unwrap());
    let der = certificate.unwrap().der().to_vec();
    let verified = layer_of(&web, CallerSource::certificate(move |_| Some(der.clone())));
    let response = send(&verified, &[("quorate-caller", "crawler")]).await;
    assert_eq!(response.status(), 200);
    assert_eq!(response.headers()["caller"], "default/shop");

    web.apply(r#""callers": {"verified": true}"#).await;
    assert_eq!(send(&verified, &[]).await.status(), 200);
    assert_eq!(send(&layer, &[SHOP]).await.status(), 403);
}

#[tokio::test(flavor = "multi_thread")]
async fn limits_say_when_to_retry_and_count_a_response_until_its_body_is_dropped() {
    let mut web = Governed::start(r#""limits": [{"name": "busy", "concurrency": 1}]"#).await;
    let layer = layer_of(&web, CallerSource::unverified_header());
    let streaming = send(&layer, &[]).await.into_body();
    assert_eq!(streaming.size_hint().exact(), Some(2));
    assert_eq!(send(&layer, &[]).await.status(), 429);
    drop(streaming);
    assert_eq!(send(&layer, &[]).await.status(), 200);

    web.apply(r#""limits": [{"name": "fair", "rate": "1/h", "burst": 1, "per": "labels.user"}]"#)
        .await;
    let layer = layer.labels(|head| {
        vec![(
            "user".to_owned(),
            head.headers["user"].to_str().unwrap().to_owned(),
        )]
    });
    for user in ["1", "2"] {
        assert_eq!(send(&layer, &[("user", user)]).await.status(), 200);
    }
    let number = |value: &http::HeaderValue| value.to_str().unwrap().parse::<u32>().unwrap();
    let http = send(&layer, &[("user", "1")]).await;
    assert_eq!(http.status(), 429);
    assert!((3000..=3600).contains(&number(&http.headers()["retry-after"])));
    let grpc = send(&layer, &[("user", "1"), GRPC]).await;
    assert_eq!(grpc.headers()["grpc-status"], "8");
    assert!(number(&grpc.headers()["grpc-retry-pushback-ms"]) > 3_000_000);
    assert!(grpc.body().is_end_stream());
    assert_eq!(grpc.headers()["quorate-refused"], "limited");
    assert_eq!(grpc.headers()[LOAD_REPORT], "QhEKD3F1b3JhdGUucmVmdXNlZA");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_handler_gets_the_baggage_and_an_entry_point_decides_the_lane() {
    let web = Governed::start(r#""lanes": {"label": "lane"}"#).await;
    let layer = layer_of(&web, CallerSource::unverified_header());
    let baggage = [("baggage", "a=1"), ("baggage", "lane=red")];
    for (layer, expected) in [
        (layer.clone(), "lane=red,a=1"),
        (layer.clone().entry(|_| None), "a=1"),
        (layer.entry(|_| Some("blue".to_owned())), "lane=blue,a=1"),
    ] {
        assert_eq!(send(&layer, &baggage).await.headers()["baggage"], expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_grpc_status_that_passes_a_refusal_on_is_marked() {
    let web = Governed::start(r#""call": {"attempts": 1}"#).await;
    let providers = web.providers(Speaks::Grpc, &["1"]).await;
    let behaviour = &providers[0].behaviour;
    behaviour.grpc.store(8, Ordering::SeqCst);
    let downstream = HealthClient::new(channel(&web.caller, "web").unwrap());
    // A real handler has its status in only one of the two places.
    let handler = service_fn(move |_: Request<()>| {
        let mut downstream = downstream.clone();
        async move {
            let status = downstream
                .check(HealthCheckRequest::default())
                .await
                .unwrap_err();
            let (head, ()) = tonic::Status::new(status.code(), "")
                .into_http()
                .into_parts();
            let trailers = std::future::ready(Some(Ok(head.headers.clone())));
            let body = Full::new(Bytes::new()).with_trailers(trailers);
            Ok::<_, Infallible>(Response::from_parts(head, body))
        }
    });
    let relay = layer_of(&web, CallerSource::unverified_header()).layer(handler);
    for refuses in [true, false] {
        behaviour.refuses.store(refuses, Ordering::SeqCst);
        let response = soon(relay.clone().oneshot(Request::new(()))).await.unwrap();
        assert_eq!(response.headers().contains_key("quorate-refused"), refuses);
        let body = response.into_body().collect().await.unwrap();
        for name in ["quorate-refused", LOAD_REPORT] {
            assert_eq!(body.trailers().unwrap().contains_key(name), refuses);
        }
    }
}
