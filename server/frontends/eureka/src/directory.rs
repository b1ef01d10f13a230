//! The instances of a namespace. Every client reads all of them, so a member reads and encodes each one once.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_mapping::eureka::{Registration, Status, app_name, stated_weight};
use quorate_server_service::{Service, ServiceVersion, Trusted};
use quorate_types::{Error, Instance, InstanceStatus, ServiceKey};
use tokio::time::{Instant, sleep, sleep_until};

use crate::lists::{Format, Responses};
use crate::xml;

/// A snapshot is compared with the registry after this time, and after a write through this member.
const MAX_AGE: Duration = Duration::from_millis(500);
/// The pause between two comparisons, as a multiple of the time that one takes.
const PAUSE_FACTOR: u32 = 10;
/// How long a change stays in deltas, as in Eureka.
pub(crate) const DELTA_RETENTION: Duration = Duration::from_secs(180);
/// How long a snapshot's responses are kept, so that its deltas shrink. A namespace is kept for ten times as long.
const RESPONSE_RETENTION: Duration = Duration::from_secs(30);
/// Maximum number of removals remembered per service. A client that misses a removal finds a wrong hash, and reads
/// everything.
const MAX_REMOVED: usize = 1_000;

pub(crate) struct Directory {
    pub(crate) service: Service,
    server: Trusted,
    namespaces: Mutex<HashMap<String, Arc<tokio::sync::Mutex<Namespace>>>>,
    writes: AtomicU64,
}

#[derive(Default)]
struct Namespace {
    snapshot: Option<Arc<Snapshot>>,
    compared: Option<Comparison>,
}

#[derive(Clone, Copy)]
struct Comparison {
    writes: u64,
    began: Instant,
    next: Instant,
}

pub(crate) struct Snapshot {
    /// The services, sorted by application name. That name is in upper case, so several may share it.
    pub(crate) services: Vec<Arc<Listed>>,
    made: Instant,
    pub(crate) responses: Responses,
}

/// One service.
pub(crate) struct Listed {
    pub(crate) key: Arc<ServiceKey>,
    pub(crate) app: String,
    /// The service's version, and whether authentication is on.
    version: (ServiceVersion, bool),
    pub(crate) live: Vec<Arc<Entry>>,
    /// The removed instances, each with the time at which this member noticed the removal.
    pub(crate) removed: Vec<(Instant, Arc<Entry>)>,
}

/// One instance, as clients get it.
pub(crate) struct Entry {
    pub(crate) service: Arc<ServiceKey>,
    pub(crate) instance: Instance,
    pub(crate) status: Status,
    /// Set if the instances' own metadata would not give them their shares.
    weight: Option<u32>,
    is_secured: bool,
    pub(crate) is_from_peer: bool,
    /// When this member first had it in this form. That is never before the change, so no delta lacks it: after a start,
    /// a delta has all instances.
    pub(crate) noticed: Instant,
    encoded: [OnceLock<Box<str>>; 2],
}

impl Directory {
    pub(crate) fn new(service: Service, server: Trusted) -> Self {
        Self {
            service,
            server,
            namespaces: Mutex::default(),
            writes: AtomicU64::new(0),
        }
    }

    /// Makes the next read include a write that has returned.
    pub(crate) fn note_write(&self) {
        self.writes.fetch_add(1, Ordering::Relaxed);
    }

    /// # Errors
    /// `Unavailable` while this member's view of any service is incomplete.
    pub(crate) async fn snapshot(&self, name: &str) -> Result<Arc<Snapshot>, Error> {
        let writes = self.writes.load(Ordering::Relaxed);
        let shared = Arc::clone(self.namespaces.lock().entry(name.to_owned()).or_default());
        let mut namespace = shared.lock().await;
        if let Some((snapshot, compared)) = namespace.snapshot.as_ref().zip(namespace.compared) {
            if compared.writes >= writes && compared.began.elapsed() < MAX_AGE {
                return Ok(Arc::clone(snapshot));
            }
            if compared.next > Instant::now() {
                sleep_until(compared.next).await;
            }
        }
        let (writes, began) = (self.writes.load(Ordering::Relaxed), Instant::now());
        let snapshot = Box::pin(self.compare(name, namespace.snapshot.as_ref())).await;
        // Otherwise readers could fill the map with names.
        if snapshot
            .as_ref()
            .map_or(namespace.snapshot.is_none(), |new| new.services.is_empty())
        {
            self.namespaces.lock().remove(name);
        }
        let next = began + (began.elapsed() * PAUSE_FACTOR).min(MAX_AGE);
        let snapshot = snapshot?;
        *namespace = Namespace {
            snapshot: Some(Arc::clone(&snapshot)),
            compared: Some(Comparison {
                writes,
                began,
                next,
            }),
        };
        Ok(snapshot)
    }

    /// Frees the namespaces that nobody reads. Runs until it is dropped.
    pub(crate) async fn sweep(self: Arc<Self>) {
        let is_idle = |one: &Namespace| {
            one.compared
                .is_none_or(|compared| compared.began.elapsed() > 10 * RESPONSE_RETENTION)
        };
        loop {
            sleep(RESPONSE_RETENTION).await;
            self.namespaces
                .lock()
                .retain(|_, one| !one.try_lock().is_ok_and(|one| is_idle(&one)));
        }
    }

