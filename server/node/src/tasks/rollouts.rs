//! The leader looks at each rollout once per report interval, and stores its transitions.

use std::collections::HashMap;
use std::time::Duration;

use quorate_proto::v1::{Rollout, RolloutState};
use quorate_rollout::{History, Outcome};
use quorate_server_base::clock::{now_ms, steady_ms};
use quorate_server_catalog::rollouts;
use quorate_types::{Error, ServiceKey};

use super::leading;
use crate::member::Member;

/// For how long a rollout is kept after its split has left the policy.
const RETENTION_MS: u64 = 24 * 3_600_000;

/// Runs until this future is dropped.
pub async fn advance(member: Member) {
    let all = || Vec::from_iter(rollouts::all(&member.catalog()));
    let look = |service, rollout, history: Option<(u64, History)>, since_ms| {
        look(member.clone(), service, rollout, history, since_ms)
    };
    tokio::join!(time_steps(&member), leading::judge_each(&member, all, look));
}

/// Every member notes when a step begins, so that a new leader continues with the same hold and evidence.
async fn time_steps(member: &Member) {
    let mut changes = member.store().catalog();
    loop {
        let catalog = changes.borrow_and_update().clone();
        let all = HashMap::from_iter(rollouts::all(&catalog));
        member.stopwatches().update(&all, steady_ms());
        // Other documents can change many times a second.
        tokio::time::sleep(member.traffic().interval().min(Duration::from_secs(1))).await;
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// `history` is that of the rollout with its number. Returns it for the next look.
async fn look(
    member: Member,
    service: ServiceKey,
    rollout: Rollout,
    history: Option<(u64, History)>,
    since_ms: u64,
) -> Option<(u64, History)> {
    let history = history.filter(|(number, _)| *number == rollout.number);
    let mut history = history.map(|(_, history)| history).unwrap_or_default();
    let looked = async {
        if let Some(next) = rollouts::released(&member.catalog(), &service, &rollout, now_ms()) {
            return store(&member, &service, &rollout, Some(next)).await;
        }
        if !quorate_rollout::is_active(&rollout) {
            let ended_ms = rollout.events.last().map_or(0, |event| event.at_ms);
            if rollout.percent.is_none() && now_ms().saturating_sub(ended_ms) > RETENTION_MS {
                store(&member, &service, &rollout, None).await?;
            }
            return Ok(());
        }
        let mut observation = Box::pin(member.observe(&service, &rollout)).await?;
        observation.looking_ms = steady_ms() - since_ms;
        observation.remember(std::mem::take(&mut history));
        let outcome = quorate_rollout::look(&rollout, &observation, now_ms());
        history = observation.history;
        match outcome {
            Outcome::Changed(next) => store(&member, &service, &rollout, Some(next)).await,
            Outcome::Waiting(_) => Ok(()),
        }
    };
    if let Err(error) = looked.await {
        tracing::warn!(%service, %error, "cannot judge or update a rollout; will retry");
    }
    quorate_rollout::is_active(&rollout).then_some((rollout.number, history))
}

/// Replaces or deletes a rollout, unless an operator or a change of policy has come first.
async fn store(
    member: &Member,
    service: &ServiceKey,
    before: &Rollout,
    next: Option<Rollout>,
) -> Result<(), Error> {
    let has_split = next.as_ref().is_some_and(|next| next.percent.is_some());
    let is_stored = leading::amend(member, |catalog| {
        if rollouts::stored(catalog, service).as_ref() != Some(before)
            || (has_split && rollouts::released(catalog, service, before, 0).is_some())
        {
            return Ok(None);
        }
        match &next {
            Some(next) => rollouts::put(catalog, service, next).map(Some),
            None => Ok(Some(rollouts::delete(catalog, service))),
        }
    });
    if is_stored.await?
        && let Some(event) = next.as_ref().and_then(|next| next.events.last())
    {
        let (percent, reason) = (event.percent, &event.reason);
        match event.state() {
            RolloutState::RolledBack if has_split => {
                tracing::warn!(%service, reason, "rollout rolled back")
            }
            state => {
                let state = quorate_rollout::state_name(state);
                tracing::info!(%service, state, percent, reason, "rollout updated");
            }
        }
    }
    Ok(())
}
