//! Requests to scripted servers. `tests/etcd/test_proxies.py` has the routes, which depend on the environment.

use std::time::Duration;

use http::Method;
use quorate_tls::Connector;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

use super::*;

const OK: &str = "200 OK\r\nContent-Length: 2\r\n\r\nok";
const CUT: &str = "200 OK\r\nContent-Length: 9\r\n\r\nok";
const BUSY: &str = "503 Busy\r\nContent-Length: 10\r\n\r\nslow\n down";
const LATER: &str = "429 Later\r\nRetry-After: 60\r\nContent-Length: 0\r\n\r\n";
const ABSENT: &str = "404 Absent\r\nContent-Length: 0\r\n\r\n";

/// A request to a server that sends these responses on each of its connections, and then closes it.
async fn scripted(connections: &'static [&'static [&'static str]]) -> Request {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        for responses in connections {
            let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
            for response in *responses {
                while !lines.next_line().await.unwrap().unwrap().is_empty() {}
                let response = format!("HTTP/1.1 {response}");
                lines
                    .get_mut()
                    .write_all(response.as_bytes())
                    .await
                    .unwrap();
            }
        }
    });
    Request::new(Method::GET, &url.parse().unwrap()).timeout(Duration::from_secs(60))
}

fn client() -> Client {
    Client::new(Connector::default(), Route::Direct)
}

async fn outcome(request: Request) -> String {
    match client().send(&request).await {
        Ok(response) => request.explain(&response),
        Err(error) => error.to_string(),
    }
}

#[tokio::test]
async fn only_transient_failures_are_retried_and_only_on_request() {
    let busy = "503 Service Unavailable: slow down";
    assert_eq!(outcome(scripted(&[&[BUSY], &[OK]]).await).await, busy);
    let scripts: [(&[&[&str]], &str); 4] = [
        (&[&[BUSY], &[], &[CUT], &[OK]], "200 OK: ok"),
        (&[&[BUSY], &[BUSY], &[BUSY], &[BUSY], &[OK]], busy),
        (&[&[LATER], &[OK]], "429 Too Many Requests"),
        (&[&[ABSENT], &[OK]], "404 Not Found"),
    ];
    for (script, expected) in scripts {
        assert_eq!(outcome(scripted(script).await.retried()).await, expected);
    }
}

#[tokio::test]
async fn a_response_is_bounded_in_size_and_time() {
    let large = scripted(&[&[OK]]).await.max_bytes(1);
    assert_eq!(outcome(large).await, "the response has more than 1 bytes");
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", silent.local_addr().unwrap());
    let late = Request::new(Method::GET, &url.parse().unwrap()).timeout(Duration::from_millis(20));
    assert_eq!(outcome(late).await, "no response within 20ms");
}

#[tokio::test]
async fn a_connection_is_reused_until_its_server_is_busy() {
    let (client, request) = (
        client().with_keep_alive(),
        scripted(&[&[OK, OK, BUSY], &[OK]]).await,
    );
    for status in [200, 200, 503, 200] {
        assert_eq!(client.send(&request).await.unwrap().status, status);
    }
}

#[test]
fn a_text_that_repeats_a_secret_is_not_quoted() {
    let request = Request::new(Method::GET, &"http://host".parse().unwrap())
        .login(Some(&("ann".into(), "p\"w d".into())))
        .hiding("abcdefgh<1")
        .hiding_parts("/hooks/T0K?key=v4l");
    for text in [
        "p\"w d",
        "p%22w+d",
        r#"p\"w d"#,
        "YW5uOnAidyBk",
        "abcdefgh&lt;1",
        r"\/T0K",
        "v4l",
    ] {
        assert_eq!(request.quote(&format!("bad: {text}")), None, "{text}");
    }
    assert_eq!(
        request.quote(" no\x1b such\r\nchannel ").unwrap(),
        "no such channel"
    );
}

#[tokio::test]
async fn a_redirect_is_not_followed() {
    const MOVED: &str = "302 Found\r\nLocation: /\r\nContent-Length: 0\r\n\r\n";
    assert_eq!(
        outcome(scripted(&[&[MOVED], &[OK]]).await).await,
        "302 Found"
    );
}

#[tokio::test]
async fn an_error_has_its_cause_and_no_path() {
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let url = format!("http://{}/token", closed.local_addr().unwrap());
    let said = outcome(Request::new(Method::GET, &url.parse().unwrap())).await;
    assert!(
        said.starts_with("cannot connect: Connection refused"),
        "{said}"
    );
    assert!(!said.contains("token"), "{said}");
}

#[test]
fn a_proxys_password_need_not_be_escaped() {
    for (text, password) in [
        (
            "http://CORP\\bob:P@ss#1/^:@proxy:8 \n",
            "P%40ss%231%2F%5E%3A",
        ),
        ("'CORP%5Cbob:p%40ss@proxy:8/'", "p%40ss"),
    ] {
        let proxy = Proxy::parse(text).unwrap();
        assert_eq!(proxy.to_string(), "proxy:8");
        assert_eq!(
            proxy.0.as_str(),
            format!("http://CORP%5Cbob:{password}@proxy:8/")
        );
    }
}
