//! Every member passes changes of configuration documents on to its listeners. The leader also judges each release,
//! once per report interval.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_documents::state::active_release;
use quorate_proto::v1::{Rollout, RolloutState};
use quorate_rollout::{Outcome, releases};
use quorate_server_base::clock::{now_ms, steady_ms};
use quorate_server_catalog::configs;
use quorate_store::Catalog;
use quorate_types::{Error, ServiceKey};

use super::leading;
use super::rollouts::MAX_ABSENCES;
use crate::member::Member;

const SWEEP_INTERVAL: Duration = Duration::from_secs(5);
/// Listeners need this long to find another member, however short the report interval is.
const MIN_ABSENCE_MS: u64 = 3_000;

type Active = Mutex<HashMap<ServiceKey, Rollout>>;

/// Runs until this future is dropped.
pub async fn run(member: Member) {
    let active = Active::default();
    let sweep = async {
        loop {
            tokio::time::sleep(SWEEP_INTERVAL).await;
            member.sweep_config_listeners();
        }
    };
    tokio::join!(deliver(&member, &active), judge(&member, &active), sweep);
}

/// Also notes when each step begins, so that a new leader continues with the same hold and evidence.
async fn deliver(member: &Member, active: &Active) {
    let (mut changes, mut before) = (member.store().catalog(), Catalog::default());
    loop {
        let catalog = changes.borrow_and_update().clone();
        let changed = configs::changed(&before, &catalog);
        if !changed.is_empty() {
            member.refresh_configs(&catalog, &changed);
            let mut active = active.lock();
            for key in changed {
                let document = configs::document(&catalog, &key).unwrap_or_default();
                match active_release(&document).and_then(|release| release.rollout.clone()) {
                    Some(rollout) => active.insert(key, rollout),
                    None => active.remove(&key),
                };
            }
            member
                .configs()
                .stopwatches
                .lock()
                .update(&active, steady_ms());
        }
        before = catalog;
        if changes.changed().await.is_err() {
            return;
        }
    }
}

async fn judge(member: &Member, active: &Active) {
    // With its number, so that a release does not inherit the absences of the one before.
    let release = |(key, rollout): (&ServiceKey, &Rollout)| ((key.clone(), rollout.number), ());
    let all = || Vec::from_iter(active.lock().iter().map(release));
    let look = |(key, _): (ServiceKey, u64), (), missing_since, since_ms| {
        let member = member.clone();
        async move {
            let looked = Box::pin(look(&member, &key, missing_since, since_ms)).await;
            let warn = |error: &Error| tracing::warn!(document = %key, %error, "cannot judge or update a release; will retry");
            looked.inspect_err(warn).ok()?
        }
    };
    leading::judge_each(member, all, look).await;
}

/// Returns since when the chosen listeners have been missing, if they are.
async fn look(
    member: &Member,
    key: &ServiceKey,
    missing_since: Option<u64>,
    since_ms: u64,
) -> Result<Option<u64>, Error> {
    let document = configs::document(&member.catalog(), key).unwrap_or_default();
    let Some((release, rollout)) =
        active_release(&document).and_then(|it| Some((it, it.rollout.as_ref()?)))
    else {
        return Ok(None);
    };
    let census = member.config_census(key, release.target.as_ref()).await;
    let mut observation = member
        .observe_release(key, release, &census.listeners)
        .await?;
    let now = steady_ms();
    let missing_since = observation
        .is_missing()
        .then(|| missing_since.unwrap_or(now));
    // They may be at a member that does not respond, until their streams time out.
    let looks = if census.unreachable.is_empty() {
        MAX_ABSENCES - 1
    } else {
        2 * MAX_ABSENCES
    };
    let timeout = (member.traffic().interval().as_millis() as u64 * u64::from(looks))
        .max(MIN_ABSENCE_MS * u64::from(looks) / 2);
    observation.has_vanished = missing_since.is_some_and(|since| now - since >= timeout);
    observation.looking_ms = now - since_ms;
    let Outcome::Changed(next) = releases::look(rollout, &observation, now_ms()) else {
        return Ok(missing_since);
    };
    if leading::amend(member, |catalog| {
        configs::advance(catalog, key, (rollout, &next), &census.listeners)
    })
    .await?
    {
        let (version, percent, state) = (
            next.number,
            next.percent,
            quorate_rollout::state_name(next.state()),
        );
        // Without the reason, which may quote a validator.
        match next.state() {
            RolloutState::RolledBack => {
                tracing::warn!(document = %key, version, "release rolled back; see 'quorate config status'")
            }
            _ => tracing::info!(document = %key, version, state, percent, "release updated"),
        }
    }
    Ok(None)
}
