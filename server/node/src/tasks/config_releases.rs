//! Every member passes changes of configuration documents on to its listeners. The leader also judges each release,
//! once per report interval.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_documents::state::active_release;
use quorate_proto::v1::{Rollout, RolloutState};
use quorate_rollout::Outcome;
use quorate_rollout::releases::Judge;
use quorate_server_base::clock::steady_ms;
use quorate_server_catalog::configs;
use quorate_store::Catalog;
use quorate_types::{Error, ServiceKey};

use super::leading;
use crate::member::Member;

const SWEEP_INTERVAL: Duration = Duration::from_secs(5);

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
    // With its number, so that a release does not inherit the judge of the one before.
    let release = |(key, rollout): (&ServiceKey, &Rollout)| ((key.clone(), rollout.number), ());
    let all = || Vec::from_iter(active.lock().iter().map(release));
    let look = |(key, _): (ServiceKey, u64), (), judge: Option<Judge>, since_ms| {
        let (member, mut judge) = (member.clone(), judge.unwrap_or_default());
        async move {
            judge.looking_ms = steady_ms() - since_ms;
            if let Err(error) = Box::pin(look(&member, &key, &mut judge)).await {
                tracing::warn!(document = %key, %error, "cannot judge or update a release; will retry");
            }
            Some(judge)
        }
    };
    leading::judge_each(member, all, look).await;
}

async fn look(member: &Member, key: &ServiceKey, judge: &mut Judge) -> Result<(), Error> {
    let document = configs::document(&member.catalog(), key).unwrap_or_default();
    let Some((release, rollout)) =
        active_release(&document).and_then(|it| Some((it, it.rollout.as_ref()?)))
    else {
        return Ok(());
    };
    let census = member
        .config_census(key, release.target.as_ref(), true)
        .await;
    let observation = member.observe_release(key, release, census).await?;
    let Outcome::Changed(next) = judge.look(release, &observation) else {
        return Ok(());
    };
    let (next, census) = (leading::storable(member, next), observation.census);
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
    Ok(())
}
