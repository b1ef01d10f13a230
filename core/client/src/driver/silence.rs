//! The one verdict on a connection: its server is silent, and another responds.
//!
//! Any byte shows life. While a call or a stream waits and none arrives, the connection is [probed](probe). The verdict
//! breaks the connection, so everything on it moves as after any failure, and a plain write fails with an unknown outcome.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use antidote::Mutex;
use futures::FutureExt;
use quorate_proto::probe::{
    self, Advice, Description, Found, MIN_INTERVAL, MIN_TIMEOUT, ResponseTimes,
};
use tokio::sync::Notify;
use tokio::time::{sleep, sleep_until, timeout, timeout_at};

use super::installation::Installation;
use super::now;
use super::servers::WeakServers;
use super::socket::{Socket, Target};

/// The cause of every failure by the verdict.
pub(crate) const SILENT: &str = "the server has gone silent";
/// A request without any response for this long is followed by a probe.
const PROBE_AFTER: Duration = Duration::from_millis(250);
/// Even a busy connection is probed this often, because the server's advice changes with its number of clients.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
/// A slower response has met an outage, and does not predict the next one.
const MAX_SAMPLE: Duration = Duration::from_secs(1);
/// A connection may open slowly because its server is busy with handshakes. More of them at once would keep it from ever opening.
const REOPEN_PAUSE: Duration = Duration::from_secs(1);
/// The most connections that all of a client's searches have on their way to one address. On a slow network every new
/// connection starts a search, and their traffic would keep the network slow.
pub(super) const SEARCHES_PER_ADDRESS: usize = 3;
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);

/// Held by each call and stream that waits for a connection's server.
pub(crate) type Awaiting = Arc<()>;

/// The times of a connection's bytes.
#[derive(Debug)]
pub(super) struct Traffic {
    times: Mutex<Times>,
    wrote: Notify,
    is_silent: AtomicBool,
}

#[derive(Clone, Copy, Debug)]
struct Times {
    read: Instant,
    /// The first write since then.
    unanswered: Option<Instant>,
}

impl Traffic {
    pub(super) fn new() -> Self {
        let (read, unanswered) = (now(), None);
        Self {
            times: Mutex::new(Times { read, unanswered }),
            wrote: Notify::new(),
            is_silent: AtomicBool::new(false),
        }
    }

    pub(super) fn note_read(&self) {
        let (read, unanswered) = (now(), None);
        *self.times.lock() = Times { read, unanswered };
    }

    pub(super) fn note_write(&self) {
        self.times.lock().unanswered.get_or_insert_with(now);
        self.wrote.notify_one();
    }

    /// The error with which the client breaks the connection.
    pub(super) fn abort_error(&self) -> io::Error {
        match self.is_silent.load(Ordering::Acquire) {
            true => io::Error::new(io::ErrorKind::ConnectionAborted, SILENT),
            false => io::ErrorKind::ConnectionAborted.into(),
        }
    }

    fn last_read(&self) -> Instant {
        self.times.lock().read
    }
}

/// Judges the connections to one address.
#[derive(Clone, Debug)]
pub(super) struct Monitor {
    pub(super) target: Arc<Target>,
    pub(super) installation: Arc<Installation>,
    pub(super) servers: WeakServers,
    /// The transport holds one reference itself.
    pub(super) awaiting: Weak<()>,
}

impl Monitor {
    /// Returns if the client has moved to another server, while a connection is being opened.
    pub(super) async fn until_opening_hangs(&self) {
        sleep(PROBE_AFTER + MIN_TIMEOUT).await;
        // No request is lost with this connection, so any other will do.
        match self.search(None).await {
            Some((target, socket)) => self.servers.replace_silent(&self.target, &target, socket),
            None => std::future::pending().await,
        }
    }

