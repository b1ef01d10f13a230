//! A bidirectional stream that is opened again when it breaks, on another server if need be.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, TryFutureExt};
use quorate_types::ErrorCode;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

use super::call::Calls;
use super::channel::{Channel, StreamLogin};
use super::cluster::HasHeader;
use super::now;
use super::servers::{ServerId, Servers};
use super::silence::Awaiting;
use super::sites::Sites;
use super::tls_outage::TlsOutage;
use crate::error::Failure;
use crate::metrics::{Counters, count};

/// The messages to the server. Unbounded in type, bounded by who sends: a constant number for each
/// lease or watch the program holds.
pub(crate) type Outbound<O> = UnboundedReceiverStream<O>;
/// The messages from the server.
pub(crate) type Inbound<I> = BoxStream<'static, Result<I, Status>>;

/// What happened on the stream.
#[derive(Debug)]
pub(crate) enum Event<I> {
    /// It is open; nothing sent on an earlier one counts any more.
    Opened,
    /// The server said something.
    Message(I),
    /// It is closed again; call [`Duplex::open`] for another.
    Broken(Failure),
}

/// The stream, or the way to it.
pub(crate) struct Duplex<O, I> {
    sites: Sites,
    counters: Arc<Counters>,
    start: fn(Channel, Outbound<O>) -> Inbound<I>,
    /// The longest wait before another attempt.
    longest_wait: Duration,
    state: State<O, I>,
    broken_before: bool,
    /// Whether the end of the stream is no failure of its server.
    is_finished: bool,
    tls_outage: TlsOutage,
}

enum State<O, I> {
    Closed,
    Waiting(BoxFuture<'static, (Servers, ServerId, Channel)>),
    Open(Open<O, I>),
}

struct Open<O, I> {
    servers: Servers,
    server: ServerId,
    outbound: mpsc::UnboundedSender<O>,
    inbound: Inbound<I>,
    login: StreamLogin,
    _awaiting: Awaiting,
    answered: bool,
    /// Cancelled when the stream's cluster is replaced; no response is passed on after that.
    replaced: CancellationToken,
}

impl<O: Send + 'static, I: HasHeader + Send + 'static> Duplex<O, I> {
    pub(crate) fn new(
        calls: &Calls,
        longest_wait: Duration,
        start: fn(Channel, Outbound<O>) -> Inbound<I>,
    ) -> Self {
        Self {
            sites: calls.sites().clone(),
            counters: calls.counters().clone(),
            start,
            longest_wait,
            state: State::Closed,
            broken_before: false,
            is_finished: false,
            tls_outage: TlsOutage::default(),
        }
    }

    /// Begins to open the stream, unless that is done or under way.
    pub(crate) fn open(&mut self) {
        if matches!(self.state, State::Closed) {
            self.wait(self.longest_wait);
        }
    }

    fn wait(&mut self, longest: Duration) {
        let sites = self.sites.clone();
        let wait = async move {
            let (servers, server, connection) = sites.connection_after_backoff(longest).await;
            (servers.clone(), server, connection.channel())
        };
        self.state = State::Waiting(wait.boxed());
    }

    /// Closes it: nothing is wrong, it is not needed.
    pub(crate) fn close(&mut self) {
        self.state = State::Closed;
        self.broken_before = false;
        self.tls_outage.end();
    }

    /// Closes it because its server does not answer; the next one uses a new connection.
    pub(crate) fn give_up(&mut self) {
        if let State::Open(open) = &self.state {
            open.servers.failed(open.server, None);
        }
        self.state = State::Closed;
        self.broken_before = true;
    }

    /// Closes it because the server has rejected its token in a message. Returns whether the next one may be accepted,
    /// with a new login or a renewed certificate.
    pub(crate) fn reject(&mut self) -> bool {
        let is_renewed =
            |login: &StreamLogin| login.rejected() || login.channel().has_old_certificate();
        let may_pass = self.login().is_some_and(is_renewed);
        self.give_up();
        may_pass
    }

