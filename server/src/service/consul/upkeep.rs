//! The background loop: stores the changes that were held without a quorum, and applies Consul's
//! `DeregisterCriticalServiceAfter`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_auth::ServiceRight::Register;
use quorate_proto::v1::InstanceStatus;
use quorate_types::Error;
use tokio::time::{Instant, sleep};

use super::commit::{Change, Version};
use super::{Name, Registration, State};
use crate::consul_record::CheckStatus;
use crate::service::User;
use crate::service::admin::Admin;

const HELD_INTERVAL: Duration = Duration::from_secs(1);
const CRITICAL_INTERVAL: Duration = Duration::from_secs(5);

pub(super) async fn run(state: Arc<State>, admin: Admin) {
    let storing = async {
        loop {
            sleep(HELD_INTERVAL).await;
            state.overviews.forget_unused();
            store_held(&state, &admin).await;
        }
    };
    let reaping = async {
        let mut critical = HashMap::new();
        loop {
            sleep(CRITICAL_INTERVAL).await;
            critical = reap_critical(&state, &admin, critical).await;
        }
    };
    tokio::join!(Box::pin(storing), Box::pin(reaping));
}

async fn store_held(state: &State, admin: &Admin) {
    let held: Vec<_> = {
        let directory = state.directory(&admin.member);
        let all = directory.held.iter();
        all.map(|(name, held)| (name.clone(), held.user.clone()))
            .collect()
    };
    for (name, user) in held {
        if !admin.member.has_leader() {
            // A change must not come between the lookup and the renewal.
            let _turn = state.turn.lock().await;
            state.renew(admin, &name).await;
        } else if let Err(error) = change(state, admin, &name, Some(&user), Version::clone).await
            && !error.is_retryable()
        {
            tracing::warn!(id = name.id, %error, "undoing a Consul change that was made without a quorum");
            state.directory(&admin.member).release(&name);
        }
    }
}

/// The registrations that are critical, each with the time since which this member has seen it so.
type Critical = HashMap<Name, (Arc<Registration>, Instant)>;

/// Every member with the Consul API counts for itself, since the Raft leader may not be one of them.
async fn reap_critical(state: &State, admin: &Admin, before: Critical) -> Critical {
    let limit = |one: &Registration| {
        let check = one.record.check.as_ref();
        let check = check.filter(|_| one.record.maintenance.is_none())?;
        check.deregister_after_s.map(Duration::from_secs)
    };
    let watched: Vec<_> = {
        let directory = state.directory(&admin.member);
        let all = directory.by_id.values();
        all.filter_map(|one| Some((limit(one)?, Arc::clone(one))))
            .collect()
    };
    let mut critical = Critical::new();
    for (limit, one) in watched {
        tokio::task::consume_budget().await;
        if !admin.member.has_leader() || !is_critical(admin, &one).await {
            continue;
        }
        let name = one.name();
        let known = before.get(&name).filter(|(known, _)| *known == one);
        let since = known.map_or_else(Instant::now, |(_, since)| *since);
        if since.elapsed() >= limit {
            let unless_replaced = |now: &Version| now.clone().filter(|now| *now != one);
            if change(state, admin, &name, None, unless_replaced)
                .await
                .is_ok()
            {
                tracing::info!(service = %one.service, id = name.id, "deregistered a Consul instance that stayed critical");
            }
        }
        critical.insert(name, (one, since));
    }
    critical
}

/// False while this member cannot know.
async fn is_critical(admin: &Admin, one: &Registration) -> bool {
    let live = admin
        .registry
        .instance(&one.service, &one.instance.id)
        .await;
    live.is_none_or(|live| live.status() != InstanceStatus::Up)
        && matches!(admin.registry.revision(&one.service).await, Ok(Some(_)))
}

async fn change(
    state: &State,
    admin: &Admin,
    name: &Name,
    user: Option<&User>,
    make: impl Fn(&Version) -> Version + Sync,
) -> Result<(), Error> {
    let change = Change {
        name,
        user,
        right: Register,
        status: CheckStatus::Critical,
        make: &|old| Ok(make(old)),
    };
    state.change(admin, change).await
}
