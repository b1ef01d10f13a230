//! Relays a WebSocket over a connection of its own.

use std::sync::Arc;

use http::request::Parts;
use http::{Request, Response, StatusCode};
use hyper::client::conn::http1;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use quorate_server_base::service_error::ServiceError;
use tonic::body::Body;

use super::body::Relayed;
use super::pool::{Lease, not_connected};
use super::{Forwarder, lost};

/// HTTP/1 has no pings, so the connection of `lease` shows whether the member hangs.
pub(super) async fn relay(
    forwarder: &Forwarder,
    lease: Arc<Lease>,
    head: Parts,
    client: OnUpgrade,
) -> Result<Response<Body>, ServiceError> {
    let (closed, drained) = (lease.closed().await?, forwarder.drained());
    let handshake = http1::handshake(lease.socket().await?).await;
    let (mut sender, task) = handshake.map_err(not_connected)?;
    tokio::spawn(task.with_upgrades());
    let mut response = tokio::select! {
        response = sender.send_request(Request::from_parts(head, Body::empty())) => response.map_err(|_| lost())?,
        () = closed.cancelled() => return Err(lost()),
    };
    if response.status() != StatusCode::SWITCHING_PROTOCOLS {
        return Ok(Relayed::response(response, lease, drained, None, false));
    }
    let member = hyper::upgrade::on(&mut response);
    tokio::spawn(async move {
        let _lease = lease;
        let copying = async {
            let (client, member) = futures::future::try_join(client, member).await.ok()?;
            let (mut client, mut member) = (TokioIo::new(client), TokioIo::new(member));
            let copied = tokio::io::copy_bidirectional(&mut client, &mut member).await;
            copied.ok()
        };
        tokio::select! {
            _ = copying => {}
            () = closed.cancelled() => {}
            () = drained => {}
        }
    });
    Ok(response.map(|_| Body::empty()))
}
