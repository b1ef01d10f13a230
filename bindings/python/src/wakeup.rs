//! A socket pair through which the client's threads wake a Python thread or event loop.

use std::io::{self, Read, Write};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::net::UnixStream;

/// Owns both ends, so that a write never meets a closed reader and raises SIGPIPE.
pub(crate) struct Wakeup {
    reader: UnixStream,
    writer: UnixStream,
}

impl Wakeup {
    pub(crate) fn new() -> io::Result<Self> {
        let (reader, writer) = UnixStream::pair()?;
        reader.set_nonblocking(true)?;
        writer.set_nonblocking(true)?;
        Ok(Self { reader, writer })
    }

    /// The descriptor that is readable from [`wake`](Self::wake) until [`clear`](Self::clear).
    pub(crate) fn fileno(&self) -> RawFd {
        self.reader.as_raw_fd()
    }

    pub(crate) fn wake(&self) {
        // A full socket is readable already.
        let _ = (&self.writer).write(&[1]);
    }

    /// Call this before draining the queue that it signals, so that no wake-up is lost.
    pub(crate) fn clear(&self) {
        let mut bytes = [0; 64];
        while matches!((&self.reader).read(&mut bytes), Ok(count) if count == bytes.len()) {}
    }

    /// Blocks until there is a wake-up or a signal. Only for the descriptor's single reader.
    pub(crate) fn wait(&self) -> io::Result<()> {
        self.reader.set_nonblocking(false)?;
        let read = (&self.reader).read(&mut [0]);
        self.reader.set_nonblocking(true)?;
        match read {
            Err(error) if error.kind() != io::ErrorKind::Interrupted => Err(error),
            _ => Ok(()),
        }
    }
}
