//! The reqwest adapter changes nothing but the address: each request is sent by name and with the bare client.

use std::convert::Infallible;

use axum::extract::Request;
use bytes::Bytes;
use futures::{StreamExt, stream};
use http::{HeaderMap, Method, StatusCode};
use http_body_util::StreamBody;
use hyper::body::Frame;
use quorate::Registration;
use quorate::adapters::reqwest::Caller;
use reqwest::{Body, RequestBuilder, Response};
use tokio::net::TcpListener;
use tokio::sync::mpsc;

use crate::server::{Server, soon};

type Received = (String, HeaderMap, Bytes);

/// Starts a provider that records each request, and responds to `/STATUS` with that status.
async fn provider(received: mpsc::Sender<Received>) -> String {
    let handle = move |request: Request| async move {
        let (mut head, body) = request.into_parts();
        let body = axum::body::to_bytes(body, 100).await.unwrap();
        let status: StatusCode = head.uri.path()[1..].parse().unwrap_or(StatusCode::OK);
        head.headers.remove("host");
        head.headers.remove("quorate-caller");
        // Another test of this process may have installed a tracer.
        head.headers.remove("traceparent");
        head.headers.remove("tracestate");
        // After a redirect, it has the instance's address.
        head.headers.remove("referer");
        let line = format!("{} {}", head.method, head.uri);
        received.try_send((line, head.headers, body)).unwrap();
        (status, [("location", "/target")], "response")
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(handle)).into_future());
    address
}

fn streamed(waits: bool) -> Body {
    let frames = stream::iter(["a", "b"]).then(move |part| async move {
        if waits && part == "b" {
            tokio::task::yield_now().await;
        }
        Ok::<_, Infallible>(Frame::data(Bytes::from(part)))
    });
    Body::wrap(StreamBody::new(frames))
}

fn with_body(request: RequestBuilder, kind: &str) -> RequestBuilder {
    match kind {
        "none" => request,
        "empty" => request.body(""),
        "bytes" => request.body("é"),
        "stream" => request.body(streamed(false)),
        // As `RequestBuilder::multipart` builds it, whose feature the workspace does not enable.
        _ => request
            .header("content-type", "multipart/form-data; boundary=x")
            .header("content-length", "2")
            .body(streamed(kind == "form with a file")),
    }
}

async fn result(response: Response) -> (StatusCode, String, HeaderMap, Bytes) {
    let (status, path) = (response.status(), response.url().path().to_owned());
    let mut headers = response.headers().clone();
    headers.remove("date");
    (status, path, headers, response.bytes().await.unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn each_attempt_sends_what_the_bare_client_sends() {
    let server = Server::start().await;
    let registrar = server.client();
    let (sender, mut receiver) = mpsc::channel(16);
    let mut take = || std::iter::from_fn(|| receiver.try_recv().ok()).collect::<Vec<Received>>();
    let addresses = [provider(sender.clone()).await, provider(sender).await];
    let mut kept = Vec::new();
    for address in &addresses {
        let registration = Registration::new("web", address.as_str());
        kept.push(soon(registrar.register(registration)).await.unwrap());
    }
    let client = server
        .builder()
        .balancer_setting("breaker_consecutive_failures", 1000.0)
        .balancer_setting("breaker_min_requests", 1000.0)
        .balancer_setting("retry_budget_per_second", 1000.0);
    let http = || reqwest::Client::builder().no_proxy();
    let bare = http().build().unwrap();
    let caller = Caller::from_builder(client.build().unwrap(), http()).unwrap();

    for (kind, is_in_memory) in [
        ("none", true),
        ("empty", true),
        ("bytes", true),
        ("form", true),
        ("form with a file", false),
        ("stream", false),
    ] {
        for method in [Method::GET, Method::POST, Method::PUT, Method::DELETE] {
            for path in ["", "//a/%2F é?b=%26+#c", "/303", "/307", "/404", "/502"] {
                // The bare client cannot send a form again, and returns the redirect.
                if (kind, path) == ("form", "/307") {
                    continue;
                }
                let request = |host: &str| {
                    let request = bare.request(method.clone(), format!("http://u:p@{host}{path}"));
                    let request = request.header("x-twice", "1").header("x-twice", "2");
                    with_body(request, kind).build().unwrap()
                };
                let direct = soon(bare.execute(request(&addresses[0]))).await.unwrap();
                let mut expected = take();
                if path == "/502" && is_in_memory && method != Method::POST {
                    expected.extend_from_within(..);
                }
                let named = soon(Box::pin(caller.send(request("web")))).await.unwrap();
                let case = format!("{method} {path} with the body {kind}");
                assert_eq!(take(), expected, "{case}");
                let (named, direct) = (result(named).await, result(direct).await);
                assert_eq!(named, direct, "{case}");
            }
        }
    }
}
