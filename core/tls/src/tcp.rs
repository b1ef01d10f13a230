//! Opens a TCP connection to one of a name's addresses, as RFC 8305 does: a silent address delays the next only briefly.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

/// The time after which an attempt is joined by the next.
const HEAD_START: Duration = Duration::from_millis(250);

/// Connects without a timeout. `source` is the local address for the addresses of its family.
///
/// # Errors
/// The most telling failure, once all addresses have failed. It is a refusal only if no host was out of reach.
pub async fn connect(
    mut addresses: Vec<SocketAddr>,
    source: Option<IpAddr>,
) -> io::Result<TcpStream> {
    // A whole family may be silent, so the other one goes second.
    if let Some(other) = addresses
        .iter()
        .position(|one| one.is_ipv4() != addresses[0].is_ipv4())
    {
        addresses[1..=other].rotate_right(1);
    }
    let (mut untried, mut attempts, mut errors) =
        (addresses.into_iter(), FuturesUnordered::new(), Vec::new());
    loop {
        attempts.extend(untried.next().map(|address| attempt(address, source)));
        match timeout(HEAD_START, attempts.next()).await {
            Ok(Some(Ok(socket))) => return Ok(socket),
            Ok(Some(Err(error))) => errors.push(error),
            Ok(None) => break,
            Err(_) => {}
        }
    }
    let error = errors.into_iter().min_by_key(|error| match error.kind() {
        ErrorKind::HostUnreachable | ErrorKind::TimedOut => 0,
        ErrorKind::ConnectionRefused => 1,
        // Such as a family that this host lacks.
        _ => 2,
    });
    Err(error.unwrap_or_else(|| io::Error::other("the name has no address")))
}

async fn attempt(address: SocketAddr, source: Option<IpAddr>) -> io::Result<TcpStream> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    if let Some(source) = source.filter(|source| source.is_ipv4() == address.is_ipv4()) {
        socket.bind((source, 0).into())?;
    }
    socket.set_nodelay(true)?;
    socket.connect(address).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_silent_and_a_refusing_address_are_passed() -> io::Result<()> {
        let sockets = [(); 3].map(|()| TcpSocket::new_v4().unwrap());
        let addresses = sockets.each_ref().map(|socket| {
            socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
            socket.local_addr().unwrap()
        });
        let [silent, _refusing, working] = sockets;
        let _listeners = (silent.listen(0)?, working.listen(8)?);
        // The kernel drops further attempts while the backlog is full.
        let _queued = TcpStream::connect(addresses[0]).await?;
        let socket = timeout(Duration::from_secs(60), connect(addresses.into(), None)).await??;
        assert_eq!(socket.peer_addr()?, addresses[2]);
        let refused = connect(vec![addresses[1]], None).await.unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
        Ok(())
    }
}
