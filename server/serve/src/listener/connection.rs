//! A connection that is ready for HTTP, with or without TLS. It fails if its client never shows which version it speaks.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use quorate_server_api::request_metrics;
use quorate_server_base::revocation::Revocable;
use quorate_server_node::tls::Session;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Sleep;
use tokio_rustls::server::TlsStream;
use tonic::transport::server::Connected;

use super::socket::Socket;

/// How long a client may take to show which protocol it speaks. From then on, hyper's timeouts and pings apply.
const PREFACE_TIMEOUT: Duration = Duration::from_secs(30);
const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

pub(super) struct Connection {
    stream: Stream,
    /// The rest of the HTTP/2 preface, while all that was read is its start.
    preface: Option<&'static [u8]>,
    /// For the preface. On the peer port, where HTTP/1 gets one request, also for that.
    deadline: Option<Pin<Box<Sleep>>>,
    has_written: bool,
    /// Whether its bytes count as a gRPC client's: it is no member's, and speaks HTTP/2.
    is_counted: bool,
    /// Only on the peer port.
    place: Option<OwnedSemaphorePermit>,
}

enum Stream {
    Plain(Socket),
    Tls(Box<Revocable<TlsStream<Socket>>>, Session),
}

/// Calls a method of whichever stream the connection has.
macro_rules! delegate {
    ($connection:ident.$method:ident($($argument:expr),*)) => {
        match &mut $connection.stream {
            Stream::Plain(socket) => Pin::new(socket).$method($($argument),*),
            Stream::Tls(stream, _) => Pin::new(stream).$method($($argument),*),
        }
    };
}

impl Connection {
    pub(super) fn plain(socket: Socket) -> Self {
        Self::new(Stream::Plain(socket))
    }

    pub(super) fn tls(stream: Revocable<TlsStream<Socket>>, session: Session) -> Self {
        Self::new(Stream::Tls(Box::new(stream), session))
    }

    fn new(stream: Stream) -> Self {
        Self {
            stream,
            preface: Some(HTTP2_PREFACE),
            deadline: Some(Box::pin(tokio::time::sleep(PREFACE_TIMEOUT))),
            has_written: false,
            is_counted: false,
            place: None,
        }
    }

    /// Keeps a place among the admitted connections until it closes.
    pub(super) fn holding(self, place: OwnedSemaphorePermit) -> Self {
        Self {
            place: Some(place),
            ..self
        }
    }

    fn wrote(&mut self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        self.has_written = true;
        if let (true, Poll::Ready(Ok(bytes))) = (self.is_counted, &written) {
            request_metrics::sent(*bytes);
        }
        written
    }

    /// `None` without TLS.
    pub(super) fn session(&self) -> Option<&Session> {
        match &self.stream {
            Stream::Plain(_) => None,
            Stream::Tls(_, session) => Some(session),
        }
    }
}

impl Connected for Connection {
    type ConnectInfo = ();

    fn connect_info(&self) {}
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        let start = buffer.filled().len();
        let limit = std::task::ready!(quorate_scheduler::poll_read_limit(context));
        let read = if limit < buffer.remaining() {
            let mut part = ReadBuf::new(buffer.initialize_unfilled_to(limit));
            let read = delegate!(this.poll_read(context, &mut part));
            let length = part.filled().len();
            buffer.advance(length);
            read
        } else {
            delegate!(this.poll_read(context, buffer))
        };
        let bytes = &buffer.filled()[start..];
        if let Some(rest) = this.preface {
            let (is_http2, is_client) = (bytes.starts_with(rest), this.place.is_none());
            this.preface = rest.strip_prefix(bytes).filter(|_| !is_http2);
            this.is_counted = is_http2 && is_client;
            if is_http2 || (is_client && this.preface.is_none()) {
                this.deadline = None;
            }
        }
        if this.is_counted && !bytes.is_empty() {
            request_metrics::received(bytes.len());
        }
        if let Some(deadline) = &mut this.deadline
            && read.is_pending()
            && deadline.as_mut().poll(context).is_ready()
        {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        match read {
            // Many clients close without TLS's close_notify. HTTP's framing reveals a truncated message.
            Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Poll::Ready(Ok(()))
            }
            read => read,
        }
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = delegate!(self.poll_write(context, bytes));
        self.wrote(written)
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
        let written = delegate!(self.poll_write_vectored(context, parts));
        self.wrote(written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        delegate!(self.poll_flush(context))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        delegate!(self.poll_shutdown(context))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use tokio::io::AsyncReadExt;
    use tokio::time::timeout;

    use super::super::socket::tests::{HOUR, pair};
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_incomplete_preface_times_out() {
        for (opening, is_peer, times_out) in [
            (&b""[..], false, true),
            (b"P", false, true),
            (&HTTP2_PREFACE[..23], false, true),
            (HTTP2_PREFACE, false, false),
            (b"PU", false, false),
            (HTTP2_PREFACE, true, false),
            (b"PU", true, true),
        ] {
            let (mut client, socket) = pair();
            let mut connection = Connection::plain(socket);
            if is_peer {
                let places = std::sync::Arc::new(tokio::sync::Semaphore::new(1));
                connection = connection.holding(places.try_acquire_owned().unwrap());
            }
            for byte in opening {
                client.write_all(&[*byte]).unwrap();
                // Without a deadline: the paused clock does not wait for the kernel.
                if let Stream::Plain(socket) = &connection.stream {
                    socket.first_byte().await.unwrap();
                }
                connection.read_u8().await.unwrap();
            }
            let read = timeout(HOUR, connection.read_u8()).await;
            let failure = read.ok().map(|read| read.unwrap_err().kind());
            let expected = times_out.then_some(io::ErrorKind::TimedOut);
            assert_eq!(failure, expected, "{opening:?}");
        }
    }
}
