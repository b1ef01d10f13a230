//! One client's state, and the stream on which it is pushed changes. Nothing is queued: a push is made when the stream
//! can take it.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::stream::{self, AbortHandle, BoxStream, SelectAll};
use futures::{StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use quorate_proto::v1;
use quorate_server_base::clock::now_ms;
use quorate_server_base::printable::printable;
use quorate_server_service::list_clients::REGISTRATION_DELAY;
use quorate_server_service::{Caller, Consumer};
use quorate_types::{Error, ErrorCode, Instance, ServiceKey, Ttl};
use tokio::sync::mpsc;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, sleep, timeout};
use tonic::{Status, Streaming};

use super::payload::{Fields, Members, Payload};
use super::registrations::Registrations;
use super::{CONNECTIONS, Server};
use crate::names::Name;

const SETUP_TIMEOUT: Duration = Duration::from_secs(10);
/// A client does not wait for its setup to arrive, so a request can overtake it.
const SETUP_GRACE: Duration = Duration::from_secs(1);
const TICK: Duration = Duration::from_secs(3);
/// An idle client sends a request every 5 to 10 s. After the first time it is probed, and after the second closed.
const PROBE_AFTER: Duration = Duration::from_secs(11);
const CLOSE_AFTER: Duration = Duration::from_secs(20);
/// The services and configurations that one connection follows.
pub(crate) const MAX_TOPICS: usize = 10_000;
const MAX_LABELS: usize = 32;
const MAX_LABEL_BYTES: usize = 128;

/// The connected clients, keyed by the number of their TCP connection.
#[derive(Default)]
pub(crate) struct Connections(Mutex<HashMap<usize, Arc<Connection>>>);

/// The pushes about one topic.
pub(crate) type Pushes = BoxStream<'static, Result<Payload, Error>>;

#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) enum Topic {
    /// A service, and the clusters that the client subscribes to.
    Service(Name, String),
    Config(Name),
}

pub(crate) struct Connection {
    /// The client's name, as shown to operators.
    pub(crate) name: String,
    pub(crate) application: Option<String>,
    pub(crate) is_java: bool,
    /// The TTL of the connection's instances: longer than it takes the client to reconnect and register them again.
    pub(crate) ttl: Ttl,
    pub(crate) listener: v1::ConfigListener,
    pub(crate) clock: Arc<Clock>,
    pub(crate) consumer: Arc<Mutex<Option<Consumer>>>,
    heard: Mutex<Instant>,
    /// From the first registration on.
    registrations: Mutex<Option<Registrations>>,
    topics: Mutex<HashMap<Topic, AbortHandle>>,
    new_topics: mpsc::Sender<Pushes>,
}

/// The `lastRefTime` of a connection's lists. Clients drop a list whose time is not above the last one's.
#[derive(Default)]
pub(crate) struct Clock(AtomicU64);

impl Clock {
    pub(crate) fn next(&self) -> u64 {
        self.0.fetch_max(now_ms(), Ordering::Relaxed);
        self.0.fetch_add(1, Ordering::Relaxed)
    }
}

impl Connections {
    pub(crate) async fn find(&self, number: usize) -> Option<Arc<Connection>> {
        let began = Instant::now();
        loop {
            if let Some(connection) = self.0.lock().get(&number) {
                *connection.heard.lock() = Instant::now();
                return Some(Arc::clone(connection));
            }
            if began.elapsed() > SETUP_GRACE {
                return None;
            }
            Box::pin(sleep(SETUP_GRACE / 50)).await;
        }
    }
}

impl Connection {
    fn new(setup: &Payload, source: Option<IpAddr>, new_topics: mpsc::Sender<Pushes>) -> Self {
        let fields: Fields = serde_json::from_slice(&setup.body.value).unwrap_or_default();
        let labels = fields
            .labels
            .into_iter()
            .flatten()
            .filter_map(|(key, value)| Some((key, value?)));
        let labels = Vec::from_iter(labels.filter(|(key, value)| {
            !value.is_empty() && key.len().max(value.len()) <= MAX_LABEL_BYTES
        }));
        let application = labels
            .iter()
            .find(|(key, name)| key == "AppName" && name != "unknown")
            .map(|(_, name)| name.clone());
        let gray = labels.into_iter().filter_map(|(key, value)| match &*key {
            "Vipserver-Tag" => Some(("tag".to_owned(), value)),
            _ => Some((key.strip_prefix("app_")?.to_owned(), value)),
        });
        // Nacos's gray versions go by the address that the client reports.
        let host = setup
            .metadata
            .client_ip
            .parse()
            .ok()
            .or(source)
            .map(|ip: IpAddr| ip.to_string())
            .unwrap_or_default();
        let version = fields
            .client_version
            .unwrap_or_else(|| "Nacos client".to_owned());
        Self {
            name: printable(
                &format!("{version} on {host}").replace(|c: char| !c.is_ascii(), "?"),
                100,
            ),
            is_java: version.starts_with("Nacos-Java-Client"),
            // Java's client does that on a timer of 3 s, and Python's on one of 30 s.
            ttl: match version.starts_with("Nacos-Python-Client") {
                true => Ttl::from_duration(REGISTRATION_DELAY).unwrap_or(Ttl::MAX),
                false => Ttl::DEFAULT,
            },
            listener: v1::ConfigListener {
                id: format!("nacos-{:016x}", fastrand::u64(..)),
                host,
                labels: gray.take(MAX_LABELS).collect(),
                ..Default::default()
            },
            application,
            clock: Arc::default(),
            consumer: Arc::default(),
            heard: Mutex::new(Instant::now()),
            registrations: Mutex::default(),
            topics: Mutex::default(),
            new_topics,
        }
    }