    /// Watches an open connection, until it fails or gets the verdict.
    pub(super) async fn watch(self, socket: Socket) {
        let (mut server, mut times, mut probed) = (socket.server, ResponseTimes::default(), now());
        loop {
            self.until_due(&socket.traffic, server.advice, probed).await;
            probed = now();
            // A server with many clients gets longer, because their move would be a load of its own.
            let crowded = server
                .advice
                .map_or(Duration::ZERO, |advice| advice.interval / 4);
            let limit = times.timeout(MIN_TIMEOUT.max(crowded));
            let (target, other) = tokio::select! {
                biased;
                response = probe::send(socket.channel.clone()) => {
                    // After a GOAWAY no probe can be sent, and the calls in flight must be left to finish.
                    let Ok(response) = response else { return };
                    server = response;
                    if let Some(time) = Some(now() - probed).filter(|time| *time < MAX_SAMPLE) {
                        times.record(time);
                    }
                    // etcd follows a request with a ping, whose acknowledgement would cause the next probe.
                    socket.traffic.times.lock().unanswered = None;
                    continue;
                }
                found = self.until_silent(&socket.traffic, server, limit) => found,
            };
            self.servers.replace_silent(&self.target, &target, other);
            socket.traffic.is_silent.store(true, Ordering::Release);
            socket.closed.cancel();
            return;
        }
    }

    async fn until_due(&self, traffic: &Traffic, advice: Option<Advice>, probed: Instant) {
        loop {
            let due = {
                let (mut times, is_awaited) =
                    (traffic.times.lock(), self.awaiting.strong_count() > 1);
                times.unanswered.take_if(|_| !is_awaited);
                let quiet = advice
                    .map(|advice| (times.read + advice.interval).min(probed + REFRESH_INTERVAL));
                let unanswered = times.unanswered.map(|at| at + PROBE_AFTER);
                quiet
                    .into_iter()
                    .chain(unanswered)
                    .min()
                    .filter(|_| is_awaited)
            };
            match due {
                Some(due) if due <= now() => return,
                Some(due) if due <= now() + MIN_INTERVAL => sleep_until(due.into()).await,
                // The pause after a write keeps a busy connection from waking this task for each call.
                Some(due) => {
                    if timeout_at(due.into(), traffic.wrote.notified())
                        .await
                        .is_ok()
                    {
                        sleep(PROBE_AFTER).await;
                    }
                }
                None => {
                    traffic.wrote.notified().await;
                    sleep(PROBE_AFTER).await;
                }
            }
        }
    }

    /// Returns a connection to another server, once no byte has arrived for `limit` and during the search for it.
    async fn until_silent(
        &self,
        traffic: &Traffic,
        server: Description,
        limit: Duration,
    ) -> (Arc<Target>, Socket) {
        // One search for each silence. If it finds nothing, timeouts and pings remain.
        let mut searched = None;
        loop {
            let read = traffic.last_read();
            sleep(limit).await;
            if traffic.last_read() == read
                && searched.replace(read) != Some(read)
                && let Some(found) = self.search(Some(server)).await
                && traffic.last_read() == read
            {
                return found;
            }
        }
    }

    async fn search(&self, suspect: Option<Description>) -> Option<(Arc<Target>, Socket)> {
        let connect = |target: Arc<Target>| async move {
            let place = target.searches.clone().acquire_owned().await;
            let connecting = self.installation.clone().connect(target.clone());
            // The task outlives an early decision, because servers count an abandoned handshake as a failure.
            let task = timeout(SEARCH_TIMEOUT, connecting).inspect(|_| drop(place));
            let Ok(Ok(Ok(socket))) = tokio::spawn(task).await else {
                return Found::Nothing;
            };
            let has_same_address = Arc::ptr_eq(&target, &self.target);
            match suspect
                .is_some_and(|suspect| suspect.is_same_server(&socket.server, has_same_address))
            {
                true => Found::Suspect,
                false => Found::Other((target, socket)),
            }
        };
        let others = self.servers.others(&self.target);
        let pause = suspect.map_or(REOPEN_PAUSE, |_| Duration::ZERO);
        Box::pin(probe::search(self.target.clone(), others, pause, connect)).await
    }
}
