//! HTTP probes of persistent instances, against a real server and a target on the loopback.

use std::time::Duration;

use axum::Router;
use axum::extract::Path;
use axum::response::Redirect;
use axum::routing::get;
use futures::StreamExt;
use http::StatusCode;
use quorate::Client;
use quorate::InstanceStatus::{Down, Up};
use quorate_tests::server::Server;
use tokio::net::TcpListener;
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::test]
async fn an_http_probe_follows_ten_redirects_on_the_same_host() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let hops = |Path(left): Path<u32>| async move {
        match left {
            0 => Err(StatusCode::OK),
            left => Ok(Redirect::temporary(&(left - 1).to_string())),
        }
    };
    let to = |location: String| get(move || async move { Redirect::to(&location) });
    let target = Router::new()
        .route("/hops/{left}", get(hops))
        .route("/sick", get(|| async { StatusCode::SERVICE_UNAVAILABLE }))
        .route("/relative", to("/sick".to_owned()))
        .route("/absolute", to(format!("http://{address}/sick")))
        .route(
            "/other-host",
            to(format!("http://localhost:{}/sick", address.port())),
        );
    tokio::spawn(axum::serve(listener, target).into_future());

    let server = Server::start().unwrap();
    let mut expected = [
        ("absolute", Down),
        ("hops/10", Up),
        ("hops/11", Down),
        ("other-host", Up),
        ("relative", Down),
    ]
    .map(|(path, status)| (path.to_owned(), status));
    for (path, _) in &mut expected {
        let id = path.replace('/', "-");
        let add =
            format!("persistent add web {address} --id {id} --probe http:/{path} --timeout 60");
        server.command(&add).await.unwrap();
        *path = id;
    }
    let client = Client::builder().endpoints([server.address()]);
    let client = client.request_timeout(TIMEOUT).build().unwrap();
    let mut changes = client.watch_service("web").unwrap();
    // An instance is listed once its first probe has ended.
    while client.discover("web").await.unwrap().instances.len() < expected.len() {
        timeout(TIMEOUT, changes.next()).await.unwrap();
    }
    let view = client.discover("web").await.unwrap();
    let found: Vec<_> = view
        .instances
        .iter()
        .map(|one| (one.id.clone(), one.status))
        .collect();
    assert_eq!(found, expected);
}
