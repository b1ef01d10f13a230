//! A load balancer for HTTP/2 connections, with nginx's default limit on a request body.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const MAX_BODY_BYTES: usize = 1 << 20;
const PREFACE_BYTES: usize = 24;
const DATA_FRAME: u8 = 0;

/// Forwards the first connection to `first` and all others to `later`, until the runtime ends.
pub(crate) async fn balancer(first: SocketAddr, later: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let mut target = first;
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(forward(client, std::mem::replace(&mut target, later)));
        }
    });
    address
}

async fn forward(mut client: TcpStream, target: SocketAddr) -> io::Result<()> {
    let mut server = TcpStream::connect(target).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (requests, mut to_client) = client.split();
    let (mut responses, to_server) = server.split();
    tokio::select! {
        result = forward_requests(requests, to_server) => result,
        result = tokio::io::copy(&mut responses, &mut to_client) => result.map(drop),
    }
}

/// Fails when one stream exceeds the limit.
async fn forward_requests(
    mut client: impl AsyncRead + Unpin,
    mut server: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let mut frame = vec![0; PREFACE_BYTES];
    client.read_exact(&mut frame).await?;
    let mut bodies = HashMap::<u32, usize>::new();
    loop {
        server.write_all(&frame).await?;
        let mut head = [0; 9];
        client.read_exact(&mut head).await?;
        let length = u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize;
        frame = head.to_vec();
        frame.resize(head.len() + length, 0);
        client.read_exact(&mut frame[head.len()..]).await?;
        if head[3] == DATA_FRAME {
            let stream = u32::from_be_bytes([head[5], head[6], head[7], head[8]]);
            let body = bodies.entry(stream).or_default();
            *body += length;
            if *body > MAX_BODY_BYTES {
                return Err(io::Error::other("request body too large"));
            }
        }
    }
}
