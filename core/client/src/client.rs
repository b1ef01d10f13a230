//! The client a program holds: shared parts, their start and their end.

use std::collections::hash_map::RandomState;
use std::fmt;
use std::hash::{BuildHasher, Hash, Hasher};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Weak};
use std::time::SystemTime;

use antidote::Mutex;

use quorate_proto::etcdserverpb::StatusRequest;
use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use quorate_types::{Error, ErrorCode};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::barrier::Waiters;
use crate::builder::{Builder, Options};
use crate::driver::call::{Calls, Repeat, timed};
use crate::driver::connection::Connection;
use crate::driver::dialer::Dialer;
use crate::driver::holders::Announcer;
use crate::driver::leases::LeaseKeeper;
use crate::driver::promotion::Poller;
use crate::driver::reachability::{self, ConnectionState};
use crate::driver::session::SessionDriver;
use crate::driver::sites::Sites;
use crate::driver::watches::WatchHub;
use crate::engine::promotion::Site;
use crate::error::Operation;
use crate::holding::{Closing, Holds};
use crate::metrics::{Counters, Metrics};
use crate::queue::Senders;

/// A connection to a Quorate or etcd cluster: cheap to clone, safe to share between tasks.
///
/// Handles made from a client (locks, leases, watches, registrations) keep what they need of it
/// alive: the background work ends when the last clone and the last handle are gone, or with
/// [`Client::close`].
#[derive(Clone)]
pub struct Client {
    pub(crate) inner: Arc<Inner>,
}

/// For the bindings: finds a client for as long as one of its clones or handles exists.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct WeakClient(Weak<Inner>);

impl WeakClient {
    /// The client, if it still exists.
    #[must_use]
    pub fn upgrade(&self) -> Option<Client> {
        self.0.upgrade().map(|inner| Client { inner })
    }
}

/// What all clones and handles share.
pub(crate) struct Inner {
    pub(crate) options: Options,
    /// The one it was built in.
    pub(crate) runtime: Handle,
    pub(crate) calls: Calls,
    pub(crate) counters: Arc<Counters>,
    pub(crate) leases: LeaseKeeper,
    pub(crate) holds: Holds,
    pub(crate) watches: WatchHub,
    pub(crate) announcer: Announcer,
    pub(crate) senders: Senders,
    pub(crate) barrier_waiters: Waiters,
    /// Seeded so that a forked process, which starts with a copy of everything, draws otherwise.
    rng: Mutex<fastrand::Rng>,
    next_lease_id: AtomicI64,
    pub(crate) session: SessionDriver,
    /// This host's address according to a server on loopback, once that has been asked.
    pub(crate) host: tokio::sync::Mutex<Option<Option<std::net::IpAddr>>>,
    /// Starts the task that keeps registrations listed.
    pub(crate) upkeep: std::sync::Once,
    /// Cancelled first when closing: new calls are refused, waiting ones end.
    pub(crate) closing: CancellationToken,
    /// Whether the program ends abnormally.
    pub(crate) has_failed: AtomicBool,
    /// Whether the program has received a signal to stop.
    pub(crate) was_signalled: AtomicBool,
    /// Background tasks; they hold no reference to this, and end by `closing`.
    pub(crate) tasks: TaskTracker,
    /// The task that revokes leases, which outlives the others: they hand it the last ones.
    revocation: TaskTracker,
    /// Cancelled when nobody will ask for another revocation.
    finish: CancellationToken,
    /// Cancelled when closing has taken long enough.
    abandon: CancellationToken,
    /// Cancelled when the last clone and the last handle are gone.
    dropped: CancellationToken,
}

impl Client {
    /// The options of a new client, each with its default.
    pub fn builder() -> Builder {
        Builder::default()
    }

    /// A reference that does not keep the client alive.
    #[doc(hidden)]
    #[must_use]
    pub fn downgrade(&self) -> WeakClient {
        WeakClient(Arc::downgrade(&self.inner))
    }

