//! reqwest: by name, with a pick for each request, or by its resolver.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use quorate::adapters::CallContext;
use quorate::adapters::reqwest::{CallError, Caller, Resolver};
use quorate::{ErrorCode, Instance, Registration};
use quorate_tests::cluster::until;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket};

use crate::provider::{Provider, Speaks};
use crate::server::{Server, soon};

fn http() -> reqwest::ClientBuilder {
    reqwest::Client::builder()
        .no_proxy()
        .timeout(Duration::from_secs(60))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_is_enough_and_a_killed_provider_is_not_noticed() {
    let server = Server::start().await;
    let (provider, consumer) = (server.client(), server.client());
    let mut web = Vec::new();
    for _ in 0..3 {
        web.push(Provider::start(&provider, "web", Speaks::Http).await);
    }
    let caller = Caller::from_builder(consumer, http()).unwrap();
    let http = caller.http();
    let get = async || {
        let request = http.get("http://web/items").build().unwrap();
        let answer = soon(caller.send(request)).await.unwrap();
        assert!(answer.status().is_success());
        answer.text().await.unwrap()
    };
    let mut seen = BTreeSet::new();
    while seen.len() < 3 {
        seen.insert(get().await);
    }
    web[0].kill();
    for _ in 0..60 {
        assert_ne!(get().await, web[0].address);
    }
    web[1].behaviour.http.store(503, Ordering::SeqCst);
    for _ in 0..20 {
        assert_eq!(get().await, web[2].address);
    }
    // A port makes it an address.
    let direct = format!("http://{}/", web[1].address);
    let answer = caller
        .send(http.get(direct).build().unwrap())
        .await
        .unwrap();
    assert_eq!(answer.status(), 503);
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_names_and_services_without_instances_are_told_apart() {
    let server = Server::start().await;
    let caller = Caller::from_builder(server.client(), http()).unwrap();
    let http = caller.http();
    for (url, expected) in [
        ("http://nobody/", ErrorCode::NoEndpoints),
        ("http://a!b/", ErrorCode::InvalidArgument),
    ] {
        let request = http.get(url).build().unwrap();
        match soon(caller.send(request)).await {
            Err(CallError::NoInstance(error)) => assert_eq!(error.code(), expected, "{error}"),
            other => panic!("{url}: {other:?}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_resolver_knows_ports_and_passes_over_a_killed_provider() {
    let server = Server::start().await;
    let (provider, consumer) = (server.client(), server.client());
    let mut web = [
        Provider::start(&provider, "web", Speaks::Http).await,
        Provider::start(&provider, "web", Speaks::Http).await,
    ];
    // A connection for each request, so that each is resolved.
    let http = http()
        .dns_resolver(Resolver::new(consumer.clone()))
        .pool_max_idle_per_host(0)
        .build()
        .unwrap();
    let get = async || {
        let answer = soon(http.get("http://web/items").send()).await.unwrap();
        answer.text().await.unwrap()
    };
    let mut seen = BTreeSet::new();
    while seen.len() < 2 {
        seen.insert(get().await);
    }
    web[0].kill();
    for _ in 0..20 {
        assert_eq!(get().await, web[1].address);
    }
    let error = soon(http.get("http://nobody/").send()).await.unwrap_err();
    assert!(format!("{error:?}").contains("nobody"), "{error:?}");
}

/// A socket that is bound but does not listen, and its address.
fn dead_address() -> (TcpSocket, String) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = socket.local_addr().unwrap().to_string();
    (socket, address)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_post_whose_instance_dies_after_a_redirect_runs_once() {
    let server = Server::start().await;
    let client = server.client();
    let caller = Caller::from_builder(client.clone(), http()).unwrap();
    for status in [302, 303, 307] {
        let (service, hits) = (format!("web-{status}"), Arc::new(AtomicUsize::new(0)));
        let mut kept = Vec::new();
        for _ in 0..3 {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap().to_string();
            let hits = Arc::clone(&hits);
            tokio::spawn(async move {
                let (mut socket, _) = listener.accept().await.unwrap();
                drop(listener);
                hits.fetch_add(1, Ordering::SeqCst);
                let mut request = Vec::new();
                while !request.ends_with(b"order") {
                    request.push(socket.read_u8().await.unwrap());
                }
                let head = "location: /next\r\nconnection: close\r\ncontent-length: 0";
                let response = format!("HTTP/1.1 {status} Moved\r\n{head}\r\n\r\n");
                socket.write_all(response.as_bytes()).await.unwrap();
            });
            let registration = Registration::new(&service, address);
            kept.push(soon(client.register(registration)).await.unwrap());
        }
        let request = caller
            .http()
            .post(format!("http://{service}/"))
            .body("order");
        let result = soon(caller.send(request.build().unwrap())).await;
        assert!(matches!(result, Err(CallError::Http(error)) if error.is_connect()));
        assert_eq!(hits.load(Ordering::SeqCst), 1, "{status}");
    }
}

/// Starts a server that redirects `/STATUS?LOCATION`, and describes any other request.
async fn redirector() -> String {
    let handle = |request: Request| async move {
        let (head, body) = request.into_parts();
        let body = axum::body::to_bytes(body, 100).await.unwrap();
        if let Ok(status) = head.uri.path()[1..].parse::<StatusCode>() {
            let location = head.uri.query().unwrap_or_default().to_owned();
            return (status, [("location", location)]).into_response();
        }
        let headers = ["quorate-caller", "baggage", "authorization"].map(|name| {
            head.headers
                .get(name)
                .map_or("-", |value| value.to_str().unwrap())
        });
        format!("{} {} {}", head.method, body.len(), headers.join(" ")).into_response()
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(handle)).into_future());
    address
}

#[tokio::test(flavor = "multi_thread")]
async fn added_headers_do_not_follow_a_redirect_to_another_origin() {
    let server = Server::start().await;
    let client = server.client();
    let (web, other) = (redirector().await, redirector().await);
    let registration = client.register(Registration::new("web", web.as_str()));
    let _web = soon(registration).await.unwrap();
    let send = async |caller: &Caller, path: &str| {
        let request = caller.http().post(format!("http://web{path}")).body("x");
        let request = request.header("baggage", "a=1").bearer_auth("t");
        let send = Box::pin(caller.send(request.build().unwrap()));
        let context = CallContext::current().with_lane(Some("blue"));
        soon(context.scope(send)).await.unwrap()
    };
    let caller = Caller::from_builder(client, http()).unwrap();
    let direct = send(&caller, "/").await.text().await.unwrap();
    assert!(direct.starts_with("POST 1 default/web ") && direct.contains("lane=blue"));
    assert_eq!(send(&caller, "/308?/").await.text().await.unwrap(), direct);
    for prefix in ["", "/308?"] {
        let response = send(&caller, &format!("{prefix}/307?http://{other}/")).await;
        assert_eq!(response.status(), 307);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_post_that_found_no_connection_is_retried() {
    let server = Server::start().await;
    let client = server.client();
    let (_bound, dead) = dead_address();
    let dead = Registration::new("web", dead).weight(u16::MAX);
    let _dead = soon(client.register(dead)).await.unwrap();
    let alive = Provider::start(&client, "web", Speaks::Http).await;
    let caller = Caller::from_builder(client, http()).unwrap();
    let http = caller.http();
    for _ in 0..5 {
        let request = http.post("http://web/").body("order").build().unwrap();
        soon(caller.send(request)).await.unwrap();
    }
    assert_eq!(alive.hits(), 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_timed_out_is_not_retried() {
    let server = Server::start().await;
    let client = server.client();
    let mut web = Vec::new();
    for _ in 0..3 {
        let provider = Provider::start(&client, "web", Speaks::Http).await;
        provider.behaviour.hangs.store(true, Ordering::SeqCst);
        web.push(provider);
    }
    let caller =
        Caller::from_builder(client.clone(), http().timeout(Duration::from_millis(200))).unwrap();
    let http = caller.http();
    let result = soon(caller.send(http.get("http://web/").build().unwrap())).await;
    assert!(matches!(result, Err(CallError::Http(error)) if error.is_timeout()));
    assert_eq!(client.metrics().picks, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_host_matches_one_service_in_any_letter_case() {
    let mut server = Server::start().await;
    let provider = server.client();
    let orders = Provider::start(&provider, "OrderService", Speaks::Http).await;
    let get = async |client: &quorate::Client| {
        let caller = Caller::from_builder(client.clone(), http()).unwrap();
        let request = caller.http().get("http://OrderService/").build().unwrap();
        let response = soon(caller.send(request)).await?;
        Ok::<_, CallError>(response.text().await?)
    };
    let cache = tempfile::tempdir().unwrap();
    let consumer = server.builder().cache_dir(cache.path()).build().unwrap();
    assert_eq!(get(&consumer).await.unwrap(), orders.address);
    until("the view is cached", async || {
        let mut files = std::fs::read_dir(cache.path()).unwrap().flatten();
        files.any(|file| {
            let name = file.file_name().into_string().unwrap();
            name.contains("OrderService") && name.ends_with(".view")
        })
    })
    .await;
    let resolver = Resolver::new(server.client());
    let resolving = http().dns_resolver(resolver).build().unwrap();
    let response = soon(resolving.get("http://OrderService/").send()).await;
    assert_eq!(response.unwrap().text().await.unwrap(), orders.address);

    let _twin = Provider::start(&provider, "orderservice", Speaks::Http).await;
    let error = get(&server.client()).await.unwrap_err().to_string();
    assert!(error.contains("OrderService and orderservice"), "{error}");

    // Without a server, the cache directory and the static instances provide the name.
    let offline = tempfile::tempdir().unwrap();
    for file in std::fs::read_dir(cache.path()).unwrap().flatten() {
        let name = file.file_name().into_string().unwrap();
        if name.contains("OrderService") && name.ends_with(".view") {
            std::fs::copy(file.path(), offline.path().join(name)).unwrap();
        }
    }
    server.kill();
    let builder = || server.builder();
    let fallback = vec![Instance::new(&*orders.address)];
    for builder in [
        builder().cache_dir(offline.path()),
        builder().static_instances("OrderService", fallback),
    ] {
        let client = builder.request_timeout(Duration::from_secs(600)).build();
        assert_eq!(get(&client.unwrap()).await.unwrap(), orders.address);
    }
}
