//! Writes and reads through the JSON gateway, with one HTTP/1.1 connection for each caller.

use anyhow::{Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http_body_util::BodyExt;
use hyper::Request;
use hyper::client::conn::http1;
use hyper::header::{CONTENT_TYPE, HOST, HeaderValue};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

use crate::kv;
use crate::load::{Load, Measure, side_by_side};
use crate::side::Side;

/// Writes a key, as [`kv::put`] does.
pub(crate) async fn put(side: &Side, load: Load) -> Result<Measure> {
    let value = STANDARD.encode(kv::put_request(Vec::new()).value);
    post(side, load, "/v3/kv/put", &format!(r#","value":"{value}""#)).await
}

/// Reads a key at a linearizable point.
pub(crate) async fn get(side: &Side, load: Load) -> Result<Measure> {
    post(side, load, "/v3/kv/range", "").await
}

/// Sends the leader requests that have a key and these other `fields`.
async fn post(side: &Side, load: Load, path: &'static str, fields: &str) -> Result<Measure> {
    let host = HeaderValue::from_str(side.address())?;
    let mut connections = Vec::new();
    for _ in 0..load.callers {
        let socket = TcpStream::connect(side.address()).await?;
        socket.set_nodelay(true)?;
        let (sender, connection) = http1::handshake(TokioIo::new(socket)).await?;
        tokio::spawn(connection);
        connections.push(sender);
    }
    side_by_side(
        load.callers,
        load.duration,
        || side.cpu(),
        |caller, mut record| {
            let mut connection = connections.pop().expect("each caller has one");
            let (host, fields) = (host.clone(), fields.to_owned());
            async move {
                for count in 0.. {
                    if record.is_over() {
                        break;
                    }
                    let began = std::time::Instant::now();
                    let key = STANDARD.encode(kv::key(caller, count));
                    let request = Request::post(path)
                        .header(HOST, host.clone())
                        .header(CONTENT_TYPE, HeaderValue::from_static("application/json"))
                        .body(format!(r#"{{"key":"{key}"{fields}}}"#))?;
                    connection.ready().await?;
                    let (head, body) = connection.send_request(request).await?.into_parts();
                    let body = body.collect().await?.to_bytes();
                    ensure!(head.status.is_success(), "{path}: {} {body:?}", head.status);
                    record.count(began, 1);
                }
                Ok(record)
            }
        },
    )
    .await
}
