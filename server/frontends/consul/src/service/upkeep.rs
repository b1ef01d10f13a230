//! The background loop: commits changes, stores those that were held without a quorum, confirms heartbeats, and applies
//! Consul's `DeregisterCriticalServiceAfter`.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use quorate_types::{Error, ErrorCode};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::commit::Change;
use super::edit::Edit;
use super::{ConsulService, Name, Registration, batch};
use crate::node::AGENT_CHECK;
use crate::record::CheckStatus;

const HELD_INTERVAL: Duration = Duration::from_secs(1);
/// Long enough for a write that crossed a heartbeat to arrive.
const CONFIRM_DELAY: Duration = Duration::from_millis(500);
const CRITICAL_INTERVAL: Duration = Duration::from_secs(5);
/// The heartbeats of shared IDs are compared with the registry at each interval, and the others at each tenth.
const REPAIR_INTERVAL: Duration = Duration::from_secs(1);
const FULL_REPAIR_EVERY: u64 = 10;

/// The number of held changes, for `/metrics`.
pub(crate) static PENDING: AtomicI64 = AtomicI64::new(0);

pub(super) async fn run(consul: Arc<ConsulService>, jobs: mpsc::UnboundedReceiver<batch::Job>) {
    let storing = async {
        let mut logged = None;
        loop {
            count_held(&consul);
            let obstacle = store_held(&consul).await;
            consul.remove_displaced().await;
            if let Some(error) = obstacle.as_ref().filter(|it| Some(it.code()) != logged) {
                tracing::warn!(%error, "cannot store a Consul change yet; it stays in force on this member");
            }
            logged = obstacle.map(|error| error.code());
            remove_spent_files(&consul).await;
            consul.overviews.forget_unused();
            sleep(HELD_INTERVAL).await;
        }
    };
    let reaping = async {
        let mut critical = HashMap::new();
        loop {
            sleep(CRITICAL_INTERVAL).await;
            critical = reap_critical(&consul, critical).await;
        }
    };
    let confirming = async {
        loop {
            let heartbeats = std::mem::take(&mut *consul.heartbeats.lock());
            sleep(CONFIRM_DELAY).await;
            consul.confirm(heartbeats).await;
        }
    };
    let repairing = async {
        for round in 1_u64.. {
            sleep(REPAIR_INTERVAL).await;
            consul
                .repeat_lost_beats(round.is_multiple_of(FULL_REPAIR_EVERY))
                .await;
        }
    };
    tokio::join!(
        Box::pin(consul.follow_nodes()),
        Box::pin(consul.follow_agents()),
        Box::pin(consul.reap_abandoned_nodes()),
        Box::pin(consul.follow_session_checks()),
        Box::pin(consul.keep_beats()),
        Box::pin(repairing),
        Box::pin(batch::run(&consul, jobs)),
        Box::pin(storing),
        Box::pin(confirming),
        Box::pin(reaping)
    );
}

fn count_held(consul: &ConsulService) {
    let count = consul.directory().held.len();
    let count = i64::try_from(count).unwrap_or(i64::MAX);
    match (PENDING.swap(count, Ordering::Relaxed), count) {
        (0, 1..) => tracing::warn!(
            count,
            "Consul changes wait for a quorum; only this member's data directory has them"
        ),
        (1.., 0) => tracing::info!("no Consul change waits for a quorum any more"),
        _ => {}
    }
}

/// Returns why a change must wait although there is a quorum, such as at the limit of persistent instances.
async fn store_held(consul: &ConsulService) -> Option<Error> {
    let server = &consul.server;
    let names: Vec<_> = consul.directory().held.keys().cloned().collect();
    let mut obstacle = None;
    for name in names {
        let held = (consul.directory().held.get(&name))
            .map(|held| (held.user.clone(), held.removed.clone()));
        let Some((user, removed)) = held else {
            continue;
        };
        if server.has_leader() {
            let resumed = match removed.filter(|gone| gone.name() == name) {
                Some(gone) => Box::pin(consul.remove(&user, gone, Edit::Resume)).await,
                None => {
                    Box::pin(consul.change(Change::new(name.clone(), &user, Edit::Resume))).await
                }
            };
            match resumed {
                Ok(()) => continue,
                Err(error) if error.is_retryable() => obstacle = Some(error),
                Err(error) if error.code() == ErrorCode::Conflict => {}
                Err(error) => {
                    tracing::warn!(id = name.id, %error, "undoing a Consul change that was made without a quorum");
                    consul.directory().release(&name);
                    continue;
                }
            }
        }
        // A change must not come between the lookup and the renewal.
        let _turn = consul.instance_turns.first(&name).await;
        consul.renew(server, &name).await;
    }
    obstacle
}

/// Removes the files of the changes that were undone, or replaced by a registration through another member.
async fn remove_spent_files(consul: &ConsulService) {
    let mut files = consul.journal.names().await;
    for held in consul.directory().held.values() {
        files.remove(&held.file);
    }
    for file in files {
        if consul.remove_spent_file(&file).await.is_err() {
            return;
        }
    }
}

/// The checks that are critical, by instance and check ID, each with the time since which this member has seen it so.
type Critical = HashMap<(Name, String), (Arc<Registration>, Instant)>;

/// Every member with the Consul API counts for itself, since the Raft leader may not be one of them.
async fn reap_critical(consul: &ConsulService, before: Critical) -> Critical {
    let is_timed = |one: &&Arc<Registration>| {
        one.record.is_agent_lost
            || (one.record.maintenance.is_none()
                && (one.record.checks()).any(|check| check.deregister_after_s.is_some()))
    };
    let watched = Vec::from_iter(consul.directory().by_id.values().filter(is_timed).cloned());
    let mut critical = Critical::new();
    for one in watched {
        tokio::task::consume_budget().await;
        let states = consul.states(&one).await;
        let Some(states) = states.filter(|_| consul.server.has_leader()) else {
            continue;
        };
        // The checks of a lost host say nothing about its programs.
        let limits = match one.record.is_agent_lost {
            true => vec![(AGENT_CHECK, consul.reconnect_timeout)],
            false => Vec::from_iter(one.record.checks().filter_map(|check| {
                let limit = Duration::from_secs(check.deregister_after_s?);
                (states.status(&check.id) == CheckStatus::Critical).then_some((&*check.id, limit))
            })),
        };
        let mut is_over = false;
        for (check, limit) in limits {
            let key = (one.name(), check.to_owned());
            let known = before.get(&key).filter(|(known, _)| *known == one);
            let since = known.map_or_else(Instant::now, |(_, since)| *since);
            is_over |= since.elapsed() >= limit;
            critical.insert(key, (Arc::clone(&one), since));
        }
        if is_over {
            let edit = Edit::Reap(Arc::clone(&one));
            let reaping = consul.remove(&consul.server, Arc::clone(&one), edit);
            if reaping.await.is_ok() {
                tracing::info!(service = %one.service, id = one.instance.id, "deregistered a Consul instance that stayed critical");
            }
        }
    }
    critical
}
