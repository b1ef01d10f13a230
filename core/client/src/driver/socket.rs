//! One HTTP/2 connection, and the cluster at its other end.
//!
//! tonic's channels reconnect unnoticed, and the address may then lead to another cluster. This channel connects once.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use http::Uri;
use hyper_util::rt::TokioIo;
use quorate_proto::probe::{self, Description};
use quorate_tls::Stream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::Semaphore;
use tokio_util::sync::{CancellationToken, DropGuard, WaitForCancellationFutureOwned};
use tonic::Status;
use tonic::codegen::Service;
use tonic::transport::{Channel, Endpoint};

use super::connector::{BoxError, Connector};
use super::silence::Traffic;
use crate::error::{Failure, Reach, root_cause};

/// An address, and the means to connect to it.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) address: String,
    pub(super) endpoint: Endpoint,
    pub(super) connector: Connector,
    /// Has a permit for each connection that a search for another server may open.
    pub(super) searches: Arc<Semaphore>,
}

#[derive(Clone, Debug)]
pub(super) struct Socket {
    pub(super) channel: Channel,
    pub(super) server: Description,
    pub(super) traffic: Arc<Traffic>,
    /// Cancelled when the connection has closed. Cancelling it breaks the connection.
    pub(super) closed: CancellationToken,
    /// Cancelled when the connection takes no new requests. After a GOAWAY, its streams still continue.
    pub(super) spent: CancellationToken,
}

impl Target {
    /// Connects, and sends no credentials but the client's certificate.
    pub(super) async fn connect(&self) -> Result<Socket, Status> {
        let closed = CancellationToken::new();
        let (spent, traffic) = (closed.child_token(), Arc::new(Traffic::new()));
        let channel = self.endpoint.connect_with_connector_lazy(ConnectOnce {
            connector: Some(self.connector.clone()),
            closed: closed.clone(),
            spent: spent.clone(),
            traffic: traffic.clone(),
        });
        let server = probe::send(channel.clone()).await.map_err(|status| {
            match Failure::from_status(&status).reach {
                Reach::NotTaken => status,
                _ => not_connected(root_cause(&status)),
            }
        })?;
        Ok(Socket {
            channel,
            server,
            traffic,
            closed,
            spent,
        })
    }
}

/// The status of a request that was not sent, and may go to another server.
pub(super) fn not_connected(cause: String) -> Status {
    Status::from_error(Box::new(tonic::ConnectError(cause.into())))
}

struct ConnectOnce {
    connector: Option<Connector>,
    closed: CancellationToken,
    spent: CancellationToken,
    traffic: Arc<Traffic>,
}

impl Service<Uri> for ConnectOnce {
    type Response = TokioIo<Breakable>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        let connector = self.connector.as_mut();
        connector.map_or(Poll::Ready(Ok(())), |one| one.poll_ready(context))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let Some(mut connector) = self.connector.take() else {
            self.spent.cancel();
            return Box::pin(async { Err("the server closed the connection".into()) });
        };
        let (connecting, closed) = (connector.call(uri), self.closed.clone());
        let traffic = self.traffic.clone();
        Box::pin(async move {
            Ok(TokioIo::new(Breakable {
                stream: connecting.await?.into_inner(),
                broken: Box::pin(closed.clone().cancelled_owned()),
                traffic,
                _closed: closed.drop_guard(),
            }))
        })
    }
}

/// The stream behind [`Socket::closed`].
struct Breakable {
    stream: Stream,
    broken: Pin<Box<WaitForCancellationFutureOwned>>,
    traffic: Arc<Traffic>,
    _closed: DropGuard,
}

impl AsyncRead for Breakable {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        if read.is_pending() && self.broken.as_mut().poll(context).is_ready() {
            return Poll::Ready(Err(self.traffic.abort_error()));
        }
        if read.is_ready() {
            self.traffic.note_read();
        }
        read
    }
}

impl AsyncWrite for Breakable {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.traffic.note_write();
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.traffic.note_write();
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
