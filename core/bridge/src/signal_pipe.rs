//! Starting a runtime in a forked child that has closed tokio's signal pipe.
//!
//! No SDK enables tokio's `signal` feature, but cargo does when it builds one together with the
//! server. tokio then opens one socket pair per process, and every new runtime duplicates it by its
//! number and reads from it. In a daemon, that number is closed or is one of the program's files.
//! tokio cannot reopen the pair, so we give it numbers that are rarely reused, and put an idle
//! socket there while a child's runtime starts. Without the feature, this module does nothing.

#![allow(unsafe_code)]

use std::io;
use std::ops::Range;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::net::UnixDatagram;
use std::sync::OnceLock;

/// Well below the usual limit of 1,024 descriptors.
const NUMBERS: Range<RawFd> = 512..576;

/// A descriptor, with the inode that identifies its file.
type Descriptor = (RawFd, libc::ino_t);

/// Makes the pipe's numbers valid. Keep the result until the runtime is built.
pub(crate) fn reserve() -> io::Result<Vec<OwnedFd>> {
    static PIPE: OnceLock<Vec<Descriptor>> = OnceLock::new();
    if !tokio_has_signals() {
        return Ok(Vec::new());
    }
    // Under a low descriptor limit, the pipe gets the first free numbers.
    PIPE.get_or_init(|| open_pipe().unwrap_or_default())
        .iter()
        .filter(|&&end| describe(end.0) != Some(end))
        .map(|&(number, _)| idle_socket_at(number))
        .collect()
}

/// `cfg` cannot test a dependency's feature, but a glob import shadows only the names that exist.
#[allow(dead_code, unused_imports)]
fn tokio_has_signals() -> bool {
    mod signal {
        pub(super) mod unix {
            pub(crate) struct SignalKind;
        }
    }
    {
        use tokio::*;
        size_of::<signal::unix::SignalKind>() != 0
    }
}

/// Makes tokio open the pipe while all lower numbers are taken.
fn open_pipe() -> io::Result<Vec<Descriptor>> {
    let mut padding = vec![UnixDatagram::unbound()?];
    while let Some(last) = padding.last().filter(|fd| fd.as_raw_fd() < NUMBERS.start) {
        padding.push(last.try_clone()?);
    }
    let open = || NUMBERS.filter_map(describe);
    let before: Vec<_> = open().collect();
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().build()?.shutdown_background();
    Ok(open().filter(|fd| !before.contains(fd)).collect())
}

fn describe(number: RawFd) -> Option<Descriptor> {
    // SAFETY: a zeroed `stat` is valid, and `fstat` fails for a number that is not open.
    unsafe {
        let mut status = std::mem::zeroed();
        (libc::fstat(number, &raw mut status) == 0).then_some((number, status.st_ino))
    }
}

fn idle_socket_at(number: RawFd) -> io::Result<OwnedFd> {
    let socket = UnixDatagram::unbound()?;
    // SAFETY: the result is a new descriptor. Unlike `dup2`, the call replaces none.
    let copy = unsafe {
        match libc::fcntl(socket.as_raw_fd(), libc::F_DUPFD_CLOEXEC, number) {
            -1 => return Err(io::Error::last_os_error()),
            copy => OwnedFd::from_raw_fd(copy),
        }
    };
    if copy.as_raw_fd() != number {
        return Err(io::Error::other(format!(
            "this development build needs descriptor {number}, which was reused after a fork; \
             open the client earlier, or use a packaged build"
        )));
    }
    Ok(copy)
}
