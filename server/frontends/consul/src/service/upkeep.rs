//! The background loop: stores the changes that were held without a quorum, and applies Consul's
//! `DeregisterCriticalServiceAfter`.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use quorate_proto::v1::InstanceStatus;
use quorate_server_base::version;
use quorate_server_service::Trusted;
use quorate_types::Error;
use tokio::time::{Instant, sleep};

use super::commit::Change;
use super::edit::Edit;
use super::{Name, Registration, State};

const HELD_INTERVAL: Duration = Duration::from_secs(1);
const CRITICAL_INTERVAL: Duration = Duration::from_secs(5);

/// The number of held changes, for `/metrics`.
pub(crate) static PENDING: AtomicI64 = AtomicI64::new(0);

pub(super) async fn run(state: Arc<State>) {
    let storing = async {
        let mut logged = None;
        loop {
            count_held(&state);
            let obstacle = store_held(&state).await;
            if let Some(error) = obstacle.as_ref().filter(|it| Some(it.code()) != logged) {
                tracing::warn!(%error, "cannot store a Consul change yet; it stays in force on this member");
            }
            logged = obstacle.map(|error| error.code());
            remove_spent_files(&state).await;
            state.overviews.forget_unused();
            sleep(HELD_INTERVAL).await;
        }
    };
    let reaping = async {
        let mut critical = HashMap::new();
        loop {
            sleep(CRITICAL_INTERVAL).await;
            critical = reap_critical(&state, critical).await;
        }
    };
    tokio::join!(Box::pin(storing), Box::pin(reaping));
}

fn count_held(state: &State) {
    let count = state.directory().held.len();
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
async fn store_held(state: &State) -> Option<Error> {
    let server = &state.server;
    let names: Vec<_> = state.directory().held.keys().cloned().collect();
    let mut obstacle = None;
    for name in names {
        let user = (state.directory().held.get(&name)).map(|held| held.user.clone());
        let Some(user) = user else { continue };
        // After --force-new-cluster, the cluster version starts low.
        if server.has_leader() && server.cluster_version() >= version::POLICIES {
            match state.change(Change::new(&name, &user, Edit::Resume)).await {
                Ok(()) => continue,
                Err(error) if error.is_retryable() => obstacle = Some(error),
                Err(error) => {
                    tracing::warn!(id = name.id, %error, "undoing a Consul change that was made without a quorum");
                    state.directory().release(&name);
                    continue;
                }
            }
        }
        // A change must not come between the lookup and the renewal.
        let _turn = state.turn.lock().await;
        state.renew(server, &name).await;
    }
    obstacle
}

/// Removes the files of the changes that were undone, or replaced by a registration through another member.
async fn remove_spent_files(state: &State) {
    let is_held = |name: &Name| state.directory().held.contains_key(name);
    for name in state.journal.names().await {
        if !is_held(&name) {
            // A change is saved before it is held.
            let _turn = state.turn.lock().await;
            if !is_held(&name) && state.journal.remove(&name).await.is_err() {
                return;
            }
        }
    }
}

/// The registrations that are critical, each with the time since which this member has seen it so.
type Critical = HashMap<Name, (Arc<Registration>, Instant)>;

/// Every member with the Consul API counts for itself, since the Raft leader may not be one of them.
async fn reap_critical(state: &State, before: Critical) -> Critical {
    let limit = |one: &Registration| {
        let check = one.record.check.as_ref();
        let check = check.filter(|_| one.record.maintenance.is_none())?;
        check.deregister_after_s.map(Duration::from_secs)
    };
    let watched: Vec<_> = {
        let directory = state.directory();
        let all = directory.by_id.values();
        all.filter_map(|one| Some((limit(one)?, Arc::clone(one))))
            .collect()
    };
    let mut critical = Critical::new();
    for (limit, one) in watched {
        tokio::task::consume_budget().await;
        if !state.server.has_leader() || !is_critical(&state.server, &one).await {
            continue;
        }
        let name = one.name();
        let known = before.get(&name).filter(|(known, _)| *known == one);
        let since = known.map_or_else(Instant::now, |(_, since)| *since);
        if since.elapsed() >= limit {
            let reaping = Change::new(&name, &state.server, Edit::Reap(Arc::clone(&one)));
            if state.change(reaping).await.is_ok() {
                tracing::info!(service = %one.service, id = name.id, "deregistered a Consul instance that stayed critical");
            }
        }
        critical.insert(name, (one, since));
    }
    critical
}

/// False while this member cannot know.
async fn is_critical(server: &Trusted, one: &Registration) -> bool {
    let live = server.instance(&one.service, &one.instance.id).await;
    live.is_none_or(|live| live.status() != InstanceStatus::Up)
        && matches!(server.revision(&one.service).await, Ok(Some(_)))
}
