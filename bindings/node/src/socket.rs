//! A socket option that Node can set but not read.

use napi_derive::napi;

/// Whether other processes can listen on this socket's port, through `SO_REUSEPORT`.
#[napi]
pub fn reuses_port(descriptor: i32) -> bool {
    let mut value: libc::c_int = 0;
    let mut size = size_of_val(&value) as libc::socklen_t;
    // SAFETY: `value` has `size` bytes. The call fails for a descriptor that is no socket.
    let status = unsafe {
        libc::getsockopt(
            descriptor,
            libc::SOL_SOCKET,
            libc::SO_REUSEPORT,
            (&raw mut value).cast(),
            &raw mut size,
        )
    };
    status == 0 && value != 0
}