    pub(crate) fn start(options: Options, dialer: Dialer) -> Result<Self, Error> {
        let counters = Arc::new(Counters::default());
        let mut rng = fastrand::Rng::with_seed(seed());
        let sites = Sites::new(&options, dialer, &mut rng, &counters)?;
        let runtime = Handle::try_current().map_err(|_| {
            Error::new(
                ErrorCode::FailedPrecondition,
                "a client must be built inside a tokio runtime",
            )
        })?;
        let closing = CancellationToken::new();
        let calls = Calls::new(
            sites.clone(),
            options.request_timeout,
            closing.clone(),
            counters.clone(),
        );
        let (finish, abandon) = (CancellationToken::new(), CancellationToken::new());
        let (tasks, revocation) = (TaskTracker::new(), TaskTracker::new());

        let last_calls = calls.with_gate(abandon.clone());
        let (leases, revoke) =
            LeaseKeeper::start(&last_calls, &tasks, closing.clone(), finish.clone());
        revocation.spawn(revoke);
        let (watches, watching) = WatchHub::new(&calls);
        tasks.spawn(watching);
        let (announcer, announcing) = Announcer::new(calls.sites().clone());
        tasks.spawn(closing.clone().run_until_cancelled_owned(announcing));

        let (session, task) = SessionDriver::start(&options, &sites, rng.fork(), closing.clone())?;
        tasks.spawn(task.run());
        for (servers, role) in sites.all().zip(["Quorate server", "backup server"]) {
            let monitor = reachability::monitor(servers.clone(), role);
            tasks.spawn(closing.clone().run_until_cancelled_owned(monitor));
        }
        if sites.backup().is_some() {
            let poller = Poller::new(sites, &options, rng.fork());
            tasks.spawn(closing.clone().run_until_cancelled_owned(poller.run()));
        }
        Ok(Self {
            inner: Arc::new(Inner {
                options,
                runtime,
                calls,
                counters,
                leases,
                holds: Holds::default(),
                watches,
                senders: Senders::default(),
                barrier_waiters: Waiters::default(),
                announcer,
                next_lease_id: AtomicI64::new(rng.i64(1..1 << 62)),
                rng: Mutex::new(rng),
                closing,
                has_failed: AtomicBool::new(false),
                was_signalled: AtomicBool::new(false),
                tasks,
                revocation,
                finish,
                abandon,
                dropped: CancellationToken::new(),
                session,
                host: tokio::sync::Mutex::default(),
                upkeep: std::sync::Once::new(),
            }),
        })
    }

    /// Waits until a server answers, at most the request timeout. Useful at a program's start;
    /// no other call needs it. A server of the backup cluster counts if the primary is unreachable.
    ///
    /// # Errors
    /// [`ErrorCode::Unavailable`] or [`ErrorCode::Timeout`] if none answers in time;
    /// [`ErrorCode::Unauthenticated`] if TLS or the login fails.
    pub async fn connected(&self) -> Result<(), Error> {
        let attempt = |connection: Arc<Connection>, time| {
            let mut maintenance = MaintenanceClient::new(connection.channel());
            async move { maintenance.status(timed(StatusRequest {}, time)).await }
        };
        let operation = Operation::plain("connect").without_quorum();
        self.call_either(|calls| async move {
            match calls.call(operation, Repeat::Safe, attempt).await {
                // Some etcd releases show their status only to root.
                Err(error) if error.code() != ErrorCode::PermissionDenied => Err(error),
                _ => Ok(()),
            }
        })
        .await?;
        self.inner.session.reset_backoff();
        Ok(())
    }

    /// Whether a server is reachable, from memory. A client that holds and watches nothing learns of an outage at its
    /// next call. A server of the backup cluster counts.
    #[must_use]
    pub fn connection_state(&self) -> ConnectionState {
        let sites = self.inner.calls.sites();
        let backup = sites.backup().map(|servers| servers.reachability().state());
        match backup {
            _ if self.inner.closing.is_cancelled() => ConnectionState::Closed,
            Some(ConnectionState::Connected) => ConnectionState::Connected,
            _ => sites.primary().reachability().state(),
        }
    }

    /// Ends everything this client does for the program, within the request timeout: instances are deregistered,
    /// leases are revoked, watches end. Afterwards every call on it, its clones and its handles is
    /// [`ErrorCode::Closed`].
    ///
    /// Every guard signals its loss. Work may still run under it, so it passes on when it is released or dropped, or after
    /// its TTL.
    pub async fn close(&self) {
        self.close_as(Closing::Running).await;
    }

    /// For the bindings: [`Client::close`] in these circumstances. A later call can release more guards.
    #[doc(hidden)]
    pub async fn close_as(&self, closing: Closing) {
        let inner = &self.inner;
        inner.closing.cancel();
        let released = inner.holds.close(closing);
        inner.tasks.close();
        inner.revocation.close();
        let end = async {
            inner.tasks.wait().await;
            inner.finish.cancel();
            inner.revocation.wait().await;
            released.await;
        };
        let limit = inner.options.request_timeout;
        if tokio::time::timeout(limit, end).await.is_err() {
            tracing::warn!("timed out closing the client; remaining leases expire at their TTL");
            inner.abandon.cancel();
        }
        inner.disconnect_if_closed();
    }

