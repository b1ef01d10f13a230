//! DNS over UDP.

use std::net::SocketAddr;
use std::sync::Arc;

use futures::FutureExt as _;
use quorate_dns::{MAX_QUERY, Query, Rejection, Response, Transport};
use quorate_scheduler::Yielder;
use tokio::net::UdpSocket;
use tokio::sync::Semaphore;

use crate::responder::{Responder, counters};

/// Queries of one reader that wait for other nodes, or for a resolver. Further ones get SERVFAIL.
const MAX_WAITING: usize = 1024;

/// Reads queries and responds to them. A query that has to wait gets a task, so that it delays no other.
pub(super) async fn serve(socket: Arc<UdpSocket>, responder: Arc<Responder>) {
    let waiting = Arc::new(Semaphore::new(MAX_WAITING));
    let mut packet = vec![0; MAX_QUERY];
    let mut yielder = Yielder::default();
    loop {
        let received = match socket.recv_from(&mut packet).now_or_never() {
            // Queries are queuing up, and the serving threads may need this core.
            Some(received) => received.inspect(|_| yielder.step()),
            None => socket.recv_from(&mut packet).await,
        };
        // An error concerns one datagram.
        let Ok((length, client)) = received else {
            continue;
        };
        let Some(query) = Query::parse(&packet[..length], Transport::Udp) else {
            continue;
        };
        let response = match responder.respond(&query).now_or_never() {
            Some(response) => response,
            None => match Arc::clone(&waiting).try_acquire_owned() {
                Ok(permit) => {
                    let (socket, responder) = (Arc::clone(&socket), Arc::clone(&responder));
                    tokio::spawn(async move {
                        send(&socket, client, &responder.respond(&query).await).await;
                        drop(permit);
                    });
                    continue;
                }
                Err(_) => query.reject(Rejection::Overloaded),
            },
        };
        send(&socket, client, &response).await;
    }
}

async fn send(socket: &UdpSocket, client: SocketAddr, response: &Response) {
    counters::count(Transport::Udp, response);
    if let Err(error) = socket.send_to(&response.bytes, client).await {
        tracing::debug!(%client, %error, "cannot send a DNS response");
    }
}
