//! The HTTP API through real sockets, as curl and a browser use it.

mod metrics;
mod metrics_files;

use std::path::Path;
use std::time::Duration;

use futures::{SinkExt, StreamExt};
use quorate_tests::server::Server;
use reqwest::{Client, Method, Response, StatusCode};
use serde_json::Value;
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;

/// Longer than anything takes; never what is measured.
const PATIENCE: Duration = Duration::from_secs(60);

fn start(flags: &[&str]) -> Server {
    Server::start_binary(Path::new(env!("CARGO_BIN_EXE_quorate")), flags).unwrap()
}

async fn ask(server: &Server, method: Method, path: &str) -> (StatusCode, Value) {
    let url = format!("{}{path}", server.url());
    let asked = Client::new().request(method, url).timeout(PATIENCE);
    let response = asked.send().await.unwrap();
    let status = response.status();
    let text = response.text().await.unwrap();
    let answer = serde_json::from_str(&text);
    (status, answer.unwrap_or_else(|_| panic!("no JSON: {text}")))
}

async fn ok(server: &Server, method: Method, path: &str) -> Value {
    let (status, answer) = ask(server, method, path).await;
    assert_eq!(status, StatusCode::OK, "{path}: {answer}");
    answer
}

/// The next event that is no sign of life: its name, its id, its document.
async fn next_event(stream: &mut Response, read: &mut String) -> (String, Option<String>, Value) {
    loop {
        while let Some((event, rest)) = read.split_once("\n\n") {
            let field = |name: &str| {
                let mut lines = event.lines();
                let value = lines.find_map(|line| line.strip_prefix(name));
                value.map(|value| value.trim_start_matches([':', ' ']).to_owned())
            };
            let found = field("data").map(|data| {
                let document = serde_json::from_str(&data).unwrap();
                (field("event").unwrap(), field("id"), document)
            });
            *read = rest.to_owned();
            if let Some(found) = found {
                return found;
            }
        }
        let chunk = tokio::time::timeout(PATIENCE, stream.chunk()).await;
        let chunk = chunk.unwrap().unwrap().expect("the stream goes on");
        read.push_str(std::str::from_utf8(&chunk).unwrap());
    }
}

async fn socket(server: &Server, path: &str) -> WebSocketStream<TcpStream> {
    let request = format!("ws://{}{path}", server.address());
    let request = request.into_client_request().unwrap();
    let stream = TcpStream::connect(server.address()).await.unwrap();
    let connected = tokio_tungstenite::client_async(request, stream).await;
    connected.unwrap().0
}

async fn next_message(socket: &mut WebSocketStream<TcpStream>) -> Message {
    loop {
        let message = tokio::time::timeout(PATIENCE, socket.next()).await;
        match message.unwrap().expect("the socket is open").unwrap() {
            Message::Ping(_) | Message::Pong(_) => {}
            other => return other,
        }
    }
}

fn document(message: &Message) -> Value {
    serde_json::from_str(message.to_text().unwrap()).unwrap()
}

/// What one client registers over HTTP, one of gRPC finds, on the same port.
#[tokio::test]
async fn one_port_speaks_to_everybody() {
    let server = start(&[]);
    ok(
        &server,
        Method::PUT,
        "/v1/services/web/instances/10.0.0.5:80",
    )
    .await;
    let client = quorate::Client::builder();
    let client = client.endpoints([server.address()]).build().unwrap();
    let view = client.discover("web").await.unwrap();
    assert_eq!(view.instances[0].address, "10.0.0.5:80");
    client.close().await;
}

#[tokio::test]
async fn a_long_poll_ends_with_the_next_change() {
    let server = start(&[]);
    let before = ok(&server, Method::GET, "/v1/services/web").await;
    let index = before["index"].as_str().unwrap();
    let path = format!("/v1/services/web?index={index}&wait=5m");
    let (after, _) = tokio::join!(ok(&server, Method::GET, &path), async {
        // Not before the other waits: it counts as a subscriber.
        loop {
            let all = ok(&server, Method::GET, "/v1/services").await;
            if all["services"][0]["subscribers"] == 1 {
                break;
            }
        }
        ok(&server, Method::PUT, "/v1/services/web/instances/h:1").await
    });
    assert_eq!(after["instances"][0]["id"], "h:1");
}