    /// For the bindings, before they close: the program ends with this exit code, which is 1 for an uncaught exception.
    /// After an abnormal one, the listeners of documents report a crash, and after that of a signal to stop, the signal.
    #[doc(hidden)]
    pub fn note_exit_code(&self, code: i32) {
        if is_abnormal(code) {
            self.inner.has_failed.store(true, Ordering::Relaxed);
        } else if code != 0 {
            self.inner.was_signalled.store(true, Ordering::Relaxed);
        }
    }

    /// For the bindings, at an exit: signals the loss of every guard, and keeps them renewed and the client open.
    #[doc(hidden)]
    pub fn stop_guards(&self) {
        drop(self.inner.holds.close(Closing::Stopping));
    }

    /// For the bindings' own time limits: an ending for the message that names the silent servers, or an empty text.
    #[doc(hidden)]
    #[must_use]
    pub fn timeout_cause(&self) -> String {
        self.inner.timeout_cause()
    }

    /// For the bindings: resolves when the last clone and the last handle are gone, and the background work has ended.
    #[doc(hidden)]
    pub fn gone(&self) -> impl Future<Output = ()> + Send + 'static {
        let (dropped, ended) = (self.inner.dropped.clone(), self.ended());
        async move {
            dropped.cancelled().await;
            ended.await;
        }
    }

    /// For the bindings: whether a guard of this client is not released yet.
    #[doc(hidden)]
    #[must_use]
    pub fn has_guards(&self) -> bool {
        !self.inner.holds.is_empty()
    }

    /// Resolves when this client's background work has ended: after [`Client::close`], or after its
    /// last clone and last handle were dropped and everything was given up. For those who end a
    /// process and must not do so before.
    pub fn ended(&self) -> impl Future<Output = ()> + Send + 'static {
        let (tasks, revocation) = (self.inner.tasks.clone(), self.inner.revocation.clone());
        async move {
            tasks.wait().await;
            revocation.wait().await;
        }
    }

    /// What this client has counted so far.
    #[must_use]
    pub fn metrics(&self) -> Metrics {
        let mut metrics = self.inner.counters.snapshot();
        self.inner.session.count(&mut metrics);
        metrics.backup.promoted = self.inner.calls.sites().active_site() == Site::Backup;
        metrics
    }
}

impl Inner {
    /// An ending for a timeout's message that names the silent servers; empty if a server responds.
    pub(crate) fn timeout_cause(&self) -> String {
        match self.calls.servers().silence() {
            Some(silence) => format!(": {silence}; check the endpoints and the network"),
            None => String::new(),
        }
    }

    /// A garbage-collected host may keep a closed client's handles for a long time.
    pub(crate) fn disconnect_if_closed(&self) {
        if self.closing.is_cancelled() {
            for servers in self.calls.sites().all() {
                servers.disconnect();
            }
        }
    }

    /// A lease id of this side's choice: greater than 0, and of no other client. They follow each other from a
    /// random one, so that they share pages of the server's store.
    pub(crate) fn new_lease_id(&self) -> i64 {
        self.next_lease_id.fetch_add(1, Ordering::Relaxed)
    }

    /// Randomness to draw from without the lock.
    pub(crate) fn fork_rng(&self) -> fastrand::Rng {
        self.rng.lock().fork()
    }
}

/// By convention, a program that was told to stop exits with 128 plus SIGHUP, SIGINT or SIGTERM.
pub(crate) fn is_abnormal(exit_code: i32) -> bool {
    !matches!(exit_code, 0 | 129 | 130 | 143)
}

/// A seed that differs between processes even if one is a copy of the other.
fn seed() -> u64 {
    let mut hasher = RandomState::new().build_hasher();
    std::process::id().hash(&mut hasher);
    SystemTime::now().hash(&mut hasher);
    std::time::Instant::now().hash(&mut hasher);
    hasher.finish()
}

impl Drop for Inner {
    /// The tasks end; revocation goes on until what was handed to it is done.
    fn drop(&mut self) {
        self.closing.cancel();
        self.tasks.close();
        self.revocation.close();
        self.dropped.cancel();
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client")
            .field("endpoints", &self.inner.options.endpoints)
            .finish_non_exhaustive()
    }
}
