//! Keeps persistent instances registered. The leader of an instance's slot acts as its client: it registers, renews and
//! probes the instance. A new slot leader takes over that work.
//!
//! Changing an instance's definition therefore needs a quorum, but updating its health does not.

mod delegated;
mod isolation;
mod monitored;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use quorate_proto::{convert, v1};
use quorate_registry::{Definitions, Registry};
use quorate_server_base::extensions::Extensions;
use quorate_server_base::probe;
use quorate_server_base::probe::{Lane, Pool, Verdict};
use quorate_server_catalog::catalog;
use quorate_server_catalog::holder::Holder;
use quorate_store::Catalog;
use quorate_types::ServiceKey;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, sleep, timeout_at};
use tokio_util::task::AbortOnDropHandle;

use self::isolation::Isolation;
use super::orphaned_instances;
use crate::member::Member;

/// Interval between checks of which slots this node leads.
const LOOK: Duration = Duration::from_millis(500);
/// Seconds between two registrations of an instance.
const REFRESH_SECONDS: u64 = 5;
/// The TTL of the registrations, far longer than a change of slot leader takes.
const TTL_MS: u32 = 30_000;

/// Service and id.
type Name = (ServiceKey, String);

/// The persistent instances of one slot. Each has a task while this node leads the slot.
#[derive(Default)]
struct Slot {
    is_led: bool,
    instances: BTreeMap<Name, (v1::PersistentInstance, Option<AbortOnDropHandle<()>>)>,
}

/// The state shared by the tasks of all persistent instances.
struct Shared {
    registry: Registry,
    catalog: watch::Receiver<Catalog>,
    probes: Pool,
    isolation: Isolation,
    /// `None` without a member.
    agents: Option<delegated::Agents>,
    connector: quorate_tls::Connector,
    extensions: Extensions,
    started: Instant,
}

/// The user who stored a persistent instance. The live instance counts against that user's shares.
pub struct InstanceOwner {
    name: String,
    is_root: bool,
}

impl InstanceOwner {
    pub fn of(catalog: &Catalog, service: &ServiceKey, id: &str) -> Self {
        let name = catalog::instance_owner(catalog, service, id).user;
        Self {
            is_root: Holder::new(&name, "").is_root(catalog.auth()),
            name,
        }
    }
}

impl quorate_registry::Requester for InstanceOwner {
    fn user(&self) -> Option<&str> {
        Some(&*self.name).filter(|name| !name.is_empty())
    }

    fn is_root(&self) -> bool {
        self.is_root
    }
}

/// The definitions in this member's catalog.
struct Stored(watch::Receiver<Catalog>);

impl Definitions for Stored {
    fn get(&self, service: &ServiceKey, id: &str) -> Option<v1::PersistentInstance> {
        catalog::persistent_instance(&self.0.borrow(), service, id)
    }

    fn find(
        &self,
        namespace: &str,
        service: Option<&str>,
        wanted: &dyn Fn(&v1::Instance) -> bool,
        limit: usize,
    ) -> Vec<v1::PersistentInstance> {
        // A borrow would hold up the applier for the whole search.
        let snapshot = self.0.borrow().clone();
        catalog::find_persistent_instances(&snapshot, (namespace, service), wanted, limit)
    }
}

/// Lets the registry look definitions up in a catalog.
pub fn define(catalog: watch::Receiver<Catalog>, registry: &Registry) {
    registry.set_definitions(Stored(catalog));
}

/// Gives the registry the definitions at once. Keeps those of the slots that this node leads, until the future is dropped.
pub fn keep(member: Member) -> impl Future<Output = ()> {
    define(member.store().catalog(), member.registry());
    let removing = Box::pin(orphaned_instances::remove(member.clone()));
    async move {
        tokio::join!(removing, Box::pin(follow_definitions(member)));
    }
}

