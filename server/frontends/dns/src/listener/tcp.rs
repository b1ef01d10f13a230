//! DNS over TCP (RFC 7766): each message follows its length, and a connection carries any number of queries.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use quorate_dns::{MAX_QUERY, Query, Transport};
use quorate_server_api::connection_limit::ConnectionLimit;
use quorate_server_api::listening::{Incoming, pause_after};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::responder::{Responder, counters};

const MAX_CONNECTIONS: usize = 1024;
/// Time allowed for the next query to arrive and its response to be written.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection needs a place among the client connections, which have file descriptors, and may fill a quarter of them.
#[derive(Clone)]
pub(super) struct Limits {
    own: Arc<ConnectionLimit>,
    all: Arc<ConnectionLimit>,
}

impl Limits {
    pub(super) fn within(all: &Arc<ConnectionLimit>) -> Self {
        Self {
            own: ConnectionLimit::new((all.limit() / 4).clamp(1, MAX_CONNECTIONS)),
            all: Arc::clone(all),
        }
    }
}

pub(super) async fn accept(listener: Incoming, limits: Limits, responder: Arc<Responder>) {
    loop {
        let socket = match listener.accept().await {
            Ok((socket, _)) => socket,
            Err(error) => {
                pause_after(&error).await;
                continue;
            }
        };
        let own = limits.own.admit();
        let Some(places) = own.and_then(|own| Some((own, limits.all.admit()?))) else {
            counters::REJECTED_CONNECTIONS.fetch_add(1, Relaxed);
            continue;
        };
        let responder = Arc::clone(&responder);
        tokio::spawn(async move {
            if let Ok(socket) = TcpStream::from_std(socket) {
                let mut socket = BufReader::with_capacity(2 + MAX_QUERY, socket);
                while let Ok(Ok(())) =
                    timeout(EXCHANGE_TIMEOUT, exchange(&mut socket, &responder)).await
                {
                }
            }
            drop(places);
        });
    }
}

async fn exchange(socket: &mut BufReader<TcpStream>, responder: &Responder) -> io::Result<()> {
    let length = usize::from(socket.read_u16().await?);
    if length > MAX_QUERY {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut packet = vec![0; length];
    socket.read_exact(&mut packet).await?;
    let query = Query::parse(&packet, Transport::Tcp).ok_or(io::ErrorKind::InvalidData)?;
    let response = responder.respond(&query).await;
    counters::count(Transport::Tcp, &response);
    let length = (response.bytes.len() as u16).to_be_bytes();
    socket
        .write_all(&[&length[..], &response.bytes].concat())
        .await
}
