//! Notifies a service manager such as systemd: sd_notify(3). The `sd-notify` crate has no abstract sockets.

use std::ffi::OsStr;
use std::io;
use std::os::unix::net::{SocketAddr, UnixDatagram};

pub(super) const READY: &str = "READY=1\n";
pub(super) const STOPPING: &str = "STOPPING=1\n";

/// Sends a state to `NOTIFY_SOCKET`, if that is set.
pub(super) fn notify(state: &str) {
    let Some(socket) = std::env::var_os("NOTIFY_SOCKET").filter(|name| !name.is_empty()) else {
        return;
    };
    let send = |to: SocketAddr| UnixDatagram::unbound()?.send_to_addr(state.as_bytes(), &to);
    if let Err(error) = address(&socket).and_then(send) {
        tracing::warn!(%error, "cannot notify the service manager");
    }
}

fn address(socket: &OsStr) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = socket.as_encoded_bytes().strip_prefix(b"@") {
        use std::os::linux::net::SocketAddrExt as _;
        return SocketAddr::from_abstract_name(name);
    }
    SocketAddr::from_pathname(socket)
}
