//! Runs the probes of an instance whose status a front end's [`Monitor`] decides, and registers what that decides.

use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use quorate_proto::v1;
use quorate_server_base::extensions::{Monitor, Outcome};
use quorate_server_base::probe::{self, Busy, Lane, checks};
use quorate_server_catalog::holder::Holder;
use quorate_types::ServiceKey;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use super::{InstanceOwner, Shared, pause};

/// `is_replaced` recognizes a live instance that the definition must not overwrite.
pub(super) async fn keep(
    shared: &Shared,
    key: &ServiceKey,
    id: &str,
    owner: &InstanceOwner,
    monitor: Box<dyn Monitor>,
    is_replaced: &(dyn Fn(&v1::Instance) -> bool + Sync),
) {
    let (registry, probes) = (&shared.registry, monitor.probes());
    let (monitor, changed) = (&Mutex::new(monitor), &Notify::new());
    let holder = &Holder::new(&owner.name, key.namespace());
    // With the probes that are failing.
    let log = &Mutex::new((registry.probe_log(key, id), vec![false; probes.len()]));
    let mut probing = Vec::new();
    for (index, (target, check)) in probes.iter().enumerate() {
        let agents = shared
            .agents
            .as_ref()
            .zip(monitor.lock().agent_probe(index));
        let mut delegated = agents.map(|(agents, probe)| agents.delegate(probe));
        probing.push(async move {
            let Some(settings) = &check.probe else { return };
            let mut lane = Lane::default();
            loop {
                let is_auth_enabled = shared.catalog.borrow().auth().is_enabled();
                let start = || checks::run(check, target, &shared.connector, is_auth_enabled);
                let own = async {
                    let running = shared.probes.run(holder, &mut lane, start);
                    let result = Box::pin(shared.isolation.judge(registry, running)).await?;
                    Some(match result {
                        Ok(()) => Outcome::Passed,
                        Err(error) if error.is::<Busy>() => Outcome::Busy(probe::output(&error)),
                        Err(error) => Outcome::Failed(probe::output(&error)),
                    })
                };
                let outcome = match &mut delegated {
                    Some(delegated) => Box::pin(delegated.run(holder, own)).await,
                    None => own.await,
                };
                let Some(outcome) = outcome else {
                    pause(settings).await;
                    continue;
                };
                {
                    let mut log = log.lock();
                    let (log, failing) = &mut *log;
                    failing[index] = !matches!(outcome, Outcome::Passed);
                    match &outcome {
                        Outcome::Busy(output) | Outcome::Failed(output) => {
                            log.failed(output.clone());
                        }
                        Outcome::Passed if failing.contains(&true) => {}
                        Outcome::Passed => log.passed(),
                    }
                }
                if monitor.lock().record(index, outcome) {
                    changed.notify_one();
                }
                pause(settings).await;
            }
        });
    }
    let registering = async {
        loop {
            let live = registry.instance(key, id).await;
            let now = Instant::now();
            let (new, wait) = monitor.lock().review(live.as_ref(), now.into_std());
            if let Some(new) = new
                && !live.as_ref().is_some_and(is_replaced)
                && let Err(error) = registry.register_persistent(owner, key, new).await
            {
                tracing::warn!(service = %key, id, %error, "cannot register a persistent instance");
            }
            // On whole seconds, so that the thread wakes once for many instances.
            let next = match wait.as_secs() {
                0 => now + wait,
                _ => shared.started + Duration::from_secs((now + wait - shared.started).as_secs()),
            };
            drop(timeout_at(next, changed.notified()).await);
        }
    };
    tokio::join!(join_all(probing), registering);
}