#[tokio::test]
async fn events_go_on_where_a_reader_left_off() {
    let server = start(&[]);
    let url = format!("{}/v1/services/web/events", server.url());
    let mut stream = Client::new().get(&url).send().await.unwrap();
    assert_eq!(stream.headers()["content-type"], "text/event-stream");
    let mut read = String::new();
    let (name, _, snapshot) = next_event(&mut stream, &mut read).await;
    assert_eq!(
        (name.as_str(), &snapshot["event"]),
        ("snapshot", &"snapshot".into())
    );

    ok(&server, Method::PUT, "/v1/services/web/instances/h:1").await;
    let (name, id, change) = next_event(&mut stream, &mut read).await;
    assert_eq!(name, "change");
    assert_eq!(change["instances"][0]["id"], "h:1");
    drop(stream);

    ok(&server, Method::DELETE, "/v1/services/web/instances/h:1").await;
    let again = Client::new().get(&url).header("last-event-id", id.unwrap());
    let mut stream = again.send().await.unwrap();
    let (name, _, change) = next_event(&mut stream, &mut String::new()).await;
    assert_eq!(
        (name.as_str(), &change["instances"]),
        ("change", &Value::Array(vec![]))
    );
    assert_eq!(change["removed"][0]["reason"], "deregistered");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_websocket_says_the_same_until_the_server_stops() {
    let mut server = start(&[]);
    let mut socket = socket(&server, "/v1/services/web/events").await;
    assert_eq!(
        document(&next_message(&mut socket).await)["event"],
        "snapshot"
    );
    ok(&server, Method::PUT, "/v1/services/web/instances/h:1").await;
    let change = document(&next_message(&mut socket).await);
    assert_eq!(
        (&change["event"], &change["instances"][0]["id"]),
        (&"change".into(), &"h:1".into())
    );
    // Whatever a client says is no reason to fall silent.
    socket.send(Message::text("hello")).await.unwrap();

    let stopped = tokio::task::spawn_blocking(move || server.terminate().unwrap());
    let end = document(&next_message(&mut socket).await);
    assert_eq!(
        (&end["event"], &end["code"]),
        (&"end".into(), &"unavailable".into())
    );
    assert!(next_message(&mut socket).await.is_close());
    drop(socket);
    assert!(stopped.await.unwrap().success());
}

#[tokio::test]
async fn pages_of_elsewhere_get_no_websocket() {
    let server = start(&["--cors", "https://ui.example.com"]);
    for (origin, status) in [
        ("https://ui.example.com", 101_u16),
        ("https://evil.example.com", 403),
    ] {
        let url = format!("{}/v1/services/web/events", server.url());
        let asked = Client::new().get(url).header("origin", origin);
        let asked = asked
            .header("connection", "upgrade")
            .header("upgrade", "websocket");
        let asked = asked.header("sec-websocket-version", "13");
        let asked = asked.header("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ==");
        assert_eq!(asked.send().await.unwrap().status(), status, "{origin}");
    }
}

async fn text(server: &Server, path: &str) -> (StatusCode, String) {
    let url = format!("{}{path}", server.url());
    let answer = Client::new()
        .get(url)
        .timeout(PATIENCE)
        .send()
        .await
        .unwrap();
    (answer.status(), answer.text().await.unwrap())
}

#[tokio::test]
async fn a_server_says_how_it_is() {
    let server = start(&[]);
    let ok = (StatusCode::OK, "ok\n".to_owned());
    assert_eq!(text(&server, "/livez").await, ok);
    assert_eq!(text(&server, "/readyz").await, ok);
    let (_, checks) = text(&server, "/readyz?verbose").await;
    assert!(checks.contains("[+]linearizable_read ok"), "{checks}");
    let (status, health) = ask(&server, Method::GET, "/health").await;
    assert_eq!(
        (status, &health["health"]),
        (StatusCode::OK, &"true".into())
    );
    let (_, version) = ask(&server, Method::GET, "/version").await;
    assert!(version["etcdserver"].is_string() && version["quorate"].is_string());
}

#[tokio::test]
async fn openapi_reference_page_is_current() {
    let server = start(&[]);
    let response = reqwest::get(format!("{}/v1/openapi.json", server.url())).await;
    let text = response.unwrap().text().await.unwrap();
    expect_test::expect_file!["../../../docs/reference/openapi.json"].assert_eq(&text);
}