async fn follow_definitions(member: Member) {
    // What is on the disk may have been deleted since. Without a quorum it has to do.
    drop(member.read_barrier().await);
    let shared = Arc::new(Shared {
        registry: member.registry().clone(),
        catalog: member.store().catalog(),
        probes: Pool::new(member.options().limits.probes),
        isolation: Isolation::default(),
        agents: Some(delegated::Agents::new(member.clone())),
        connector: member.options().tls.to_probes.clone(),
        extensions: member.options().extensions.clone(),
        started: Instant::now(),
    });
    let mut changes = member.store().catalog();
    changes.mark_changed();
    let mut ticks = tokio::time::interval(LOOK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut slots: HashMap<u16, Slot> = HashMap::new();
    let mut known = Catalog::default();
    loop {
        tokio::select! {
            Ok(()) = changes.changed() => {
                let before = std::mem::replace(&mut known, member.catalog());
                for [old, new] in catalog::changed_instances(&before, &known) {
                    if let Some(name) = new.as_ref().or(old.as_ref()).and_then(name) {
                        set(&mut slots, name, new, &shared).await;
                    }
                }
            }
            _ = ticks.tick() => slots.values_mut().for_each(|slot| slot.follow_leadership(&shared)),
        }
    }
}

/// Passes a change to its slot. A slot without instances goes, because its empty map would keep 4 KiB.
async fn set(
    slots: &mut HashMap<u16, Slot>,
    name: Name,
    new: Option<v1::PersistentInstance>,
    shared: &Arc<Shared>,
) {
    let number = name.0.slot().number();
    let slot = slots.entry(number).or_default();
    slot.set(name, new, shared).await;
    if slot.instances.is_empty() {
        slots.remove(&number);
    }
}

impl Slot {
    /// Adds or replaces an instance, or removes it.
    async fn set(&mut self, name: Name, new: Option<v1::PersistentInstance>, shared: &Arc<Shared>) {
        self.instances.remove(&name);
        if let Some(new) = new {
            let task = self.is_led.then(|| spawn(shared, &name, &new));
            self.instances.insert(name, (new, task));
            self.follow_leadership(shared);
        } else if shared.registry.leads(&name.0) {
            let request = v1::DeregisterRequest {
                service: Some((&name.0).into()),
                id: name.1,
                signature: None,
            };
            // If that fails, it goes at its TTL.
            drop(shared.registry.deregister(&request).await);
        }
    }

    /// Starts or stops all tasks if this node has gained or lost the slot.
    fn follow_leadership(&mut self, shared: &Arc<Shared>) {
        let any = self.instances.keys().next();
        let is_led = any.is_some_and(|(service, _)| shared.registry.leads(service));
        if std::mem::replace(&mut self.is_led, is_led) != is_led {
            for (name, (one, task)) in &mut self.instances {
                *task = is_led.then(|| spawn(shared, name, one));
            }
        }
    }
}

fn spawn(shared: &Arc<Shared>, name: &Name, one: &v1::PersistentInstance) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(tokio::spawn(keep_one(
        shared.clone(),
        name.clone(),
        one.clone(),
    )))
}

fn name(one: &v1::PersistentInstance) -> Option<Name> {
    Some((
        convert::service_key(one.service.as_ref()).ok()?,
        one.instance.as_ref()?.id.clone(),
    ))
}

