//! The connections for forwarded requests.
//!
//! A member limits streams, unread responses and processor time by connection. So a client's connection has one to itself
//! while it has requests in flight, and returns it afterwards.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioIo, TokioTimer};
use parking_lot::Mutex;
use quorate_server_base::dial::connect;
use quorate_server_base::peer_client::CONNECT_WITHIN;
use quorate_server_base::revocation::Revocable;
use quorate_server_base::service_error::{ServiceError, nothing_done};
use quorate_tls::Stream;
use tokio::sync::OnceCell;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;

use crate::node::link::Link;

/// A connection that hangs while the upstream responds is noticed after this ping interval plus the ping's timeout.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(5);
/// These bound what is buffered for a client that does not read. h2 takes a lower ratio for a flood of small messages.
const STREAM_WINDOW: u32 = 128 << 10;
const CONNECTION_WINDOW: u32 = 128 * STREAM_WINDOW;
/// An unused connection is closed after one to two times this.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);
const MAX_IDLE: usize = 256;

pub(super) struct Pool {
    link: Arc<Link>,
    /// The connections in use, keyed by the number of the client's connection.
    leased: Mutex<HashMap<usize, Weak<Lease>>>,
    idle: Mutex<Vec<(Instant, Connection)>>,
}

struct Connection {
    url: String,
    /// The thread that runs the connection's task.
    thread: ThreadId,
    sender: SendRequest<Body>,
    closed: CancellationToken,
}

/// One client's use of a connection, which its requests share.
pub(super) struct Lease {
    pool: Arc<Pool>,
    client: usize,
    url: String,
    connection: OnceCell<Result<Connection, ServiceError>>,
}

/// Runs the tasks of a connection, which own its socket, until the token is cancelled.
#[derive(Clone)]
struct Until(CancellationToken);

impl<F: Future<Output: Send> + Send + 'static> hyper::rt::Executor<F> for Until {
    fn execute(&self, task: F) {
        tokio::spawn(self.0.clone().run_until_cancelled_owned(task));
    }
}

impl Pool {
    pub(super) fn new(link: Arc<Link>) -> Arc<Self> {
        Arc::new(Self {
            link,
            leased: Mutex::default(),
            idle: Mutex::default(),
        })
    }

    /// Requests to another member keep their earlier lease.
    pub(super) fn lease(self: &Arc<Self>, client: usize, url: &str) -> Arc<Lease> {
        let known = self.leased.lock().get(&client).and_then(Weak::upgrade);
        if let Some(known) = known.filter(|known| known.url == url && !known.has_failed()) {
            return known;
        }
        let lease = Arc::new(Lease {
            pool: Arc::clone(self),
            client,
            url: url.to_owned(),
            connection: OnceCell::new(),
        });
        self.leased.lock().insert(client, Arc::downgrade(&lease));
        lease
    }

    fn take_idle(&self, url: &str) -> Option<Connection> {
        let (thread, mut idle) = (thread::current().id(), self.idle.lock());
        let fits = |one: &Connection| one.thread == thread && one.url == url && one.is_open();
        let at = idle.iter().rposition(|(_, one)| fits(one))?;
        Some(idle.remove(at).1)
    }

    async fn connect(self: &Arc<Self>, url: &str) -> Result<Connection, ServiceError> {
        let silent = self
            .link
            .silent
            .lock()
            .entry(url.to_owned())
            .or_default()
            .clone();
        let socket = silent.run_until_cancelled(self.socket(url)).await;
        let socket = socket.ok_or_else(|| not_connected("it has gone silent"))??;
        let mut builder = Builder::new(Until(silent));
        builder
            .timer(TokioTimer::new())
            .keep_alive_interval(KEEPALIVE_INTERVAL)
            .keep_alive_timeout(KEEPALIVE_TIMEOUT)
            .keep_alive_while_idle(true)
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            // h2 counts every late response to a cancelled request.
            .max_local_error_reset_streams(None);
        let (sender, mut task) = builder.handshake(socket).await.map_err(not_connected)?;
        let (pool, closed) = (Arc::clone(self), CancellationToken::new());
        let closing = closed.clone().drop_guard();
        tokio::spawn(async move {
            let _closing = closing;
            while tokio::time::timeout(IDLE_TIMEOUT, &mut task).await.is_err() {
                let mut idle = pool.idle.lock();
                idle.retain(|(since, _)| since.elapsed() < IDLE_TIMEOUT);
            }
        });
        Ok(Connection {
            url: url.to_owned(),
            thread: thread::current().id(),
            sender,
            closed,
        })
    }

    /// Opens a socket to a member. A tonic channel would replace the client's host and user agent, and has no HTTP/1.
    async fn socket(&self, url: &str) -> Result<TokioIo<Revocable<Stream>>, ServiceError> {
        let tls = self.link.tls.borrow().clone();
        let opened = tokio::time::timeout(CONNECT_WITHIN, Box::pin(connect(url, tls))).await;
        let opened = opened.map_err(not_connected)?;
        Ok(TokioIo::new(opened.map_err(not_connected)?))
    }
}

impl Connection {
    fn is_open(&self) -> bool {
        !self.sender.is_closed()
    }
}

impl Lease {
    pub(super) async fn sender(&self) -> Result<SendRequest<Body>, ServiceError> {
        Ok(self.connection().await?.sender.clone())
    }

    /// Returns a token that is cancelled when the member closes the connection or hangs.
    pub(super) async fn closed(&self) -> Result<CancellationToken, ServiceError> {
        Ok(self.connection().await?.closed.clone())
    }

    /// Opens a further connection to the same member.
    pub(super) async fn socket(&self) -> Result<TokioIo<Revocable<Stream>>, ServiceError> {
        self.pool.socket(&self.url).await
    }

    async fn connection(&self) -> Result<&Connection, ServiceError> {
        let connection = self.connection.get_or_init(|| async {
            match self.pool.take_idle(&self.url) {
                Some(idle) => Ok(idle),
                None => Box::pin(self.pool.connect(&self.url)).await,
            }
        });
        connection.await.as_ref().map_err(Clone::clone)
    }

    fn has_failed(&self) -> bool {
        let connection = self.connection.get();
        connection.is_some_and(|one| !one.as_ref().is_ok_and(Connection::is_open))
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let mut leased = self.pool.leased.lock();
        let current = leased.get(&self.client);
        if current.is_some_and(|current| current.strong_count() == 0) {
            leased.remove(&self.client);
        }
        drop(leased);
        if let Some(Ok(connection)) = self.connection.take() {
            let mut idle = self.pool.idle.lock();
            if idle.len() == MAX_IDLE {
                idle.remove(0);
            }
            idle.push((Instant::now(), connection));
        }
    }
}

pub(super) fn not_connected(why: impl std::fmt::Display) -> ServiceError {
    nothing_done(ServiceError::unavailable(format!(
        "this edge node cannot connect to its member ({why}); try again, or use another server"
    )))
}