    /// Makes these the connection's only instances of a service.
    pub(crate) async fn replace(
        &self,
        server: &Server,
        caller: &Caller,
        service: ServiceKey,
        instances: Vec<Instance>,
    ) -> Result<(), Error> {
        let registrations = match &mut *self.registrations.lock() {
            Some(registrations) => registrations.clone(),
            None if instances.is_empty() => return Ok(()),
            none => {
                let registry = server.api.service.registry();
                let session =
                    registry.open_session(caller, self.listener.id.clone(), self.name.clone())?;
                none.insert(Registrations::new(Arc::clone(&server.api), session))
                    .clone()
            }
        };
        registrations.replace(service, instances).await
    }

    /// Replaces the pushes about a topic.
    pub(crate) fn follow(&self, topic: Topic, pushes: Pushes) -> Result<(), Error> {
        let (mut topics, (pushes, handle)) = (self.topics.lock(), stream::abortable(pushes));
        let has_room = topics.len() < MAX_TOPICS || topics.contains_key(&topic);
        if !has_room || self.new_topics.try_send(pushes.boxed()).is_err() {
            let why = format!(
                "a connection follows at most {MAX_TOPICS} services or configurations, and must read its pushes"
            );
            return Err(Error::new(ErrorCode::ResourceExhausted, why));
        }
        topics.insert(topic, handle).inspect(AbortHandle::abort);
        Ok(())
    }

    pub(crate) fn follows(&self, topic: &Topic) -> bool {
        self.topics.lock().contains_key(topic)
    }

    /// A client that does not read its pushes finds the change when it next compares everything.
    pub(crate) fn push(&self, push: Payload) {
        drop(self.new_topics.try_send(stream::iter([Ok(push)]).boxed()));
    }

    pub(crate) fn unfollow(&self, topic: &Topic) {
        self.topics.lock().remove(topic).inspect(AbortHandle::abort);
    }
}

/// An open stream. Dropping it also drops the connection's [`Registrations`].
struct Stream {
    server: Arc<Server>,
    number: usize,
    connection: Arc<Connection>,
    requests: Streaming<Payload>,
    new_topics: mpsc::Receiver<Pushes>,
    topics: SelectAll<Pushes>,
    ticks: Interval,
}

pub(crate) fn serve(
    server: Arc<Server>,
    number: usize,
    source: Option<IpAddr>,
    mut requests: Streaming<Payload>,
) -> BoxStream<'static, Result<Payload, Status>> {
    let stopping = server.api.server.stopping().cancelled_owned();
    let opening = async move {
        let first = timeout(SETUP_TIMEOUT, requests.message())
            .await
            .unwrap_or(Ok(None))?;
        let setup = first.filter(|first| first.metadata.kind == "ConnectionSetupRequest");
        let setup = setup.ok_or_else(|| {
            Status::invalid_argument("the first message must be a ConnectionSetupRequest")
        })?;
        let (sender, new_topics) = mpsc::channel(2 * MAX_TOPICS);
        let connection = Arc::new(Connection::new(&setup, source, sender));
        server
            .connections
            .0
            .lock()
            .insert(number, Arc::clone(&connection));
        CONNECTIONS.fetch_add(1, Ordering::Relaxed);
        let mut ticks = interval_at(Instant::now() + TICK, TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let open = Box::new(Stream {
            server,
            number,
            connection,
            requests,
            new_topics,
            topics: SelectAll::new(),
            ticks,
        });
        Ok::<_, Status>(stream::try_unfold(open, |mut open| async {
            Ok(open.next().await?.map(|push| (push, open)))
        }))
    };
    // Every client reconnects after an error.
    let stopped = stream::iter([Err(Status::unavailable(
        "the stream has ended; connect again",
    ))]);
    stream::once(opening)
        .try_flatten()
        .take_until(stopping)
        .chain(stopped)
        .boxed()
}

impl Stream {
    /// `None` when the client has left.
    async fn next(&mut self) -> Result<Option<Payload>, Status> {
        let ended = |error: Error| Status::unavailable(error.message());
        loop {
            tokio::select! {
                biased;
                request = self.requests.message() => match request? {
                    Some(_) => *self.connection.heard.lock() = Instant::now(),
                    None => return Ok(None),
                },
                Some(pushes) = self.new_topics.recv() => self.topics.push(pushes),
                _ = self.ticks.tick() => {
                    let idle = self.connection.heard.lock().elapsed();
                    if idle > CLOSE_AFTER {
                        return Err(Status::unavailable("the client has missed its heartbeats"));
                    }
                    self.connection.registrations.lock().iter().try_for_each(Registrations::heartbeat).map_err(ended)?;
                    if idle > PROBE_AFTER {
                        return Ok(Some(Members::default().into_push("ClientDetectionRequest")));
                    }
                }
                Some(push) = self.topics.next() => return push.map(Some).map_err(ended),
            }
        }
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        CONNECTIONS.fetch_sub(1, Ordering::Relaxed);
        let mut all = self.server.connections.0.lock();
        if all
            .get(&self.number)
            .is_some_and(|known| Arc::ptr_eq(known, &self.connection))
        {
            all.remove(&self.number);
        }
    }
}
