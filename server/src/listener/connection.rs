//! A client's connection: a socket, and its place among the connections allowed at a time.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Sleep;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;
use tonic::transport::server::{Connected, TcpConnectInfo};

/// How long a client may take to close its side, once everything was said.
const LINGER: Duration = Duration::from_secs(1);
/// How long a client may take for its first word. Whoever vanished before it would keep its place for ever.
const FIRST_WORD: Duration = Duration::from_secs(30);

/// A connection on its way from the thread that accepted it to the one that serves it.
pub(crate) struct Accepted {
    pub(crate) socket: std::net::TcpStream,
    pub(crate) place: OwnedSemaphorePermit,
}

impl Accepted {
    /// Turns the socket into a connection on the current runtime. Every connection that the server accepts, from
    /// a client or a peer, starts here.
    pub(crate) fn enter(self) -> io::Result<ClientConnection> {
        Ok(ClientConnection {
            socket: TcpStream::from_std(self.socket)?,
            unheard: Some(Box::pin(tokio::time::sleep(FIRST_WORD))),
            has_written: false,
            lingering: None,
            _place: self.place,
            _tracked: None,
        })
    }
}

/// A socket that gives its place back when it closes, and that its client can hear to the end.
///
/// A socket that is closed while something is unread resets the connection, and a client that writes into that may
/// never read the last answers. So what a client still sends is read and dropped until it has closed, too.
pub(crate) struct ClientConnection {
    socket: TcpStream,
    /// Until the client has said anything: how long that may take.
    unheard: Option<Pin<Box<Sleep>>>,
    has_written: bool,
    /// From when on this side has said everything.
    lingering: Option<Pin<Box<Sleep>>>,
    _place: OwnedSemaphorePermit,
    _tracked: Option<TaskTrackerToken>,
}

impl ClientConnection {
    /// Keeps the tracker waiting until the socket closes, whoever has it by then.
    pub(crate) fn tracked_by(self, tracker: &TaskTracker) -> Self {
        Self {
            _tracked: Some(tracker.token()),
            ..self
        }
    }
}

impl Connected for ClientConnection {
    type ConnectInfo = TcpConnectInfo;

    fn connect_info(&self) -> TcpConnectInfo {
        self.socket.connect_info()
    }
}

impl AsyncRead for ClientConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        let read = Pin::new(&mut this.socket).poll_read(context, buffer);
        if let Some(patience) = &mut this.unheard {
            if read.is_ready() {
                this.unheard = None;
            } else if patience.as_mut().poll(context).is_ready() {
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
        }
        read
    }
}

impl AsyncWrite for ClientConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.has_written = true;
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    /// h2 asks before its first write, and would make a system call of every message from 256 bytes on; so it gathers those
    /// below 1 KiB. It asks again for each larger one, which would be two calls otherwise.
    fn is_write_vectored(&self) -> bool {
        self.has_written
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let socket = Pin::new(&mut self.socket);
        match parts {
            [all] => socket.poll_write(context, all),
            _ => socket.poll_write_vectored(context, parts),
        }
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
