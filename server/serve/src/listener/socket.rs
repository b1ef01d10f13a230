//! An accepted socket that fails when it stalls, and its place among the connections allowed at a time.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use quorate_server_api::listening::WRITE_TIMEOUT;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Sleep;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

/// How long a client may take to close its side, once everything was said.
const LINGER: Duration = Duration::from_secs(1);

/// A socket that gives its place back when it closes, and that its client can hear to the end.
///
/// A socket that is closed while something is unread resets the connection, and a client that writes into that may
/// never read the last answers. So what a client still sends is read and dropped until it has closed, too.
pub(super) struct Socket {
    socket: TcpStream,
    /// Set while writes are blocked.
    write_deadline: Option<Pin<Box<Sleep>>>,
    /// From when on this side has said everything.
    lingering: Option<Pin<Box<Sleep>>>,
    _place: OwnedSemaphorePermit,
    _tracked: Option<TaskTrackerToken>,
}

impl Socket {
    /// Registers the socket with the current runtime. `tracker` waits until it closes, whoever has it by then.
    pub(super) fn new(
        socket: std::net::TcpStream,
        place: OwnedSemaphorePermit,
        tracker: Option<&TaskTracker>,
    ) -> io::Result<Self> {
        Ok(Self {
            socket: TcpStream::from_std(socket)?,
            write_deadline: None,
            lingering: None,
            _place: place,
            _tracked: tracker.map(TaskTracker::token),
        })
    }

    /// The first unread byte, which stays unread; `None` if the client closes before it sends one.
    pub(super) async fn first_byte(&self) -> Option<u8> {
        let mut first = [0];
        matches!(self.socket.peek(&mut first).await, Ok(1)).then_some(first[0])
    }

    /// Turns a write that has been blocked for too long into an error.
    fn time_write(
        &mut self,
        context: &mut Context<'_>,
        written: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        if written.is_ready() {
            self.write_deadline = None;
            return written;
        }
        let start = || Box::pin(tokio::time::sleep(WRITE_TIMEOUT));
        let deadline = self.write_deadline.get_or_insert_with(start);
        ready!(deadline.as_mut().poll(context));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(context, buffer)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.socket).poll_write(context, bytes);
        self.time_write(context, written)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let socket = Pin::new(&mut self.socket);
        let written = match parts {
            [all] => socket.poll_write(context, all),
            _ => socket.poll_write_vectored(context, parts),
        };
        self.time_write(context, written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        let over = match &mut this.lingering {
            Some(over) => over,
            None => {
                ready!(Pin::new(&mut this.socket).poll_shutdown(context))?;
                let over = Box::pin(tokio::time::sleep(LINGER));
                this.lingering.insert(over)
            }
        };
        // First: who never stops sending would otherwise never be left.
        if over.as_mut().poll(context).is_ready() {
            return Poll::Ready(Ok(()));
        }
        let mut dropped = [0; 4096];
        loop {
            let mut buffer = ReadBuf::new(&mut dropped);
            match Pin::new(&mut this.socket).poll_read(context, &mut buffer) {
                Poll::Ready(Ok(())) if !buffer.filled().is_empty() => {}
                // Closed or broken: either way, there is nobody to hear anything.
                Poll::Ready(_) => return Poll::Ready(Ok(())),
                Poll::Pending => return Poll::Pending,
            }
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::sync::Arc;

    use quorate_server_api::listening::configure;
    use tokio::io::AsyncWriteExt;
    use tokio::sync::Semaphore;
    use tokio::time::timeout;

    use super::*;

    pub(in crate::listener) const HOUR: Duration = Duration::from_secs(3600);

    pub(in crate::listener) fn pair() -> (std::net::TcpStream, Socket) {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (socket, _) = listener.accept().unwrap();
        socket.set_nonblocking(true).unwrap();
        configure(&socket).unwrap();
        let place = Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap();
        (client, Socket::new(socket, place, None).unwrap())
    }

    #[tokio::test(start_paused = true)]
    async fn a_blocked_write_times_out() {
        let (_client, mut connection) = pair();
        let mut endless = tokio::io::repeat(0);
        let written = timeout(HOUR, tokio::io::copy(&mut endless, &mut connection)).await;
        assert_eq!(
            written.unwrap().unwrap_err().kind(),
            io::ErrorKind::TimedOut
        );
    }

    #[tokio::test(start_paused = true)]
    async fn progress_restarts_the_write_timeout() {
        let (_client, mut connection) = pair();
        let mut context = Context::from_waker(std::task::Waker::noop());
        for _ in 0..3 {
            assert!(
                connection
                    .time_write(&mut context, Poll::Pending)
                    .is_pending()
            );
            tokio::time::advance(WRITE_TIMEOUT * 2 / 3).await;
            connection.socket.writable().await.unwrap();
            connection.write_u8(0).await.unwrap();
        }
    }
}
