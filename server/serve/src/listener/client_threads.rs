//! The threads that serve clients: one single-threaded runtime per core.
//!
//! A connection lives on one of them from first byte to last, so that serving a call crosses no
//! thread. Measured: a quarter less CPU per put, and 6.7 ms instead of 10 at p99, than tokio's
//! work-stealing runtime.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use quorate_server_api::Router;
use quorate_server_api::connection_limit::ConnectionLimit;
use quorate_server_api::listening::{Incoming, pause_after};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::handshake::{Accepted, Port};
use super::http::HttpServer;

/// Accepted connections that wait for their thread; more stay in the kernel's backlog.
const WAITING_CONNECTIONS: usize = 128;

/// Large reads at a time per thread: each may hold a large answer in memory.
const LARGE_READS: usize = 4;

/// How the threads serve.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientLimits {
    pub(crate) threads: usize,
    pub(crate) streams_per_connection: u32,
    /// The idle time after which an HTTP/2 connection is pinged; `None`: never.
    pub(crate) ping_interval: Option<Duration>,
    pub(crate) ping_timeout: Duration,
    /// How long calls may take to finish once asked to stop.
    pub(crate) drain_timeout: Duration,
}

/// Running threads, and the way to them.
pub(crate) struct ClientThreads {
    threads: Vec<JoinHandle<()>>,
    dealer: Dealer,
}

impl ClientThreads {
    /// Starts them; they serve until `stopping`, then finish what they have.
    ///
    /// # Errors
    /// When the system gives no more threads or file descriptors.
    pub(crate) fn start(
        limits: ClientLimits,
        connections: Arc<ConnectionLimit>,
        routes: &Router,
        stopping: &CancellationToken,
    ) -> io::Result<Self> {
        let mut threads = Vec::with_capacity(limits.threads);
        let mut ways = Vec::with_capacity(limits.threads);
        for number in 0..limits.threads {
            let (way, accepted) = mpsc::channel(WAITING_CONNECTIONS);
            ways.push(way);
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .max_blocking_threads(LARGE_READS)
                .thread_name(format!("read-{number}"))
                .build()?;
            if number == 0 {
                runtime.spawn(Arc::clone(routes.budget()).close_slow_readers());
            }
            let (routes, stopping) = (routes.clone(), stopping.clone());
            let thread = Builder::new()
                .name(format!("client-{number}"))
                .spawn(move || {
                    runtime.block_on(serve(limits, routes, accepted, stopping));
                    // What is still open after the drain is cut.
                    runtime.shutdown_background();
                })?;
            threads.push(thread);
        }
        Ok(Self {
            threads,
            dealer: Dealer::new(
                ways,
                connections,
                "too many client connections (--max-connections); closed the newest",
            ),
        })
    }

    /// What an accept loop needs.
    pub(crate) fn dealer(&self) -> Dealer {
        self.dealer.clone()
    }

    /// Waits for the threads to finish after `stopping`; they do within the drain timeout. Nobody may accept any more:
    /// the threads first serve who was accepted before.
    pub(crate) fn join(self) {
        drop(self.dealer);
        for thread in self.threads {
            if thread.join().is_err() {
                tracing::error!("a client thread panicked");
            }
        }
    }
}

/// Serves one thread's connections.
async fn serve(
    limits: ClientLimits,
    routes: Router,
    mut accepted: mpsc::Receiver<Accepted>,
    stopping: CancellationToken,
) {
    let server = HttpServer::new(routes, limits);
    // Ends when nobody is accepted any more: a signal would leave those out who have just been.
    let serving = async {
        while let Some(accepted) = accepted.recv().await {
            server.serve(accepted);
        }
        server.finish().await;
    };
    let too_long = async {
        stopping.cancelled().await;
        tokio::time::sleep(limits.drain_timeout).await;
    };
    tokio::select! {
        () = serving => {}
        () = too_long => {
            tracing::warn!("requests still in flight after {:?} (--drain-timeout); closing their connections", limits.drain_timeout);
        }
    }
}

/// Deals accepted connections to the threads, round robin.
#[derive(Clone)]
pub(crate) struct Dealer {
    ways: Arc<[mpsc::Sender<Accepted>]>,
    connections: Arc<ConnectionLimit>,
    /// What is logged when there is no place.
    full: &'static str,
    /// What is served instead of the threads' routes.
    routes: Option<Arc<Router>>,
}

impl Dealer {
    pub(crate) fn new(
        ways: Vec<mpsc::Sender<Accepted>>,
        connections: Arc<ConnectionLimit>,
        full: &'static str,
    ) -> Self {
        Self {
            ways: ways.into(),
            connections,
            full,
            routes: None,
        }
    }

    /// Deals to the same threads, for other routes and with a limit of its own.
    pub(super) fn for_routes(&self, routes: Router, limit: usize, full: &'static str) -> Self {
        Self {
            ways: Arc::clone(&self.ways),
            connections: ConnectionLimit::new(limit),
            full,
            routes: Some(Arc::new(routes)),
        }
    }

    /// Deals to the same threads and within the same limit, for other routes.
    pub(super) fn with_routes(&self, routes: Router) -> Self {
        Self {
            routes: Some(Arc::new(routes)),
            ..self.clone()
        }
    }

    /// Accepts until `stopping`, and then those who were connected by then: they may have asked something already.
    pub(super) async fn accept_from(
        self,
        listener: Incoming,
        port: Arc<Port>,
        stopping: CancellationToken,
    ) {
        let mut turns = (0..self.ways.len()).cycle();
        loop {
            let accepted = tokio::select! {
                biased;
                () = stopping.cancelled() => break,
                accepted = listener.accept() => accepted,
            };
            match accepted {
                Ok((socket, from)) => self.deal(socket, from, &port, turns.next()).await,
                Err(error) => pause_after(&error).await,
            }
        }
        while let Ok((socket, from)) = listener.accept_waiting() {
            self.deal(socket, from, &port, turns.next()).await;
        }
    }

    async fn deal(
        &self,
        socket: std::net::TcpStream,
        from: IpAddr,
        port: &Arc<Port>,
        turn: Option<usize>,
    ) {
        // Closing says more to a client than leaving it in the backlog until its timeout.
        let Some(place) = self.connections.admit() else {
            tracing::warn!(%from, "{}", self.full);
            return;
        };
        if let Some(way) = turn.and_then(|turn| self.ways.get(turn)) {
            let accepted = Accepted {
                socket,
                from,
                place,
                port: Arc::clone(port),
                routes: self.routes.clone(),
            };
            // Refused only when that thread is gone, and then all is ending.
            drop(way.send(accepted).await);
        }
    }
}
