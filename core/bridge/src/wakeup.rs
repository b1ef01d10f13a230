//! A socket pair through which the client's threads wake a thread or an event loop of the host.

use std::io::{self, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;

/// Owns both ends, so that a write never meets a closed reader and raises SIGPIPE.
#[derive(Debug)]
pub struct Wakeup {
    reader: UnixStream,
    writer: UnixStream,
}

impl Wakeup {
    /// Fails without free descriptors.
    pub fn new() -> io::Result<Self> {
        let (reader, writer) = UnixStream::pair()?;
        reader.set_nonblocking(true)?;
        writer.set_nonblocking(true)?;
        Ok(Self { reader, writer })
    }

    /// The descriptor that is readable from [`wake`](Self::wake) until [`clear`](Self::clear).
    pub fn descriptor(&self) -> BorrowedFd<'_> {
        self.reader.as_fd()
    }

    /// Makes the descriptor readable.
    pub fn wake(&self) {
        // A full socket is readable already.
        let _ = (&self.writer).write(&[1]);
    }

    /// Call this before draining the queue that it signals, so that no wake-up is lost.
    pub fn clear(&self) {
        let mut bytes = [0; 64];
        while matches!((&self.reader).read(&mut bytes), Ok(count) if count == bytes.len()) {}
    }

    /// Blocks until there is a wake-up or a signal. Only for the descriptor's single reader.
    pub fn wait(&self) -> io::Result<()> {
        self.reader.set_nonblocking(false)?;
        let read = (&self.reader).read(&mut [0]);
        self.reader.set_nonblocking(true)?;
        match read {
            Err(error) if error.kind() != io::ErrorKind::Interrupted => Err(error),
            _ => Ok(()),
        }
    }
}