    /// Ends the messages to the server, which then ends its own.
    pub(crate) fn finish(&mut self) {
        if let State::Open(open) = &mut self.state {
            open.outbound = mpsc::unbounded_channel().0;
            self.is_finished = true;
        }
    }

    /// The login of the open stream.
    pub(crate) fn login(&self) -> Option<&StreamLogin> {
        match &self.state {
            State::Open(open) => Some(&open.login),
            _ => None,
        }
    }

    /// Cuts a pause before the next attempt short.
    pub(crate) fn hurry(&mut self) {
        if matches!(self.state, State::Waiting(_)) {
            self.wait(Duration::ZERO);
        }
    }

    /// Sends if the stream is open; otherwise the message is for nobody, as
    /// [`Event::Opened`] comes with a fresh start.
    pub(crate) fn send(&mut self, message: O) {
        if let State::Open(open) = &self.state {
            // Fails only if the stream has just broken, which `next` will report.
            let _ = open.outbound.send(message);
        }
    }

    /// What happens next; never, while closed. Safe to drop.
    pub(crate) async fn next(&mut self) -> Event<I> {
        match &mut self.state {
            State::Closed => std::future::pending().await,
            State::Waiting(wait) => {
                let (servers, server, channel) = wait.await;
                let (outbound, receiver) = mpsc::unbounded_channel();
                let (for_stream, login) = channel.for_stream();
                let inbound = (self.start)(for_stream, UnboundedReceiverStream::new(receiver));
                let (cluster, _awaiting) = (servers.cluster(), channel.awaiting());
                let replaced = cluster.replaced();
                let inbound = Arc::clone(cluster).observe_stream(channel, inbound);
                self.state = State::Open(Open {
                    servers,
                    server,
                    outbound,
                    inbound,
                    login,
                    _awaiting,
                    answered: false,
                    replaced,
                });
                if self.broken_before {
                    count(&self.counters.stream_reconnects);
                }
                Event::Opened
            }
            State::Open(open) => {
                let next = open.replaced.run_until_cancelled(open.inbound.next());
                let (servers, server) = (&open.servers, open.server);
                let failure = match next.await.flatten() {
                    Some(Ok(message)) if !open.replaced.is_cancelled() => {
                        if !std::mem::replace(&mut open.answered, true) {
                            self.tls_outage.end();
                            servers.succeeded(server);
                        }
                        return Event::Message(message);
                    }
                    Some(Err(status)) => {
                        let failure = servers.stream_failure(server, &open.login, &status);
                        self.tls_outage.failed(&status, now()).unwrap_or(failure)
                    }
                    _ => Failure::unknown(ErrorCode::Unavailable, "the stream ended".to_owned()),
                };
                if !open.replaced.is_cancelled() && !self.is_finished {
                    servers.failed(server, failure.retry_after);
                }
                tracing::debug!(server = servers.address(server), cause = %failure.cause, "stream broken");
                self.state = State::Closed;
                self.broken_before = true;
                Event::Broken(failure)
            }
        }
    }
}

/// A request that asks the server to end the stream when it has no leader, rather than to keep it
/// silent: another server may have one.
pub(crate) fn requiring_leader<S>(stream: S) -> Request<S> {
    let mut request = Request::new(stream);
    let yes = tonic::metadata::MetadataValue::from_static("true");
    request.metadata_mut().insert("hasleader", yes);
    request
}

/// The messages of a call that may not answer, not even with headers, before it is spoken to.
pub(crate) fn inbound<I, F>(call: F) -> Inbound<I>
where
    I: Send + 'static,
    F: Future<Output = Result<Response<Streaming<I>>, Status>> + Send + 'static,
{
    call.map_ok(Response::into_inner)
        .try_flatten_stream()
        .boxed()
}
