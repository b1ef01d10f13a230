//! The door in front of a registry, without sockets.

mod forms;

use std::sync::Arc;
use std::time::Duration;

use http::{Method, Request, Response, StatusCode, header};
use http_body_util::BodyExt;
use quorate_proto::v1;
use quorate_registry::{Registry, RegistryOptions, SystemClock};
use quorate_server_api::http::LARGEST_BODY;
use quorate_server_api::{BrowserPolicy, Origins};
use serde_json::{Value, json as document};
use tonic::body::Body;
use tonic::service::Routes;
use tower::ServiceExt;

use super::*;

fn registry() -> Registry {
    Registry::new(RegistryOptions::new(1, 1, 1), Arc::new(SystemClock::new()))
}

fn door(registry: &Registry, origins: &[&'static str]) -> Routes {
    let origins = origins.iter().copied().map(http::HeaderValue::from_static);
    let policy = Arc::new(BrowserPolicy::new(Origins::new(origins), &[], []));
    let (mut api, registry) = (HttpApi::new(&policy), RegistryService::alone(registry));
    api.add(registry_groups, &Api { registry });
    api.merge(Routes::default())
}

async fn send(routes: &Routes, request: http::request::Builder, body: &str) -> Response<Body> {
    let request = request.body(body.to_owned()).unwrap();
    routes.clone().oneshot(request).await.unwrap()
}

async fn read(response: Response<Body>) -> Value {
    let body = response.into_body().collect().await.unwrap().to_bytes();
    serde_json::from_slice(&body).unwrap()
}

/// Asks, and reads the status and the document.
async fn ask(routes: &Routes, method: Method, path: &str, body: &str) -> (StatusCode, Value) {
    let response = send(routes, Request::builder().method(method).uri(path), body).await;
    assert_eq!(response.headers()[header::CONTENT_TYPE], "application/json");
    (response.status(), read(response).await)
}

async fn get(routes: &Routes, path: &str) -> Value {
    let (status, answer) = ask(routes, Method::GET, path, "").await;
    assert_eq!(status, StatusCode::OK, "{path}: {answer}");
    answer
}

async fn put(routes: &Routes, path: &str, body: &str) -> Value {
    let (status, answer) = ask(routes, Method::PUT, path, body).await;
    assert_eq!(status, StatusCode::OK, "{path}: {answer}");
    answer
}

#[tokio::test]
async fn an_instance_lives_from_its_put_to_its_delete() {
    let routes = door(&registry(), &[]);
    let at = "/v1/services/web/instances/10.0.0.5:8080";
    let registered = put(&routes, at, "").await;
    assert_eq!(registered["id"], "10.0.0.5:8080");
    assert_eq!(registered["ttl_ms"], 10_000);

    let known = get(&routes, "/v1/services/web").await;
    let instance = &known["instances"][0];
    assert_eq!(instance["address"], "10.0.0.5:8080");
    assert_eq!(instance["weight"], 100);
    assert_eq!(instance["status"], "up");
    // What was read can be written, and is the same.
    let again = put(&routes, at, &instance.to_string()).await;
    assert_eq!(again["revision"], registered["revision"]);

    let heartbeat = format!("{at}/heartbeat");
    let (status, alive) = ask(&routes, Method::POST, &heartbeat, "").await;
    assert_eq!(
        (status, alive),
        (StatusCode::OK, document!({"ttl_ms": 10_000}))
    );

    for removed in [true, false] {
        let (status, answer) = ask(&routes, Method::DELETE, at, "").await;
        let expected = document!({ "removed": removed });
        assert_eq!((status, answer), (StatusCode::OK, expected));
    }
    let (status, gone) = ask(&routes, Method::GET, at, "").await;
    assert_eq!(status, StatusCode::NOT_FOUND);
    let told = gone["message"].as_str().unwrap();
    assert!(told.contains(": deregistered, "), "{told}");
    let (status, gone) = ask(&routes, Method::POST, &heartbeat, "").await;
    assert_eq!(status, StatusCode::NOT_FOUND, "{gone}");
}

#[tokio::test]
async fn an_instance_says_what_it_likes_of_itself() {
    let routes = door(&registry(), &[]);
    let at = "/v1/services/pay%2Fledger/instances/one?namespace=eu";
    let said = document!({"address": "h:1", "weight": 0, "zone": "z", "version": "2", "status": "draining",
                      "metadata": {"tier": "gold"}, "ttl_ms": 30_000});
    put(&routes, at, &said.to_string()).await;
    let mut found = get(&routes, at).await;
    let found = found.as_object_mut().unwrap();
    assert!(found.remove("revision").is_some());
    assert_eq!(found.remove("id"), Some(document!("one")));
    assert_eq!(Value::from(found.clone()), said);
    let known = get(&routes, "/v1/services/pay%2Fledger?namespace=eu").await;
    assert_eq!(
        (&known["namespace"], &known["name"]),
        (&document!("eu"), &document!("pay/ledger"))
    );
}

#[tokio::test]
async fn refusals_say_what_is_wrong_and_what_to_do() {
    let routes = door(&registry(), &[]);
    let long = format!("{{\"zone\": \"{}\"}}", "z".repeat(LARGEST_BODY));
    let web = "/v1/services/web";
    let one = "/v1/services/web/instances/h:1";
    for (method, path, body, status, words) in [
        (Method::GET, "/nowhere", "", 404_u16, "openapi.json"),
        (Method::POST, web, "", 405, "POST is not allowed"),
        (Method::GET, "/v1/services/a%20b", "", 400, "contains ' '"),
        (Method::GET, "/v1/services/%ff", "", 400, "UTF-8"),
        (
            Method::GET,
            "/v1/services?namspace=x",
            "",
            400,
            "`namespace`",
        ),
        (Method::GET, "/v1/services?limit=-1", "", 400, "limit"),
        (
            Method::GET,
            "/v1/services/web?index=x",
            "",
            400,
            "index from the previous response",
        ),
        (
            Method::GET,
            "/v1/services/web?wait=1s",
            "",
            400,
            "needs an 'index'",
        ),
        (
            Method::GET,
            "/v1/services/web?index=0&wait=soon",
            "",
            400,
            "'soon'",
        ),
        (
            Method::GET,
            "/v1/services/web?index=0&wait=11m",
            "",
            400,
            "the maximum is 600s",
        ),
        (
            Method::PUT,
            "/v1/services/web/instances/one",
            "",
            400,
            "expected host:port",
        ),
        (Method::PUT, one, "{", 400, "invalid request body"),
        (Method::PUT, one, r#"{"wieght": 1}"#, 400, "`weight`"),
        (
            Method::PUT,
            one,
            r#"{"weight": 65536}"#,
            400,
            "maximum of 65535",
        ),
        (
            Method::PUT,
            one,
            r#"{"status": "fine"}"#,
            400,
            "use up, starting",
        ),
        (Method::PUT, one, r#"{"id": "two"}"#, 400, "\"two\""),
        (Method::PUT, one, long.as_str(), 413, "larger than 65536"),
    ] {
        let (told, answer) = ask(&routes, method, path, body).await;
        assert_eq!(told, status, "{path}: {answer}");
        let message = answer["message"].as_str().unwrap();
        assert!(message.contains(words), "{path}: {message}");
        assert!(answer["next_step"].is_string() && answer["retryable"] == false);
        let code = if status == 404 {
            "not_found"
        } else {
            "invalid_argument"
        };
        assert_eq!(answer["code"], code);
    }
}

#[tokio::test]
async fn services_come_in_pages() {
    let routes = door(&registry(), &[]);
    for (namespace, name) in [("a", "x"), ("b", "a"), ("b", "b"), ("b", "c")] {
        put(
            &routes,
            &format!("/v1/services/{name}/instances/h:1?namespace={namespace}"),
            "",
        )
        .await;
    }
    let mut path = "/v1/services?namespace=*&limit=3".to_owned();
    let mut seen = Vec::new();
    let mut pages = 0;
    loop {
        let page = get(&routes, &path).await;
        pages += 1;
        for one in page["services"].as_array().unwrap() {
            assert_eq!(
                (&one["instances"], &one["up"]),
                (&document!(1), &document!(1))
            );
            seen.push(format!(
                "{}{}",
                one["namespace"].as_str().unwrap(),
                one["name"].as_str().unwrap()
            ));
        }
        let Some(next) = page.get("next") else { break };
        path = format!(
            "/v1/services?namespace=*&limit=3&after={}",
            next.as_str().unwrap()
        );
    }
    assert_eq!(pages, 2);
    assert_eq!(seen, ["ax", "ba", "bb", "bc"]);
    let page = get(&routes, "/v1/services?namespace=b&after=b").await;
    assert_eq!(page["services"][0]["name"], "c");
}

#[tokio::test(start_paused = true)]
async fn a_reader_who_knows_everything_waits_for_news() {
    let registry = registry();
    let routes = door(&registry, &[]);
    let empty = get(&routes, "/v1/services/web?index=0&wait=10m").await;
    let path = format!(
        "/v1/services/web?index={}&wait=10m",
        empty["index"].as_str().unwrap()
    );
    // Nothing happens: the same again, after the time asked for and a little more.
    let before = tokio::time::Instant::now();
    assert_eq!(get(&routes, &path).await, empty);
    let waited = before.elapsed();
    assert!((600..=638).contains(&waited.as_secs()), "{waited:?}");

    let (known, ()) = tokio::join!(get(&routes, &path), async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        put(&routes, "/v1/services/web/instances/h:1", "").await;
    });
    assert_eq!(known["instances"][0]["id"], "h:1");
    assert_ne!(known["index"], empty["index"]);
    // Of another server, or of before a restart.
    let elsewhere = "/v1/services/web?index=ff-ffffffffffff-0&wait=10m";
    assert_eq!(get(&routes, elsewhere).await, known);

    registry.drain(Duration::ZERO, "the server is stopping");
    let path = format!(
        "/v1/services/web?index={}",
        known["index"].as_str().unwrap()
    );
    let (status, answer) = ask(&routes, Method::GET, &path, "").await;
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(answer["retryable"], true);
}

#[tokio::test]
async fn grpc_clients_are_answered_in_their_language() {
    let routes = door(&registry(), &[]);
    let request =
        Request::post("/none.Such/Call").header(header::CONTENT_TYPE, "application/grpc+proto");
    let response = send(&routes, request, "").await;
    assert_eq!(response.headers()["grpc-status"], "12");
}

#[tokio::test]
async fn browsers_are_only_answered_for_pages_of_the_origins_allowed() {
    let registry = registry();
    let closed = door(&registry, &[]);
    let open = door(&registry, &["https://ui.example.com"]);
    let any = door(&registry, &["*"]);
    let allowed = |response: &Response<Body>| {
        let origin = response.headers().get(header::ACCESS_CONTROL_ALLOW_ORIGIN);
        origin.map(|origin| origin.to_str().unwrap().to_owned())
    };
    for (routes, origin, expected) in [
        (&closed, "https://ui.example.com", None),
        (
            &open,
            "https://ui.example.com",
            Some("https://ui.example.com"),
        ),
        (&open, "https://evil.example.com", None),
        (&any, "https://evil.example.com", Some("*")),
    ] {
        let read = Request::get("/v1/services").header(header::ORIGIN, origin);
        let response = send(routes, read, "").await;
        assert_eq!(allowed(&response).as_deref(), expected, "{origin}");
        let write = Request::options("/v1/services/web/instances/h:1")
            .header(header::ORIGIN, origin)
            .header(header::ACCESS_CONTROL_REQUEST_METHOD, "PUT");
        let response = send(routes, write, "").await;
        assert_eq!(allowed(&response).as_deref(), expected, "{origin}");
    }
}

/// Whoever has the wire's types has the same documents.
#[test]
fn nothing_of_an_instance_is_lost() {
    let wire = v1::Instance {
        id: "a".into(),
        address: "h:1".into(),
        weight: 7,
        zone: "z".into(),
        version: "v".into(),
        metadata: [("k".to_owned(), "v".to_owned())].into(),
        status: v1::InstanceStatus::Down as i32,
        ttl_ms: 5_000,
        revision: 0,
    };
    let document = serde_json::to_string(&json::Instance::from(wire.clone())).unwrap();
    let body = serde_json::from_str(&document).unwrap();
    assert_eq!(registration::instance("a".to_owned(), &body), Ok(wire));
}
