//! Ports for servers that cannot choose their own.

use std::net::SocketAddr;

use anyhow::Result;
use parking_lot::Mutex;
use quorate_tests::cluster::reserve;
use socket2::Socket;

/// Held until the benchmark ends, so that none of its many connections takes a port before the server listens on it.
static RESERVED: Mutex<Vec<Socket>> = Mutex::new(Vec::new());

/// Addresses on loopback that nothing else is given.
pub(crate) fn free_addresses<const N: usize>() -> Result<[SocketAddr; N]> {
    let mut addresses = [SocketAddr::from(([127, 0, 0, 1], 0)); N];
    for address in &mut addresses {
        let (socket, reserved) = reserve()?;
        RESERVED.lock().push(socket);
        *address = reserved;
    }
    Ok(addresses)
}
