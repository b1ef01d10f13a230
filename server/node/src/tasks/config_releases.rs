//! Every member passes changes of configuration documents on to its listeners. The leader also judges each release,
//! once per report interval, and those of one push together.

use std::collections::HashMap;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use quorate_documents::state::active_release;
use quorate_proto::v1::{Rollout, RolloutState};
use quorate_rollout::Outcome;
use quorate_rollout::releases::Judge;
use quorate_server_base::clock::{now_ms, steady_ms};
use quorate_server_catalog::configs::{self, Transition};
use quorate_store::Catalog;
use quorate_types::{Error, ServiceKey};

use super::leading;
use crate::member::Member;

const SWEEP_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of a group's documents that are evaluated concurrently.
const CONCURRENT_LOOKS: usize = 8;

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
            // Before the refresh, which may detach the listeners of an heir.
            member.log_deletions_in_use(&before, &catalog, &changed);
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

/// The releases that are evaluated together.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Subject {
    Group(u64),
    /// With its number, so that a release does not inherit the judge of the one before.
    Single(ServiceKey, u64),
}

type Judges = HashMap<ServiceKey, Judge>;

fn subjects(member: &Member, active: &Active) -> Vec<(Subject, Vec<ServiceKey>)> {
    let (catalog, mut all) = (member.catalog(), HashMap::<Subject, Vec<ServiceKey>>::new());
    for (key, rollout) in active.lock().iter() {
        let document = configs::document(&catalog, key).unwrap_or_default();
        let subject = match configs::group_of(&document) {
            Some(group) if group.is_unjudged => continue,
            Some(group) => Subject::Group(group.id),
            None => Subject::Single(key.clone(), rollout.number),
        };
        all.entry(subject).or_default().push(key.clone());
    }
    Vec::from_iter(all)
}

async fn judge(member: &Member, active: &Active) {
    let look = |_: Subject, keys: Vec<ServiceKey>, judges: Option<Judges>, since_ms: u64| {
        Box::pin(look_at_all(
            member.clone(),
            keys,
            judges.unwrap_or_default(),
            since_ms,
        ))
    };
    leading::judge_each(member, || subjects(member, active), look).await;
}

async fn look_at_all(
    member: Member,
    keys: Vec<ServiceKey>,
    mut judges: Judges,
    since_ms: u64,
) -> Option<Judges> {
    let mut looks = Vec::new();
    for key in keys {
        let (member, mut judge) = (member.clone(), judges.remove(&key).unwrap_or_default());
        looks.push(async move {
            judge.looking_ms = steady_ms() - since_ms;
            let result = Box::pin(look(&member, &key, &mut judge)).await;
            (key, judge, result)
        });
    }
    let results: Vec<_> = stream::iter(looks)
        .buffer_unordered(CONCURRENT_LOOKS)
        .collect()
        .await;
    let mut transitions = Vec::new();
    for (key, judge, result) in results {
        match result {
            Ok(transition) => transitions.extend(transition),
            Err(error) => {
                tracing::warn!(document = %key, %error, "cannot judge a release; will retry")
            }
        }
        judges.insert(key, judge);
    }
    if let Some(first) = transitions.first()
        && let Err(error) = store(&member, &transitions).await
    {
        tracing::warn!(document = %first.key, %error, "cannot update a release; will retry");
    }
    Some(judges)
}

async fn look(
    member: &Member,
    key: &ServiceKey,
    judge: &mut Judge,
) -> Result<Option<Transition>, Error> {
    let document = configs::document(&member.catalog(), key).unwrap_or_default();
    let Some((release, rollout)) =
        active_release(&document).and_then(|it| Some((it, it.rollout.as_ref()?)))
    else {
        return Ok(None);
    };
    let census = member
        .config_census(
            key,
            (release.target.as_ref(), release.group.is_some()),
            true,
        )
        .await;
    let observation = member.observe_release(key, release, census).await?;
    let (Outcome::Changed(next), cut) = judge.look(release, &observation) else {
        return Ok(None);
    };
    Ok(Some(Transition {
        key: key.clone(),
        before: rollout.clone(),
        next,
        cut,
        listeners: observation.census.listeners,
    }))
}

async fn store(member: &Member, transitions: &[Transition]) -> Result<(), Error> {
    let advance = |catalog: &Catalog| configs::advance(catalog, transitions, now_ms());
    // A release that only waits for the rest of its group takes no turn at the catalog.
    let waits = advance(&member.catalog())?.is_none();
    if waits || !leading::amend(member, advance).await? {
        return Ok(());
    }
    for Transition { key, .. } in transitions {
        let document = configs::document(&member.catalog(), key);
        let next = document
            .and_then(|it| it.release?.rollout)
            .unwrap_or_default();
        let version = next.number;
        let percent = next.percent;
        let state = quorate_rollout::state_name(next.state());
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
