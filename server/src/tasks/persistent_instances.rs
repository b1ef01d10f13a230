//! Persistent instances: whoever leads the slot of one is its client. It registers the instance, keeps it alive and
//! probes it; when another node leads, that goes on where this one stopped.
//!
//! So what there is needs a quorum to change, and how it is does not.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_proto::{convert, v1};
use quorate_registry::Registry;
use quorate_types::ServiceKey;
use tokio::sync::{Semaphore, watch};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::member::{Member, catalog};
use crate::probe::{self, Verdict};

/// How soon it is noticed that this node leads other slots.
const LOOK: Duration = Duration::from_millis(500);
const REFRESH: Duration = Duration::from_secs(5);
/// Far longer than a change of leaders takes.
const TTL_MS: u32 = 30_000;
/// Probes at a time: each has a connection.
const AT_A_TIME: usize = 256;

/// Service and id.
type Name = (ServiceKey, String);

/// Keeps those of the slots that this node leads, until this future is dropped.
pub(crate) async fn keep(member: Member, registry: Registry) {
    // What is on the disk may have been deleted since. Without a quorum it has to do.
    drop(member.read_barrier().await);
    let mut changes = member.store().catalog();
    changes.mark_changed();
    let probes = Arc::new(Semaphore::new(AT_A_TIME));
    let mut all: HashMap<Name, v1::PersistentInstance> = HashMap::new();
    let mut kept: HashMap<Name, AbortOnDropHandle<()>> = HashMap::new();
    loop {
        if timeout(LOOK, changes.changed()).await.is_ok() {
            let found = catalog::persistent_instances(&member.catalog()).into_iter();
            let before = std::mem::replace(
                &mut all,
                found.filter_map(|one| Some((name(&one)?, one))).collect(),
            );
            kept.retain(|name, _| before.get(name) == all.get(name));
            for (service, id) in before
                .into_keys()
                .filter(|name| !all.contains_key(name) && registry.leads(&name.0))
            {
                // If that fails, it goes at its TTL.
                drop(
                    registry
                        .deregister(&v1::DeregisterRequest {
                            service: Some((&service).into()),
                            id,
                        })
                        .await,
                );
            }
        }
        for (name, one) in &all {
            if !registry.leads(&name.0) {
                kept.remove(name);
            } else if !kept.contains_key(name) {
                let keeping = keep_one(registry.clone(), name.clone(), one.clone(), probes.clone());
                kept.insert(name.clone(), AbortOnDropHandle::new(tokio::spawn(keeping)));
            }
        }
    }
}

fn name(one: &v1::PersistentInstance) -> Option<Name> {
    Some((
        convert::service_key(one.service.as_ref()).ok()?,
        one.instance.as_ref()?.id.clone(),
    ))
}

async fn keep_one(
    registry: Registry,
    (key, id): Name,
    one: v1::PersistentInstance,
    probes: Arc<Semaphore>,
) {
    use v1::InstanceStatus::{Down, Up};
    let instance = one.instance.unwrap_or_default();
    let known = match one.probe {
        Some(_) => registry
            .instance(&key, &id)
            .await
            .map(|known| known.status()),
        None => Some(instance.status()),
    };
    let (verdicts, mut status) = watch::channel(known);
    let probing = async {
        let Some(probe) = &one.probe else { return };
        let interval = Duration::from_millis(probe.interval_ms.into());
        let mut verdict = Verdict::new(known.map(|status| status == Up));
        loop {
            let turn = probes.acquire().await;
            let result = probe::run(probe, &instance.address).await;
            drop(turn);
            if verdict.turns(result.is_ok(), probe) {
                verdicts.send_replace(Some(if result.is_ok() { Up } else { Down }));
                match result {
                    Ok(()) => tracing::info!(service = %key, id, "a persistent instance is up"),
                    Err(why) => {
                        tracing::warn!(service = %key, id, %why, "a persistent instance is down")
                    }
                }
            }
            // Those that began together drift apart.
            sleep(interval.mul_f64(0.9 + fastrand::f64() / 5.0)).await;
        }
    };
    let registering = async {
        loop {
            let now = *status.borrow_and_update();
            if let Some(status) = now {
                let instance = Some(v1::Instance {
                    status: status.into(),
                    ttl_ms: TTL_MS,
                    ..instance.clone()
                });
                let request = v1::RegisterRequest {
                    service: one.service.clone(),
                    instance,
                    majority: false,
                };
                if let Err(error) = registry.register(request).await {
                    tracing::warn!(service = %key, id, %error, "cannot register a persistent instance");
                }
            }
            drop(timeout(REFRESH, status.changed()).await);
        }
    };
    tokio::join!(probing, registering);
}