async fn keep_one(shared: Arc<Shared>, (key, id): Name, one: v1::PersistentInstance) {
    use v1::InstanceStatus::{Down, Up};
    let registry = &shared.registry;
    let mut extensions = shared.extensions.upkeep.iter();
    let upkeep = extensions.find_map(|of| of(&one)).unwrap_or_default();
    let instance = one.instance.unwrap_or_default();
    if upkeep.has_heartbeats {
        return;
    }
    let marker = upkeep.replaced_key;
    let marks = |live: &v1::Instance| {
        marker.is_some_and(|key| live.metadata.get(key) == Some(&instance.revision.to_string()))
    };
    let is_replaced = async || {
        marker.is_some() && (registry.instance(&key, &id).await).is_some_and(|live| marks(&live))
    };
    let owner = InstanceOwner::of(&shared.catalog.borrow(), &key, &id);
    if let Some(monitor) = upkeep.monitor {
        return Box::pin(monitored::keep(&shared, &key, &id, &owner, monitor, &marks)).await;
    }
    let (target, probe) = (&instance.address, one.probe);
    let known = match probe {
        Some(_) => registry
            .instance(&key, &id)
            .await
            .map(|known| known.status()),
        None => Some(instance.status()),
    };
    let (verdicts, mut status) = watch::channel(known);
    let probing = async {
        let Some(probe) = &probe else { return };

        let mut verdict = Verdict::new(known.map(|status| status == Up));
        let mut lane = Lane::default();
        let holder = Holder::new(&owner.name, key.namespace());
        let mut log = registry.probe_log(&key, &id);
        loop {
            let start = || probe::run(probe, target, &shared.connector);
            let running = shared.probes.run(&holder, &mut lane, start);
            let Some(result) = Box::pin(shared.isolation.judge(registry, running)).await else {
                pause(probe).await;
                continue;
            };
            let result = result.map_err(|error| probe::output(&error));
            match &result {
                Ok(()) => log.passed(),
                Err(output) => log.failed(output.clone()),
            }
            if verdict.turns(result.is_ok(), probe) {
                verdicts.send_replace(Some(if result.is_ok() { Up } else { Down }));
                match result {
                    Ok(()) => tracing::info!(service = %key, id, "a persistent instance is up"),
                    Err(why) => {
                        tracing::warn!(service = %key, id, %why, "a persistent instance is down")
                    }
                }
            }
            pause(probe).await;
        }
    };
    let registering = async {
        loop {
            let now = *status.borrow_and_update();
            if let Some(status) = now
                && !is_replaced().await
            {
                let instance = v1::Instance {
                    status: status.into(),
                    ttl_ms: TTL_MS,
                    ..instance.clone()
                };
                if let Err(error) = registry.register_persistent(&owner, &key, instance).await {
                    tracing::warn!(service = %key, id, %error, "cannot register a persistent instance");
                }
            }
            // On whole seconds, so that the thread wakes once for many instances.
            let next = Duration::from_secs(shared.started.elapsed().as_secs() + REFRESH_SECONDS);
            drop(timeout_at(shared.started + next, status.changed()).await);
        }
    };
    tokio::join!(probing, registering);
}

/// Waits for about a probe's interval, so that probes which began together drift apart.
async fn pause(probe: &v1::Probe) {
    let interval = Duration::from_millis(probe.interval_ms.into());
    sleep(interval.mul_f64(0.9 + fastrand::f64() / 5.0)).await;
}

#[cfg(test)]
mod tests {
    use quorate_registry::{RegistryOptions, SystemClock};

    use super::*;

    #[tokio::test]
    async fn a_slot_goes_with_its_last_instance() {
        let shared = Arc::new(Shared {
            registry: Registry::new(RegistryOptions::new(1, 1, 1), Arc::new(SystemClock::new())),
            catalog: watch::channel(Catalog::default()).1,
            probes: Pool::new(128),
            isolation: Isolation::default(),
            agents: None,
            connector: quorate_tls::Connector::default(),
            extensions: Extensions::default(),
            started: Instant::now(),
        });
        let name = |id: &str| (ServiceKey::new("shop", "web").unwrap(), id.to_owned());
        let mut slots = HashMap::new();
        for id in ["a", "b"] {
            let new = v1::PersistentInstance::default();
            set(&mut slots, name(id), Some(new), &shared).await;
        }
        set(&mut slots, name("a"), None, &shared).await;
        assert_eq!(slots.len(), 1);
        set(&mut slots, name("b"), None, &shared).await;
        assert_eq!(slots.len(), 0);
    }
}
