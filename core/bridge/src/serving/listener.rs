//! The warning about a registered address of this host on which nothing listens.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{sleep, timeout};

/// The delay before the check, and its connect timeout. A program may register just before it listens.
const GRACE: Duration = Duration::from_secs(2);

pub(super) async fn warn_if_absent(address: String, registration: String) {
    let candidates = match (
        address.parse(),
        address.strip_prefix("localhost:").map(str::parse),
    ) {
        (Ok(address), _) => vec![address],
        (_, Some(Ok(port))) => [IpAddr::V4(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()]
            .map(|ip| SocketAddr::new(ip, port))
            .into(),
        _ => return,
    };
    sleep(GRACE).await;
    for candidate in candidates {
        if !refuses(candidate).await.unwrap_or(false) {
            return;
        }
    }
    quorate::print_notice(&format!(
        "{registration}, but nothing listens there; register the host and port that the server is bound to"
    ));
}

/// The bind fails for another host's address and for one with a listener, so neither gets a connection. Only a
/// connection shows whether the kernel forwards the port.
async fn refuses(address: SocketAddr) -> io::Result<bool> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    socket.set_reuseaddr(true)?;
    match socket.bind(address) {
        // A port below 1024.
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {}
        result => result?,
    }
    drop(socket);
    let connection = timeout(GRACE, TcpStream::connect(address)).await?;
    Ok(connection.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused))
}