    async fn compare(
        &self,
        namespace: &str,
        old: Option<&Arc<Snapshot>>,
    ) -> Result<Arc<Snapshot>, Error> {
        let known = old.iter().flat_map(|old| &old.services);
        let known = HashMap::<_, _>::from_iter(known.map(|one| (&*one.key, one)));
        let mut keys = BTreeSet::from_iter(self.server.complete_services(namespace).await?);
        keys.extend(known.keys().copied().cloned());
        let (mut services, mut has_changed) = (Vec::new(), false);
        for key in keys {
            let version = (
                self.server.version(&key).await?,
                self.service.is_auth_enabled(),
            );
            let listed = match known.get(&key).copied() {
                Some(old) if old.version == version => Arc::clone(old),
                old => {
                    has_changed = true;
                    let instances = self.server.weighted_instances(&key).await?;
                    tokio::task::coop::consume_budget().await;
                    Arc::new(Listed::new(key, version, instances, old.map(Arc::as_ref)))
                }
            };
            if !listed.live.is_empty()
                || listed
                    .removed
                    .iter()
                    .any(|(at, _)| at.elapsed() < DELTA_RETENTION)
            {
                services.push(listed);
            }
        }
        if let Some(old) = old.filter(|old| !has_changed && old.made.elapsed() < RESPONSE_RETENTION)
        {
            return Ok(Arc::clone(old));
        }
        services.sort_by(|a, b| a.app.cmp(&b.app));
        Ok(Arc::new(Snapshot {
            services,
            made: Instant::now(),
            responses: Responses::default(),
        }))
    }
}

impl Listed {
    fn new(
        key: ServiceKey,
        version: (ServiceVersion, bool),
        mut instances: Vec<(Instance, f64)>,
        old: Option<&Self>,
    ) -> Self {
        let (key, now, is_secured) = (Arc::new(key), Instant::now(), version.1);
        let is_up = |instance: &Instance| instance.status == InstanceStatus::Up;
        // An instance's own weight saturates, and its metadata has the exact one.
        for (one, weight) in instances
            .iter_mut()
            .filter(|(one, _)| one.weight == u16::MAX)
        {
            let exact = stated_weight(&one.metadata).max(one.weight.into());
            *weight = *weight / f64::from(one.weight) * f64::from(exact);
        }
        let needs_weights = instances.iter().any(|(one, weight)| {
            is_up(one) && *weight > 0.0 && *weight != f64::from(stated_weight(&one.metadata))
        });
        let before = old.iter().flat_map(|old| &old.live);
        let mut before = HashMap::<_, _>::from_iter(before.map(|one| (&*one.instance.id, one)));
        let live = Vec::from_iter(instances.into_iter().map(|(instance, weight)| {
            let is_unused = is_up(&instance) && weight == 0.0;
            let weight =
                (needs_weights || is_unused).then(|| weight.ceil().min(i32::MAX.into()) as u32);
            let is_same = |old: &&Arc<Entry>| {
                (old.weight, old.is_secured) == (weight, is_secured) && old.instance == instance
            };
            if let Some(old) = before.remove(&*instance.id).filter(is_same) {
                return Arc::clone(old);
            }
            let registration = Registration::of(key.name(), &instance);
            Arc::new(Entry {
                service: Arc::clone(&key),
                // Most clients ignore weights, and Spring takes 0 for 1.
                status: if is_unused {
                    Status::OutOfService
                } else {
                    registration.status
                },
                is_from_peer: registration.record.is_from_peer,
                noticed: now,
                encoded: Default::default(),
                instance,
                weight,
                is_secured,
            })
        }));
        let is_live = |id: &String| live.binary_search_by(|one| one.instance.id.cmp(id)).is_ok();
        let earlier = old.iter().flat_map(|old| &old.removed);
        let earlier = earlier
            .filter(|(at, one)| at.elapsed() < DELTA_RETENTION && !is_live(&one.instance.id));
        let removed = before
            .into_values()
            .map(|one| (now, Arc::clone(one)))
            .chain(earlier.cloned());
        Self {
            app: app_name(key.name()),
            removed: removed.take(MAX_REMOVED).collect(),
            key,
            version,
            live,
        }
    }
}

impl Entry {
    pub(crate) fn registration(&self) -> Registration {
        let mut registration = Registration::of(self.service.name(), &self.instance);
        registration.status = self.status;
        if let Some(weight) = self.weight {
            registration.set_weight(weight);
        }
        if self.is_secured {
            registration.return_vips(self.service.name());
        }
        registration
    }

    /// Java's clients treat `MODIFIED` as `ADDED`.
    pub(crate) fn encoded(&self, format: Format) -> &str {
        self.encoded[format as usize].get_or_init(|| self.encode(format, "ADDED").into())
    }

    pub(crate) fn encode(&self, format: Format, action: &str) -> String {
        let document = self.registration().document(self.service.name(), action);
        if format == Format::Json {
            return document.to_string();
        }
        let mut text = String::new();
        xml::write("instance", &document, &mut text);
        text
    }
}
